"""Mapping of API server error responses to the exceptions of :mod:`pgherd.errors`.

The message of a ``Status`` is written for humans and is kept. A proxy or ingress in front of the server can return any
body, which is truncated.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

import msgspec

from pgherd.errors import AlreadyExists, Conflict, Forbidden, Gone, Invalid, KubernetesError, NotFound, Overloaded
from pgherd.kube import views
from pgherd.kube.budget import LONGEST_PAUSE
from pgherd.plain_http import REDIRECTS, redirection

_CLASSES: dict[int, type[KubernetesError]] = {
    400: Invalid,
    401: Forbidden,
    403: Forbidden,
    404: NotFound,
    409: Conflict,
    410: Gone,
    413: Invalid,
    415: Invalid,
    422: Invalid,
    429: Overloaded,
}


def refusal(action: str, code: int, body: bytes, headers: Mapping[str, str]) -> KubernetesError:
    """Return the exception for an HTTP status of 300 or above. ``action`` names the call: ``get Pod default/a``."""
    if code in REDIRECTS:
        fix = "check cluster.server of the kubeconfig"
        return KubernetesError(f"{action}: {redirection(headers)}. To fix: {fix} ({code})", code=code)
    try:
        status = views.status.decode(body)
    except msgspec.MsgspecError:
        status = views.Status(message=body[:200].decode("utf-8", "replace").strip(), code=code)
    return from_status(action, status, code=code, retry_after=_retry_after(headers))


def from_status(
    action: str, status: views.Status, *, code: int = 0, retry_after: float | None = None
) -> KubernetesError:
    """Return the exception for a Status. A Status inside a watch stream has no HTTP ``code``."""
    code = status.code or code
    if retry_after is None and status.details and status.details.retry_after_seconds:
        retry_after = float(status.details.retry_after_seconds)
    if retry_after is not None:
        retry_after = min(retry_after, LONGEST_PAUSE)
    # A failed exec quotes its URL, whose query holds the whole command.
    text = re.sub(r'(/exec/[^"?\s]+)\?[^"\s]+', r"\1", status.message or status.reason or "refused")
    message = f"{action}: {text} ({code})"
    return _class_of(code, status)(message, code=code, reason=status.reason, retry_after=retry_after)


def _class_of(code: int, status: views.Status) -> type[KubernetesError]:
    if code == 409 and status.reason == "AlreadyExists":
        return AlreadyExists
    if status.reason == "Expired" or _from_another_history(status):
        return Gone
    if code in _CLASSES:
        return _CLASSES[code]
    return Overloaded if code >= 500 else KubernetesError


def _from_another_history(status: views.Status) -> bool:
    """True for 504 "Too large resource version": this server never issued the version that we have seen."""
    causes = (status.details.causes if status.details else None) or []
    return "Too large resource version" in status.message or any(
        cause.reason == "ResourceVersionTooLarge" for cause in causes
    )


def _retry_after(headers: Mapping[str, str]) -> float | None:
    """Seconds of ``Retry-After``, which is a number or a date (RFC 9110, 10.2.3)."""
    value = headers.get("Retry-After", "")
    if value.isdigit():
        return float(value)
    try:
        return max(0.0, (parsedate_to_datetime(value) - datetime.now(UTC)).total_seconds())
    except (ValueError, TypeError):
        return None
