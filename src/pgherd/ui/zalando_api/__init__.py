"""The HTTP endpoints of the Zalando UI, for programs that were written for it (spec deployment 1.3 to 1.7)."""
