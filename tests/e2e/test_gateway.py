#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The S3 and Hub endpoints list what the file system would, keep to a token's rights, and fetch
missing bytes once. They never report unavailable data as missing, or a part as the whole."""

import base64
import hashlib
import json
import os
import random
import shutil
import tarfile
import xml.etree.ElementTree as ElementTree
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from gateway_support import SECONDS, Gateway, error_of, escape
from http_support import Api, C, Reply, S, aborted
from sharers import Machine
from support import ROOT, Place, main, until

ODD = "x&<y>]]> \"q\"\\ 100%+é\u202e\r\nSet-Cookie: a"
RCLONE = {"User-Agent": "rclone/v1.73.3"}
BIG = random.Random(1).randbytes(6 << 20)


def walk(folder, name, links=()):
    """Yields what a listing should have. The kernel resolves the links."""
    yield name, None
    for path in folder.iterdir():
        if path.is_file():
            yield name + path.name, path.stat().st_size
        elif not path.exists():
            yield name + path.name, path.lstat().st_size
        elif path.is_dir() and not path.is_symlink():
            yield from walk(path, f"{name}{path.name}/", links)
        elif path.is_dir() and not any(at.is_relative_to(path.resolve()) for at in (*links, path)):
            yield from walk(path.resolve(), f"{name}{path.name}/", (*links, path))


def listings(checks, api, ada, client):
    rng = random.Random(int(os.environ.get("MESHSYNC_SEED", "1")))
    root = ada.home.resolve() / "tree"
    folders = [root, root / ("l" * 200), root / ("l" * 200) / ("m" * 236)]
    folders[-1].mkdir(parents=True)
    paths = list(folders)
    for number in range(130):
        path = rng.choice(folders[:3] + folders) / ("d" + "".join(
            rng.choices(["", ".", "-", "0", " ", "é", "z" * 45], k=rng.randrange(3))))
        if os.path.lexists(path):
            continue
        if number % 8 == 0:
            path.mkdir()
            folders.append(path)
        elif number % 8 == 1:
            path.symlink_to(os.path.relpath(rng.choice(rng.choice((paths, folders))), path.parent))
        else:
            path.write_bytes(rng.randbytes(3 * number))
        paths.append(path)
    (root / "broken").symlink_to("nothing")
    (root / "empty").mkdir()
    ada.must("push", "tree")
    everything = dict(walk(root, "main/"))
    names = sorted(everything)
    for _ in range(120):
        near = rng.choice(names)
        prefix = near[:rng.choice((5, near.rindex("/") + 1, rng.randint(5, len(near))))]
        after = rng.choice(("", "", near, near[:-1], rng.choice(names)))
        delimiter, wanted = rng.choice(("", "/", "/", ".", "/d")), {}
        for name, size in everything.items():
            head, found, _ = name[len(prefix):].partition(delimiter or "\0")
            if name.startswith(prefix) and (found or size is not None):
                wanted[prefix + head + found] = None if found else size
        query = (prefix, delimiter, after, rng.randint(1, 2 + len(wanted)), rng.choice((1, 2)))
        checks.equal(client.list("tree", *query),
                     sorted(item for item in wanted.items() if item[0] > after), f"list {query}")
    files = [name[5:] for name in names if everything[name] is not None]
    for name in rng.sample([name for name in files if (root / name).exists()], 40):
        checks.equal(client.s3(f"/tree/main/{name}").body, (root / name).read_bytes(), name)
    parents = {name[:at] for name in files for at, letter in enumerate(name) if letter == "/"}
    checks.equal(sorted((entry["path"], entry["type"]) for entry in
                        client.tree("api/models/tree/files/tree/main?recursive=True&limit=7")),
                 sorted([(name, "file") for name in files] + [(p, "directory") for p in parents]),
                 "the pages of a recursive tree")
    checks.equal([each["rfilename"] for each in
                  client.hub("api/models/tree?limit=7").json()["siblings"]], files,
                 "siblings come from all pages")
    checks.equal([client.hub(f"api/models/tree/tree/main/{name}").status
                  for name in ("empty", "broken")], [200, 404], "an empty directory exists")


def versions(checks, api, ada, client):
    for name in ("c", "c.1"):
        api.put(f"{C}/{name}?type=register")
    for tag in ("v1", "v1.1"):
        for key in ("c/files/a", "c/keys/b", "c.1/files/a"):
            api.put(f"{C}/{key}", tag)
        api.put(f"{S}/tags/{tag}")
    checks.equal([name for name, _ in client.list("s", "", count=2)],
                 [f"{tag}/{key}" for tag in ("now", "v1.1", "v1") for key in ("c.1/a", "c/a", "c/b")
                  ], "a whole bucket is in byte order")
    checks.that("main --as TAG" in client.hub("api/models/s/c").json()["error"], "main's remedy")
    ada.must("tag", "s", "main", "--as", "v1")
    ada.must("tag", "s", "team/best", "--as", "main")
    pages = client.pages("s", "main/c/", count=1)
    tree = client.tree("api/models/s/c/tree/team%2Fbest?limit=1")
    before, _, _ = client.s3("/s/main/c/b").headers, next(pages), next(tree)
    ada.must("tag", "s", "main", "--as", "v1.1")
    checks.equal((next(pages), next(tree)["size"]), ([("main/c/b", 2)], 2), "pages keep a version")
    after = client.s3("/s/main/c/b").headers
    checks.that(after["x-amz-meta-mtime"] > before["x-amz-meta-mtime"], "a move changes the time")
    for headers, status in (({"If-Match": before["ETag"]}, 412), ({"Range": "bytes=4-"}, 416),
                            ({"If-Match": after["ETag"].strip('"'), "Range": "bytes=-1"}, 206),
                            ({"If-None-Match": after["ETag"]}, 304),
                            ({"If-Unmodified-Since": after["Last-Modified"]}, 200),
                            ({"If-Unmodified-Since": "Fri, 24 May 2013 00:00:00 GMT"}, 412)):
        checks.equal(error_of(client.s3("/s/main/c/b", headers=headers))[0], status, f"{headers}")
    for path, code in (("x/c/resolve/v1/a", "RevisionNotFound"), ("api/models/x/c", "RepoNotFound"),
                       ("s/x/resolve/v1/a", "RevisionNotFound"),
                       ("api/models/s", "RepoNotFound"), ("s/c/resolve/now/a", "RevisionNotFound"),
                       (f"s/c/resolve/{'0' * 40}/a", "RevisionNotFound"),
                       ("s/c/resolve/v1/%0D%0A%FF", "EntryNotFound")):
        reply = client.hub(path, "HEAD")
        checks.equal((reply.status, reply.headers["X-Error-Code"]), (404, code), path)
    for query, status in (({"prefix": "v9/c/"}, 404), ({"prefix": "v1/x/"}, 404),
                          ({"prefix": "v1/c/x/"}, 200), ({"max-keys": 0}, 200),
                          ({"location": ""}, 200), ({"versions": ""}, 501), ({"max-keys": -1}, 400),
                          ({"prefix": "v" * 5000}, 400), ({"prefix": "v" * 99 + "/"}, 404),
                          ({"list-type": 2, "continuation-token": "x"}, 400)):
        checks.equal(error_of(client.s3("/s", query))[0], status, f"{query}"[:80])
    commit = client.hub("api/models/s/c/revision/v1").json()["sha"]
    api.node.stop()
    api.start()
    checks.equal(Gateway.of(api.node).hub(f"s/c/resolve/{commit}/a").body, b"v1", "an old commit")


def md5_of(client, path):
    reply = client.s3(path, headers=RCLONE, method="HEAD")
    return base64.b64decode(reply.headers["x-amz-meta-md5chksum"]) if reply.status == 200 else None


def checksums(checks, api, ada, client):
    sizes = (0, 1, 55, 56, 63, 64, 65, 119, 120, 5000, (768 << 10) + 1, 2_000_003)
    for size in sizes:
        ada.write(f"sums/{size}", BIG[:size])
    ada.write("sums/other", BIG[1:5001])
    ada.must("push", "sums")
    for name, data in [*((size, BIG[:size]) for size in sizes), ("other", BIG[1:5001])] * 2:
        checks.equal(md5_of(client, f"/sums/main/{name}"), hashlib.md5(data).digest(), f"{name}")
    listed = ElementTree.fromstring(client.s3("/sums", {"prefix": "main/0"}).body)
    etag = client.s3("/sums/main/0").headers["ETag"]
    checks.that(etag.endswith('-1"') and etag == listed.findtext(".//{*}ETag"), "no MD5", etag)
    reply = client.s3("/sums/main/0", headers={"Range": "bytes=0-8388607"})
    checks.equal((reply.status, ElementTree.fromstring(reply.body).findtext("ActualObjectSize")),
                 (416, "0"), "a range of an empty file")
    for size, status, span in ((0, 200, None), (5000, 206, "bytes 0-4999/5000")):
        reply = client.s3(f"/sums/main/{size}", {"partNumber": 1})
        checks.equal((reply.status, reply.headers["Content-Range"], reply.body),
                     (status, span, BIG[:size]), "the only part")
    checks.equal([error_of(client.s3("/sums/main/1", {"partNumber": part}, headers))
                  for part, headers in ((2, {}), (0, {}), (1, {"Range": "bytes=0-"}))],
                 [(416, "InvalidPartNumber"), *[(400, "InvalidArgument")] * 2], "other parts")


def names(checks, api, ada, client):
    ada.write(f"odd/{ODD}", "text")
    ada.must("push", "odd")
    checks.equal((ElementTree.fromstring(client.s3("/odd", {"prefix": "main/"}).body)
                  .findtext(".//{*}Key"), client.hub("api/models/odd").json()["siblings"]),
                 (f"main/{ODD}", [{"rfilename": ODD, "size": 4}]), "a name stays text")
    for reply in client.s3(f"/odd/main/{ODD}"), client.hub(f"odd/resolve/main/{escape(ODD)}"):
        checks.equal((reply.body, reply.headers["Set-Cookie"]), (b"text", None), "and in headers")
    ada.write("odd/\x01\udcff", "x")
    ada.must("push", "odd")
    checks.equal((client.list("odd", "main/")[0], error_of(client.s3("/odd")),
                  client.hub("api/models/odd").status),
                 (("main/\x01\udcff", 1), (400, "InvalidArgument"), 409), "no name is omitted")


def escaped(checks, api, ada, client):
    parts = {"a/b": "a@2Fb", "a@2Fb": "a@402Fb", "a": "a", "9@": "9@", "..": "@2E.",
             ".tags": "@2Etags", "/" * 64: "@2F" * 64}
    ada.must("space", "create", "x/y")
    for name in parts:
        ada.must("collection", "x/y", name, "--type", "register")
        ada.must("put", "x/y", name, "b/k", name)
    for name in parts:
        ada.must("tag", "x/y", name)
    space = next(line["id"] for line in api.get("/v1/spaces").lines() if line["name"] == "x/y")
    checks.that(f"<Name>{space}<".encode() in client.s3("/").body, "a bucket's name has no slash")
    files = {f"{version}/{part}/b/k": name.encode()
             for version in ("now", *parts.values()) for name, part in parts.items()}
    for version in (1, 2):
        checks.equal([key for key, _ in client.list(space, "", count=5, version=version)],
                     sorted(files), "every tag and collection is listed")
    checks.equal({key: client.s3(f"/{space}/{key}").body for key in files}, files, "and is read")
    checks.equal([client.list(space, prefix) for prefix in ("a@2Fb/a@2Fb/", "@2Etags/a/")],
                 [[("a@2Fb/a@2Fb/b/k", 3)], [("@2Etags/a/b/k", 1)]], "a prefix with escapes")
    checks.equal({key: client.s3(f"/{space}/{key}").body.decode()
                  for key, _ in client.list(space, ".tags/", count=2)},
                 {f".tags/{part}": part for part in parts.values()}, "a tag stands for itself")


def resolved(checks, api, ada, client):
    ada.write("moving/a", "old")
    first = ada.must("push", "moving", "--json").one()["version"]
    tag = client.s3("/moving/.tags/main").body.decode()
    ada.write("moving/a", "new")
    ada.must("push", "moving")
    checks.equal((tag, client.s3(f"/moving/{tag}/a").body), (first, b"old"), "main's tag stays")
    checks.equal(client.s3("/s/.tags/team@2Fbest").body, b"v1.1", "an alias of an alias")
    checks.that((".tags/main", len(first)) in client.list("moving", ".tags/", "/"), "it is listed")
    for space, name in (("s", "now"), ("s", "v9"), ("moving", first[5:13])):
        checks.equal([client.s3(f"/{space}/.tags/{name}").status,
                      client.s3(f"/{space}", {"prefix": f".tags/{name}/"}).status], [404, 404],
                     f"{name} is an error, not an empty answer")


def lookups(checks, api, ada, client):
    def paths(route, form, kind="application/x-www-form-urlencoded"):
        return api.ask("POST", f"/hf/api/models/{route}", form, {"Content-Type": kind})

    found = paths("links/paths-info/main", "paths=e%2Fa&paths=none&paths=d&expand=True").json()
    commit = client.hub("api/models/links").json()["sha"]
    checks.equal([(each["path"], each["type"], each["size"], each["lastCommit"]["id"])
                  for each in found], [("e/a", "file", 1, commit), ("d", "directory", 0, commit)],
                 "paths-info")
    checks.equal([reply.status for reply in (
        paths("links/files/paths-info/main", "paths=d/broken"), paths("s/c/paths-info/v9", ""),
        paths("links/paths-info/main", "paths=%"), paths("links/paths-info/main", "paths=d%00"),
        paths("links/paths-info/main", '{"paths":["d"]}', "application/json"),
        paths("links/commit/main", ""), client.hub("api/models/s/c/auth-check"),
        client.hub("api/models/s/none/auth-check"), client.hub("api/models/s/none/refs"))],
        [409, 404, 400, 400, 400, 403, 200, 404, 404], "the errors of look-ups")
    refs, commit = client.hub("api/models/s/c/refs").json(), client.hub("api/models/s/c").json()
    checks.equal(({ref["name"]: ref["targetCommit"] for ref in refs["branches"]},
                  [ref["ref"] for ref in refs["tags"]]),
                 (dict.fromkeys(("main", "team/best"), commit["sha"]),
                  ["refs/tags/u", "refs/tags/v1", "refs/tags/v1.1"]), "refs")
    checks.equal(client.hub("api/whoami-v2").json()["name"], client.keys["name"], "whoami")
    given = {"Content-Type": "text/html", "Content-Disposition": 'inline; filename="b"'}
    reply = client.s3("/s/v1/c/a", {f"response-{name.lower()}": given[name] for name in given})
    checks.equal([reply.headers.get_all(name) for name in (*given, "Content-Security-Policy")],
                 [[text] for text in (*given.values(), "sandbox; default-src 'none'")],
                 "a link chooses its headers, but runs no script")
    checks.equal(client.s3("/s/v1/c/a", {"response-content-type": "a\r\nb: c"}).status, 400,
                 "and adds no other header")


def crowded(checks, api, ada, client):
    """Links multiply 2,500 long names, until they exceed what the list of siblings holds."""
    for number in range(50):
        ada.write(f"wide/a/{number:0250}", "")
    (ada.home / "wide/b").mkdir()
    for number in range(50):
        (ada.home / f"wide/b/{number:0250}").symlink_to("../a")
    for number in range(5):
        (ada.home / f"wide/{number:0250}").symlink_to("b")
    ada.must("push", "wide")
    about = client.hub("api/models/wide").json()
    checks.that("sha" in about and "siblings" not in about, "siblings are whole or absent")


def damaged(checks, api, ada, client):
    data = BIG[:2 << 20] + bytes(1 << 20) + BIG[-(2 << 20):]
    ada.write("frail", data)
    before = set(Path(api.node.folder).rglob("*"))
    ada.must("put", "s", "c", "frail", "--file", "frail", "--content")
    for first, last in ((1, 2), (70_001, 3_000_000), (2_500_000, len(data) - 1)):
        checks.that(client.s3("/s/now/c/frail", headers={"Range": f"bytes={first}-{last}"}).body
                    == data[first:last + 1], f"the range from {first}")
    stored, = (path for path in set(Path(api.node.folder).rglob("*")) - before
               if path.stat().st_size == len(data))
    stored.chmod(0o600)
    with open(stored, "r+b") as file:
        file.seek(4 << 20)
        file.write(b"damage")
    part = aborted(api.open("GET", f"{C}/c/files/frail?timeout=0"))
    checks.that(part is not None and data.startswith(part), "damaged bytes are never sent")
    checks.that(until(lambda: "cut off at byte" in Path(api.node.log).read_text(), SECONDS),
                "the log has the reason")


def pushed(checks, api, ada, client):
    ids = {}
    for text, *options in (("one", "--tag", "v1"), ("two",), ("side", "--detach")):
        ada.write("model.bin", text)
        ids[text] = ada.must("push", "model.bin", "--json", *options).one()["version"]
    for name, text in (("main", b"two"), ("v1", b"one"), (ids["side"], b"side"),
                       (ids["one"][5:13], b"one")):
        checks.equal([client.s3(f"/model.bin/{name}/model.bin").body,
                      *(client.hub(f"{repository}/resolve/{name}/model.bin").body for repository in
                        ("model.bin", "model.bin/files", "datasets/model.bin"))], [text] * 4, name)
    checks.equal(client.s3("/model.bin/now/model.bin").body, b"two", "now is a whole version")


def rights(checks, api, ada, client):
    api.reload("token_file = " + api.place.write("token", "0123456789abcdef" * 2)
               + "\naudit_reads = yes")
    keys = api.node.json("token", "create", "token_file", "--s3").one()
    checks.equal(Gateway(client.url, keys).s3("/s/v1/c/a").body, b"v1", "the pair of token_file")
    own = Gateway.of(api.node, "own", "--space", "s")
    brief = Gateway.of(api.node, "brief", "--expires", "1s")
    ids = {line["name"]: line["id"] for line in api.get("/v1/spaces").lines()}
    checks.equal([name.text for name in ElementTree.fromstring(own.s3("/").body)
                  .iterfind(".//{*}Name")], ["s"], "a token lists only its space")
    checks.equal(own.s3(f"/{ids['s']}/v1/c/a").body, b"v1", "a space by its id")
    checks.equal(own.hub("s/c/resolve/v1/b").body, b"v1", "the Hub takes the same token")
    checks.equal([[line.get(name) for name in ("command", "space", "detail", "collection", "key")]
                  for line in api.node.json("audit", "log", "--who", "own", "--limit=2").lines()],
                 [["hub", "s", "v1", "c", "b"], ["s3", "s", "v1", "c", "a"]], "the access log")
    for other in ("odd", ids["odd"], "missing", "_local"):
        checks.equal((own.s3(f"/{other}").status, own.hub(f"api/models/{other}").status),
                     (403, 403), f"the space {other}")
    checks.equal(error_of(client.s3("/_local")), (404, "NoSuchBucket"), "tokens are not served")
    wrong = Gateway(own.url, own.keys | {"secret_access_key": client.keys["secret_access_key"]})
    link = own.sign("GET", "/s/v1/c/a", expires=7200, age=3600)[0]
    for reply, error in ((Reply(own.open(link)), (200, False)),
                         (Reply(own.open(link.replace("/a?", "/b?"))),
                          (403, "SignatureDoesNotMatch")),
                         (wrong.s3("/s"), (403, "SignatureDoesNotMatch")),
                         (own.s3("/s", age=1200), (403, "RequestTimeTooSkewed")),
                         (own.s3("/s", expires=9, age=-1200), (403, "RequestTimeTooSkewed")),
                         (own.s3("/s", expires=9, age=10), (403, "AccessDenied")),
                         (own.s3("/s", expires=604801), (400, "InvalidRequest")),
                         (own.s3("/s", headers={"host": "other.example"}), (403, "AccessDenied")),
                         (own.s3("/s/now/c/a", method="DELETE"), (403, "AccessDenied"))):
        checks.equal(error_of(reply), error, f"{reply}")
    checks.that(b"s3v4" in own.open("/s?AWSAccessKeyId=a&Signature=b").read(), "version 2's remedy")
    asks = {"Meshsync-Link": "1"}
    saved = "/download/" + api.ask("HEAD", f"{C}/c/files/a?at=v1", None, asks,
                                   token=own.keys["token"]).headers["Meshsync-Link"]
    reply = Reply(own.open(saved, asks))
    checks.equal((reply.body, reply.headers["Meshsync-Link"], own.open(saved[:-8]).status,
                  own.open(saved, method="DELETE").status), (b"v1", None, 401, 405),
                 "a browser's link gives one file, and nothing else")
    ada.write("large", BIG * 4)
    ada.must("put", "s", "c", "large", "--file", "large", "--content")
    running = own.open(*own.sign("GET", "/s/now/c/large"))
    ada.must("token", "revoke", "own")
    checks.that(aborted(running) is not None, "a revocation aborts a download")
    checks.equal((own.open(link).status, own.open(saved).status,
                  own.hub("api/models/s/c/revision/v1").status),
                 (403, 401, 401), "a revocation ends links")
    checks.that(until(lambda: brief.s3("/s").status == 403, SECONDS) and
                b"create --s3" in brief.s3("/s").body, "credentials expire")
    log = api.node.json("audit", "log").out
    checks.that("SignatureDoesNotMatch" in log and own.keys["access_key_id"] not in log,
                "denials are logged without the key id")


def unfit(checks, api, ada, client):
    ada.write("links/d/a", "a")
    for name, target in (("d/broken", "nothing"), ("e", "d")):
        (ada.home / "links" / name).symlink_to(target)
    ada.must("push", "links")
    checks.equal(client.list("links", "main/e/"), [("main/e/a", 1), ("main/e/broken", 7)],
                 "a broken link is listed")
    for name, status in (("d/broken", 409), ("e/broken", 409), ("e/other", 404), ("e", 404)):
        checks.equal((client.s3(f"/links/main/{name}").status,
                      client.hub(f"links/resolve/main/{name}", "HEAD").status), (status,) * 2, name)
    api.put(f"{C}/u?type=register")
    for key in ("good/a", "1/../a", "2//a", "3/", "4/a\0b", "5/./a"):
        api.put(f"{C}/u/{'keys' if key == '5/./a' else 'files'}/?key={escape(key, '')}", "x")
    api.put(f"{S}/tags/u")
    for directory in ("", "1/", "2/", "3/", "4/", "5/"):
        for reply in (client.s3("/s", {"prefix": f"u/u/{directory}"}),
                      client.hub(f"api/models/s/u/tree/u/{directory}?recursive=1")):
            checks.that(reply.status == 409 and b"relative path" in reply.body, directory, reply)
    checks.equal((len(client.list("s", "u/u/", "/")), client.list("s", "u/u/good/")),
                 (6, [("u/u/good/a", 1)]), "listings that do not reach those keys")


def erased(checks, api, ada, client):
    def statuses(tag):
        return [reply.status for reply in (
            client.s3("/cut", {"prefix": f"{tag}/"}), client.hub(f"api/models/cut/revision/{tag}"),
            client.hub(f"api/models/cut/tree/{tag}"), client.s3(f"/cut/{tag}/c"),
            client.hub(f"cut/resolve/{tag}/c"), client.s3(f"/cut/{tag}/a"))]

    intact, incomplete = [200, 200, 200, 404, 404, 200], [410] * 5 + [200]
    for tag, files in (("before", "ab"), ("with", "c")):
        for name in files:
            ada.write(f"cut/{name}", name)
        ada.must("push", "cut", "--tag", tag)
    ada.must("erase", "cut", "files", "c")
    (ada.home / "cut/c").unlink()
    ada.must("push", "cut", "--tag", "after")
    checks.equal([statuses(tag) for tag in ("before", "with", "after")],
                 [intact, incomplete, intact], "only the version that had an erased file fails")
    ada.must("erase", "cut", "files", "b")
    checks.equal(statuses("before"), incomplete, "a second erasure")
    checks.equal(client.s3("/cut/with", method="HEAD").status, 404, "a client goes on to list")
    checks.that(("with/", None) in client.list("cut", "", "/"), "the versions are still listed")
    checks.equal(ada.run("erase", "s", "c.1", "a").code, 1, "the collection c has a copy")
    checks.equal([client.s3("/s", {"prefix": prefix}).status
                  for prefix in ("v1/", "v1/c.1/", "v1/c/", "now/c")], [410, 410, 200, 200],
                 "a collection whose only file was erased")


def proxied(checks, api, ada, client):
    api.reload("hosts = mesh.example")
    for host, said, scheme in (("mesh.example", None, "https"), ("mesh.example", "http", "https"),
                               ("192.0.2.1:8701", None, "https"), ("localhost", "https", "https"),
                               ("localhost", None, "http"), ("[::1]:8701", "http", "http")):
        headers = {"Host": host} | ({"X-Forwarded-Proto": said} if said else {})
        link = client.hub("api/models/tree/tree/main?limit=1", headers=headers).headers["Link"]
        checks.that(link.startswith(f"<{scheme}://{host}/hf/"), f"the next page of {headers}", link)


def kept(checks, place):
    """The store has the spaces s and other, and a token with S3 keys for s."""
    with tarfile.open(os.path.join(ROOT, "tests/vectors/token-s3-0.5.tar.xz")) as archive:
        archive.extractall(place.folder)
        keys = json.load(archive.extractfile("kept.json"))
    node = place.node("kept")
    assert node.start(extra=("--http", "0"))
    client = Gateway(Gateway.of(node).url, keys)
    checks.equal((client.s3("/s/v1/c/a").body, client.hub("s/c/resolve/v1/a").body,
                  error_of(client.s3("/other"))), (b"kept", b"kept", (403, "AccessDenied")),
                 "a kept token has its keys and its scope")
    node.run("token", "revoke", keys["name"])
    checks.that(b"access key is unknown" in client.s3("/s").body, "a revocation deletes its key id")


def cache_of(place, name, ticket):
    node = place.node(name)
    assert node.run("space", "join", ticket).code == 0
    assert node.run("content", "want", "data", "ask").code == 0
    assert node.start(extra=("--http", "0"))
    return node, Gateway.of(node)


def crowd(checks, client):
    with ThreadPoolExecutor(8) as pool:
        checks.that(all(pool.map(lambda turn: BIG == (
            client.s3("/data/main/big") if turn % 2 else client.hub("data/resolve/main/big")).body,
            range(8))), "simultaneous downloads of a missing file")


def from_peers(checks, api, ada, client):
    for name, data in (("big", BIG), ("half", BIG[::-1]), ("never", BIG[7:200_000]),
                       ("summed", BIG[::2])):
        ada.write(f"data/{name}", data)
    ada.must("push", "data")
    ticket = ada.must("space", "invite", "data").out.strip()
    api.node.stop()
    node, client = cache_of(api.place, "cache", ticket)
    checks.equal([reply.status for reply in (
        client.s3("/data"), client.s3("/data/main/big"), client.s3("/data/now/big"),
        client.hub("data/resolve/main/big", "HEAD"), client.hub("data/files/resolve/main/big"),
        client.hub("api/models/data"), client.hub("api/models/data/revision/main"))],
        [503] * 5 + [424] * 2, "a space that has not arrived")
    api.start(peers=[node.address()])
    assert until(lambda: client.s3("/data/main/big", method="HEAD").status == 200, SECONDS)
    client.list("data", "")
    checks.equal(node.json("content", "info", "data").one()["stored_bytes"], 0, "nothing fetched")
    crowd(checks, client)
    received = node.json("content", "info", "data").one()["received_bytes"]
    checks.that(0.99 < received / len(BIG) < 1.5, "the file is fetched once", received)
    client.s3("/data/main/half", headers={"Range": "bytes=0-9", **RCLONE})
    digest = hashlib.md5(BIG[::2]).digest()
    checks.equal(md5_of(client, "/data/main/summed"), digest, "a checksum fetches the file")
    api.node.stop()
    crowd(checks, client)
    half = client.open(*client.sign("GET", "/data/main/half"))
    with ThreadPoolExecutor() as pool:  # Each waits 30 seconds for a source.
        hub, part = pool.submit(client.hub, "data/resolve/main/never"), pool.submit(aborted, half)
        checks.equal((error_of(client.s3("/data/main/never")), hub.result().status),
                     ((503, "ServiceUnavailable"), 503), "bytes without a source")
        checks.that(b"lacks the file" in hub.result().body, "its cause", hub.result())
        checks.that(half.status == 200 and part.result() is not None, "a part is aborted")
    checks.that(b"still finds no source" in client.s3("/data/main/never").body, "a quick retry")
    checks.equal(md5_of(client, "/data/main/never"), None, "a checksum is never omitted")
    node.run("content", "want", "data", "none")
    node.run("content", "clean", "data", "--cache")
    checks.equal(md5_of(client, "/data/main/summed"), digest, "a checksum is remembered")
    checks.equal(client.s3("/data/main/never").status, 503, "bytes that a rule excludes")


def outdated(checks, place):
    def statuses():
        return [reply.status for reply in (
            *(client.s3(f"/data/{key}")
              for key in ("v1/a", "main/a", "now/a", ".tags/main", "v9/a")),
            client.s3("/data", {"prefix": "main/"}), client.hub("data/resolve/main/a"))]

    source, lab = place.node("source"), Machine(place, "lab")
    lab.env["MESHNODE_DIR"] = source.folder
    lab.write("data/a", "a")
    lab.must("push", "data", "--tag", "v1")
    assert source.start()
    node, client = cache_of(place, "office", lab.must("space", "invite", "data").out.strip())
    current = [200] * 4 + [404, 200, 200]
    assert until(lambda: statuses() == current, SECONDS)
    assert node.run("backup", place.path("backup")).code == 0
    source.stop()
    node.stop()
    shutil.rmtree(node.folder)
    assert node.run("restore", place.path("backup")).code == 0
    for token in node.json("token", "list").lines():
        assert node.run("token", "enable", token["name"]).code == 0
    assert node.start(extra=("--http", "0"))
    client = Gateway.of(node)
    checks.equal(statuses(), [200] + [503] * 6, "a restored node serves only tags")
    assert source.start(peers=[node.address()])
    checks.that(until(lambda: statuses() == current, SECONDS), "until it has caught up")
    lab.must("access", "revoke", "data", node.json("id").one()["id"], "--withdraw-tickets")
    checks.that(until(lambda: statuses() == [200] + [409] * 6, SECONDS) and
                b"was removed" in client.s3("/data/main/a").body, "so does a revoked one")


def from_storage(checks, place):
    ben, eve = Machine(place, "ben"), Machine(place, "eve")
    ben.write("data/big", BIG)
    ben.must("push", "data", "--to", place.path("storage"), "--tag", "v1")
    node, client = cache_of(place, "reader", ben.share("data"))
    assert until(lambda: client.s3("/data/main/big", method="HEAD").status == 200, SECONDS)
    crowd(checks, client)
    os.rename(place.path("storage"), place.path("away"))
    crowd(checks, client)
    checks.equal([client.s3(f"/data/{key}").status for key in ("v9/big", ".tags/v9", ".tags/main")],
                 [503, 503, 200], "a version may be in a storage that is away")
    os.rename(place.path("away"), place.path("storage"))
    checks.that(until(lambda: client.s3("/data/v9/big").status == 404, SECONDS), "it is not")

    def finds(way, tag):
        ben.write(f"data/{tag}.txt", tag)
        new = ben.must("push", "data", "--tag", tag, "--json").one()["version"]
        return (client.s3(f"/data/{tag}/big", method="HEAD").status == 200 if way == "tag" else
                client.s3("/data/.tags/main").body == new.encode() if way == "alias" else
                f"{tag}.txt".encode() in client.hub("api/models/data").body)

    for way in ("tag", "alias", "commit"):  # Under load, a visit to the storage can time out.
        checks.that(any(finds(way, f"{way}{turn}") for turn in range(6)), f"a {way} after a push")
    eve.must("clone", ben.share("data", "--write"))
    ben.write("data/new", BIG[5:9000])
    ben.must("push", "data")
    node.run("storage", "sync", "data")
    checks.that(client.s3("/data/main/new").body == BIG[5:9000], "main follows a push")
    eve.write("data/other", "x")
    eve.must("push", "data", "--offline")
    eve.run("push", "data")
    eve.must("storage", "sync", "data")
    node.run("storage", "sync", "data")
    reply = client.hub("api/models/data")
    checks.that(reply.status == 409 and b"2 latest versions" in reply.body, "two heads", reply)
    checks.equal([client.s3("/data/.tags/main").status,
                  client.s3("/data", {"prefix": ".tags/main/"}).status], [409, 409], "main's tag")
    checks.equal(client.list("data", "v1/"), [("v1/big", len(BIG))], "tags work meanwhile")


def test(checks):
    with Place("gateway") as place:
        api, ada = Api(checks, place), Machine(place, "ada")
        ada.env["MESHNODE_DIR"] = api.node.folder
        for step in (listings, versions, checksums, names, escaped, resolved, pushed, rights, unfit,
                     erased, lookups, crowded, proxied, damaged, from_peers):
            step(checks, api, ada, Gateway.of(api.node))
        outdated(checks, place)
        from_storage(checks, place)
        kept(checks, place)


if __name__ == "__main__":
    main(test)
