"""One drill: a new platform, a cluster under load, and a sequence of operations with checks after each one.

The seed chooses the first cluster and, at each step, one of the operations that are possible in the observed state.
"""

from __future__ import annotations

import contextlib
import itertools
import random
import shutil
import traceback
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from pgherd.client.manifests.recommended import with_recommended
from tests.pgherd_instance.queries import rows
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import broken_invariants, platform
from tests.support.servers.etcd_server import etcd_server
from tests.support.servers.spilo import CODES, MISSED_CODES, clone_variables, running_spilo
from tests.system.random_user import changes, damage, disasters, interruptions, recovery, versions
from tests.system.random_user.application import DATABASE, ROLE, Application, Route
from tests.system.random_user.catalog import OPERATIONS, Operation
from tests.system.random_user.checks import check_step, rollback_stays
from tests.system.random_user.team import Team, Transcript

OPERATIONS.update({kind.operation.name: kind.operation for kind in (*damage.KINDS, *interruptions.KINDS)})

SHORTEST, LONGEST = 8, 20
DRAINS = 0.15
"""Chance that a company's platform drains a node before a step."""
ATTEMPTS = 3
"""An operation can end before the stage in which a fault should meet it."""
WITH_SPILO = 8
"""Last digit of the seeds that start from a database of Spilo."""
PARAMETERS = {"shared_buffers": "32MB", "lock_timeout": "30min"}
NEVER = "0 0 29 2 *"
"""Schedule of dumps and backup proofs. Their CronJobs must exist, but the steps decide when one runs."""


@dataclass(frozen=True)
class Start:
    """The first cluster and the operator's options.

    ``released``: the last release creates the cluster. ``company``: the platform imitates a company's cluster.
    ``recommended``: the cluster has the recommended settings and a WAL volume. No seed chooses that.
    ``plain``: its manifest has no settings for Patroni or the pooler. No seed chooses that either.
    ``spilo``: its data comes from Spilo, with old locales.
    """

    version: int
    members: int
    synchronous_mode: bool | str
    pooler: bool
    configmaps: bool
    keeps_secrets: bool
    released: bool
    etcd: bool
    company: bool = False
    recommended: bool = False
    plain: bool = False
    spilo: bool = False

    @classmethod
    def of(cls, seed: int, etcd: bool | None = None, company: bool | None = None) -> Start:
        """``etcd`` and ``company`` override the seed's choices. The release works with neither."""
        choose = random.Random(f"start {seed}").choice
        start = cls(
            version=choose((16, 17, 17)),
            members=choose((1, 2, 2, 2, 3)),
            synchronous_mode=choose((False, True, True, "quorum")),
            pooler=choose((False, True)),
            configmaps=choose((False, True)),
            keeps_secrets=choose((False, True)),
            released=choose((False, False, False, False, True)),
            etcd=choose((False, False, False, True)),
            company=choose((False, False, True)),
            spilo=seed % 10 == WITH_SPILO,
        )
        etcd = start.etcd and not start.released if etcd is None else etcd
        company = start.company and not start.released if company is None else company
        released = start.released and not (etcd or company)
        return replace(start, etcd=etcd, company=company, released=released, spilo=start.spilo and not released)

    def configuration(self) -> dict[str, Any]:
        """The options of ``make up``, except that volumes outlive their cluster."""
        kept = {"enable_persistent_volume_claim_deletion": False, "enable_secrets_deletion": not self.keeps_secrets}
        return {
            "aws_or_gcp": {"wal_s3_bucket": "on-this-machine"},
            "enable_server_certificates": True,
            "enable_backup_proof": True,
            "backup_proof_schedule": NEVER,
            "kubernetes_use_configmaps": self.configmaps,
            "kubernetes": {"enable_finalizers": True, **kept},
        }

    @contextlib.contextmanager
    def platform(self) -> Iterator[LocalkubePlatform]:
        with contextlib.ExitStack() as running:
            store = {"etcd_host": running.enter_context(etcd_server()).host} if self.etcd else {}
            yield running.enter_context(platform(self.configuration() | store, company=self.company))

    def spec(self) -> dict[str, Any]:
        spec = {
            "numberOfInstances": self.members,
            "volume": {"size": "2000Mi"},
            "users": {ROLE: [], "analyst": ["createdb"]},
            "databases": {DATABASE: ROLE},
            "postgresql": {"version": str(self.version), "parameters": PARAMETERS},
            "patroni": {"synchronous_mode": self.synchronous_mode},
            "enableConnectionPooler": self.pooler,
            "connectionPooler": {"numberOfInstances": 1, "mode": "transaction"},
            "enableLogicalBackup": True,
            "logicalBackupSchedule": NEVER,
        }
        if self.plain:
            return {**{key: value for key, value in spec.items() if key != "connectionPooler"}, "patroni": None}
        return with_recommended({**spec, "walVolume": {"size": "3Gi"}}) if self.recommended else spec


@dataclass
class Drill:
    """``script`` replaces the seed's choice of operations; those that are not possible at their turn are skipped.

    With ``stays_released``, the first release runs throughout. ``logs`` is a directory for the logs of a failure.
    Without ``disaster`` or ``interruption``, the seed adds none to its operations. With ``copy``, the cluster has a
    second store, and its disaster takes the first one too.
    """

    seed: int
    script: Sequence[str] | None = None
    stays_released: bool = False
    logs: Path | None = None
    etcd: bool | None = None
    company: bool | None = None
    recommended: bool = False
    plain: bool = False
    disaster: bool = True
    interruption: bool = True
    copy: bool = False

    steps: list[str] = field(default_factory=list, init=False)
    interruptions: list[str] = field(default_factory=list, init=False)
    rows: int = field(default=0, init=False)
    failure: str = field(default="", init=False)
    transcript: Transcript = field(default_factory=Transcript, init=False)

    @property
    def start(self) -> Start:
        if self.stays_released:
            return replace(Start.of(self.seed, etcd=False, company=False), spilo=False)
        start = Start.of(self.seed, self.etcd, self.company)
        if self.recommended:
            return replace(start, recommended=True, released=False, synchronous_mode=start.synchronous_mode or True)
        return replace(start, plain=True, released=False, synchronous_mode=True) if self.plain else start

    def run(self) -> Drill:
        with self.start.platform() as machine:
            try:
                self._run(machine, self.start)
            except Exception as error:
                explains_itself = isinstance(error, AssertionError) and str(error)
                self.failure = str(error) if explains_itself else traceback.format_exc()
                self._save_logs(machine)
            broken_invariants()  # after a failure, they must not reach the next drill
        return self

    def report(self) -> str:
        """Describe a failure by the commands that led to it."""
        return f"seed {self.seed}, {self.start}\n{self.transcript.text(output=False)}\nFAILED: {self.failure}"

    @contextlib.contextmanager
    def team_on(self, machine: LocalkubePlatform, start: Start) -> Iterator[Team]:
        """Install pgherd, create the first cluster, and let the application write."""
        cluster = Cluster(machine.api, "acid-shop")
        route = Route(cluster, changes.SECRET_TEMPLATES[0], "-pooler" if start.pooler else "")
        team = Team(machine, Application(route), self.transcript, interruptions=self.interruptions)
        if start.released or self.stays_released:
            commit = versions.FIRST if self.stays_released else versions.PREVIOUS
            self.transcript.add(f"install pgherd {commit}")
            team.source = versions.release(machine.home / "release", commit)
            versions.install(machine, team.source)
        else:
            machine.operator.start()
        if start.spilo:
            _create_from_spilo(team, start)
        else:
            team.create(cluster, start.spec())
        cluster.wait_settled()
        with contextlib.closing(team), team.application:
            yield team

    def _run(self, machine: LocalkubePlatform, start: Start) -> None:
        with self.team_on(machine, start) as team:
            check_step(team)
            for operation in self._operations(team):
                self._step(team, operation)
        self.rows = len(team.application.ledger.writes)

    def _operations(self, team: Team) -> Iterator[Operation]:
        if team.source != versions.CHECKOUT and not self.stays_released:
            yield OPERATIONS["update-pgherd"]
        if self.script is not None:
            yield from (OPERATIONS[name] for name in self.script if OPERATIONS[name].is_possible(team))
            return
        chosen = self._chosen_by_team(team)
        if self.interruption and not self.stays_released:
            chosen = self._with_interruption(team, chosen)
        yield from self._with_disaster(team, chosen) if self.disaster and not self.stays_released else chosen
        # Every step checks what `pgherd backups` says. The last one proves it.
        yield OPERATIONS[recovery.restore.__name__]

    def _chosen_by_team(self, team: Team) -> Iterator[Operation]:
        chance = random.Random(self.seed)
        autoscaler = random.Random(f"drains {self.seed}")  # separate, so that the team does the same on each platform
        for _ in range(chance.randint(SHORTEST, LONGEST) - 1):
            if autoscaler.random() < DRAINS and OPERATIONS["drain"].is_possible(team):
                yield OPERATIONS["drain"]
            possible = [one for _, one in sorted(OPERATIONS.items()) if one.weight and one.is_possible(team)]
            yield chance.choices(possible, [operation.weight for operation in possible])[0]

    def _with_interruption(self, team: Team, chosen: Iterator[Operation]) -> Iterator[Operation]:
        """After a random step, add an operation that meets a fault. It needs replicas, and no standby."""
        fate = random.Random(f"interruption {self.seed}")
        yield from itertools.islice(chosen, fate.randint(1, SHORTEST - 2))
        for _ in range(ATTEMPTS):
            yield from (OPERATIONS[name] for name in ("wake", "remove-standby") if OPERATIONS[name].is_possible(team))
            if team.members == 1:
                yield OPERATIONS["scale-up"]
            if not interruptions.possible(team):
                yield OPERATIONS["confirm"]
            yield interruptions.choose(team, fate)
            if team.interruptions:
                break
        assert team.interruptions, "no fault has met a running operation"
        yield from chosen

    def _with_disaster(self, team: Team, chosen: Iterator[Operation]) -> Iterator[Operation]:
        """Add one disaster: after a random step, or as soon afterwards as it is possible."""
        fate = random.Random(f"disaster {self.seed}")
        disaster, due = OPERATIONS[fate.choice(disasters.NAMES)], fate.randint(2, LONGEST - SHORTEST)
        # A separate choice, so that the other seeds keep their disaster.
        if self.copy or (disaster.name == "lose-cluster" and random.Random(f"copy {self.seed}").random() < 0.5):
            disaster = OPERATIONS[disasters.WITH_COPY]
            yield OPERATIONS[disasters.ADD_COPY]
        for number, operation in enumerate(chosen, 1):
            yield operation
            if number >= due and disaster.is_possible(team):
                break
        yield from (OPERATIONS[name] for name in ("wake", "remove-standby") if OPERATIONS[name].is_possible(team))
        yield disaster
        yield from chosen

    def _step(self, team: Team, operation: Operation) -> None:
        self.steps.append(operation.name)
        self.transcript.add(f"# {len(self.steps)}. {operation.name}")
        team.output = ""
        with rollback_stays(team):
            operation.run(team)
            check_step(team)

    def _save_logs(self, machine: LocalkubePlatform) -> None:
        """Copy the transcript, the objects, and the logs of the operator, the pods and PostgreSQL."""
        if self.logs is None:
            return
        shutil.rmtree(self.logs, ignore_errors=True)
        self.logs.mkdir(parents=True)
        (self.logs / "transcript.txt").write_text(f"{self.transcript.text(output=True)}\nFAILED: {self.failure}\n")
        (self.logs / "clusters.json").write_text(machine.api.stream(machine.resources))
        (self.logs / "pods.json").write_text(machine.api.stream(f"{machine.core}/pods"))
        for pattern in ("operator.log", "pods/*/.logs/*.log", "claims/**/pg_log/*"):
            for log in machine.home.glob(pattern):
                if log.is_file() and log.stat().st_size:
                    shutil.copy(log, self.logs / "_".join(log.relative_to(machine.home).parts))


def _create_from_spilo(team: Team, start: Start) -> None:
    """Copy the fixture into the first cluster. Its manifest is the usual one afterwards."""
    address = {"listen_addresses": team.machine.own_address}
    with running_spilo(start.version, old_locales=True, locale="C.utf8", settings=address) as spilo:
        rows(spilo, f"{CODES}; CREATE ROLE {ROLE} LOGIN; ALTER TABLE codes OWNER TO {ROLE}", DATABASE)
        variables = [{"name": name, "value": value} for name, value in clone_variables(spilo).items()]
        team.create(team.cluster, {**start.spec(), "numberOfInstances": 1, "env": variables})
        team.cluster.wait_settled()
    team.cluster.change(env=None)
    team.cluster.wait_settled()
    team.cluster.change(numberOfInstances=start.members)
    assert team.ask(MISSED_CODES) == 0, "an index of Spilo is out of order"


def shortest(steps: Sequence[str], fails: Callable[[Sequence[str]], bool]) -> list[str]:
    """Shorten a failing sequence until it passes without any one of its steps. The last step always stays.

    Drills take minutes, and most defects need few steps. So the shortest endings are tried first.
    """
    endings = (list(steps[-length:]) for length in (1, 2, 4, 8) if length < len(steps))
    kept = next(filter(fails, endings), list(steps))
    for position in reversed(range(len(kept) - 1)):
        if fails(shorter := kept[:position] + kept[position + 1 :]):
            kept = shorter
    return kept
