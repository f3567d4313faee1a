"""Validates the section of an import or export before it is stored or sent to a pod."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pydantic import ValidationError

from pgherd.api.manifest.transfer import Transfer
from pgherd.errors import PgherdError
from pgherd.plan.operations.transfer import request_of
from pgjobs.transfer import TransferRequest


def parsed(direction: str, section: Mapping[str, Any] | None) -> Transfer | None:
    """Return the model of the section. Raises PgherdError if the section is invalid."""
    try:
        return Transfer.model_validate(section) if section is not None else None
    except ValidationError as error:
        first = error.errors()[0]
        place = ".".join(map(str, ("spec", direction, *first["loc"])))
        fix = f". To fix: {fix}" if (fix := first.get("ctx", {}).get("fix")) else ""
        raise PgherdError(f"{place}: {first['msg']}{fix}") from None


def request_for(direction: str, identifier: str, section: Mapping[str, Any]) -> TransferRequest:
    """Return the request for a query. Raises PgherdError if the section is invalid."""
    return request_of(direction.capitalize(), identifier, parsed(direction, section))
