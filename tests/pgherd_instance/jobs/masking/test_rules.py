"""Each rule gives its documented result, and rules that cannot work stop the copy before any row is sent."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime

import pytest

from pgherd_instance.system.errors import InstanceError
from pgjobs.masking.expressions import NAMES

pytestmark = pytest.mark.system

HASH = "[0-9a-f]{24}"
RESULTS = [
    ("text", "'a\\b\tc'", "keep", r"a\\b\tc"),
    ("text", "'Ann'", {"value": "it's \\ %s"}, r"it's \\ %s"),
    ("int", "7", {"value": 1}, "1"),
    ("bool", "true", {"value": False}, "f"),
    ("jsonb", "'[1]'", {"value": {"a": None}}, '{"a": null}'),
    ("text NOT NULL", "'Ann'", "remove", ""),
    ("numeric NOT NULL", "1.5", "remove", "0"),
    ("text[] NOT NULL", "'{Ann}'", "remove", "{}"),
    ("json NOT NULL", "'[1]'", "remove", "{}"),
    ("date NOT NULL", "'1984-05-06'", "remove", "1970-01-01"),
    ("time NOT NULL", "'12:34'", "remove", "00:00:00"),
    ("inet NOT NULL", "'192.0.2.1'", "remove", "0.0.0.0"),
    ("mood NOT NULL", "'bad'", "remove", "good"),
    ("required", "'Ann'", "remove", ""),
    ("text", "'Ann'", "hash", HASH),
    ("text", "''", "hash", ""),
    ("varchar(5)", "'Ann'", "hash", "[0-9a-f]{5}"),
    ("short", "'Ann'", "hash", "[0-9a-f]{8}"),
    ('text COLLATE "C"', "'Änn'", "email", f"{HASH}@example.invalid"),
    ("varchar(20)", "'Ann'", "email", "[0-9a-f]{4}@example.invalid"),
    ("text", "'Ann'", "name", "|".join(NAMES)),
    ("varchar(2)", "'An'", "name", "[A-Z][a-z]"),
    ("text", "'+49 (30) 123-4567'", "digits", r"(?!.*123-4567)\+\d\d \(\d\d\) \d{3}-\d{4}"),
    ("text", "'DE89 3704 0044 0532 0130 00'", "digits", r"(?!.*3704 0044)(\d{4} ){5}\d\d"),
    ("text", "'%s, Ann'", "digits", r"\d{3} \d{3}"),
    ("text", "'-'", "digits", "-"),
    ("date", "'1984-05-06'", "year", "1984-01-01"),
    ("timestamp", "'1984-05-06 07:08'", "year", "1984-01-01 00:00:00"),
    ("numeric", "1234", {"sql": "round(c28, -3) -- to thousands"}, "1000"),
]
TYPES = """
CREATE TYPE mood AS ENUM ('good', 'bad');
CREATE DOMAIN required AS text NOT NULL;
CREATE DOMAIN eight AS varchar(8);
CREATE DOMAIN short AS eight;"""


def test_each_rule_has_its_result_and_null_stays_null(pair):
    columns = {f"c{index}": case for index, case in enumerate(RESULTS)}
    optional = {name: case for name, case in columns.items() if not re.search("NOT NULL|required", case[0])}
    pair.source.ask(f"""{TYPES}
        CREATE TABLE filled ({", ".join(f"{name} {case[0]}" for name, case in columns.items())});
        INSERT INTO filled VALUES ({", ".join(case[1] for case in RESULTS)});
        CREATE TABLE nulls ({", ".join(f"{name} {case[0]}" for name, case in optional.items())});
        INSERT INTO nulls DEFAULT VALUES;
        CREATE TABLE other AS SELECT text 'Ann' AS note, timestamptz '1984-05-06 07:08+02' AS at""")
    rules = {
        "public.filled": {name: case[2] for name, case in columns.items()},
        "public.nulls": {name: case[2] for name, case in optional.items()},
        "public.other": {"note": "remove", "at": "year"},
    }
    assert pair.refresh(rules).rows == 3
    [row] = pair.target.ask(f"SELECT {', '.join(f'concat({name})' for name in columns)} FROM filled")
    assert [(case, found) for case, found in zip(RESULTS, row, strict=True) if not re.fullmatch(case[3], found)] == []
    assert pair.target.ask("TABLE nulls") == [(None,) * len(optional)]
    assert pair.target.ask("TABLE other") == [(None, datetime(1984, 1, 1, tzinfo=UTC))]


def test_equal_values_stay_equal_only_within_one_refresh(pair):
    pair.source.ask("CREATE TABLE a AS SELECT text 'Ann' AS x; CREATE TABLE b AS SELECT varchar 'Ann' AS x")
    seen = set()
    for _ in range(2):
        pair.target.renew()
        pair.refresh({"public.a": {"x": "hash"}, "public.b": {"x": "hash"}})
        [(pseudonym,)] = pair.target.ask("TABLE a UNION TABLE b")
        seen.add(pseudonym)
    assert len(seen) == 2


def test_digits_permutes_all_numbers_of_a_length(pair):
    numbers = "SELECT lpad(n::text, w, '0') FROM generate_series(1, 3) w, generate_series(0, (10 ^ w)::int - 1) n"
    pair.source.ask(f"CREATE TABLE a (x text UNIQUE, original text); INSERT INTO a SELECT n, n FROM ({numbers}) s (n)")
    pair.refresh({"public.a": {"x": "digits", "original": "keep"}})
    assert pair.target.ask("SELECT x FROM a ORDER BY 1") == pair.source.ask("SELECT x FROM a ORDER BY 1")
    assert pair.target.ask("SELECT count(*) < 40, bool_and(length(x) = length(original)) FROM a WHERE x = original")[0][
        0
    ]
    assert pair.target.ask("SELECT count(DISTINCT x::int - original::int) > 300 FROM a") == [(True,)]


def test_keys_with_quotes_cycles_and_special_types_stay_valid(pair):
    pair.source.ask("""
        CREATE EXTENSION citext;
        CREATE SCHEMA "A ""b";
        CREATE TABLE "A ""b"."it's %s" ("{Mail}" citext PRIMARY KEY, code char(30) UNIQUE, boss citext, day date);
        CREATE TABLE child (id uuid PRIMARY KEY, mail citext, code varchar(18) REFERENCES "A ""b"."it's %s" (code));
        CREATE TABLE one (key text PRIMARY KEY);
        CREATE TABLE two (key text PRIMARY KEY REFERENCES one);
        INSERT INTO "A ""b"."it's %s" VALUES ('Ann@x', 'c1', 'ANN@X', '1984-05-06');
        INSERT INTO child VALUES (gen_random_uuid(), 'ann@X', 'c1');
        INSERT INTO one VALUES ('k'); INSERT INTO two VALUES ('k');
        ALTER TABLE one ADD FOREIGN KEY (key) REFERENCES two;
        ALTER TABLE child ADD FOREIGN KEY (mail) REFERENCES "A ""b"."it's %s";
        ALTER TABLE "A ""b"."it's %s" ADD FOREIGN KEY (boss) REFERENCES "A ""b"."it's %s"
    """)
    rules = {"A \"b.it's %s": {"{Mail}": "email", "code": "hash", "day": "year"}, "public.two": {"key": "hash"}}
    pair.refresh(rules)
    joined = """SELECT day, length(c.code) FROM child c JOIN "A ""b"."it's %s" p ON (mail, mail) = ("{Mail}", boss)"""
    assert pair.target.ask(joined) == [(date(1984, 1, 1), 18)]
    assert pair.target.ask("SELECT count(*) FROM pg_constraint WHERE contype = 'f' AND convalidated") == [(5,)]
    assert pair.target.ask("SELECT id FROM child") == pair.source.ask("SELECT id FROM child")


SHOP = """
CREATE TABLE users (id int PRIMARY KEY, mail text UNIQUE, code varchar(15) UNIQUE, born date UNIQUE, nick text,
  data jsonb, place point NOT NULL, initial varchar(1), twice int GENERATED ALWAYS AS (id * 2) STORED, gone date);
CREATE UNIQUE INDEX ON users (lower(nick)) WHERE gone IS NULL;
CREATE TABLE orders (id int PRIMARY KEY, buyer int REFERENCES users, mail text REFERENCES users (mail));
CREATE TABLE log (day int) PARTITION BY LIST (day);
CREATE TABLE log_1 PARTITION OF log DEFAULT;
CREATE VIEW names AS SELECT nick FROM users"""
USERS = {"mail": "email", "code": "digits", "born": "remove", "nick": "hash", "data": "remove", "gone": "year"}
USERS |= {"place": {"value": "(0,0)"}, "initial": "name"}
VALID = {"public.users": USERS, "public.log": "empty"}


def users(**changed):
    return {"public.users": {name: rule for name, rule in (USERS | changed).items() if rule}}


OBSTACLES = [
    ({}, ""),
    (
        users(nick=None),
        "1 column has no rule: public.users.nick. To fix: add the missing rules to the source's spec.masking; "
        "pgherd masking drafts them",
    ),
    (users(nick="mask"), "public.users.nick has an unknown rule"),
    ({"public.nothing": "empty"}, "public.nothing is not a table"),
    ({"public.names": {"nick": "hash"}}, "public.names is not a table"),
    ({"public.log_1": "empty"}, "public.log_1 is a partition of public.log"),
    (users(nickname="hash"), "public.users.nickname does not exist"),
    (users(twice="keep"), "public.users.twice is generated"),
    (users(data="hash"), "public.users.data has the type jsonb, which hash cannot mask"),
    (users(initial="year"), "public.users.initial has the type character varying, which year cannot mask"),
    (users(nick="name"), "public.users.nick is unique, and name repeats values"),
    (users(code={"value": "1"}), "public.users.code is unique, and value repeats values"),
    (users(born="year"), "public.users.born is unique, and year repeats values"),
    (users(code="hash"), "public.users.code has room for 15 characters, and hash needs 16 hexadecimal digits"),
    (users(initial="email"), "public.users.initial has room for 1 characters"),
    (users(initial={"value": "ab"}), "To fix: shorten the value"),
    (users(place="remove"), "public.users.place cannot be NULL, and point has no empty value"),
    (users(gone={"value": "never"}), "public.users.gone has an invalid rule: invalid input syntax for type date"),
    (users(nick={"sql": "lower(nik)"}), 'public.users.nick has an invalid rule: column "nik" does not exist'),
    (users(nick={"sql": "1) END; DROP TABLE log; SELECT CASE WHEN true THEN (1"}), "multiple commands"),
    ({"public.orders": {"mail": "keep"}}, "public.orders.mail references public.users.mail, which has the rule email"),
    ({"public.orders": {"mail": "remove"}}, ""),
    (users(id={"sql": "-id"}), "public.orders.buyer references public.users.id, which has the rule sql"),
    (users(id={"sql": "-id"}) | {"public.orders": {"buyer": {"sql": "-buyer"}}}, ""),
    ({"public.users": "empty", "public.orders": {"mail": "remove"}}, "buyer references the empty table public.users"),
    ({"public.users": "empty", "public.orders": {"mail": "remove", "buyer": "remove"}}, ""),
]


def test_rules_that_cannot_work_are_named(pair):
    pair.source.ask(SHOP)
    for changed, text in OBSTACLES:
        obstacles = pair.survey(VALID | changed).obstacles
        assert [text in one and "To fix: " in one for one in obstacles] == [True] * bool(text), (changed, obstacles)
    with pytest.raises(InstanceError, match="1 column has no rule"):
        pair.refresh(VALID | users(nick=None))
    assert pair.target.ask("SELECT tablename FROM pg_tables WHERE schemaname = 'public'") == []


DRAFT = {
    '"backupEmail" text UNIQUE': "email",
    "short_email varchar(20) UNIQUE": "hash",
    "last_name text": "name",
    "phone2 text": "digits",
    "nickname text": "hash",
    "code char(3) UNIQUE": "digits",
    "status varchar(9) CHECK (status IN ('new', 'paid'))": "keep",
    "kind text CHECK (kind IN ('a', 'b') OR length(kind) > 3)": "hash",
    "gender text CHECK (gender IN ('f', 'm'))": "remove",
    "mood mood": "keep",
    "religion mood": "remove",
    "email_verified bool": "keep",
    "total numeric": "keep",
    "salary numeric": "remove",
    "zip int": "remove",
    "created timestamptz": "keep",
    "date_of_birth date": "year",
    "data jsonb": "remove",
    "address inet": "remove",
    "token uuid NOT NULL UNIQUE": {"sql": "gen_random_uuid()"},
}


def test_the_draft_completes_the_rules_and_keeps_no_free_text(pair):
    pair.source.ask(f"""{TYPES}
        CREATE TABLE users (id serial PRIMARY KEY, note text, {", ".join(DRAFT)});
        CREATE TABLE orders (mail text REFERENCES users ("backupEmail"));
        CREATE TABLE alembic_version (version_num text)""")
    expected = {definition.split()[0].strip('"'): rule for definition, rule in DRAFT.items()}
    draft = pair.survey({"public.users": {"note": "keep"}}).draft
    assert draft == {"public.alembic_version": {"version_num": "keep"}, "public.users": expected}
    draft["public.users"]["note"] = "keep"
    complete = pair.survey(draft)
    assert (complete.obstacles, complete.draft) == ((), {})


def test_a_key_with_a_personal_name_is_not_copied_without_a_rule(pair):
    pair.source.ask("""
        CREATE TABLE people (ssn bigint PRIMARY KEY);
        CREATE TABLE claims (tax_id int PRIMARY KEY, ssn bigint REFERENCES people);
        CREATE TABLE lines ("phoneNumber" bigint PRIMARY KEY);
        CREATE TABLE phones (phone_id int PRIMARY KEY);
        CREATE TABLE sessions (token uuid PRIMARY KEY)""")
    survey = pair.survey({})
    named = "public.claims.tax_id, public.lines.phoneNumber, public.people.ssn, public.sessions.token."
    assert [one.startswith(f"4 columns have no rule: {named}") for one in survey.obstacles] == [True]
    assert survey.draft["public.sessions"] == {"token": {"sql": "gen_random_uuid()"}}
    kept = {table: dict.fromkeys(columns, "keep") for table, columns in survey.draft.items()}
    assert pair.survey(kept).obstacles == ()


def test_the_draft_suits_partitions_and_unique_generated_columns(pair):
    pair.source.ask("""
        CREATE TABLE listed (country text) PARTITION BY LIST (country);
        CREATE TABLE listed_de PARTITION OF listed FOR VALUES IN ('de');
        CREATE TABLE open (country text) PARTITION BY LIST (country);
        CREATE TABLE open_rest PARTITION OF open DEFAULT;
        CREATE TABLE users (first_name text, last_name text, slug text GENERATED ALWAYS AS (last_name) STORED UNIQUE);
        CREATE TABLE posts (slug text PRIMARY KEY, parent text REFERENCES posts);
        INSERT INTO listed VALUES ('de');
        INSERT INTO users SELECT 'Ann', n FROM generate_series(1, 100) n""")
    survey = pair.survey({})
    assert survey.draft == {
        "public.listed": {"country": "keep"},
        "public.open": {"country": "hash"},
        "public.posts": {"slug": "hash"},
        "public.users": {"first_name": "name", "last_name": "hash"},
    }
    assert survey.obstacles[0].startswith("5 columns have no rule")
    assert pair.refresh(survey.draft).rows == 101
