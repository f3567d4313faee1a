"""Patches that add behaviour which pgherd needs. They stay when Patroni is updated."""
