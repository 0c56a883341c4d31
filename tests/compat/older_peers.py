#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a node of a release before 0.5 is refused by name, whichever side dials, that neither
side reports success, and that the node delivers its writes once it is upgraded.
usage: older_peers.py RELEASE"""

import os
import sys
from pathlib import Path

import releases

sys.path.insert(0, os.path.join(releases.ROOT, "tests", "e2e"))
from diagnosis import SECONDS, Scene, do, id_of  # noqa: E402
from support import MESHNODE, Answer, Checks, Node, Place, converged, main, until  # noqa: E402

REMEDY = "older than 0.5: upgrade meshsync there"
ROUND_SECONDS = 3  # A round that is expected to fail must have time for a handshake.


def names(checks: Checks, answer: Answer, peer: str, what: str) -> None:
    checks.that(answer.code > 0 and REMEDY in answer.err and peer in answer.err, what, answer)


def keys(node: Node) -> set[str]:
    return {row["key"] for row in node.json("scan", "s", "c").lines()}


def members(place: Place, program: str) -> tuple[Node, Node]:
    """Two stopped members of the release. Each has a write that the other lacks, and the second
    has been upgraded."""
    old, new = place.node("old"), place.node("new")
    old.program = new.program = program
    do(old, "space", "create", "s")
    do(old, "collection", "s", "c", "--type", "register")
    do(new, "space", "join", "-", data=old.run("space", "invite", "s").out)
    assert old.start() and new.start(peers=[old.address()])
    assert converged((old, new), "s", SECONDS)
    assert old.stop() == 0 and new.stop() == 0
    new.program = MESHNODE
    do(old, "put", "s", "c", "before", "value")
    do(new, "put", "s", "c", "new", "value")
    return old, new


def reports(scene: Scene, old: Node, new: Node) -> None:
    checks, peer = scene.checks, id_of(old)

    def listed() -> bool:
        return any(row["id"] == peer and REMEDY in (row["error"] or {}).get("message", "")
                   for row in new.json("peers").lines())

    checks.that(until(listed, SECONDS), "peers names it", new.run("peers"))
    status = new.run("status")
    checks.that(f"older than 0.5: {peer[:16]}" in status.out, "status names it", status.out)
    checks.equal(scene.finds(new, "peer-too-old")["peer"], peer, "doctor names it")
    checks.that("handshake-failed" not in scene.codes(new), "and no other cause")
    names(checks, new.run("wait", "s", "--peers", 1, "--timeout", 1), peer[:8], "a wait names it")
    warnings = [line for line in Path(new.log).read_text().splitlines() if "refused peer" in line]
    checks.that(len(warnings) == 1 and peer[:8] in warnings[0] and REMEDY in warnings[0],
                "the log names it once", warnings)


def refused(checks: Checks, place: Place, program: str, old_dials: bool) -> None:
    old, new = members(place, program)
    listener, dialler = (new, old) if old_dials else (old, new)
    assert listener.start() and dialler.start(peers=[listener.address()])
    reports(Scene(checks, place), old, new)
    do(old, "put", "s", "c", "meanwhile", "value")
    answer = old.run("wait", "s", "--peers", 1, "--timeout", 1)
    checks.equal(answer.code, 1, f"the older's wait times out: {answer}")
    dialler.stop()  # Only a stopped node runs a sync round.
    answer = dialler.run("sync", "--peer", listener.address(), "--timeout", ROUND_SECONDS)
    if old_dials:
        checks.that(answer.code == 1, "the older's sync times out", answer)
    else:
        names(checks, answer, id_of(old)[:8], "a sync names it")
    assert dialler.start(peers=[listener.address()])
    checks.equal((keys(old), keys(new)), ({"before", "meanwhile"}, {"new"}), "nothing is exchanged")
    checks.equal(old.stop(), 0, "the older stops")
    old.program = MESHNODE
    assert old.start(peers=[new.address()])
    checks.that(converged((old, new), "s", SECONDS), "the upgraded node syncs")
    for node in (old, new):
        checks.equal(keys(node), {"before", "meanwhile", "new"}, "no write is lost")
        do(node, "verify", "s")
    checks.that("peer-too-old" not in Scene(checks, place).codes(new), "the finding ends")


def another_space(checks: Checks, place: Place, program: str) -> None:
    """A round that syncs one space does not pass while another has only the older peer."""
    old, new = members(place, program)
    current = place.node("current")
    do(current, "space", "create", "other")
    answer = current.run("space", "invite", "other")
    do(new, "space", "join", "-", data=answer.out)
    assert old.start() and current.start()

    def fails() -> bool:  # A round can end before the older peer has answered.
        nonlocal answer
        answer = new.run("sync", "--peer", old.address(), "--peer", current.address())
        return answer.code != 0

    until(fails, SECONDS)
    names(checks, answer, id_of(old)[:8], "a sync of two spaces names it")
    old.stop()
    old.program = MESHNODE
    assert old.start()
    answer = new.run("sync", "--peer", old.address(), "--peer", current.address())
    checks.equal((answer.code, "new" in keys(old)), (0, True), "and passes after its upgrade")


def joins(checks: Checks, place: Place, program: str) -> None:
    """A join through the other release does not complete, and completes after the upgrade."""
    for old_founds in (True, False):
        founder, joiner = place.node(f"founder-{old_founds}"), place.node(f"joiner-{old_founds}")
        old, new = (founder, joiner) if old_founds else (joiner, founder)
        founder.program = program  # Release 0.1 could not read the ticket of a later space.
        do(founder, "space", "create", "s")
        do(founder, "collection", "s", "c", "--type", "register")
        do(founder, "put", "s", "c", "first", "value")
        old.program, new.program = program, MESHNODE
        assert founder.start()
        do(joiner, "space", "join", "-", data=founder.run("space", "invite", "s").out)
        assert joiner.start(peers=[founder.address()])
        assert until(lambda new=new: REMEDY in new.run("peers").out, SECONDS), new.run("peers")
        answer = joiner.run("wait", "s", "--peers", 1, "--timeout", 1)
        if old_founds:
            names(checks, answer, id_of(old)[:8], "the joiner's wait names the founder")
        else:
            checks.that(answer.code == 1, "the older joiner's wait times out", answer)
        old.stop()
        old.program = MESHNODE
        assert old.start(peers=[new.address()])
        checks.that(converged((old, new), "s", SECONDS), "the join completes after the upgrade")
        checks.equal(keys(joiner), {"first"}, "with the data")


def clones(checks: Checks, place: Place, program: str) -> None:
    folder = Path(place.path("shared"))
    folder.mkdir()
    (folder / "file").write_text("data")
    sharer, cloner = place.node("sharer"), place.node("cloner")
    sharer.program = program
    assert sharer.start()
    ticket = do(sharer, "share", folder)["ticket"]
    answer = cloner.run("clone", ticket, place.path("copy"), "--peer", sharer.address())
    names(checks, answer, sharer.address(), "a clone names the sharer")


def test(checks: Checks) -> None:
    program = releases.meshnode(sys.argv[1])
    for old_dials in (True, False):
        with Place("older") as place:
            refused(checks, place, program, old_dials)
    with Place("older") as place:
        another_space(checks, place, program)
    with Place("older") as place:
        joins(checks, place, program)
        if sys.argv[1] == "0.4":  # The first release with 'share'.
            clones(checks, place, program)


if __name__ == "__main__":
    main(test)
