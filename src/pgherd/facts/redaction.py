"""Removal of secrets from objects and from free text (spec lifecycle W-29).

:func:`redacted` keeps an object's structure and replaces only strings. All values of variables, arguments and commands
count as secrets, because users put passwords there.

:class:`Scrubber` combines two methods, since neither is complete. It removes known secrets, including their base64, URL
and JSON encodings. It also removes anything that looks like a password, key or token, such as a failed ``ALTER ROLE …
PASSWORD '…'`` in a server log.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from pgdiagnosis.scrubbing import HIDDEN as HIDDEN
from pgdiagnosis.scrubbing import scrub
from pgherd.fields.free_text import SETTING_SECTIONS, may_be_secret, without_passwords
from pgherd.fields.paths import SENSITIVE

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
"""Annotation of kubectl: the whole manifest once more."""
_NAMES = frozenset({"name", "valueFrom"})
"""Members of a variable or a header that say which one it is."""


def redacted(value: Any) -> Any:
    """Return a copy of plain JSON with possible secrets replaced."""
    if isinstance(value, Mapping):
        return {key: _hidden(item) if _is_secret(str(key)) else redacted(item) for key, item in value.items()}
    return [redacted(item) for item in value] if isinstance(value, list | tuple) else value


def hidden_texts(value: Any, *, hidden: bool = False) -> Iterator[str]:
    """The texts that :func:`redacted` takes out, to find them elsewhere."""
    if isinstance(value, Mapping):
        for key, item in value.items():
            if not (hidden and key in _NAMES):
                yield from hidden_texts(item, hidden=hidden or _is_secret(str(key)))
    elif isinstance(value, list | tuple):
        for item in value:
            yield from hidden_texts(item, hidden=hidden)
    elif hidden and value not in (None, ""):
        yield str(value)


def shareable(value: Any, secrets: set[str], key: str = "") -> Any:
    """Like :func:`redacted`, but also for parameters, access rules, and documents that are stored as JSON text.

    Adds the values of the hidden parameters to ``secrets``, so that the caller can find them elsewhere.
    """
    if isinstance(value, Mapping):
        fields = {}
        for name, item in value.items():
            if key in SETTING_SECTIONS and isinstance(item, str) and may_be_secret(str(name), item):
                secrets.add(item)
                fields[name] = _hidden(item)
            else:
                fields[name] = _hidden(item) if _is_secret(str(name)) else shareable(item, secrets, str(name))
        return fields
    if isinstance(value, list | tuple):
        return [shareable(item, secrets, key) for item in value]
    if not isinstance(value, str):
        return value
    if value.startswith(("{", "[")):
        with suppress(ValueError, RecursionError):
            document = json.loads(value)
            shared = shareable(document, secrets)
            return value if shared == document else json.dumps(shared, ensure_ascii=False)
    return without_passwords(value) if key == "pg_hba" else value


def _is_secret(name: str) -> bool:
    return name in SENSITIVE or name == LAST_APPLIED or "password" in name.lower()


def _hidden(value: Any) -> Any:
    """The same shape without its texts; an empty text hides nothing."""
    if isinstance(value, Mapping):
        return {key: item if key in _NAMES else _hidden(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_hidden(item) for item in value]
    return HIDDEN if value not in (None, "") else value


SHORTEST = 4
"""A shorter value cannot be told from ordinary text; as the whole value of a field it is hidden anyway."""


class Scrubber:
    """``known``: values that are secret. ``public`` are never hidden: names of objects, whatever they are used for."""

    def __init__(self, known: Iterable[str], public: Iterable[str] = ()) -> None:
        values = {value.strip() for value in known} - set(public)
        forms = {form for value in values if len(value) >= SHORTEST for form in _forms(value)}
        longest_first = sorted(forms, key=len, reverse=True)
        self._known = re.compile("|".join(map(re.escape, longest_first))) if forms else None

    def scrub(self, text: str) -> str:
        """The text with every secret replaced."""
        if self._known is not None:
            text = self._known.sub(HIDDEN, text)
        return scrub(text)


def _forms(value: str) -> set[str]:
    """Return the value and its common encodings."""
    return {
        value,
        quote(value, safe=""),
        json.dumps(value)[1:-1],
        json.dumps(value, ensure_ascii=False)[1:-1],
        value.replace("'", "''"),
        base64.b64encode(value.encode()).decode(),
    }
