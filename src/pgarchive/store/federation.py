"""Google workload identity federation: a pod outside Google Cloud exchanges its token for a Google token.

obstore does not support these credentials, and Google's library would add 30 MB to each image for two requests. This
implements https://google.aip.dev/auth/4117 for file-based tokens, as Kubernetes provides them.
"""

from __future__ import annotations

import json
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from pgarchive.errors import ConfigurationError, Unavailable
from pgarchive.system.network import opener

KIND = "external_account"
VARIABLE = "GOOGLE_APPLICATION_CREDENTIALS"
SCOPE = "https://www.googleapis.com/auth/cloud-platform"
SECONDS = 20
_NEEDED = ("audience", "subject_token_type", "token_url")

Provider = Callable[[], dict[str, Any]]
"""A credential provider for obstore: returns ``token`` and ``expires_at``."""


def provider(file: str) -> Provider | None:
    """None for a file with credentials of another kind. Raises ConfigurationError for one that cannot be used."""
    try:
        document = json.loads(Path(file).read_text())
    except (OSError, ValueError):
        # obstore says what is wrong with it.
        return None
    if not isinstance(document, dict) or document.get("type") != KIND:
        return None
    source = document.get("credential_source") or {}
    if missing := [name for name in _NEEDED if not document.get(name)]:
        raise ConfigurationError(VARIABLE, f"names {file}, which lacks {missing[0]}", "create the file again")
    if not source.get("file"):
        problem = f"names {file}, whose credential_source is not a file"
        raise ConfigurationError(VARIABLE, problem, "use the token of the pod's service account")
    return lambda: _exchange(document, source)


def _exchange(document: Mapping[str, Any], source: Mapping[str, Any]) -> dict[str, Any]:
    """A new token for the storage. The token of the pod is read again each time, because Kubernetes replaces it."""
    form = {
        "grant_type": "urn:ietf:params:oauth:grant-type:token-exchange",
        "requested_token_type": "urn:ietf:params:oauth:token-type:access_token",
        "audience": document["audience"],
        "scope": SCOPE,
        "subject_token_type": document["subject_token_type"],
        "subject_token": _subject(source),
    }
    answer = _post(document["token_url"], urllib.parse.urlencode(form).encode(), {})
    account = document.get("service_account_impersonation_url")
    if not account:
        return {
            "token": answer["access_token"],
            "expires_at": datetime.now(UTC) + timedelta(seconds=int(answer["expires_in"])),
        }
    lifetime = (document.get("service_account_impersonation") or {}).get("token_lifetime_seconds", 3600)
    headers = {"Authorization": f"Bearer {answer['access_token']}", "Content-Type": "application/json"}
    answer = _post(account, json.dumps({"scope": [SCOPE], "lifetime": f"{lifetime}s"}).encode(), headers)
    return {"token": answer["accessToken"], "expires_at": datetime.fromisoformat(answer["expireTime"])}


def _subject(source: Mapping[str, Any]) -> str:
    text, form = Path(source["file"]).read_text(), source.get("format") or {}
    return str(json.loads(text)[form["subject_token_field_name"]]) if form.get("type") == "json" else text.strip()


def _post(address: str, content: bytes, headers: dict[str, str]) -> Any:
    """Send a POST request. Raises Unavailable, omitting the body because it contains tokens."""
    try:
        with opener(address).open(urllib.request.Request(address, content, headers), timeout=SECONDS) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as error:
        raise Unavailable(f"{address} gives no token: {error.code} {error.reason}") from None
    except (OSError, ValueError) as error:
        raise Unavailable(f"{address} gives no token: {error}") from None
