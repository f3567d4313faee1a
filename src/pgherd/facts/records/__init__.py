"""What the operator has stored on objects, so that it outlives a pass."""
