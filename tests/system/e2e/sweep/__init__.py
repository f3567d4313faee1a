"""The sweep: mistakes in every field of the manifest, applied to running clusters."""
