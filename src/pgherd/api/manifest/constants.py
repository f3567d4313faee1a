"""Values of the manifest that commands use without building its models."""

from __future__ import annotations

import re

SYNCHRONOUS_TIMEOUT_SECONDS = 4
"""Default of ``spec.synchronousTimeoutSeconds``."""

LOCATION_VARIABLE = re.compile(
    r"WAL[GE]_\w+_PREFIX|WAL_\w+_(BUCKET|CONTAINER)|WAL_BUCKET_SCOPE_\w+|AZURE_STORAGE_ACCOUNT"
    r"|AWS_ENDPOINT\w*|WAL[GE]_S3_ENDPOINT|AWS_(DEFAULT_)?REGION|(AZURE_STORAGE|GCS)_ENDPOINT|GOOGLE_BASE_URL"
)
"""Variables of a pod that say where its archive is. ``destination`` replaces them all."""
COPY = "COPY_"
"""Begins the variables of the copy."""
