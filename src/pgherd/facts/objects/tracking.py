"""The labels and annotations by which deployment tools recognize their objects."""

from __future__ import annotations

import re

PRUNED_BY = ("app.kubernetes.io/instance", "argocd.argoproj.io/instance", "applyset.kubernetes.io/part-of")
"""A tool may delete each object with one of these labels that is not in its files, and has no owner."""
TRACKING = re.compile(
    r"([\w.-]+\.)?(argoproj\.io|fluxcd\.io|helm\.sh|pgherd\.io|(applyset|kubectl)\.kubernetes\.io)/.*"
    r"|app\.kubernetes\.io/(instance|managed-by)"
)
"""With these keys, a tool would take a copy of an object for its own."""
