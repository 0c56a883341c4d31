#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Pushed paths travel through a storage that moves, fails and loses objects. The files on the disk
are the oracle. The argument `bucket` runs the guide on MinIO, and counts requests."""

import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from sharers import Machine
from support import ROOT, Place, main
from test_version_commands import fails

sys.path.append(str(Path(ROOT, "tests/support")))
from s3_proxy import Proxy, error  # noqa: E402
from s3_servers import Minio  # noqa: E402

SIZE = 300_000


def size(folder):
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def holds(folder, data):
    return any(data[:64] in path.read_bytes() for path in folder.rglob("*") if path.is_file())


def edit(machine, *names):
    for name in names:
        machine.write(f"images/{name}", os.urandom(SIZE))
    return machine.tree("images")


class Team:
    def __init__(self, checks, place):
        self.checks, self.disk = checks, Path(place.path("a disk"))
        self.ada, self.ben, self.job = (Machine(place, name) for name in ("ada", "ben", "job"))
        self.first = edit(self.ada, "train/0.jpg", "train/1.jpg", "val/0.jpg", "val/1.jpg")

    def publish(self):
        self.ada.must("push", "images", "--to", self.disk)
        self.ticket = self.ada.share("images", "--write")
        self.ben.must("clone", self.ticket)
        return self.ada, self.ben

    def give_key(self):
        key = self.ada.must("share", "images", "--read-key", "ci").out.strip()
        self.job.env["MESHNODE_KEY"] = key

    def pulls(self, machine, wanted, *words, pin_of=None):
        if pin_of:
            machine.write("images.mesh", pin_of.text("images.mesh"))
        machine.must("pull", "images", *words)
        self.checks.that(machine.tree("images") == wanted, f"{machine.home.name} pulls {words}")


def streaming(checks, team):
    ada, ben = team.publish()
    checks.that(ben.tree("images") == team.first, "a clone")
    checks.equal(ben.text("images.mesh"), ada.text("images.mesh"), "its pin")
    data = team.first["val/0.jpg"]
    checks.equal([holds(ada.home / "meshnode-data", data), holds(team.disk, data),
                  holds(team.disk, b"0.jpg")], [False] * 3, "no second copy, and no plain text")
    before = size(team.disk)
    (ben.home / "images/train").rename(ben.home / "images/moved")
    report = ben.must("push", "images", "--to", team.disk, "--json").one()
    checks.that(report["copies"] == 1 and size(team.disk) - before < SIZE / 4, "a rename", report)
    ben.must("pull", "images", "--only", "val/**")
    edit(ben, "val/2.jpg")
    ben.must("push", "images")
    ben.must("pull", "images", "--only", "**")
    team.pulls(ada, ben.tree("images"), pin_of=ben)
    checks.equal(len(ada.tree("images")), 5, "a partial copy keeps the other files")
    ada.write("model", data)
    ada.must("push", "model", "--to", "~/relative")
    ben.must("clone", ada.share("model"))
    checks.that((ben.home / "model").read_bytes() == data, "a single file")


def mistakes(checks, team):
    ada = team.ada
    ada.write("full/thesis", "mine")
    for words in (("--to", "images/store"), ("--to", "full"), ("--to", "no/parent"), ("--to", ""),
                  ("--to", "gs://bucket/x"), ("--to", "new", "--offline"), ("--storage", "new")):
        answer = ada.run("push", "images", *words)
        checks.that(answer.code > 0 and ada.text("images.mesh") is None, f"{words}", answer)
    checks.that(ada.tree("images") == team.first and ada.tree("full") == {"thesis": b"mine"},
                "refusals change nothing")
    _, ben = team.publish()
    for machine in (ada, ben):
        checks.that(machine.run("push", "images", "--to", "other").code > 0, "a second storage")
    checks.that(ada.run("push", "full", "--to", team.disk).code > 0, "another path's storage")
    inside = shutil.copytree(team.disk, ada.home / "images/store")
    fails(checks, ada.run("push", "images", "--storage", inside), 2, "inside")
    team.pulls(ben, team.first, "--at", "main")


def outage(checks, team):
    ada, ben = team.publish()
    away, pin = team.disk.rename(team.disk.with_name("away")), ada.text("images.mesh")
    team.disk.mkdir()  # A mount point.
    second = edit(ada, "new")
    for words in (("push",), ("push", "--to", team.disk), ("share",), ("prune", "--keep", "1")):
        fails(checks, ada.run(*words, "images"), 3, "a disk")
    fails(checks, ben.run("pull", "images", "--at", "main"), 3, "a disk")
    fails(checks, ben.run("pull", "images"), 0, "the storage was not used")
    checks.equal((ada.text("images.mesh"), os.listdir(team.disk)), (pin, []), "nothing is written")
    ada.must("push", "images", "--offline", "--tag", "second")
    third = edit(ada, "new")
    ada.must("push", "images", "--offline")
    ada.must("push", "images", "--storage", away)
    team.pulls(ben, second, "--at", "second", "--storage", away)
    team.pulls(ben, third, pin_of=ada)
    team.job.must("clone", team.ticket, "--storage", away)
    checks.that(team.job.tree("images") == third, "a clone under another mount point")


def lost_marker(checks, team):
    ada, ben = team.publish()
    team.give_key()
    marker = (team.disk / "id").read_bytes()
    (team.disk / "id").unlink()
    team.pulls(team.job, team.first, pin_of=ada)
    checks.that(not (team.disk / "id").exists(), "a job writes nothing")
    second = edit(ben, "new")
    ben.must("push", "images")
    checks.equal((team.disk / "id").read_bytes(), marker, "the next push restores the marker")
    team.pulls(ada, second, pin_of=ben)

    ada.write("model", "weights")
    ada.must("push", "model", "--to", team.disk.with_name("other"))
    team.disk.rename(team.disk.with_name("away"))
    team.disk.with_name("other").rename(team.disk)
    (team.disk / "id").unlink()
    before = sorted(team.disk.rglob("*"))
    edit(ada, "third")
    fails(checks, ada.run("push", "images"), 3, "no storage")
    checks.equal(sorted(team.disk.rglob("*")), before, "another path's storage is not taken over")
    team.disk.rename(team.disk.with_name("other"))
    team.disk.with_name("away").rename(team.disk)
    ada.must("push", "images")
    team.pulls(team.job, ada.tree("images"), pin_of=ada)


def pins(checks, team):
    ada, ben = team.publish()
    team.give_key()
    decoy, pin = shutil.copytree(team.disk, team.disk.with_name("decoy")), ben.text("images.mesh")
    ben.write("images.mesh", pin.replace(str(team.disk), "s3://b/p?profile=admin"))
    fails(checks, ben.run("pull"), 2, "redirect")
    ben.write("images.mesh", pin.replace(str(team.disk), str(decoy)))
    before, second = size(decoy), edit(ben, "new")
    ben.must("push", "images")
    checks.equal((size(decoy), "decoy" in ben.text("images.mesh")), (before, False), "a decoy")
    team.pulls(ada, second, pin_of=ben)
    moved, third = team.disk.rename(team.disk.with_name("moved")), edit(ada, "new")
    ada.must("push", "images", "--to", moved)
    team.pulls(team.job, third, pin_of=ada)
    ben.write("images.mesh", ada.text("images.mesh"))
    fails(checks, ben.run("pull"), 3, f"--storage: {moved}")
    team.pulls(ben, third, "--storage", moved)
    fourth = edit(ada, "new")
    ada.must("push", "images", "--to", shutil.copytree(moved, moved.with_name("copied")))
    for machine in (ben, team.job):  # The previous storage leads to the new one.
        team.pulls(machine, fourth, "--at", "main")


def frees_the_node(checks, team):
    """A clean removes the node's copies of earlier and offline versions that the storage has."""
    ada = team.ada

    def is_left_after_cleaning(data):
        ada.must("content", "clean", "images", "--cache")
        return holds(ada.home / "meshnode-data", data)

    ada.must("push", "images", "--tag", "first")
    edit(ada, "val/0.jpg")
    ada.must("push", "images")
    checks.that(is_left_after_cleaning(team.first["val/0.jpg"]), "the only copy stays")
    ada.must("push", "images", "--to", team.disk)
    ada.must("backup", "backup", "--content")
    checks.that(team.first["val/0.jpg"][:64] in (ada.home / "backup").read_bytes(),
                "an uploaded file is kept until a clean")
    aside = team.disk.rename(team.disk.with_name("aside"))
    checks.that(is_left_after_cleaning(team.first["val/0.jpg"]), "it stays without the storage")
    for lost in ("*", "log"):
        shutil.copytree(aside, team.disk)
        for path in team.disk.glob(lost):
            if path.name != "packs":
                shutil.rmtree(path) if path.is_dir() else path.unlink()
        fails(checks, ada.run("content", "clean", "images", "--cache"), 0, "stay on this node")
        checks.that(holds(ada.home / "meshnode-data", team.first["val/0.jpg"]),
                    f"or if the storage has its packs, but has lost {lost}")
        shutil.rmtree(team.disk)
    aside.rename(team.disk)
    shutil.rmtree(team.disk / "packs")
    fails(checks, ada.run("content", "clean", "images", "--cache"), 0, "may lack them: 5")
    checks.that(is_left_after_cleaning(team.first["val/0.jpg"]), "or if the storage has lost it")
    ada.must("push", "images", "--to", team.disk)
    ada.must("tag", "images", "first", "--check")  # The push has repaired the earlier version too.
    ada.share("images")
    checks.equal(ada.must("storage", "sync", "images").err, "", "a sync has nothing to warn of")
    checks.that(not is_left_after_cleaning(team.first["val/0.jpg"]), "an uploaded file goes")
    offline = edit(ada, "val/0.jpg")
    ada.must("push", "images", "--offline", "--tag", "offline")
    checks.that(is_left_after_cleaning(offline["val/0.jpg"]), "an offline version stays")
    edit(ada, "val/0.jpg")
    ada.must("push", "images")
    checks.that(not is_left_after_cleaning(offline["val/0.jpg"]), "until it is uploaded")
    team.pulls(ada, team.first, "--at", "first")
    team.pulls(ada, offline, "--at", "offline")


def damaged_before_clean(checks, team):
    """A clean keeps a file whose copy in the storage is damaged, so that a repair can upload it."""
    ada = team.ada
    ada.must("push", "images", "--tag", "first")
    ada.write("images/val/0.jpg", old := os.urandom(3000000))
    ada.must("push", "images", "--tag", "second")
    second = ada.tree("images")
    edit(ada, "val/0.jpg")
    ada.must("push", "images", "--to", team.disk)
    pack = max((team.disk / "packs").iterdir(), key=lambda path: path.stat().st_size)
    pack.chmod(0o600)
    with open(pack, "r+b") as file:
        file.seek(pack.stat().st_size // 2)
        file.write(bytes(16))
    fails(checks, ada.run("content", "clean", "images", "--cache"), 0, f"{pack.name} is damaged")
    checks.that(holds(ada.home / "meshnode-data", old), "the only intact copy stays")
    ada.must("storage", "repair", "images")
    team.pulls(ada, second, "--at", "second")
    team.pulls(ada, team.first, "--at", "first")


def served_before(checks, team):
    ada, ben = team.ada, team.ben
    ada.must("push", "images", "--tag", "first")
    server, ticket = ada.serve("images", "--write")
    team.give_key()
    second = edit(ada, "val/0.jpg")
    ada.must("push", "images")
    ben.must("clone", ticket)
    ada.must("push", "images", "--to", team.disk)
    team.pulls(team.job, second, pin_of=ada)
    third = edit(ada, "val/0.jpg")
    ada.must("push", "images")
    server.stop()
    team.pulls(team.job, third, pin_of=ada)
    team.pulls(ben, team.first, "--at", "first", "--storage", team.disk)
    ada.serve("images")
    team.pulls(ben, third, "--at", "main")
    fourth = edit(ben, "new")
    fails(checks, ben.run("push", "images"), 0, "held by the storage")
    team.pulls(ada, fourth, pin_of=ben)


def losses(checks, team):
    ada, ben = team.publish()
    team.give_key()
    ben.must("pull", "images", "--only", "val/**")
    shutil.rmtree(team.disk / "packs")
    team.job.write("images.mesh", ada.text("images.mesh"))
    answer = team.job.run("pull", "--timeout", "1")
    checks.that(answer.code > 0 and not team.job.tree("images"), "lost packs", answer)
    shutil.rmtree(ben.home / "meshnode-data")
    ben.must("clone", team.ticket)
    fails(checks, ben.run("push", "images"), 1, "train/0.jpg")
    ada.must("push", "images")
    team.pulls(team.job, team.first)
    before = set(team.disk.glob("*/*h00000000"))  # The envelopes and their spares.
    edit(ada, "new")
    ada.must("push", "images")
    for path in set(team.disk.glob("*/*h00000000")) - before:
        path.write_bytes(path.read_bytes()[:-1])
    for machine in (ben, team.job):
        answer = machine.run("pull", "images", "--at", "main")
        checks.that(answer.code > 0, "a damaged log hides the latest version", answer)


def removal(checks, team):
    ada, ben = team.publish()
    second = edit(ada, *team.first)
    ada.must("push", "images")
    team.pulls(ben, second, pin_of=ada)
    fails(checks, ada.run("prune", "images", "--keep", "1", "--yes"), 0, "--grace")
    checks.equal(size(team.disk) // SIZE, 8, "recent uploads stay")
    ada.must("prune", "images", "--keep", "1", "--yes", "--grace", "0")
    checks.equal(size(team.disk) // SIZE, 4, "a later prune frees them")
    ada.run("erase", "images", "files", "val/0.jpg")  # It is pending until Ben has visited.
    fails(checks, ben.run("push", "images"), 5, "erased")
    del second["val/0.jpg"]
    shutil.rmtree(ada.home / "images")
    for machine in (ben, ada):
        team.pulls(machine, second, "--allow-erased")
    checks.equal(size(team.disk) // SIZE, 3, "the erased file has left the storage")


def detached(checks, team):
    ada = team.ada
    ada.write("images/a", "1")
    ada.must("push", "images", "--to", team.disk)
    ada.must("storage", "remove", "images")
    answer = ada.run("pull", "images", "--storage", team.disk)
    fails(checks, answer, 1, "was removed")
    checks.that("--storage" not in answer.err, "the given storage is not advised", answer)


def replaced(checks, team):
    ada, ben = team.publish()
    ada.must("pull")
    shutil.rmtree(team.disk)
    fails(checks, ada.run("storage", "remove", "images"), 5, "only copy")
    ada.must("storage", "remove", "images", "--force")
    second = edit(ada, "new")
    fails(checks, ada.run("push", "images", "--tag", "second"), 0, "only on this machine")
    shutil.rmtree(ada.home / "images")
    edit(ada, "other")
    ada.must("push", "images", "--to", "new disk")
    team.pulls(ben, second, "--at", "second", "--storage", ada.home / "new disk")


def names(checks, team):
    ada, ben = team.publish()
    ben.must("access", "name", "images", "benjamin")
    checks.that("benjamin" in ada.must("access", "images").out, "the list has a new clone")
    second = edit(ben, "new")
    ben.must("push", "images")
    fails(checks, ada.run("tag", "images", "second"), 2, "--at main")
    ada.must("tag", "images", "second", "--at", "main")
    ben.must("tag", "images", "prod", "--as", "second")
    team.pulls(ada, second, "--at", "prod")
    team.disk.rename(team.disk.with_name("away"))
    fails(checks, ada.run("tag", "images", "prod", "--delete"), 3, "recorded here")
    fails(checks, ada.run("access", "images"), 0, "not read")
    fails(checks, ada.run("push", "images"), 3, "--storage")


def restored(checks, team):
    git = ["git", "-C", team.ada.home]
    subprocess.run([*git, "init", "-q"], check=True, env=team.ada.env)
    team.disk = team.ada.home / "store"
    ada, _ = team.publish()
    listed = subprocess.check_output([*git, "status", "--short"], env=ada.env)
    checks.that(b"images.mesh" in listed and b"store" not in listed, "Git ignores it", listed)
    fails(checks, ada.run("backup", "saved"), 0, "back up the storage")
    answer = team.job.must("restore", ada.home / "saved")
    checks.that("no peer" not in answer.err, "a storage needs no peer", answer)
    team.pulls(team.job, team.first, pin_of=ada)


def fallback(checks, team):
    """A peer that kept the versions supplies what the storage cannot."""
    ada, ben = team.ada, team.ben
    versions = {}
    for name in ("damaged", "lost", "away", "last"):
        versions[name] = edit(ada, "new")
        ada.must("push", "images", "--tag", name)
    ada.must("storage", "add", "images", team.disk)
    copy = team.disk.with_name("copy")  # Ada cannot repair this one.
    ticket = ada.serve("images")[1]
    ben.must("clone", ticket)
    ben.must("pull", "images", "--storage", shutil.copytree(team.disk, copy))
    checks.that(size(copy / "packs") > 8 * SIZE, "the storage had all versions")
    for pack in (copy / "packs").iterdir():
        pack.write_bytes(bytes(pack.stat().st_size))
    team.pulls(ben, versions["damaged"], "--at", "damaged")
    shutil.rmtree(copy / "packs")
    team.pulls(ben, versions["lost"], "--at", "lost")
    shutil.rmtree(copy)
    team.pulls(ben, versions["away"], "--at", "away")


def hidden_versions(checks, team, server):
    """Another tool has hidden the packs behind delete markers, and a push has replaced them."""
    ada = team.ada
    server.enable_versioning()
    for name in ("secret", "kept"):
        ada.write(f"scans/{name}", os.urandom(SIZE))
    ada.must("push", "scans", "--to", "s3://team/scans")
    for name in (*server.list("scans/packs/"), *server.list("scans/index/"),
                 *server.list("scans/spare/log-")):
        server.delete(name)
    ada.must("push", "scans")
    old = {name for kind in ("packs/", "index/", "log/", "spare/log-")
           for name in server.versions(f"scans/{kind}")}
    checks.that(old - set(server.list("scans/")), "some versions are hidden")
    ada.must("erase", "scans", "files", "secret")
    checks.equal(old & set(server.versions("scans/")), set(), "no old version remains")
    kept = ada.tree("scans")["kept"]
    shutil.rmtree(ada.home / "scans")
    ada.must("pull", "scans", "--allow-erased")
    checks.that(ada.tree("scans") == {"kept": kept}, "the other file stays")


def read_only_clone(checks, team, proxy):
    ticket, cy = team.ada.share("images"), Machine(team.ada.place, "cy")
    cy.env = {**team.ada.env, "HOME": str(cy.home)}
    proxy.rule = lambda request: None if request.method == "GET" else error(403, "AccessDenied")
    fails(checks, cy.run("clone", ticket), 0, "--read-key")
    proxy.inject()


def run_guide(checks, team):
    text, values = Path(ROOT, "docs/guides/storage.md").read_text(encoding="utf-8"), {}
    for who, line in re.findall(r"^(\w+)\$ (.*)", text, re.MULTILINE):
        program, *words = (values.get(word, word) for word in shlex.split(line))
        if program == "rm":
            (getattr(team, who).home / words[0]).unlink()
        elif secret := re.search(r"\bms[tk]\d\S+", getattr(team, who).must(*words).out):
            values["KEY" if "--read-key" in words else "TICKET"] = secret[0]
    del team.first["val/0.jpg"]
    checks.that(team.ada.tree("images") == team.first, "the guide's update")
    checks.that(team.job.tree("images") == {"val/1.jpg": team.first["val/1.jpg"]}, "its job")


def bucket(checks, team):
    ada, ben, job = team.ada, team.ben, team.job
    with Minio("team") as server, Proxy(server.port) as proxy:
        for machine in (ada, ben, job):
            machine.env.update(server.environment(proxy.endpoint))
        run_guide(checks, team)
        team.give_key()
        for word in ("push", "pull", "log"):
            ben.must(word, "images")
            proxy.requests.clear()
            ben.must(word, "images")
            checks.that(0 < len(proxy.requests) <= 5, f"an idle {word}", proxy.requests)
        for prefix in ("/packs/", "/index/", "/log/"):
            pin, wanted = ben.text("images.mesh"), edit(ben, "new")
            proxy.rule = lambda request, prefix=prefix: (
                error(403, "AccessDenied") if request.method == "PUT" and prefix in request.target
                else None)
            answer = ben.run("push", "images")
            checks.that(answer.code > 0 and ben.text("images.mesh") == pin, prefix, answer)
            proxy.inject()
            ben.must("push", "images")
            proxy.requests.clear()
            team.pulls(job, wanted, "--only", "**", pin_of=ben)
            checks.equal({request.method for request in proxy.requests}, {"GET"}, "a job reads")

        def prune_first(_):
            ada.must("prune", "images", "--keep", "1", "--yes", "--grace", "0")

        # The prune deletes Ben's new pack, because it cannot see his envelope yet.
        wanted = edit(ben, "new")
        proxy.inject(prune_first, when=lambda r: r.method == "PUT" and "/spare/log-" in r.target)
        ben.must("push", "images")
        checks.that(any("/retired/" in r.target for r in proxy.requests), "the prune has run")
        team.pulls(job, wanted, pin_of=ben)
        read_only_clone(checks, team, proxy)
        hidden_versions(checks, team, server)


def test(checks):
    for case in (streaming, mistakes, outage, lost_marker, pins, frees_the_node,
                 damaged_before_clean, served_before, losses, removal, detached, replaced, names,
                 restored, fallback, bucket):
        if case.__name__ in sys.argv or (len(sys.argv) == 1 and case is not bucket):
            with Place("push-to") as place:
                case(checks, Team(checks, place))


if __name__ == "__main__":
    main(test)
