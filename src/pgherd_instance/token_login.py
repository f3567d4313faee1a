"""Login with an OAuth2 token instead of a password (``PAM_OAUTH2``, spec instance 1.4).

PostgreSQL calls PAM, and ``pam_exec`` runs this program with the role in ``PAM_USER`` and the token on standard input.

Invariant: a login succeeds only if the provider confirms, over verified TLS, that the token belongs to this user and
has all required properties. Anything else, including a timeout, rejects the login.

The reason for a rejection goes to PostgreSQL's log. No message contains the token.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.error import HTTPError, URLError
from urllib.parse import quote
from urllib.request import HTTPRedirectHandler

from pgarchive.system.network import opener

SERVICE = """\
auth required pam_exec.so expose_authtok quiet {program}
account required pam_permit.so
"""
AUTHORITIES = "SSL_CERT_FILE"
"""Variable with the CA file for the provider's certificate. The default is the system's trust store."""
TIMEOUT = 5.0
"""Seconds for the provider's answer. PostgreSQL gives a client a minute to log in."""
LARGEST_ANSWER = 64 * 1024


class Refused(Exception):
    """The login is rejected. The message has the reason."""


class _NoRedirects(HTTPRedirectHandler):
    """Refuses redirects, so that the token reaches only the configured provider."""

    def redirect_request(self, *_: object) -> None:
        return None


def pam_service(provider: str, variables: Mapping[str, str]) -> str:
    """Return PostgreSQL's PAM service file. ``provider`` is the value of ``PAM_OAUTH2``."""
    authorities = variables.get(AUTHORITIES)
    surroundings = f"/usr/bin/env {AUTHORITIES}={authorities} " if authorities else ""
    return SERVICE.format(program=f"{surroundings}{sys.executable} -I -m {__name__} {provider}")


def check(user: str, token: str, provider: str, name_field: str, properties: Iterable[str] = ()) -> None:
    """Validate the token with the provider. Raises Refused.

    The token is appended to the URL ``provider``. The response must have the user's name in ``name_field``, and must
    match each ``field=value`` in ``properties``.
    """
    if not user or not token:
        raise Refused("no name or no token was given")
    answer = _answer(provider + quote(token, safe=""))
    if answer.get(name_field) != user:
        raise Refused("the token belongs to another user")
    for item in properties:
        field, _, value = item.partition("=")
        if str(answer.get(field)) != value:
            raise Refused(f"the token's {field} is not {value}")


def _answer(address: str) -> Mapping[str, Any]:
    try:
        with opener(address, _NoRedirects()).open(address, timeout=TIMEOUT) as response:
            answer = json.loads(response.read(LARGEST_ANSWER))
    except HTTPError as refusal:
        raise Refused(f"the provider does not accept the token (status {refusal.code})") from None
    except URLError as error:
        raise Refused(f"the provider is unreachable: {error.reason}") from None
    except (OSError, ValueError) as error:
        raise Refused(f"the provider sent an invalid response ({type(error).__name__})") from None
    if not isinstance(answer, dict):
        raise Refused("the provider sent an invalid response (not an object)")
    return answer


def main() -> int:
    user = os.environ.get("PAM_USER", "")
    token = sys.stdin.buffer.read().partition(b"\0")[0].decode("utf-8", "replace")
    provider, name_field, *properties = sys.argv[1:]
    try:
        check(user, token, provider, name_field, properties)
    except Refused as reason:
        _log(f"login of role {user!r} by token refused: {reason}")
        return 1
    return 0


def _log(message: str) -> None:
    """Write to the calling backend's standard error, which the logging collector reads. Ours is discarded."""
    with suppress(OSError), Path(f"/proc/{os.getppid()}/fd/2").open("w") as log:
        log.write(f"{message}\n")


if __name__ == "__main__":
    sys.exit(main())
