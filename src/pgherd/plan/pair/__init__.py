"""A cluster and its standby: who may write, and how that right moves."""
