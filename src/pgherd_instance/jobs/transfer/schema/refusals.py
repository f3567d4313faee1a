"""Records what the target has refused, with PostgreSQL's message. A refusal blocks until it is fixed or accepted."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator

from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.jobs.transfer.servers.state import Refusal
from pgherd_instance.postgres.obstacles import Obstacle
from pgjobs.differences import Difference


def read(target: Database) -> list[Refusal]:
    return [refusal for _, refusal in sorted(target.state.refusals.all().items())]


def record(target: Database, refusal: Refusal) -> None:
    target.state.refusals.set(refusal.key, refusal)


def forget(target: Database, key: str) -> None:
    target.state.refusals.delete(key)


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


def blocking(database: str, refusals: Iterable[Refusal], accepted: Collection[str]) -> list[Obstacle]:
    """Return an obstacle for each refusal that the user has not accepted."""
    found = (one for one in differences(database, refusals) if one.needs_acceptance and one.id not in accepted)
    return [Obstacle(one.problem, f"{one.fix}; or accept this with --accept {one.id}") for one in found]
