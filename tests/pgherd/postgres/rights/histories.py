"""A seeded user who edits roles, lets passwords rotate, migrates schemas and hands databases over.

The user follows each fix that the operator prints, and does nothing else by hand.
"""

from __future__ import annotations

import random
import re
from dataclasses import dataclass, field
from typing import Any

from tests.pgherd.postgres.rights.installation import Installation
from tests.pgherd.postgres.rights.judge import Login, rights

TENANTS = {"blog": "wiki/main", "shop": "git/main"}
"""The object that may get each database. ``blog`` is in ``spec.databases``, and ``shop`` is prepared."""
USERS = ("reports", "second", "heir", "app")
"""A user is a member of later ones only, so there is no cycle."""
PREPARED = ("shop_owner_user", "shop_writer_user", "shop_reader_user", "shop_reader", "shop_writer")
FLAGS = ([], ["noinherit"], ["inherit"], ["createrole"], ["nocreaterole", "noinherit"], ["nologin"])
ROTATIONS = ("usersWithSecretRotation", "usersWithSecretRotation", "usersWithInPlaceSecretRotation", "")


@dataclass
class Wishes:
    """The choices from which the manifest follows. Entries of absent roles are left out of it."""

    removal: str
    users: dict[str, list[str]] = field(default_factory=lambda: {"app": [], "reports": []})
    owner: str = "app"
    memberships: set[tuple[str, str]] = field(default_factory=set)
    acts_as: dict[str, str] = field(default_factory=dict)
    rotations: dict[str, str] = field(default_factory=lambda: dict.fromkeys(("app", "shop_owner_user"), ROTATIONS[0]))
    readable: set[str] = field(default_factory=set)
    schemas: tuple[str, ...] = ("data",)
    handed_over: set[str] = field(default_factory=set)
    paths: dict[str, str] = field(default_factory=dict)

    @property
    def roles(self) -> list[str]:
        return [*self.users, *(() if "shop" in self.handed_over else PREPARED)]

    def spec(self) -> dict[str, Any]:
        assign = {name: TENANTS[name] for name in sorted(self.handed_over)}
        spec: dict[str, Any] = {
            "users": dict(self.users),
            "userOptions": {role: options for role in self.users if (options := self._options(role))},
            "grants": self._grants(),
            "removal": {"roles": self.removal},
            "tenants": {"namespaces": ["*"], "assign": assign},
        }
        if "blog" not in assign:
            spec["databases"] = {"blog": self.owner}
        if "shop" not in assign:
            spec["userOptions"] |= {role: {"settings": {"search_path": path}} for role, path in self.paths.items()}
            schemas = {name: {} for name in self.schemas}
            spec["preparedDatabases"] = {"shop": {"defaultUsers": True, "schemas": schemas}}
        for role, key in self.rotations.items():
            if key and role in self.roles:
                spec.setdefault(key, []).append(role)
        return spec

    def _options(self, role: str) -> dict[str, Any]:
        wanted = {group for member, group in (*self.memberships, *self.acts_as.items()) if member == role}
        groups = sorted(wanted & {*self.roles, "pg_monitor"})
        settings = {"settings": {"role": self.acts_as[role]}} if self.acts_as.get(role) in groups else {}
        return {"memberOf": groups, **settings} if groups else {}

    def _grants(self) -> list[dict[str, Any]]:
        # With noinherit, PostgreSQL 15 denies the schema public even to the database's owner.
        grants = [{"role": self.owner, "database": "blog", "schema": "public", "privileges": ["CREATE"]}]
        for database in sorted(self.readable) if "reports" in self.users else ():
            place = {"database": database, "schema": "data" if database == "shop" else "public", "tables": ["*"]}
            grants.append({"role": "reports", **place, "privileges": ["SELECT"]})
        return [grant for grant in grants if grant["database"] not in self.handed_over]


@dataclass
class User:
    """``tables`` are (database, schema or nothing, name). ``told`` is the history in words."""

    cluster: Installation
    wishes: Wishes
    chance: random.Random
    tables: list[tuple[str, str, str]] = field(default_factory=list)
    tenants: dict[str, Login] = field(default_factory=dict)
    told: list[str] = field(default_factory=list)

    async def live(self, edits: int) -> None:
        """Create the cluster, and make some random edits."""
        await self.apply()
        for database in TENANTS:
            self.create_table(database, "", self.application(database))
        weights = {
            self.set_flags: 4,
            self.toggle_membership: 4,
            self.toggle_acting: 3,
            self.toggle_user: 2,
            self.toggle_grant: 1,
            self.choose_rotation: 2,
            self.rotate: 3,
            self.rotate_as_released: 1,
            self.migrate: 3,
            self.add_schema: 1,
            self.choose_path: 1,
            self.take_path_back: 2,
            self.change_owner: 1,
            self.hand_over: 1,
        }
        for edit in self.chance.choices(list(weights), list(weights.values()), k=edits):
            self.told.append(edit.__name__)
            applied = self.wishes.spec()
            await edit()
            if self.wishes.spec() != applied:
                await self.apply()
        await self.apply()

    async def apply(self) -> None:
        """Apply the manifest and the tenants' objects, and follow the printed fixes."""
        done = len(self.cluster.steps)
        await self.cluster.apply(**self.wishes.spec())
        for step in self.cluster.steps[done:]:
            if fix := re.search(r"owner of database/(\w+); .* run there: (.*)", step):
                self.cluster.run(fix[2], fix[1])
                await self.cluster.settle()
        if differences := self.cluster.differences():
            for difference in differences:
                self._follow(difference.partition(". To fix: ")[2])
            await self.cluster.apply(**self.wishes.spec())
        assert self.cluster.differences() == []
        for database in sorted(self.wishes.handed_over):
            self.tenants[database] = await self.cluster.serve_with_fixes(TENANTS[database])

    def _follow(self, fix: str) -> None:
        self.told.append(f"  {fix}")
        if flags := re.fullmatch(r"add (.*) to spec\.users\.(\w+)", fix):
            self.wishes.users[flags[2]] = sorted({*self.wishes.users[flags[2]], *flags[1].split(", ")})
        else:
            self.cluster.run(fix)

    def _choose(self, *options: Any) -> Any:
        choice = self.chance.choice(options)
        self.told[-1] += f" {choice}"
        return choice

    def _user(self) -> str:
        """Choose a user, and add it if it is missing. The owner of a tenant's database stays away."""
        taken = self.wishes.owner if "blog" in self.wishes.handed_over else ""
        role = self._choose(*(name for name in USERS if name != taken))
        self.wishes.users.setdefault(role, [])
        return str(role)

    async def set_flags(self) -> None:
        role = self._user()
        self.wishes.users[role] = self._choose(*FLAGS[: -1 if role in ("app", "heir") else None])

    async def toggle_membership(self) -> None:
        role = self._user()
        self.wishes.memberships ^= {(role, self._choose(*USERS[USERS.index(role) + 1 :], *PREPARED, "pg_monitor"))}

    async def toggle_acting(self) -> None:
        role = self._choose("second", "reports")
        self.wishes.users.setdefault(role, [])
        self.wishes.acts_as[role] = self._choose("shop_owner_user", "shop_owner_user", "app", "")

    async def toggle_user(self) -> None:
        if (role := self._user()) != self.wishes.owner and self._choose("removed", "removed", "added") == "removed":
            del self.wishes.users[role]

    async def toggle_grant(self) -> None:
        self.wishes.readable ^= {self._choose(*TENANTS)}

    async def choose_rotation(self) -> None:
        role = self._choose(*USERS, *PREPARED[:3])
        self.wishes.rotations[role] = self._choose(*ROTATIONS)

    async def rotate(self) -> None:
        await self.cluster.rotate()

    async def rotate_as_released(self) -> None:
        """An earlier version rotates twice around a migration. Then this one takes over, and rotates later."""
        database = self._choose(*TENANTS)
        role = self._role_of(database)
        is_rotated = self.wishes.rotations.get(role) == ROTATIONS[0]
        if database in self.wishes.handed_over or not is_rotated or "noinherit" in self.wishes.users.get(role, ()):
            return
        self.cluster.rotate_as_released(role)
        await self.cluster.settle()
        self.create_table(database, "", self.application(database))
        self.cluster.rotate_as_released(role)
        await self.cluster.settle()
        self.create_table(database, "", self.application(database))
        await self.cluster.rotate()

    async def migrate(self) -> None:
        database = self._choose(*TENANTS)
        role, users = self._role_of(database), self.wishes.users
        acting = [name for name in users if self.wishes.acts_as.get(name) == role and "nologin" not in users[name]]
        if database in self.wishes.handed_over:
            self.create_table(database, "", self.application(database))
        else:
            schema = self._choose("", *self.wishes.schemas[1:]) if database == "shop" else ""
            self.create_table(database, schema, self.cluster.secrets()[self._choose(role, *acting * 2)])

    async def add_schema(self) -> None:
        self.wishes.schemas = ("data", "extra")

    async def choose_path(self) -> None:
        role = self._choose("shop_reader_user", "shop_writer_user")
        if self.wishes.paths.pop(role, None) is None:
            self.wishes.paths[role] = self._choose("public", "public, data")

    async def take_path_back(self) -> None:
        """The application's login gets a path by mistake, and may rotate before that is reverted."""
        self.wishes.paths["shop_owner_user"] = "public, data"
        await self.cluster.apply(**self.wishes.spec())
        if self._choose("at once", "after a rotation") != "at once":
            await self.cluster.rotate()
        del self.wishes.paths["shop_owner_user"]
        await self.apply()

    async def change_owner(self) -> None:
        if "blog" not in self.wishes.handed_over:
            self.wishes.owner = self._choose("app", "heir")
            self.wishes.users.setdefault(self.wishes.owner, [])

    async def hand_over(self) -> None:
        self.wishes.handed_over.add(database := self._choose(*TENANTS))
        if database == "blog":
            self.wishes.users.pop(self.wishes.owner, None)

    def _role_of(self, database: str) -> str:
        return self.wishes.owner if database == "blog" else "shop_owner_user"

    def application(self, database: str) -> Login:
        """Return the login with which the database's application migrates."""
        return self.tenants.get(database) or self.cluster.secrets()[self._role_of(database)]

    def create_table(self, database: str, schema: str, login: Login) -> None:
        """Migrate: change each earlier table, and add one."""
        name = f"orders{len(self.tables):02}"
        changes = [f"ALTER TABLE {table} ADD {name} int;" for place, _, table in self.tables if place == database]
        qualified = f"{schema}.{name}" if schema else name
        self.cluster.run(f"{' '.join(changes)} CREATE TABLE {qualified} (id serial)", database, login)
        self.tables.append((database, schema, name))

    async def start_again(self, cluster: Installation) -> User:
        """Return the user of a new cluster with the final manifest and the same tables."""
        again = User(cluster, self.wishes, self.chance)
        await again.apply()
        for database, schema, _ in self.tables:
            again.create_table(database, "" if database in again.tenants else schema, again.application(database))
        return again

    def rights(self) -> set[str]:
        """Return what the Secrets of the manifest and of the tenants can do."""
        logins = self.cluster.secrets() | {TENANTS[name]: login for name, login in self.tenants.items()}
        server = self.cluster.server
        return {f"{name} in {right}" for name, login in logins.items() for right in rights(server, login, TENANTS)}

    def leftovers(self) -> set[str]:
        """Return what the logins of removed roles can do, beyond what ``spec.removal`` leaves them."""
        closed = self.wishes.handed_over if self.wishes.removal == "keep" else TENANTS
        removed = {login for role, login in self.cluster.logins if role not in self.wishes.roles}
        return {f"{login.user} in {right}" for login in removed for right in rights(self.cluster.server, login, closed)}
