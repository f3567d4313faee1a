"""Reloads the operator's configuration whenever its object changes.

Invariant: :attr:`LiveConfiguration.current` is always a complete, valid configuration. An invalid one changes nothing.
Its errors go to the log, an event and, if the object has a status, the condition ``ConfigurationValid``.

Options in :data:`AT_START` keep their value until a restart, which is reported in the same places. Each edit
resyncs all clusters, even a rejected one: their statuses name the version that they have seen, only a plan shows which
are affected, and an empty plan takes milliseconds (benchmarks/plan.py). A standby operator also reloads, but writes no
events or status.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, NoReturn

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.configuration.checks import unusable_options
from pgherd.api.configuration.compat import option_warnings
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.options import all_options, value_of
from pgherd.controllers.configuration import ConfigurationSource, content_of, read_configuration
from pgherd.errors import Forbidden, ManifestError, NotFound, NotLeading, PgherdError
from pgherd.facts.objects.config_and_storage import ConfigMap
from pgherd.facts.objects.shared_objects import CustomObject, ObjectReference
from pgherd.facts.objects.view import View, fields
from pgherd.fields.seen_configuration import SeenConfiguration, configuration_version
from pgherd.kube.caches import STEADY
from pgherd.kube.client import Kube, Selection
from pgherd.kube.events import NORMAL, WARNING, Recorder
from pgherd.kube.informer import Informer, Timing
from pgherd.kube.store import Change, Store
from pgherd.planning.options import AT_START, differing
from pgjobs.values import format_time

logger = logging.getLogger(__name__)

RETRY = 10.0
"""Seconds until a status that could not be written is tried again."""


@dataclass(frozen=True)
class ConfigurationVerdict:
    """The validation result. ``message`` is empty if there are no errors or warnings."""

    valid: bool
    reason: Reason
    message: str = ""


def keeping(
    config: OperatorConfiguration, previous: OperatorConfiguration, paths: Sequence[str]
) -> OperatorConfiguration:
    """The configuration with the previous values of some options."""
    for path in paths:
        option, value = all_options()[path], value_of(previous, path)
        if option.section:
            section = getattr(config, option.section).model_copy(update={option.key: value})
            config = config.model_copy(update={option.section: section})
        else:
            config = config.model_copy(update={option.key: value})
    return config


class LiveConfiguration:
    """The ``current`` configuration, in effect ``since``. ``verdict`` and ``seen`` are about the stored object."""

    def __init__(self, source: ConfigurationSource, current: OperatorConfiguration) -> None:
        self.current = current
        self.since = datetime.now(UTC)
        self.verdict: ConfigurationVerdict | None = None
        self._ref = source.ref
        self._overrides = source.overrides
        self._store = Store(self._ref.resource, "") if self._ref is not None else None
        self.seen: SeenConfiguration | None = None if self._ref is not None else SeenConfiguration()
        self._pending_events: list[tuple[str, str, str]] = []
        self._logged: set[str] = set()
        self._news = asyncio.Event()

    def __call__(self) -> OperatorConfiguration:
        return self.current

    @property
    def refused(self) -> bool:
        """True if the stored object is invalid, so the last valid configuration is in effect."""
        return self.verdict is not None and not self.verdict.valid

    async def follow(self, kube: Kube, wake: Callable[[], object], timing: Timing = STEADY) -> NoReturn:
        """Apply changes until cancelled. Calls ``wake`` after each version of the object."""
        if self._ref is None or self._store is None:
            await asyncio.Event().wait()
            raise AssertionError("nothing sets it")
        selection = Selection(self._ref.namespace, fields=f"metadata.name={self._ref.name}")
        informer = Informer(kube, self._store, selection, lambda change: self._on_change(change, wake), timing)
        informer.consequence = "configuration changes take effect only when the operator restarts"
        await informer.run()

    async def tell(self, kube: Kube, recorder: Recorder) -> NoReturn:
        """Write events and the status as they change. Only the leader runs this."""
        self._news.set()
        while True:
            await self._news.wait()
            self._news.clear()
            self._record(recorder)
            try:
                await self._write_status(kube)
            except NotLeading:
                raise
            except (Forbidden, NotFound) as error:
                logger.info("the status of the configuration is not written: %s", error)
            except PgherdError as error:
                logger.warning("the status of the configuration is not written yet: %s", error)
                await asyncio.sleep(RETRY)
                self._news.set()

    def _on_change(self, change: Change, wake: Callable[[], object]) -> None:
        view = change.new
        if view is None and change.old is None:
            return
        if view is None:
            logger.warning("%s was deleted; the operator keeps its last configuration", self._ref)
            return
        metadata = view.metadata
        version = configuration_version(
            metadata.uid, metadata.generation, view.data if isinstance(view, ConfigMap) else {}
        )
        if self.seen is not None and version == self.seen.version:
            return
        try:
            config = read_configuration(view, self._overrides)
            previous = unusable_options(self.current)
            if new := [fault for fault in unusable_options(config) if fault not in previous]:
                raise ManifestError(str(self._ref), new)
        except ManifestError as error:
            self._refuse(error)
        else:
            self._take(config, content_of(view))
        self.seen = SeenConfiguration(change.resource.kind, metadata.namespace, metadata.name, version, self.refused)
        self._news.set()
        wake()

    def _refuse(self, error: ManifestError) -> None:
        faults = "; ".join(str(fault) for fault in error.faults)
        message = f"rejected, the last valid configuration stays in effect: {faults}"
        self.verdict = ConfigurationVerdict(False, Reason.INVALID, message)
        logger.error("%s: %s", self._ref, message)
        self._pending_events.append((WARNING, "ConfigurationInvalid", message))

    def _take(self, config: OperatorConfiguration, content: Mapping[str, Any]) -> None:
        later = [path for path in differing(self.current, config) if path in AT_START]
        config = keeping(config, self.current, later)
        changed = differing(self.current, config)
        self.current = config
        self.since = datetime.now(UTC)
        warnings = [str(warning) for warning in option_warnings(config, content)]
        warnings += [f"{path}: takes effect at the next start of the operator; restart it" for path in later]
        self.verdict = ConfigurationVerdict(True, Reason.WARNINGS if warnings else Reason.VALID, "; ".join(warnings))
        for warning in warnings:
            if warning not in self._logged:
                logger.warning("%s: %s", self._ref, warning)
        self._logged.update(warnings)
        if changed:
            message = f"options that changed: {', '.join(changed)}"
            logger.info("%s: %s; reconciling all clusters", self._ref, message)
            self._pending_events.append((NORMAL, "ConfigurationChanged", message))
        if later:
            message = f"restart the operator to apply {', '.join(later)}"
            self._pending_events.append((WARNING, "RestartNeeded", message))

    def _record(self, recorder: Recorder) -> None:
        view = self._view
        untold, self._pending_events = self._pending_events, []
        if view is None or self._ref is None:
            return
        resource, metadata = self._ref.resource, view.metadata
        about = ObjectReference(
            api_version=resource.api_version,
            kind=resource.kind,
            namespace=metadata.namespace,
            name=metadata.name,
            uid=metadata.uid,
        )
        for type_, reason, message in untold:
            recorder.record(about, type_, reason, message)

    async def _write_status(self, kube: Kube) -> None:
        view, verdict = self._view, self.verdict
        if not isinstance(view, CustomObject) or verdict is None or self._ref is None:
            return
        previous = fields(view.status)
        status = status_of(verdict, view, previous)
        if any(previous.get(key) != value for key, value in status.items()):
            await kube.patch(self._ref, {"status": status}, subresource="status")

    @property
    def _view(self) -> View | None:
        if self._ref is None or self._store is None:
            return None
        return self._store.get(self._ref.namespace, self._ref.name)


def status_of(verdict: ConfigurationVerdict, view: View, previous: Mapping[str, Any]) -> dict[str, Any]:
    """``status`` of an OperatorConfiguration: the one condition; the time is that of the last change of its status."""
    kind, word = str(ConditionType.CONFIGURATION_VALID), str(verdict.valid)
    conditions = previous.get("conditions") or ()
    before: Mapping[str, Any] = next((condition for condition in conditions if condition.get("type") == kind), {})
    since = before.get("lastTransitionTime") if before.get("status") == word else None
    condition = {
        "type": kind,
        "status": word,
        "reason": str(verdict.reason),
        "message": verdict.message,
        "lastTransitionTime": since or format_time(datetime.now(UTC)),
        "observedGeneration": view.metadata.generation,
    }
    return {"observedGeneration": view.metadata.generation, "conditions": [condition]}
