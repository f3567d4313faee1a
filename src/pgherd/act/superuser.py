"""Resets the superuser's password with psql over the trusted socket in the primary's pod (spec instance 1.9).

Only a verifier is sent, and only on standard input, because arguments appear in audit logs and process lists.
"""

from __future__ import annotations

from psycopg import sql

from pgherd.errors import Conflict, DatabaseError, Forbidden
from pgherd.facts.databases.verifiers import Verifier
from pgherd.kube.client import Kube
from pgherd.kube.execute import Command, Executed, execute
from pgherd.kube.resources import PODS
from pgherd.plan.steps import SetSuperuserPassword
from pgherd.postgres import statements
from pgherd.postgres.passwords import make_verifier

CONTAINER = "postgres"
TIMEOUT = 30.0
_QUIET = (
    "SET synchronous_commit = 'local'; SET lock_timeout = '10s'; SET log_statement = 'none';"
    " SET log_min_duration_statement = -1; SET log_min_error_statement = 'panic';\n"
)


async def set_password(kube: Kube, step: SetSuperuserPassword) -> None:
    """Set the superuser's password.

    Raises Conflict if the pod was replaced, and Forbidden without permission to exec. Raises DatabaseError if psql
    fails, or if the password is already correct and the login fails for another reason.
    """
    pod = await kube.get(PODS.at(step.namespace, step.pod))
    if pod.metadata.uid != step.uid:
        raise Conflict(f"Pod {step.namespace}/{step.pod} was replaced; the next pass retries", code=409)
    query = sql.SQL("SELECT rolpassword FROM pg_catalog.pg_authid WHERE rolname = {}").format(sql.Literal(step.role))
    stored = await _psql(kube, step, "-c", query.as_string(None))
    text = stored.stdout.decode("utf-8", "replace").strip()
    if text and Verifier(text).matches(step.role, step.password):
        raise DatabaseError(
            f"role {step.role} has the password in its Secret but cannot log in; check pg_hba.conf "
            "(spec.patroni.pg_hba) and the role's VALID UNTIL"
        )
    verifier = await make_verifier(step.role, step.password, step.method)
    await _psql(kube, step, "-f", "-", stdin=_QUIET + statements.alter_role(step.role, (), verifier).as_string(None))


async def _psql(kube: Kube, step: SetSuperuserPassword, *arguments: str, stdin: str = "") -> Executed:
    argv = ["psql", "-X", "-A", "-t", "-q", "-v", "ON_ERROR_STOP=1", "-U", step.role, "-d", "postgres", *arguments]
    # With \q, psql does not depend on the end of its input, which API servers before 1.30 cannot signal.
    script = f"{stdin};\n\\q\n".encode() if stdin else None
    command = Command(argv, CONTAINER, script, timeout=TIMEOUT, keeps_input=True)
    try:
        done = await execute(kube, PODS.at(step.namespace, step.pod), command)
    except Forbidden as refusal:
        raise Forbidden(
            f"{refusal}. Or set the password of the Secret by hand (\\password {step.role} in pgherd psql)",
            code=refusal.code,
            reason=refusal.reason,
        ) from None
    if done.exit_code:
        # The first line only: the others quote the statement, which holds a verifier.
        complaint = (done.stderr.decode("utf-8", "replace").strip().splitlines() or [""])[0][:300]
        raise DatabaseError(f"psql in Pod {step.namespace}/{step.pod} exited with {done.exit_code}: {complaint}")
    return done
