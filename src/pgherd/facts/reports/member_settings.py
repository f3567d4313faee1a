"""What a member says about the settings of :mod:`pgjobs.member_settings`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pgherd.facts.instances import Instance
from pgherd.facts.members import Configuration
from pgjobs import PROTOCOL, PROTOCOL_TAG, access_rules
from pgjobs.member_settings import KNOWS_TAG, LOADED_TAG, SECTION, STOP_TAG, StopState, settings_digest


@dataclass(frozen=True)
class ReplayStop:
    time: str
    state: str
    replayed: str = ""
    dropped: str = ""

    @property
    def is_in_effect(self) -> bool:
        """True if the running server cannot replay beyond ``time``."""
        return self.state in (StopState.REPLAYING, StopState.STOPPED)


def present_settings(dynamic: Configuration) -> Mapping[str, Any]:
    postgresql = dynamic.get("postgresql")
    section = postgresql.get(SECTION) if isinstance(postgresql, Mapping) else None
    return section if isinstance(section, Mapping) else {}


def knows_settings(instance: Instance) -> bool:
    return instance.member is not None and bool(instance.member.tags.get(KNOWS_TAG))


def has_loaded(instance: Instance, dynamic: Configuration) -> bool | None:
    """True if the member works with this configuration, or knows that it needs a restart. None if it does not say."""
    said = instance.member.tags.get(LOADED_TAG) if instance.member is not None else None
    return None if said is None else bool(said == settings_digest(dynamic))


def members_loading(instances: Iterable[Instance], dynamic: Configuration) -> list[str]:
    """Name the healthy members that report an earlier configuration. Their pending restarts are not known yet."""
    members = (one for one in instances if dynamic and one.is_healthy and not one.is_unresponsive)
    return [one.name for one in members if has_loaded(one, dynamic) is False]


def describe_loading(members: Sequence[str]) -> str:
    return f"waiting for {', '.join(members) or 'the members'} to load the new configuration"


def has_earlier_image(instance: Instance) -> bool:
    """True if the member runs pgherd's image, but lacks the number of today's protocol."""
    number = instance.member.tags.get(PROTOCOL_TAG) if instance.member is not None else None
    return knows_settings(instance) and not (isinstance(number, int) and number >= PROTOCOL)


def reloads_rules(instance: Instance) -> bool:
    """True if the member takes new access rules from Patroni's configuration."""
    return instance.member is not None and access_rules.TAG in instance.member.tags


def lacks_pam(instance: Instance) -> bool:
    """True if the member is known to reject the logins of ``pam`` lines."""
    said = instance.member.tags.get(access_rules.TAG) if instance.member is not None else None
    return isinstance(said, Mapping) and not said.get("pam")


def replay_stop(instance: Instance | None) -> ReplayStop | None:
    said = instance.member.tags.get(STOP_TAG) if instance is not None and instance.member is not None else None
    if not isinstance(said, Mapping):
        return None
    return ReplayStop(*(str(said.get(key, "")) for key in ("time", "state", "replayed", "dropped")))
