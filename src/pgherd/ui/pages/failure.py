"""What is shown in the place of a page that cannot be made: object, field and cure."""

from __future__ import annotations

from pgherd.errors import Forbidden, ManifestError, NotFound, PgherdError
from pgherd.ui.visit import Page


def failure(error: PgherdError) -> Page:
    """Build the error page. It keeps the API server's 403 and 404; other errors become 502."""
    faults = error.faults if isinstance(error, ManifestError) else ()
    status = 404 if isinstance(error, NotFound) else 403 if isinstance(error, Forbidden) else 502
    return Page("failure.html", {"error": error, "faults": faults}, status=status)
