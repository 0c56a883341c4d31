# SPDX-License-Identifier: Apache-2.0
"""Explains the S3 failures of pyarrow and deltalake, which report them only as text."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

from ._errors import Error, FileNotFound, Refused
from ._s3_settings import S3Settings

_FROM_S3 = re.compile(r"AWS Error|Error performing|S3 error")
_CODE = re.compile(r"(?:AWS Error |ExceptionName: |<Code>|HTTP status )(\w+)|(403) Forbidden")
_DOCUMENT = re.compile(r"(?s)<Error\b.*")  # It can quote the request, with its session token.
_UNREACHABLE = re.compile(r"NETWORK_CONNECTION|error sending request")
# A HEAD request has no error document, so wrong keys and missing rights look the same.
_DENIED = ("the server denied access to {url}: check that AWS_ACCESS_KEY_ID and "
           "AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, are valid, and that they may list and read "
           "there; publish() must also write and delete")
_CAUSES = (  # The first match counts, because most of these failures also have the status 403.
    ({"expiredtoken", "invalidtoken", "invalidtokenid"},
     "the session token for {url} has expired or is invalid: renew the credentials"),
    ({"requesttimetooskewed"},
     "the server of {url} refused the time of the request: correct this machine's clock"),
    ({"permanentredirect", "authorizationheadermalformed", "301"},
     "{url} is not in the region {region}: set AWS_REGION to the bucket's region"),
    ({"accessdenied", "invalidaccesskeyid", "signaturedoesnotmatch", "403"}, _DENIED))


def no_bucket(url: str, settings: S3Settings) -> FileNotFound:
    """Return the error for a bucket that does not exist."""
    return FileNotFound(f"the bucket of {url} does not exist at {settings.endpoint or 'AWS'}: "
                        "create it, or correct the URL or AWS_ENDPOINT_URL")


def _codes(error: Exception) -> set[str]:
    return {"".join(found).replace("_", "").lower() for found in _CODE.findall(str(error))}


def is_denied(error: Exception) -> bool:
    """Return whether a library's error says that the credentials lack a right."""
    return bool(_codes(error) & {"accessdenied", "403"})


def _remove_credentials(error: BaseException | None, settings: S3Settings) -> None:
    """Edit an error and those that led to it, because a traceback shows them all."""
    while error is not None:
        if not isinstance(error, Error) and _FROM_S3.search(text := str(error)):
            text = _DOCUMENT.sub(lambda found: " ".join(re.findall(r"<Code>(\w+)", found[0])), text)
            for name, value in settings.keys.items():
                text = text.replace(value, f"<{name}>")
            error.args = (text,)
        error = error.__context__


@contextmanager
def explained(url: str, settings: S3Settings) -> Iterator[None]:
    """Turn known failures into an OSError with a remedy, and remove credentials from all."""
    try:
        yield
    except Exception as error:
        text, codes = str(error), _codes(error)
        _remove_credentials(error, settings)
        if isinstance(error, Error) or not _FROM_S3.search(text):
            raise
        if "nosuchbucket" in codes:
            raise no_bucket(url, settings) from error
        for names, message in _CAUSES:
            if codes & names:
                raise Refused(message.format(url=url, region=settings.region)) from error
        if _UNREACHABLE.search(text):
            raise Refused(f"cannot reach {settings.endpoint or 'AWS'} for {url}: check the "
                          "network, the server's certificate and AWS_ENDPOINT_URL") from error
        raise
