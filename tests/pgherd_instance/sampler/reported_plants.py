"""A web shop, and fifteen causes of slowness from public incident reports and bug threads.

A plant prepares its usual state, yields while the sampler learns, and then causes the problem.
Its docstring states the true cause and the address of the report. The plants were written without reading the rules.
"""

from __future__ import annotations

import contextlib
import random
import threading
import time
from collections.abc import Callable, Iterator
from decimal import Decimal
from typing import Any

import psycopg
import pytest

from tests.pgherd_instance.sampler.shops import Shop

Plant = Callable[[Shop], Iterator[None]]

SCHEMA = (
    "CREATE TABLE customers (id bigint PRIMARY KEY, email text NOT NULL UNIQUE, name text, seen_at timestamptz)",
    "INSERT INTO customers SELECT g, 'user' || g || '@example.com', 'Customer ' || g FROM generate_series(1, 50000) g",
    "CREATE TABLE categories (id int PRIMARY KEY, parent_id int REFERENCES categories, name text)",
    "INSERT INTO categories SELECT g, nullif(g / 2, 0), 'Category ' || g FROM generate_series(1, 50) g",
    "CREATE TABLE products (id int PRIMARY KEY, category_id int REFERENCES categories, name text, price numeric)",
    "INSERT INTO products SELECT g, 1 + g % 50, 'Product ' || g, 5 + g % 90 FROM generate_series(1, 5000) g",
    "CREATE INDEX ON products (category_id)",
    "CREATE TABLE orders (id bigserial, customer_id bigint NOT NULL, status text, total numeric,"
    " created_at timestamptz DEFAULT now())",
    "INSERT INTO orders (customer_id, status, total, created_at) SELECT 1 + g % 50000, 'shipped', 10 + g % 200,"
    " now() - (150000 - g) * interval '1 minute' FROM generate_series(1, 150000) g",
    "ALTER TABLE orders ADD PRIMARY KEY (id), ADD FOREIGN KEY (customer_id) REFERENCES customers",
    "CREATE INDEX ON orders (customer_id)",
    "CREATE TABLE order_items (order_id bigint, product_id int, quantity int)",
    "INSERT INTO order_items SELECT g, 1 + g % 5000, 1 + g % 3 FROM generate_series(1, 150000) g",
    "ALTER TABLE order_items ADD PRIMARY KEY (order_id, product_id), ADD FOREIGN KEY (order_id) REFERENCES orders,"
    " ADD FOREIGN KEY (product_id) REFERENCES products",
    "CREATE INDEX ON order_items (product_id)",
    "VACUUM ANALYZE customers, categories, products, orders, order_items",
)
STOREFRONT = """
SELECT id, email, name FROM customers WHERE id = :n;
SELECT id, status, total FROM orders WHERE customer_id = :n ORDER BY created_at DESC LIMIT 10;
SELECT p.name, i.quantity FROM order_items i JOIN products p ON p.id = i.product_id WHERE i.order_id = :n;
UPDATE customers SET seen_at = now() WHERE id = :n;
INSERT INTO orders (customer_id, status, total) VALUES (:n, 'new', 25);
"""


def serve(shop: Shop, application: str, script: str, clients: int, rate: int) -> None:
    """Run a script ``rate`` times a second. Late requests are dropped, so that no backlog outlasts a fix."""
    shop.load(application, script, clients, "-R", str(rate), "-L", "1000")


def migration_behind_report(shop: Shop) -> Iterator[None]:
    """An ALTER TABLE waits for a long report on orders, and all statements on orders queue behind it.

    https://minhle.xyz/blog/postgres-nine-hour-migration-locks
    """
    yield
    trend = "SELECT avg(total) FROM orders p WHERE p.created_at BETWEEN o.created_at - interval '30 d' AND o.created_at"
    # The report keeps only its transaction open. Its own scan would be a second cause.
    shop.connect("analytics").execute(f"BEGIN; SELECT max(({trend})) FROM orders o WHERE id < 3")
    time.sleep(0.2)
    shop.begin("migrate", "ALTER TABLE orders ADD COLUMN customer_email text", until="wait_event_type = 'Lock'")


def queue_behind_old_snapshot(shop: Shop) -> Iterator[None]:
    """An analyst's open transaction keeps the dead rows of jobs, and every claim of a job reads past them.

    https://brandur.org/postgres-queues
    """
    shop.sql(
        "CREATE TABLE jobs (id bigserial PRIMARY KEY, run_at timestamptz NOT NULL DEFAULT now(), order_id bigint)",
        "CREATE INDEX ON jobs (run_at)",
        "INSERT INTO jobs (order_id) SELECT generate_series(1, 2000)",
        "VACUUM ANALYZE jobs",
    )
    claim = "DELETE FROM jobs WHERE id = (SELECT id FROM jobs ORDER BY run_at LIMIT 1 FOR UPDATE SKIP LOCKED);"
    serve(shop, "worker", f"INSERT INTO jobs (order_id) VALUES (:n);\n{claim}", 6, 200)
    yield
    shop.connect("analyst").execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM products")
    # One transaction stands for an hour of finished jobs.
    shop.sql(
        "BEGIN",
        "INSERT INTO jobs (run_at) SELECT now() - interval '1 h' + g * interval '1 ms'"
        " FROM generate_series(1, 300000) g",
        "DELETE FROM jobs WHERE order_id IS NULL",
        "COMMIT",
        application="worker",
    )


def statistics_miss_new_batch(shop: Shop) -> Iterator[None]:
    """The statistics of invoices and payments do not know the imported batch, so their join becomes a nested loop.

    https://codemia.io/archive/query-planner-and-execution-plans
    """
    for table in ("invoices", "payments"):
        shop.sql(
            f"CREATE TABLE {table} (id serial PRIMARY KEY, batch int, reference text, amount numeric)",
            f"INSERT INTO {table} (batch, reference, amount) SELECT g / 1000, 'R' || g, 9"
            " FROM generate_series(0, 59999) g",
            f"CREATE INDEX ON {table} (batch)",
            f"VACUUM ANALYZE {table}",
        )
    script = (
        "SELECT max(batch) AS batch FROM invoices \\gset\n"
        "SELECT sum(i.amount - p.amount) FROM invoices i JOIN payments p ON p.reference = i.reference"
        " WHERE i.batch = :batch AND p.batch = :batch;"
    )
    serve(shop, "billing", script, 5, 30)
    yield
    rows = "(batch, reference, amount) SELECT 60, 'N' || g, 9 FROM generate_series(1, 2000) g"
    shop.sql(f"INSERT INTO payments {rows}", f"INSERT INTO invoices {rows}", application="import")


def cascade_without_index(shop: Shop) -> Iterator[None]:
    """Each deleted visit scans page_views, because the foreign key page_views.visit_id has no index.

    https://github.com/sourcegraph/sourcegraph-public-snapshot/pull/49804
    """
    shop.sql(
        "CREATE TABLE visits (id bigserial PRIMARY KEY, customer_id bigint)",
        "INSERT INTO visits (customer_id) SELECT generate_series(1, 50000)",
        "CREATE TABLE page_views (visit_id bigint, product_id int)",
        "INSERT INTO page_views SELECT 1 + g % 50000, 1 + g % 5000 FROM generate_series(1, 400000) g",
        "ALTER TABLE page_views ADD FOREIGN KEY (visit_id) REFERENCES visits ON DELETE CASCADE",
        "VACUUM ANALYZE visits, page_views",
    )
    visit = "INSERT INTO visits (customer_id) VALUES (:n) RETURNING id"
    serve(shop, "tracker", f"WITH v AS ({visit}) INSERT INTO page_views SELECT id, 1 FROM v;", 2, 20)
    yield
    serve(shop, "cleanup", "DELETE FROM visits WHERE id = :n;", 5, 300)


def numeric_parameter(shop: Shop) -> Iterator[None]:
    """The driver starts to send the bigint key of orders as numeric, so the primary key is not used.

    https://github.com/porsager/postgres/issues/125
    """
    stop, upgraded = threading.Event(), threading.Event()

    def client(connection: psycopg.Connection[Any]) -> None:
        with contextlib.suppress(psycopg.OperationalError):
            pause = 0.0
            while not stop.wait(pause):
                due, key = time.monotonic() + 0.02, random.randint(40000, 150000)
                parameters = [Decimal(key) if upgraded.is_set() else key]
                connection.execute("SELECT status, total FROM orders WHERE id = %s", parameters, prepare=False)
                pause = max(0.0, due - time.monotonic())

    # pgbench cannot choose the type of a parameter.
    for _ in range(6):
        thread = threading.Thread(target=client, args=[shop.connect("api")])
        thread.start()
        shop.stack.callback(thread.join)
        shop.stack.callback(stop.set)
    yield
    upgraded.set()


def leaked_advisory_lock(shop: Shop) -> Iterator[None]:
    """An idle pooled session still holds an advisory lock, and the workers wait for it.

    https://github.com/SaaSy-Solutions/mockforge/pull/968
    """
    update = "UPDATE products SET price = price + 1 WHERE id = 1 + :n % 5000;"
    serve(shop, "pricing", f"SELECT pg_advisory_lock(8675309);\n{update}\nSELECT pg_advisory_unlock(8675309);", 4, 20)
    yield
    pooled = shop.connect("registry")
    pooled.execute("SELECT pg_advisory_lock(8675309)")
    pooled.execute("SELECT name FROM products WHERE id = 7")


def hot_counter_row(shop: Shop) -> Iterator[None]:
    """All checkouts update one row of document_numbers and hold it until they commit, so they queue in a sale.

    https://github.com/open-mercato/open-mercato/issues/5604
    """
    shop.sql("CREATE TABLE document_numbers (kind text PRIMARY KEY, value bigint)")
    script = (
        "BEGIN;\nINSERT INTO document_numbers VALUES ('order', 1)"
        " ON CONFLICT (kind) DO UPDATE SET value = document_numbers.value + 1 RETURNING value;\n"
        "\\sleep 15 ms\nINSERT INTO orders (customer_id, status, total) VALUES (:n, 'paid', 40);\nCOMMIT;"
    )
    serve(shop, "checkout", script, 2, 8)
    yield
    serve(shop, "checkout", script, 7, 120)


def partitions_not_pruned(shop: Shop) -> Iterator[None]:
    """A new statement does not filter events by the partition key, so it plans and reads all 365 partitions.

    https://monpg.app/blog/postgresql-partition-pruning-performance
    """
    shop.sql(
        "CREATE TABLE events (day date NOT NULL, customer_id bigint, kind text) PARTITION BY RANGE (day)",
        "DO $$ BEGIN FOR i IN 0..364 LOOP EXECUTE format('CREATE TABLE events_%s PARTITION OF events"
        " FOR VALUES FROM (%L) TO (%L)', i, date '2025-01-01' + i, date '2025-01-02' + i); END LOOP; END $$",
        "INSERT INTO events SELECT date '2025-01-01' + g / 400, 1 + g % 50000, 'view'"
        " FROM generate_series(0, 145999) g",
        "CREATE INDEX ON events (customer_id)",
        "ANALYZE events",
    )
    serve(shop, "feed", "SELECT kind FROM events WHERE day = '2025-12-31' AND customer_id = :n;", 2, 50)
    yield
    serve(shop, "dashboard", "SELECT kind, count(*) FROM events WHERE customer_id = :n GROUP BY kind;", 6, 400)


def invalid_replacement_index(shop: Shop) -> Iterator[None]:
    """A migration drops the index on orders.customer_id although the build of its replacement left an invalid index.

    https://github.com/PostHog/posthog/pull/93452
    """
    serve(shop, "api", "SELECT count(*), max(created_at) FROM orders WHERE customer_id = :n;", 5, 400)
    yield
    build = "CREATE INDEX CONCURRENTLY IF NOT EXISTS orders_customer_created_idx ON orders (customer_id, created_at)"
    with shop.connect("batch") as writer, writer.transaction():
        writer.execute("UPDATE orders SET status = 'returned' WHERE id = 1")
        with pytest.raises(psycopg.errors.LockNotAvailable):
            shop.sql("SET lock_timeout = '200ms'", build, application="migrate")
    shop.sql(build, "DROP INDEX CONCURRENTLY orders_customer_id_idx", application="migrate")


def case_insensitive_login(shop: Shop) -> Iterator[None]:
    """A release compares upper(email), which the index on customers.email does not serve.

    https://github.com/pennersr/django-allauth/issues/3514
    """
    serve(shop, "login", "SELECT id, name FROM customers WHERE email = 'user:n@example.com';", 5, 400)
    yield
    shop.sql("SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name = 'login'")
    serve(shop, "login", "SELECT id, name FROM customers WHERE upper(email) = upper('User:n@example.com');", 5, 400)


def deep_offset(shop: Shop) -> Iterator[None]:
    """A crawler requests pages of orders with an OFFSET above 100,000, and each request reads all skipped rows.

    https://github.com/strelov1/freehire/pull/2815
    """
    page = "SELECT * FROM orders WHERE status <> 'cancelled' ORDER BY id LIMIT 100 OFFSET :skip;"
    serve(shop, "listing", f"\\set skip 100 * random(0, 4)\n{page}", 2, 50)
    yield
    shop.load("listing", f"\\set skip 100 * random(1000, 1490)\n{page}", 6)


def gin_pending_list(shop: Shop) -> Iterator[None]:
    """An import fills the pending list of the GIN index on reviews, and every search reads the whole list.

    https://www.michal-drozd.com/en/blog/gin-index-pending-list-overflow/
    """
    shop.configure("random_page_cost", "1.1")
    # Autovacuum would clean a list of this size before the test ends.
    shop.configure("autovacuum_naptime", "10min")
    words = ", ".join(f"g * {factor} % 50000" for factor in (1, 7, 11, 13, 17))
    insert = f"INSERT INTO reviews (words) SELECT format('w%s w%s w%s w%s w%s', {words})::tsvector FROM"
    shop.sql(
        "CREATE TABLE reviews (id serial PRIMARY KEY, words tsvector)",
        f"{insert} generate_series(1, 40000) g",
        "CREATE INDEX ON reviews USING gin (words) WITH (gin_pending_list_limit = 65536)",
        "VACUUM ANALYZE reviews",
    )
    serve(shop, "search", "SELECT id FROM reviews WHERE words @@ to_tsquery('simple', 'w:n');", 6, 400)
    yield
    shop.sql(f"{insert} generate_series(40001, 160000) g", application="import")


def limit_walks_primary_key(shop: Shop) -> Iterator[None]:
    """For ORDER BY id LIMIT 1 the planner walks the primary key of ledger, and filters out nearly all of its rows.

    https://github.com/IntersectMBO/cardano-db-sync/pull/2084
    """
    shop.sql(
        "CREATE TABLE ledger (id bigint, block_id bigint, amount int)",
        "INSERT INTO ledger SELECT g, g / 10, g % 100 FROM generate_series(1, 300000) g",
        "ALTER TABLE ledger ADD PRIMARY KEY (id)",
        "CREATE INDEX ON ledger (block_id)",
        "CREATE TABLE sync_position AS SELECT 29998 AS block",
        "VACUUM ANALYZE ledger, sync_position",
    )
    first = "SELECT id FROM ledger WHERE block_id >= :block ORDER BY id LIMIT 1;"
    serve(shop, "sync", f"SELECT block FROM sync_position \\gset\n{first}", 5, 200)
    yield
    shop.sql("UPDATE sync_position SET block = 29500", application="sync")


def not_in_outgrows_memory(shop: Shop) -> Iterator[None]:
    """The subquery of a NOT IN outgrows work_mem, so it is no longer hashed and is read again for each customer.

    https://github.com/ansible/django-ansible-base/pull/1094
    """
    insert = "INSERT INTO mailings (customer_id) SELECT 1 + g % 40000 FROM"
    shop.sql(
        "CREATE TABLE mailings (customer_id bigint, sent_at timestamptz DEFAULT now())",
        f"{insert} generate_series(1, 230000) g",
        "VACUUM ANALYZE mailings",
    )
    unsent = "id NOT IN (SELECT customer_id FROM mailings)"
    serve(shop, "newsletter", f"SELECT count(*) FROM customers WHERE id BETWEEN :n AND :n + 1000 AND {unsent};", 4, 3)
    yield
    shop.sql(f"{insert} generate_series(1, 60000) g", "ANALYZE mailings", application="newsletter")


def cycle_in_tree(shop: Shop) -> Iterator[None]:
    """An update makes a cycle in categories, and the recursive statement that walks the parents never ends.

    https://github.com/paperclipai/paperclip/issues/13870
    """
    script = (
        "WITH RECURSIVE trail AS (SELECT id, parent_id, 0::numeric AS cheapest FROM categories WHERE id = 1 + :n % 50"
        " UNION ALL SELECT c.id, c.parent_id, (SELECT min(price) FROM products WHERE category_id = c.id)"
        " FROM categories c JOIN trail t ON c.id = t.parent_id) SELECT * FROM trail ORDER BY id;"
    )
    serve(shop, "catalog", script, 4, 30)
    yield
    shop.sql("UPDATE categories SET parent_id = 2 WHERE id = 1", application="backoffice")
