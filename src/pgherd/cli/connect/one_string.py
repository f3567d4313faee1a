"""The short answer: the application's login, one string that works from here, and what a pod needs."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.api.conditions import ClusterStatus
from pgherd.cli import output
from pgherd.cli.connect.route import ConnectOptions, direct_address, target_pod, tunnel
from pgherd.cli.invocation import Invocation
from pgherd.cli.polling import is_ready, until
from pgherd.client.connection import Authority, choose_login, service_address, stored_strings
from pgherd.client.credentials import credentials
from pgherd.client.failover_strings import PORT
from pgherd.client.first_connection import DRIVERS, Login, doubt_about, owner_of
from pgherd.client.objects import at_path
from pgherd.client.session import Session
from pgherd.client.tenant_secrets import tenant_hint
from pgherd.client.views.members import Members, read_members
from pgherd.client.views.overview import find
from pgherd.desired.databases.uri_variants import POOLER
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.objects.config_and_storage import SecretObject

CREATED_WITHIN = 300.0


@dataclass(frozen=True)
class Choice:
    """The connection to show. ``value`` names the only part to print."""

    driver: str = "libpq"
    value: str = ""
    pooler: bool = False
    with_password: bool = False


async def show_one(invocation: Invocation, name: str, options: ConnectOptions, choice: Choice) -> None:
    async with invocation.session() as session:
        answer = await _answer(session, name, options, choice)
        if choice.value in answer.names:
            output.verbatim(answer.names[choice.value])
        elif choice.pooler and not await service_address(session, answer.service):
            raise PgherdError(f"{answer.title} has no Service {answer.service}. To fix: enable that pooler")
        elif address := await direct_address(session, answer.service, options):
            answer.tell((address, PORT))
        elif choice.pooler:
            fix = f"omit --pooler; pods can use the Secret's keys {POOLER}*"
            raise PgherdError(f"this connection needs a tunnel, which cannot lead to the pooler. To fix: {fix}")
        elif choice.value and not options.port:
            # $(…) would wait for the end of the tunnel.
            fix = "add --port 5433, and keep the command running"
            raise PgherdError(f"this machine reaches {answer.title} only through a tunnel. To fix: {fix}")
        else:
            await tunnel(session, name, options, answer.tell)


@dataclass(frozen=True, kw_only=True)
class Answer:
    """``secret`` is the login's, if it can be read. ``tls`` is that section of the manifest."""

    namespace: str
    cluster: str
    login: Login
    choice: Choice
    replica: bool
    secret: SecretObject | None
    tls: Mapping[str, str]
    is_fallback: bool = False
    """True if the login is the superuser only because no owner fits. No application should get it."""

    @property
    def title(self) -> str:
        return f"postgresql {self.namespace}/{self.cluster}"

    @property
    def service(self) -> str:
        return self.cluster + ("-pooler" if self.choice.pooler else "") + ("-repl" if self.replica else "")

    @property
    def names(self) -> dict[str, str]:
        """The values that need no address."""
        secret = self.secret.metadata.name if self.secret else ""
        return {"user": self.login.user, "database": self.login.database, "secret": secret}

    def tell(self, place: tuple[str, int]) -> None:
        host, port = place
        uri = self.login.string(DRIVERS[self.choice.driver].encrypted, host, port)
        if self.choice.value:
            output.verbatim({"uri": uri, "host": host, "port": str(port)}[self.choice.value])
            return
        password = shlex.join(["pgherd", "password", self.cluster, "-n", self.namespace, "-U", self.login.user])
        here = {"database": self.login.database, "user": self.login.user, "password": password, "from here": uri}
        output.heading(self.title, here)
        if not self.is_fallback:
            output.heading("In a Deployment", self.for_pods())
        output.note("More: --driver jdbc, --print uri, --with-password, --pooler, --all")

    def for_pods(self) -> dict[str, str]:
        """Name a key of the Secret if one leads to this server and database. Otherwise, spell out the string."""
        stored = self.secret.data if self.secret else {}
        keys = DRIVERS[self.choice.driver]
        verifies = keys.verified in stored
        form = keys.verified if verifies else keys.encrypted
        prefix = POOLER if self.choice.pooler else ""
        key = prefix + form
        lines = {"Secret": self.names["secret"]}
        if key in stored_strings(self.secret, self.login, prefix) and not self.replica:
            lines["key"] = key
        else:
            lines["key"] = "password" if stored else ""
            lines["URI"] = self.login.string(form, f"{self.service}.{self.namespace}.svc", PORT)
        if verifies:
            authority = Authority.of(self.cluster, self.tls)
            lines["mount"] = f"{authority.file} of Secret {authority.secret} as {authority.path}"
        return lines


async def _answer(session: Session, name: str, options: ConnectOptions, choice: Choice) -> Answer:
    spec = (await find(session, name))["spec"]
    doubt = doubt_about(spec, options.user, options.database)
    named = options.user or options.database
    tenant = named and await tenant_hint(session, name, named, DRIVERS[choice.driver].encrypted)
    if doubt and choice.value not in ("", "host", "port"):
        raise PgherdError(tenant or doubt)
    if tenant or doubt:
        output.note(f"warning: {tenant or doubt}", style="yellow")
    await _await_creation(session, name)
    members = await read_members(session, name)
    await target_pod(session, name, members, options.replica)  # raises if no member would answer
    login, secret = await login_of(session, spec, members, options)
    if secret is None and (choice.with_password or choice.value == "secret"):
        fix = "choose with -U"
        raise PgherdError(f"role {login.user} has no Secret that you can read in {session.namespace}. To fix: {fix}")
    password = secret.data["password"] if secret and choice.with_password else None
    return Answer(
        namespace=session.namespace,
        cluster=name,
        login=Login(login.user, login.database, password),
        choice=choice,
        replica=options.replica,
        secret=secret,
        tls=spec.get("tls") or {},
        is_fallback=not owner_of(spec, options.user, options.database).user,
    )


async def login_of(
    session: Session, spec: Mapping[str, Any], members: Members, options: ConnectOptions
) -> tuple[Login, SecretObject | None]:
    """Return the login for each form of output, and its Secret."""
    try:
        secrets = await credentials(session, members)
    except Forbidden as refusal:
        session.unread.add("the role's Secret", refusal)
        secrets = {}
    return choose_login(spec, secrets, members.superuser, Login(options.user, options.database))


async def _await_creation(session: Session, name: str) -> None:
    """Let this command follow ``pgherd create`` at once."""

    async def has_ended() -> bool | None:
        resource = await find(session, name)
        is_new = at_path(resource, "status.PostgresClusterStatus") in (None, ClusterStatus.CREATING)
        return not is_new or await is_ready(session, name) or None

    if not await has_ended():
        output.note(f"waiting until {name} is created")
        await until(has_ended, CREATED_WITHIN, f"{name} is still being created. To fix: pgherd status {name}")
