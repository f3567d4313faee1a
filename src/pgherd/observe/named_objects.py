"""Reads and caches the objects that the configuration and the manifests refer to by name.

Most lack our labels, so the informers do not have them. An existing object is cached for :data:`CACHE_TTL` seconds, so
a resync reads shared objects once. A missing one is fetched every time. An unhealthy cluster's objects are invalidated
(:meth:`NamedObjectsReader.doubt`), because its certificate may have been replaced.

The leader polls the configuration's objects, backup keys and passwords every :data:`FOLLOWED` seconds and resyncs on a
change (:meth:`NamedObjectsReader.follow`).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NoReturn, TypeVar

from pgarchive.codec.key_variables import key_digest
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.manifest.server import Tls
from pgherd.api.manifest.user_options import PasswordSource
from pgherd.api.types import namespaced
from pgherd.desired.databases.infrastructure_roles import RoleSource, infrastructure_roles, role_definitions
from pgherd.desired.pods.references import Reference
from pgherd.errors import Fault, Forbidden, PgherdError
from pgherd.facts.certificates import ServerIdentity
from pgherd.facts.key import Key
from pgherd.facts.named_objects import NamedObjects
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown
from pgherd.fields.paths import path_of
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube
from pgherd.kube.resources import CONFIG_MAPS, PRIORITY_CLASSES, SECRETS, Ref, Resource
from pgherd.observe.certificate_trial import TlsFile, tls_fault
from pgherd.observe.server_identity import expiry, identity

CACHE_TTL = 300.0
FOLLOWED = 30.0
AT_MOST = 10.0
"""Maximum polling rate in requests per second. With more objects, the interval grows."""
EVICTED_AFTER = 2 * 3600.0
"""Seconds after which an unused object is no longer polled."""

CERTIFICATE, NEEDED = "certificate", "needed"
"""Parts of objects that a manifest names."""
OF_CLUSTERS = (CERTIFICATE, NEEDED)

_REFERENCED: Mapping[str, Resource[Any]] = {
    resource.kind: resource for resource in (SECRETS, CONFIG_MAPS, PRIORITY_CLASSES)
}

logger = logging.getLogger(__name__)

T = TypeVar("T")
R = TypeVar("R")


@dataclass
class _CachedPart:
    """``part`` of an object as it was at ``since``, None for a missing one; ``used``: when a pass needed it last."""

    part: Callable[[Any], Any] = field(repr=False)
    value: Any = field(repr=False)
    since: float
    used: float = 0.0


def _keys_of(found: Any) -> frozenset[str]:
    """Return the keys of a Secret or ConfigMap. A PriorityClass has none."""
    return frozenset((*getattr(found, "data", ()), *getattr(found, "binary_data", ())))


class NamedObjectsReader:
    """Reads named objects.

    Unqualified names resolve in the operator's ``namespace``. ``in_pod`` is True if the operator runs there, which
    previews assume. ``caches`` provide the clusters' Secrets.
    """

    def __init__(self, kube: Kube, namespace: str, *, in_pod: bool = True, caches: Caches | None = None) -> None:
        self._in_pod = in_pod
        self._caches = caches
        self._kube = kube
        self._namespace = namespace
        self._seen: dict[tuple[Ref[Any], str], _CachedPart] = {}

    async def read(self, namespace: str, config: OperatorConfiguration, *, backup: bool) -> NamedObjects:
        """Read the configured objects for a cluster in ``namespace``. ``backup`` is True if it has a backup job."""
        job = config.logical_backup.logical_backup_cronjob_environment_secret if backup else ""
        roles = infrastructure_roles(config, await self._role_sources(config))
        return NamedObjects(
            operator_namespace=self._namespace if self._in_pod else "",
            pod_configmap=await self._pod_configmap(namespace, config.kubernetes.pod_environment_configmap),
            pod_secret_keys=await self._keys(namespace, config.kubernetes.pod_environment_secret),
            backup_secret_keys=await self._keys(namespace, job),
            infrastructure_roles=roles.roles,
            complaints=roles.complaints,
            roles_unread=roles.unread,
        )

    async def missing(self, cluster: Key, references: Iterable[Reference]) -> Fault | None:
        """Return the first object that the pods cannot start without and that does not exist.

        An object that may not be read counts as existing.
        """
        for reference in references:
            keys = await self._needed(cluster.namespace, reference)
            if keys is not None and not keys >= {*reference.keys}:
                self._seen.pop((self._ref(cluster.namespace, reference), NEEDED), None)
                keys = await self._needed(cluster.namespace, reference)
            name = f"the {reference.kind} {reference.name}"
            if keys is None:
                problem = f"names {name}, which does not exist; no pod starts without it"
                return Fault(reference.field, problem, "create it, or change the field")
            if lacking := sorted({*reference.keys} - keys):
                problem = f"names the key {lacking[0]} of {name}, which has no such key; no pod starts without it"
                return Fault(reference.field, problem, "add the key, or change the field")
        return None

    async def _needed(self, namespace: str, reference: Reference) -> frozenset[str] | None:
        """The keys of an object, None if it does not exist. No key is missing in an object that may not be read."""
        ref = self._ref(namespace, reference)
        keys = await self._known(ref, _keys_of, NEEDED)
        return frozenset(reference.keys) if isinstance(keys, Unknown) else keys

    def _ref(self, namespace: str, reference: Reference) -> Ref[Any]:
        resource = _REFERENCED[reference.kind]
        return resource.at(namespace if resource.namespaced else "", reference.name)

    async def certificate(self, cluster: Key, tls: Tls | None) -> ServerIdentity | Fault | None:
        """Return the identity expected from pods that use the manifest's certificate."""
        if tls is None or not tls.secret_name or not tls.ca_file:
            return None
        certificates = await self._certificate(cluster.namespace, tls.secret_name)
        authorities = (
            await self._certificate(cluster.namespace, tls.ca_secret_name) if tls.ca_secret_name else certificates
        )
        if not isinstance(certificates, Mapping) or not isinstance(authorities, Mapping):
            return None
        return await asyncio.to_thread(identity, cluster.name, tls, certificates, authorities)

    async def tls_fault(self, cluster: Key, files: Sequence[TlsFile]) -> Fault | None:
        """Return why no server would start with these files. A Secret that may not be read counts as sound."""
        read = {file: await self._certificate(cluster.namespace, file.secret) for file in files}
        secrets = {file: data for file, data in read.items() if isinstance(data, Mapping)}
        fault = await asyncio.to_thread(tls_fault, secrets) if secrets else None
        for file in files if fault else ():  # the next pass must see a correction
            self._seen.pop((SECRETS.at(cluster.namespace, file.secret), CERTIFICATE), None)
        return fault

    async def certificate_ends(self, cluster: Key, tls: Tls | None) -> float | None:
        """Return the earliest expiry of the manifest's certificate and its CAs."""
        if tls is None or not tls.secret_name:
            return None
        certificates = await self._certificate(cluster.namespace, tls.secret_name)
        authorities = await self._certificate(cluster.namespace, tls.ca_secret_name or tls.secret_name)
        if not isinstance(certificates, Mapping):
            return None
        return await asyncio.to_thread(
            expiry, tls, certificates, authorities if isinstance(authorities, Mapping) else {}
        )

    async def _certificate(self, namespace: str, name: str) -> Mapping[str, Secret] | Unknown | None:
        return await self._known(SECRETS.at(namespace, name), lambda found: found.data, CERTIFICATE)

    async def _pod_configmap(self, namespace: str, name: str) -> Mapping[str, str] | Unknown | None:
        """Search the named or the operator's namespace first, then the cluster's."""
        if not name:
            return None
        data = await self._data(*namespaced(name, self._namespace))
        return data if data is not None else await self._data(namespace, namespaced(name, "")[1])

    async def _role_sources(self, config: OperatorConfiguration) -> Mapping[str, RoleSource]:
        return {
            definition.secretname: await self._role_source(definition.secretname)
            for definition in role_definitions(config)
        }

    async def _role_source(self, name: str) -> RoleSource:
        """If no namespace is named, search the operator's and then ``default``."""
        try:
            places = dict.fromkeys(namespaced(name, fallback) for fallback in (self._namespace, "default"))
        except ValueError:
            return RoleSource(None)
        for place in places:
            secret = await self._values(*place)
            if isinstance(secret, Unknown):
                return RoleSource(None, unread=secret.reason)
            if secret is not None:
                described = await self._data(*place)
                if isinstance(described, Unknown):
                    return RoleSource(None, unread=described.reason)
                return RoleSource(secret, described)
        return RoleSource(None)

    async def _data(self, namespace: str, name: str) -> Mapping[str, str] | Unknown | None:
        return await self._known(CONFIG_MAPS.at(namespace, name), lambda found: found.data)

    async def _values(self, namespace: str, name: str) -> Mapping[str, Secret] | Unknown | None:
        return await self._known(SECRETS.at(namespace, name), lambda found: found.data)

    async def _keys(self, namespace: str, name: str) -> tuple[str, ...] | Unknown | None:
        """Return a Secret's keys without retaining its values."""
        if not name:
            return None
        return await self._known(SECRETS.at(namespace, name), lambda found: tuple(sorted(found.data)), "keys")

    async def digest_of_key(self, namespace: str, name: str, key: str) -> str | Unknown | None:
        """Return the digest of an encryption key in a Secret, without retaining its value."""

        def digest(found: Any) -> str:
            return key_digest(found.data[key].reveal()) if key in found.data else ""

        return await self._known(SECRETS.at(namespace, name), digest, f"digest of {key}")

    async def password(self, namespace: str, role: str, source: PasswordSource) -> Secret | Fault:
        """Return the password in the user's own Secret. It is always polled: no watch knows which cluster needs it."""
        ref = SECRETS.at(namespace, source.name)
        password = await self._polled(ref, lambda found: found.data.get(source.key) or None, f"value of {source.key}")
        path = path_of(("spec", "userOptions", role, "passwordFrom"))
        key = f"the key {source.key} of Secret {source.name}"
        if isinstance(password, Unknown):
            return Fault(path, f"{key} cannot be read", f"allow it ({password.reason})")
        if password is None:
            return Fault(path, f"{key} is missing or empty", "store the password there, or change the field")
        if {"\0", "\N{REPLACEMENT CHARACTER}"} & set(password.reveal()):
            return Fault(path, f"{key} is not text", "store the password as UTF-8, without a NUL byte")
        return password

    async def _known(self, ref: Ref[T], part: Callable[[T], R], name: str = "data") -> R | Unknown | None:
        """A part of an object, Unknown when it may not be read; ``name`` tells the parts of one object apart."""
        if self._caches is not None and ref.resource is SECRETS:
            cached: Any = self._caches.get(SECRETS, ref.namespace, ref.name)
            if cached is not None:
                return part(cached)
        return await self._polled(ref, part, name)

    async def _polled(self, ref: Ref[T], part: Callable[[T], R], name: str) -> R | Unknown | None:
        now = asyncio.get_running_loop().time()
        entry = self._seen.get((ref, name))
        if entry is None or entry.value is None or entry.since + CACHE_TTL <= now:
            value = await self._read(ref, part)
            if isinstance(value, Unknown):
                self._seen.pop((ref, name), None)
                return value
            entry = self._seen[ref, name] = _CachedPart(part, value, since=now)
        entry.used = now
        answer: R | None = entry.value
        return answer

    async def _read(self, ref: Ref[T], part: Callable[[T], R]) -> R | Unknown | None:
        try:
            view = await self._kube.find(ref)
        except Forbidden as refusal:
            return Unknown(str(refusal))
        return None if view is None else part(view)

    def doubt(self, cluster: Key) -> None:
        """Invalidate the objects that this cluster's pods need, because it is unhealthy or deleted."""
        for ref, name in list(self._seen):
            if name in OF_CLUSTERS and ref.namespace == cluster.namespace:
                del self._seen[ref, name]

    async def changed(self) -> bool:
        """Ask again for everything that the configuration names and some cluster needed; True if anything differs."""
        now = asyncio.get_running_loop().time()
        differs = False
        for place, entry in list(self._seen.items()):
            if entry.used + EVICTED_AFTER <= now:
                self._seen.pop(place, None)
                continue
            if place[1] in OF_CLUSTERS:
                continue
            value = await self._read(place[0], entry.part)
            if not isinstance(value, Unknown):
                differs = differs or value != entry.value
                entry.value, entry.since = value, now
        return differs

    async def follow(self, on_change: Callable[[], None]) -> NoReturn:
        """Ask every :data:`FOLLOWED` seconds, forever, and call ``on_change`` after a difference."""
        while True:
            await asyncio.sleep(max(FOLLOWED, len(self._seen) / AT_MOST))
            try:
                if await self.changed():
                    logger.info("an object that the configuration names has changed: every cluster is reconciled")
                    on_change()
            except PgherdError as error:
                logger.warning("cannot read the objects that the configuration refers to: %s", error)
