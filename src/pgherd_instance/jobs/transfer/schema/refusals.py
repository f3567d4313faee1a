"""Records what the target has refused, with PostgreSQL's message. A refusal blocks until it is fixed or accepted."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

import msgspec

from pgherd_instance.jobs.transfer.servers.sides import Database
from pgjobs.differences import Difference

REFUSED = "refused:"


class Refusal(msgspec.Struct, frozen=True, kw_only=True):
    """``key`` and ``checksum`` are those of a definition. The refusal of a view's query or refresh has no checksum.

    ``cause`` is the key of the refused definition that this one needs, if any. ``is_partial`` means that the object
    exists, but without its owner, a privilege or a comment. ``is_essential`` means that rows cannot arrive without it.
    ``is_unvalidated`` means that rows violate a constraint, and that the switch adds it as NOT VALID.
    """

    key: str
    message: str
    fix: str
    checksum: str = ""
    sqlstate: str = ""
    cause: str = ""
    consequence: str = "It does not exist after the switch"
    is_partial: bool = False
    is_essential: bool = False
    is_unvalidated: bool = False


def read(target: Database) -> list[Refusal]:
    return [msgspec.json.decode(text, type=Refusal) for _, text in sorted(target.group(REFUSED).items())]


def record(target: Database, refusal: Refusal) -> None:
    target.put(REFUSED + refusal.key, msgspec.json.encode(refusal).decode())


def forget(target: Database, key: str) -> None:
    target.delete(REFUSED + key)


def differences(database: str, refusals: Iterable[Refusal]) -> Iterator[Difference]:
    """Yield one difference for each cause. ``database`` is the name at the source."""
    found = {refusal.key: refusal for refusal in refusals}
    groups: dict[tuple[str, str, str, bool], list[str]] = defaultdict(list)
    for refusal in found.values():
        first = found.get(refusal.cause, refusal)
        groups[first.message, first.consequence, first.fix, first.is_partial].append(refusal.key)
    for (message, consequence, fix, is_partial), keys in groups.items():
        what = f"refused by the target: {message}"
        yield Difference.of(database, keys, what, consequence, fix, needs_acceptance=not is_partial)


def blocking(database: str, refusals: Iterable[Refusal], accepted: Collection[str] | None) -> list[str]:
    """Return a sentence for each refusal that the user has not accepted."""
    found = (one for one in differences(database, refusals) if one.needs_acceptance and one.id not in (accepted or ()))
    return [f"{one}; or accept this with --accept {one.id}" for one in found]
