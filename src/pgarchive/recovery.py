"""PostgreSQL settings for recovery to a target.

A copied ``postgresql.auto.conf`` may still contain an earlier target, and the server rejects multiple targets. All
other target parameters are therefore cleared. The actual target comes last, because the server treats even an empty one
after it as a second target.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC
from pathlib import Path

from pgarchive.choose import Choice, Target
from pgjobs.values import format_lsn

TARGETS = (
    "recovery_target",
    "recovery_target_name",
    "recovery_target_time",
    "recovery_target_xid",
    "recovery_target_lsn",
)


BEGIN, END = "# pgarchive restore: until recovery has ended", "# end of pgarchive restore"


def settings(choice: Choice, target: Target, restore_command: str, action: str = "promote") -> Mapping[str, str]:
    """Return the recovery parameters. ``action`` is ``promote``, ``pause`` or ``shutdown``."""
    kind, value = _target(target)
    # A numeric timeline requires its history file, which a clone's archive lacks.
    is_of_backup = choice.timeline.number == choice.chain[-1].timeline
    return {
        "restore_command": _avoiding_damage(choice, restore_command),
        "recovery_target_inclusive": "on" if target.inclusive else "off",
        "recovery_target_timeline": "current" if is_of_backup else str(choice.timeline.number),
        "recovery_target_action": action,
        **{other: "" for other in TARGETS if other != kind},
        **({kind: value} if kind else {}),
    }


def _avoiding_damage(choice: Choice, command: str) -> str:
    """Return a restore command that fails softly for files which the recovery does not need.

    A damaged file stops the server, and the server reads ahead of its target. After the status 1, it tries ``pg_wal``.
    """
    cases = [f"{'|'.join(choice.substitutes)}) exit 1;;"] if choice.substitutes else []
    if choice.last_needed:
        cases.append(f'*[0-9A-F]) if [ %f ">" {choice.last_needed} ]; then (fetch) || exit 1; exit; fi;;')
    return f"fetch() {{ {command}; }}; case %f in {' '.join(cases)} esac; fetch" if cases else command


def write_substitutes(data: Path, choice: Choice) -> None:
    """Put the files into ``pg_wal`` that the restore command withholds."""
    for name, content in choice.substitutes.items():
        (data / "pg_wal" / name).write_bytes(content)


def _target(target: Target) -> tuple[str, str]:
    """(parameter, value), both empty for the end of the WAL."""
    if target.name:
        return "recovery_target_name", target.name
    if target.transaction is not None:
        return "recovery_target_xid", str(target.transaction)
    if target.lsn is not None:
        return "recovery_target_lsn", format_lsn(target.lsn)
    if target.time is not None:
        return "recovery_target_time", target.time.astimezone(UTC).isoformat(sep=" ")
    return ("recovery_target", "immediate") if target.immediate else ("", "")


def write(data: Path, parameters: Mapping[str, str]) -> None:
    """Configure recovery in a restored data directory. The settings remove themselves when recovery ends.

    A leftover target would end the recovery of every replica that is later copied from this server.
    """
    # Runs in the data directory, once, when the server has left recovery.
    end = f'sed -i "/^{BEGIN}$/,/^{END}$/d" postgresql.auto.conf'
    desired = {**parameters, "recovery_end_command": end}
    lines = [f"{name} = '{value.replace(chr(39), chr(39) * 2)}'\n" for name, value in desired.items()]
    with (data / "postgresql.auto.conf").open("a") as file:
        file.writelines([f"{BEGIN}\n", *lines, f"{END}\n"])
    (data / "recovery.signal").touch(mode=0o600)
