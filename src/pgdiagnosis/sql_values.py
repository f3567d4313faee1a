"""Tells the values of a statement from its syntax.

Every string and number is a value, except type modifiers and column positions, without which a statement cannot be
planned. A word or name is a value where PostgreSQL takes it for a password or for a custom setting.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from pgdiagnosis.sql_tokens import Kind, Token, tokens

_TYPES = frozenset(
    """bit char character current_time current_timestamp dec decimal float interval localtime localtimestamp numeric
    second time timestamp varchar varying""".split()  # noqa: SIM905 - a list would take 16 lines
)
"""Keywords with a modifier, which cannot be the name of a function."""
_CLAUSES = frozenset({"select", "from", "having", "limit", "offset", "fetch", "values", "returning", "set", ";"})
_MODIFIER, _POSITION = re.compile(r"[0-9]{1,5}"), re.compile(r"[0-9]{1,2}")
_AFTER_POSITION = re.compile(r"|[,);]|(?!(?:is|in|not|between|i?like|and|or)$)[a-z]+")


def classified(statement: str) -> Iterator[Token]:
    """Yield the tokens. All values have the kind ``STRING`` or ``NUMBER``, and no other token has."""
    found = list(tokens(statement))
    places = [place for place, token in enumerate(found) if token.kind not in (Kind.SPACE, Kind.COMMENT)]
    words = [found[place].text.lower() for place in places]
    syntax, command = _numbers_of_syntax(words), 0
    for number, place in enumerate(places):
        kind, text = found[place]
        if number in syntax:
            found[place] = Token(Kind.WORD, text)
        elif kind in (Kind.WORD, Kind.NAME, Kind.NUMBER) and _is_bare_value(words, command, number):
            found[place] = Token(Kind.STRING, text)
        elif text == ";":
            command = number + 1
    return iter(found)


def _numbers_of_syntax(words: Sequence[str]) -> set[int]:
    """Return the indexes of the numbers that are modifiers or positions."""
    syntax = set()
    lists: list[re.Pattern[str] | None] = [None]  # for each open parenthesis, the numbers that it may list
    for index, word in enumerate(words):
        before = ["", "", "", *words[max(0, index - 3) : index]][-3:]
        if word in ("(", "["):
            is_type = before[2] in _TYPES or before[1] == "as" or before[:2] == [":", ":"]
            lists.append(_POSITION if before[1:] == ["distinct", "on"] else _MODIFIER if is_type else None)
        elif word in (")", "]") and len(lists) > 1:
            lists.pop()
        elif word == "by" and before[2] in ("order", "group"):
            lists[-1] = _POSITION
        elif word in _CLAUSES:
            lists[-1] = None
        elif lists[-1] and before[2] in ("(", ",", "by") and lists[-1].fullmatch(word):
            following = "".join(words[index + 1 : index + 2])
            if _AFTER_POSITION.fullmatch(following) and (following or lists[-1] is _POSITION):
                syntax.add(index)
    return syntax


def _is_bare_value(words: Sequence[str], command: int, index: int) -> bool:
    """True for ``ALTER ROLE … PASSWORD value`` and ``SET custom.setting = value``. ``command`` is the first word."""
    if words[command] not in ("set", "alter", "create") or index - command < 3:
        return False
    if words[index - 1] == "password":
        return words[command + 1] in ("role", "user", "group") and words[index] != "null"
    is_setting = words[command] == "set" or words[command + 1] in ("role", "user", "database", "system")
    return is_setting and words[index - 1] in ("=", "to") and words[index - 3] == "."
