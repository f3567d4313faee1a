"""Compares live and desired objects: pgherd's own by digest, the Zalando operator's field by field."""
