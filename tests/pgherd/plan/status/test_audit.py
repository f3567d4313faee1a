"""``status.audit``, and the table that is made of it."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from pgherd.client.views.audit import audit_of, cells
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.named_objects import NamedObjects
from pgherd.facts.objects.merge_patch import merged
from pgherd.facts.objects.teams import Teams
from pgherd.facts.unknown import Unknown
from pgherd.fields.audit import Audit, Expiring, Expiry, Use, audit_in
from pgherd.plan.planner import plan_cluster
from pgherd.plan.status.derive import derive_status, same
from pgherd.planning.passes import PlannedPass
from pgjobs.keys import CLONE_UNTIL
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.statuses import NOW, told
from tests.pgherd.plan.worlds import LEADER, REPLICA, One, make_cluster, seeing

GIB = 2**30
RUNNING = {"PostgresClusterStatus": "Running", "observedGeneration": 1}
SPEC = {"users": {"app": []}, "backup": {"destination": "s3://backups/pg"}}
CATALOGS = Catalogs(180001, powerful_roles=frozenset({"postgres", "pg_read_server_files"}))
ARCHIVE = {"backup": "2026-03-02T01:00:09Z", "since": "2026-02-25T01:00:07Z"}
CLAIMS = [bound_claim(0), bound_claim(1)]


def status(*members: One, seen: dict[str, Any] | None = None, previous: Any = RUNNING, **around: Any) -> dict[str, Any]:
    """Return the status as the API server stores it."""
    cluster = make_cluster(members, status=previous, **{"spec": SPEC, "extra": CLAIMS, **around})
    cluster = seeing(cluster, **{"last_catalogs": CATALOGS, **(seen or {})})
    planned = PlannedPass(cluster.observed, plan_cluster(cluster), cluster.context)
    written = derive_status(planned.account(()), NOW)
    stored: dict[str, Any] = merged(previous, written)
    assert same(written, stored)
    return stored


def row(stored: Any) -> dict[str, str]:
    return cells(audit_of({"metadata": {"namespace": "shop", "name": "acid-shop"}, "status": stored}))


def using(member: One, percent: int, memory: int = 0, size: int = 5 * 1024, **archive: str) -> One:
    usage = {"load": 0, "size": 30 * 2**20, "memory": memory * 2**20}
    return member.but(tags={"volume": {"size": size, "used": percent}, "usage": usage, "archive": ARCHIVE | archive})


def expiring(until: str) -> Catalogs:
    return replace(CATALOGS, roles={"app": RoleFacts("app", frozenset({"LOGIN"}), valid_until=until)})


def test_the_audit_has_the_fullest_member_and_each_version() -> None:
    stored = status(using(LEADER, 20, 300), using(REPLICA.but(minor=4), 40, 200))
    audit = audit_in(stored)
    assert audit.unknown == ()
    assert audit.versions == ("18.1", "18.4")
    assert audit.last_backup == datetime(2026, 3, 2, 1, 0, 9, tzinfo=UTC)
    assert (audit.disk, audit.wal_disk, audit.memory.used_bytes) == (Use(2 * GIB, 5 * GIB), Use(), 300 * 2**20)
    shown = row(stored)
    assert (shown["DISK"], shown["WAL-DISK"], shown["MEMORY"]) == ("2Gi/5Gi", "", "300Mi/none")
    assert shown["LAST-PROOF"] == shown["NEXT-EXPIRY"] == shown["UNDECLARED-SUPERUSERS"] == "none"


def test_usage_causes_a_write_only_after_a_step() -> None:
    before = status(using(LEADER, 20, 300), using(REPLICA, 20, 300))
    for percent, memory in ((16, 290), (21, 310), (24, 300)):
        again = status(using(LEADER, percent, memory), using(REPLICA, 16, 290), previous=before)
        assert again["audit"] == before["audit"]
    after = status(using(LEADER, 26, 400), using(REPLICA, 20, 300), previous=before)
    assert not same({**before, "audit": after["audit"]}, before)
    assert (row(after)["DISK"], row(after)["MEMORY"]) == ("1.3Gi/5Gi", "400Mi/none")


def test_a_shared_disk_counts_only_the_databases() -> None:
    assert row(status(using(LEADER, 90, size=500 * 1024)))["DISK"] == "30Mi/5Gi"


def test_a_member_without_a_report_may_use_more() -> None:
    shown = row(status(using(LEADER, 20), REPLICA.but(answers=False)))
    assert (shown["DISK"], shown["MEMORY"], shown["VERSION"]) == (">=1Gi/5Gi", "unknown", "18.1 and unknown")


def test_what_is_not_read_becomes_unknown_but_the_last_backup_stays() -> None:
    before = status(using(LEADER, 20, 300))
    after = status(LEADER.but(answers=False), previous=before, patroni="timeout", seen={"catalogs": Unknown("down")})
    shown = row(after)
    assert shown["LAST-BACKUP"].endswith("ago (not checked)")
    assert shown["VERSION"] == shown["NEXT-EXPIRY"] == shown["UNDECLARED-SUPERUSERS"] == "unknown"
    assert shown["DISK"] == "unknown/5Gi"
    assert row(status(previous=before))["DISK"] == "unknown/5Gi"


def test_a_job_that_finds_the_newest_backup_proved_is_no_new_proof() -> None:
    def after_job(hour: int, previous: Any, **archive: str) -> dict[str, Any]:
        times = dict.fromkeys(("lastScheduleTime", "lastSuccessfulTime"), f"2026-03-02T{hour:02}:00:00Z")
        job = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "acid-demo-backup-proof"}}
        return status(using(LEADER, 20, **archive), previous=previous, extra=[{**job, "status": times}])

    first = after_job(5, RUNNING)
    assert first["audit"]["lastProof"] == after_job(6, first)["audit"]["lastProof"] == "2026-03-02T05:00:00Z"
    assert after_job(8, first, backup="2026-03-02T07:00:00Z")["audit"]["lastProof"] == "2026-03-02T08:00:00Z"


def test_no_archive_differs_from_no_report() -> None:
    assert row(status(LEADER, spec={}))["LAST-BACKUP"] == "none"
    assert row(status(LEADER))["LAST-BACKUP"] == "unknown"


def test_a_status_without_a_valid_audit_is_unknown() -> None:
    for stored in (None, "Running", RUNNING, {"audit": {"versions": 7}}):
        assert audit_in(stored) == Audit()
        assert set(row(stored).values()) == {"unknown", ""}


def test_the_earliest_of_certificate_key_and_password_is_next() -> None:
    def first(certificate: int, key: int, password: int) -> Expiry | None:
        seen = {
            "named": NamedObjects(certificate_ends=datetime(certificate, 1, 1, tzinfo=UTC).timestamp()),
            "last_catalogs": expiring(f"{password}-01-01T00:00:00 UTC"),
        }
        leader = using(LEADER, 20, key="digest", key_expires=f"{key}-01-01T00:00:00Z")
        return audit_in(status(leader, seen=seen, spec={**SPEC, "tls": {"secretName": "own"}})).next_expiry

    time = datetime(2030, 1, 1, tzinfo=UTC)
    assert first(2030, 2031, 2032) == Expiry(Expiring.CERTIFICATE, "", time)
    assert first(2031, 2030, 2032) == Expiry(Expiring.KEY, "", time)
    assert first(2031, 2032, 2030) == Expiry(Expiring.PASSWORD, "app", time)


def test_an_unread_certificate_or_key_may_expire_earlier() -> None:
    seen = {"last_catalogs": expiring("2020-01-01T00:00:00 UTC")}
    known = "2020-01-01 password of app (expired)"
    assert row(status(using(LEADER, 20, key="digest", key_expires="never"), seen=seen))["NEXT-EXPIRY"] == known
    assert row(status(using(LEADER, 20, key="digest"), seen=seen))["NEXT-EXPIRY"] == f"{known} and unknown"
    own = {**SPEC, "tls": {"secretName": "own"}}
    assert row(status(using(LEADER, 20), seen=seen, spec=own))["NEXT-EXPIRY"] == f"{known} and unknown"


def test_a_superuser_counts_only_if_all_sources_of_roles_were_read() -> None:
    seen = {"last_catalogs": replace(CATALOGS, powerful_roles=frozenset({"postgres", "contractor"}))}
    stored = status(LEADER, seen=seen)
    assert row(stored)["UNDECLARED-SUPERUSERS"] == "contractor"
    assert told(stored)["InSync"].startswith("False Differs: role contractor is a superuser")
    stored = status(LEADER, seen={**seen, "teams": Teams(troubles=("no answer",))})
    assert row(stored)["UNDECLARED-SUPERUSERS"] == "unknown"
    assert "contractor" not in told(stored)["InSync"]


def test_a_temporary_clone_lists_the_superusers_of_its_source_without_a_warning() -> None:
    seen = {"last_catalogs": replace(CATALOGS, powerful_roles=frozenset({"postgres", "zalando"}))}
    stored = status(LEADER, seen=seen, extra=[], metadata={"annotations": {CLONE_UNTIL: "2999-01-01T00:00:00Z"}})
    assert row(stored)["UNDECLARED-SUPERUSERS"] == "zalando"
    assert "zalando" not in told(stored)["InSync"]
