#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The HTTP API reads and writes what the commands do, and refused requests change nothing."""

import base64
import concurrent.futures
import json
import os
import random
import re
import socket

from http_support import JSON, Api, C, S, aborted, next_event, quote, status_of
from support import ROOT, Place, Shapes, main, until

K = C + "/r/keys/"


def stored(value):
    return value.encode() if isinstance(value, str) else base64.urlsafe_b64decode(
        value["b64"] + "==")


def keys(checks, api):
    odd = [b"a/b", b"a//b/", b"n", b"n\0a", b"n\0b", b"--help", b"--file=x", b"-1", b"%2F", b"a+ b",
           b"?#&=", b"\xff\xfe", b"\r\nX: y", b"<b>", b"..", b"\x01", "\u00e9\u2028".encode()]
    api.put(C + "/odd?type=register")
    for key in odd:
        api.put(f"{C}/odd/keys/{quote(key)}", key)
    for key in odd:
        got = api.get(f"{C}/odd/keys/?key={quote(key)}").json()
        checks.equal((stored(got["key"]), stored(got["value"])), (key, key), "an odd key")
        file = api.get(f"{C}/odd/files/{quote(key)}")
        checks.that(file.body == key and "X" not in file.headers, "its bytes", file)
    checks.equal([stored(row["key"]) for row in api.get(C + "/odd/keys").lines()], sorted(odd),
                 "the keys in order")
    checks.equal(api.get(C + "/odd/keys/a//b/").json()["value"], "a//b/", "plain slashes")
    checks.equal([row["key"] for row in api.get(C + "/odd/keys?prefix=n%00&reverse").lines()],
                 ["n\0b", "n\0a"], "a prefix with a zero")
    api.expect(200, "DELETE", C + "/odd/keys/n%00a?why=a+test")
    checks.equal([change.get("why") for change in api.get(C + "/odd/history/n%00a").lines()],
                 ["a test", None], "its history")
    api.get(C + "/odd/keys/n")


def values(checks, api):
    for kind, body, wanted in (("application/json", b'{"a":[1]}', ({"a": [1]}, None)),
                               ("Application/JSON; charset=utf-8", b"5", (5, None)),
                               ("text/plain", b"", ("", None)), ("image/png", b"5", ("5", "bytes")),
                               ("application/msgpack", b"\x90", ({"b64": "kA"}, "msgpack")),
                               ("application/geo+json", b"[1]", ([1], None)),
                               ("text/plain; charset=ISO-8859-1", b"a", ("a", None)),
                               ('text/plain;charset="UTF-8"', b"\xc3\xa9", ("\xe9", None)),
                               ("text/csv", b"x" * 200000, ("x" * 200000, None))):
        api.put(K + "v", iter([body[:1], body[1:]]), {"Content-Type": kind})
        got = api.get(K + "v").json()
        checks.that((got["value"], got.get("type")) == wanted, kind, str(got)[:100])
    api.put(C + "/t/keys/oslo/7", '{"x":1.5,"label":"a"}', JSON)
    api.put(C + "/t/keys/oslo/7?update=true", '{"x":2}', JSON)
    checks.equal(api.get(C + "/t/keys/oslo/7").json()["value"], {"x": 2.0, "label": "a"}, "a row")
    api.put(C + "/wide?key=id:i8&columns=x:i8,y:i8&type=map")
    api.put(C + "/wide/keys/1", '{"x":1,"y":2}', JSON)
    tag = api.get(C + "/wide/keys/1").headers.get("ETag", '""')
    api.put(C + "/wide/keys/1?field=y", "3", JSON)
    checks.equal(api.expect(200, "GET", C + "/wide/keys/1", None, {"If-None-Match": tag}).json()[
        "value"], {"x": 1, "y": 3}, "a row stored by column")
    api.put(C + "/m/keys/k?field=a.c", "2", JSON)
    api.expect(200, "DELETE", C + "/m/keys/k?field=a.b")
    checks.equal(api.get(C + "/m/keys/k").json()["value"], {"a": {"c": 2}}, "a map")
    for path, command in (("/collections/c/keys/k", "get s c k"), ("/diff?from=k", "diff s k"),
                          ("/collections/e/keys/k", "members s e k"), ("/devices", "access s"),
                          ("/collections/m/keys/k?at=k&field=a", "mget s m k a --at k"),
                          ("/collections/t/keys?prefix=oslo/", "scan s t"), ("/tags", "tag s"),
                          ("/collections", "collection list s"), ("", "space info s")):
        checks.equal(api.get(S + path).lines(), api.node.json(*command.split()).lines(), command)
    put = {"op": "put", "collection": "r", "key": "v", "value": 1}
    refused = api.txn(400, {**put, "\u00fc\n": 1})
    checks.that("\u00fc\n" in json.loads(refused.body)["error"]["message"], "an unknown member")
    warned = api.txn(200, {**put, "delta": 1})
    checks.that("no effect" in json.loads(warned.headers["Meshsync-Warning"]), "a warning")
    api.put(C + "/many?type=register")
    api.txn(200, *({"op": "put", "collection": "many", "key": f"{i:05}", "value": i}
                   for i in range(10002)))
    rows = api.get(C + "/many/keys").lines()
    checks.equal((len(rows), rows[-1]), (10001, {"next": "10000"}), "a scan says where it stopped")
    checks.equal(len(api.get(C + "/many/keys?from=00002").lines()), 10000, "a complete scan")


def conditions(checks, api):
    for path in (K + "once", C + "/r/files/first", C + "/t/keys/a/1", C + "/m/keys/k?field=z"):
        for status in (200, 412):
            api.expect(status, "PUT", path, '{"x":1}', {"If-None-Match": "*"})
        tag = api.get(path).headers["ETag"]
        api.expect(304, "GET", path, None, {"If-None-Match": f'"other", W/{tag}'})
        api.put(path, '{"x":2}', {"If-Match": tag})
        api.expect(200, "GET", path, None, {"If-None-Match": tag})
        for method, body in (("PUT", "{}"), ("GET", None), ("DELETE", None)):
            api.expect(412, method, path.replace("files", "keys"), body, {"If-Match": tag})
    tag = api.get(C + "/c/keys/k").headers.get("ETag", '""')
    api.txn(200, {"op": "incr", "collection": "c", "key": "k"})
    api.expect(200, "GET", C + "/c/keys/k", None, {"If-None-Match": tag})

    other = {"op": "put", "collection": "r", "key": "other", "value": 1}
    for name, key in (("r", "once"), ("t", "a/1")):
        context = api.get(f"{C}/{name}/keys/{key}").json()["context"]
        line = {"op": "put", "collection": name, "key": key, "value": {"x": 3}}
        api.txn(200, {**line, "if_context": context})
        api.txn(412, other, {**line, "if_context": context})
        api.txn(412, other, {**line, "if_absent": True})
        api.txn(412, other, {"op": "del", "collection": name, "key": key, "if_context": context})
        api.txn(400, other, {**line, "if_absent": True, "if_context": context})
        api.txn(200, {**line, "value": {"x": 4}, "with_context": context})
    api.txn(400, other, {"op": "incr", "collection": "c", "key": "k", "if_absent": True})
    api.txn(400, {**other, "if_context": 5})
    api.txn(200, {**line, "if_absent": False, "if_context": None})
    api.txn(200, {**other, "if_absent": True})
    checks.equal(len(api.get(S + "/conflicts").lines()), 1, "with_context keeps later values")

    def increment(_):
        seen = api.ask("GET", K + "other")
        return api.ask("PUT", K + "other", str(seen.json()["value"] + 1),
                       {**JSON, "If-Match": seen.headers["ETag"]}).status
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        statuses = list(pool.map(increment, range(40)))
    checks.equal(api.get(K + "other").json()["value"], 1 + statuses.count(200), "no lost update")


def wider_conditions(checks, api):
    exists = {"If-Match": "*"}
    for path in (K + "any", C + "/r/files/any", C + "/t/keys/b/1", C + "/m/keys/k?field=any",
                 C + "/wide/keys/2?field=x"):
        body = "1" if "field" in path else '{"x":1}'
        api.expect(412, "PUT", path, body, exists)
        api.put(path, body, {"If-None-Match": '"a"'})
        tag = api.get(path).headers["ETag"]
        api.expect(412, "PUT", path, body, {"If-None-Match": tag})
        for status in (200, 412):  # A compressing proxy adds W/.
            api.expect(status, "PUT", path, body, {"If-Match": f'"a", W/{tag}'})
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            writes = [pool.submit(api.ask, "PUT", path, body, exists) for _ in range(12)]
        checks.equal({write.result().status for write in writes}, {200}, f"{path} still exists")
        for status in (200, 412):
            api.expect(status, "DELETE", path, None, exists)
        api.expect(404, "GET", path)
    api.txn(200, {"op": "incr", "collection": "c", "key": "any"},
            {"op": "add", "collection": "e", "key": "any", "value": "x"},
            {"op": "mset", "collection": "m", "key": "any", "field": ["a"], "value": 1})
    constant = api.get(C + "/c/keys/any").json()["context"]
    api.expect(412, "DELETE", C + "/c/keys/any", None, {"If-Match": f'"{constant}"'})
    for name in "cem":
        for status in (200, 412):
            api.expect(status, "DELETE", f"{C}/{name}/keys/any", None, exists)
    with api.send(f"PUT {C}/r/files/k",
                  "If-None-Match: *\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n") as sock:
        checks.equal(status_of(sock), 412, "a failed condition spares the upload")


def habits(checks, api):
    """What common clients send and assume."""
    op = {"op": "incr", "collection": "c", "key": "list"}
    for body in (json.dumps([op, op]), json.dumps([op], indent=1).encode("utf-16"), "[]",
                 json.dumps(op, indent=1)):
        api.expect(200, "POST", S + "/txn", body, JSON)
    for method, path, body, words in (
            ("POST", S + "/txn", json.dumps([op, {}]), "operation 2"),
            ("POST", S + "/txn", f"[\n{json.dumps(op)},\n]", "line 3"),
            ("PUT", C + "/t/keys/a/1", '{"day":1,"x":1}', "part of the key"),
            ("POST", K + "x", "", "PUT")):
        reply = api.ask(method, path, body)
        checks.that(words in reply.json()["error"]["message"], words, reply)
    checks.equal(api.get(C + "/c/keys/list").json()["value"], 4, "arrays of operations")
    for path in (S + "/events?from=start&limit=1", C + "/c/keys?reverse=True"):
        checks.equal(api.get(path).headers.get_content_charset(), "utf-8", path)
    api.expect(200, "GET", S, token=api.admin + " ")
    checks.that("Content-Length" in api.get(C + "/many/keys").headers,
                "a scan releases its snapshot before the client reads")

    def update(i):
        return api.ask("PUT", C + "/t/keys/a/1?update", json.dumps({"x": i})).status
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        checks.equal(set(pool.map(update, range(20))), {200}, "concurrent updates of a row")

    def replace(i):
        line = {"op": "put", "collection": "sparse", "key": "k", "value": {"x": i}}
        return api.ask("POST", S + "/txn", json.dumps(line)).status
    api.node.run("collection", "s", "sparse", "--columns", "x:i8,y:i8")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        checks.equal(set(pool.map(replace, range(40))), {200}, "concurrent puts that omit a column")
    api.expect(400, "PUT", C + "/sparse/keys/k", '{"y":1}', JSON)


def files(checks, api):
    data = random.Random(1).randbytes(17 << 20)
    path, size = C + "/r/files/dir/a%20b.html", len(data)
    api.put(path, iter([data[:5], data[5:]]))
    whole = api.get(path)
    checks.that(whole.body == data, "a file above the limit of bodies")
    checks.equal([whole.headers[name]
                  for name in ("Content-Disposition", "X-Content-Type-Options")],
                 ["attachment; filename*=UTF-8''a%20b.html", "nosniff"], "an attachment")
    checks.equal(api.expect(200, "HEAD", path).headers["Content-Length"], str(size), "its size")
    for text, first, end in (("0-0", 0, 1), ("999999-3000000", 999999, 3000001),
                             ("-7", size - 7, size), (f"{size - 2}-", size - 2, size),
                             (f"{size - 2}-{10 ** 30}", size - 2, size)):
        part = api.expect(206, "GET", path, None,
                          {"Range": f"bytes={text}", "If-Range": whole.headers["ETag"]})
        checks.that(part.body == data[first:end] and
                    part.headers["Content-Range"] == f"bytes {first}-{end - 1}/{size}", text)
    for text in (f"{size}-", "-0"):
        checks.equal(api.expect(416, "GET", path, None, {"Range": f"bytes={text}"}).headers[
            "Content-Range"], f"bytes */{size}", "a range outside")
    for headers in ({"Range": "bytes=0-1,5-6"}, {"Range": "bytes=0-1", "If-Range": '"old"'}):
        checks.equal(len(api.expect(200, "GET", C + "/r/files/k", None, headers).body), 256, "all")
    api.put(C + "/r/files/empty", b"")
    checks.equal(api.get(C + "/r/files/empty").body, b"", "an empty file")

    common = f" HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {api.admin}\r\n"
    with api.connect() as sock:
        for line, more, status in ((f"HEAD {path}", "X: " + "x" * 16000 + "\r\n", 200),
                                   (f"GET {path}", "If-None-Match: *\r\n", 304),
                                   (f"GET {K}k", "If-None-Match: *\r\n", 304),
                                   (f"HEAD {K}none", "", 404), (f"GET {S}", "", 200)):
            sock.sendall(f"{line}{common}{more}\r\n".encode())
            checks.equal(status_of(sock), status, f"{line} on a connection that is kept")
    checks.equal(api.expect(200, "HEAD", S + "/events").headers["Connection"], "close",
                 "HEAD of a stream ends its connection, since a stray chunk follows it")

    token = api.token("files", "write")
    download = api.open("GET", path, token=token)
    with api.send(f"PUT {C}/r/files/late", "Content-Length: 1\r\nExpect: 100-continue\r\n\r\n",
                  token) as upload:
        checks.equal(status_of(upload), 100, "an upload begins")
        api.node.run("token", "revoke", "files")
        upload.sendall(b"x")
        checks.equal(status_of(upload), 401, "revoking a token ends its upload")
    checks.that(aborted(download) is not None, "and its download")
    api.expect(404, "GET", C + "/r/files/late")


def refusals(checks, api):
    before = api.changes()
    for status, *request in (
            (400, "GET", K + "%zz"), (400, "DELETE", K), (400, "GET", C + "/r%00x/keys"),
            (400, "PUT", K + "x?file=" + quote(api.node.log)), (400, "GET", K + "k?help"),
            (400, "GET", C + "/r/keys?limit=10001"), (400, "GET", C + "/r/keys?limit=1&limit=2"),
            (400, "GET", C + "/r/keys?reverse=no"), (400, "GET", S + "/diff"),
            (400, "PUT", K + "x?" + "input=a&" * 49), (400, "GET", S + "/events?limit=0"),
            (400, "PUT", K + "x", "{", JSON), (400, "PUT", C + "/c/keys/x", "1"),
            (400, "PUT", C + "/t/keys/a/2", '{"x":"text"}', JSON), (400, "GET", C + "/c/files/k"),
            (400, "PUT", K + "x", b"\xff", {"Content-Type": "text/plain"}),
            (412, "PUT", K + "x", "1", {"If-Match": "*"}), (400, "PUT", C + "/n?type=set", "{}"),
            (400, "PUT", K + "k", "1", {"If-None-Match": '"*"'}), (404, "GET", C + "/"),
            (400, "PUT", K + "k?context=AA", "1", {"If-Match": "*"}),
            (404, "PUT", C + "/none/keys/x", "1", {"If-Match": "*"}),
            (400, "PUT", C + "/wide/keys/1?update", '{"x":5}', {"If-Match": "*"}),
            (400, "PUT", K + "x", b"h\0i\0", {"Content-Type": "text/plain; charset=utf-16le"}),
            (400, "PUT", K + "x", b"\xc3\xa9", {"Content-Type": "text/csv;charset=ISO-8859-1"}),
            (400, "PUT", C + "/t/keys/a/1", "x=1"), (400, "PUT", C + "/t/keys/a/1", "[1]", JSON),
            (400, "POST", S + "/txn", '{"op":"put","collection":"t","key":"a/1","value":"{}"}'),
            (400, "PUT", C + "/r/files/x", "1", {"Content-Range": "bytes 1-1/2"}),
            (400, "POST", S + "/txn", "", {"If-None-Match": "*"}), (400, "POST", S + "/txn", "["),
            (404, "GET", K + "x"), (404, "PUT", C + "/none/files/x", bytes(1 << 20)),
            (404, "GET", "/v1/spaces/_local"), (404, "GET", "/v1/x"), (404, "GET", "/ui/../x"),
            (405, "POST", K + "x"), (405, "PUT", "/"), (409, "PUT", S + "/tags/k"),
            (412, "PUT", K + "x", "1", {"If-Match": '"a"'}), (413, "PUT", K + "x" * 500, "1"),
            (413, "PUT", K + "x", bytes((4 << 20) + 1)),
            (413, "POST", S + "/txn", iter([b"\n" * ((16 << 20) + 1)])),
            (415, "PUT", K + "x", "1", {"Content-Encoding": "gzip"}),
            (431, "PUT", K + "x", "1", {"X": "x" * 16384})):
        api.expect(status, *request)
    chunked = "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n"
    for line in (f"PUT {K}x", f"PUT {C}/r/files/x"):
        for rest in ("Content-Length: 1\r\nContent-Length: 1\r\n\r\na", chunked + "zz\r\n\r\n",
                     f"Content-Length: 1\r\n{chunked}0\r\n\r\n", "Content-Length : 1\r\n\r\na",
                     "Transfer-Encoding: gzip\r\n\r\na", "Content-Length: -1\r\n\r\n"):
            with api.send(line, rest) as sock:
                status = status_of(sock)  # libmicrohttpd 1.0 refuses an unknown coding itself.
                checks.that(status == 400 or (status == 501 and "gzip" in rest), repr(rest), status)
        for rest in ("Content-Length: 2\r\n\r\na", chunked):
            with api.send(line, rest) as sock:
                sock.shutdown(1)
                checks.equal(sock.recv(100), b"", "a truncated body")
    for key in ("x\0y", "x y", "x#y"):
        with api.send(f"PUT {K}{key}", "Content-Length: 1\r\n\r\na") as sock:
            # libmicrohttpd 1.0 closes the connection at a zero byte, and redirects a space.
            closed = "\0" in key and sock.recv(1, socket.MSG_PEEK) == b""
            checks.that(closed or status_of(sock) in ((400, 301) if " " in key else (400,)),
                        f"the unescaped key {key!r}")
    checks.equal(api.changes(), before, "refused requests change nothing")


def workflows(checks, api):
    api.node.run("space", "create", "apart")
    for space, shift in (("apart", 0), ("s", 0), ("s", 100)):
        rows = "key,x\n" + "".join(f"k{n},{n + shift}\n" for n in range(200))
        api.node.run("collection", space, "rows", "--columns", "x:i4")
        api.node.run("import", space, "rows", "-", "--format", "csv", "--input", f"in/{shift}",
                     data=rows)
        version = api.node.json("tag", space, f"v{shift}").one()["version"]
    api.node.run("rules", "s", "rows", "-", "--force", data='{"properties":{"x":{"maximum":297}}}')
    for line in ("tag s prod --as v0", "rollout s prod v100 --percent 100",
                 "profile s/rows@v0 --publish s/sites/oslo"):
        checks.equal(api.node.run(*line.split()).code, 0, line)
    before = api.changes()
    for path, command, sign in (
            ("/collections/rows/quarantine", "quarantine s rows", b"k199"),
            ("/collections/rows/lineage?at=v0", "lineage s rows --at v0", b"in/0"),
            ("/collections/in%2F100/lineage?downstream", "lineage s in/100 --downstream", b"rows"),
            (f"/profile?source=rows&columns=x&after={version}", "profile s rows", b'"rows":198'),
            ("/drift?to=rows&from=sites/*&threshold=0.2", "drift s/sites/* s/rows --threshold 0.2",
             b'"drifted":true'),
            ("/rollouts/prod", "rollout s prod", b"active")):
        reply = api.get(S + path)
        checks.that(sign in reply.body and reply.lines() == api.node.json(*command.split()).lines(),
                    command, reply)
    for path in ("/profile", "/profile?source=", "/drift?to=rows", "/drift?from=rows",
                 "/profile?source=rows&publish=s/sites/x", "/rollouts/prod?abort"):
        api.expect(400, "GET", S + path)
    api.expect(404, "GET", S + "/profile?source=apart/rows")  # A source cannot leave the space.
    checks.equal(api.changes(), before, "these routes write nothing")


def tokens(checks, api):
    api.node.run("space", "create", "hidden")
    given = {role: api.token(role, role, "--space", "s") for role in ("read", "write")}
    foreign = api.token("foreign", "admin", "--space", "hidden")
    expired = api.token("expired", "admin", "--expires", "1ms")
    until(lambda: api.ask("GET", S, token=expired).status == 401, 30)
    with open(os.path.join(ROOT, "docs/reference/http.md"), encoding="utf-8") as file:
        manual = file.read().replace(" C", " S/collections/{collection}").replace(
            " S", " /v1/spaces/{space}")
    document = api.expect(200, "GET", "/openapi.json", token="").json()
    for pattern, methods in document["paths"].items():
        for method, operation in methods.items():
            method, role = method.upper(), operation["x-role"]
            checks.that(f"| `{method} {pattern}` | {role} |" in manual, f"{pattern} is documented")
            path = pattern.format(space="s", collection="r", key="k", connector="k",
                                  name="prod" if "rollouts" in pattern else "k")
            path += {"diff": "?from=k", "events": "?from=start&limit=1",
                     "profile": "?source=t", "drift": "?from=t&to=t",
                     "survey": "?timeout=1"}.get(operation["operationId"], "")
            for token in ("", "wrong", expired):
                api.expect(401, method, path, token=token)
            for headers in ({"Host": "other.example"}, {"Origin": "http://other.example"}):
                api.expect(403, method, path, None, headers)
            if path != "/v1/spaces":
                checks.equal(api.expect(403, method, path, token=foreign).body,
                             api.ask(method, path.replace(S, S + "x"), token=foreign).body,
                             "a foreign space looks like a missing one")
            if role != "read":
                api.expect(403, method, path, token=given["read" if role == "write" else "write"])
            elif path.startswith("/v1/spaces"):
                body = "SELECT * FROM t" if path.endswith("/sql") else None
                reply = api.expect(200, method, path, body, token=given["read"])
                checks.that(b"hidden" not in reply.body, f"{path} names no other space", reply)
            else:
                api.get(path)
    page = api.expect(200, "GET", "/", token="")
    checks.that("default-src 'self'" in page.headers["Content-Security-Policy"], "its policy")
    api.expect(200, "GET", "/" + re.search(r'ui/[\w.]+', page.body.decode())[0], token="")


def sites(checks, api):
    origin = {"Origin": "https://app.example"}
    api.expect(403, "OPTIONS", S, None, origin, token="")
    for name in ("null", "http://127.0.0.1:1", api.url + ".example"):
        api.expect(403, "GET", S, None, {"Origin": name})
    api.expect(200, "GET", S, None, {"Origin": api.url})
    with api.open("GET", S + "/events") as stream:
        next_event(stream)
        checks.equal(api.reload("hosts = mesh.example\norigins = https://app.example").code, 0,
                     "reload")
        api.put(K + "reloaded", "1")
        checks.equal(next_event(stream)[1]["key"], "reloaded", "a stream outlives a reload")
    checks.that("origins" in api.reload("origins = *").err, "a wildcard is refused")
    api.expect(200, "GET", S, None, {"Host": "Mesh.example:443"})
    for status, method in ((204, "OPTIONS"), (401, "GET")):
        checks.equal(api.expect(status, method, S, None, origin, token="").headers[
            "Access-Control-Allow-Origin"], origin["Origin"], "a listed origin")
    checks.that("cert_file" in api.node.run("config", "check", api.configure("", "0.0.0.0:0")).err,
                "other addresses than loopback need TLS")


def events(checks, api):
    stream = api.open("GET", S + "/events", token=api.token("events", "read"))
    cursor, _ = next_event(stream)
    api.node.run("token", "revoke", "events")
    api.txn(200, *({"op": "put", "collection": "r", "key": key, "value": "a\n\nid: b"}
                   for key in "12"))
    checks.equal(aborted(stream).strip(b":\n"), b"", "a revoked token gets no further event")
    stream = api.open("GET", S + "/events?from=" + cursor)
    cursor, first = [next_event(stream) for _ in range(2)][1]
    checks.equal(api.node.stop(), 0, "the node stops with an open stream")
    checks.that(aborted(stream) is not None, "which has no final chunk")
    api.node.run("put", "s", "r", "3", "v")
    api.start()
    with api.open("GET", S + "/events?from=start&limit=3", None,
                  {"Last-Event-ID": cursor}) as stream:
        api.put(K + "4", "v")
        rest = [next_event(stream)[1] for _ in range(4)][1:]
        checks.equal([event["key"] for event in (first, *rest)], list("1234"), "resuming")
        checks.equal(stream.read(), b"", "a limit ends the stream properly")
    records = api.node.json("audit", "log").lines()
    for wanted in ({"token": "admin", "command": "del", "key": "n\0a", "address": "127.0.0.1"},
                   {"token": "expired", "http_status": 401}, {"token": "foreign", "space": "s"}):
        checks.that(any(wanted.items() <= record.items() for record in records), f"audit: {wanted}")

    version = api.expect(202, "PUT", K + "5?ack=1&timeout=1ms", "v").json()["version"]
    other = Api(checks, api.place, "b", api.node.json("space", "invite", "s").one()["ticket"])
    other.node.run("peer", "add", api.node.address())
    seen = other.get(f"{K}5?after={version}")
    other.expect(410, "GET", S + "/events", None, {"Last-Event-ID": cursor})
    api.expect(412, "PUT", K + "5", "w", {"If-Match": seen.headers["ETag"]})
    other.node.run("content", "want", "s", "ask")
    api.put(C + "/r/files/far", b"far" * 100)
    version = api.put(C + "/r/files/near", b"near" * 100).json()["version"]
    checks.equal(other.get(f"{C}/r/files/near?after={version}").body, b"near" * 100, "a fetch")
    api.node.stop()
    other.expect(504, "GET", C + "/r/files/far?timeout=1ms")
    version = api.node.json("put", "s", "r", "6", "v").one()["version"]
    other.expect(504, "GET", f"{K}6?after={version}&timeout=1ms")


def reader_falls_back(checks, api):
    api.start()
    ticket = api.node.json("space", "invite", "s", "--role", "reader").one()["ticket"]
    reader = Api(checks, api.place, "reader", ticket)

    def current(site):
        return site.ask("GET", S + "/rollouts/prod").json().get("current")

    for second_step in ("--failed", "--begin"):  # A second --begin follows a crash.
        for words in (["--abort"], ["v100", "--percent", "100"]):
            checks.equal(api.node.run("rollout", "s", "prod", *words).code, 0, "a new plan")
        version = api.put(K + "plan", "1").json()["version"]
        checks.that(until(lambda version=version: reader.ask(
            "GET", f"{K}plan?after={version}").status == 200 and current(reader) == "v100", 60),
                    "the plan selects the reader")
        for step, tag in (("--begin", "v100"), (second_step, "v0")):
            answer = reader.node.json("rollout", "s", "prod", step)
            checks.equal((answer.code, answer.one()["current"], current(reader)), (0, tag, tag),
                         f"a reader after {step}")
        checks.that(until(lambda: current(api) == "v0", 60), "its report rolls back its peer")
    reader.node.stop()
    checks.equal(reader.node.run("rollout", "s", "prod", "--begin").out, "v0\n", "a stopped reader")


def text_conflicts(checks, api):
    def listed():
        return [line for line in api.get(S + "/conflicts").lines() if "alternatives" in line]

    url, sides = C + "/prompts/texts/k", ["pay 20 euros", "pay 100 euros"]
    base = api.put(url, "pay 50 euros").json()["version"]
    for side in sides:
        api.put(f"{url}?base={base}", side)
    (found,) = listed()
    checks.equal((found["conflicts"], found["alternatives"]), (["20"], sides), "both versions")
    checks.that(sides[1] in api.node.run("conflicts", "s").out, "the command shows them")
    checks.that("conflicting values" in api.node.run("doctor").out, "doctor counts the text")
    api.expect(415, "PUT", url, '"pay"', JSON)
    emptied = api.node.run("text", "s", "prompts", "k", "--file", "/dev/null")
    checks.that(emptied.code != 0 and "--mass" in emptied.err, "empty input is refused")
    read = api.node.run("text", "s", "prompts", "k")
    checks.equal((read.out, read.err), (sides[0], ""), "the text reads as one side")
    api.put(f"{url}?base={found['version']}", sides[0])
    checks.equal((listed(), api.node.run("text", "s", "prompts", "k").out), ([], sides[0]),
                 "the conflict is resolved")
    api.node.run("text", "s", "prompts", "k", "--file", "/dev/null", "--mass")
    checks.equal(api.node.run("text", "s", "prompts", "k").out, "", "--mass empties the text")


def counts(checks, api):
    found = {line["name"]: line for line in api.get(S + "/counts").lines()}
    checks.equal(Shapes().wrong("counts", found["r"]), "", "the documented form")
    checks.equal([found[name]["keys"] for name in "rcet"], [1, 1, 1, 0], "the keys of each type")


def test(checks):
    with Place("http") as place:
        api = Api(checks, place)
        api.fill()
        for part in (counts, keys, values, conditions, wider_conditions, habits, files, refusals,
                     workflows, tokens, sites, events, reader_falls_back, text_conflicts):
            part(checks, api)


if __name__ == "__main__":
    main(test)
