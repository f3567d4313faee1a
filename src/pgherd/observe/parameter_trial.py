"""Tests whether PostgreSQL would start with changed parameters.

A reload ignores an invalid value, and the next start fails, perhaps weeks later. So values are tested before they are
written, with ``postgres -C`` and a copy of the control file in a temporary directory. This checks values, their
relations and libraries as a start does, but allocates no shared memory and touches no data.

Invariant: a parameter is rejected only if PostgreSQL names it or a library that it lists. Results are cached, so each
value is tested once.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from pgherd.api.manifest.postgresql import Postgresql
from pgherd.desired.patroni.current_parameters import current_parameters
from pgherd.desired.patroni.server_parameters import CHOICES
from pgherd.errors import Fenced, PgherdError
from pgherd.facts.instances import Instance
from pgherd.facts.key import Key
from pgherd.facts.observed import Observed
from pgherd.facts.volume_layout import VolumeLayout
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, Executed, execute
from pgherd.kube.resources import PODS

logger = logging.getLogger(__name__)

CONTAINER = "postgres"
TIMEOUT = 30.0
MOST = 10
"""Maximum invalid parameters found per trial. PostgreSQL reports one at a time."""
_TRIED = """
backtrace_functions client_encoding createrole_self_grant datestyle debug_io_direct default_table_access_method
default_text_search_config lc_messages lc_monetary lc_numeric lc_time log_connections log_destination log_timezone
max_connections max_wal_size min_wal_size reserved_connections restrict_nonsystem_relation_kind shared_preload_libraries
superuser_reserved_connections timezone timezone_abbreviations wal_consistency_checking
"""
TRIED = frozenset(_TRIED.split()) | CHOICES
"""Names in lower case. Patroni does not check the first kind, and drops a wrong word, which resets the parameter."""
CONNECTIONS = ("superuser_reserved_connections", "reserved_connections", "max_connections")
LIBRARIES = ("shared_preload_libraries", "session_preload_libraries")
# The first word of postmaster.opts is the program that runs. Before version 15, -C ends before it compares parameters.
SCRIPT = f"""
data="{VolumeLayout.DATA_IN_SHELL}"
read -r program _ <"$data/postmaster.opts" || exit 99
trial=$(mktemp -d "{VolumeLayout.ROOT_IN_SHELL}/trial.XXXXXX") || exit 99
trap 'rm -rf "$trial"' EXIT
mkdir "$trial/global" && cp "$data/PG_VERSION" "$trial" && cp "$data/global/pg_control" "$trial/global" || exit 99
: >"$trial/postgresql.conf"
chmod -R go= "$trial"
question=shared_memory_size
case $(cat "$trial/PG_VERSION") in 1[0-4]) question=max_connections ;; esac
if [ "$(id -u)" = 0 ]; then
  chown -R postgres "$trial"
  LC_ALL=C setpriv --reuid postgres --regid postgres --clear-groups "$program" -D "$trial" -C "$question" "$@"
else
  LC_ALL=C "$program" -D "$trial" -C "$question" "$@"
fi
"""
_REFUSED = (
    re.compile(r'FATAL: +invalid value for parameter "(?P<name>[^"]+)"'),
    re.compile(r'FATAL: +"(?P<name>(?:min|max)_wal_size)" must be'),
)
_UNKNOWN = re.compile(r'FATAL: +unrecognized configuration parameter "(?P<name>[^"]+)"')
_NO_CONNECTION = re.compile(r'postgres: "?superuser_reserved_connections"? .*must be less than')
_NO_LIBRARY = re.compile(r'FATAL: +could not (?:access file|load library) "(?P<library>[^"]+)"')

Parameters = Mapping[str, str]
Ask = Callable[[Sequence[str]], Awaitable[Executed]]


@dataclass(frozen=True)
class _Answer:
    """``leader`` is the uid of the pod that was asked. An upgrade or a rollback changes only its ``version``."""

    leader: str
    version: str
    desired: Parameters
    refused: Parameters

    def holds_for(self, leader: Instance, desired: Parameters) -> bool:
        return (self.leader, self.desired) == (leader.uid, desired) and leader.server_version in ("", self.version)


@dataclass
class ParameterTrials:
    """The answers of the last trial of each cluster. ``on_failure`` is called if a trial cannot run."""

    on_failure: Callable[[PgherdError], None] | None = None
    _answers: dict[Key, _Answer] = field(default_factory=dict)

    async def refused(self, kube: Kube, observed: Observed, manifest: Postgresql) -> Parameters:
        """Names of parameters that the manifest changes and the server would not start with, and why."""
        leader, present = observed.leader, current_parameters(observed)
        desired = dict(_tried(manifest.spec.postgresql.parameters or {}))
        if present is None or leader is None or not leader.is_healthy or not present.is_whole:
            return self._refused_before(observed.key, desired)
        changed = frozenset(name for name, value in desired.items() if present.values.get(name) != value)
        if not changed:
            self.evict(observed.key)
            return {}
        answer = self._answers.get(observed.key)
        if answer is not None and answer.holds_for(leader, desired):
            return answer.refused
        try:
            pod = PODS.at(observed.key.namespace, leader.name)

            async def ask(options: Sequence[str]) -> Executed:
                return await execute(kube, pod, Command(command(options), CONTAINER, timeout=TIMEOUT, reads=True))

            refused = await refused_parameters(ask, {**dict(_tried(present.values)), **desired}, changed)
        except Fenced:
            raise
        except PgherdError as error:
            logger.info("%s: cannot test the new parameters: %s", observed.key, error)
            if self.on_failure is not None:
                self.on_failure(error)
            refused = {}
        self._answers[observed.key] = _Answer(leader.uid, leader.server_version, desired, refused)
        return refused

    def _refused_before(self, key: Key, desired: Parameters) -> Parameters:
        """Return earlier rejections while no server is available. A new value is accepted: it may be the fix."""
        answer = self._answers.get(key)
        if answer is None:
            return {}
        return {name: reason for name, reason in answer.refused.items() if desired.get(name) == answer.desired[name]}

    def evict(self, key: Key) -> None:
        """The cluster is gone, or nothing is to be tried."""
        self._answers.pop(key, None)


def _tried(parameters: Parameters) -> Iterator[tuple[str, str]]:
    """Yield the parameters to test, including those of extensions, which a library may need."""
    for name, value in parameters.items():
        if (name.lower() in (*TRIED, *LIBRARIES) or "." in name) and "$(" not in value:
            yield name, value


async def refused_parameters(ask: Ask, parameters: Parameters, changed: frozenset[str]) -> Parameters:
    """Those of the ``changed`` parameters that PostgreSQL names, each with its complaint. ``ask`` runs a trial."""
    left, refused = dict(parameters), dict[str, str]()
    for _ in range(MOST):
        done = await ask(_options(left))
        if not done.exit_code:
            break
        complaint = done.stderr.decode("utf-8", "replace")
        if (unknown := _UNKNOWN.search(complaint)) and unknown["name"] in left:
            del left[unknown["name"]]  # Patroni leaves it out, and an upgrade may need it
            continue
        name, reason = _named(complaint, left, changed)
        if not name:
            logger.info("a trial of new parameters failed: %s", complaint.strip()[-300:])
            break
        if name in changed:
            refused[name] = reason
        del left[name]
    return refused


def command(options: Sequence[str]) -> list[str]:
    """Return the command that runs a trial in the pod."""
    return ["sh", "-c", SCRIPT, "trial", *options]


def _options(parameters: Parameters) -> list[str]:
    """Libraries of sessions are loaded like the others: a missing one refuses every login."""
    arguments = [f"{name}={value}" for name, value in parameters.items() if name.lower() not in LIBRARIES]
    libraries = ",".join(value for name, value in parameters.items() if name.lower() in LIBRARIES and value.strip())
    if libraries:
        arguments.append(f"{LIBRARIES[0]}={libraries}")
    return [part for argument in arguments for part in ("-c", argument)]


def _named(complaint: str, parameters: Parameters, changed: frozenset[str]) -> tuple[str, str]:
    """The parameter that PostgreSQL complains of, as it is written, and the sentence; empty if it names none."""
    by_name = {name.lower(): name for name in parameters}
    for pattern in _REFUSED:
        if (match := pattern.search(complaint)) and match["name"].lower() in by_name:
            return by_name[match["name"].lower()], _sentence(complaint, match)
    if match := _NO_CONNECTION.search(complaint):
        numbers = [by_name[key] for key in CONNECTIONS if key in by_name]
        return next((name for name in numbers if name in changed), ""), _sentence(complaint, match)
    if match := _NO_LIBRARY.search(complaint):
        library = match["library"].rpartition("/")[2].removesuffix(".so")
        for key in LIBRARIES:
            if key in by_name and library in parameters[by_name[key]]:
                return by_name[key], f"the image has no library {library} for this version"
    return "", ""


def _sentence(complaint: str, match: re.Match[str]) -> str:
    line = complaint[match.start() :].partition("\n")[0]
    return line.removeprefix("FATAL:").removeprefix("postgres:").strip()[:300]
