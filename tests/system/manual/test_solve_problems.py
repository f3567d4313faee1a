"""The pages of the section "Solve problems"."""

from __future__ import annotations

import contextlib
import getpass
import json
import re

from tests.support.kube.api_client import eventually
from tests.system.manual.reader import MARKS, Reader, reading
from tests.system.manual.shop import (
    COUNT,
    PLAIN,
    PREPARED,
    orders,
    webshop,
)

pytestmark = MARKS

LOOKUP = "\\set customer random(1, 50000)\nSELECT * FROM orders WHERE customer_id = :customer"


def test_troubleshooting() -> None:
    with reading("troubleshooting.md") as reader:
        reader.create()
        assert "acid-shop-0 accepts writes" in reader.run("pgherd status")
        assert "created the cluster" in reader.run("pgherd why")
        assert "ready to accept connections" in reader.run("pgherd logs")
        reader.run("pgherd report")
        assert list(reader.shell.folder.glob("*acid-shop*"))


def test_slow_database() -> None:
    with reading("slow-database.md") as reader:
        shop = reader.create(**PLAIN)
        reader.sql(
            orders(1_000_000) + "CREATE INDEX orders_customer_idx ON orders (customer_id); ANALYZE orders", user="shop"
        )
        with webshop(reader, LOOKUP, clients=5, rate=200):
            eventually(lambda: knows_the_usual_lookup(reader), "the sampler knows the usual load")
            reader.shell("pgherd psql acid-shop shop -U shop -c 'DROP INDEX orders_customer_idx'")
            reader.wait_for_status("no longer has an index")
            diagnosis = reader.run("pgherd slow")
        reader.sql(re.search(r"fix +(CREATE INDEX.*)", diagnosis)[1])
        assert reader.sql("SELECT to_regclass('orders_customer_idx')")

        with (
            contextlib.closing(shop.connect(database="shop", user="shop")) as blocker,
            contextlib.closing(shop.connect(database="shop", user="shop")) as waiter,
        ):
            blocker.execute("SET application_name = billing; BEGIN")
            blocker.execute("DELETE FROM orders WHERE id = 3")
            waiter.execute("SET application_name = webshop")
            waiter.pgconn.send_query(b"DELETE FROM orders WHERE id = 3")
            blocking, waiting = blocker.info.backend_pid, waiter.info.backend_pid
            reader.replacements |= {"812": str(blocking), "815": str(waiting)}
            reader.wait_for_sql(f"SELECT pg_blocking_pids({waiting})", [blocking])
            reader.run("pgherd cancel")
            reader.wait_for_sql(f"SELECT state FROM pg_stat_activity WHERE pid = {waiting}", "idle")
            reader.run("pgherd terminate")
            reader.wait_for_sql(f"SELECT state FROM pg_stat_activity WHERE pid = {blocking}", None)
        assert reader.sql("SELECT count(*) FROM orders WHERE id = 3") == 1
        reader.sql("CREATE INDEX orders_customer_idx2 ON orders (customer_id)", user="shop")
        assert "CREATE INDEX" not in reader.run("pgherd advise")


def knows_the_usual_lookup(reader: Reader) -> bool:
    report = json.loads(reader.shell("pgherd slow acid-shop -o json"))
    return any("customer_id =" in one["text"] and one["usual"] for one in report.get("statements", ()))


def test_audit() -> None:
    with reading("audit.md", extension="pgaudit") as reader:
        shop = reader.create(postgresql={"version": "17"}, **PREPARED)
        reader.sql(orders(10), user="shop_owner_user")
        reader.replacements["local:root"] = f"local:{getpass.getuser()}"
        reader.run("pgaudit.log_catalog")
        reader.shell("pgherd wait acid-shop")
        reader.run("extensions: [pgaudit]")
        reader.shell("pgherd wait acid-shop")
        reader.sql("TABLE orders", user="shop_reader_user")
        reader.reach("pgherd sessions")
        assert "READ,SELECT" in reader.shell("pgherd logs acid-shop --postgres --role shop_reader_user")
        with contextlib.closing(shop.connect(database="shop", user="shop_writer_user")) as session:
            session.execute("SET application_name = webshop; BEGIN")
            session.execute("DELETE FROM orders WHERE id = 3")
            reader.replacements["acid-shop 812"] = f"acid-shop {session.info.backend_pid}"
            reader.run("pgherd terminate")
        errors = "pgherd logs acid-shop --role shop_writer_user --severity fatal"
        eventually(lambda: "administrator command" in reader.shell(errors), "the log is forwarded")


def test_disk_space() -> None:
    with reading("disk-space.md", extension="repack") as reader:
        reader.create(postgresql={"version": "17"}, **PLAIN)
        reader.sql(orders(400_000) + "ALTER TABLE orders ADD note text", user="shop")
        reader.sql("UPDATE orders SET note = repeat('x', 400); DELETE FROM orders WHERE id % 10 <> 0")
        reader.sql("VACUUM ANALYZE orders")
        size = "SELECT pg_total_relation_size('orders')"
        before = reader.sql(size)
        reader.run("extensions: [pg_repack]")
        reader.shell("pgherd wait acid-shop")
        with contextlib.closing(reader.cluster().connect(database="shop")) as holder:
            holder.execute("BEGIN; LOCK orders IN ACCESS SHARE MODE")
            repack = "kubectl exec acid-shop-0 -- pg_repack -U postgres -d shop -t orders --no-kill-backend -T 1"
            assert "Skipping repack" in reader.shell(f"{repack} || true")
            holder.execute("COMMIT")
        with webshop(reader, "UPDATE orders SET total = total + 1 WHERE id = 10", clients=1, rate=20):
            reader.run("--no-kill-backend")
        assert reader.sql(size) < before / 5
        reader.finish()
        assert reader.sql(COUNT) == 40_000


def test_monitoring() -> None:
    with reading("monitoring.md") as reader:
        reader.create(**PREPARED)
        assert "message" in reader.run("postgres_log")
        reader.run("log_statement")
        reader.sql("SELECT 1 AS from_the_application", user="shop_writer_user")
        reader.run("--follow", on={"from_the_application": reader.shell.press_ctrl_c}, status=130)
