"""Mapping of obstore errors to archive errors.

obstore exposes the store's error code only in the message. The code is needed because the HTTP status is ambiguous: an
ingress without a backend returns 404, just like a store for a missing object.
"""

from __future__ import annotations

import re

from obstore.exceptions import BaseError, NotSupportedError, PermissionDeniedError, UnauthenticatedError

from pgarchive.errors import AlreadyStored, ArchiveError, Frozen, Missing, Refused, Unavailable

MISSING = ("NoSuchKey", "BlobNotFound")
"""Error codes for a missing object: S3 and Google, then Azure."""
TAKEN = "BlobAlreadyExists"
DENIED = "AccessDenied"
FROZEN = ("InvalidObjectState", "BlobArchived", "BlobBeingRehydrated")
UPLOAD_GONE = ("NoSuchUpload", "InvalidBlockList")
"""The multipart upload no longer exists. The object may already be complete."""
WRONG_REGION = ("AuthorizationHeaderMalformed", "IncorrectEndpoint", "PermanentRedirect")
"""S3 error codes for a request to the wrong region."""
TRANSIENT_CODES = frozenset(
    {
        "ExpiredToken",
        "ExpiredTokenException",
        "IDPCommunicationError",
        "InternalError",
        "OperationAborted",
        "RequestExpired",
        "RequestTimeTooSkewed",
        "RequestTimeout",
        "ServiceUnavailable",
        "SlowDown",
    }
)
"""Codes that are worth a retry with a new signature, whatever the HTTP status."""
_TRANSIENT_STATUSES = frozenset({404, 408, 409, 425, 429})
_QUERY = re.compile(r"\?[^\s)\"']+")
# The second alternatives match errors from bulk deletes.
_STATUS = re.compile(r"status code: (\d{3})|\(code: (\d{3})\)")
_CODE = re.compile(r"<Code>(\w+)</Code>|\(code: ([A-Za-z]\w*)\)")
_BLOB_NOT_FOUND = "The specified blob does not exist"
"""Azure's message for BlobNotFound. For a bulk delete, obstore reports only the message."""
_IMMUTABLE = "blob is immutable"
"""Part of Azure's message if a policy or a legal hold protects an object. Its status, 409, is otherwise transient."""
_NODE_IDENTITY = "//169.254.169.254/"
"""The address at which a store's client asks for credentials if it was given none."""
_MESSAGE = re.compile(r"<Message>\s*([^<\n]*)")
"""Its first line. Azure adds the request's ID and time."""
_RETRY_SETTINGS = re.compile(r", max_retries: \d+, retry_timeout: \S+ ?")
_CAUSES = {"ConnectionRefused": "the connection was refused", "kind: Timeout": "no answer in time"}
"""What only the later lines of an error tell."""


class Transient(Unavailable):
    """A failure that may disappear on retry. ``timed_out`` is true if the request timed out."""

    def __init__(self, message: str, *, timed_out: bool = False) -> None:
        super().__init__(message)
        self.timed_out = timed_out


class UploadGone(Transient):
    """See ``UPLOAD_GONE``."""


class WrongRegion(Unavailable):
    """The bucket is, or may be, in another region than the one that was asked."""


class NotSupported(Unavailable):
    """The store does not know this kind of request."""


def meaning(error: Exception, name: str, store: object) -> ArchiveError:
    """The error to raise for what obstore raised about the object ``name``."""
    text = str(error)
    code, status = _code(text), int(found[1] or found[2]) if (found := _STATUS.search(text)) else 0
    place = f"{name} in {store}" if name.strip("/") else store
    message = f"{place}: {_readable(text, code, status) or type(error).__name__}"
    if _NODE_IDENTITY in text:
        message += "; no credentials are set, and the node's identity is unavailable"
    if status == 412 or code == TAKEN:
        return AlreadyStored(f"{name} is in {store} already")
    if code in MISSING or _BLOB_NOT_FOUND in text:
        return Missing(f"{name} is not in {store}")
    if code in (*UPLOAD_GONE, *FROZEN):
        return UploadGone(message) if code in UPLOAD_GONE else Frozen(message)
    if code in WRONG_REGION or "BareRedirect" in text:
        return WrongRegion(f"{message}; set AWS_REGION to the region of the bucket")
    if status == 400 and not code:
        # The answer to HEAD has no document with a code.
        return WrongRegion(message)
    if code in TRANSIENT_CODES:
        return Transient(message)
    if isinstance(error, (NotSupportedError, NotImplementedError)) or status == 501:
        return NotSupported(message)
    is_denied = status in (401, 403) or code == DENIED or _IMMUTABLE in text
    if is_denied or isinstance(error, (PermissionDeniedError, UnauthenticatedError)):
        return Refused(message)
    if not isinstance(error, (BaseError, OSError)) or _is_final(code, status):
        return Unavailable(message)
    return Transient(message, timed_out="kind: Timeout" in text)


def _is_final(code: str, status: int) -> bool:
    """True if a retry would fail in the same way."""
    if status:
        return status < 500 and status not in _TRANSIENT_STATUSES
    return bool(code)


def _code(text: str) -> str:
    """Extract the store's error code, such as ``SlowDown``; empty if there is none."""
    found = _CODE.search(text)
    return (found[1] or found[2]) if found else ""


def _readable(text: str, code: str, status: int) -> str:
    """Reduce an error to one line without URL queries, which may contain tokens."""
    if code and status:
        explanation = _MESSAGE.search(text)
        return f"{status} {code}{f': {explanation[1]}' if explanation else ''}"[:500].rstrip(". \r")
    lines = [line.strip() for line in _QUERY.sub("?…", text).splitlines() if line.strip()]
    cause = next((f" ({words})" for sign, words in _CAUSES.items() if sign in text), "")
    return _RETRY_SETTINGS.sub("", lines[0])[:500] + cause if lines else ""
