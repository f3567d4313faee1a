"""Input that ``pgherd import`` rejects before it contacts any server."""

from __future__ import annotations

from typing import Any

import pytest
import typer
from psycopg.conninfo import conninfo_to_dict

from pgherd.api.manifest.transfer import Transfer
from pgherd.cli.commands import transfers
from pgherd.cli.transfer.options import with_password
from pgherd.errors import PgherdError


@pytest.mark.parametrize(
    ("url", "problem"),
    [
        ("postgresql://app:hunter2@127.0.0.1/shop", "contains a password"),
        ("postgresql://app@127.0.0.1/shop?password=hunter2", "contains a password"),
        ("postgresql://app:hunter2/@127.0.0.1/shop", "is incomplete"),
        ("mysql://app:hunter2@127.0.0.1/shop", "is incomplete"),
    ],
)
def test_a_rejected_url_is_not_repeated(url: str, problem: str) -> None:
    with pytest.raises(PgherdError, match=problem) as refusal:
        with_password(url)
    assert "hunter2" not in str(refusal.value)


def test_the_password_comes_from_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGPASSWORD", "a/b@c:d %")
    url = with_password("postgres://me@corp@127.0.0.1:6432/shop?sslmode=require")
    assert conninfo_to_dict(url.reveal()) == {
        "user": "me@corp",
        "password": "a/b@c:d %",
        "host": "127.0.0.1",
        "port": "6432",
        "dbname": "shop",
        "sslmode": "require",
    }


def command_of(direction: str) -> Any:
    transfers.add_to(app := typer.Typer())
    return vars(typer.main.get_command(app))["commands"][direction]


def edited(section: dict[str, Any], *words: str, direction: str = "import") -> dict[str, Any]:
    given = command_of(direction).make_context(direction, ["acid-shop", *words]).params
    return transfers.edit_of(given).applied_to(section)


@pytest.mark.parametrize("direction", ["import", "export"])
def test_each_flag_that_persists_has_an_opposite(direction: str) -> None:
    options = {one.opts[0]: one for one in command_of(direction).params if one.opts[0].startswith("--")}
    # A new URL replaces the stored one, and the labels of Secrets are tested with an API server.
    others = {"--from", "--to", "--yes", "--timeout", "--output", *(f"--{mode}" for mode in transfers.MODES)}
    reached = set()
    for flag in {flag for flag in options if not flag.startswith("--no-")} - others:
        value, opposite = [] if options[flag].is_flag else ["dump"], options[f"--no-{flag[2:]}"]
        section = edited({}, flag, *value, direction=direction)
        assert section or flag == "--app-secret"
        reached |= section.keys()
        assert edited(section, opposite.opts[0], *([] if opposite.is_flag else value), direction=direction) == {}
    assert reached == {one.alias or name for name, one in Transfer.model_fields.items()} - {"secretName", "stage"}


def test_exclusions_and_accepted_differences_add_up() -> None:
    section = {"accepted": ["a", "b"], "databases": ["shop=store", "wiki"], "excludeTables": ["public.log"]}
    assert edited(section, "--accept", "c", "--accept", "b", "--no-accept", "a", "--no-database", "shop") == {
        "accepted": ["b", "c"],
        "databases": ["wiki"],
        "excludeTables": ["public.log"],
    }
    with pytest.raises(typer.BadParameter, match="--way-back conflicts with --no-way-back"):
        edited(section, "--way-back", "--no-way-back")
