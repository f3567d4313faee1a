"""The volumes of members: their kinds, claims and paths."""
