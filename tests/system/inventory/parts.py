"""The SQL of the fixture. The name of each object, or of its schema, begins with ``inv_`` and the name of its part."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

OWNER, READER = "inv_roles_owner", "inv_roles_reader"
AS_OWNER = f"SET ROLE {OWNER}"
LARGE_OBJECT = 4_100_000
OWN_RECORDS = "own_wal_records"
"""The library that writes WAL records of its own, and has an index method."""
LOGICAL = {"wal_level": "logical"}


@dataclass(frozen=True)
class Part:
    """Objects that a way carries, changes or refuses together.

    Statements end with a semicolon at the end of a line. They run one by one as a superuser, with the part's schema as
    the ``search_path``. ``{database}`` is the fixture's database, and ``{n}`` counts the rounds of changes.
    """

    name: str
    title: str
    """The manual's words for these objects."""
    create: str
    changes: Mapping[str, str] = field(default_factory=dict)
    """Kind of change (see ``CHANGES``) → its statements, which run in one transaction."""
    since: int = 16
    parameters: Mapping[str, str] = field(default_factory=dict)
    library: str = ""
    """A library that the server must preload."""
    on_request: bool = False
    """True if only a test that names the part gets it."""


CHANGES = ("rows", "refresh", "reassign", "ddl", "ddl as replica", "event triggers", "roles")
"""PostgreSQL fires no event trigger for ``reassign``, ``event triggers`` and ``roles``, and no ordinary one for
``ddl as replica``."""

_PARTS = (
    Part(
        "roles",
        "roles, with their passwords, memberships and settings",
        f"""
        CREATE ROLE {OWNER} LOGIN PASSWORD 'owner' CONNECTION LIMIT 20 VALID UNTIL '2100-01-01 00:00+00';
        CREATE ROLE {READER} NOINHERIT;
        GRANT {READER} TO {OWNER} WITH ADMIN OPTION;
        GRANT pg_read_all_stats TO {READER};
        ALTER ROLE {OWNER} SET work_mem = '5MB';
        ALTER ROLE {READER} IN DATABASE {{database}} SET statement_timeout = '1h';
        COMMENT ON ROLE {READER} IS 'reads';
        """,
        {"roles": f"CREATE ROLE inv_roles_later_{{n}} IN ROLE {READER}; ALTER ROLE {OWNER} SET work_mem = '1{{n}}MB'"},
    ),
    Part(
        "databases",
        "other databases, with their settings",
        f"""
        CREATE DATABASE inv_databases OWNER {OWNER} TEMPLATE template0 ENCODING 'LATIN1' LOCALE_PROVIDER libc LOCALE 'C'
            CONNECTION LIMIT 30;
        ALTER DATABASE inv_databases SET lock_timeout = '1h';
        REVOKE TEMPORARY ON DATABASE inv_databases FROM PUBLIC;
        COMMENT ON DATABASE inv_databases IS 'another encoding';
        """,
        {"roles": "ALTER DATABASE inv_databases SET lock_timeout = '1{n}h'"},
    ),
    Part(
        "parameters",
        "privileges on parameters",
        f"GRANT SET ON PARAMETER log_min_duration_statement TO {READER};",
        {"roles": f"GRANT SET ON PARAMETER inv_parameters.later_{{n}} TO {READER}"},
    ),
    Part(
        "tables",
        "tables, with their rows, indexes, constraints, statistics objects and comments",
        f"""
        {AS_OWNER};
        CREATE TABLE customers (id int PRIMARY KEY, name text NOT NULL UNIQUE, notes text) WITH (fillfactor = 70);
        CREATE TABLE orders (
            id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
            customer int NOT NULL REFERENCES customers ON DELETE CASCADE DEFERRABLE,
            dropped int,
            amount numeric(8, 2) DEFAULT 1 CHECK (amount > 0),
            doubled numeric GENERATED ALWAYS AS (amount * 2) STORED,
            during int4range,
            EXCLUDE USING gist (during WITH &&));
        ALTER TABLE orders DROP COLUMN dropped;
        ALTER TABLE customers ALTER notes SET STORAGE EXTERNAL, ALTER name SET STATISTICS 200;
        CREATE INDEX large_orders ON orders (customer, abs(amount)) INCLUDE (during) WHERE amount > 10;
        ALTER TABLE customers CLUSTER ON customers_pkey;
        CREATE STATISTICS order_sizes (ndistinct) ON customer, amount FROM orders;
        INSERT INTO customers VALUES (1, 'Ada', repeat('long ', 2000)), (2, E'Zoë\\t"O''Neil"', NULL);
        INSERT INTO orders (customer, amount, during) VALUES (1, 12.5, '[1,2)'), (2, 3, '[2,3)');
        ALTER TABLE customers ADD CONSTRAINT positive CHECK (id > 0) NOT VALID;
        ALTER TABLE customers ADD COLUMN added int NOT NULL DEFAULT 7;
        COMMENT ON COLUMN orders.amount IS 'in euros';
        ANALYZE orders;
        """,
        {
            "rows": """
                INSERT INTO customers VALUES (100 + {n}, 'customer {n}');
                INSERT INTO orders (customer) VALUES (100 + {n}), (1);
                UPDATE customers SET name = 'Ada {n}' WHERE id = 1;
                DELETE FROM orders WHERE customer = 2""",
            "ddl": f"{AS_OWNER}; CREATE UNIQUE INDEX later_{{n}} ON customers (name, id)",
            "ddl as replica": "ALTER TABLE orders ADD CONSTRAINT limited_{n} CHECK (amount < 1000)",
        },
    ),
    Part(
        "partitions",
        "partitions and inheritance",
        f"""
        {AS_OWNER};
        CREATE TABLE readings (day int PRIMARY KEY, value real) PARTITION BY RANGE (day);
        CREATE TABLE early PARTITION OF readings FOR VALUES FROM (0) TO (10);
        CREATE TABLE other PARTITION OF readings DEFAULT;
        CREATE TABLE vehicles (id int PRIMARY KEY);
        CREATE TABLE cars (seats int, PRIMARY KEY (id)) INHERITS (vehicles);
        INSERT INTO readings VALUES (1, 0.1), (11, 'NaN');
        INSERT INTO vehicles VALUES (1);
        INSERT INTO cars VALUES (2, 4);
        """,
        {"rows": "INSERT INTO readings VALUES (100 + {n}, 1); INSERT INTO cars VALUES (100 + {n}, 2)"},
    ),
    Part(
        "keyless",
        "tables without a key",
        f"{AS_OWNER};\nCREATE TABLE lines (line json);\nINSERT INTO lines VALUES ('1'), ('1'), ('[2]');",
        {"rows": "INSERT INTO lines VALUES ('{n}'); UPDATE lines SET line = '[3]' WHERE line::text = '[2]'"},
    ),
    Part(
        "unlogged",
        "unlogged tables",
        f"""
        {AS_OWNER};
        CREATE UNLOGGED TABLE sessions (id serial PRIMARY KEY);
        INSERT INTO sessions VALUES (DEFAULT), (DEFAULT);
        """,
        {"rows": "INSERT INTO sessions DEFAULT VALUES"},
    ),
    Part(
        "sequences",
        "sequences",
        f"""
        {AS_OWNER};
        CREATE SEQUENCE invoices START 1000 INCREMENT 10;
        CREATE SEQUENCE countdown AS int INCREMENT -1;
        CREATE SEQUENCE unused START 5;
        SELECT nextval('invoices'), nextval('countdown');
        """,
        {
            "rows": "SELECT nextval('invoices'), nextval('countdown') FROM generate_series(1, 50)",
            "ddl": f"{AS_OWNER}; CREATE SEQUENCE later_{{n}}; SELECT nextval('later_{{n}}')",
        },
    ),
    Part(
        "views",
        "views and rules",
        f"""
        {AS_OWNER};
        CREATE TABLE items (id int PRIMARY KEY, hidden bool);
        CREATE VIEW shown WITH (security_barrier) AS SELECT id FROM items WHERE NOT hidden WITH CHECK OPTION;
        CREATE RULE hide AS ON DELETE TO shown DO INSTEAD UPDATE items SET hidden = true WHERE id = old.id;
        INSERT INTO items VALUES (1, false);
        """,
        {"ddl": f"{AS_OWNER}; CREATE OR REPLACE VIEW shown AS SELECT id FROM items WHERE NOT hidden AND id > -{{n}}"},
    ),
    Part(
        "matviews",
        "materialized views",
        f"""
        {AS_OWNER};
        CREATE TABLE sales (id int PRIMARY KEY);
        INSERT INTO sales VALUES (1), (2);
        CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM sales;
        CREATE MATERIALIZED VIEW listed AS SELECT id FROM sales;
        CREATE UNIQUE INDEX ON listed (id);
        CREATE MATERIALIZED VIEW unfilled AS SELECT id FROM sales WITH NO DATA;
        """,
        {
            "refresh": f"""
                {AS_OWNER};
                INSERT INTO sales VALUES (100 + {{n}});
                REFRESH MATERIALIZED VIEW total;
                REFRESH MATERIALIZED VIEW CONCURRENTLY listed"""
        },
    ),
    Part(
        "routines",
        "functions, procedures, aggregates and operators",
        f"""
        {AS_OWNER};
        CREATE FUNCTION plus(int, int) RETURNS int IMMUTABLE STRICT RETURN $1 + $2;
        CREATE FUNCTION whoami() RETURNS text LANGUAGE plpgsql SECURITY DEFINER SET search_path = ''
            AS 'BEGIN RETURN current_user; END';
        CREATE PROCEDURE rest(seconds int DEFAULT 0) LANGUAGE sql AS 'SELECT pg_sleep(seconds)';
        CREATE AGGREGATE total(int) (SFUNC = plus, STYPE = int, INITCOND = 0);
        CREATE OPERATOR ### (FUNCTION = plus, LEFTARG = int, RIGHTARG = int);
        """,
        {
            "ddl": f"{AS_OWNER}; CREATE FUNCTION later_{{n}}() RETURNS int RETURN 1",
            "ddl as replica": "CREATE OR REPLACE FUNCTION plus(int, int) RETURNS int RETURN $1 + $2 + 0 * {n}",
        },
    ),
    Part(
        "types",
        "types, domains, casts, collations and text search configurations",
        f"""
        {AS_OWNER};
        CREATE TYPE mood AS ENUM ('sad', 'glad');
        ALTER TYPE mood ADD VALUE 'calm' BEFORE 'glad';
        CREATE TYPE pair AS (one int, other text);
        CREATE TYPE span AS RANGE (SUBTYPE = float8);
        CREATE DOMAIN percent AS int NOT NULL DEFAULT 0 CHECK (VALUE BETWEEN 0 AND 100);
        CREATE CAST (mood AS text) WITH INOUT AS ASSIGNMENT;
        CREATE COLLATION bytewise (LOCALE = 'C');
        CREATE TEXT SEARCH DICTIONARY words (TEMPLATE = simple, STOPWORDS = english);
        CREATE TEXT SEARCH CONFIGURATION search (PARSER = default);
        ALTER TEXT SEARCH CONFIGURATION search ADD MAPPING FOR asciiword WITH words;
        CREATE TABLE samples (id percent PRIMARY KEY, moods mood[], pair pair, span span, name text COLLATE bytewise);
        INSERT INTO samples VALUES (1, ARRAY['calm'::mood], (1, 'a'), '[0.5,2)', 'b');
        """,
        {"ddl": f"{AS_OWNER}; ALTER TYPE mood ADD VALUE 'mood {{n}}'"},
    ),
    Part(
        "internals",
        "base types, operator classes, access methods, languages, transforms, conversions and text search parsers",
        """
        CREATE TYPE code;
        CREATE FUNCTION code_in(cstring) RETURNS code LANGUAGE internal IMMUTABLE STRICT AS 'int4in';
        CREATE FUNCTION code_out(code) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'int4out';
        CREATE TYPE code (INPUT = code_in, OUTPUT = code_out, LIKE = int4);
        CREATE TYPE shell;
        CREATE FUNCTION rank() RETURNS bigint LANGUAGE internal WINDOW AS 'window_rank';
        CREATE FUNCTION same(code, code) RETURNS bool LANGUAGE internal IMMUTABLE STRICT AS 'int4eq';
        CREATE FUNCTION hash(code) RETURNS int LANGUAGE internal IMMUTABLE STRICT AS 'hashint4';
        CREATE OPERATOR = (FUNCTION = same, LEFTARG = code, RIGHTARG = code);
        CREATE OPERATOR CLASS codes DEFAULT FOR TYPE code USING hash AS OPERATOR 1 =, FUNCTION 1 hash(code);
        CREATE ACCESS METHOD inv_internals TYPE TABLE HANDLER heap_tableam_handler;
        CREATE FUNCTION handler() RETURNS language_handler LANGUAGE c AS '$libdir/plpgsql', 'plpgsql_call_handler';
        CREATE LANGUAGE inv_internals HANDLER handler;
        CREATE TRANSFORM FOR code LANGUAGE inv_internals (FROM SQL WITH FUNCTION prsd_lextype(internal));
        CREATE CONVERSION latin FOR 'LATIN1' TO 'UTF8' FROM iso8859_1_to_utf8;
        CREATE TEXT SEARCH PARSER parser
            (START = prsd_start, GETTOKEN = prsd_nexttoken, END = prsd_end, LEXTYPES = prsd_lextype);
        CREATE TEXT SEARCH TEMPLATE template (LEXIZE = dsimple_lexize);
        CREATE TABLE coded (id int PRIMARY KEY, code code) USING inv_internals;
        CREATE INDEX ON coded USING hash (code);
        INSERT INTO coded VALUES (1, '7');
        """,
        {"rows": "INSERT INTO coded VALUES (100 + {n}, '{n}')"},
    ),
    Part(
        "triggers",
        "triggers",
        f"""
        {AS_OWNER};
        CREATE TABLE counted (id int PRIMARY KEY, firings int DEFAULT 0);
        CREATE FUNCTION count_firing() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN new.firings = new.firings + 1; RETURN new; END';
        CREATE TRIGGER counts BEFORE INSERT ON counted FOR EACH ROW EXECUTE FUNCTION count_firing();
        CREATE TRIGGER resting BEFORE INSERT ON counted FOR EACH ROW EXECUTE FUNCTION count_firing();
        CREATE CONSTRAINT TRIGGER checks AFTER INSERT ON counted FOR EACH ROW EXECUTE FUNCTION count_firing();
        ALTER TABLE counted DISABLE TRIGGER resting;
        INSERT INTO counted VALUES (1);
        """,
        {
            "rows": "INSERT INTO counted VALUES (100 + {n})",
            "ddl": f"""
                {AS_OWNER};
                CREATE TRIGGER later_{{n}} BEFORE UPDATE ON counted FOR EACH ROW EXECUTE FUNCTION count_firing()""",
        },
    ),
    Part(
        "always",
        "`ENABLE ALWAYS` triggers",
        f"""
        {AS_OWNER};
        CREATE TABLE counted (id int PRIMARY KEY, firings int DEFAULT 0);
        CREATE FUNCTION count_firing() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN new.firings = new.firings + 1; RETURN new; END';
        CREATE TRIGGER counts BEFORE INSERT ON counted FOR EACH ROW EXECUTE FUNCTION count_firing();
        ALTER TABLE counted ENABLE ALWAYS TRIGGER counts;
        INSERT INTO counted VALUES (1);
        """,
        {"rows": "INSERT INTO counted VALUES (100 + {n})"},
    ),
    Part(
        "events",
        "event triggers",
        """
        CREATE FUNCTION notice() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
        CREATE EVENT TRIGGER inv_events_end ON ddl_command_end EXECUTE FUNCTION notice();
        CREATE EVENT TRIGGER inv_events_off ON sql_drop WHEN TAG IN ('DROP TABLE') EXECUTE FUNCTION notice();
        ALTER EVENT TRIGGER inv_events_off DISABLE;
        """,
        {"event triggers": "CREATE EVENT TRIGGER inv_events_later_{n} ON table_rewrite EXECUTE FUNCTION notice()"},
    ),
    Part(
        "policies",
        "row security",
        f"""
        {AS_OWNER};
        CREATE TABLE letters (id int PRIMARY KEY, recipient name);
        CREATE TABLE drafts (id int PRIMARY KEY);
        INSERT INTO letters VALUES (1, '{READER}'), (2, 'another');
        ALTER TABLE letters ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON letters TO {READER} USING (recipient = current_user) WITH CHECK (id > 0);
        CREATE POLICY recent ON letters AS RESTRICTIVE FOR DELETE USING (id > 1);
        """,
        {
            "rows": "INSERT INTO letters VALUES (100 + {n}, 'another')",
            "ddl": f"{AS_OWNER}; ALTER POLICY recent ON letters USING (id > 1{{n}})",
            "ddl as replica": """
                ALTER TABLE drafts ENABLE ROW LEVEL SECURITY;
                CREATE POLICY later_{n} ON drafts USING (id > {n})""",
        },
    ),
    Part(
        "forced",
        "forced row security",
        f"""
        {AS_OWNER};
        CREATE TABLE secrets (id int PRIMARY KEY);
        INSERT INTO secrets VALUES (1), (2);
        ALTER TABLE secrets ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
        CREATE POLICY first ON secrets USING (id = 1);
        """,
        {"rows": "INSERT INTO secrets VALUES (100 + {n})"},
    ),
    Part(
        "privileges",
        "privileges and default privileges",
        f"""
        {AS_OWNER};
        GRANT USAGE ON SCHEMA inv_privileges TO {READER};
        CREATE TABLE salaries (id serial PRIMARY KEY, amount int);
        CREATE FUNCTION pay() RETURNS int RETURN 1;
        CREATE DOMAIN grade AS int;
        GRANT INSERT, SELECT (id) ON salaries TO {READER} WITH GRANT OPTION;
        GRANT USAGE ON SEQUENCE salaries_id_seq TO {READER};
        REVOKE EXECUTE ON FUNCTION pay FROM PUBLIC;
        REVOKE USAGE ON DOMAIN grade FROM PUBLIC;
        ALTER DEFAULT PRIVILEGES IN SCHEMA inv_privileges GRANT SELECT ON TABLES TO {READER};
        """,
        {"ddl": f"{AS_OWNER}; REVOKE INSERT ON salaries FROM {READER}"},
    ),
    Part(
        "builtins",
        "privileges on PostgreSQL's own functions",
        f"GRANT EXECUTE ON FUNCTION pg_catalog.pg_ls_waldir() TO {READER};",
    ),
    Part(
        "owners",
        "owners",
        f"""
        CREATE ROLE inv_owners_0 ROLE {OWNER};
        GRANT CREATE, USAGE ON SCHEMA inv_owners TO PUBLIC;
        SET ROLE inv_owners_0;
        CREATE TABLE owned (id serial PRIMARY KEY);
        CREATE FUNCTION definer() RETURNS name SECURITY DEFINER RETURN current_user;
        RESET ROLE;
        CREATE ROLE inv_owners_1 ROLE {OWNER};
        """,
        {
            "reassign": f"""
                {AS_OWNER};
                DO $$ DECLARE present text = (SELECT relowner::regrole FROM pg_class WHERE oid = 'owned'::regclass);
                BEGIN EXECUTE format('REASSIGN OWNED BY %s TO %s', present, translate(present, '01', '10')); END $$"""
        },
    ),
    Part(
        "blobs",
        "large objects",
        f"""
        {AS_OWNER};
        SELECT lo_from_bytea({LARGE_OBJECT}, 'large');
        GRANT SELECT ON LARGE OBJECT {LARGE_OBJECT} TO {READER};
        COMMENT ON LARGE OBJECT {LARGE_OBJECT} IS 'a picture';
        """,
        {"rows": f"SELECT lo_put({LARGE_OBJECT}, 5, ' {{n}}')"},
    ),
    Part(
        "extensions",
        "extensions",
        f"""
        CREATE EXTENSION hstore;
        {AS_OWNER};
        CREATE TABLE tagged (id int PRIMARY KEY, tags hstore);
        CREATE INDEX ON tagged USING gin (tags);
        INSERT INTO tagged VALUES (1, 'a => b');
        """,
        {"rows": "INSERT INTO tagged VALUES (100 + {n}, 'n => {n}')"},
    ),
    Part(
        "foreign",
        "foreign tables and `dblink`",
        f"""
        CREATE EXTENSION postgres_fdw;
        CREATE EXTENSION dblink;
        CREATE FOREIGN DATA WRAPPER inv_foreign_wrapper;
        CREATE SERVER inv_foreign_server FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '/nowhere', dbname 'billing');
        GRANT USAGE ON FOREIGN SERVER inv_foreign_server TO {OWNER};
        CREATE USER MAPPING FOR {OWNER} SERVER inv_foreign_server OPTIONS (user 'billing', password 'mapped');
        {AS_OWNER};
        CREATE FOREIGN TABLE invoices (id int OPTIONS (column_name 'number')) SERVER inv_foreign_server;
        """,
    ),
    Part(
        "publications",
        "publications",
        """
        CREATE TABLE news (id int PRIMARY KEY, body text);
        CREATE PUBLICATION inv_publications_rows FOR TABLE news (id) WHERE (id > 0) WITH (publish = 'insert');
        CREATE PUBLICATION inv_publications_schema FOR TABLES IN SCHEMA inv_publications;
        """,
        {"rows": "INSERT INTO news VALUES ({n}, 'news')"},
    ),
    Part(
        "subscriptions",
        "subscriptions",
        """
        CREATE TABLE received (id int PRIMARY KEY);
        CREATE SUBSCRIPTION inv_subscriptions CONNECTION {publisher} PUBLICATION inv_subscriptions
            WITH (slot_name = {slot});
        """,
    ),
    Part(
        "origins",
        "replication origins",
        """
        SELECT pg_replication_origin_create('inv_origins');
        SELECT pg_replication_origin_advance('inv_origins', '1/1');
        """,
    ),
    *(
        Part(
            name,
            title,
            f"CREATE TABLE events (id serial PRIMARY KEY);\n{slot}",
            {"rows": "INSERT INTO events DEFAULT VALUES"},
            since=since,
            parameters=LOGICAL,
        )
        for name, title, since, slot in (
            ("declared", "logical slots of the manifest", 16, ""),
            (
                "undeclared",
                "logical slots that were created in SQL",
                16,
                "SELECT pg_create_logical_replication_slot('inv_undeclared', 'test_decoding');",
            ),
            (
                "failover",
                "failover slots",
                17,
                "SELECT pg_create_logical_replication_slot('inv_failover', 'test_decoding', failover => true);",
            ),
        )
    ),
    Part("audit", "pgaudit", "CREATE EXTENSION pgaudit;", library="pgaudit"),
    Part(
        "records",
        "extensions with their own WAL records and index methods",
        f"""
        CREATE EXTENSION {OWN_RECORDS};
        CREATE TABLE indexed (id int PRIMARY KEY, number int);
        CREATE INDEX ON indexed USING own_index (number);
        INSERT INTO indexed VALUES (1, 1);
        SELECT write_own_record();
        """,
        {"rows": "INSERT INTO indexed VALUES (100 + {n}, {n}); SELECT write_own_record()"},
        library=OWN_RECORDS,
    ),
    # A location outside the data directory would be shared by all servers of this machine.
    Part(
        "tablespaces",
        "tablespaces",
        f"""
        SET allow_in_place_tablespaces = on;
        CREATE TABLESPACE inv_tablespaces OWNER {OWNER} LOCATION '' WITH (random_page_cost = 2);
        {AS_OWNER};
        CREATE TABLE placed (id int PRIMARY KEY) TABLESPACE inv_tablespaces;
        INSERT INTO placed VALUES (1);
        """,
        {"rows": "INSERT INTO placed VALUES (100 + {n})"},
        on_request=True,
    ),
)
PARTS = {part.name: part for part in _PARTS}
SLOTS = ("declared", "undeclared", "failover")
"""The parts with a slot. Each is named ``inv_PART``, and its consumer reads the table ``inv_PART.events``."""
PRELOADED = tuple(part.name for part in _PARTS if part.library)

CATALOGS_WITHOUT_FIXTURE = {
    "pg_seclabel": "needs a label provider, which neither PostgreSQL nor the database image has",
    "pg_shseclabel": "needs a label provider, which neither PostgreSQL nor the database image has",
}
"""Each other catalog must gain a row from the fixture."""


def select(*names: str) -> tuple[Part, ...]:
    """Return these parts and ``roles``, which all need, in the order of their installation."""
    wanted = {PARTS[name].name for name in ("roles", *names)}
    return tuple(part for part in _PARTS if part.name in wanted)


def everything(major: int, *, without: tuple[str, ...] = ()) -> tuple[Part, ...]:
    """Return the parts that this major version can have, except those that are only installed on request."""
    omitted = {PARTS[name].name for name in without}
    return tuple(part for part in _PARTS if part.since <= major and not part.on_request and part.name not in omitted)
