"""Reading, validating and applying manifests."""
