"""A database with an object in every catalog that a user can fill, and with the history that old databases have."""

from __future__ import annotations

ALWAYS = """
CREATE EXTENSION citext; CREATE EXTENSION btree_gist; CREATE EXTENSION postgres_fdw;
CREATE SCHEMA "Odd %s {x}"; CREATE SCHEMA extra AUTHORIZATION app; COMMENT ON SCHEMA extra IS 'it''s here';
CREATE TYPE mood AS ENUM ('sad', 'happy'); CREATE TYPE pair AS (a int, gone int, b text);
ALTER TYPE pair DROP ATTRIBUTE gone; CREATE TYPE span AS RANGE (subtype = float8, subtype_diff = float8mi);
CREATE DOMAIN positive AS int NOT NULL DEFAULT 1 CHECK (VALUE > 0); CREATE COLLATION bytes (locale = 'C');
CREATE TABLE kinds (
  gone int, id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "system_user" name, "json" json, grid int[][], m mood,
  p pair, n positive, word citext UNIQUE, sorted text COLLATE bytes, during tsrange,
  state varchar(9) DEFAULT 'new' CHECK (state IN ('new', 'old')), day date DEFAULT current_date,
  EXCLUDE USING gist (n WITH =, during WITH &&)) WITH (fillfactor = 70, autovacuum_enabled = off);
ALTER TABLE kinds DROP gone, ADD late int DEFAULT 7, ALTER sorted SET STORAGE EXTERNAL, ALTER m SET STATISTICS 5,
  ALTER m SET (n_distinct = 2), ADD CONSTRAINT later CHECK (late > 0) NOT VALID;
CREATE INDEX by_state ON kinds (lower(state) DESC, late) WHERE state IN ('new', 'old'); CLUSTER kinds USING kinds_pkey;
CREATE INDEX by_day ON kinds (day); ALTER TABLE kinds RENAME day TO "Day"; ALTER TABLE kinds RENAME TO "Kinds";
CREATE STATISTICS correlated ON m, late FROM "Kinds"; COMMENT ON COLUMN "Kinds".late IS 'added later';
ALTER TABLE "Kinds" ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON "Kinds" TO app, pg_monitor USING (id > 0);
CREATE TABLE parent (id int PRIMARY KEY CHECK (id > 0));
CREATE TABLE child (PRIMARY KEY (id), own int) INHERITS (parent);
CREATE TABLE typed OF pair (PRIMARY KEY (a)); CREATE TABLE "Odd %s {x}"."a.b" AS SELECT ARRAY[1] AS list;
CREATE TABLE days (day int NOT NULL, account int) PARTITION BY RANGE (day);
CREATE TABLE days_1 PARTITION OF days (PRIMARY KEY (day)) FOR VALUES FROM (0) TO (10);
CREATE VIEW recent WITH (security_barrier) AS
  SELECT id, extract(year FROM at), 'x' AS constant FROM orders WHERE number > 0 WITH CHECK OPTION;
CREATE VIEW by_key AS SELECT id, balance FROM accounts GROUP BY id;
CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM accounts; CREATE UNIQUE INDEX ON totals (count);
CREATE RULE never AS ON DELETE TO parent DO INSTEAD NOTHING; CREATE SEQUENCE down AS smallint INCREMENT -2 CYCLE;
CREATE FUNCTION plus(a int, b int DEFAULT 1) RETURNS int LANGUAGE sql IMMUTABLE COST 7 SET timezone = 'GMT'
  SET search_path = public, "Odd %s {x}" AS 'SELECT a + b';
SELECT set_config('search_path', 'public,extra', false);
CREATE FUNCTION rows_of(VARIADIC json[]) RETURNS TABLE (n int) LANGUAGE sql SET search_path FROM CURRENT AS 'SELECT 1';
CREATE FUNCTION first_of(pair) RETURNS int LANGUAGE sql AS 'SELECT $1.a';
CREATE CAST (pair AS int) WITH FUNCTION first_of(pair);
CREATE AGGREGATE total(int) (sfunc = plus, stype = int, initcond = '0');
CREATE OPERATOR === (leftarg = int, rightarg = int, procedure = int4eq, commutator = ===, restrict = eqsel);
CREATE OPERATOR CLASS same FOR TYPE int USING hash AS OPERATOR 1 ===, FUNCTION 1 hashint4(int);
CREATE CONSTRAINT TRIGGER at_commit AFTER UPDATE OF number ON orders DEFERRABLE FOR EACH ROW EXECUTE PROCEDURE note();
ALTER TABLE orders DISABLE TRIGGER at_commit; CREATE CONVERSION mine FOR 'LATIN1' TO 'UTF8' FROM iso8859_1_to_utf8;
CREATE TEXT SEARCH DICTIONARY words (template = simple, stopwords = english);
CREATE TEXT SEARCH CONFIGURATION search (copy = english);
ALTER TEXT SEARCH CONFIGURATION search ALTER MAPPING FOR word WITH words, simple;
CREATE FOREIGN DATA WRAPPER nothing OPTIONS (z '1', a '2'); CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing;
CREATE FOREIGN TABLE far (n int OPTIONS (name 'm')) SERVER nowhere OPTIONS (b '1', a '2');
CREATE FUNCTION quiet() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
CREATE EVENT TRIGGER quiet ON ddl_command_end WHEN TAG IN ('DROP CAST', 'CREATE CAST') EXECUTE PROCEDURE quiet();
ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA extra GRANT ALL ON TABLES TO pg_monitor;
ALTER DEFAULT PRIVILEGES FOR ROLE app REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
GRANT ALL ON parent TO app WITH GRANT OPTION; GRANT SELECT (late), UPDATE (m) ON "Kinds" TO app;
GRANT SELECT ON child TO app; REVOKE SELECT ON child FROM app; REVOKE EXECUTE ON FUNCTION plus FROM PUBLIC;
GRANT USAGE ON SEQUENCE down TO app; REVOKE USAGE ON TYPE mood FROM PUBLIC; REVOKE TRUNCATE ON accounts FROM app;
GRANT EXECUTE ON FUNCTION pg_reload_conf() TO app; GRANT USAGE ON FOREIGN DATA WRAPPER postgres_fdw TO app;
SELECT lo_from_bytea(4711, 'large'); COMMENT ON LARGE OBJECT 4711 IS 'a file'
"""
SINCE = {
    11: """
CREATE PROCEDURE work(INOUT n int) LANGUAGE sql AS 'SELECT 1'; CREATE INDEX ON days (account) INCLUDE (day);
ALTER TABLE days ADD FOREIGN KEY (account) REFERENCES accounts;
CREATE TRIGGER note AFTER DELETE ON days FOR EACH ROW EXECUTE PROCEDURE note();
CREATE TABLE hashed (id int PRIMARY KEY) PARTITION BY HASH (id);
CREATE TABLE hashed_0 PARTITION OF hashed FOR VALUES WITH (modulus 1, remainder 0)""",
    12: """
CREATE TABLE doubled (id int PRIMARY KEY REFERENCES hashed, twice int GENERATED ALWAYS AS (id * 2) STORED)""",
    14: """
CREATE FUNCTION atomic(n int) RETURNS int RETURN n + 1; ALTER TABLE "Kinds" ALTER state SET COMPRESSION pglz;
CREATE STATISTICS of_expression ON (late + 1) FROM "Kinds" """,
    15: "CREATE UNIQUE INDEX ON doubled (twice) NULLS NOT DISTINCT; ALTER VIEW by_key SET (security_invoker)",
    18: "CREATE TABLE computed (id int CONSTRAINT named NOT NULL, next int GENERATED ALWAYS AS (id + 1) VIRTUAL)",
}


def statements(major: int) -> list[str]:
    """A superuser runs each in a transaction of its own, in a shop."""
    newer = [text for since, text in SINCE.items() if major >= since]
    return [ALWAYS, "ALTER TYPE mood ADD VALUE 'fine' BEFORE 'happy'", *newer]
