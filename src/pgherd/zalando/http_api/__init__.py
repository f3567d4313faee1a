"""The HTTP API of the reference operator (spec lifecycle 1.13), answered from what this operator works with."""
