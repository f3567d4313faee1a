"""The logins ``<role><YYMMDD>`` that a password rotation creates."""

from __future__ import annotations

import re
from datetime import date

_DATE = re.compile(r"[0-9]{6}")


def login_date(role: str, login: str) -> date | None:
    """The date in the name of a rotated login of this role; None for any other name."""
    text = login.removeprefix(role)
    if text == login or not _DATE.fullmatch(text):
        return None
    try:
        return date.fromisoformat(f"20{text}")
    except ValueError:
        return None
