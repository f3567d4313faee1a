"""Keys and values of labels as an API server accepts them."""

from __future__ import annotations

import re

from pgherd.api.types import DNS_SUBDOMAIN

LONGEST = 63
_NAME = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?")
VALUE_FIX = f"use letters, digits, -, _ and ., at most {LONGEST}, with a letter or a digit at both ends"


def is_label_key(text: str) -> bool:
    """``team`` or ``example.com/team``. Keys of annotations have the same form."""
    prefix, slash, name = text.rpartition("/")
    return _is_name(name) and (not slash or (len(prefix) <= 253 and DNS_SUBDOMAIN.fullmatch(prefix) is not None))


def is_label_value(text: str) -> bool:
    return not text or _is_name(text)


def _is_name(text: str) -> bool:
    return len(text) <= LONGEST and _NAME.fullmatch(text) is not None
