#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A copy keeps its own work when it loses a right, and 'clone' says whether the copy differs."""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

import support
from sharers import Machine


def writer_with_unsent_files(place: support.Place) -> tuple[Machine, Machine, str]:
    a, b = Machine(place, "a"), Machine(place, "b")
    for name in "edited", "moved":
        a.write(f"d/{name}", name)
    ticket = a.serve("d", "--write")[1]
    b.must("clone", ticket)
    b.write("d/thesis", os.urandom(200_000))
    b.write("d/edited", "mine")
    (b.home / "d/moved").rename(b.home / "d/renamed")
    b.must("folder", "sync", "d")  # The node is offline, so this only commits.
    return a, b, ticket


def demoted(checks: support.Checks, place: support.Place) -> None:
    a, b, ticket = writer_with_unsent_files(place)
    mine, device = b.tree("d"), b.must("id").out.strip()
    a.must("access", "grant", "d", device, "reader")
    checks.equal(b.run("clone", ticket).code, 1, "the copy differs")
    checks.that(b.tree("d").items() >= mine.items(), "the files stay", sorted(b.tree("d")))
    checks.that("thesis" in b.must("folder", "status", "d").out, "and are listed")
    a.must("access", "grant", "d", device, "writer")
    b.must("clone", ticket)
    a.must("folder", "sync", "d")
    checks.that(a.tree("d").items() >= mine.items(), "a writer again delivers them",
                sorted(a.tree("d")))


def revoked(checks: support.Checks, place: support.Place) -> None:
    a, b, ticket = writer_with_unsent_files(place)
    mine = b.tree("d")
    a.must("access", "revoke", "d", b.must("id").out.strip())
    checks.equal(b.run("clone", ticket).code, 5, "the device learns of its revocation")
    checks.equal(b.run("folder", "sync", "d").code, 1, "the folder is not synced")
    b.must("space", "leave", "d", "--erase")
    checks.that(b.tree("d").items() >= mine.items(), "the files stay", sorted(b.tree("d")))


def reinstated(checks: support.Checks, place: support.Place, loss: str = "revoke") -> None:
    """Only the file that the owner has also edited conflicts, whenever the others were edited."""
    a, b = Machine(place, "a"), Machine(place, "b")
    for name in "once", "twice", "before", "after", "both":
        a.write(f"d/{name}", name)
    ticket = a.serve("d", "--write")[1]
    b.must("clone", ticket)
    for names in ("twice", "both"), ("once", "twice", "before", "after", "new", "new-after"):
        for name in names:
            b.write(f"d/{name}", os.urandom(200))
        b.must("folder", "sync", "d")
    device = b.must("id").out.strip()
    a.must("access", loss, "d", device, *["reader"][:loss == "grant"])
    a.write("d/both", "theirs")
    a.must("folder", "sync", "d")
    b.write("d/before", "edited before the device knew")
    for names in (), ("after", "new-after"):
        for name in names:
            b.write(f"d/{name}", "edited after the device knew")
        checks.that(b.run("clone", ticket).code != 0, f"{loss}: the copy is not synced")
        b.run("folder", "sync", "d")
    mine = b.tree("d")
    a.must("access", "grant", "d", device, "writer")
    b.must("clone", ticket)
    a.must("folder", "sync", "d")
    for machine in a, b:
        tree = machine.tree("d")
        both = {tree.pop(name) for name in list(tree) if name.startswith("both")}
        checks.equal(both, {b"theirs", mine["both"]}, f"{loss}: a true conflict stays one")
        checks.that(tree == {name: data for name, data in mine.items() if name != "both"},
                    f"{loss}: there is no other conflict", sorted(tree))


def promoted(checks: support.Checks, place: support.Place) -> None:
    reinstated(checks, place, "grant")


def erased_meanwhile(checks: support.Checks, place: support.Place) -> None:
    """The erasure arrives while the renames of its file are excluded."""
    a, b, ticket = writer_with_unsent_files(place)
    (b.home / "d/renamed").rename(b.home / "d/again")
    for _ in range(2):
        b.must("folder", "sync", "d")
        b.write("d/again", "moved, and edited")
    device = b.must("id").out.strip()
    a.must("access", "grant", "d", device, "reader")
    b.run("clone", ticket)
    checks.equal(a.run("erase", "d", "d", "moved").code, 1, "its later names have the same file")
    a.must("access", "grant", "d", device, "writer")
    checks.that("again" in b.run("clone", ticket).err, "the renamed file is held")
    a.must("folder", "sync", "d")
    checks.equal(sorted(a.tree("d")), ["edited", "thesis"], "only the other work arrives")


def edited_and_deleted(checks: support.Checks, place: support.Place) -> None:
    a, b = Machine(place, "a"), Machine(place, "b")
    for name in "edited", "other":
        a.write(f"d/{name}", name)
    ticket = a.serve("d")[1]
    b.must("clone", ticket)
    b.write("d/added", "mine")
    b.must("clone", ticket)
    b.write("d/edited", "mine")
    (a.home / "d/edited").unlink()
    a.must("folder", "sync", "d")
    done = b.run("clone", ticket)
    checks.that(done.code == 1 and "edited" in done.err and "up to date" not in done.out,
                "the sharer has deleted a file that a reader has edited", done)
    (b.home / "d/edited").unlink()
    b.must("clone", ticket)


def occupied(checks: support.Checks, place: support.Place) -> None:
    a, b = Machine(place, "a"), Machine(place, "b")
    a.write("d/file", "shared")
    ticket = a.serve("d", "--write")[1]
    for name, path in ("d", ()), ("other", ("other",)):
        b.write(f"{name}/file", "mine")
        done = b.run("clone", ticket, *path)
        checks.that(done.code == 5 and "neither empty" in done.err, f"{name} is refused", done)
        checks.equal(b.run("--json", "space", "list").out, "", "the node has not joined")
    b.must("clone", ticket, "new")


def revoked_pusher(checks: support.Checks, place: support.Place) -> None:
    a, done, unsent = (Machine(place, name) for name in ("a", "done", "unsent"))
    a.write("d/file", "shared")
    a.must("push", "d")
    ticket = a.serve("d", "--write")[1]
    for machine in done, unsent:
        machine.must("clone", ticket, "d")
    for machine, options in (done, ()), (unsent, ("--offline",)):
        machine.write("d/work", os.urandom(200_000))
        machine.must("push", "d", *options)
        a.must("access", "revoke", "d", machine.must("id").out.strip())
        checks.equal(machine.run("pull", "d", "--at", "main").code, 5, "it is revoked")
    done.must("space", "leave", "d", "--erase")
    refused = unsent.run("space", "leave", "d", "--erase")
    checks.that(refused.code == 5 and "ask an administrator" in refused.err, "the remedy", refused)
    checks.that("work" in unsent.tree("d"), "the unsent file stays")


CASES = [demoted, revoked, reinstated, promoted, erased_meanwhile, edited_and_deleted, occupied,
         revoked_pusher]


def test(checks: support.Checks) -> None:
    def run(case: str) -> None:
        with support.Place(f"lost-rights-{case}") as place:
            globals()[case](checks, place)

    with ThreadPoolExecutor() as pool:
        list(pool.map(run, sys.argv[1:] or [case.__name__ for case in CASES]))


if __name__ == "__main__":
    support.main(test)
