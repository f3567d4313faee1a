"""The decision which side accepts writes."""

from enum import StrEnum


class Decision(StrEnum):
    NONE = ""
    SWITCHED = "switched"
    RETURNED = "returned"
