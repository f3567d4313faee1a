"""Executes plans. Each kind of step has an executor, and sections fail independently."""
