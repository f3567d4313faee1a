"""``owner``: show which cluster an archive belongs to, or hand it over."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pgarchive.commands import Verbs


def add(verbs: Verbs) -> None:
    parser = verbs.add_parser("owner", help="show the cluster that the archive belongs to")
    parser.add_argument("--take-over", action="store_true", help="make this cluster the archive's only writer")
    parser.set_defaults(run=owner)


def owner(options: argparse.Namespace, variables: Mapping[str, str]) -> int:
    from pgarchive.errors import ConfigurationError
    from pgarchive.ownership import record
    from pgarchive.store import SHORT_PATIENCE, open_store

    root = open_store(record.without_version(variables), SHORT_PATIENCE)
    if options.take_over:
        if (cluster := record.Cluster.of(variables)) is None:
            raise ConfigurationError(record.CLUSTER, "is not set", "run this in a pod, or set it to NAMESPACE/NAME")
        record.take_over(root, cluster)
    stored = record.read(root)
    if stored is None:
        sys.stdout.write(f"{root} has no recorded owner\n")
        return 0
    uid = f" (uid {stored.owner.uid})" if stored.owner.uid else ""
    sys.stdout.write(f"{root} belongs to {stored.owner}{uid} since {stored.since:%Y-%m-%d %H:%M:%S %Z}\n")
    sys.stdout.writelines(f"{sharer} also writes there\n" for sharer in record.sharers(root, stored))
    return 0
