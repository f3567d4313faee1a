"""A dump with the peculiarities of several other servers: old and new versions, Heroku, RDS and pgherd."""

NAMES = [("größe",), ("a\r\n\\.",)]
FOREIGN = r"""--
-- PostgreSQL database dump
--

\restrict abc
SET lock_timeout = 0;
SET transaction_timeout = 0;
SET client_encoding = 'UTF8';
SELECT pg_catalog.set_config('search_path', '', false);
DROP DATABASE d8f3k;
CREATE DATABASE d8f3k WITH TEMPLATE = template0;
ALTER DATABASE d8f3k OWNER TO u7abc;
\connect d8f3k
ALTER TABLE ONLY public.items DROP CONSTRAINT items_pkey;
DROP TABLE public.items;
DROP SCHEMA public;
CREATE SCHEMA public;
ALTER SCHEMA public OWNER TO postgres;
COMMENT ON SCHEMA public IS 'standard public schema';
CREATE SCHEMA "_heroku";
CREATE SCHEMA heroku_ext;
CREATE SCHEMA pooler;
CREATE EXTENSION IF NOT EXISTS plpgsql WITH SCHEMA pg_catalog;
COMMENT ON EXTENSION plpgsql IS 'PL/pgSQL procedural language';
CREATE EXTENSION IF NOT EXISTS aws_commons WITH SCHEMA public;
CREATE EXTENSION IF NOT EXISTS cube WITH SCHEMA public;
CREATE EXTENSION IF NOT EXISTS earthdistance WITH SCHEMA public;
CREATE EXTENSION IF NOT EXISTS "pg_stat_statements" WITH SCHEMA "heroku_ext";
CREATE FUNCTION "_heroku"."create_ext"() RETURNS "event_trigger" LANGUAGE "plpgsql" AS $$ BEGIN END $$;
CREATE FUNCTION pooler.user_lookup(i_username text, OUT uname text) LANGUAGE sql AS $$ SELECT '' $$;
SET default_tablespace = fast;
SET default_with_oids = false;
CREATE TABLE public.items (id serial, name text);
ALTER TABLE public.items OWNER TO "u7abc";
CREATE FUNCTION public.secret(a int, b int) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$;
ALTER FUNCTION public.secret(a int, b int) OWNER TO postgres;
ALTER TABLE public.items DISABLE TRIGGER ALL;
COPY public.items (id, name) FROM stdin;
1	größe
2	a\r\n\\.
\.
ALTER TABLE public.items ENABLE TRIGGER ALL;
SELECT pg_catalog.setval('public.items_id_seq', 2, true);
ALTER TABLE ONLY public.items ADD CONSTRAINT items_pkey PRIMARY KEY (id);
REVOKE ALL ON SCHEMA public FROM rdsadmin;
REVOKE ALL ON SCHEMA public FROM PUBLIC;
REVOKE ALL ON FUNCTION public.secret(a int, b int) FROM PUBLIC;
GRANT ALL ON FUNCTION pg_catalog.pg_switch_wal() TO postgres;
GRANT SELECT ON TABLE public.items TO rds_superuser;
ALTER DEFAULT PRIVILEGES FOR ROLE u7abc GRANT SELECT ON TABLES TO PUBLIC;
CREATE EVENT TRIGGER "log_create_ext" ON "ddl_command_end"
   EXECUTE FUNCTION "_heroku"."create_ext"();
ALTER EVENT TRIGGER "log_create_ext" OWNER TO heroku_admin;

--
-- PostgreSQL database dump complete
--

\unrestrict abc
"""
