"""What a switch between two clusters of one namespace must know besides their roles: the slot, and the passwords."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from pgherd.client.credentials import credentials
from pgherd.client.objects import Object, at_path
from pgherd.client.session import ReadingSession
from pgherd.client.views.members import read_members
from pgherd.errors import Forbidden
from pgherd.facts.config_and_storage import SecretObject
from pgjobs.keys import SLOT_TO_DROP

LONGEST_SLOT_NAME = 63


@dataclass(frozen=True)
class SlotMove:
    """Replaces the source's slot ``old`` by the slot ``new`` in the promoted cluster, which the source then uses.

    The standby needs the old slot until its promotion. Afterwards, that slot would keep WAL forever. The
    promotion removes the slot's name from the standby's manifest, so the source records it for a repeated command.
    """

    standby: str
    old: str
    new: str
    left: str | None = None
    """The standby's own slot, which an interrupted switch in the other direction has not dropped."""

    @property
    def record(self) -> Object:
        return {"metadata": {"annotations": {SLOT_TO_DROP: f"{self.standby} {self.old}"}}}

    @property
    def of_standby(self) -> Object:
        dropped = {self.left: None} if self.left else {}
        spec = {"standby": None, "patroni": {"slots": {**dropped, self.new: {"type": "physical"}}}}
        return {"metadata": {"annotations": {SLOT_TO_DROP: None}}, "spec": spec}

    @property
    def of_source(self) -> Object:
        spec = {"standby": {"standby_primary_slot_name": self.new}, "patroni": {"slots": {self.old: None}}}
        return {"metadata": {"annotations": {SLOT_TO_DROP: None}}, "spec": spec}


def slot_move(source: Object, standby: Object) -> SlotMove | None:
    """Return the move, or None if the standby neither uses nor awaits a slot that the source's manifest declares."""
    left = _recorded_slot(standby, user=source)
    section = standby["spec"].get("standby")
    if not section:
        old = _recorded_slot(source, user=standby)
    elif used := section.get("standby_primary_slot_name"):
        old = used if declares_slot(source, used) else None
    else:
        old = _slot_for(standby) if left else None
    return SlotMove(standby["metadata"]["name"], old, _slot_for(source), left) if old else None


def declares_slot(cluster: Object, slot: str) -> bool:
    return slot in (at_path(cluster, ".spec.patroni.slots") or {})


def _slot_for(user: Object) -> str:
    return str(user["metadata"]["name"]).replace("-", "_")[:LONGEST_SLOT_NAME]


def _recorded_slot(cluster: Object, *, user: Object) -> str | None:
    record = str((cluster["metadata"].get("annotations") or {}).get(SLOT_TO_DROP, ""))
    name, _, slot = record.partition(" ")
    return slot if name == user["metadata"]["name"] else None


async def password_warnings(session: ReadingSession, source: str, standby: str) -> list[str]:
    """Name the logins that change with the promotion, because the standby's Secrets then set the passwords."""
    try:
        theirs = await credentials(session, await read_members(session, source, ask_patroni=False))
        own = await credentials(session, await read_members(session, standby, ask_patroni=False))
    except Forbidden:
        return [f"the passwords of {source} and {standby} were not compared, because you may not list Secrets"]
    return list(_differences(source, standby, theirs, own))


def _differences(
    source: str, standby: str, theirs: Mapping[str, SecretObject], own: Mapping[str, SecretObject]
) -> Iterator[str]:
    shared = sorted(theirs.keys() & own.keys())
    if changed := [role for role in shared if _password(theirs[role]) != _password(own[role])]:
        yield (
            f"{standby} will set the password in its own Secret for {', '.join(changed)}, so the present one stops "
            f"working. To keep it, first copy the key password from the Secret of {source}"
        )
    if missing := sorted(theirs.keys() - own.keys()):
        yield f"{standby} has no Secret for {', '.join(missing)}. These roles keep their present passwords"


def _password(secret: SecretObject) -> str:
    return secret.data["password"].reveal()
