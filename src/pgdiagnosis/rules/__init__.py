"""Rules that turn a :class:`~pgdiagnosis.rules.comparison.Comparison` into causes.

Invariant: load alone is never a cause. Sessions must wait, or take longer than they usually do.
"""
