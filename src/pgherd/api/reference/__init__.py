"""Generated documentation of fields and options, including differences from the Zalando operator."""
