"""Lists each difference between the source and the target, apart from the rows."""
