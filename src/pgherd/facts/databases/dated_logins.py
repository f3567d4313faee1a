"""The logins ``<role><YYMMDD>`` that a password rotation creates."""

from __future__ import annotations

import re
from collections.abc import Collection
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


def current_name(role: str, usernames: Collection[str]) -> str:
    """Return the name under which the role logs in, which a rotation can change."""
    return role if role in usernames else next((name for name in usernames if login_date(role, name)), role)
