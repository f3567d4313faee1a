"""Decides what an archive keeps, and deletes the rest."""
