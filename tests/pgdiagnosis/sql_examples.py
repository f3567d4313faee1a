"""Strategies for SQL whose values and comments all contain :data:`MARK`."""

from __future__ import annotations

from hypothesis import strategies as st

MARK = "4711"
_PIECES = ("'", '"', "\\", "\\'", "$$", "$a$", "$A$", "--", "/*", "*/", "\n", "\r", " ", ";", "é", "E", "@", MARK)
_NUMBERS = ("#", "#.#", ".#", "#.", "1e#", "1.#E-3", "0x#", "0XA#", "0o#", "0x_F_#", "1_#", "1.0_#", "#abc")
_PASSWORDS = (
    "ALTER ROLE r PASSWORD{}{}",
    "create user r with encrypted Password{}{} login",
    "CREATE USER MAPPING FOR r SERVER s OPTIONS (password{}{})",
    'ALTER USER MAPPING FOR r SERVER s OPTIONS (SET "password"{}{})',
    "CREATE SUBSCRIPTION s CONNECTION{}{} PUBLICATION p",
    "ALTER SYSTEM SET primary_conninfo ={}{}",
)
_OTHERS = (
    "CREATE TABLE cards (n bigint DEFAULT{}{})",
    "INSERT INTO cards VALUES ($1,{}{})",
    "SELECT a$b$ FROM t ORDER BY{}{} - n",
    'SELECT "it\'s", 1 +{}{}',
)


def _contents() -> st.SearchStrategy[str]:
    return st.lists(st.sampled_from(_PIECES), max_size=6).map(lambda pieces: "".join(pieces) + MARK)


def _standard(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def _escaped(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


def _in_dollars(text: str, tag: str) -> str:
    return tag + text.replace(tag, "x") + tag


def strings(*, is_standard: bool = True) -> st.SearchStrategy[str]:
    """Without ``is_standard``, there is none whose end depends on ``standard_conforming_strings``."""
    text = _contents()
    plain = text if is_standard else text.map(lambda content: content.replace("\\", ""))
    continued = st.sampled_from(("\n", " -- it's\n ", "\r"))
    return st.one_of(
        plain.map(_standard),
        plain.map(lambda content: "U&" + _standard(content.replace("\\", "\\\\"))),
        text.map(lambda content: "e" + _escaped(content)),
        st.builds(lambda one, gap, two: f"E{_escaped(one)}{gap}{_escaped(two)}", text, continued, text),
        st.builds(lambda one, gap, two: f"{_standard(one)}{gap}{_standard(two)}", plain, continued, plain),
        st.builds(_in_dollars, text, st.sampled_from(("$$", "$a$", "$é1$", "$☃$"))),
        *([text.map(_escaped)] if is_standard else []),
    )


def numbers() -> st.SearchStrategy[str]:
    return st.sampled_from(_NUMBERS).map(lambda form: form.replace("#", MARK))


def trivia() -> st.SearchStrategy[str]:
    """White space and comments, which can stand between any two tokens."""
    text = _contents().map(lambda content: content.replace("*", ""))
    line = text.map(lambda content: "--" + content.replace("\n", "").replace("\r", "") + "\n")
    block = st.recursive(text, lambda inner: st.builds("{} /* {} */ {}".format, text, inner, text), max_leaves=3)
    parts = st.sampled_from((" ", "\n", "\t")) | line | block.map("/* {} */".format)
    return st.lists(parts, min_size=1, max_size=3).map("".join)


@st.composite
def password_statements(draw: st.DrawFn) -> str:
    """A statement that sets a password, perhaps in the body of a DO."""
    statement = draw(st.sampled_from(_PASSWORDS)).format(draw(trivia()), draw(strings()))
    quoted = draw(st.sampled_from((None, _standard, lambda body: f"$do${body}$do$", lambda body: "E" + _escaped(body))))
    return f"DO {quoted(f'BEGIN {statement}; END')}" if quoted else statement


def statements() -> st.SearchStrategy[str]:
    """One to three commands in one query."""
    values = strings() | numbers()
    other = st.builds(str.format, st.sampled_from(_OTHERS), trivia(), values)
    return st.lists(other | password_statements(), min_size=1, max_size=3).map(";".join)
