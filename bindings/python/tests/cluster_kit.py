# SPDX-License-Identifier: Apache-2.0
"""A table of all types, what other programs must see in its published copy, and places for it.

pytest loads this module's fixtures after a test has imported it: PYTEST_DONT_REWRITE.
"""

import json
import os
import sys
import uuid
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path

import deltalake
import numpy as np
import pyarrow as pa
import pyarrow.fs
import pyarrow.parquet as pq
import pytest

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests" / "support"))

import s3_proxy  # noqa: E402
import s3_servers  # noqa: E402

FORMATS = ("parquet", "delta")
EARLY = datetime(1, 1, 2, 0, 0, 0, 1, UTC)
LATE = datetime(9999, 12, 30, 23, 59, 59, 999999, UTC)
NOON = datetime(2024, 2, 29, 12, 0, 0, 7, UTC)


def same(*values):
    return [(value, value) for value in values]


def vector(dtype, values):
    return np.array(values, dtype), values


# The type of each column, and two pairs of a stored value and its published form.
COLUMNS = {
    "flag": ("bool", same(True, False)),
    **{f"i{size}": (f"i{size}", same(-2**(8 * size - 1), 2**(8 * size - 1) - 1))
       for size in (1, 2, 4, 8)},
    **{f"u{size}": (f"u{size}", same(0, 2**(8 * size) - 1)) for size in (1, 2, 4)},
    "u8": ("u8", [(0, Decimal(0)), (2**64 - 1, Decimal(2**64 - 1))]),
    "f2": ("f2", same(65504.0, 2.0**-24)),
    "f4": ("f4", same(float("nan"), -0.0)),
    "f8": ("f8", same(5e-324, float("-inf"))),
    "str": ("str", same("", "Zoë \0 \U0001f600")),
    "bytes": ("bytes", same(b"", b"\0\xff")),
    "json": ("json", [({"a": [1, None]}, '{"a":[1,null]}'), ("text", '"text"')]),
    "time": ("time", same(EARLY, LATE)),
    "time_ns": ("time_ns", [(np.datetime64("2024-02-29T12:00:00.000007", "ns"), NOON),
                            (np.datetime64(-1000, "ns"),
                             datetime(1969, 12, 31, 23, 59, 59, 999999, UTC))]),
    "date": ("date", same(date(1, 1, 1), date(1582, 10, 10))),
    "time_of_day": ("time_of_day", [(time(0), 0), (time(23, 59, 59, 999999), 86399999999)]),
    "duration": ("duration", [(timedelta(microseconds=-1), -1), (timedelta(1), 86400 * 10**6)]),
    "duration_ns": ("duration_ns", [(np.timedelta64(count, "ns"), count) for count in (-1, 2**62)]),
    "decimal": ("decimal(38,2)", same(Decimal("9" * 36 + ".99"), Decimal("-0.10"))),
    "price": ("decimal(5,2)", same(Decimal("999.99"), Decimal("0.00"))),
    "embedding": ("f4[2]", [vector("f4", [0.5, float("nan")]), vector("f4", [1.0, 2.0])]),
    "halves": ("f2[2]", [vector("f2", [0.5, 2.0]), vector("f2", [-1.0, 0.0])]),
    "image": ("u1[2,2]", [vector("u1", [[0, 255], [1, 2]]), vector("u1", [[3, 4], [5, 6]])]),
    "floats": ("list[f8]", same([1.0, 2.0], [3.0, 4.0])),
    "words": ("list[str]", same([], ["a", None])),
    "counts": ("list[u8]", [([2**64 - 1], [Decimal(2**64 - 1)]), ([None], [None])]),
    "notes": ("list[json]", [([{"a": 1}, "b"], ['{"a":1}', '"b"']), ([], [])]),
    "spans": ("list[list[duration]]", [([[timedelta(0, 1)], None], [[10**6], None]), ([], [])]),
    "boxes": ("list[u2[2]]", [([np.array([1, 65535], "u2"), None], [[1, 65535], None]), ([], [])]),
    "an odd, name.{é}=(1);`": ("i8", same(1, 2)),
}
KEY = {"site": "str", "id": "u8"}
KEYS = [("", 0), ("a/b", 2**64 - 1), ("none", 7)]
PUBLISHED = [{"site": site, "id": Decimal(number),
              **{name: pairs[at][1] if at < 2 else None for name, (_, pairs) in COLUMNS.items()}}
             for at, (site, number) in enumerate(KEYS)]


def every_type(space):
    """Returns a table with two rows of extreme values and one without values, tagged v1."""
    table = space.table("all", {name: kind for name, (kind, _) in COLUMNS.items()}, key=KEY)
    table.update({key: {name: pairs[at][0] if at < 2 else None
                        for name, (_, pairs) in COLUMNS.items()} for at, key in enumerate(KEYS)})
    space.tag("v1")
    return table


def numbers(space, tag, count, value):
    """Writes `value` to the rows 0 to count - 1 of the table "numbers", and tags the result."""
    table = space.table("numbers", {"x": "i8"}, key={"id": "i8"})
    table.load({"id": np.arange(count), "x": np.full(count, value)})
    space.tag(tag)
    return table


def rows_of(count, value):
    return [{"id": at, "x": value} for at in range(count)]


def exact(value):
    """Returns a form that tells 1 from 1.0 and 0.0 from -0.0, and in which NaN equals NaN."""
    if isinstance(value, dict):
        return {name: exact(one) for name, one in value.items()}
    if isinstance(value, (list, tuple)):
        return [exact(one) for one in value]
    if isinstance(value, np.ndarray):
        return str(value.dtype), exact(value.tolist())
    return repr(value.astimezone(UTC) if isinstance(value, datetime) else value)


def assert_same_table(found, expected):
    def parts(table):
        return [table.key_kinds, *sorted(table.columns_kinds), *exact(list(table.items()))]

    for one, other in zip(parts(found), parts(expected), strict=True):
        assert one == other, f"{one}\n{other}"


class Site:
    """A directory or a prefix, as other programs reach it."""

    def __init__(self, folder, server=None):
        self.server = server
        if server is None:
            self.url = self.path = str(folder)
            self.system, self.options = pyarrow.fs.LocalFileSystem(), None
            return
        self.url = server.url(f"{uuid.uuid4().hex}/{folder.name}")
        self.path = self.url.removeprefix("s3://")
        self.system = pyarrow.fs.S3FileSystem(
            access_key=s3_servers.ACCESS_KEY, secret_key=s3_servers.SECRET_KEY,
            region=s3_servers.REGION, endpoint_override=server.endpoint)
        self.options = {"AWS_ALLOW_HTTP": "true"}

    def files(self):
        """Returns the contents of all files, including hidden ones."""
        selector = pyarrow.fs.FileSelector(self.path, allow_not_found=True, recursive=True)
        return {info.path[len(self.path) + 1:]: self.system.open_input_file(info.path).read()
                for info in self.system.get_file_info(selector) if info.is_file}

    def put(self, name, data):
        if self.server is None:
            os.makedirs(os.path.dirname(f"{self.path}/{name}"), exist_ok=True)
        with self.system.open_output_stream(f"{self.path}/{name}") as file:
            file.write(data)

    def delta(self):
        return deltalake.DeltaTable(self.url, storage_options=self.options)

    def write_delta(self, rows, **more):
        deltalake.write_deltalake(self.url, pa.Table.from_pylist(rows),
                                  storage_options=self.options, **more)

    def rows(self, format):
        if format == "delta":
            return pa.table(self.delta().scan()).to_pylist()
        return pq.read_table(self.path, filesystem=self.system).to_pylist()

    def record(self):
        (data,) = (data for name, data in self.files().items() if name.endswith(".parquet"))
        return json.loads(pq.read_metadata(pa.py_buffer(data)).metadata[b"meshsync.publication"])


def clear_aws_variables(monkeypatch):
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture(scope="session")
def s3_server():
    with getattr(s3_servers, os.environ.get("MESHSYNC_S3_SERVER", "Minio"))() as server:
        yield server


@pytest.fixture
def bucket(s3_server, tmp_path, monkeypatch):
    clear_aws_variables(monkeypatch)
    for name, value in s3_server.environment().items():
        monkeypatch.setenv(name, value)
    return Site(tmp_path / "out", s3_server)


@pytest.fixture
def proxy(bucket, monkeypatch):
    """Stands between meshsync and the bucket. Site.files() bypasses it."""
    with s3_proxy.Proxy(bucket.server.port) as found:
        for name, value in bucket.server.environment(found.endpoint).items():
            monkeypatch.setenv(name, value)
        # Otherwise pyarrow sends chunked bodies, which the proxy cannot read.
        monkeypatch.setenv("AWS_REQUEST_CHECKSUM_CALCULATION", "when_required")
        yield found


@pytest.fixture
def directory(tmp_path):
    return Site(tmp_path / "out")


@pytest.fixture(params=("directory", "bucket"))
def site(request):
    return request.getfixturevalue(request.param)
