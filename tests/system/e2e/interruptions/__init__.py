"""The judge: one fault in one phase of one operation, under writes."""
