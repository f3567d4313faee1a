"""Splitting of SQL scripts. ``test_initialization.py`` lets a server judge the pieces."""

from __future__ import annotations

import pytest

from pgherd.desired.databases.scripts import init_statements as statements
from pgjobs.dumps.scripts import Script, ScriptError

WHOLE = [
    "SELECT ';', 'it''s;', \"a;\"\"b\"",
    r"SELECT E'\';', e'\\', 'a\'",
    "SELECT $$;$$, $a$ $$; $a$, a$b$c, $1",
    "SELECT 1 /* ; /* ; */ ; */ -- ;\n+ 1",
    "CREATE RULE r AS ON INSERT TO t DO (NOTIFY a; NOTIFY b)",
    "CREATE OR REPLACE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; SELECT 2; END",
    "CREATE FUNCTION begin() RETURNS int RETURN CASE WHEN true THEN 1 END",
    "SELECT 'größe' AS größe",
    "INSERT INTO \"a;\" VALUES (-1, 'it''s;')",
    "INSERT INTO t VALUES (E'\\';', $$;$$) -- ;\nRETURNING 1",
]


@pytest.mark.parametrize("text", WHOLE)
def test_a_semicolon_inside_a_statement_does_not_end_it(text):
    assert [one.text for one in statements(f"{text};;\n{text}")] == [text, text]


def test_the_pieces_of_a_stream_may_end_anywhere():
    rows = [b"", b"\n", b"a\\\\.\n" * 9]
    text = ";\n".join([*WHOLE, ""]).encode() + b"\n".join(b"COPY t FROM stdin;\n%s\\." % one for one in rows)
    expected = [(one, b"") for one in WHOLE] + [("COPY t FROM stdin", one) for one in rows]
    lines = [one.line for one in Script([text])]
    for size in range(1, 60):
        pieces = [text[start : start + size] for start in range(0, len(text), size)]
        script = Script(pieces)
        assert [(one.text, b"".join(one.rows or ())) for one in script] == expected
        assert not script.missing_line
        assert [one.line for one in Script(pieces)] == lines


def test_each_kind_of_line_end_gives_the_same_statements():
    clean = "-- first\nSELECT 'a\nb';\n\nCOPY t FROM stdin;\n1\t'\n\\.\nSELECT 2;\n"
    found = statements(clean)
    assert [(one.line, one.rows) for one in found] == [(2, None), (5, (b"1\t'\n",)), (8, None)]
    assert statements("\ufeff" + clean.replace("\n", "\r\n")) == found
    assert statements(clean.replace("\n", "\r")) == found


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("SELECT 1;\nSELECT 'hunter2", "line 2: a quote is not closed"),
        ("\n\nDO $x$ hunter2", "line 3: a quote is not closed"),
        ("/* /* hunter2 */", "line 1: a comment is not closed"),
        ("SELECT 1;\n\\connect hunter2", "line 2: commands of psql cannot run here; remove the line"),
        ("SELECT 1".encode("utf-16").decode(errors="replace"), "it is not UTF-8; save it as UTF-8"),
    ],
)
def test_an_error_has_the_line_and_quotes_nothing(text, error):
    with pytest.raises(ScriptError) as raised:
        statements(text)
    assert str(raised.value) == error
