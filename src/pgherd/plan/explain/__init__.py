"""The causes and cures that the status gives for a member or a cluster."""
