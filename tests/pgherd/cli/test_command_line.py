"""The command tree: help is fast, options may appear anywhere, and an error is one message."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
import typer
from typer.testing import CliRunner

from pgherd.cli.application import app, hoisted
from pgherd.cli.command_map import GROUP_OF, GROUPS
from pgherd.cli.failures import guarded
from pgherd.cli.psql import psql_call
from pgherd.client.queries import application_name
from pgherd.errors import ManifestError, PgherdError, Unreachable

OPERATIONS = ["switchover", "failover", "restart", "reload", "rebuild", "pause", "resume", "upgrade", "move"]
COMMANDS = ["get", "status", "apply", "delete", "logs", "psql", "password", "plan", "now", *OPERATIONS, "run", "doctor"]
COMMANDS += [
    "import",
    "export",
    "promote",
    "demote",
    "backups",
    "restore",
    "clone",
    "recover",
    "dump",
    "load",
    "masking",
    "console",
    "login",
    "connect",
    "report",
    "create",
    "set",
    "scale",
    "hibernate",
    "wake",
    "wait",
    "backup",
    "history",
    "why",
    "slow",
    "sessions",
    "advise",
    "cancel",
    "terminate",
    "rotate",
    "rehearse",
    "migrate",
    "crd",
    "version",
    "up",
    "down",
    "local",
    "render",
    "helm-values",
    "validate",
    "explain",
    "schema",
    "config",
]
HEAVY = ("psycopg", "kubernetes", "starlette", "aiohttp", "localkube", "pgherd.api", "pgherd.main")


def test_help_of_every_command_imports_nothing_heavy() -> None:
    program = f"""
import contextlib, io, sys
from typer.main import get_command
from pgherd.cli.application import app
command = get_command(app)
several = [["local", "reset", "--help"], ["config", "show", "--help"]]
for words in [["--help"], *([name, "--help"] for name in {COMMANDS!r}), *several]:
    with contextlib.redirect_stdout(io.StringIO()):
        assert command.main(words, standalone_mode=False) == 0, words
print(sorted(set({HEAVY!r}) & set(sys.modules)))
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout.strip() == "[]", done.stdout + done.stderr


def test_each_command_has_a_group_and_the_first_group_fits_a_screen() -> None:
    assert set(COMMANDS) <= GROUP_OF.keys()
    lines = CliRunner().invoke(app, []).output.splitlines()
    assert [line.split()[0] for line in lines if line.startswith("  ")] == list(GROUP_OF)[:10]
    assert len(lines) <= 24
    assert max(map(len, lines)) <= 100


def test_the_help_has_one_line_for_each_command() -> None:
    environment = {**os.environ, "COLUMNS": "80", "TERMINAL_WIDTH": "80"}
    printed = subprocess.check_output([sys.executable, "-m", "pgherd.cli", "--help"], env=environment, text=True)
    lines = [" ".join(line.strip("│ ").split()) for line in printed.splitlines()]
    expected = [f"{name} {summary}" for commands in GROUPS.values() for name, summary in commands.items()]
    assert [line for line in lines if line in expected] == expected


def test_the_list_of_commands_is_complete() -> None:
    names = [command.name or command.callback.__name__ for command in app.registered_commands if command.callback]
    assert sorted([*names, *(group.name for group in app.registered_groups if group.name)]) == sorted(COMMANDS)


@pytest.mark.parametrize(
    ("words", "desired"),
    [
        ("get -n team -o json", "-n team get -o json"),
        ("status a --namespace=b --kubeconfig c", "--namespace=b --kubeconfig c status a"),
        ("psql a -- -n b", "psql a -- -n b"),
        ("get -n", "-n get"),
    ],
)
def test_global_options_may_appear_anywhere(words: str, desired: str) -> None:
    assert hoisted(words.split()) == desired.split()


@pytest.mark.parametrize(
    ("error", "code", "message"),
    [
        (PgherdError("no such thing. To fix: make one"), 1, "pgherd: no such thing. To fix: make one\n"),
        (Unreachable("no answer"), 3, "pgherd: no answer\n"),
        (ExceptionGroup("tasks", [ManifestError("postgresql a", [])]), 1, "pgherd: postgresql a: \n"),
        (ZeroDivisionError("oh"), 70, "pgherd: internal error: ZeroDivisionError: oh; PGHERD_DEBUG=1 shows the"),
        (KeyboardInterrupt(), 130, ""),
        (SystemExit(2), 2, ""),
    ],
)
def test_an_error_is_one_message_and_a_code(
    error: BaseException, code: int, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    def command() -> None:
        raise error

    assert guarded(command) == code
    told = capsys.readouterr().err
    assert told.startswith(message) if message else told == ""
    assert "Traceback" not in told


def test_a_usage_error_exits_with_code_64(tmp_path: Path) -> None:
    done = subprocess.run([sys.executable, "-m", "pgherd.cli", "gett"], capture_output=True, text=True, check=False)
    assert done.returncode == 64
    assert "gett" in done.stderr
    assert isinstance(app, typer.Typer)


@pytest.mark.parametrize(
    ("words", "passed"),
    [
        ("shop", "shop"),
        ("shop -At", "-A -t shop"),
        ("-c A -f {file} -v x=1 -c B -X", "-c A -f - -v x=1 -c B -X"),
        ("--command=A --field-separator= --csv", "--command=A --field-separator= --csv"),
        ("-c A -- -n", "-c A -n"),
        ("-U app -d shop", "-U app -d shop"),
    ],
)
def test_psql_gets_its_own_arguments_in_their_order(words: str, passed: str, tmp_path: Path) -> None:
    file = tmp_path / "script.sql"
    file.write_text("SELECT 1")
    argv = psql_call(words.format(file=file).split()).argv("postgres", "label")
    assert argv[:5] == ["env", "PGUSER=postgres", "PGDATABASE=postgres", "PGAPPNAME=label", "psql"]
    assert " ".join(argv[5:]) == passed


def test_psql_keeps_the_choice_of_a_member_from_psql() -> None:
    call = psql_call(["shop", "-m", "1", "-c", "--replica"])
    assert (call.member, call.replica, call.arguments) == ("1", False, ("-c", "--replica", "shop"))
    with pytest.raises(PgherdError, match="exclude each other"):
        psql_call(["--member=1", "--replica"])


@pytest.mark.parametrize(
    ("author", "ending"), [("o'brien\\é", " by o?brien??"), (f"arn:aws:sts::{'1' * 60}:role/alice", "11:role/alice")]
)
def test_postgresql_keeps_the_whole_application_name_of_psql(author: str, ending: str) -> None:
    name = application_name(author)
    assert name.endswith(ending)
    assert len(name.encode()) <= 63


def test_psql_refuses_unknown_options(tmp_path: Path) -> None:
    with pytest.raises(PgherdError, match="option -j not recognized"):
        psql_call(["-j"])
    with pytest.raises(PgherdError, match="No such file or directory"):
        psql_call(["-f", str(tmp_path / "missing.sql")])


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("rebuild a", "name of the replica"),
        ("restart a 0 --member 1", "conflicts with"),
        ("rebuild a 0 -m 1", "conflicts with"),
    ],
)
def test_a_member_is_named_once(words: str, said: str) -> None:
    """All commands about members accept it as an argument or as an option."""
    result = CliRunner().invoke(app, words.split())
    assert result.exit_code == 64
    assert said in result.output


@pytest.mark.parametrize(
    "words",
    [
        "switchover a --to-cluster b --dry-run --yes",
        "clone a --ttl 4h --dry-run",
        "upgrade a --back --check --yes",
        "upgrade a --confirm --check --yes",
        "upgrade --all --confirm --yes",
    ],
)
def test_read_only_commands_change_nothing(words: str) -> None:
    """A command without a preview rejects --dry-run."""
    result = CliRunner().invoke(app, ["--kubeconfig", "/nowhere", *words.split()])
    assert result.exit_code == 64, result.output


def test_copy_gets_the_input_or_is_refused(tmp_path):
    assert psql_call(["-c", "TRUNCATE t", "--command", "\\copy t (a)\nFROM pstdin CSV"]).interactive
    assert not psql_call(["-c", "COPY t TO STDOUT"]).interactive
    script = tmp_path / "load.sql"
    script.write_text("TRUNCATE t;\n\\copy t from pstdin\n")
    with pytest.raises(PgherdError, match="pass all statements with -c"):
        psql_call(["-f", str(script)])
