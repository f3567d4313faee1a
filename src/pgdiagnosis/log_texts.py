"""Removes row values and passwords from PostgreSQL's log.

Invariant: a text is kept only as far as it is known to have no value. That is known of a process that runs no SQL, of
some SQLSTATEs, and of the phrases in :mod:`pgdiagnosis.log_phrases`. Only the last depend on ``lc_messages``.
Statements lose their constants and comments. Names of objects stay.

The time is linear, and masking a text again changes nothing.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby

from pgdiagnosis.log_phrases import DETAILS, HINTS, INNER_FRAMES, MESSAGES, OTHER_FRAMES
from pgdiagnosis.scrubbing import scrub
from pgdiagnosis.sql_tokens import Kind
from pgdiagnosis.sql_values import classified
from pgjobs.log_records import Record, is_command

WITHHELD = "[withheld]"
CONSTANT = "?"
LONGEST_FIELD = 16_000
STATEMENTS = ("internal_query", "statement")
TEXTS = ("message", "detail", "hint", "context", *STATEMENTS)
"""The fields of a record that can have values. The last ones are statements."""

_WITHOUT_SQL = frozenset({
    "postmaster", "startup", "checkpointer", "background writer", "walwriter", "walreceiver", "walsummarizer",
    "archiver", "logger", "io worker", "stats collector", "autovacuum launcher", "logical replication launcher",
    "slotsync worker",
})  # fmt: skip
_ONLY_NAMES = re.compile(
    r"08006|23...|25...|26000|28...|2BP01|3[4DF]000|40...|42(?:501|7..|80[349]|883|P0[1-7]|P10)|53...|55...|57P..|58..."
    r"|XX00[12]"
)
"""The SQLSTATEs whose messages the server fills only with names. It puts values into their details."""
_SYNTAX_ERROR, _INVALID_PARAMETER = "42601", "22023"
_SETTING = re.compile(r'[^"]*(?:parameter|option) "')
_OWN_BLOCK = "PL/pgSQL function inline_code_block "
_CLIENT_ERROR = re.compile(r"(?:psql|pg_restore|vacuumdb):.*?\b(?:ERROR|FATAL):  ")
_RAISED = re.compile(r"[^\n]*\b(?:RAISE|ASSERT)\b")
_BEFORE_SQL = re.compile(
    r"(?:duration: [\d.]+ ms  )?(?:statement|(?:execute|parse|bind) [^:\n]{1,200}): "
    r"|prepare: |Failed process was running: "
)
_AUDIT = re.compile(r'(AUDIT: (?:[\w .]*,){7})(?:"((?:[^"]+|"")*)|([^,]*))')
_NEAR = re.compile(r'syntax error at or near "(\w+|[^\w\s\'"])"')
_WAITS = re.compile(r"(?:Process \d+ waits for \w+ on [\w ,()\[\]]+; blocked by process \d+\.(?:\n|\Z))+")
_ADVISORY_KEY = re.compile(r"(?<=advisory lock )\[[\d,]+\]")
_TEXT_RECORD = re.compile(r"(.*?(?<!\S)([A-Z]{3,9}\d?|(?=\S{0,9}[^\x00-\x7f])[^\s:a-z]{2,20}) ?:  )(.*)", re.DOTALL)
"""A record in the format ``stderr``, in any language. Patroni puts only one space after its level."""
_LABELS = {"DETAIL": "detail", "HINT": "hint", "CONTEXT": "context", "QUERY": "statement", "STATEMENT": "statement"}


def masked(record: Record, *, with_statements: bool = True) -> dict[str, object]:
    """Return a record with the keys of ``jsonlog`` without its values.

    Without statements, the message is the only text that remains.
    """
    texts = {name: str(record[name])[:LONGEST_FIELD] for name in TEXTS if name in record}
    state, process = str(record.get("state_code", "")), _process(record)
    is_raised = bool(_RAISED.match(texts.get("context", "")))
    safe = {name: _statement(texts[name], is_valid=state != _SYNTAX_ERROR) for name in STATEMENTS if name in texts}
    if "context" in texts:
        safe["context"] = _context(texts["context"])
    if process in _WITHOUT_SQL:
        safe |= {name: scrub(texts[name]) for name in ("message", "detail", "hint") if name in texts}
    elif is_command(record):
        safe["message"] = texts["message"]
        safe |= {name: WITHHELD for name in ("detail", "hint") if name in texts}
    elif is_raised:
        safe |= {name: WITHHELD for name in ("message", "detail", "hint") if name in texts}
    else:
        safe["message"] = _message(texts, state, safe.get("statement", ""), with_statements=with_statements)
        safe["hint"] = _known(HINTS, texts.get("hint", ""))
    # The postmaster quotes the statement of a process that has crashed.
    if "detail" in texts and ("detail" not in safe or process == "postmaster"):
        safe["detail"] = _detail(texts["detail"])
    if safe.get("message") == WITHHELD and state:
        safe["message"] = f"SQLSTATE {state} {WITHHELD}"
    dropped = () if with_statements else TEXTS[1:]
    return {name: safe.get(name, value) for name, value in record.items() if name not in dropped}


def masked_lines(lines: Iterable[str]) -> list[str]:
    """Mask PostgreSQL's records in the log of any image, as JSON or as text. The lines of other programs stay."""
    safe, context = [], ""
    # In the format stderr, the context follows its message.
    for entry in reversed(list(_entries(lines))):
        if entry.startswith('{"timestamp"'):
            safe.append(_json_record(entry))
        elif entry.startswith("\t"):
            safe.append(f"\t{WITHHELD}")  # its beginning is missing
        elif found := _TEXT_RECORD.match(entry):
            name, text = _LABELS.get(found[2], "message"), found[3].replace("\n\t", "\n")
            # The text does not say whether its statement was valid.
            record = {"context": context, "state_code": _SYNTAX_ERROR if name in STATEMENTS else "", name: text}
            safe.append(found[1] + str(masked(record)[name]).replace("\n", "\n\t"))
            context = text if name == "context" else "" if name == "message" else context
        else:
            safe.append(entry)
    return safe[::-1]


def error_message(message: str, state: str, context: str) -> str:
    """Return the message of an error in a statement of pgherd, for a status or a log.

    These statements have no row values. One can only come from a row that is invalid, or from a user's function.
    """
    is_setting = state == _INVALID_PARAMETER and not context and bool(_SETTING.match(message))
    is_invalid = (state.startswith("22") and not is_setting) or (state == _SYNTAX_ERROR and ': "' in message)
    if is_invalid or not (_is_from_server(context) or context.startswith(_OWN_BLOCK)):
        return str(masked({"message": message, "state_code": state, "context": context})["message"])
    return message


def client_errors(lines: Iterable[str]) -> Iterator[str]:
    """Yield the errors in the output of psql, pg_restore or vacuumdb. The other lines quote rows and statements."""
    for line in lines:
        if found := _CLIENT_ERROR.match(line):
            yield found[0] + _known(MESSAGES, line[found.end() :])
        elif line.startswith(("psql: error: ", "pg_restore: ", "vacuumdb: ")) and ":  " not in line:
            yield scrub(line)


def _is_from_server(context: str) -> bool:
    """True if the innermost frame shows that no function has written the message."""
    is_statement = context.startswith("PL/pgSQL function ") and not _RAISED.match(context)
    return not context or is_statement or bool(INNER_FRAMES.match(context))


def _json_record(line: str) -> str:
    try:
        return json.dumps(masked(json.loads(line)), ensure_ascii=False, separators=(",", ":"))
    except ValueError:
        return WITHHELD


def _entries(lines: Iterable[str]) -> Iterator[str]:
    """Join the lines of each record. PostgreSQL indents all but the first with a tab."""
    entry: list[str] = []
    for line in lines:
        if entry and not line.startswith("\t"):
            yield "\n".join(entry)
            entry = []
        entry.append(line)
    if entry:
        yield "\n".join(entry)


def _process(record: Record) -> str:
    """PostgreSQL 12 does not log the type. Its workers have a transaction slot, and recovery takes the first."""
    if "backend_type" in record:
        return str(record["backend_type"])
    return "postmaster" if "pid" in record and "user" not in record and record.get("vxid", "1/0") == "1/0" else ""


def _message(texts: Mapping[str, str], state: str, statement: str, *, with_statements: bool) -> str:
    message, context = texts.get("message", ""), texts.get("context", "")
    if _ONLY_NAMES.fullmatch(state) and _is_from_server(context):
        return scrub(message)
    if before := _BEFORE_SQL.match(message):
        return before[0] + (_statement(message[before.end() :]) if with_statements else WITHHELD)
    if with_statements and (audit := _AUDIT.match(message)):
        quoted = _statement(audit[3] or (audit[2] or "").replace('""', '"')).replace('"', '""')
        return f'{audit[1]}"{quoted}",{WITHHELD}'
    if with_statements and (near := _NEAR.fullmatch(message)) and near[1] in re.findall(r"\w+|\S", statement):
        return message
    return _known(MESSAGES, message)


def _detail(text: str) -> str:
    if before := _BEFORE_SQL.match(text):
        return before[0] + _statement(text[before.end() :])
    if waits := _WAITS.match(text):
        # Each statement of a deadlock can be cut within a string, so each is read on its own.
        processes = "|".join(re.findall(r"(?m)^Process (\d+)", waits[0])[:20])
        _, *parts = re.split(rf"(?m)^(Process (?:{processes}): )", text[waits.end() :])
        pairs = zip(parts[::2], parts[1::2], strict=True)
        statements = (label + _statement(re.split(r"\nProcess \d+: ", sql)[0].rstrip("\n")) for label, sql in pairs)
        return _ADVISORY_KEY.sub("[]", waits[0]) + "\n".join(statements)
    return _known(DETAILS, text)


def _context(text: str) -> str:
    frames = (_known(INNER_FRAMES if INNER_FRAMES.match(line) else OTHER_FRAMES, line) for line in text.split("\n"))
    return "\n".join(frame for frame, _ in groupby(frames))


def _known(phrases: re.Pattern[str], text: str) -> str:
    """Return the beginning of the text that is one of the phrases. Applications use IDs as keys of advisory locks."""
    known = found[0] if (found := phrases.match(text)) else ""
    safe = scrub(_ADVISORY_KEY.sub("[]", known))
    return safe if known == text else f"{safe.rstrip()} {WITHHELD}".lstrip()


def _statement(text: str, *, is_valid: bool = True) -> str:
    """Replace the constants. An invalid statement ends at its first string: a stray quote turns values into words."""
    parts: list[str] = []
    for kind, token in classified(text[:LONGEST_FIELD]):
        if kind is Kind.STRING and not is_valid:
            return "".join([*parts, WITHHELD])
        is_constant = kind in (Kind.STRING, Kind.NUMBER) or (kind is Kind.WORD and token.lower() in ("true", "false"))
        parts.append(CONSTANT if is_constant else " " if kind is Kind.COMMENT else token)
    return "".join(parts)
