"""The data on a volume: which generations exist, and how a member switches between them."""
