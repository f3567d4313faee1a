"""The compression, encryption and packing of stored objects."""
