"""Names the user of a command, for the record. The client states the name, so it proves nothing."""

from __future__ import annotations

import getpass
import os

from pgherd.client.queries import conninfo
from pgherd.client.session import LightSession
from pgherd.client.views.members import CONTAINER
from pgherd.errors import Forbidden, KubernetesError, PgherdError
from pgherd.kube import views
from pgherd.kube.call import Call
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import PODS
from pgjobs.sql_quoting import hex_literal

API = "authentication.k8s.io/v1"
RECORDED_WITHIN = 10.0
_ONLY_THE_MESSAGE = "-c log_min_messages=warning -c log_statement=none -c log_min_error_statement=panic"


async def author_of(session: LightSession) -> str:
    """Return the user's name in Kubernetes. If the API server does not tell it, return ``local:`` and the login."""
    review = {"apiVersion": API, "kind": "SelfSubjectReview"}
    call = Call("POST", f"/apis/{API}/selfsubjectreviews", "ask for the user's name", body=review)
    try:
        answer = views.mapping.decode(await session.kube.connection.fetch(call))
    except KubernetesError:
        return f"local:{_login()}"
    return str(answer["status"]["userInfo"].get("username", ""))


def _login() -> str:
    """A container's user ID may have no name."""
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        return str(os.getuid())


async def record_command(session: LightSession, pod: str, superuser: str, message: str) -> str:
    """Write a ``command_message`` to a member's log, whatever its log settings are. Raises Forbidden.

    Return '', or a warning if that has failed. A failure must not keep the user from repairing the server.
    """
    statement = f"DO $$BEGIN RAISE LOG '%', {hex_literal(message)}; END$$"
    variables = [f"PGOPTIONS={_ONLY_THE_MESSAGE}", "PGAPPNAME=pgherd"]
    argv = ["env", *variables, "psql", "-Xqw", "-U", superuser, "-d", conninfo("postgres"), "-c", statement]
    try:
        done = await execute(
            session.kube, PODS.at(session.namespace, pod), Command(argv, CONTAINER, timeout=RECORDED_WITHIN)
        )
    except Forbidden:
        raise
    except PgherdError as error:
        reason = str(error)
    else:
        if not done.exit_code:
            return ""
        reason = " ".join(done.stderr.decode("utf-8", "replace").split())
    return f"the log of {pod} does not record this command: {reason}"
