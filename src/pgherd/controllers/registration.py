"""Creates or updates the CRDs at startup and waits until they are served (spec lifecycle 1.4).

A namespaced operator may lack the permission. That is only logged, because a missing CRD shows at the first list.

A CRD from a newer release (:data:`RELEASE`) is left alone. Otherwise an older pod, during an update or after a
rollback, would remove fields that stored objects use.

Another program may overwrite a CRD, for example with the Zalando version. The API server then drops pgherd's fields and
all conditions. So the leader compares the content every :data:`FOLLOWED` seconds and restores it. If this keeps
happening it backs off, because each restore triggers a resync.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from pgherd import __version__
from pgherd.api.configuration.startup import DefinitionWait
from pgherd.api.release import with_release
from pgherd.errors import Forbidden, KubernetesError, PgherdError
from pgherd.facts.objects import fingerprint
from pgherd.facts.objects.shared_objects import CustomResourceDefinition
from pgherd.kube.adoption import adopt
from pgherd.kube.client import Kube
from pgherd.kube.resources import CUSTOM_RESOURCE_DEFINITIONS
from pgjobs.keys import APPLIED, RELEASE

logger = logging.getLogger(__name__)

FOLLOWED, RAREST = 60.0, 3600.0


async def register(
    kube: Kube,
    definitions: Iterable[Mapping[str, Any]],
    patience: DefinitionWait = DefinitionWait(),  # noqa: B008 - frozen
) -> None:
    """Apply those that differ from ours, then wait until all are served. Nothing is written when nothing differs."""
    for definition in definitions:
        try:
            await _register(kube, definition, patience)
        except Forbidden as error:
            logger.warning(
                "%s; the CRD is left unchanged. To fix: have an administrator run pgherd crd | kubectl apply "
                "--server-side -f - after each update, or grant the permission; enable_crd_registration: false "
                "silences this",
                error,
            )


async def _register(
    kube: Kube, definition: Mapping[str, Any], patience: DefinitionWait, *, level: int = logging.INFO
) -> bool:
    """Bring one definition up to date. True if another program had overwritten it.

    ``level``: at which a newer definition is logged.
    """
    manifest = with_release(definition)
    ref = CUSTOM_RESOURCE_DEFINITIONS.of(manifest)
    current = await kube.find(ref)
    there = current.metadata.annotations if current is not None else {}
    overwritten = False
    differs = there.get(APPLIED) != fingerprint.intent(manifest)
    if _numbers(there.get(RELEASE, "")) > _numbers(__version__):
        logger.log(level, "%s: belongs to pgherd %s, which is newer than this one; left unchanged", ref, there[RELEASE])
    elif current is not None and current.metadata.adoptable:
        # The previous operator overwrites the spec at each of its starts, around our annotations.
        await adopt(kube, manifest)
        await kube.apply(CUSTOM_RESOURCE_DEFINITIONS, manifest)
    elif differs or await _is_overwritten(kube, manifest):
        overwritten = current is not None and not differs
        if current is not None and overwritten:
            logger.warning("%s: %s; restored", ref, _overwritten(current))
        await kube.apply(CUSTOM_RESOURCE_DEFINITIONS, manifest)
    await _established(kube, ref.name, patience)
    return overwritten


async def _is_overwritten(kube: Kube, manifest: Mapping[str, Any]) -> bool:
    """True if the definition exists and lacks something of ours, or has another schema."""
    found = await kube.find(CUSTOM_RESOURCE_DEFINITIONS.whole().of(manifest))
    return found is not None and not _has(found["spec"], manifest["spec"])


def _has(found: Any, desired: Any) -> bool:
    """True if ``found`` is ``desired`` with defaults of the server. Schemas have no defaults."""
    if isinstance(desired, Mapping):
        return isinstance(found, Mapping) and all(
            found.get(key) == value if key == "schema" else _has(found.get(key), value)
            for key, value in desired.items()
        )
    if isinstance(desired, list | tuple):
        return isinstance(found, list) and len(found) == len(desired) and all(map(_has, found, desired))
    return bool(found == desired)


def _overwritten(definition: CustomResourceDefinition) -> str:
    programs = ", ".join(definition.metadata.updated_by) or "another program"
    return f"overwritten by {programs}, so the API server drops fields that only pgherd has"


async def follow(
    kube: Kube,
    definitions: Sequence[Mapping[str, Any]],
    patience: DefinitionWait,
    on_restored: Callable[[], None],
    *,
    writes: bool,
) -> None:
    """Restore definitions that another program overwrites; only report them if ``writes`` is false.

    ``on_restored`` is called after a restoration: each cluster lacks its conditions then. Returns when the operator may
    read none of them.
    """
    reported: set[str] = set()
    pause, permitted = FOLLOWED, list(definitions)
    while permitted:
        await asyncio.sleep(pause)
        restored = False
        for definition in tuple(permitted):
            try:
                if not writes:
                    await _report(kube, definition, reported)
                elif await _register(kube, definition, patience, level=logging.DEBUG):
                    restored = True
                    on_restored()
            except Forbidden as error:
                logger.info("%s; this CRD is not monitored", error)
                permitted.remove(definition)
            except PgherdError as error:
                logger.warning("%s", error)
        pause = next_pause(pause, restored=restored)


def next_pause(pause: float, *, restored: bool) -> float:
    """Return the seconds until the next comparison. The interval doubles after each restore."""
    return min(2 * pause, RAREST) if restored else FOLLOWED


async def _report(kube: Kube, definition: Mapping[str, Any], reported: set[str]) -> None:
    """Log once that a definition is not ours."""
    ref = CUSTOM_RESOURCE_DEFINITIONS.of(definition)
    if not await _is_overwritten(kube, definition):
        reported.discard(ref.name)
    elif ref.name not in reported:
        reported.add(ref.name)
        current = await kube.get(ref)
        fix = "To fix: pgherd crd | kubectl apply --server-side --force-conflicts -f -"
        logger.warning("%s: %s. %s", ref, _overwritten(current), fix)


def _numbers(version: str) -> tuple[int, ...]:
    """Parse ``1.2.3`` for comparison. An invalid version sorts first."""
    match = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
    return tuple(int(part) for part in match.groups()) if match else ()


async def _established(kube: Kube, name: str, patience: DefinitionWait) -> None:
    ref = CUSTOM_RESOURCE_DEFINITIONS.at("", name)
    try:
        async with asyncio.timeout(patience.timeout):
            while not _is_served(await kube.get(ref)):  # noqa: ASYNC110 - the server is polled
                await asyncio.sleep(patience.interval)
    except TimeoutError:
        raise PgherdError(f"{ref}: not served after {patience.timeout:g} s; kubectl describe tells why") from None


def _is_served(definition: CustomResourceDefinition) -> bool:
    conditions = {condition.type: condition for condition in definition.status.conditions}
    refused = conditions.get("NamesAccepted")
    if refused is not None and refused.status == "False":
        raise KubernetesError(f"CustomResourceDefinition {definition.metadata.name}: {refused.message}")
    established = conditions.get("Established")
    return established is not None and established.status == "True"
