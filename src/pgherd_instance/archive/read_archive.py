"""``read-archive``: what the archives of a cluster hold, for a pod in which no server runs.

It has a member's variables and prints one line of JSON, the last one of its output: an entry for each archive, the one
with the newest data first. With ``--deleted`` the archives of all clusters that had this name are looked for: each
``uid`` has its own.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any

from pgarchive.archive import open_archive
from pgarchive.commands import backups
from pgarchive.errors import ArchiveError
from pgarchive.store import open_store
from pgherd_instance.config import machine, wal_environment
from pgherd_instance.config.environment import Environment, parse, with_secret_files
from pgherd_instance.errors import InstanceError
from pgherd_instance.main import user

COMMAND = "read-archive"
UID = "WAL_BUCKET_SCOPE_SUFFIX"
"""Variable with the part of the archive's path that tells clusters of one name apart."""


def main(arguments: Sequence[str]) -> int:
    """Raises InstanceError when there is no archive, or it does not answer."""
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    parser = argparse.ArgumentParser(prog=COMMAND)
    parser.add_argument("--deleted", action="store_true", help="look for all clusters that had this name")
    options = parser.parse_args(arguments)
    environment = parse(with_secret_files(os.environ))
    if os.geteuid() == 0 and environment.paths.root is None:
        user.leave_root(environment.paths, COMMAND)
    try:
        uids = tuple(_uids(environment)) if options.deleted else (environment.variables.get(UID, "").strip("/"),)
        found = [content for uid in uids for content in _contents(environment, uid)]
    except ArchiveError as error:
        raise InstanceError(str(error)) from None
    sys.stdout.write(f"\n{json.dumps(sorted(found, key=newest, reverse=True))}\n")
    return 0


def newest(content: Mapping[str, Any]) -> datetime:
    """The last moment that it leads to. After an upgrade that was taken back, the newest backup is in the other one."""
    ends = [window["end"] for window in content["windows"]] or [content["backups"][-1]["finished"]]
    return max(map(datetime.fromisoformat, ends))


def _contents(environment: Environment, uid: str) -> Iterator[Mapping[str, Any]]:
    """One entry for each major version that has a base backup."""
    given = {**environment.variables, **({UID: f"/{uid}"} if uid else {})}
    environment, seen = replace(environment, variables=given), set()
    for major in machine.installations(environment.paths):
        variables = wal_environment.variables(environment, wal_environment.OWN, major)
        if not variables:
            raise InstanceError("no archive is configured")
        # One prefix may serve all versions.
        place = str(open_store(variables))
        if place in seen or not wal_environment.has_folder(variables):
            continue
        seen.add(place)
        archive = open_archive(variables)
        if found := backups.described(archive):
            yield {"uid": uid, "major": major, "backups": found, "windows": backups.limits(archive)}


def _uids(environment: Environment) -> Iterator[str]:
    """Those of all clusters that had this name, out of the folders of the archive."""
    marked = {**environment.variables, UID: "/"}
    variables = wal_environment.variables(replace(environment, variables=marked), wal_environment.OWN, "")
    name = next((name for name in variables if name.endswith("_PREFIX")), "")
    above, found, _ = variables.get(name, "").partition("//wal/")
    if not found:
        raise InstanceError("the archive has one place for all clusters of this name, so no uid leads to it")
    above_all = {**variables, name: above}
    if not wal_environment.has_folder(above_all):
        return
    for folder in open_store(above_all).folder("").folders:
        yield folder.strip("/")
