"""The operator process. All components are built here and passed on explicitly.

A standby keeps its caches warm and waits for the Lease. The leader works until it is stopped or its leadership becomes
uncertain. It then exits and is restarted as a standby.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import signal
import sys
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from pgherd import lanes
from pgherd.act.clients import Clients
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.startup import DefinitionWait, log_form
from pgherd.api.crd import crds
from pgherd.controllers import registration, spread
from pgherd.controllers.configuration import ConfigurationSource, load_configuration
from pgherd.controllers.dead_leaders import DeadLeaders
from pgherd.controllers.forecasts import Forecasts
from pgherd.controllers.historian import Historian
from pgherd.controllers.live_configuration import LiveConfiguration
from pgherd.controllers.postgresql import Controller
from pgherd.controllers.report import Reporter
from pgherd.controllers.rollout import Rollout
from pgherd.controllers.silent_nodes import SilentNodes
from pgherd.controllers.tenants.report import TenantReporter
from pgherd.controllers.tenants.rounds import TenantRounds
from pgherd.controllers.write_pauses import WritePauses
from pgherd.facts.key import Key
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.secret import Secret
from pgherd.kube.budget import Budget
from pgherd.kube.caches import Caches, Scope
from pgherd.kube.client import Kube, Selection, connect
from pgherd.kube.election import Election, LeaseSettings, lease_name
from pgherd.kube.events import Recorder
from pgherd.kube.queue import Priority, Queue, work
from pgherd.kube.resources import CHILDREN, LOGIN_REQUESTS, NETWORK_POLICIES, NODES, OPTIONAL, POSTGRESQLS
from pgherd.observe.databases import Databases
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.observer import Observer
from pgherd.observe.surroundings import Surroundings
from pgherd.observe.teams import TeamsReader
from pgherd.observe.tenants import TenantReader
from pgherd.planning.passes import session
from pgherd.server.assembly import Served
from pgherd.server.health import SILENCE
from pgherd.server.listener import Binding, parse_binding, usual_binding
from pgherd.server.zalando_api.configuration import API_TOKEN, Start

logger = logging.getLogger(__name__)

WAITING_PER_WORKER = 8
"""Passes in flight per worker.

Only ``workers`` passes start at once, but one that waits for a slow server frees its place.
"""

PASS_SLOT = 1.0
"""Seconds after which a pass frees its place. Clusters whose pods do not answer delay the others by this much."""

LAST_EVENTS = 5.0
"""Seconds that an orderly stop waits for events that are not written yet."""


@dataclass(frozen=True)
class Options:
    """How this process was started. ``environment`` is the Zalando operator's (spec api 3.9).

    ``qps`` and ``burst`` limit the requests to the API server (spec api 3.8, with higher defaults). ``listen`` is
    where probes and metrics are served, see :func:`parse_binding`; empty leaves that to :func:`usual_binding`.
    ``silence``: seconds without a sign of life from the API server after which ``/healthz`` fails.
    ``flags``: names of the Zalando operator's switches that are on (:mod:`pgherd.api.configuration.startup`).
    """

    kubeconfig: str | None = None
    context: str | None = None
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    qps: float = 50.0
    burst: int = 100
    listen: str = ""
    silence: float = SILENCE
    flags: frozenset[str] = frozenset()


async def run(options: Options) -> None:
    """Run until SIGTERM or SIGINT; raises NotLeading when leadership is lost, ManifestError for a bad configuration.

    Raises PgherdError at once for a ``listen`` that cannot be read.
    """
    for place in (options.listen, options.environment.get("PGHERD_WEBHOOK_LISTEN")):
        if place:
            parse_binding(place)
    sys.setswitchinterval(lanes.SWITCH_INTERVAL)
    kube = await connect(options.kubeconfig, options.context, budget=Budget(options.qps, options.burst))
    try:
        with _CancelledBySignals():
            await _operate(kube, options)
    except asyncio.CancelledError:
        logger.info("stopped")
    finally:
        await kube.close()


async def _operate(kube: Kube, options: Options) -> None:
    environment = options.environment
    namespace = environment.get("OPERATOR_NAMESPACE") or kube.namespace
    patience = DefinitionWait.from_environment(environment)
    source = ConfigurationSource.from_environment(environment, namespace, options.flags)
    config = await load_configuration(kube, source)
    definitions = crds(config.crd_categories)
    if config.enable_crd_registration:
        await registration.register(kube, definitions, patience)
    controller_id = environment.get("CONTROLLER_ID", "")
    election = Election(kube, LeaseSettings(namespace, lease_name(controller_id)))
    followed = (POSTGRESQLS, *CHILDREN, *OPTIONAL, NETWORK_POLICIES, NODES, LOGIN_REQUESTS)
    caches = Caches(config.kubernetes.cluster_name_label, followed)
    async with session() as http:
        writing = kube.guarded(election.guard, caches)
        recorder = Recorder(writing, election.settings.identity)
        named = NamedObjectsReader(kube, namespace, in_pod=kube.connection.credentials.in_pod, caches=caches)
        teams = TeamsReader(kube, http, namespace)
        observer = Observer(caches, http, Surroundings(kube), named, kube.learned, teams=teams)
        is_managed = owned_by(controller_id)
        live = LiveConfiguration(source, config)
        controller = replace(
            assemble(observer, Clients(writing, http), recorder, config, is_managed),
            configuration=live,
            seen_configuration=lambda: live.seen,
        )
        scope = Scope(_namespaces(environment, config, namespace), children_label=caches.label)
        served = Served(kube, controller, live, election, _start(options, source, patience))
        async with asyncio.TaskGroup() as group:
            following = (
                group.create_task(caches.run(kube, controller.on_change, scope)),
                group.create_task(live.follow(kube, controller.resync_all)),
                group.create_task(served.run(_binding(kube, options, config), options.silence)),
                group.create_task(_admit(kube, election, live, environment)),
                group.create_task(_follow_nodes(controller, election, environment)),
            )
            writes = bool(config.enable_crd_registration)
            following_definitions = partial(
                registration.follow, kube, definitions, patience, controller.resync_all, writes=writes
            )
            await election.run(lambda: _lead(controller, recorder, live, following_definitions))
            for task in following:
                task.cancel()


async def _follow_nodes(controller: Controller, election: Election, environment: Mapping[str, str]) -> None:
    """React to nodes that fall silent or return. A standby only observes them."""
    caches, kube = controller.observer.caches, controller.clients.kube

    def leads() -> bool:
        return election.guard.holds

    async with asyncio.TaskGroup() as group:
        group.create_task(SilentNodes(caches, kube, controller.reporter, controller.is_managed, leads).run())
        if selector := environment.get(spread.VARIABLE):
            own = Selection(election.settings.namespace, selector)
            group.create_task(spread.Spread(caches, kube, own, leads).run())


async def _admit(kube: Kube, election: Election, live: LiveConfiguration, environment: Mapping[str, str]) -> None:
    """Serve the validating webhook if it is enabled. The import is lazy to save memory."""
    if environment.get("PGHERD_WEBHOOK"):
        from pgherd.admission.webhook import Webhook, WebhookSettings

        settings = WebhookSettings.from_environment(environment, election.settings.namespace)
        writing, controller_id = kube.guarded(election.guard), environment.get("CONTROLLER_ID", "")
        await Webhook(settings, kube, writing, lambda: election.guard.holds, live, controller_id).run()


def _binding(kube: Kube, options: Options, config: OperatorConfiguration) -> Binding | None:
    if options.listen:
        return parse_binding(options.listen)
    return usual_binding(config.logging_rest_api.api_port, in_pod=kube.connection.credentials.in_pod)


def _start(options: Options, source: ConfigurationSource, patience: DefinitionWait) -> Start:
    return Start(
        namespace=source.namespace,
        config_map=source.config_map,
        flags=options.flags,
        crd_wait=(patience.timeout, patience.interval),
        json_logging=log_form(options.environment) is True,
        qps=options.qps,
        burst=options.burst,
        token=Secret(options.environment.get(API_TOKEN, "")),
    )


def assemble(
    observer: Observer,
    clients: Clients,
    recorder: Recorder,
    config: OperatorConfiguration,
    is_managed: Callable[[PostgresqlResource], bool],
    queue: Queue[Key] | None = None,
) -> Controller:
    """Build the controller and its components."""
    keys = Queue[Key]() if queue is None else queue  # an empty one is false
    reporter = Reporter(clients.kube, recorder)
    forecasts = Forecasts(lambda key: keys.add(key, Priority.RESYNC))
    return Controller(
        observer=observer,
        clients=clients,
        databases=Databases(access=config.debug.enable_database_access is not False),
        reporter=reporter,
        historian=Historian(clients.kube, observer.caches, WritePauses(observer.caches), forecasts),
        queue=keys,
        configuration=lambda: config,
        is_managed=is_managed,
        rollout=Rollout(clients.kube, observer.caches, keys, is_managed),
        dead_leaders=DeadLeaders(observer.caches, clients.kube, reporter, is_managed),
        tenants=TenantRounds(
            clients,
            TenantReader(observer.caches, clients.kube, observer.named),
            TenantReporter(clients.kube, observer.caches, recorder),
            is_managed,
            request_pass=keys.add,
        ),
    )


async def _lead(
    controller: Controller,
    recorder: Recorder,
    live: LiveConfiguration,
    following_definitions: Callable[[], Coroutine[Any, Any, None]],
) -> None:
    controller.queue.reset_waits()  # the time as a standby was no wait for a worker
    await controller.observer.caches.synced()
    logger.info("%d clusters", len(controller.observer.caches.clusters()))
    # Exempt long-lived objects from garbage collection. Each full collection would otherwise take 0.1 s.
    gc.freeze()
    try:
        async with asyncio.TaskGroup() as group:
            group.create_task(controller.dead_leaders.run())
            group.create_task(controller.surveys.run())
            group.create_task(controller.tenants.run())
            group.create_task(controller.roll_call.run(partial(controller.queue.add, priority=Priority.RESYNC)))
            group.create_task(lanes.watch())
            group.create_task(recorder.run())
            group.create_task(live.tell(controller.clients.kube, recorder))
            group.create_task(_resync(controller))
            group.create_task(following_definitions())
            group.create_task(controller.observer.named.follow(controller.resync_all))
            if controller.observer.teams is not None:
                group.create_task(controller.observer.teams.follow(controller.configuration, controller.resync_all))
            workers = live.current.workers
            passes = workers * WAITING_PER_WORKER
            group.create_task(work(controller.queue, controller.reconcile, passes, workers, PASS_SLOT))
    finally:
        with suppress(TimeoutError):
            async with asyncio.timeout(LAST_EVENTS):
                await recorder.flush()


async def _resync(controller: Controller) -> None:
    """Resync periodically, to catch changes that cause no event. A new period applies after the current one."""
    while True:
        await asyncio.sleep(controller.configuration().resync_period.total_seconds())
        controller.resync_all()


def owned_by(controller_id: str) -> _Ownership:
    """Return a predicate for this controller ID's resources. Absent equals empty (spec lifecycle 1.5)."""
    return _Ownership(controller_id)


@dataclass(frozen=True)
class _Ownership:
    controller_id: str

    def __call__(self, resource: PostgresqlResource) -> bool:
        return resource.controller_id == self.controller_id


def _namespaces(environment: Mapping[str, str], config: OperatorConfiguration, own: str) -> tuple[str, ...]:
    """Empty means all. Several may be given, separated by commas."""
    watched = environment.get("WATCHED_NAMESPACE") or config.kubernetes.watched_namespace or own
    return () if watched == "*" else tuple(name.strip() for name in watched.split(",") if name.strip())


class _CancelledBySignals:
    """SIGTERM and SIGINT cancel the current task while the block runs.

    A second SIGTERM changes nothing, so that the Lease is given back; a second SIGINT does not wait for that.
    """

    def __enter__(self) -> None:
        task = asyncio.current_task()
        if task is not None:
            loop = asyncio.get_running_loop()
            loop.add_signal_handler(signal.SIGTERM, lambda: task.cancelling() or task.cancel())
            loop.add_signal_handler(signal.SIGINT, task.cancel)

    def __exit__(self, *_: object) -> None:
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.remove_signal_handler(number)
