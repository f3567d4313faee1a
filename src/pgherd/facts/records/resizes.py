"""The record of an in-place resize, which a pod carries from the request until its node has applied it."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Annotated

import msgspec

from pgjobs.keys import RESIZE


class ResizeRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """``template`` is the digest of the desired pod template. ``refused`` is the API server's error, if any."""

    template: str
    since: Annotated[datetime, msgspec.Meta(tz=True)]
    refused: str = ""
    original: str = ""
    """The pod's amounts before its first unfinished request, including those that admission has added."""

    @property
    def annotation(self) -> dict[str, str]:
        return {RESIZE: msgspec.json.encode(self).decode()}


def resize_request(annotations: Mapping[str, str]) -> ResizeRequest | None:
    """Return the pod's request; None if it has none or the annotation is unreadable."""
    try:
        return msgspec.json.decode(annotations.get(RESIZE, ""), type=ResizeRequest)
    except msgspec.DecodeError:
        return None
