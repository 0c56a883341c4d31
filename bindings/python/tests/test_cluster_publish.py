# SPDX-License-Identifier: Apache-2.0
"""A published table has exactly the rows of its tag, and appears completely or not at all."""

import json
import os
import shutil
import signal
import subprocess
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import deltalake
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from cluster_kit import (
    FORMATS,
    PUBLISHED,
    Site,
    assert_same_table,
    clear_aws_variables,
    every_type,
    exact,
    numbers,
    rows_of,
    s3_proxy,
    s3_servers,
)

import meshsync as ms
from meshsync import _places, _publish, _publish_formats, _s3_settings

pytest_plugins = ["cluster_kit"]
each_format = pytest.mark.parametrize("format", FORMATS)


def during_write(monkeypatch, action, batch=0):
    """Calls `action` once, when the next publisher has begun to write the given batch."""
    write = _publish_formats._write

    def interrupted(place, name, rows):
        def batches():
            for at, one in enumerate(rows.batches()):
                if at == batch:
                    action()
                yield one
        monkeypatch.setattr(_publish_formats, "_write", write)
        write(place, name, rows._replace(batches=batches))
    monkeypatch.setattr(_publish_formats, "_write", interrupted)


@each_format
def test_every_type_is_exact_and_loads_back(space, site, format):
    table = every_type(space)
    result = table.publish(site.url, format, tag="v1")
    assert result == (site.url, "v1", space.at("v1").freeze("all").digest, 3,
                      0 if format == "delta" else None, True)
    assert exact(site.rows(format)) == exact(PUBLISHED)
    back = space.table("back")
    assert back.load(site.url) == 3
    assert_same_table(back, table)
    assert [step.input for step in space.upstream("back")] == [site.url]


@each_format
def test_a_repeat_does_nothing_on_any_node(pair, bucket, format):
    here, there = pair
    table = numbers(here, "v1", 1000, 1)
    first = table.publish(bucket.url, format, tag="v1")
    table[0] = {"x": -1}
    there.wait(here.version)
    files, digest = bucket.files(), here.digest
    assert here.at("v1")["numbers"].publish(bucket.url + "/", format) == first._replace(
        written=False)
    assert not there.table("numbers").publish(bucket.url, format, tag="v1").written
    assert (bucket.files(), here.digest, there.digest) == (files, digest, digest)
    assert bucket.rows(format) == rows_of(1000, 1)


@each_format
def test_the_copy_and_the_space_record_the_lineage(space, bucket, format):
    table = space.table("t", {"x": "i8"})
    with space.txn(job="ingest", inputs=["https://ann:hidden@example.org/a.csv?sig=hidden"]):
        table["a"] = {"x": 1}
    space.tag("v1")
    space.alias("prod", "v1")
    result = table.publish(bucket.url, format, tag="prod")
    record = bucket.record()
    assert (record["space"], record["table"], record["tag"], record["digest"], record["rows"]) == (
        space.id, "t", "v1", result.digest, 1)
    assert record["tag_digest"] == space.at("v1").digest
    assert ("ingest", "https://example.org/a.csv") in [(one["job"], one["input"])
                                                      for one in record["lineage"]]
    if format == "delta":
        assert next(iter(bucket.delta().history()))["meshsync.publication"] == record
    (step,) = space.downstream("t")
    assert (step.input, step.job, step.notes["url"]) == ("t@v1", "publish", bucket.url)
    assert list(space.tables()) == ["t"]
    stored = b"".join(bucket.files().values()) + repr(tuple(vars(step).values())).encode()
    for secret in ("hidden", s3_servers.ACCESS_KEY, s3_servers.SECRET_KEY):
        assert secret.encode() not in stored


def test_parquet_is_replaced_only_on_request(space, site):
    table = numbers(space, "v1", 10, 1)
    numbers(space, "v2", 20, 2)
    table.publish(site.url, tag="v1")
    with pytest.raises(ms.Exists, match="at the tag 'v1'.*replace=True"):
        table.publish(site.url, tag="v2")
    assert site.rows("parquet") == rows_of(10, 1)
    assert table.publish(site.url, tag="v2", replace=True).written
    assert site.rows("parquet") == rows_of(20, 2) and list(site.files()) == ["meshsync.parquet"]


def test_delta_keeps_each_version_with_its_columns(space, site):
    table = numbers(space, "v1", 10, 1)
    space.table("numbers", {"x": "f8", "y": "u1"}, widen=True)[3] = {"x": 0.5, "y": 255}
    space.tag("v2")
    assert [table.publish(site.url, "delta", tag=tag).version for tag in ("v1", "v2")] == [0, 1]
    for version, tag in enumerate(("v1", "v2")):
        space.table(tag).load(site.url, version=version)
        assert_same_table(space.table(tag), space.at(tag)["numbers"])
        assert space.upstream(tag)[0].notes["delta.version"] == str(version)
    with pytest.raises(ms.Exists, match="holds table numbers"):
        space.tag("v3")
        space.table("v1").publish(site.url, "delta", tag="v3")
    site.delta().vacuum(0, dry_run=False, enforce_retention_duration=False)
    assert not table.publish(site.url, "delta", tag="v2").written


@each_format
def test_other_files_are_never_touched(space, site, format):
    table = numbers(space, "v1", 10, 1)
    sink = pa.BufferOutputStream()
    pq.write_table(pa.table({"x": [1]}), sink)
    for name in ("part-0.parquet", "meshsync.parquet", "year=2024/part-0.parquet", "_SUCCESS"):
        site.put(f"{len(name)}{name[0]}/{name}", sink.getvalue())
        files = site.files()
        with pytest.raises(ms.Exists, match="did not write"):
            table.publish(f"{site.url}/{len(name)}{name[0]}", format, tag="v1", replace=True)
        with pytest.raises(ms.Exists, match="is a file"):
            table.publish(f"{site.url}/{len(name)}{name[0]}/{name}", format, tag="v1")
        assert site.files() == files
    assert not space.downstream("numbers")


def test_a_delta_table_with_other_rows_is_refused(space, site):
    table = numbers(space, "v1", 10, 1)
    table.publish(site.url, "delta", tag="v1")
    site.write_delta([{"id": 99, "x": 9}], mode="append")
    files = site.files()
    for format in FORMATS:
        with pytest.raises(ms.Exists, match="did not write"):
            table.publish(site.url, format, tag="v1", replace=True)
    assert site.files() == files


@each_format
def test_an_inexact_value_names_its_row_and_writes_nothing(space, directory, format):
    table = space.table("t", {"at": "list[time_ns]", "x": "i8"}, key={"id": "i8"})
    table.update({at: {"at": [np.datetime64(1000 * at + (at == 700), "ns")], "x": at}
                  for at in range(1000)})
    space.tag("v1")
    with pytest.raises(ms.WrongType, match="row 700, column 'at'.*columns="):
        table.publish(directory.url, format, tag="v1")
    assert not os.path.exists(directory.path) and not space.downstream("t")
    table.publish(directory.url, format, tag="v1", columns=["x"])
    assert directory.rows(format) == [{"id": at, "x": at} for at in range(1000)]


KILLED = """
    import os, sys, meshsync as ms
    from meshsync import _publish_formats as formats
    folder, url, format, how = sys.argv[1:]
    write = formats._write

    def dies(place, name, rows):
        def batches():
            yield from rows.batches()
            if how == "raise":
                raise KeyboardInterrupt
            if how == "writing":
                os.kill(os.getpid(), 9)
        write(place, name, rows._replace(batches=batches))
        os.kill(os.getpid(), 9)
    formats._write, formats._GROUP_BYTES = dies, 1 << 20
    table = ms.open(folder, client=True).space("lab").table("big")
    table.publish(url, format, tag="v2", replace=True)
"""


@pytest.mark.parametrize("format, how", [("parquet", "writing"), ("parquet", "raise"),
                                         ("delta", "written")])
def test_a_killed_publisher_leaves_the_earlier_version(space, site, run, monkeypatch, format, how):
    monkeypatch.setattr(_places, "_CLAIM_SECONDS", 3)
    table = space.table("big", {"x": "bytes"}, key={"id": "i8"})
    table[0] = {"x": b"old"}
    space.tag("v1")
    table.publish(site.url, format, tag="v1")
    new = [{"id": at, "x": os.urandom(20_000)} for at in range(700)]  # More than one S3 part.
    table.load(new)
    space.tag("v2")
    run(KILLED, space.node.path, site.url, format, how,
        code=-(signal.SIGINT if how == "raise" else signal.SIGKILL))
    assert site.rows(format) == [{"id": 0, "x": b"old"}]
    assert table.publish(site.url, format, tag="v2", replace=True).written
    assert site.rows(format) == new
    assert not [name for name in site.files() if name.startswith(".")]


def test_a_first_delta_commit_that_failed_can_be_repeated(space, site, monkeypatch):
    table = numbers(space, "v1", 10, 1)
    with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
        patch.setattr(_publish_formats.DeltaTarget, "_commit", lambda *_: 1 / 0)
        table.publish(site.url, "delta", tag="v1")
    assert table.publish(site.url, "delta", tag="v1").version == 0
    assert site.rows("delta") == rows_of(10, 1)


@pytest.mark.parametrize("exists", (False, True))
@pytest.mark.parametrize("rival", ("v2", "v3"))
def test_a_delta_publisher_that_loses_a_race(space, bucket, monkeypatch, exists, rival):
    table = [numbers(space, f"v{at}", 10 * at, at) for at in (1, 2, 3)][0]
    if exists:
        table.publish(bucket.url, "delta", tag="v1")
    during_write(monkeypatch, lambda: table.publish(bucket.url, "delta", tag=rival))
    result = table.publish(bucket.url, "delta", tag="v2")
    assert (result.written, result.version) == (rival != "v2", exists + (rival != "v2"))
    assert bucket.rows("delta") == rows_of(20, 2)
    assert sum(name.endswith(".parquet") for name in bucket.files()) == result.version + 1


def test_a_parquet_publisher_that_loses_a_race(space, bucket, monkeypatch):
    table = [numbers(space, f"v{at}", 10 * at, at) for at in (1, 2)][0]
    during_write(monkeypatch, lambda: table.publish(bucket.url, tag="v2"))
    with pytest.raises(ms.Exists, match="'v2'"):
        table.publish(bucket.url, tag="v1")
    assert bucket.rows("parquet") == rows_of(20, 2)


def test_only_one_of_simultaneous_parquet_publishers_succeeds(space, bucket, monkeypatch):
    table = [numbers(space, f"v{at}", 10 * at, at) for at in (1, 2, 3)][0]
    together, create = threading.Barrier(3), _places.Bucket.create

    @contextmanager
    def slow_to_complete(place, name):
        with create(place, name) as file:
            together.wait(60)
            yield file
            time.sleep(0.3 * next(delays))

    delays = iter((1, 2, 3))
    monkeypatch.setattr(_places.Bucket, "create", slow_to_complete)
    with ThreadPoolExecutor(3) as pool:
        calls = {at: pool.submit(table.publish, bucket.url, tag=f"v{at}") for at in (1, 2, 3)}
    (winner,) = (at for at, call in calls.items() if not isinstance(call.exception(), ms.Exists))
    assert calls[winner].result().written and list(bucket.files()) == ["meshsync.parquet"]
    assert bucket.rows("parquet") == rows_of(10 * winner, winner)


@each_format
def test_concurrent_publishers_never_mix(space, site, format):
    table = [numbers(space, f"v{at}", 300 * at, at) for at in (1, 2, 3, 4)][0]
    together = threading.Barrier(4)

    def publish(at):
        together.wait()
        return table.publish(site.url, format, tag=f"v{at}", replace=True)

    with ThreadPoolExecutor(4) as pool:
        results = list(pool.map(publish, (1, 2, 3, 4)))
    assert site.rows(format) in [rows_of(300 * at, at) for at in (1, 2, 3, 4)]
    for at, result in enumerate(results if format == "delta" else (), 1):
        version = site.delta()
        version.load_as_version(result.version)
        assert pa.table(version.scan()).to_pylist() == rows_of(300 * at, at)


def test_a_tag_that_moves_or_is_deleted(space, directory, monkeypatch):
    table = numbers(space, "v1", 10, 1)
    opened = space.at("v1")["numbers"]
    table.publish(directory.url, "delta", tag="v1")
    space.untag("v1")
    with pytest.raises(ms.NotFound, match="no tag 'v1'"):
        table.publish(directory.url, "delta", tag="v1")
    numbers(space, "v1", 10, 2)
    with pytest.raises(ms.Conflict, match="given to other data"):
        opened.publish(directory.url, "delta")
    assert table.publish(directory.url, "delta", tag="v1").written
    numbers(space, "v2", 10, 3)
    during_write(monkeypatch, lambda: space.untag("v2"))
    with pytest.raises(ms.Conflict, match="was deleted"):
        table.publish(directory.url, "delta", tag="v2")
    assert directory.rows("delta") == rows_of(10, 2)


@each_format
def test_an_erasure_lists_the_copy_with_a_command_that_removes_it(space, tmp_path, format):
    site = Site(tmp_path / "it's 100% #1 $HOME")
    table = numbers(space, "v1", 3, 1)
    space.table("number")["a"] = 1
    table.publish(site.url, format, tag="v1")
    site.put(".mine", b"kept")
    assert space.erase("number", "a").copies == ()
    (copy,) = space.erase("numbers", 2).copies
    assert copy.kind == "published"
    assert copy.reason.startswith(f'"numbers" was published to {site.url} on device '
                                  f"{space.node.id[:8]} (if OPTIMIZE or another program")
    folder = space.node.path
    space.node.close()
    subprocess.run(["/bin/sh", "-c", copy.command], check=True, env={
        **os.environ, "PATH": f"{os.path.dirname(os.environ['MESHNODE'])}:/usr/bin:/bin"})
    assert [name for name in site.files() if not name.startswith("_delta_log")] == [".mine"]
    with ms.open(folder, network=False) as node:
        space = node.space("lab")
        assert space.erase("numbers", 1).copies == ()
        assert space.table("numbers").publish(site.url, format, tag="v1").written
        space.table("back").load(site.url)
        assert dict(space.table("back")) == {0: {"x": 1}}


def test_every_member_learns_of_a_copy_in_a_bucket(pair, bucket):
    here, there = pair
    numbers(here, "v1", 3, 1)
    there.wait(here.version)
    there.table("numbers").publish(bucket.url, "delta", tag="v1")
    here.wait(there.version)
    (copy,) = here.erase("numbers", 2).copies
    assert copy.reason.startswith(f'"numbers" was published to {bucket.url} (')
    assert copy.command.startswith("aws s3 rm ") and f"{bucket.url}'/ && " in copy.command
    assert here.table("numbers").publish(bucket.url, "delta", tag="v1").written
    assert bucket.rows("delta") == rows_of(2, 1)


def test_an_erasure_during_the_write_publishes_nothing(space, site, monkeypatch):
    table = numbers(space, "v1", 2000, 1)
    during_write(monkeypatch, lambda: space.erase("numbers", 1999, allow_pending=True))
    with pytest.raises(ms.Conflict, match="erased"):
        table.publish(site.url, tag="v1")
    assert site.files() == {}


def test_the_rows_are_those_that_a_read_at_the_tag_gives(tmp_path, exchange, directory):
    with (ms.open(tmp_path / "a", network=False) as one,
          ms.open(tmp_path / "b", network=False) as two):
        @one.merge("sum")
        def merge(rows):
            return {"x": sum(row["x"] for row in rows)}

        here = one.space("lab")
        table = here.table("t", {"x": "i8"}, merge="sum")
        there = two.join(here.invite())
        exchange(here, there)
        table["conflict"] = {"x": 1}
        there.table("t").update({"conflict": {"x": 2}, "quarantined": {"x": -1}})
        here.set_rules("t", {"properties": {"x": {"minimum": 0}}})
        exchange(here, there)
        table.put("expiring", {"x": 5}, ttl=3600)
        here.tag("v1")
        exchange(here, there)
        table.publish(directory.url, tag="v1")
        assert directory.rows("parquet") == [{"key": "conflict", "x": 3},
                                             {"key": "expiring", "x": 5}]
        with pytest.raises(ms.MergeMissing):
            there.table("t").publish(tmp_path / "other", tag="v1")


def test_the_opened_schema_decides_a_clash(tmp_path, exchange, directory):
    with (ms.open(tmp_path / "a", network=False) as one,
          ms.open(tmp_path / "b", network=False) as two):
        here = one.space("lab")
        there = two.join(here.invite())
        exchange(here, there)
        here.table("t", {"x": "i8"})["a"] = {"x": 1}
        there.table("t", {"x": "str"})["b"] = {"x": None}
        exchange(here, there)
        here.tag("v1")
        with pytest.raises(ms.WrongType, match="x"):
            here.table("t").publish(directory.url, tag="v1")
        here.table("t", {"x": "i8"}).publish(directory.url, tag="v1")
        assert directory.rows("parquet") == [{"key": "a", "x": 1}, {"key": "b", "x": None}]


@each_format
def test_unusual_tables(space, tmp_path, format):
    space.table("empty", {"x": "u1"}, key={"id": "i8"})
    space.table("loose").update({"a": {"x": 1}, "b": {"x": 2.5, "y": "text"}})
    space.table("raw", {"x": "i8"}).update({"b64:AA": {"x": 1}, b"\xff": {"x": 2}})
    space.table("text", {"x": "i8"}).update({"b64:AA": {"x": 1}, " ": {"x": 2}, "007": {"x": 3}})
    space.table("by_column", {"x": "i8", "y": "str"}, by_column=True)["a"] = {"x": 1}
    space.tag("v1")
    for name in ("empty", "loose", "raw", "text", "by_column"):
        space.table(name).publish(tmp_path / name, format, tag="v1")
        space.table(f"{name} back").load(tmp_path / name)
    assert Site(tmp_path / "empty").rows(format) == [] and not space.table("empty back")
    assert dict(space.table("loose back")) == {"a": {"x": 1.0, "y": None},
                                               "b": {"x": 2.5, "y": "text"}}
    assert dict(space.table("raw back")) == {b"b64:AA": {"x": 1}, b"\xff": {"x": 2}}
    for name in ("raw", "text", "by_column"):
        assert list(space.table(f"{name} back").values()) == list(space.table(name).values())
        with_text_keys = space.table(f"{name} again", dict(space.table(name).columns_kinds))
        with_text_keys.load(tmp_path / name)
        assert_same_table(with_text_keys, space.table(name))


def test_what_cannot_be_published(space, directory):
    space.files("files").write("a.bin", os.urandom(5000))
    space.table("plain")["a"] = 1
    space.table("cases", {"x": "i8", "X": "i8"})["a"] = {"x": 1, "X": 2}
    space.tag("v1")
    space.table("later", {"x": "i8"})["a"] = {"x": 1}
    for name, error, text in (("files", ms.WrongType, "a.bin"), ("plain", ms.WrongType, "a"),
                              ("cases", ms.Invalid, "both columns 'x' and 'X'"),
                              ("later", ms.NotFound, "use a later tag")):
        with pytest.raises(error, match=text):
            space.table(name).publish(directory.url, "delta", tag="v1")
    assert directory.files() == {}


def test_residency(node, directory):
    table = numbers(node.space("customers", require_label="eu"), "v1", 1, 1)
    for label in (None, "us"):
        with pytest.raises(ms.Refused, match="label='eu'"):
            table.publish(directory.url, tag="v1", label=label)
    with pytest.raises(ms.Invalid, match="requires no label"):
        numbers(node.space("open"), "v1", 1, 1).publish(directory.url, tag="v1", label="eu")
    assert directory.files() == {}
    table.publish(directory.url, tag="v1", label="eu")
    assert directory.record()["label"] == "eu"


def test_a_copy_that_cannot_be_recorded_is_not_written(tmp_path, directory):
    with ms.open(tmp_path / "a", listen="127.0.0.1:0") as one, ms.open(tmp_path / "b") as two:
        here = one.space("lab")
        numbers(here, "v1", 3, 1)
        there = two.join(here.invite(role="reader"), wait=20)
        there.wait(here.version)
        with pytest.raises(ms.Refused, match="device that may write"):
            there.table("numbers").publish(directory.url, tag="v1")
        with ms.open(one.path, read_only=True) as reader:
            with pytest.raises(ms.ReadOnly, match="client="):
                reader.space("lab").table("numbers").publish(directory.url, tag="v1")
    assert directory.files() == {}


@pytest.mark.parametrize("source", ("options", "profile", "s3 endpoint"))
def test_both_libraries_use_the_same_settings(space, bucket, tmp_path, monkeypatch, source):
    table = numbers(space, "v1", 3, 1)
    good = bucket.server.environment()
    keys = {name: good[name] for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")}
    closed = f"http://127.0.0.1:{s3_servers.free_port()}"
    (tmp_path / "keys").write_text("[default]\n[lab]\n" + "".join(
        f"{name.lower()} = {value}\n" for name, value in keys.items()))
    variables, options = {
        "options": ({"AWS_ENDPOINT_URL": closed, "AWS_ENDPOINT_URL_S3": closed,
                     **dict.fromkeys([*keys, "AWS_SESSION_TOKEN"], "wrong")},
                    {"aws_endpoint_url": bucket.server.endpoint, **keys}),
        "profile": ({"AWS_ENDPOINT_URL": bucket.server.endpoint, "AWS_PROFILE": "lab",
                     "AWS_SHARED_CREDENTIALS_FILE": str(tmp_path / "keys")}, None),
        "s3 endpoint": ({"AWS_ENDPOINT_URL": closed, "AWS_ENDPOINT_URL_S3": bucket.server.endpoint,
                         **keys}, None)}[source]
    clear_aws_variables(monkeypatch)
    for name, value in {"AWS_REGION": s3_servers.REGION, **variables}.items():
        monkeypatch.setenv(name, value)
    url = f"{bucket.url}/a b%+é=#"
    table.publish(url, "delta", tag="v1", storage_options=options)
    assert {name.split("/")[0] for name in bucket.files()} == {"a b%+é=#"}
    space.table("back").load(url, storage_options=options)
    with pytest.raises(ms.Invalid, match="contains %20"):
        table.publish(f"{bucket.url}/a%20b", "delta", tag="v1", storage_options=options)
    assert_same_table(space.table("back"), table)


@each_format
def test_a_refusal_by_the_server_shows_no_secret(space, bucket, monkeypatch, format):
    table = numbers(space, "v1", 3, 1)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "mistyped-secret")
    for call in (lambda: table.publish(bucket.url, format, tag="v1"),
                 lambda: table.load(bucket.url, format=format)):
        with pytest.raises(OSError, match="denied access to s3://.*AWS_ACCESS_KEY_ID") as caught:
            call()
        assert "mistyped-secret" not in str(caught.value) and not space.downstream("numbers")


@each_format
def test_a_missing_bucket(space, bucket, format):
    table = numbers(space, "v1", 3, 1)
    for call in (lambda: table.publish("s3://absent/t", format, tag="v1"),
                 lambda: table.load("s3://absent", format=format)):
        with pytest.raises(FileNotFoundError, match="bucket of s3://absent.* not exist.*create"):
            call()
    assert not space.downstream("numbers")


@pytest.mark.parametrize("status, code, text", (
    (403, "AccessDenied", "denied access"), (400, "ExpiredToken", "renew the credentials"),
    (404, "NoSuchBucket", "does not exist"), (400, "Unheard", "Unheard")))
@pytest.mark.parametrize("step", ("upload", "commit", "log", "scan"))
def test_a_failure_at_any_step_is_explained(space, bucket, proxy, step, status, code, text):
    table = numbers(space, "v1", 3, 1)
    numbers(space, "v2", 3, 2).publish(bucket.url, "delta", tag="v1")
    method, part = {"upload": ("PUT", ".parquet"), "commit": ("PUT", ".json"),
                    "log": ("GET", ".json"), "scan": ("GET", ".parquet")}[step]
    answer = s3_proxy.error(status, code, f"<Message>for {s3_servers.ACCESS_KEY}</Message>"
                                          "<Token-0>a-session-token</Token-0>")
    # As with a token that expires, all later requests fail too.
    proxy.rule = lambda _: answer if any(one.method == method and part in one.target
                                         for one in proxy.requests) else None
    proxy.requests.clear()
    with pytest.raises(Exception) as caught:
        table.load(bucket.url) if method == "GET" else table.publish(bucket.url, "delta", tag="v2")
    shown = "".join(traceback.format_exception(caught.value))
    assert s3_servers.ACCESS_KEY not in shown and "a-session-token" not in shown
    if (step, status) == ("log", 404):  # deltalake drops the code, and names the missing file.
        assert "File not found" in str(caught.value)
    else:
        assert text in str(caught.value)
        assert code == "Unheard" or isinstance(caught.value, OSError)


def test_only_a_denial_skips_the_look_for_an_outer_table(space, bucket, proxy):
    table = numbers(space, "v1", 3, 1)
    proxy.rule = lambda one: answer if bucket.path not in one.target + str(one.query) and (
        one.method == "HEAD") else None
    answer = s3_proxy.Response(0)
    with pytest.raises(OSError, match="cannot reach http://127.0.0.1"):
        table.publish(bucket.url, tag="v1")
    answer = s3_proxy.Response(403)
    assert table.publish(bucket.url, tag="v1").written


@pytest.mark.parametrize("variables, text", (
    ({"AWS_ACCESS_KEY_ID": "hidden\n"}, "AWS_ACCESS_KEY_ID in the environment has a line break"),
    ({"AWS_ENDPOINT_URL": "http://127.0.0.1/?sig=hidden"}, "without credentials"),
    ({"AWS_ENDPOINT": "http://127.0.0.1"}, "set AWS_ENDPOINT_URL instead")))
def test_settings_that_a_library_would_misread(monkeypatch, variables, text):
    clear_aws_variables(monkeypatch)
    keys = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
    for name, value in (keys | variables).items():
        monkeypatch.setenv(name, value)
    with pytest.raises(ms.Invalid, match=text) as caught:
        _s3_settings.s3_settings(None)
    assert "hidden" not in str(caught.value)


def test_a_long_lineage_is_cut_and_says_so(space, directory, monkeypatch):
    table = space.table("t", {"x": "i8"})
    for at in range(3):
        with space.txn(run=str(at)):
            table["a"] = {"x": at}
    space.tag("v1")
    monkeypatch.setattr(_publish, "_STEPS_MAX", 2)
    table.publish(directory.url, "delta", tag="v1")
    log = directory.files()["_delta_log/00000000000000000000.json"].splitlines()
    (added,) = (action["add"] for action in map(json.loads, log) if "add" in action)
    assert json.loads(added["stats"]) == {"numRecords": 1}
    record = directory.record()
    assert len(record["lineage"]) == 2 and not record["lineage_complete"]


@pytest.mark.parametrize("outer", FORMATS)
@each_format
def test_a_copy_inside_another_is_refused(space, site, outer, format):
    table = numbers(space, "v1", 3, 1)
    table.publish(site.url, outer, tag="v1")
    files = site.files()
    with pytest.raises(ms.Exists, match="inside another table"):
        table.publish(f"{site.url}/tags/v1", format, tag="v1")
    assert site.files() == files


def test_a_file_that_another_program_rewrote_is_not_the_publication(space, directory):
    table = numbers(space, "v1", 3, 1)
    table.publish(directory.url, tag="v1")
    path = f"{directory.path}/meshsync.parquet"
    pq.write_table(pq.read_table(path).slice(1), path)
    with pytest.raises(ms.Exists, match="did not write: delete it"):
        table.publish(directory.url, tag="v1")


def test_claims_that_cannot_be_deleted_block_nobody(space, bucket, monkeypatch):
    def refuse(*_):
        raise PermissionError

    monkeypatch.setattr(_places, "_CLAIM_SECONDS", 2)
    monkeypatch.setattr(_places.Bucket, "delete", refuse)
    for at in (1, 2):
        assert numbers(space, f"v{at}", 3, at).publish(bucket.url, tag=f"v{at}", replace=True)
    assert bucket.rows("parquet") == rows_of(3, 2)


def completes_the_copy(request):
    return request.method == "POST" and "meshsync.parquet?uploadId" in request.target


@pytest.mark.parametrize("slow_replaces, replaces", ((False, False), (False, True), (True, False)))
def test_a_slow_upload_overwrites_no_success(space, bucket, proxy, monkeypatch, slow_replaces,
                                             replaces):
    monkeypatch.setattr(_places, "_CLAIM_SECONDS", 2)
    table = [numbers(space, f"v{at}", 3, at) for at in (1, 2)][0]
    # pyarrow creates no client while a request of the same process is running.
    places = [_places.place_of(bucket.url, None) for _ in range(2)]
    monkeypatch.setattr(ms._cluster, "place_of", lambda *_: places.pop())
    arrived, resume = threading.Event(), threading.Event()

    def stall(_):
        arrived.set()
        resume.wait(60)

    proxy.inject(stall, when=completes_the_copy)
    with ThreadPoolExecutor(1) as pool:
        slow = pool.submit(table.publish, bucket.url, tag="v1", replace=slow_replaces)
        assert arrived.wait(60)
        try:
            with pytest.raises(ms.Busy, match="could overwrite"):
                table.publish(bucket.url, tag="v2", replace=replaces)
        finally:
            resume.set()
    assert slow.result().written and list(bucket.files()) == ["meshsync.parquet"]
    assert bucket.rows("parquet") == rows_of(3, 1)


def test_a_server_may_take_seconds_to_complete_an_upload(space, bucket, proxy):
    proxy.rule = lambda one: time.sleep(12) if completes_the_copy(one) else None
    assert numbers(space, "v1", 3, 1).publish(bucket.url, tag="v1").written


def test_an_upload_without_an_answer_keeps_its_claim(space, bucket, proxy, monkeypatch):
    monkeypatch.setattr(_places, "_CLAIM_SECONDS", 2)
    table = [numbers(space, f"v{at}", 3, at) for at in (1, 2)][0]
    proxy.rule = lambda one: s3_proxy.Response(0) if completes_the_copy(one) else None
    with pytest.raises(OSError):
        table.publish(bucket.url, tag="v1")
    proxy.rule = lambda _: None
    with pytest.raises(ms.Busy, match="if it has ended, delete"):
        table.publish(bucket.url, tag="v2")
    assert table.publish(bucket.url, tag="v1").written
    with pytest.raises(ms.Busy) as caught:
        table.publish(bucket.url, tag="v2", replace=True)
    bucket.system.delete_file(str(caught.value).rpartition(" s3://")[2])
    assert table.publish(bucket.url, tag="v2", replace=True).written


def test_the_same_rows_are_not_written_over_a_rivals(space, bucket, monkeypatch):
    table = numbers(space, "v1", 3, 1)
    during_write(monkeypatch, lambda: table.publish(bucket.url, tag="v1"))
    assert not table.publish(bucket.url, tag="v1").written
    assert list(bucket.files()) == ["meshsync.parquet"]


def after_write(monkeypatch, action):
    """Calls `action` with the place and the name of the next file, once that is complete."""
    write = _publish_formats._write

    def followed(place, name, rows):
        monkeypatch.setattr(_publish_formats, "_write", write)
        write(place, name, rows)
        action(place, name)
    monkeypatch.setattr(_publish_formats, "_write", followed)


@each_format
def test_a_file_that_is_gone_is_not_a_success(space, site, monkeypatch, format):
    after_write(monkeypatch, lambda place, name: place.delete(name))
    with pytest.raises(ms.Conflict, match="replaced or deleted"):
        numbers(space, "v1", 3, 1).publish(site.url, format, tag="v1")
    assert site.files() == {}


def test_a_column_that_another_program_added(space, site):
    table = [numbers(space, f"v{at}", 3, at) for at in (1, 2)][0]
    table.publish(site.url, "delta", tag="v1")
    site.delta().alter.set_column_metadata("x", {"comment": "This changes no value."})
    assert not table.publish(site.url, "delta", tag="v1").written
    site.delta().alter.add_columns([deltalake.Field("y", "string")])
    for tag in ("v1", "v2"):
        with pytest.raises(ms.Exists, match="changed the columns.*replace=True"):
            table.publish(site.url, "delta", tag=tag)
    assert table.publish(site.url, "delta", tag="v1", replace=True).written
    assert site.rows("delta") == rows_of(3, 1)
    assert not table.publish(site.url, "delta", tag="v1").written


def test_delta_columns_of_every_type_count_as_unchanged(space, directory):
    table = every_type(space)
    assert [table.publish(directory.url, "delta", tag="v1").written for _ in "12"] == [True, False]
    for kind in ("duration", "duration_ns"):  # Only their metadata differs.
        space.table(kind, {"x": kind})["a"] = {"x": None}
        space.tag(kind)
        assert [space.table(kind).publish(directory.url, "delta", tag=kind, replace=True).written
                for _ in "12"] == [True, False]


def test_a_delta_constraint_is_not_bypassed(space, directory):
    table = [numbers(space, f"v{at}", 3, at) for at in (1, 2)][0]
    table.publish(directory.url, "delta", tag="v1")
    directory.delta().alter.add_constraint({"small": "x < 2"})
    assert not table.publish(directory.url, "delta", tag="v1").written
    with pytest.raises(ms.Exists, match="constraints.small"):
        table.publish(directory.url, "delta", tag="v2")


def test_a_commit_without_a_reply_that_a_rival_follows(space, bucket, monkeypatch):
    table = [numbers(space, f"v{at}", 3, at) for at in (1, 2)][0]
    commit = _publish_formats.DeltaTarget._commit

    def unanswered(*arguments):
        monkeypatch.setattr(_publish_formats.DeltaTarget, "_commit", commit)
        commit(*arguments)
        table.publish(bucket.url, "delta", tag="v2")
        raise FileExistsError
    monkeypatch.setattr(_publish_formats.DeltaTarget, "_commit", unanswered)
    assert table.publish(bucket.url, "delta", tag="v1").version == 0
    assert bucket.rows("delta") == rows_of(3, 2)


@each_format
def test_an_erasure_after_the_last_row_is_reported(space, directory, monkeypatch, format):
    def erase(*_):
        space.erase("numbers", 2, allow_pending=True)
        space.table(_publish._RECORDS).clear()  # As the erasure's command does.

    table = numbers(space, "v1", 3, 1)
    after_write(monkeypatch, erase)
    with pytest.raises(ms.Conflict, match="holds rows .* erased.*delete the copy"):
        table.publish(directory.url, format, tag="v1")
    assert [copy.kind for copy in space.erase("numbers", 1).copies] == ["published"]


@pytest.mark.parametrize("url", (
    "https://ann:hidden#1@example.org/a", "https://example.org/a?by=a@b&sig=hidden",
    "https://ann:a/hidden@example.org/a", "jdbc:sqlserver://db;password=hidden@hidden"))
def test_no_part_of_a_secret_reaches_the_lineage(url):
    assert "hidden" not in _publish._without_secrets(url)


def test_an_optimized_table_has_erased_values_in_its_log_too(space, directory):
    table = space.table("t", {"x": "str"})
    table.update({"a": {"x": "kept"}, "b": {"x": "private"}})
    space.tag("v1")
    table.publish(directory.url, "delta", tag="v1")
    directory.delta().optimize.z_order(["x"])
    space.erase("t", "b")
    assert any(b"private" in data for name, data in directory.files().items() if "_log" in name)
    with pytest.raises(ms.Exists, match="did not write.*delete the whole table"):
        table.publish(directory.url, "delta", tag="v1")
    shutil.rmtree(directory.path)
    table.publish(directory.url, "delta", tag="v1")
    assert directory.rows("delta") == [{"key": "a", "x": "kept"}]
