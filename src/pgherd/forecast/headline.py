"""The headline of a forecast: what happens to writes, to other clients and to the data. All interfaces show this text.

Invariant: it says that writes will not pause only if no step pauses them, nothing that is held back can, and the
members' state is known. mypy fails for an impact that has no sentence here.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, auto
from typing import assert_never

from pgherd.forecast.durations import roughly
from pgherd.forecast.forecast import Forecast, Members
from pgherd.forecast.lost_access import lost_access
from pgherd.plan.operations.steps import (
    DeletePreviousData,
    Failover,
    ForOperation,
    NameData,
    RebuildMember,
    StartRestore,
    StartUpgrade,
)
from pgherd.plan.steps import Impact, Step
from pgjobs.cutover import UpgradeArguments

NO_PAUSE = "Writes will not pause."
NO_STEPS = "No steps are needed."


class _Topic(Enum):
    """The subject of an impact's sentence."""

    OUTAGE = auto()
    PAUSE = auto()
    CLIENTS = auto()
    """Some clients can lose their access, although the primary keeps writing."""
    READERS = auto()
    DATA = auto()
    NOTHING = auto()


def _meaning(impact: Impact) -> tuple[_Topic, str]:
    match impact:
        case Impact.NO_MEMBERS:
            return _Topic.OUTAGE, "The database stops."
        case Impact.NO_STANDBY:
            return _Topic.OUTAGE, "Writes stop until there is a second member."
        case Impact.READ_ONLY:
            return _Topic.OUTAGE, "The database becomes read-only."
        case Impact.TRANSFER:
            return _Topic.OUTAGE, "Writes pause, and move to another server."
        case Impact.STOP_WRITES | Impact.RESTART_PRIMARY | Impact.SWITCHOVER:
            return _Topic.PAUSE, ""
        case Impact.POOLER:
            return _Topic.CLIENTS, "Connections through the pooler end."
        case Impact.PASSWORD:
            return _Topic.CLIENTS, "The previous password stops working."
        case Impact.OWNER:
            return _Topic.CLIENTS, "A database gets another owner."
        case Impact.RESTART_REPLICA | Impact.FEWER_REPLICAS:
            return _Topic.READERS, "Sessions on a replica end."
        case Impact.DESTROY:
            return _Topic.DATA, "Data is deleted."
        case Impact.NONE | Impact.RELOAD:
            return _Topic.NOTHING, ""
        case _:
            assert_never(impact)


def headline(forecast: Forecast) -> str:
    """Summarize a forecast in a few short sentences, the most disruptive effect first."""
    if forecast.refusal:
        return f"This cannot be done: {forecast.refusal.removesuffix('.')}."
    if forecast.members is Members.DELETED:
        return "The cluster is being deleted."
    steps = [item.step.step if isinstance(item.step, ForOperation) else item.step for item in forecast.changes]
    impacts = {step.impact for step in steps} | ({Impact.DESTROY} if forecast.dropped_tenants else set())
    said: dict[_Topic, list[str]] = {topic: [] for topic in _Topic}
    for topic, sentence in (_meaning(impact) for impact in Impact if impact in impacts):
        said[topic].append(sentence)
    said[_Topic.CLIENTS] += filter(None, map(lost_access, steps))
    if not impacts:
        sentences = [*_held_back(forecast)] or [_unknown(forecast) or NO_STEPS]
    else:
        data = [*said[_Topic.DATA], *filter(None, map(_effect_on_data, steps))] or ["Nothing is deleted."]
        sentences = [*_for_clients(forecast, said), *data, *_held_back(forecast)]
    return " ".join(dict.fromkeys(sentences))


def _for_clients(forecast: Forecast, said: dict[_Topic, list[str]]) -> list[str]:
    if said[_Topic.OUTAGE]:
        return said[_Topic.OUTAGE]
    if forecast.members is Members.START:
        return ["The database starts."]
    if forecast.members is Members.STAY_STOPPED:
        return ["The database stays stopped."]
    if said[_Topic.PAUSE]:
        count = sum(_meaning(item.step.impact)[0] is _Topic.PAUSE for item in forecast.steps)
        times = {1: "once", 2: "twice"}.get(count, f"{count} times")
        return [f"Writes pause {times}, for {roughly(forecast.write_pause)}.", *said[_Topic.CLIENTS]]
    if unknown := _unknown(forecast):
        return [unknown, *said[_Topic.CLIENTS]]
    is_promised = not (said[_Topic.CLIENTS] or forecast.later.impact.pauses_writes or forecast.later.impact.ends_writes)
    return [*([NO_PAUSE] if is_promised else said[_Topic.CLIENTS]), *said[_Topic.READERS]]


def _unknown(forecast: Forecast) -> str:
    return "The effect on writes is not known." if forecast.members is Members.UNKNOWN else ""


def _effect_on_data(step: Step) -> str:
    """Describe a loss that the step's impact does not tell, because running clients do not notice it."""
    match step:
        case DeletePreviousData():
            return "Previous data is deleted."
        case StartRestore(only_check=False):
            return "The cluster loses all writes after the target time."
        case NameData():
            return "The cluster returns to other data, and loses the writes that this data lacks."
        case RebuildMember():
            return f"The data of {step.member} is deleted, and copied again."
        case Failover():
            return f"Rows that {step.member} lacks are lost."
        case StartUpgrade(only_check=False, is_logical=False):
            arguments = step.request.arguments_as(UpgradeArguments)
            if arguments.members < 2 or not arguments.rollback:
                return "There is no rollback, because no member keeps the previous data."
    return ""


def _held_back(forecast: Forecast) -> Iterator[str]:
    """Name the first change that is held back, and its effect once it runs."""
    later = forecast.later
    if not later.changes:
        return
    others = f" and {len(later.changes) - 1} more" if len(later.changes) > 1 else ""
    yield f"Held back: {later.changes[0]}{others}."
    topic, sentence = _meaning(later.impact)
    if topic is _Topic.PAUSE:
        sentence = f"Writes pause for {roughly(later.pause)}." if later.pause else "Writes can pause."
    if sentence:
        yield f"Once that runs, {sentence[0].lower()}{sentence[1:]}"
