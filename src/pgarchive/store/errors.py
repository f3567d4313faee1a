"""Errors of obstore → errors of the archive.

obstore tells the kind of an error by its class, and the store's own code only in the text. The code counts: a page of
an ingress without a backend has the same status, 404, as the answer that an object is missing.
"""

from __future__ import annotations

import re

from obstore.exceptions import BaseError, NotSupportedError, PermissionDeniedError, UnauthenticatedError

from pgarchive.errors import AlreadyStored, ArchiveError, Missing, Refused, Unavailable

MISSING = ("NoSuchKey", "BlobNotFound")
"""All that S3 and Google, and Azure, answer for an object that does not exist."""
TAKEN = "BlobAlreadyExists"
DENIED = "AccessDenied"
UPLOAD_GONE = ("NoSuchUpload", "InvalidBlockList")
"""The parts of a large object are no longer waiting: the object may be complete already."""
ELSEWHERE = ("AuthorizationHeaderMalformed", "IncorrectEndpoint", "PermanentRedirect")
"""Answers of S3 in a region where the bucket is not."""
MAY_PASS = frozenset(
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
"""Codes with which the same request may succeed later, signed again, whatever their status."""
_STATUSES_THAT_PASS = frozenset({404, 408, 409, 425, 429})
_QUERY = re.compile(r"\?[^\s)\"']+")
# The second forms are those of objects that are deleted together.
_STATUS = re.compile(r"status code: (\d{3})|\(code: (\d{3})\)")
_CODE = re.compile(r"<Code>(\w+)</Code>|\(code: ([A-Za-z]\w*)\)")
_BLOB_NOT_FOUND = "The specified blob does not exist"
"""Azure's message with that code, which is all that obstore tells of it when blobs are deleted together."""
_MESSAGE = re.compile(r"<Message>([^<]*)</Message>")


class Passing(Unavailable):
    """The same request may succeed later. ``timed_out``: it took longer than it was allowed to."""

    def __init__(self, message: str, *, timed_out: bool = False) -> None:
        super().__init__(message)
        self.timed_out = timed_out


class UploadGone(Passing):
    """See ``UPLOAD_GONE``."""


class Elsewhere(Unavailable):
    """The bucket is, or may be, in another region than the one that was asked."""


class NotSupported(Unavailable):
    """The store does not know this kind of request."""


def meaning(error: Exception, name: str, store: object) -> ArchiveError:
    """The error to raise for what obstore raised about the object ``name``."""
    text = str(error)
    code, status = _code(text), int(found[1] or found[2]) if (found := _STATUS.search(text)) else 0
    message = f"{name} in {store}: {_readable(text, code, status) or type(error).__name__}"
    if status == 412 or code == TAKEN:
        return AlreadyStored(f"{name} is in {store} already")
    if code in MISSING or _BLOB_NOT_FOUND in text:
        return Missing(f"{name} is not in {store}")
    if code in UPLOAD_GONE:
        return UploadGone(message)
    if code in ELSEWHERE or "BareRedirect" in text:
        return Elsewhere(f"{message}; set AWS_REGION to the region of the bucket")
    if status == 400 and not code:
        # The answer to HEAD has no document with a code.
        return Elsewhere(message)
    if code in MAY_PASS:
        return Passing(message)
    if isinstance(error, (NotSupportedError, NotImplementedError)) or status == 501:
        return NotSupported(message)
    if isinstance(error, (PermissionDeniedError, UnauthenticatedError)) or status in (401, 403) or code == DENIED:
        return Refused(message)
    if not isinstance(error, (BaseError, OSError)) or _is_final(text, code, status):
        return Unavailable(message)
    return Passing(message, timed_out="kind: Timeout" in text)


def _is_final(text: str, code: str, status: int) -> bool:
    """Whether the same request would always end in the same way."""
    if status:
        return status < 500 and status not in _STATUSES_THAT_PASS
    return bool(code)


def _code(text: str) -> str:
    """The store's own, such as ``SlowDown``; empty when its answer had none."""
    found = _CODE.search(text)
    return (found[1] or found[2]) if found else ""


def _readable(text: str, code: str, status: int) -> str:
    """One line, without the query of an address, in which a token may stand."""
    if code and status:
        explanation = _MESSAGE.search(text)
        return f"{status} {code}{f': {explanation[1]}' if explanation else ''}"[:500]
    lines = [line.strip() for line in _QUERY.sub("?…", text).splitlines() if line.strip()]
    return lines[0][:500] if lines else ""
