# SPDX-License-Identifier: Apache-2.0
"""A captured table comes to equal PostgreSQL's own SELECT after each upheaval, or the source names
its collection and a remedy that works. Maintenance causes neither, and an undo only warns."""

import contextlib
import functools

from harness import SOAK, Place, concurrently, main
from postgres_kit import Database
from servers import Postgres, VectorPostgres, output
from test_postgres_capture import ALL, mark, settled, tables

LISTED = "create publication p for table t, a, b;"
CHANGE = "update a set id = id + 1;"
PARTED = """create table r (id int primary key, v text) partition by range (id);
    create table mid partition of r default partition by range (id);"""
ATTACH = "alter table mid attach partition a default;"
DETACH = "alter table mid detach partition a;"


def start(checks, server, name, stopped, setup=LISTED):
    db = Database(server, f"{name}_{stopped:d}", tables("t", "a", "b") + setup)
    db.stopped = stopped
    db.capture(schema_check="500ms")
    settled(checks, db)
    return db


@contextlib.contextmanager
def upheaval(db):
    if db.stopped:
        db.halt()
    yield
    if db.stopped:
        db.node.start()


def change(db, sql):
    """One transaction falls between two checks of the catalog."""
    with upheaval(db):
        db.sql(f"begin; {sql}; commit")


def healthy(checks, db, what):
    for name in "ab":
        db.mirrors(checks, what, name)
    db.expect(checks, lambda: db.node.connector("pg").get("warnings") or [], [], what)


def stale(checks, db, name):
    db.warns(checks, f'stale: "{name}"\'')
    checks.that(f'stale: "{name}";' in " ".join(db.node.run("doctor").out.split()), "doctor")


def restored_dump(checks, server, stopped):
    db = start(checks, server, "dump", stopped)
    dump = server.place.path(db.name + ".dump")
    output([f"{server.bin}/pg_dump", "-Fc", "-f", dump, server.conninfo(db.name)])

    def restore(*flags):
        output([f"{server.bin}/pg_restore", "-d", db.server.conninfo(db.name), *flags, dump])

    db.sql(CHANGE)
    healthy(checks, db, "a change after the dump")
    with upheaval(db):
        restore("--clean")
    healthy(checks, db, "pg_restore --clean")
    settled(checks, db)
    # A new cluster, or a new database, in which the publication lacks a table.
    db.halt()
    db.server = type(server)(server.place).start() if stopped else server
    db.server.sql(f"drop database if exists {db.name} (force); create database {db.name}")
    db.login("postgres")
    restore("--no-publications")
    db.node.start()
    db.reports(checks, 'stale until then: "a", "b", "t"')
    db.sql(CHANGE + "create publication p for table t, b")
    stale(checks, db, "a")
    db.sql("alter publication p add table a")
    healthy(checks, db, "the remedy")
    db.halt()


def replaced_tables(checks, server, stopped):
    db = start(checks, server, "replaced", stopped)
    for sql in (CHANGE + "alter table a rename to x; alter table b rename to a;"
                         "alter table x rename to b",
                f"drop publication p; {CHANGE} {LISTED}",
                f"alter publication p drop table a; {CHANGE} alter publication p add table a",
                f"alter publication p set (publish = 'insert'); {CHANGE}"
                "alter publication p set (publish = 'insert, update, delete, truncate')"):
        change(db, sql)
        healthy(checks, db, sql)
    for sql in ("drop table a;" + tables("a"), "alter table a rename to old;" + tables("a")):
        change(db, sql)
        stale(checks, db, "a")
        db.sql(CHANGE + "alter publication p add table a")
        healthy(checks, db, sql)
    change(db, "drop table old, b")
    db.warns(checks, '"old"')
    db.capture(retired_collections="o*")
    stale(checks, db, "b")
    db.node.must("collection", "s", "b", "--drop")
    db.node.must("connector", "restart", "pg")
    db.warns(checks, "stale", False)
    db.halt()


def indirect_members(checks, server, stopped):
    """The publication has the table through its schema or its root."""
    db = start(checks, server, "indirect", stopped,
               PARTED + "create schema s; create publication p for tables in schema public")
    for setup, leave, back in (
            ("", "alter table a set unlogged;" + CHANGE, "alter table a set logged"),
            ("", "alter table a set schema s; update s.a set id = id + 1;",
             "alter table s.a set schema public"),
            (ATTACH + "alter publication p set table t, b, r;" + CHANGE,
             "alter table r detach partition mid;" + CHANGE,
             "alter table r attach partition mid default"),
            (DETACH + "alter publication p add table a;"
             "alter publication p set (publish_via_partition_root);" + CHANGE,
             ATTACH + CHANGE, DETACH)):
        db.sql(setup)
        healthy(checks, db, setup)
        change(db, leave + back)
        healthy(checks, db, leave + back)
        change(db, leave)
        stale(checks, db, "a")
        db.sql(back)
        healthy(checks, db, back)
    db.mirrors(checks, "the root", "r")
    db.halt()


def maintenance(checks, server, stopped):
    db = start(checks, server, "harmless", stopped)
    mark(db, "a")
    with upheaval(db):
        db.sql("""vacuum full a; cluster a using a_pkey; reindex table a; create index on a (v);
            grant select on a to public; analyze a; comment on table a is 'x';
            insert into a values (2)""")
    db.sql("alter table b add n int default 1; insert into b values (2)")
    db.mirrors(checks, "the source has checked the catalog", "b")
    settled(checks, db)
    checks.equal(db.node.values("a"), {"1": {"v": "mark"}, "2": {"v": None}}, "nothing is read")
    checks.that("resync" not in db.log() and "stale" not in db.log(), "or reported", db.log())
    db.halt()


def undo(checks, server, stopped):
    db = start(checks, server, "undo", stopped,
               "alter table a add n int, alter v set storage external;" + ALL)
    node = db.node
    node.must("tag", "s", "before")
    own = node.must("put", "s", "a", "9", "{}", "--json-value").one()["version"]
    checks.that("warning" not in node.must("undo", "s", own).one(), "the undo of a user's write")
    db.sql("insert into a values (2, repeat('x', 9000))")
    db.mirrors(checks, "the row", "a")
    commit = node.must("history", "s", "a", "2").one()["version"]
    with upheaval(db):
        for words in ((commit, "--dry-run"), ("--to", "before")):
            done = node.run("undo", "s", *words)
            checks.that('in "a" (source pg);' in done.err and "resync source/pg" in done.err,
                        "the warning", done)
    for change_of_row in ("n = 1", "n = 2"):
        db.sql(f"update a set {change_of_row} where id = 2")
        settled(checks, db)
        checks.that("an undo" in str(node.dead_letters("pg")), "an update without its large value")
        node.must("connector", "discard", "pg")
        node.must("space", "compact", "s", "--keep", "1ms")
    checks.equal(list(node.values("a")), ["1"], "no resync has reverted the undo")
    node.must("connector", "resync", "source/pg")
    healthy(checks, db, "the remedy")
    db.halt()
    node.must("space", "compact", "s", "--keep", "1ms")
    checks.that('"a" (source pg)' in node.must("undo", "s", "--to", "before").one()["warning"],
                "after a compaction")


def erase_and_drop(checks, server, stopped):
    db = start(checks, server, "removed", stopped,
               "alter table a add n int, alter v set storage external;"
               "insert into a values (2, repeat('x', 9000)), (3, 'x'), (4, 'x');" + ALL)
    node = db.node
    db.sql("delete from a where id = 4")
    db.mirrors(checks, "the rows", "a")
    checks.equal(node.run("erase", "s", "a", "4").err, "", "a row that is gone upstream")
    with upheaval(db):
        for words, remedy in ((("erase", "s", "a", "2", "3"), "upstream too"),
                              (("collection", "s", "b", "--drop"), "resync")):
            done = node.run(*words)
            checks.that("source/pg wrote" in done.err and remedy in done.err, words[0], done)
    db.sql("update a set n = 1 where id = 2; insert into b values (2)")
    db.warns(checks, 'dropped "b"')
    node.must("connector", "restart", "pg")
    settled(checks, db)
    checks.that('dropped "b"' in " ".join(node.run("doctor").out.split()), "doctor")
    checks.equal((list(node.values("a")), node.values("b")), (["1"], {}), "nothing has returned")
    node.must("connector", "resync", "pg")
    healthy(checks, db, "the remedy")
    db.sql("alter table b alter v type int using 1")
    healthy(checks, db, "the source's own drop")
    db.halt()


def test(checks):
    """In CI, a case runs either with a stopped or with a running source."""
    sample = {restored_dump: False, replaced_tables: False, indirect_members: False,
              maintenance: True, undo: False, erase_and_drop: False}
    cases = [functools.update_wrapper(functools.partial(case, stopped=stopped), case)
             for case, chosen in sample.items()
             for stopped in ((False, True) if SOAK else (chosen,))]
    for kind in (Postgres, VectorPostgres) if SOAK else (Postgres,):
        with Place("upheavals") as place:
            concurrently(checks, cases, kind(place, autovacuum="off").start())


if __name__ == "__main__":
    main(test)
