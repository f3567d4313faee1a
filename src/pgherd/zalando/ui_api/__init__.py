"""The HTTP endpoints of the reference's UI, for programs that were written for it (spec deployment 1.3 to 1.7)."""
