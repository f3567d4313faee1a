"""The webhook server and the registration of its certificate.

Invariant: every operator serves requests, but only the leader writes the Secret and the CA bundle in the
``ValidatingWebhookConfiguration``. Failures here are not fatal. With the chart's ``failurePolicy: Ignore``, objects are
then stored unchecked, and the operator reports their errors in a condition.
"""

from __future__ import annotations

import asyncio
import base64
import json
import logging
import ssl
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, NoReturn
from urllib.parse import urlsplit

from aiohttp.web_request import BaseRequest
from aiohttp.web_response import Response

from pgherd.admission.certificate import Certificate, make, stored, use
from pgherd.admission.review import Policy, answer
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.errors import NotFound, NotLeading, PgherdError
from pgherd.kube.client import Kube
from pgherd.kube.resources import SECRETS, VALIDATING_WEBHOOKS
from pgherd.lanes import COSTLY_BYTES, computed, metered
from pgherd.server.listener import Binding, listen, parse_binding

logger = logging.getLogger(__name__)

EVERYWHERE = Binding("", 9443)
"""All addresses of the pod, at the port that the chart's Service leads to."""
REFRESH_INTERVAL = 60.0
"""Seconds between checks of the certificate, which another process may renew."""
LARGEST = 8 * 1024 * 1024
"""Maximum request size in bytes. A request holds the old and the new object, of up to 3 MiB each."""
RETRY = 5.0
"""Seconds between retries while there is no certificate."""


@dataclass(frozen=True)
class WebhookSettings:
    """``name`` is the ``ValidatingWebhookConfiguration``. ``given``: a tool such as cert-manager owns the Secret."""

    name: str
    namespace: str
    secret: str
    given: bool = False
    binding: Binding = EVERYWHERE

    @classmethod
    def from_environment(cls, environment: Mapping[str, str], namespace: str) -> WebhookSettings:
        """Read the settings. Requires ``PGHERD_WEBHOOK``. Raises PgherdError for an invalid listen address."""
        name, secret = environment["PGHERD_WEBHOOK"], environment.get("PGHERD_WEBHOOK_SECRET", "")
        place = environment.get("PGHERD_WEBHOOK_LISTEN", "")
        binding = (parse_binding(place) if place else None) or EVERYWHERE
        return cls(name, namespace, secret or f"{name}-webhook", bool(secret), binding)


@dataclass
class Webhook:
    """``kube`` reads, ``writing`` is for the leader only; ``leads`` says whether this process is that."""

    settings: WebhookSettings
    kube: Kube
    writing: Kube
    leads: Callable[[], bool]
    configuration: Callable[[], OperatorConfiguration]
    controller_id: str
    _tls: ssl.SSLContext = field(default_factory=lambda: ssl.create_default_context(ssl.Purpose.CLIENT_AUTH))
    _used: Certificate | None = None

    async def run(self) -> NoReturn:
        """Serve until cancelled."""
        certified = asyncio.Event()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._follow(certified))
            await certified.wait()
            await listen(self.settings.binding, self.handle, tls=self._tls, what="webhook")
        raise AssertionError("both end only by cancellation")

    async def handle(self, request: BaseRequest) -> Response:
        """Handle one request. An internal error returns 500, so the failure policy applies."""
        try:
            body = await request.clone(client_max_size=LARGEST).read()
            today = datetime.now(UTC).date().isoformat()
            policy = Policy(self.configuration(), self.controller_id, today)
            with metered(costly=len(body) > 4 * COSTLY_BYTES):  # two versions, each with its managedFields
                content = await computed(lambda: json.dumps(answer(json.loads(body), policy)).encode())
        except (ValueError, KeyError, TypeError) as error:
            logger.warning("webhook: cannot parse a request: %s", type(error).__name__)
            return Response(status=400, text="expected an AdmissionReview with a request\n")
        except Exception:
            logger.exception("webhook: unexpected failure")
            return Response(status=500, text="unexpected failure; see the operator's log\n")
        return Response(body=content, content_type="application/json")

    async def _follow(self, certified: asyncio.Event) -> NoReturn:
        while True:
            if await self._refresh():
                certified.set()
            await asyncio.sleep(REFRESH_INTERVAL if certified.is_set() else RETRY)

    async def _refresh(self) -> bool:
        """Load and register the current certificate. Returns True if one is in use."""
        try:
            configuration = await self.kube.get(VALIDATING_WEBHOOKS.at("", self.settings.name))
            certificate = await self._certificate(configuration)
            if self.leads():
                await self._trust(configuration, certificate.authorities)
            if certificate != self._used:
                use(self._tls, certificate)
                self._used = certificate
        except NotLeading:
            pass  # the new leader will do it
        except PgherdError as error:
            logger.warning("webhook: %s; will retry", error)
        except Exception:
            logger.exception("webhook: unexpected failure; will retry")
        return self._used is not None

    async def _certificate(self, configuration: Mapping[str, Any]) -> Certificate:
        settings, hosts = self.settings, hosts_of(configuration)
        secret = await self.kube.find(SECRETS.at(settings.namespace, settings.secret))
        present = stored(secret) if secret is not None else None
        due = present is None or (not settings.given and present.is_due(hosts, datetime.now(UTC)))
        if due and self.leads() and not settings.given:
            made = await make(hosts, present)
            await self._trust(configuration, made.authorities)
            await self._keep(made, exists=secret is not None)
            return made
        if present is None:
            whose = "its external issuer must create it" if settings.given else "the leading operator creates it"
            raise NotFound(f"Secret {settings.namespace}/{settings.secret} has no certificate yet; {whose}")
        return present

    async def _keep(self, certificate: Certificate, *, exists: bool) -> None:
        manifest = certificate.manifest(self.settings.namespace, self.settings.secret)
        if exists:
            changes = {"metadata": {"annotations": manifest["metadata"]["annotations"]}}
            await self.writing.patch(SECRETS.of(manifest), changes | {"stringData": manifest["stringData"]})
        else:
            await self.writing.create(SECRETS, manifest)
        logger.info(
            "webhook: issued a new certificate for %s, to be renewed after %s",
            certificate.hosts,
            certificate.renew_after,
        )

    async def _trust(self, configuration: Mapping[str, Any], authorities: str) -> None:
        """Update the CA bundles that differ."""
        encoded = base64.b64encode(authorities.encode()).decode()
        changes = [
            {"op": "add", "path": f"/webhooks/{index}/clientConfig/caBundle", "value": encoded}
            for index, webhook in enumerate(configuration.get("webhooks") or ())
            if webhook["clientConfig"].get("caBundle") != encoded
        ]
        if changes:
            await self.writing.patch(VALIDATING_WEBHOOKS.at("", self.settings.name), changes)


def hosts_of(configuration: Mapping[str, Any]) -> list[str]:
    """The names under which the API server looks for the webhook."""
    hosts: dict[str, None] = {}
    for webhook in configuration.get("webhooks") or ():
        client = webhook["clientConfig"]
        service = client.get("service")
        host = f"{service['name']}.{service['namespace']}.svc" if service else urlsplit(client["url"]).hostname
        hosts[host or ""] = None
    return list(hosts)
