# SPDX-License-Identifier: Apache-2.0
"""Stand-ins for services whose S3 API differs from Amazon's. Each is a rule for s3_proxy.Proxy that
keeps one bucket in memory. They follow published descriptions, and check no signature."""

import itertools
import threading
import urllib.parse

from s3_proxy import Request, Response, error

PAGE = 3  # Versions in a page, so that every listing must be continued.


def element(name: str, *children: str, **fields: object) -> str:
    inner = "".join(f"<{field}>{value}</{field}>" for field, value in fields.items())
    return f"<{name}>{inner}{''.join(children)}</{name}>"


def document(name: str, *children: str, **fields: object) -> Response:
    return Response(200, element(name, *children, **fields).encode())


class Amazon:
    """A bucket with versioning. `versions` has the newest last, and None is a delete marker."""

    version_parameter = "versionId"

    def __init__(self) -> None:
        self.versions: dict[str, dict[int, bytes | None]] = {}
        self.parts: dict[int, bytes] = {}
        self.numbers, self.lock = itertools.count(1), threading.RLock()

    def __call__(self, request: Request) -> Response:
        key = urllib.parse.unquote(request.target.partition("?")[0])[1:].partition("/")[2]
        with self.lock:
            return self.special(request) or getattr(self, request.method.lower())(key, request)

    def special(self, request: Request) -> Response | None:
        return None

    def current(self, key: str) -> bytes | None:
        return [None, *self.versions.get(key, {}).values()][-1]

    def store(self, key: str, data: bytes | None) -> None:
        with self.lock:
            self.versions.setdefault(key, {})[next(self.numbers)] = data

    def kept(self) -> set[str]:
        """The keys of which any bytes remain."""
        with self.lock:
            return {key for key, versions in self.versions.items() if any(versions.values())}

    def rows(self, prefix: str) -> list[tuple[str, int]]:
        return sorted((key, -number) for key, versions in self.versions.items()
                      for number in versions if key.startswith(prefix))

    def listing(self, query: dict[str, str]) -> Response:
        if "versions" not in query:
            return document("ListBucketResult", *(
                element("Contents", Key=key, Size=len(data)) for key in sorted(self.versions)
                if key.startswith(query["prefix"]) and (data := self.current(key)) is not None),
                IsTruncated="false")
        after = query.get("key-marker", ""), -int(query.get("version-id-marker", 0))
        rows = [row for row in self.rows(query["prefix"]) if row > after]
        last = rows[PAGE - 1] if len(rows) > PAGE else ("", 0)
        return document("ListVersionsResult", *(
            element("DeleteMarker" if data is None else "Version", Key=key, VersionId=-number,
                    Size=len(data or b""), IsLatest=str(-number == max(self.versions[key])).lower())
            for key, number in rows[:PAGE] for data in [self.versions[key][-number]]),
            IsTruncated=str(len(rows) > PAGE).lower(), NextKeyMarker=last[0],
            NextVersionIdMarker=-last[1])

    def get(self, key: str, request: Request) -> Response:
        if not key:
            return self.listing(request.query)
        if (data := self.current(key)) is None:
            return error(404, "NoSuchKey")
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        piece = data[first:last + 1]
        span = f"bytes {first}-{first + len(piece) - 1}/{len(data)}"
        return (Response(206, piece, {"etag": '"1"', "content-range": span}) if piece
                else error(416, "InvalidRange"))

    def put(self, key: str, request: Request) -> Response:
        if "partNumber" in request.query:
            self.parts[int(request.query["partNumber"])] = request.body
        else:
            self.store(key, request.body)
        return Response(200, headers={"etag": '"1"'})

    def post(self, key: str, request: Request) -> Response:
        if "uploads" in request.query:
            self.parts = {}
            return document("InitiateMultipartUploadResult", UploadId="u")
        if "if-none-match" in request.headers and self.current(key) is not None:
            return error(412, "PreconditionFailed")
        self.store(key, b"".join(self.parts[number] for number in sorted(self.parts)))
        return document("CompleteMultipartUploadResult")

    def delete(self, key: str, request: Request) -> Response:
        if version := request.query.get(self.version_parameter):
            self.versions.get(key, {}).pop(int(version), None)
        elif "uploadId" not in request.query:
            self.store(key, None)
            return Response(204, headers={"x-amz-delete-marker": "true"})
        return Response(204)


class Google(Amazon):
    """Has generations without delete markers, and no conditions on multipart uploads."""

    version_parameter = "generation"

    def special(self, request: Request) -> Response | None:
        if ("versions" in request.query
                and request.headers.get("x-amz-interop-list-objects-format") != "enabled"):
            return document("ListBucketResult", IsTruncated="false")
        return error(400, "NotImplemented") if "if-none-match" in request.headers else None

    def rows(self, prefix: str) -> list[tuple[str, int]]:
        return [row for row in super().rows(prefix) if self.versions[row[0]][-row[1]] is not None]

    def delete(self, key: str, request: Request) -> Response:
        if not request.query and self.current(key) is None:
            return error(404, "NoSuchKey")
        return Response(super().delete(key, request).status)


class Backblaze(Amazon):
    """Always keeps versions, and rejects conditional writes and headers that it does not know."""

    def special(self, request: Request) -> Response | None:
        known = ("x-amz-date", "x-amz-content-sha256", "x-amz-meta-")
        if any(one.startswith("x-amz-") and not one.startswith(known) for one in request.headers):
            return error(400, "InvalidArgument")
        return error(501, "NotImplemented") if "if-none-match" in request.headers else None


class Cloudflare(Amazon):
    """Has no versions and no AWS regions, and needs parts of equal size."""

    def __call__(self, request: Request) -> Response:
        response = super().__call__(request)
        response.headers.pop("x-amz-delete-marker", None)
        response.headers["server"] = "cloudflare"
        return response

    def special(self, request: Request) -> Response | None:
        if request.headers["authorization"].split("/")[2] not in ("auto", "us-east-1"):
            return error(400, "InvalidRegionName")
        if request.method == "POST" and len({len(self.parts[number])
                                             for number in sorted(self.parts)[:-1]}) > 1:
            return error(400, "InvalidPart")
        has_version = {"versions", "versionId"} & request.query.keys()
        return error(501, "NotImplemented") if has_version else None

    def store(self, key: str, data: bytes | None) -> None:
        self.versions[key] = {1: data}
