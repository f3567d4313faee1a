"""Finds what may be a secret in the parameters and access rules of a manifest."""

from __future__ import annotations

import re

from pgdiagnosis.scrubbing import scrub

SETTING_SECTIONS = frozenset({"parameters", "settings"})
"""Keys of the mappings that have the parameters of a server, a pooler or a role."""
_SECRET_NAME = re.compile(r"(?!password_encryption).*(pass|secret|token|salt|key$|conninfo|command).*", re.I)
_PLAIN_NAME = re.compile(
    r"[^.]+|(auto_explain|cron|pg_partman_bgw|pg_stat_statements|pgaudit|pgherd|timescaledb)\..+", re.I
)
_PLAIN_VALUE = re.compile(r"on|off|true|false|-?\d{1,5}(\.\d+)?(kB|MB|GB|ms|s|min|h|d)?", re.I)
_RULE_WORD = re.compile(r'#.*|(?:"[^"]*"?|[^\s"#])+', re.S)
"""A comment or a word of ``pg_hba.conf``. Quotes may enclose any part of a word."""
_RULE_SECRET = re.compile(r"(.*?\b(?:ldapbindpasswd|radiussecrets?))=.*", re.S)


def may_be_secret(name: str, value: str) -> bool:
    """True unless the parameter is known to be harmless. Applications keep their keys in parameters of their own."""
    is_plain = _PLAIN_NAME.fullmatch(name) or _PLAIN_VALUE.fullmatch(value)
    return not is_plain or bool(_SECRET_NAME.fullmatch(name)) or scrub(value) != value


def without_comment(rule: str) -> str:
    """Return a line of ``pg_hba.conf`` up to its comment."""
    return _RULE_WORD.sub(lambda word: "" if word[0].startswith("#") else word[0], rule).rstrip()


def without_passwords(rule: str) -> str:
    """Return a line of ``pg_hba.conf`` that is still valid, but has no comment and no working password."""

    def public(word: re.Match[str]) -> str:
        option = _RULE_SECRET.fullmatch(word[0].replace('"', ""))
        return f"{option[1]}=withheld" if option else word[0]

    return scrub(_RULE_WORD.sub(public, without_comment(rule)))
