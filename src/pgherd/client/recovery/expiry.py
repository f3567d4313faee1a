"""What a look into the past says about itself: whose past, which moment, until when."""

from __future__ import annotations

from datetime import datetime

from pgherd.client.objects import Object, at_path
from pgherd.errors import PgherdError
from pgherd.facts.temporary_clone import UNTIL, expiry_of


def moment_of(resource: Object) -> datetime:
    """The moment that a look shows. Raises PgherdError for a cluster that is none."""
    text = at_path(resource, ".spec.clone.timestamp")
    if UNTIL not in (resource["metadata"].get("annotations") or {}) or not text:
        raise PgherdError(f"{resource['metadata']['name']} is no look into the past. Cure: pgherd look NAME --at TIME")
    return datetime.fromisoformat(text)


def told(resource: Object) -> str:
    """One sentence about a look; empty for every other cluster."""
    until, source = expiry_of(resource["metadata"].get("annotations") or {}), at_path(resource, ".spec.clone") or {}
    if until is None:
        return ""
    moment = here(datetime.fromisoformat(source["timestamp"])) if source.get("timestamp") else "an earlier moment"
    return f"shows {source.get('cluster', 'a cluster')} at {moment}, and goes at {here(until)}"


def here(moment: datetime) -> str:
    """In the time zone of whoever reads it."""
    return f"{moment.astimezone():%Y-%m-%d %H:%M:%S %Z}"
