"""The Zalando operator's HTTP API (spec lifecycle 1.13)."""
