#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A data set outlasts its founder: the first push hands out a recovery key, which reaches no log
and no commit. The argument `bucket` runs the recovery on MinIO."""

import os
import pty
import re
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

from stepped_bucket import URL, Bucket
from support import MESHNODE, ROOT, Place, main
from working_copies import User, noise, read_tree

sys.path.append(str(Path(ROOT, "tests/support")))
from s3_servers import Minio  # noqa: E402

KEY = re.compile(r"msr1(?:-\w{4}){14}")


def key_file(answer):
    return Path(re.search(r"recovery key of \S+ is in ([^;]+);", answer.out + answer.err)[1])


def first_push(user, *words):
    user.make({"a": noise(0, 300_000)})
    return key_file(user.must("push", "d", *words))


def findings(user):
    return [found["code"] for found in user.run("doctor", "d", "--json").one()["findings"]]


def finds(user, code):
    user.checks.equal(findings(user), [code], "doctor's findings")


def on_terminal(user, *words, **variables):
    """Returns all that the command shows on its controlling terminal."""
    pid, terminal = pty.fork()
    if pid == 0:
        os.chdir(user.home)
        os.execve(MESHNODE, [MESHNODE, *words],
                  {key: value for key, value in user.env.items() if key != "CI"} | variables)
    shown = b""
    try:
        while chunk := os.read(terminal, 4096):
            shown += chunk
    except OSError:  # The command has closed its end.
        pass
    os.close(terminal)
    assert os.waitpid(pid, 0)[1] == 0, shown
    return shown.decode()


def lost_laptop(checks, place, url=None, variables=()):
    url = url or place.path("storage")
    ada, ben, cy = users = [User(checks, place, name) for name in ("ada", "ben", "cy")]
    for user in users:
        user.env.update(variables)
    key = first_push(ada, "--to", url, "--tag", "v0").read_bytes()
    trees = [{"a": noise(0, 300_000)}, {"b": noise(1, 300_000)}, {"c": noise(2, 300_000)}]
    pin = ada.text("d.mesh")
    ada.must("share", "d", "--read-key", "ci")
    ada.must("share", "d", "--revoke-key", "ci")  # Later versions have another storage key.
    ada.push(trees[1], "--tag", "v1")
    ada.push(trees[2], "--tag", "v2")
    shutil.rmtree(ada.home)

    ben.write("d.mesh", pin)
    for user in (ben, cy):
        user.must("init")
        user.must("storage", "recover", "d", url, data=key)
    ben.pulls(trees[0])
    cy.must("clone", cy.must("space", "invite", "d").out.strip())  # Even the pins are lost.
    for number, tree in enumerate(trees):
        cy.pulls(tree, "--at", f"v{number}")
    cy.push({"new": b"new"})
    ben.pulls({"new": b"new"}, "--at", "main")


def hand_over(checks, place):
    ada, ben, cy, job = (User(checks, place, name) for name in ("ada", "ben", "cy", "job"))
    key = first_push(ada, "--to", place.path("storage"), "--tag", "old").read_bytes()
    ticket = ada.share("d", "--write")
    job.env["MESHNODE_KEY"] = ada.must("share", "d", "--read-key", "ci").out.strip()
    for user in (ben, cy):
        user.must("clone", ticket)
    founder = ada.must("id").out.strip()
    checks.that("cannot be revoked" in ben.must("access", "recover", "d", founder, data=key).err,
                "a hand-over says what a copy of the key can do")
    ada.make({"late": b"late"})
    checks.that(ada.run("push", "d").code > 0, "the founder cannot push")
    later = {"later": noise(1, 300_000)}
    version = ben.push(later)
    for at in ("main", version):
        ada.run("pull", "d", "--at", at, "--force", "--timeout", "1")
        checks.that(not (ada.d / "later").exists(), f"{at} is closed to the founder")
    job.write("d.mesh", ben.text("d.mesh"))
    job.pulls(later)
    cy.pulls(later, "--at", "main")
    cy.pulls({"a": noise(0, 300_000)}, "--at", "old")
    checks.that("kept a" not in ben.must("access", "revoke", "d", cy.must("id").out.strip()).err,
                "a member has not seen the key")
    ben.must("access", "grant", "d", founder, "reader")
    checks.that("cannot be revoked" in ben.must("access", "revoke", "d", founder).err,
                "the founder has")


def retired_key(checks, place):
    """Follows the runbook, after the founder's laptop was lost with the key's file."""
    ada, ben, finder, cy = (User(checks, place, name) for name in ("ada", "ben", "finder", "cy"))
    old, new = place.path("old"), place.path("new")
    key = first_push(ada, "--to", old, "--tag", "v0", "-m", "the first").read_bytes()
    trees = {"v0": {"a": noise(0, 300_000)}, "v1": {"link": ("link", "b"), "b": ("x", noise(1))},
             "side": {"c": noise(2)}, "main": {"d": noise(3)}}
    pin = ada.text("d.mesh")
    ada.push(trees["v1"] | {"secret": noise(4)}, "--tag", "v1")
    ada.push(trees["main"])
    ada.push(trees["side"], "--detach", "--tag", "side")
    ada.must("tag", "d", "prod", "--as", "v1")
    ada.must("erase", "d", "files", "secret")
    ben.must("clone", ada.share("d", "--write"))
    said = ben.must("access", "recover", "d", ada.must("id").out.strip(), data=key).err
    runbook = Path(ROOT, re.search(r"docs/\S+\.md", said)[0]).read_text()
    script = re.search(r"```bash\n(.*?)```", runbook, re.S)[1]
    os.mkdir(work := place.path("work"))
    moved = subprocess.run(["bash", "-c", script, "move.sh", ben.home / "d.mesh", new], cwd=work,
                           env=ben.env | {"PATH": f"{Path(MESHNODE).parent}:{ben.env['PATH']}"},
                           capture_output=True, text=True, check=False)
    assert moved.returncode == 0, moved.stderr
    (new_key,) = (file.read_bytes() for file in ben.home.glob(".local/**/recovery-keys/*.txt"))
    shutil.copy(f"{work}/new/d.mesh", ben.home)
    ben.pulls(trees["main"])
    ben.push(later := {"later": noise(5)})
    ben.must("tag", "d", "prod", "--as", "v0")  # It is still an alias, of the new data set.
    cy.must("init")
    cy.must("storage", "recover", "d", new, data=new_key)
    cy.must("clone", cy.must("space", "invite", "d").out.strip())
    for name, tree in (trees | {"main": later, "prod": trees["v0"]}).items():
        cy.pulls(tree, "--at", name)
    checks.that("the first" in cy.must("log", "d").out, "messages are kept")
    finder.must("init")
    checks.equal(finder.run("storage", "recover", "d", new, data=key).code, 5,
                 "the old key opens nothing new")
    ben.write("d.mesh", pin)
    ben.pulls(trees["v0"])


def cold_tier(checks, place):
    with Bucket(place) as bucket:
        ada, ben = users = [User(checks, place, name) for name in ("ada", "ben")]
        for user in users:
            user.env = bucket.machine(f"{user.home.name}-env").env | {"HOME": str(user.home)}
        key = first_push(ada, "--tag", "v0").read_bytes()
        ada.must("init", "--cold-tier", f"{URL}/tier")
        for line in ("content flush d", "content clean d --cache"):
            ada.must(*line.split())
        for path in ("d", "e"):
            ada.make(later := {"b": noise(1)}, path)
            answer = ada.run("push", path)
            checks.that(answer.code == 5 and "--to" in answer.err,
                        "no version is left to a bucket that the key cannot open", answer)
        ada.must("push", "e", "--to", f"{URL}/e")
        answer = ada.run("push", "d", "--to", f"{URL}/d")
        checks.that(answer.code > 0 and "storage sync" in answer.err,
                    "a push fails while a version is only in the tier", answer)
        ada.must("storage", "sync", "d")
        ada.must("push", "d")
        ben.write("d.mesh", ada.text("d.mesh"))
        shutil.rmtree(ada.home)
        ben.must("init")
        ben.must("storage", "recover", "d", f"{URL}/d", data=key)
        ben.pulls(later)
        ben.pulls({"a": noise(0, 300_000)}, "--at", "v0")


def release_0_5(checks, place):
    ada, ben = User(checks, place, "cloud"), User(checks, place, "ben")
    with tarfile.open(Path(ROOT, "tests/vectors/sharing-0.5.tar.xz")) as archive:
        archive.extractall(place.folder, [member for member in archive if member.name.split("/")[0]
                                          in ("cloud", "bucket")], filter="tar")
    storage = "--storage", place.path("bucket/d")
    ada.must("storage", "locate", "d", storage[1])
    finds(ada, "no-recovery-key")
    ada.must("backup", place.path("backup"))
    checks.equal(findings(ada), [], "the remedy clears the finding")
    pins = [(ada.text("d.mesh"), read_tree(ada.d))]
    ada.push(later := {"later": noise(1, 300_000)})
    pins.append((ada.text("d.mesh"), later))
    shutil.rmtree(ada.home)
    ben.must("restore", place.path("backup"))
    for pin, tree in pins:
        ben.write("d.mesh", pin)
        ben.pulls(tree, *storage)


def private_file(checks, place):
    ada = User(checks, place, "ada")
    ada.make({"a": b"a"})
    answer = ada.must("push", "d", "--json")
    file = key_file(answer)
    checks.that(KEY.fullmatch(file.read_text().strip()) and not KEY.search(answer.out + answer.err),
                "only the file has the key")
    checks.equal((file.stat().st_mode & 0o777, file.parent),
                 (0o600, ada.home / ".local/state/meshsync/recovery-keys"), "its mode and place")
    checks.that("recovery" not in ada.must("push", "d").err, "later pushes are silent")
    ada.env["XDG_STATE_HOME"] = place.path("elsewhere")
    finds(ada, "recovery-key-here")
    file.rename(ada.d / "notes")
    checks.equal(findings(ada), [], "the key has moved")
    checks.that("secret key" in ada.run("push", "d").err, "a push refuses the key")


def awkward_homes(checks, place):
    ada, ben, cy = (User(checks, place, name) for name in ("ada", "ben", "cy"))
    ada.git("init", cwd=".")
    node = place.path("node")
    checks.that(first_push(ada, "-d", node).is_relative_to(node), "a home that is a repository")
    ben.git("init", cwd=".")
    checks.that(first_push(ben).exists(), "a repository around everything")
    ben.git("add", "-A", cwd=".")
    checks.equal(ben.git("grep", "--cached", "-l", "msr1-", cwd=".", check=False), "", "Git")
    cy.write(".local", "no directory")
    cy.write("meshnode-data/recovery-keys", "no directory")
    cy.make({"a": b"a"})
    answer = cy.run("push", "d", "--to", place.path("storage"))
    checks.that(answer.code > 0 and "recovery key" in answer.err and not cy.text("d.mesh"),
                "no data set begins with a lost key", answer)
    (cy.home / ".local").unlink()
    key = first_push(cy, "--to", place.path("storage")).read_bytes()
    ada.must("storage", "recover", "other", place.path("storage"), "-d", node, data=key)


def terminal(checks, place):
    ada = User(checks, place, "ada")
    for path in ("d", "e"):
        ada.make({"a": b"a"}, path)
    shown = on_terminal(ada, "push", "d")
    checks.that(len(KEY.findall(shown)) == 1 and ".txt" not in shown, "a terminal shows it", shown)
    found = subprocess.run(["grep", "-rl", "msr1-", ada.home], capture_output=True, check=False)
    checks.equal((found.stdout, findings(ada)), (b"", []), "no file has it")
    checks.that(not KEY.search(on_terminal(ada, "push", "d")), "it is shown once")
    shown = on_terminal(ada, "push", "e", CI="true")
    checks.that(not KEY.search(shown) and ".txt" in shown, "the terminal of a CI job", shown)


def test(checks):
    if "bucket" in sys.argv:
        with Place("recovery") as place, Minio("team") as server:
            lost_laptop(checks, place, server.url("d"), server.environment())
        return
    for case in (lost_laptop, hand_over, retired_key, cold_tier, release_0_5, private_file,
                 awkward_homes, terminal):
        with Place("recovery") as place:
            case(checks, place)


if __name__ == "__main__":
    main(test)
