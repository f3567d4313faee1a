"""Patches that add behaviour. They stay when Patroni is updated."""
