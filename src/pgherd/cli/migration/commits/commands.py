"""Recognizes the purpose of a statement by its first words. The text never proves that a query writes nothing."""

from __future__ import annotations

import itertools
import re
from dataclasses import dataclass
from enum import Enum, auto

from pgdiagnosis.migration.scripts import TOOL_TABLES, commits_inside, statements
from pgdiagnosis.sql_tokens import Kind, tokens


class Purpose(Enum):
    """The part that a statement plays in a migration."""

    QUERY = auto()
    """Writes nothing, unless it calls something that does."""
    ROWS = auto()
    """Changes rows, if any match."""
    RECORD = auto()
    """Changes rows of a history table."""
    BOOKKEEPING = auto()
    """Alters a tool's own table, or changes rows of its lock table."""
    SETUP = auto()
    """Creates a tool's own table, or a missing schema or extension. A second run cannot do that twice."""
    SESSION = auto()
    """Changes only the session or its transaction."""
    COMMIT = auto()
    ROLLBACK = auto()
    ROLLBACK_TO = auto()
    OTHER = auto()
    UNREAD = auto()


_NAME = r'(\w+|"[^"]+")'
_OWN_TABLE = rf'({_NAME} \. )?"?({TOOL_TABLES})"?(?! \.)'
_HISTORY_TABLE = rf'{_OWN_TABLE}(?<!lock)(?<!lock")'
_WRITES_TO = "(insert into|update|delete from)"
_FIRST_WORDS = {
    Purpose.RECORD: f"{_WRITES_TO} {_HISTORY_TABLE}",
    Purpose.BOOKKEEPING: f"({_WRITES_TO}|alter table) {_OWN_TABLE}",
    Purpose.SETUP: (
        f"create (table( if not exists)?|(unique )?index( if not exists)? {_NAME} on) {_OWN_TABLE}"
        "|create (schema|extension) if not exists"
    ),
    Purpose.QUERY: r"select|with|values|table|explain|execute|fetch|move|\(",
    Purpose.ROWS: "insert|update|delete|merge",
    Purpose.OTHER: "(commit|rollback) prepared|declare .* with hold",
    Purpose.COMMIT: "commit|end|prepare transaction",
    Purpose.ROLLBACK_TO: "rollback( work| transaction)? to",
    Purpose.ROLLBACK: "rollback|abort",
    Purpose.SESSION: "begin|start|savepoint|release|set|reset|show|lock|declare|close|prepare|deallocate|(un)?listen",
}
"""The first match counts."""
_PURPOSES = {purpose: re.compile(f"({words}) ", re.IGNORECASE) for purpose, words in _FIRST_WORDS.items()}
_TRANSACTIONAL = re.compile(
    "((create|alter|drop)( or replace| unique| materialized| unlogged)?"
    " (table|index|view|sequence|schema|type|domain|function|procedure|trigger|policy|extension)"
    "|comment|grant|revoke|truncate|refresh|copy|declare) "
)
_TOKENS_READ = 14


@dataclass(frozen=True)
class Command:
    """A statement of the tool. If it ``is_atomic``, it cannot end a transaction without reporting that."""

    purpose: Purpose
    text: str = ""
    is_atomic: bool = True

    @property
    def can_fail_halfway(self) -> bool:
        """True if an error outside a transaction block can leave a part of its work."""
        return not self.is_atomic and (self.purpose is Purpose.UNREAD or commits_inside(self.text))

    @property
    def is_copy(self) -> bool:
        return _head(self.text).startswith("copy ")


NOTHING = Command(Purpose.SESSION)
UNREAD = Command(Purpose.UNREAD, is_atomic=False)


def commands_in(query: str) -> list[Command]:
    """Split a simple query. PostgreSQL runs several statements in a transaction block, so each of them is atomic."""
    if ";" not in query.rstrip("; \t\r\n"):
        return [command_of(query)]
    found = [command_of(statement.text) for statement in statements(query)]
    return found if len(found) == 1 else [Command(one.purpose, one.text) for one in found]


def is_unterminated(query: str) -> bool:
    """True if it ends within a string, a quoted name or a comment."""
    *_, (_, last) = tokens(f"{query}\n;")
    return last != ";"


def command_of(text: str) -> Command:
    head = _head(text)
    if head.startswith(("create ", "alter ", "drop ")) and "concurrently" in text.lower():
        return Command(Purpose.OTHER, text, is_atomic=False)
    purpose = next((purpose for purpose, words in _PURPOSES.items() if words.match(head)), Purpose.OTHER)
    return Command(purpose, text, is_atomic=purpose is not Purpose.OTHER or bool(_TRANSACTIONAL.match(head)))


def _head(text: str) -> str:
    """Return the first tokens in lower case, each followed by a space."""
    words = (word for kind, word in tokens(text) if kind not in (Kind.SPACE, Kind.COMMENT))
    return "".join(f"{word.lower()} " for word in itertools.islice(words, _TOKENS_READ))
