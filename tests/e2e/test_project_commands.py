#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Commands and endpoints that are given one path of a project act on that path alone, or say that
they cover the project. All paths have the same file names and tags, so a mix-up shows. Arguments
select cases."""

import json
import re
import shutil
import sys
import xml.etree.ElementTree as ElementTree

from gateway_support import Gateway, error_of
from http_support import Reply
from sharers import first_line
from support import Place, Shapes, main, until
from working_copies import User, noise

PATHS = ("images", "data/model")
WHOLE = "covers the whole project 'p'"


def tree(path, number):
    files = {"a": f"{path} {number}".encode(), "big": noise(f"{path} {number}")}
    return files | ({"late": noise(path)} if number == 2 else {})


def says(user, text, *words, code=0, **more):
    answer = user.run(*words, **{"cwd": "p", **more})
    user.checks.that(answer.code == code and text in answer.out + answer.err,
                     f"{words} exits with {code}, and says {text!r}", answer)
    return answer


def reads(user, path, at, number):
    answer = user.run("get", path, "files", "a", "--at", at, "--file", "-", cwd="p")
    user.checks.equal(answer.out or answer.err, f"{path} {number}", f"{path} at {at}")


def tags(user, *words):
    lines = map(json.loads, user.must("tag", *words, "--json", cwd="p").out.splitlines())
    return {line["name"]: line.get("of") for line in lines}


def found(ada):
    """Makes a project with two commits. Returns the ids of each path's versions."""
    ada.git("init", "-b", "main", "p", cwd=".")
    ada.must("project", "create", "--to", ada.place.path("bucket"), cwd="p")
    ids = {path: [] for path in PATHS}
    for number in (1, 2):
        for path in PATHS:
            ids[path].append(ada.push(tree(path, number), "--tag", f"v{number}", path=f"p/{path}"))
        ada.commit()
    return ids


def checkout(ada, name):
    user = User(ada.checks, ada.place, name)
    user.git("clone", ada.home / "p", "p", cwd=".")
    return user


def join(ada, name):
    user = checkout(ada, name)
    ticket = re.search(r"clone (\S+)", ada.must("share", "--write", cwd="p").out)[1]
    user.must("clone", ticket, cwd="p")
    user.must("access", "name", name, cwd="p")
    return user


def one_path(ada, ids):
    first, second = ids["images"]
    other = ids["data/model"][0]
    ada.must("tag", "images", "prod", "--as", "v2", cwd="p")
    ada.must("tag", "model", "prod", "--as", "HEAD~1", cwd="p/data")
    ada.must("tag", "images", "old", "--at", "HEAD~1", cwd="p")
    ada.must("tag", "p", "new", "--collection", "images", "--at", "main", cwd="p")
    ada.checks.equal(tags(ada, "images"), {"main": second, "prod": "v2", **dict.fromkeys(
        (first, second, "v1", "v2", "old", "new"))}, "a path lists only its own names")
    for at, number in (("prod", 2), ("old", 1), ("new", 2), ("HEAD~1", 1), (first[:12], 1)):
        reads(ada, "images", at, number)
    reads(ada, "data/model", "prod", 1)
    ada.pulls(tree("images", 1), "--at", "old", path="p/images")
    says(ada, "late", "scan", "data/model", "files", "--at", "main")
    says(ada, "matches", "tag", "images", "v2", "--check")
    for words in (("tag", "images", "x", "--as", other), ("tag", "images", "x", "--at", other),
                  ("tag", "images", other, "--delete"), ("tag", "data/model", "x", "--as", "old"),
                  ("get", "images", "files", "a", "--at", other),
                  ("get", "p", "images", "a", "--at", other)):
        says(ada, "no version", *words, code=1)
    says(ada, "its own tags", "tag", "p", "x", "--at", first, code=2)
    says(ada, "1 to 57 bytes", "tag", "images", "x" * 58, "--as", "v1", code=2)
    says(ada, "no collection", "erase", "data/model", "images", "a", code=1)
    ada.git("tag", "v1")
    says(ada, "Git revision", "tag", "images", "x", "--as", "v1", code=2)
    ada.must("tag", "images", "prod", "--delete", cwd="p")
    ada.checks.equal(tags(ada, "data/model")["prod"], other, "the other alias stays")

    ada.must("rollout", "data/model", "prod", "v2", "--percent", "100", cwd="p")
    says(ada, ":v2", "rollout", "data/model", "prod")
    watched = ada.must("watch", "images", "--from", "start", "--limit", "5", cwd="p").lines()
    ada.checks.equal({line["collection"] for line in watched}, {"images"}, "watch omits the others")
    ada.must("undo", "images", "--to", "v1", cwd="p")
    says(ada, "data/model 2", "get", "data/model", "files", "a", "--file", "-")
    says(ada, "images 1", "get", "images", "files", "a", "--file", "-")

    says(ada, "none  files in images\n", "content", "want", "images", "none")
    says(ada, "ask", "content", "want", "images", "--delete")
    for path in PATHS:
        says(ada, "pinned", "content", "pin", path, "trip", "files", "--at", "v2")
    ada.must("content", "unpin", "images", "trip", cwd="p")
    answer = says(ada, WHOLE, "content", "info", "images")
    ada.checks.equal(answer.out.count(":trip"), 1, "each path has its own pins")


def erasure(ada, _):
    ben = join(ada, "ben")
    (ada.home / "p/images/big").unlink()
    says(ada, "erased here", "erase", "images", "files", "big", code=1)  # It awaits Ben.
    ben.refuses("erased", "--at", "v1", path="p/images")
    ben.pulls(tree("data/model", 1), "--at", "v1", path="p/data/model")
    says(ben, "matches", "tag", "data/model", "v1", "--check")
    says(ben, "differs", "tag", "images", "v1", "--check", code=1)


def team(ada, _):
    ben = join(ada, "ben")
    for words in (("access",), ("access", "images"), ("access", "log"), ("storage", "status"),
                  ("storage", "sync", "data/model"), ("space", "info"),
                  ("bundle", "create", "../all.bundle"), ("doctor", "images")):
        says(ada, WHOLE, *words, code=int(words[0] == "doctor"))
    for user in (ada, ben):
        user.push({"a": user.home.name.encode()}, "--offline", "--detach", path="p/images")
    for user in (ben, ada):
        user.must("push", "images", "--detach", cwd="p")
    says(ada, "images", "conflicts", "p")
    report = ada.run("doctor", cwd="p").out
    ada.checks.that(report.count("recovery key is still") == 1 and "conflict" not in report,
                    "doctor has no repeats, and accepts simultaneous pushes", report)
    says(ada, "no space 'imgs'", "access", "imgs", code=1)
    for words in (("space", "leave", "images", "--erase", "--force"),
                  ("storage", "remove", "images", "--force"), ("relay", "remove", "images")):
        says(ada, ".meshproject", *words, code=5)
    says(ada, "too few", "space", "leave", "--erase", code=2)
    ada.must("backup", "../../node.backup", cwd="p/data")

    ada.push({"a": b"1"}, "--to", ada.place.path("other"), path="p/own")
    says(ada, "own.mesh", "access", "revoke", "ben", cwd="p/data")
    for path in PATHS:
        ben.add({"a": b"late"}, f"p/{path}")
        ada.checks.that(ben.run("push", path, cwd="p").code != 0, f"ben cannot push {path}")
    says(ben, "left space", "space", "leave", ".meshproject", "--erase", "--force")

    shutil.rmtree(ada.home / "meshnode-data")
    ada.must("restore", "node.backup", "-d", "meshnode-data")
    says(ada, "removed on", "access")
    ada.must("tag", "images", "prod", "--as", "v1", cwd="p")
    reads(ada, "images", "prod", 1)


def recovery(ada, _):
    [key] = ada.home.glob(".local/state/meshsync/recovery-keys/*.txt")
    for number, name in enumerate(([], ["images"])):
        heir = checkout(ada, f"heir{number}")
        heir.must("init", cwd="p")
        heir.must("storage", "recover", *name, ada.place.path("bucket"), cwd="p",
                  data=key.read_text())
        heir.must("pull", cwd="p")
        says(heir, WHOLE, "access")
        for path in PATHS:
            heir.has(tree(path, 2), f"{path} is back", f"p/{path}")
            heir.pulls(tree(path, 1), "--at", "v1", path=f"p/{path}")


def names(ada, _):
    """Without a pin, a path has the same names for a key, for a node and for a clone."""
    paths = ("a/set", "b/set", "p")
    for path in paths:
        ada.push(tree(path, 2), path=f"p/{path}")
    job = User(ada.checks, ada.place, "job")
    key = job.env["MESHNODE_KEY"] = ada.must("share", "--read-key", "ci", cwd="p").out.strip()
    for user, cwd in ((job, "."), (ada, "."), (ada, "p")):
        for name, path in (*zip(PATHS + paths, PATHS + paths, strict=True), ("model", PATHS[1])):
            says(user, f"{path} 2", "cat", f"{name}/a", cwd=cwd)
        says(user, "images 1", "cat", "images/a", "--at", "v1", cwd=cwd)
        says(user, "late", "ls", "data/model", cwd=cwd)
        says(user, "is named 'b'", "cat", "b/images/a", cwd=cwd, code=1)
        answer = user.run("cat", "set/a", cwd=cwd)
        found = {user.must("cat", f"{name}/a", cwd=cwd).out
                 for name in re.findall(r"'(p\.[^']+)'", answer.err)}
        ada.checks.that(answer.code != 0 and found == {"a/set 2", "b/set 2"},
                        "an ambiguous name is refused with names that work", answer)
    says(job, "such as a/set", "clone", key, "set", cwd=".", code=2)
    for name, path in (("x/b/set", "b/set"), ("model", "data/model")):
        job.must("clone", key, name)
        job.has(tree(path, 2), f"{name} selects {path}", name)


def other_tasks(ada, _):
    """Follows the table at the end of docs/guides/versions.md."""
    ben = checkout(ada, "ben")
    ben.must("clone", re.search(r"clone (\S+)", ada.must("share", cwd="p").out)[1], cwd="p")
    ada.pulls(tree("images", 1), "--at", "v1", path="p/images")
    ada.pulls(tree("images", 2), "--at", "main", "--offline", path="p/images")
    ada.make({"a": b"edited"}, "p/images")
    ada.pulls(tree("images", 2), "--force", path="p/images")

    ben.add({"ben": b"1"}, "p/images")
    ada.checks.that(ben.run("push", "images", cwd="p").code != 0, "a reader cannot push")
    device = ben.must("id", cwd="p").out.split()[0]
    ada.must("access", "grant", ".meshproject", device, "pusher", cwd="p")
    ben.must("push", "images", cwd="p")
    ada.pulls(tree("images", 2) | {"ben": b"1"}, "--at", "main", path="p/images")

    ada.git("mv", "images.mesh", "pics.mesh")
    (ada.home / "p/images").rename(ada.home / "p/pics")
    ada.must("status", "pics", cwd="p")
    ada.add({"new": b"1"}, "p/pics")
    says(ada, "1 added", "push", "pics")
    ada.commit()
    ada.checks.equal(ada.git("ls-files", "pics*"), "pics.mesh\n", "Git ignores the new name")
    says(ada, "images 1", "cat", "pics/a", "--at", "v1")

    (ada.home / "p/pics.mesh").unlink()
    for file in (".gitignore", ".git/info/exclude"):
        ada.write(f"p/{file}", re.sub(r"(?m)^/pics/?\n", "", ada.text(f"p/{file}")))
    for command in ("push", "pull", "status"):
        ada.must(command, cwd="p")
    ada.commit()
    ada.checks.equal(ada.git("ls-files", "pics*").split(),
                     [f"pics/{name}" for name in ("a", "ben", "big", "late", "new")],
                     "Git has the files, and the pin stays deleted")


def new_address(ada, _):
    """Without a storage, one --peer serves all paths, and later pulls too."""
    cy, ben = User(ada.checks, ada.place, "cy"), User(ada.checks, ada.place, "ben")
    cy.git("init", "-b", "main", "p", cwd=".")
    cy.must("project", "create", cwd="p")
    for path in PATHS:
        for number in (1, 2):
            cy.push(tree(path, number), "--tag", f"v{number}", path=f"p/{path}")
    cy.commit()
    ben.git("clone", cy.home / "p", "p", cwd=".")
    server, ticket = cy.serve(cwd="p")
    ben.must("clone", ticket, cwd="p")
    server.stop()
    address = f"unix:{cy.home}/new"
    cy.start("run", "--shares", "--listen", address, cwd="p")
    until((cy.home / "new").exists, 60)
    for path, words in zip(PATHS, (("--peer", address), ()), strict=True):
        ben.pulls(tree(path, 1), "--at", "v1", *words, path=f"p/{path}")


def buckets(client):
    listing = ElementTree.fromstring(client.s3("/").body)
    return {name.text for name in listing.iterfind(".//{*}Name")}


def endpoints(ada, ids):
    checks, other = ada.checks, ids["data/model"][0]
    ada.must("space", "create", "lab", cwd="p")
    keys = [ada.must("token", "create", name, "--role", "read", "--s3", "--space", name, "--json",
                     cwd="p").one() for name in ("p", "lab")]
    server = ada.start("run", "--http", "127.0.0.1:0", "--json", cwd="p")
    url = next(line["http"] for _ in range(9) if "http" in (line := json.loads(first_line(server))))
    client, stranger = (Gateway(url, each) for each in keys)
    model = re.search(r"collection: (.*)", ada.text("p/data/model.mesh"))[1]

    def api(path):
        return Reply(client.open(f"/v1/spaces/p/{path}",
                                 {"Authorization": f"Bearer {client.keys['token']}"}))

    checks.equal((buckets(client), buckets(stranger)), ({"images", "model"}, {"lab"}), "buckets")
    ada.must("tag", "images", "prod", "--as", "v1", cwd="p")
    for path, name, collection in (("images",) * 3, ("data/model", "model", model)):
        names = {"main", "v1", "v2", *ids[path], *["prod"] * (path == "images")}
        checks.equal({key for key, _ in client.list(name, "", "/", count=2)},
                     {f"{each}/" for each in names}, f"the versions of {name} in S3")
        checks.equal([key for key, _ in client.list(name, "v2/", count=1)],
                     ["v2/a", "v2/big", "v2/late"], "its files, in pages")
        refs = client.hub(f"api/models/{name}/refs").json()
        commits = {ref["name"]: ref["targetCommit"] for ref in refs["branches"] + refs["tags"]}
        checks.equal(set(commits), names, f"the versions of {name} on the Hub")
        checks.equal(len(list(client.tree(f"api/models/{name}/tree/v2?limit=1"))), 3, "its tree")
        for at, number in (("v1", 1), ("main", 2), (commits["v1"], 1)):
            replies = [client.s3(f"/{name}/{at}/big"), client.s3(f"/p.{collection}/{at}/big"),
                       *(client.hub(f"{repository}/resolve/{at}/big")
                         for repository in (name, f"{name}/files", f"p/{collection}"))]
            if at in names:
                replies.append(api(f"collections/{collection}/files/big?at={at}"))
            checks.that(all(reply.body == tree(path, number)["big"] for reply in replies),
                        f"{name} at {at}", replies)
        checks.equal([line["id"] for line in api(f"versions?collection={collection}").lines()],
                     ids[path][::-1], "the versions in the API")
        checks.equal({line["name"] for line in api(f"tags?collection={collection}").lines()}, names,
                     "the tags in the API")
        checks.equal(len(api(f"version-diff?collection={collection}").lines()), 3, "differences")
    lines = api("versions").lines()
    checks.equal([(line["collection"], Shapes().wrong("path-version", line)) for line in lines],
                 [("images", "")] * 2 + [(model, "")] * 2, "all versions")
    checks.equal(client.s3("/images/.tags/prod").body, b"v1", "an alias stands for a short name")
    for reply in (client.s3(f"/images/{other}/a"), client.s3("/model/prod/a"),
                  client.s3("/model/images:v1/a"), client.s3("/p/main/images/a"),
                  client.s3("/p.none/main/a"), client.hub(f"images/{model}/resolve/v1/a"),
                  client.hub(f"p/images/resolve/{other}/a"), api("versions?collection=none"),
                  api(f"collections/images/files/a?at={other}"),
                  api(f"version-diff?collection=images&to={other}")):
        checks.equal(reply.status, 404, f"no version of another path: {reply}")
    for name in ("images", "p.images", "p", "p.none"):
        checks.equal(error_of(stranger.s3(f"/{name}/v1/a"))[0], 403, f"a foreign token: {name}")

    for path in PATHS:
        (ada.home / "p" / path / ("late" if path == "images" else "big")).unlink()
    ada.must("erase", "images", "files", "late", cwd="p")
    ada.must("erase", "data/model", "files", "big", cwd="p")
    checks.equal([client.s3(f"/{name}", {"prefix": f"{at}/"}).status
                  for name, at in (("images", "v1"), ("images", "v2"), ("model", "v1"))],
                 [200, 410, 410], "only the versions that have lost a file are incomplete")

    ada.push({"a": b"outside"}, path="model")
    checks.equal(client.s3("/model/main/a").body, b"data/model 2", "a later path takes no name")
    ada.push({"a": b"second"}, path="p/more/images")
    checks.equal(client.s3("/images/main/a").status, 409, "a name of two paths is refused")
    checks.that({"model", "p.images"} < buckets(client), "they are listed in full", buckets(client))
    checks.equal(client.s3("/p.images/v1/a").body, b"images 1", "a full name stays")


def test(checks):
    for case in (one_path, erasure, team, recovery, names, other_tasks, new_address, endpoints):
        if case.__name__ in sys.argv or len(sys.argv) == 1:
            with Place("project-commands") as place:
                ada = User(checks, place, "ada")
                case(ada, found(ada))


if __name__ == "__main__":
    main(test)
