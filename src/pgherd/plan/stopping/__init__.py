"""What a stop records, and which members may start afterwards."""
