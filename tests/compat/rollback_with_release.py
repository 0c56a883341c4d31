#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that 'migrate 0.3' either leaves a node that release 0.3 reads whole, or refuses and
changes nothing, and that the node then keeps the format.
usage: rollback_with_release.py 0.3 [CASE...]"""

import itertools
import json
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

from rollback_kit import (CURRENT, SECONDS, attempt, await_pieces, is_refused_by_0_3, opened, parts,
                          run)
from support import MESHNODE, Checks, Node, Place, main, until

ENCRYPT = ("--encrypt", "--cost", "minimal")


def create(place: Place, name: str, release: str = CURRENT) -> Node:
    node = place.node(name)
    run(release, node, "space", "create", "lab", *(ENCRYPT if "encrypted" in name else ()))
    return node


def filled(place: Place, name: str, release: str = CURRENT) -> Node:
    node = create(place, name, release)
    with opened(release, node) as program:
        program.do("write_rows(); write_files()")
        await_pieces(node)
    return node


def reads(release: str, node: Node) -> None:
    with opened(release, node, read_only=True) as program:
        program.do("read_rows(); read_files()")


def is_rolled_back(checks: Checks, node: Node) -> None:
    checks.equal(parts(node), [], f"the pieces of {node.folder}")
    reads("0.3", node)
    run("0.3", node, "verify", "lab")
    run("0.3", node, "content", "verify", "lab")


def refuses(checks: Checks, node: Node, *phrases: str) -> None:
    def state() -> object:
        return parts(node), is_refused_by_0_3(node), list(Path(node.folder).glob("format.*"))

    before = state()
    answer = attempt(CURRENT, node, "migrate", "0.3")
    checks.that(answer.code > 0 and all(one in answer.err for one in phrases), phrases, answer)
    checks.equal(state(), before, "a refusal changes nothing")


def there_and_back(checks: Checks, place: Place) -> None:
    for name, writer, later in (("plain", CURRENT, "0.5"), ("encrypted", CURRENT, "0.4"),
                                ("incomplete", "0.4", "0.4")):
        node = filled(place, name, writer)
        checks.that(is_refused_by_0_3(node), "the node needs a migration")
        run(writer, node, "migrate", "0.3")
        checks.equal(bool(parts(node)), writer == "0.4", "only release 0.4 leaves pieces")
        run(CURRENT, node, "migrate", "0.3")
        is_rolled_back(checks, node)
        run(CURRENT, node, "migrate", later)
        with opened(CURRENT, node):
            await_pieces(node)
        checks.that(is_refused_by_0_3(node), "the node has bulk rows again")
        reads("0.4", node)
    for release, words in (("0.1", "backup"), ("0.2", "backup"), ("0.6", "0.5"), ("", "0.5")):
        answer = attempt(CURRENT, node, "migrate", release)
        checks.that(answer.code == 2 and words in answer.err, f"migrate {release}", answer)


def kept_format(checks: Checks, place: Place) -> None:
    """None of these nodes is migrated after it writes."""
    inherited, encrypted = create(place, "inherited", "0.3"), place.node("later-encrypted")
    run(CURRENT, encrypted, "space", "create", "lab")
    run(CURRENT, encrypted, "migrate", "0.3")
    run(CURRENT, encrypted, "backup", place.path("empty.backup"))
    run(CURRENT, encrypted, "encrypt", "--cost", "minimal")
    restored, repaired, switched = map(place.node, ("restored", "repaired", "switched"))
    for node in (restored, repaired):
        run(CURRENT, node, "restore", place.path("empty.backup"))
    os.truncate(f"{repaired.folder}/data.mdb", 100)
    run(CURRENT, repaired, "repair")
    run(CURRENT, repaired, "space", "create", "lab")
    switched.run("space", "create", "lab", env={**os.environ, "MESHSYNC_COMPAT": "0.3"})
    kept, control = (inherited, encrypted, restored, repaired, switched), create(place, "control")
    for node in (*kept, control):
        assert node.start()
        with opened(CURRENT, node, client=True) as program:
            program.do("write_rows('gone'); lab.drop('gone'); write_rows(); write_files()")
            program.do("lab.compact()")
    await_pieces(control)  # The others have had more time.
    joiner = place.node("joiner")  # It installs a snapshot.
    run(CURRENT, joiner, "init")
    run(CURRENT, joiner, "migrate", "0.3")
    run(CURRENT, joiner, "space", "join", run(CURRENT, control, "space", "invite", "lab"))
    assert joiner.start()
    run(CURRENT, joiner, "wait", "lab", "--peers", "1", "--agreed")
    with opened("0.3", joiner, client=True) as program:
        program.do("read_rows()")
    for node in kept:
        node.stop()
        is_rolled_back(checks, node)
    run(CURRENT, switched, "backup", place.path("full.backup"), "--content")
    run("0.3", place.node("copy"), "restore", place.path("full.backup"))
    is_rolled_back(checks, place.node("copy"))


def interruptions(checks: Checks, place: Place) -> None:
    original, node = filled(place, "original"), place.node("killed")
    for count in itertools.count(1, 1 if sys.argv[2:] else 4):  # Name the case to try every sync.
        shutil.rmtree(node.folder, ignore_errors=True)
        shutil.copytree(original.folder, node.folder)
        if subprocess.run(["strace", "-o", os.devnull, "-e", "trace=fdatasync", "-e",
                           f"inject=fdatasync:signal=KILL:when={count}", MESHNODE, "-d",
                           node.folder, "migrate", "0.3"], capture_output=True, timeout=SECONDS,
                          check=False).returncode != -9:
            break
        is_refused = "newer version" in attempt("0.3", node, "digest", "lab").err
        reads(CURRENT if is_refused else "0.3", node)
        run(CURRENT, node, "migrate", "0.3")
        is_rolled_back(checks, node)
    checks.that(count > 5, "the migration was killed at several syncs", count)
    is_rolled_back(checks, node)


def files_that_cannot_return(checks: Checks, place: Place) -> None:
    node = filled(place, "node")
    with opened(CURRENT, node, content_bytes_max=5 << 20):
        pass
    refuses(checks, node, "take 7 MiB", "--content-bytes-max")
    with opened(CURRENT, node, content_bytes_max=7 << 20):
        pass

    content = Path(node.folder, "content")
    content.rename(place.path("unmounted"))
    content.symlink_to(place.path("disk"))
    refuses(checks, node, "mounted")
    os.rename(place.path("unmounted"), place.path("disk"))

    lost = shutil.copytree(parts(node)[0].parents[1], content / ("0" * 32))
    refuses(checks, node, "no space of this node", "move it away")
    shutil.rmtree(lost)

    damaged = place.node("damaged")
    shutil.copytree(node.folder, damaged.folder)
    with max(parts(damaged), key=os.path.getsize).open("r+b") as file:
        file.seek(20000)
        file.write(b"damage")
    refuses(checks, damaged, "is damaged", "clean --replaced")
    for tag in range(3):
        run(CURRENT, damaged, "tag", "lab", f"v{tag}", "--delete")
    run(CURRENT, damaged, "content", "clean", "lab", "--replaced", "--cache")
    run(CURRENT, damaged, "migrate", "0.3")

    run(CURRENT, node, "migrate", "0.3")
    is_rolled_back(checks, node)


def old_versions_of_a_folder(checks: Checks, place: Place) -> None:
    node, data = create(place, "node"), Path(place.path("data"))
    log = random.Random(2).randbytes(1_200_000)
    versions = [log[:1_100_000 + 5000 * i] for i in range(4)]
    assert node.start(listen=())
    run(CURRENT, node, "folder", "add", "lab", data)
    for version in versions:
        run(CURRENT, node, "put", "lab", "data", "log", "--content", "--file",
            place.write("version", version))
        run(CURRENT, node, "folder", "sync", "lab")
    assert until(lambda: not os.listdir(data / ".meshsync/old"), SECONDS)
    node.stop()
    data.rename(place.path("away"))
    refuses(checks, node, "is missing", "mount it")
    os.rename(place.path("away"), data)
    run(CURRENT, node, "migrate", "0.3")
    for release in (CURRENT, "0.3"):
        run(release, node, "folder", "sync", "lab")
    status = json.loads(run("0.3", node, "--json", "folder", "status", "lab", "--list", "old"))
    found = [(data / item["detail"]).read_bytes() for item in status["folders"][0]["items"]]
    checks.that(found == versions[:-1], "0.3 has the old versions", status)
    checks.equal(sorted(os.listdir(data)), [".meshsync", "log"], "none counts as a late write")


def private_files(checks: Checks, place: Place) -> None:
    node, data = create(place, "node"), Path(place.path("data"))
    data.mkdir()
    (data / "secret").write_text("private")
    (data / ".gitignore").write_text("secret\n")
    (data / ".meshignore").symlink_to(".gitignore")
    (data / "models").mkdir()
    (data / "models/link").symlink_to("../.gitignore")
    run(CURRENT, node, "folder", "add", "lab", data)
    run(CURRENT, node, "folder", "sync", "lab")
    refuses(checks, node, ".meshignore", "folder sync'")
    (data / ".meshignore").unlink()
    run(CURRENT, node, "folder", "sync", "lab")
    refuses(checks, node, "data/secret", "folder sync'")
    (data / ".meshignore").write_text("secret\n")
    run(CURRENT, node, "folder", "sync", "lab")

    with opened(CURRENT, node) as program:
        program.do("lab.files('data').checkout('models')")
    pin = next(Path(node.folder).glob("content/*/sources/*")).name
    refuses(checks, node, pin, "content unpin")
    run(CURRENT, node, "content", "unpin", "lab", pin)

    run(CURRENT, node, "migrate", "0.3")
    (data / "secret").write_text("still private")
    run("0.3", node, "folder", "sync", "lab")
    checks.equal(attempt("0.3", node, "get", "lab", "data", "secret").code, 1, "it stays private")


def tokens_and_relays(checks: Checks, place: Place) -> None:
    node = create(place, "node")
    run(CURRENT, node, "token", "create", "app", "--role", "read", "--space", "lab")
    run(CURRENT, node, "space", "leave", "lab", "--erase")
    run(CURRENT, node, "space", "create", "lab")
    refuses(checks, node, "'app'", "token revoke")
    run(CURRENT, node, "token", "revoke", "app")
    assert node.start()
    run(CURRENT, node, "relay", "create", "box", "--address", node.address())
    roster = Path(node.folder, "mailboxes/roster")
    assert until(roster.exists, SECONDS)
    node.stop()
    run(CURRENT, node, "migrate", "0.3")
    checks.that(not roster.exists() and "box" in run("0.3", node, "relay", "list"), "the relay")


def test(checks: Checks) -> None:
    for case in (there_and_back, kept_format, interruptions, files_that_cannot_return,
                 old_versions_of_a_folder, private_files, tokens_and_relays):
        if case.__name__ in sys.argv[2:] or not sys.argv[2:]:
            with Place("rollback") as place:
                place.write("meshsync.secret", "5e" * 32)
                os.environ["CREDENTIALS_DIRECTORY"] = place.folder
                case(checks, place)


if __name__ == "__main__":
    main(test)
