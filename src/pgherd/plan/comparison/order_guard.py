"""Decides whether only the check of a new image stands between the data and another sort order.

A member compares the order itself before its promotion, if the data has a record and the image is pgherd's and has
that comparison. Of an image that has not run, only the name is known.
"""

from __future__ import annotations

import re

from pgherd.facts.extensions import delivered
from pgherd.facts.objects.pods import Pod
from pgherd.facts.observed import Observed
from pgjobs import older_servers
from pgjobs.image_needs import Needs

_EARLIER_RELEASE = re.compile(r":v?0\.[0-2](?!\d)")


def depends_on_check(observed: Observed, needs: Needs, image: str) -> bool:
    """True if the data may depend on a sort order that a member with this image would not compare."""
    if needs.is_complete and not needs.orders:
        return False
    return not (all(order.is_recorded for order in needs.orders) and _compares_order(observed, image))


def _compares_order(observed: Observed, image: str) -> bool:
    """True for another build of the leader's image, if that keeps the record. Its tag came with the same release."""
    leader = observed.leader
    if leader is None or leader.member is None or older_servers.TAG not in leader.member.tags:
        return False
    pod = observed.child("Pod", leader.name)
    is_related = isinstance(pod, Pod) and _repository(delivered(pod).image) == _repository(image)
    return is_related and not _EARLIER_RELEASE.search(image)


def _repository(image: str) -> list[str]:
    """Return the owner and the name, which a mirror keeps."""
    *path, name = image.partition("@")[0].split("/")
    return [*path[-1:], name.partition(":")[0]]
