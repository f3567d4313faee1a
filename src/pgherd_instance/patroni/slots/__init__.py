"""Patches that keep, copy and advance replication slots. They stay when Patroni is updated."""
