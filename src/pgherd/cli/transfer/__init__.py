"""``pgherd import`` and ``pgherd export``.

The operator does the work, so the command can be interrupted at any time. The password is never an argument of any
process: it goes to a Secret, or to standard input.
"""
