"""Requests a personal database login from the operator."""

from __future__ import annotations

import asyncio
import base64
import secrets
from dataclasses import dataclass

from pgherd.certificates import make_request
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.databases.verifiers import SCRAM
from pgherd.facts.key import Key
from pgherd.facts.objects.logins import SIGNER, SUBJECT, LoginRequest, login_role
from pgherd.facts.secret import Secret
from pgherd.kube.client import Kube
from pgherd.kube.resources import LOGIN_REQUESTS
from pgherd.postgres.passwords import draw_password, make_verifier

POLL_INTERVAL = 0.3
WITHIN = 60.0
"""Seconds for the operator to answer."""


@dataclass(frozen=True)
class GivenLogin:
    """A granted login. ``message`` states its expiry and the reason for its privileges."""

    role: str
    password: Secret
    message: str


async def ask(kube: Kube, cluster: Key, within: float = WITHIN) -> GivenLogin:
    """Generate a password, send only its verifier, and wait for the operator's answer.

    Raises PgherdError if the request is denied or times out.
    """
    password = draw_password()
    verifier = await make_verifier("", password, SCRAM)
    pem = await make_request(SUBJECT.format(cluster=cluster, verifier=verifier.reveal()))
    request = {
        "apiVersion": LOGIN_REQUESTS.api_version,
        "kind": LOGIN_REQUESTS.kind,
        "metadata": {"name": f"pgherd-login-{secrets.token_hex(6)}"},
        "spec": {
            "request": base64.b64encode(pem.encode()).decode(),
            "signerName": SIGNER,
            "usages": ["client auth"],
            "expirationSeconds": 3600,
        },
    }
    try:
        made = await kube.create(LOGIN_REQUESTS, request)
        answered = await _answer(kube, made, within)
    except Forbidden as refusal:
        fix = "ask for permission to create and get certificatesigningrequests, and to create postgresqls/login"
        raise PgherdError(f"{refusal}. To fix: {fix}") from None
    verdict = next(iter(answered.status.conditions))
    if verdict.type != "Approved":
        raise PgherdError(f"no login for {answered.spec.username}: {verdict.message}")
    return GivenLogin(login_role(answered.spec.username), password, verdict.message)


async def _answer(kube: Kube, request: LoginRequest, within: float) -> LoginRequest:
    ref = LOGIN_REQUESTS.at("", request.metadata.name)
    for _ in range(max(1, int(within / POLL_INTERVAL))):
        present = await kube.get(ref)
        if present.is_answered:
            return present
        await asyncio.sleep(POLL_INTERVAL)
    raise PgherdError(f"no operator has answered {ref} within {within:.0f} s. To fix: pgherd doctor")
