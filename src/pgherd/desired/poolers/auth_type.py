"""The variable from which the Zalando operator's pooler image takes ``auth_type``, from 2.0.3 on (spec api 6).

PgBouncer does not start with an empty value. Other images get no such variable, because it would replace their pods.
"""

from __future__ import annotations

import re

from pgherd.desired.context import Context
from pgherd.desired.databases.password_method import password_method
from pgherd.desired.manifest import Manifest
from pgherd.desired.pods.environment import variable

AUTH_TYPE = "CONNECTION_POOLER_AUTH_TYPE"
_ZALANDO_IMAGE = re.compile(r"(?:^|/)pgbouncer(?::(?P<tag>[^/@]+))?(?:@.*)?$")
_EARLIER_TAG = re.compile(r"master-\d+|v1\..*|v2\.0\.[012]")


def with_auth_type(ctx: Context, container: Manifest) -> Manifest:
    """Add the variable if the image may need it, or if the adopted pooler has it."""
    image = _ZALANDO_IMAGE.search(container["image"])
    is_recent = image is not None and not _EARLIER_TAG.fullmatch(image["tag"] or "")
    if not is_recent and not ctx.inherited.pooler_has_auth_type:
        return container
    return {**container, "env": [*container["env"], variable(AUTH_TYPE, password_method(ctx))]}
