"""Options and help texts of all commands, grouped by topic.

These modules load at every start. Each command therefore imports its implementation only when it runs.
"""
