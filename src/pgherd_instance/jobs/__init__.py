"""Programs that do one task and exit."""
