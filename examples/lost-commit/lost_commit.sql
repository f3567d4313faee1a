-- Lets a client ask whether a transaction was committed, after the answer to its COMMIT was lost.
--
-- Run this file in the application's database, as its owner. Then:
--   GRANT USAGE ON SCHEMA lost_commit TO application_role;
--   SELECT lost_commit.forget();  -- schedule this, for example every hour
--
-- pg_xact_status alone is not enough. After a crash or a failover, PostgreSQL gives the IDs of lost transactions to new
-- ones, and reports their status instead. So each transaction also writes a receipt, which shares its fate.

CREATE SCHEMA IF NOT EXISTS lost_commit;

CREATE TABLE IF NOT EXISTS lost_commit.receipts (
    taken_at timestamptz,
    xid bigint,
    committed boolean NOT NULL,
    PRIMARY KEY (taken_at, xid)
);

-- Call this last before COMMIT, and keep the result. It is NULL if the transaction has written nothing; NOTIFY does not
-- count as a write.
CREATE OR REPLACE FUNCTION lost_commit.token() RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    id bigint;
    taken timestamptz := clock_timestamp();
BEGIN
    IF current_setting('server_version_num')::int >= 130000 THEN
        id := pg_current_xact_id_if_assigned()::text;
    ELSE
        id := txid_current_if_assigned();
    END IF;
    IF id IS NULL THEN
        RETURN NULL;
    END IF;
    INSERT INTO lost_commit.receipts VALUES (taken, id, true);
    RETURN jsonb_build_object('xid', id, 'taken_at', taken, 'database', current_database());
END
$$;

-- Returns 'committed', 'aborted', 'in progress' (ask again) or 'unknown' (the token has expired).
-- Call it on the primary, in a transaction of its own. The answer counts once that transaction has committed.
CREATE OR REPLACE FUNCTION lost_commit.outcome(token text) RETURNS text
LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    id bigint := token::jsonb ->> 'xid';
    taken timestamptz := token::jsonb ->> 'taken_at';
    status text;
    was_committed boolean;
BEGIN
    IF token::jsonb ->> 'database' IS DISTINCT FROM current_database() THEN
        RAISE 'token % is not from database %', token, current_database()
            USING HINT = 'Connect to the database in which the transaction ran.';
    END IF;
    BEGIN
        IF current_setting('server_version_num')::int >= 130000 THEN
            status := pg_xact_status(id::text::xid8);
        ELSE
            status := txid_status(id);
        END IF;
    EXCEPTION WHEN invalid_parameter_value THEN
        NULL;  -- "in the future": this server has never seen the ID
    END;
    IF status = 'in progress' THEN
        RETURN status;
    END IF;

    -- This write fails on a replica, which may lack the receipt. It also makes the caller's commit wait for the
    -- synchronous standby, so that no failover can undo the answer.
    IF current_setting('synchronous_commit') IN ('off', 'local') THEN
        SET LOCAL synchronous_commit = on;
    END IF;
    UPDATE lost_commit.receipts SET committed = committed WHERE (taken_at, xid) = (taken, id)
        RETURNING committed INTO was_committed;
    IF NOT FOUND THEN
        IF taken < clock_timestamp() - interval '1 hour' THEN
            RETURN 'unknown';
        END IF;
        INSERT INTO lost_commit.receipts AS receipt VALUES (taken, id, false)
            ON CONFLICT (taken_at, xid) DO UPDATE SET committed = receipt.committed
            RETURNING committed INTO was_committed;
    END IF;
    RETURN CASE WHEN was_committed THEN 'committed' ELSE 'aborted' END;
END
$$;

-- Deletes the receipts of expired tokens. The second hour allows for differences between the servers' clocks.
CREATE OR REPLACE FUNCTION lost_commit.forget() RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    DELETE FROM lost_commit.receipts WHERE taken_at < now() - interval '2 hours'
$$;
