"""Classification of the errors that obstore reports."""

from __future__ import annotations

import pytest
from obstore.exceptions import AlreadyExistsError, GenericError, PermissionDeniedError

from pgarchive.errors import AlreadyStored, ArchiveError, Missing, Refused, Unavailable
from pgarchive.store import open_store
from pgarchive.store.errors import NotSupported, Transient, UploadGone, WrongRegion, meaning
from tests.support.host.addresses import free_port
from tests.support.stores.object_stores import S3_KEYS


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


def test_a_message_is_one_line_without_an_empty_name_or_a_final_full_stop() -> None:
    text = answer(403, "AuthorizationFailure").replace("why", "The key is wrong.\nRequestId:1\nTime:2")
    assert str(meaning(GenericError(text), "/", "azure://a")) == "azure://a: 403 AuthorizationFailure: The key is wrong"


def test_a_refused_connection_is_named() -> None:
    address = f"http://127.0.0.1:{free_port('127.0.0.1')}"
    store = open_store({"WALG_S3_PREFIX": "s3://a/b", "AWS_ENDPOINT": address, **S3_KEYS}, patience=0.5)
    with pytest.raises(Unavailable, match="the connection was refused") as failure:
        store.listing("")
    assert "max_retries" not in str(failure.value)
