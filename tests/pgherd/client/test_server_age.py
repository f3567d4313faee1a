"""Advice on outdated servers. ``tests/system/e2e/diagnosis/test_advise.py`` reads the versions of real ones."""

from datetime import timedelta

from pgherd.client.views.server_age import on_age
from pgjobs.server_versions import LAST_UPDATE, NEXT_UPDATE, ServerVersion

OLD = ServerVersion(18, 6)
LATEST = OLD.latest
LATER = NEXT_UPDATE + timedelta(days=1)


def sentences(today=LAST_UPDATE, **versions):
    return [advice.sentence for advice in on_age(versions, today)]


def test_members_are_named_if_their_versions_differ():
    assert sentences(a=LATEST, b=LATEST) == []
    assert sentences(a=OLD, b=OLD) == [f"PostgreSQL 18.6 is outdated: it lacks the fixes of {LATEST}."]
    assert sentences(a=LATEST, b=OLD) == [f"PostgreSQL 18.6 on b is outdated: it lacks the fixes of {LATEST}."]


def test_the_end_of_life_is_named_beside_missing_fixes():
    end = "gets no further fixes: version 13 reached its end of life on 2025-11-13."
    assert sentences(LATER, a=ServerVersion(13, 23)) == [f"PostgreSQL 13.23 {end}"]
    assert sentences(a=ServerVersion(13, 9)) == [
        "PostgreSQL 13.9 is outdated: it lacks the fixes of 13.23.",
        f"PostgreSQL 13.9 {end}",
    ]


def test_an_old_table_vouches_for_no_server():
    assert "is probably outdated" in sentences(LATER, a=LATEST)[0]
    assert "is unknown to this pgherd" in sentences(a=ServerVersion(99, 1))[0]
    assert "is unknown to this pgherd" in sentences(a=ServerVersion(18, 99))[0]
