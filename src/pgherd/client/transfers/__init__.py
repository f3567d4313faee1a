"""Imports and exports, as the command line and the console see and steer them."""
