"""A simulated cluster with two users, and their Secrets."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.api.manifest.postgresql import parse_postgresql
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.forecast.databases import bootstrapped
from pgherd.forecast.forecast import until_settled
from pgherd.forecast.world import World
from tests.pgherd.desired.contexts import manifest
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, make_cluster

NAME = "{}.acid-demo.credentials.postgresql.acid.zalan.do"
SPEC = {"numberOfInstances": 2, "users": {"app": [], "owner": []}, "databases": {"shop": "owner"}}


def running(**spec: Any) -> World:
    cluster = make_cluster([LEADER, REPLICA], spec=SPEC | spec)
    world = World(cluster.observed, cluster.postgresql, cluster.config, NOW)
    world.observed = replace(world.observed, catalogs=bootstrapped(world))
    until_settled(world)
    return world


def change(world: World, **spec: Any) -> None:
    world.manifest = parse_postgresql(manifest(**SPEC | spec))
    world.observed = replace(world.observed, manifest=world.manifest)
    until_settled(world)


def live(world: World, role: str = "app") -> SecretObject:
    return world.observed.secrets[NAME.format(role)]


def keys(world: World, role: str = "app") -> dict[str, str]:
    return {key: value.reveal() for key, value in live(world, role).data.items()}
