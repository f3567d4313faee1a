"""The commands that request an operation or a change of roles, and follow it."""
