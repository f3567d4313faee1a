"""The commands that check, preview and change manifests."""
