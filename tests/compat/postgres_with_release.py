#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The PostgreSQL source and sink of a release continue after an upgrade.
usage: postgres_with_release.py RELEASE [CASE...]"""

import sys
from pathlib import Path

import releases

sys.path.insert(0, str(Path(releases.ROOT, "tests", "connect")))

from harness import MESHNODE, Node, Place, concurrently, main, section
from postgres_kit import Database
from postgres_sink_cases import VERSION, create, put, table, write
from servers import Postgres
from test_postgres_capture import ALL, mark, names, settled, tables
from test_postgres_sink import has, resynced, says

RELEASE = sys.argv.pop(1)


def released_node(place, name, program):
    node = Node(place, name)
    place.nodes.append(node)
    node.program = program
    node.must("space", "create", "s")
    return node


def upgraded_member(checks, db, first, name):
    """A stopped node that got the first row while it ran the release of `first`."""
    db.node = node = Node(first.place, name)
    first.place.nodes.append(node)
    node.program = first.program
    node.join(first.start()).start()
    db.holds(checks, "t", {"a": 1}, "the second node has joined")
    node.stop()
    node.program = MESHNODE
    return node


def pipeline(checks, server, program):
    db = Database(server, "origin", tables("t", "marked", "secret") + """
        alter table t add a int[] default '{1}'; create table empty (id int primary key, v text);
        """ + ALL)
    out = Database(server, "copied")
    db.node = out.node = node = released_node(server.place, "pipeline", program)
    node.configure(section("source", "pg", driver="postgres", conninfo_file=db.conninfo,
                           publication="p", exclude_tables="secret"),
                   section("sink", "out", driver="postgres", conninfo_file=out.conninfo)).start()

    def equal(what, *collections):
        for name in collections:
            db.mirrors(checks, what, name)
            has(checks, out, node.values(name), what, name)
    settled(checks, db)
    mark(db, "marked")
    settled(checks, db)
    equal("the release", "t")
    slot = db.slot()
    node.kill()
    db.sql("delete from t where id = 1; insert into empty values (1, 'a')")
    node.program = MESHNODE
    node.start()
    settled(checks, db)
    equal("changes during the upgrade", "t", "empty")
    has(checks, out, {"1": {"v": "mark"}}, "no table is read again", "marked")
    db.sql("alter table secret rename to hidden; truncate empty")
    out.sql(f"insert into t values ('stale', '0', '{VERSION}')")
    for name in ("pg", "out"):
        node.must("connector", "resync", name)
    equal("both keep what they wrote", "t", "empty", "marked")
    settled(checks, db)
    checks.equal((db.slot(), names(db)), (slot, {"t", "marked", "empty"}), "slot and exclusion")


def recreated_tables(checks, server, program):
    """Tables leave the publication while the release runs, which does not report that."""
    db = Database(server, "recreated", tables("t", "made", "given", "marked")
                  + "create publication p for table t, made, given, marked")
    db.node = node = released_node(server.place, db.name, program)
    for name in ("given", "unrelated"):
        node.must("collection", "s", name, "--key", "id:i4", "--columns", "v:str")
    db.capture(owns=None if RELEASE == "0.3" else "*")
    settled(checks, db)
    db.sql("drop table made, given; alter table t add n int;" + tables("made", "given"))
    settled(checks, db)
    mark(db, "marked")
    db.halt()
    node.program = MESHNODE
    node.start()
    db.warns(checks, 'stale: "given", "made"\'')
    db.sql("update made set v = 'b'; alter publication p add table made, given")
    db.mirrors(checks, "the remedy", "made")
    db.warns(checks, "stale", False)
    checks.equal(node.values("marked"), {"1": {"v": "mark"}}, "no other table is read again")


def moved(checks, server, program, name, streamed):
    """The sink moves to an upgraded node that lacks the last rows."""
    db = Database(server, name)
    sink = section("sink", "pg", driver="postgres", conninfo_file=db.conninfo)
    first = released_node(server.place, name, program)
    create(first, "t")
    write(first, put("a", 1))
    second = upgraded_member(checks, db, first, name + "2")
    if streamed:
        first.configure(sink).must("reload")
        has(checks, db, {"a": 1}, "the first copy")
    write(first, put("a", 2), put("b", 2))
    first.configure(sink).must("reload")
    has(checks, db, {"a": 2, "b": 2}, "the release writes")
    first.stop()
    second.start()
    if streamed:  # A sync with a peer that is behind too does not suffice.
        third = server.place.node(name + "3", None).join(second).start()
        db.expect(checks, lambda: third.values("t"), {"a": 1}, "the third node has joined")
    second.configure(sink).must("reload")
    says(checks, db, second, "an earlier sink wrote")
    checks.equal(table(db, "t"), {"a": 2, "b": 2}, "a node that is behind changes nothing")
    first.must("del", "s", "t", "a")
    first.program = MESHNODE
    first.configure().start(peers=[second.listen])
    has(checks, db, {"b": 2}, "it continues after a sync")


def moved_after_reset(checks, server, program):
    moved(checks, server, program, "after_reset", False)


def moved_after_change(checks, server, program):
    moved(checks, server, program, "after_change", True)


def moved_beside_stale_peer(checks, server, program):
    """The release's resync leaves no version, and the only peer is behind too."""
    db = Database(server, "stale_peer")
    sink = section("sink", "pg", driver="postgres", conninfo_file=db.conninfo)
    first = released_node(server.place, db.name, program)
    create(first, "t")
    write(first, put("a", 1))
    second = upgraded_member(checks, db, first, "stale2")
    write(first, put("b", 2))
    first.configure(sink).must("reload")
    has(checks, db, {"a": 1, "b": 2}, "the release writes")
    first.stop()
    server.place.node("stale3", None).join(second.configure(sink).start()).start()
    resynced(checks, db, second)
    assert "b" in table(db, "t"), "a node that is behind deleted a live row"
    db.warns(checks, "may never have seen")


def test(checks):
    program = str(Path(releases.built(RELEASE, "build/meshnode-postgres"), "meshnode"))
    with Place("postgres-upgrade") as place:
        concurrently(checks, [pipeline, moved_after_reset, moved_after_change,
                              moved_beside_stale_peer, recreated_tables],
                     Postgres(place, autovacuum="off").start(), program)


if __name__ == "__main__":
    main(test)
