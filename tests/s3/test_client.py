# SPDX-License-Identifier: Apache-2.0
"""meshnode's client for buckets stores, reads, lists and removes objects on a real server. Faults
of the network, the server or its own processes never give a wrong result."""

import concurrent.futures
import dataclasses
import os
import re
import shutil
import signal

import s3_kit
from s3_kit import CLIENT, MIB, WAIT_SECONDS, children, ended, noise, support
from s3_proxy import Response, error
from service_cases import CASES as SERVICE_CASES
from settings_cases import CASES as SETTINGS_CASES

ODD_NAMES = ("a b", "a+b", "a%2Bb", "100%", "q?x=1&y#z", "é/名前", "<&>\"'", "~*(),;:@$=", "tab\t")
QUICK = {"AWS_MAX_ATTEMPTS": 2}


def changed(edit):
    """A fault that edits the server's own response."""
    def fault(request):
        response = request.forward()
        edit(response)
        return response
    return fault


def cut(after):
    return lambda request: dataclasses.replace(request.forward(), cut=after)


def lost(request):
    request.forward()
    return Response(0)


def objects(case):
    client, data = case.client(), noise(17 * MIB)
    client.put("large", data)
    client.put("empty", b"")
    case.equal(case.server.get(case.key("large")), data, "the stored bytes")
    for offset, length in ((0, len(data)), (5, 10), (len(data) - 3, 3), (len(data) - 3, 100),
                           (len(data), 1), (len(data) + 9, 1), (7, 0)):
        case.equal(client.get("large", offset, length), data[offset:offset + length], "a range")
    case.equal(client.get("empty"), b"", "an empty object")
    for number, name in enumerate(ODD_NAMES):
        client.put(f"odd/{name}", bytes(number))
        case.equal(client.get(f"odd/{name}"), bytes(number), name)
    wanted = {f"odd/{name}": number for number, name in enumerate(ODD_NAMES)}
    case.equal(case.server.list(case.key("odd/")),
               {case.key(name): size for name, size in wanted.items()}, "the stored keys")
    case.server.put("objects-other/x", b"not below the prefix")
    case.equal(dict(client.list()), {**wanted, "large": len(data), "empty": 0}, "the listing")
    case.equal(client.list("odd/a+"), [("odd/a+b", 1)], "a listing by prefix")
    client.list("odd/", "and remove")
    client.call("remove", "absent")
    case.equal(client.list("odd/"), [], "the removed objects")
    case.equal((len(case.proxy.connections), client.counters()["requests"]),
               (1, len(case.proxy.requests)), "one connection, and every request counted")
    case.fails("NOT_FOUND", "has no object", client.get, "odd/a b")
    case.fails("INVALID", "1,024 bytes", client.put, "x" * 1024, b"")
    case.fails("INVALID", "needs a name", client.call, "remove", "")


def absence(case):
    client = case.client(**QUICK)
    case.proxy.inject(Response(404, b"<html>Not Found</html>"))
    case.fails("IO", "HTTP 404", client.get, "x")
    case.proxy.inject(Response(404), when=lambda request: request.method == "DELETE")
    case.fails("IO", "HTTP 404", client.call, "remove", "x")
    case.proxy.inject(Response(416))
    case.fails("IO", "HTTP 416", client.get, "x")
    case.proxy.rule = lambda _: Response(200, b"<html>Please log in</html>")
    case.fails("IO", "did not confirm", client.put, "x", b"data")
    case.fails("IO", "did not confirm", client.list)
    case.fails("IO", "did not confirm", client.call, "remove", "x")
    case.fails("IO", "without its size or ETag", client.get, "x")
    case.proxy.inject()
    missing = case.client(url="s3://no-such-bucket/prefix")
    case.fails("IO", "NoSuchBucket", missing.get, "x")
    case.fails("IO", "NoSuchBucket", missing.list)
    case.fails("IO", "NoSuchBucket", missing.call, "remove", "x")


def damaged_upload(case):
    def damage(request):
        return dataclasses.replace(request, body=b"X" + request.body[1:]).forward()

    client = case.client(**QUICK)
    case.proxy.rule = damage
    case.fails("IO", "BadDigest", client.put, "x", b"data")
    case.equal(case.server.list(case.key()), {}, "the server stored nothing")
    for fault in (damage, lost, error(200, "InternalError"), error(400, "RequestTimeout")):
        case.proxy.inject(fault)
        client.put("x", b"data")
        case.equal(case.server.get(case.key("x")), b"data", "the repeated upload")
        case.server.delete(case.key("x"))


def damaged_download(case):
    def whole(_):
        return Response(200, data, {"etag": '"whole"'})

    def replace(request):
        response = cut(100)(request)
        case.server.put(case.key("x"), noise(MIB, next(s3_kit.NUMBERS) + 2))
        return response

    client, data = case.client(**QUICK), noise(MIB)
    case.server.put(case.key("x"), data)
    case.proxy.rule = cut(100_000)
    case.equal(client.get("x", 7), data[7:], "a download that is cut many times")
    case.equal(case.proxy.requests[1].headers["range"], f"bytes=100007-{MIB + 6}", "it resumes")
    case.proxy.rule = cut(10)
    case.fails("IO", "connection", client.get, "x")
    case.proxy.rule = whole
    case.equal(client.get("x"), data, "a whole object is the range from 0")
    case.fails("IO", "ignored the requested range", client.get, "x", 5, 10)
    case.fails("IO", "ignored the requested range", client.get, "x", 5, 2 * MIB)
    case.fails("IO", "ignored the requested range", client.get, "x", 0, 10)
    case.proxy.rule = changed(lambda response: setattr(response, "body", response.body[:-1]))
    case.fails("IO", "wrong length", client.get, "x")
    case.proxy.inject(changed(lambda response: vars(response).update(
        body=data[:9], headers={**response.headers, "content-range": f"bytes 0-8/{MIB}"})))
    case.equal(client.get("x"), data, "a range that the server shortened")
    case.proxy.inject(replace)
    case.fails("CONFLICT", "replaced", client.get, "x")
    case.proxy.inject(replace, lambda _: Response(  # This server ignores If-Match.
        206, data[100:], {"etag": '"new"', "content-range": f"bytes 100-{MIB - 1}/{MIB}"}))
    case.fails("CONFLICT", "replaced", client.get, "x")


def pages(case):
    def later(request):
        return "continuation-token" in request.query

    def without(pattern):
        return changed(lambda r: setattr(r, "body", re.sub(pattern, b"", r.body, count=1)))

    names = [f"{number:04} {ODD_NAMES[number % 4]}" for number in range(1005)]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda name: case.server.put(case.key(name), b""), names))
    client = case.client(**QUICK)
    case.proxy.inject(cut(200), when=later)
    case.equal(client.list(), [(name, 0) for name in names], "all pages, each name once")
    case.proxy.rule = lambda request: error(500, "InternalError") if later(request) else None
    case.fails("IO", "InternalError", client.list)
    for pattern, text in ((b"<NextContinuationToken>.*</NextContinuationToken>", "neither ends"),
                          (b"</ListBucketResult>", "did not confirm"),
                          (b"<Size>0</Size>", "malformed"), (b"(?<=<Key>)p", "not asked for")):
        case.proxy.rule = without(pattern)
        case.fails("IO", text, client.list)
    case.proxy.rule = without(b"<IsTruncated>false</IsTruncated>")
    case.fails("IO", "S3 server", client.list, "0001")


def versions(case):
    def listing(request):
        return "versions" in request.query

    bucket = case.server.create("versioned")
    bucket.put("old", b"from before versioning")
    bucket.enable_versioning()
    client = case.client(url="s3://versioned")
    for name in ("a b", "a b", "a b2", "hidden", "kept", "kept too"):
        client.put(name, b"secret")
    bucket.delete("hidden")
    for name in ("a b", "hidden", "old", "absent"):
        client.call("remove", name)
    case.equal(sorted(bucket.versions()), ["a b2", "kept", "kept too"], "the remaining versions")
    case.proxy.inject(error(403, "AccessDenied"), when=lambda r: "versionId" in r.query)
    case.fails("REFUSED", "s3:DeleteObjectVersion", client.call, "remove", "kept")
    case.equal(client.get("kept"), b"secret", "an object that cannot be erased stays visible")
    case.proxy.rule = lambda request: error(403, "AccessDenied") if listing(request) else None
    case.fails("REFUSED", "s3:ListBucketVersions", client.call, "remove", "kept too")
    plain = case.client()
    plain.put("x", b"")
    plain.call("remove", "x")
    case.equal(plain.list(), [], "a bucket without versions needs no permission for them")
    case.proxy.inject()
    client.call("remove", "kept too")
    case.equal(bucket.versions("kept "), [], "a repeat with the permission erases")


def outages(case):
    client = case.client()
    case.proxy.inject(error(503, "SlowDown"), Response(429), Response(502, b"Bad Gateway"))
    client.put("x", b"data")
    case.equal(client.counters(), {"requests": 4, "retries": 3, "throttled": 2}, "the counters")
    case.proxy.rule = lambda _: error(503, "SlowDown")
    case.fails("BUSY", "throttles", client.get, "x")
    case.proxy.rule = case.gate()
    case.fails("TIMEOUT", "in time", case.client("?timeout=1s", AWS_MAX_ATTEMPTS=1).get, "x")
    down = case.client(f"?endpoint=http://127.0.0.1:{s3_kit.s3_servers.free_port()}", **QUICK)
    case.fails("IO", "check the endpoint", down.get, "x")


def backoff(case):
    client = case.client()
    runs = {tuple(map(int, client.call("pauses", 0))) for _ in range(50)}
    case.equal(len(runs), 50, "pauses have jitter")
    case.equal([run for run in runs if not (60_000 < sum(run) <= 120_000 and len(run) < 35
                                            and run[0] <= 100 and max(run) <= 10_000)], [],
               "growing pauses outlast a minute of throttling, and end")
    case.equal(len(client.call("pauses", 3)), 2, "the user's limit applies")


def processes(case):
    client, gate = case.client(), case.gate()
    case.proxy.rule = gate
    puts = [client.start("put", number, case.file(noise(MIB, number))) for number in range(12)]
    gate.wait(8)  # Eight calls really overlap.
    for pid in children(client.process.pid):
        os.kill(pid, signal.SIGKILL)
    gate.wait(8)
    case.equal(len(children(client.process.pid)), 8, "further calls wait")
    gate.opened.set()
    for number, put in enumerate(puts):
        put.result(WAIT_SECONDS)
        case.equal(case.server.get(case.key(number)), noise(MIB, number), "a put after a crash")

    case.proxy.rule = gate = case.gate()
    calls = [client.start("list", "") for _ in range(10)]
    gate.wait(8)
    client.call("cancel")
    for call in (*calls, client.start("remove", "0")):
        case.fails("CANCELLED", "closed", call.result, WAIT_SECONDS)

    parent = case.client("?timeout=1h")
    parent.start("list", "")
    gate.wait()
    case.proxy.inject()
    parent.list()
    busy_and_idle = children(parent.process.pid)
    parent.process.kill()
    parent.process.wait()
    support.until(lambda: all(map(ended, busy_and_idle)), WAIT_SECONDS)
    case.equal(list(map(ended, busy_and_idle)), [True, True], "children end with their parent")


def broken_program(case):
    program, child = shutil.copy(CLIENT, case.folder), case.folder / "meshnode-s3"
    client = case.client(program=program, PATH="")
    case.fails("RESOURCE", "install it", client.list)
    for script, text in (("exit 7", "exit code 7"), ("echo nonsense >&0; read x", "release")):
        child.write_text(f"#!/bin/sh\n{script}\n")
        child.chmod(0o755)
        case.fails("IO", text, client.list)


def streams(case):
    def completion(request):
        return request.method == "POST" and "uploadId" in request.query

    def upload(name, data):
        client.put(case.server.url(case.key(name)), data, "upload")

    def download(name):
        return client.read("download", case.server.url(case.key(name)))

    client = case.client(AWS_MAX_ATTEMPTS=3)
    sizes = list(map(int, client.call("parts", 10_000)))
    case.equal((min(sizes) >= 5 * MIB, max(sizes) <= 5 << 30, sum(sizes) >= 5 << 40),
               (True, True, True), "parts are within S3's limits, and reach 5 TiB")
    for size in (0, 16 * MIB, 48 * MIB + 1):
        data = noise(size)
        case.proxy.inject(lost, error(503, "SlowDown"), when=lambda r: r.method == "PUT")
        upload(size, data)
        case.equal(case.server.get(case.key(size)), data, "the uploaded stream")
        case.proxy.inject(cut(MIB), cut(5 * MIB), cut(0))
        case.equal(download(size), data, "the downloaded stream")
        case.fails("EXISTS", "another name", upload, size, b"other")
    case.proxy.inject(lambda _: case.server.put(case.key(size), b"new" + data[3:]),
                      when=lambda r: r.headers["range"].startswith(f"bytes={48 * MIB}"))
    case.fails("CONFLICT", "replaced", download, size)

    padded = changed(lambda response: setattr(response, "body", b" \n " + response.body))
    for name, fault in (("200", error(200, "InternalError")), ("lost", lost), ("padded", padded)):
        case.proxy.inject(fault, when=completion)
        upload(name, b"data")
        case.equal(case.server.get(case.key(name)), b"data", f"a completion: {name}")
    case.proxy.rule = lambda request: error(200, "InternalError") if completion(request) else None
    case.fails("IO", "HTTP 200 InternalError", upload, "failed", b"data")
    case.equal(case.server.list(case.key("failed")), {}, "a failed upload leaves no object")
    case.proxy.inject(lambda _: case.server.put(case.key("raced"), b"first"), when=completion)
    case.fails("EXISTS", "another name", upload, "raced", b"second")
    case.equal(case.server.get(case.key("raced")), b"first", "the winner of a race")
    case.equal([case.server.uploads(case.key(name)) for name in ("failed", "raced")], [0, 0],
               "failed uploads are aborted")
    case.proxy.rule = lambda r: error(403, "AccessDenied") if r.method == "GET" else None
    upload("write-only", b"data")
    case.fails("EXISTS", "another name", upload, "write-only", b"other")


def test(checks):
    s3_kit.run(checks, [pages, streams, outages, backoff, objects, absence, damaged_upload,
                        damaged_download, versions, processes, *SETTINGS_CASES, *SERVICE_CASES],
               [broken_program])


if __name__ == "__main__":
    support.main(test)
