"""Moves the writes to the other side (:mod:`handover`), and keeps the :mod:`way_back` available."""
