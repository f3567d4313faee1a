"""The HTTP clients of one archive. There are several because obstore fixes timeouts per client.

==========  ============================================================================
``read``    no limit in total; ends when nothing arrives for a while
``upload``  a limit for one request, which grows when a slow line reaches it
``parts``   like ``upload``; repeats requests itself, as only obstore has their content
``lists``   like ``read``; repeats requests itself: a long list comes by many of them
``quick``   a short limit, to find out whether the store answers at all
==========  ============================================================================
"""

from __future__ import annotations

import threading
from datetime import timedelta
from pathlib import Path
from typing import Any

from obstore.exceptions import BaseError
from obstore.store import AzureStore, GCSStore, S3Store

from pgarchive.errors import ConfigurationError
from pgarchive.location import Location

CONNECT = timedelta(seconds=5)
QUICK = timedelta(seconds=5)
SILENCE = timedelta(seconds=60)
"""Read timeout after which a connection is considered dead."""
UPLOAD, LONGEST_UPLOAD = timedelta(seconds=45), timedelta(hours=1)
"""Timeouts for a single-request upload of up to 64 MB. A silently dropped connection wastes this long."""
PART_UPLOAD = timedelta(minutes=4)
"""Timeout for an 8 MB part. A base backup has eight in flight, so this requires 2.2 Mbit/s."""
FOREVER = timedelta(days=365)
ONCE: dict[str, Any] = {"max_retries": 0}

_STORES = {"s3": S3Store, "gs": GCSStore, "azure": AzureStore}


class Clients:
    """Creates each client on first use."""

    def __init__(self, location: Location, patience: float) -> None:
        self._location = location
        # Each pause is drawn between the first one and three times the previous one: with many tries only the time
        # counts.
        again = {"max_retries": 1_000_000, "retry_timeout": timedelta(seconds=patience), "backoff": {"base": 3}}
        self._again: dict[str, Any] = again
        self._made: dict[object, Any] = {}
        self._lock = threading.RLock()
        self._upload = UPLOAD
        self._options = dict(location.client)
        if file := self._options.pop("root_certificate_file", ""):
            try:
                self._options["root_certificate"] = Path(str(file)).read_text()
            except OSError as error:
                raise ConfigurationError(
                    "WALG_S3_CA_CERT_FILE", f"names {file}: {error.strerror}", "correct it"
                ) from None
        self._identity: dict[str, Any] = {}
        if credentials := location.options.get("application_credentials"):
            # Imported lazily, like region below: it takes 3 MB and is rarely needed.
            from pgarchive.store import federation

            if provider := federation.provider(str(credentials)):
                self._identity["credential_provider"] = provider
        # Create one client now, to report configuration errors early.
        _ = self.read

    @property
    def read(self) -> Any:
        return self._client(ONCE, timeout=FOREVER, read_timeout=SILENCE)

    @property
    def lists(self) -> Any:
        return self._client(self._again, timeout=FOREVER, read_timeout=SILENCE)

    @property
    def quick(self) -> Any:
        return self._client(ONCE, timeout=QUICK)

    @property
    def upload(self) -> Any:
        return self._client(ONCE, timeout=self._upload)

    @property
    def parts(self) -> Any:
        return self._client(self._again, timeout=max(self._upload, PART_UPLOAD))

    def allow_longer(self, client: Any) -> None:
        """Raise the upload timeout after a request of ``client`` timed out."""
        with self._lock:
            if client is self.upload:
                self._upload = min(4 * self._upload, LONGEST_UPLOAD)

    def follow(self) -> bool:
        """Switch to the bucket's region. Return False if the region does not change."""
        if self._location.kind != "s3":
            return False
        from pgarchive.store import region

        authority = self._options.get("root_certificate")
        with self._lock:
            location = region.follow(self._location, str(authority or ""))
            if location is not None:
                self._location = location
                self._made.clear()
            return location is not None

    def _client(self, retry: dict[str, Any], **limits: timedelta) -> Any:
        key = (retry is ONCE, *limits.items())
        with self._lock:
            if key not in self._made:
                self._made[key] = self._make(retry, limits)
            return self._made[key]

    def _make(self, retry: dict[str, Any], limits: dict[str, timedelta]) -> Any:
        location = self._location
        try:
            return _STORES[location.kind](
                location.bucket,
                prefix=location.path or None,
                config=dict(location.options),
                client_options={**self._options, "connect_timeout": CONNECT, **limits},
                retry_config=retry,
                **self._identity,
            )
        except (BaseError, ValueError) as error:
            raise ConfigurationError(str(location), f"cannot be used: {error}", "check its variables") from None
