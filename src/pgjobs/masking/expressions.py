"""The SQL that masks a column in the source.

Invariant: the key appears in no statement. The server draws it, and only a setting of the transaction holds it.

The session has the application's ``search_path``, so each function names its schema, and each operator gets arguments
of its exact types.
"""

from __future__ import annotations

import re

from pgjobs.masking.rules import Kind, Rule
from pgjobs.masking.tables import Column
from pgjobs.sql_quoting import identifier, literal

HASH_DIGITS, DOMAIN = 24, "@example.invalid"
NAMES = """Addison Alex Ali Amari Ari Ashley Aubrey Avery Bailey Blair Blake Cameron Carter Casey Charlie Dakota Dale
Dana Devon Drew Eden Ellis Emerson Finley Francis Gray Harper Hayden Jamie Jean Jesse Jordan Kai Kelly Kendall Kim Lane
Lee Leslie Logan Mackenzie Marley Morgan Noel Parker Pat Payton Quinn Ray Reese Riley River Robin Rory Rowan Ryan Sage
Sam Sasha Shannon Sidney Skyler Taylor Yuki""".split()  # noqa: SIM905 - a list would take 64 lines
_EMPTY_OF_CATEGORY = {"S": "", "N": "0", "B": "f", "A": "{}", "T": "0", "D": "1970-01-01 00:00:00+00", "I": "0.0.0.0"}
_EMPTY_OF_TYPE = {
    **dict.fromkeys(("bytea", "tsvector", "hstore", "ltree", "xml", "varbit"), ""),
    **dict.fromkeys(("json", "jsonb"), "{}"),
    **dict.fromkeys(("int4range", "int8range", "numrange", "daterange", "tsrange", "tstzrange"), "empty"),
    "uuid": "0" * 32,
}


def _qualified(template: str) -> str:
    return re.sub(r"\b(?!bit\()([a-z_]+(?:256)?\()", r"pg_catalog.\1", template)


DRAW_KEY = _qualified(
    "SELECT set_config('pgherd.key', encode(sha256(uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid())),"
    " 'hex'), true) IS NULL"
)
_DIGEST = _qualified("sha256((SELECT decode(current_setting('pgherd.key'), 'hex')) || textsend({}))")
_HASH = _qualified("left(encode({digest}, 'hex'), {digits})")
_NAME = _qualified("left(('{{{names}}}'::text[])[1 + get_byte({digest}, 0) % {count}], {room})")
_YEAR = _qualified("date_trunc('year', {column}::{moment})::{type}")
_UNLESS_EMPTY = _qualified("CASE WHEN octet_length({text}) > 0 THEN {masked} ELSE {text} END")
# A Feistel network permutes the last 18 digits. All other characters select the permutation, so that values with
# letters stay distinct with a high probability. OFFSET keeps the planner from computing each round many times.
_HALVES = _qualified("""
SELECT n, shape, tweak, x / m AS a, x % m AS b, power(10::float8, (w / 2)::float8)::int8 AS k, m FROM (
  SELECT length(d) AS n, w, ('0' || right(d, 18))::int8 AS x, power(10::float8, (w - w / 2)::float8)::int8 AS m,
    regexp_replace(v, '[^ +()./-]', '%s', 'g') AS shape, regexp_replace(v, '[0-9]', '0', 'g') || left(d, -18) AS tweak
  FROM (SELECT {text} COLLATE "C" AS v OFFSET 0) s,
    LATERAL (SELECT regexp_replace(translate(v, ' +()./-', ''), '[^0-9]', '0', 'g') AS d OFFSET 0) t,
    LATERAL (SELECT LEAST(length(d), 18) AS w) u OFFSET 0) s""")
_ROUND = _qualified("""
SELECT n, shape, tweak, {other}, k, m,
  ({half} + ('x' || left(encode({digest}, 'hex'), 12))::bit(48)::int8) % {modulus} AS {half}
FROM ({inner} OFFSET 0) s""")
_DIGITS = _qualified(
    "(SELECT format(shape, VARIADIC string_to_array(lpad((a * m + b)::text, n, '0'), NULL::text)) FROM ({} OFFSET 0) s)"
)


def empty_value(column: Column) -> str | None:
    """Return the value that ``remove`` gives a column without NULL. None if its type has no such value."""
    return _EMPTY_OF_TYPE.get(column.type, _EMPTY_OF_CATEGORY.get(column.category, column.first_label))


def hash_digits(rule: Rule, room: int | None) -> int:
    """Return the number of hexadecimal digits of ``hash`` or ``email`` in a column with this many characters."""
    return HASH_DIGITS if room is None else min(HASH_DIGITS, room - len(DOMAIN) * (rule.kind is Kind.EMAIL))


def masked(column: Column, rule: Rule, *, room: int | None = None, ignores_case: bool = False) -> str:
    """Return the expression for a rule that fits the column. NULL stays NULL, and empty text stays empty."""
    name = identifier(column.name)
    match rule.kind:
        case Kind.KEEP:
            return name
        case Kind.REMOVE:
            return literal(empty_value(column) or "") if column.is_required else "NULL"
        case Kind.VALUE | Kind.SQL:
            result = literal(rule.text) if rule.kind is Kind.VALUE else f"(\n{rule.text}\n)"
            return f"CASE WHEN {name} IS DISTINCT FROM NULL THEN {result} END"
        case Kind.YEAR:
            moment = "timestamptz" if column.type == "timestamptz" else "timestamp"
            return _YEAR.format(column=name, moment=moment, type=column.type)
    text = f"{name}::text"
    return _UNLESS_EMPTY.format(
        text=text, masked=_pseudonym(f"pg_catalog.lower({text})" if ignores_case else text, rule, room)
    )


def _pseudonym(text: str, rule: Rule, room: int | None) -> str:
    if rule.kind is Kind.NAME:
        return _NAME.format(names=",".join(NAMES), digest=_DIGEST.format(text), count=len(NAMES), room=room or 99)
    if rule.kind is Kind.DIGITS:
        query = _HALVES.format(text=text)
        for number, (half, modulus, other) in enumerate([("a", "k", "b"), ("b", "m", "a")] * 3):
            digest = _DIGEST.format(f"'{number}' || {other}::text || ':' || tweak")
            query = _ROUND.format(half=half, modulus=modulus, other=other, digest=digest, inner=query)
        return _DIGITS.format(query)
    digits = _HASH.format(digest=_DIGEST.format(text), digits=hash_digits(rule, room))
    return f"{digits} || '{DOMAIN}'" if rule.kind is Kind.EMAIL else digits
