"""Recognizes personal data by the English name of its column."""

from __future__ import annotations

import re


def _words(pattern: str) -> re.Pattern[str]:
    return re.compile(rf"(?:^|_)(?:{pattern})s?\d*(?:_|$)")


EMAIL = _words("e?mail")
NUMBER = _words(
    "phone|telephone|mobile|msisdn|tel|fax|ssn|iban|zip|zip_?code|post_?code|postal|passport|pin"
    "|(card|account|social_security)_(number|no)|(tax|national)_(id|number)"
)
NAME = _words("(first|last|full|given|family|middle|sur|real|maiden)_?name")
BIRTH = _words("birth|birthday|birthdate|born|dob|death|died")
TRAIT = _words(r"gender|sex|religion|race|ethnic\w*|nationality|marital|pregnan\w+|disabilit\w+|diagnos\w+|blood")
MEASURE = _words("age|salary|income|wage|lat|latitude|lon|lng|longitude|ip|token|secret|password|otp")
_SECRET = _words("token|secret|password|otp")


def in_words(name: str) -> str:
    """Return the name in lower case, with ``_`` between its words. The patterns expect this form."""
    return re.sub(r"[\W_]+|(?<=[a-z])(?=[A-Z])", "_", name).lower()


def is_personal_key(name: str) -> bool:
    """True for a key such as ``ssn`` or ``session_token``, and False for a surrogate such as ``phone_id``."""
    words = re.sub(r"_(number|no)$", "", name := in_words(name))
    return any(
        found.end() == len(one) for one in (name, words) for kind in (NUMBER, _SECRET) if (found := kind.search(one))
    )
