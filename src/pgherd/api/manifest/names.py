"""Rules for cluster names, from which the names of Services and pods are derived (spec api 2.2).

The name of a Service is a DNS label of at most 63 characters. A cluster has two Services: one with its own name, one
with ``-repl`` after it. The value of a label may have 63 characters, too, and Kubernetes adds 11 to the name of a
StatefulSet for the label ``controller-revision-hash`` of its pods. The name of the resource itself may be longer and
hold dots.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata

from pgherd.api.types import DNS_LABEL
from pgherd.errors import Fault
from pgherd.fields.paths import shown

LONGEST_SERVICE_NAME = 63
LONGEST_LABEL = 63
REVISION = 11
LONGEST_NAME = LONGEST_LABEL - REVISION
"""Maximum name length of a new cluster."""
LONGEST_NAME_OF_SERVICES = LONGEST_SERVICE_NAME - len("-repl")


def service_name_faults(name: str) -> list[Fault]:
    """Return the errors that prevent creating Services for a cluster of this name."""
    out = []
    if len(name) > LONGEST_NAME_OF_SERVICES:
        problem = f"is too long: its Service {name}-repl cannot be created"
        out.append(Fault("metadata.name", problem, f"use at most {LONGEST_NAME} characters"))
    if not DNS_LABEL.fullmatch(name):
        fix = f"use lower-case letters, digits and -, with a letter first, for example {usable_name(name)}"
        out.append(Fault("metadata.name", "cannot be the name of a Service", fix, shown(name)))
    return out


def new_name_faults(name: str) -> list[Fault]:
    """Return the errors that prevent creating a cluster of this name."""
    faults = service_name_faults(name)
    if LONGEST_NAME < len(name) <= LONGEST_NAME_OF_SERVICES:
        problem = f"is too long: Kubernetes would refuse its pods, whose labels hold the name and {REVISION} characters"
        faults.append(Fault("metadata.name", problem, f"use at most {LONGEST_NAME} characters"))
    return faults


def name_of_copy(cluster: str, suffix: str) -> str:
    """Return the default name of a clone, such as ``acid-shop-then``. A long name is truncated and hashed."""
    if len(cluster) + len(suffix) <= LONGEST_NAME:
        return cluster + suffix
    digest = hashlib.sha256(cluster.encode()).hexdigest()[:6]
    return f"{cluster[: LONGEST_NAME - len(suffix) - len(digest) - 1].rstrip('-.')}-{digest}{suffix}"


def usable_name(name: str) -> str:
    """The nearest name that a cluster can have: ``acid-cafe`` for ``Acid_Café``."""
    letters = "".join(sign for sign in unicodedata.normalize("NFKD", name) if not unicodedata.combining(sign))
    label = re.sub(r"[^a-z0-9]+", "-", letters.lower()).strip("-")
    if not label or label[0].isdigit():
        label = f"pg-{label}"
    return label[:LONGEST_NAME].strip("-")
