"""Observes a cluster and plans one pass. The operator, the command line and the console share this code."""
