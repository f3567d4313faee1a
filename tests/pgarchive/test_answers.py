"""Classification of the errors that obstore reports."""

from __future__ import annotations

import pytest
from obstore.exceptions import AlreadyExistsError, GenericError, PermissionDeniedError

from pgarchive.errors import AlreadyStored, ArchiveError, Missing, Refused, Unavailable
from pgarchive.store.errors import NotSupported, Transient, UploadGone, WrongRegion, meaning


def answer(status: int, code: str = "") -> str:
    document = f'<?xml version="1.0"?>\n<Error><Code>{code}</Code><Message>why</Message></Error>' if code else "a page"
    return f"Error performing GET http://host/a?token=secret in 1ms - non-2xx status code: {status} Word: {document}"


@pytest.mark.parametrize(
    ("error", "kind"),
    [
        (FileNotFoundError(answer(404, "NoSuchKey")), Missing),
        (FileNotFoundError(answer(404, "BlobNotFound")), Missing),
        (
            FileNotFoundError("Bulk delete request failed for a: The specified blob does not exist. (code: 404)"),
            Missing,
        ),
        (FileNotFoundError(answer(404)), Transient),
        (FileNotFoundError(answer(404, "NoSuchBucket")), Transient),
        (FileNotFoundError(answer(404, "ContainerNotFound")), Transient),
        (FileNotFoundError(answer(404, "NoSuchUpload")), UploadGone),
        (AlreadyExistsError(answer(412, "PreconditionFailed")), AlreadyStored),
        (AlreadyExistsError(answer(409, "BlobAlreadyExists")), AlreadyStored),
        (AlreadyExistsError(answer(409, "ConditionalRequestConflict")), Transient),
        (GenericError(answer(503, "SlowDown")), Transient),
        (GenericError(answer(429)), Transient),
        (GenericError("HTTP error: error sending request"), Transient),
        (PermissionDeniedError(answer(403, "ExpiredToken")), Transient),
        (PermissionDeniedError(answer(403, "AccessDenied")), Refused),
        (GenericError("DeleteObjects request failed for key a: no (code: AccessDenied)"), Refused),
        (GenericError(answer(403)), Refused),
        (GenericError(answer(400, "InvalidRequest")), Unavailable),
        (GenericError("Received redirect without LOCATION\n\ninner: BareRedirect"), WrongRegion),
        (GenericError(answer(501, "NotImplemented")), NotSupported),
    ],
)
def test_errors_are_classified_by_their_code(error: Exception, kind: type[ArchiveError]) -> None:
    found = meaning(error, "a", "s3://bucket")
    assert type(found) is kind
    assert "secret" not in str(found)


def test_a_failed_request_for_the_nodes_identity_names_the_missing_credentials() -> None:
    error = OSError("Generic S3 error: Error performing PUT http://169.254.169.254/latest/api/token in 2s")
    assert "no credentials are set" in str(meaning(error, "wal_005", "s3://bucket"))
