# SPDX-License-Identifier: Apache-2.0
"""The PostgreSQL sink keeps tables equal to collections, and touches no other table."""

import json
import random

from harness import SEED, wait
from postgres_kit import Database

SHAPE = "key text primary key, value jsonb, version text"
VERSION = "AQ" + "v" * 22  # It has the form of a commit's token.


def table(db, name):
    try:
        return json.loads(db.sql(f"select json_object_agg(key, value) from {name}") or "{}")
    except RuntimeError as error:
        return str(error)


def put(key, value, collection="t", **more):
    return {"op": "put", "collection": collection, "key": key, "value": value, **more}


def write(node, *ops):
    node.must("txn", "s", data="".join(json.dumps(op) + "\n" for op in ops))


def create(node, *names, kind="register"):
    for name in names:
        node.must("collection", "s", name, "--type", kind)


def batch(*events):
    return {"role": "sink", "events": [
        *({"id": f"e{i}", "data": {"version": VERSION, **data}}
          for i, data in enumerate(events)),
        {"flush": True}]}


def row(key, value=1, collection="t", **more):
    return {"op": "put", "collection": collection, "key": key, "current": {"value": value}, **more}


def sink_values(checks, server):
    db = Database(server, "out_values")
    node = db.run("sink", schema='a"b')
    names = ["t_pkey", "T", "_t", "x\"'; drop table t; --", "é" * 31 + "ab", "é" * 31 + "ac"]
    create(node, "t", *names)
    create(node, "n", kind="counter")
    node.must("collection", "s", "typed", "--key", "id:i8", "--columns", "x:f8")
    write(node, put("a\0", "x\0"), put({"b64": "_w"}, {"b64": "_w"}), put("b64:_w", None),
          put("nested", json.dumps({"k\0": ["\0", "\\u0000", '"']}), type="json"),
          put("big", str(2**63 - 1), type="int"),
          put("json", "1.5", type="json"), put("'", "'"), put("7", {"x": 0.5}, "typed"),
          {"op": "incr", "collection": "n", "key": "k", "delta": 3},
          *(put("name", name, name) for name in names))
    db.expect(checks, lambda: table(db, '"a""b".t'), {
        "b64:YQA": {"b64": "eAA"}, "b64:_w": {"b64": "_w"}, "b64:YjY0Ol93": None, "'": "'",
        "nested": {"b64:awA": [{"b64": "AA"}, "\\u0000", '"']}, "big": 2**63 - 1, "json": 1.5},
        "NUL characters and binary keys")
    tables = db.sql("select relid::regclass from pg_stat_user_tables").split("\n")
    contents = [table(db, name) for name in tables]
    for wanted in ({"k": 3}, {"7": {"x": 0.5}}, *({"name": name} for name in names)):
        checks.that(wanted in contents, f"a table has {wanted}", contents)


def sink_poison(checks, server):
    db = Database(server, "out_poison", f"create table t ({SHAPE}, constraint c check "
                  "(value <> '13'), at date not null default now())", "encoding LATIN1")
    node = db.run("sink")
    create(node, "t", "€")
    # A row that is written during the first copy may be delivered, and so refused, twice.
    write(node, put("a", 0))
    db.expect(checks, lambda: (table(db, "t"), node.connector("pg")["lag_ms"]), ({"a": 0}, 0),
              "the first copy ends")
    write(node, put("a", "é"), put("b", 13), put("c", "€"), put("d", "[1e999999]", type="json"),
          put("e", 1, "€"), put("f", 2))
    db.expect(checks, lambda: table(db, "t"), {"a": "é", "f": 2}, "the other rows arrive")
    db.expect(checks, lambda: sorted(letter["key"] for letter in node.dead_letters("pg")),
              list("bcde"), "one dead letter for each refused row")
    db.sql("alter table t drop constraint c")
    node.must("connector", "retry", "pg")
    db.expect(checks, lambda: table(db, "t"), {"a": "é", "b": 13, "f": 2}, "a retry")


def sink_existing_tables(checks, server):
    db = Database(server, "out_existing", f"""
        create table a (id int primary key); create table b (key text, value jsonb, version text);
        create table c ({SHAPE}, more int not null); create view d as table c;
        create table t ({SHAPE}); insert into t values ('theirs');
        create table u ({SHAPE}); comment on table u is 'meshsync sink pg of space 00';
        create role writer login; grant select, insert, update, delete on t to writer""")
    for name in "abcdtu":
        db.refuses(checks, 2, "is not this sink's" if name in "tu" else "is not a table of",
                   **batch(row("k", 1, name)))
    checks.equal(table(db, "t"), {"theirs": None}, "another table is untouched")
    db.once(table_prefix="mesh_", **batch(row("k", 1, "a")))
    checks.equal(table(db, "mesh_a"), {"k": 1}, "a prefix avoids the clash")
    db.sql(f"comment on table t is 'meshsync sink pg of space {'ab' * 8}'")
    db.login("writer")
    db.once(**batch(row("k")))
    checks.equal(table(db, "t"), {"theirs": None, "k": 1}, "a role without the right to create")
    db.refuses(checks, 1, 'GRANT CREATE ON SCHEMA "public" TO "writer"', **batch(row("k", 1, "v")))
    db.refuses(checks, 1, "GRANT CREATE ON DATABASE", schema="new", **batch())


def sink_resets(checks, server):
    db = Database(server, "out_resets", f"create table other ({SHAPE});"
                  "insert into other values ('k')")
    end = {"op": "reset.end", "version": "r", "keys": True, "collections": ["t"], "all": False,
           "prefix": ""}
    db.once(**batch(row("a%1"), row("a%\0"), row("ab"), row("k", 1, "u"), row("a%2", version="r")))
    for scope, wanted in (({"keys": False}, ["a%1", "a%2", "ab", "b64:YSUA", "k"]),
                          ({"prefix": "a%"}, ["a%2", "ab", "k"]), ({}, ["a%2", "k"]),
                          ({"all": True}, ["a%2"])):
        db.once(**batch({**end, **scope}))
        checks.equal(sorted([*table(db, "t"), *table(db, "u")]), wanted, f"a reset with {scope}")
    checks.equal(table(db, "other"), {"k": None}, "a reset spares other tables")
    db.once(**batch(*(row(str(i), "x" * 200, "many") for i in range(10000))))
    checks.equal(db.sql("select count(*), count(distinct xmin::text) from many"), "10000|1",
                 "a large batch is one transaction")


def sink_concurrent_writers(checks, server):
    db = Database(server, "out_concurrent")
    nodes = [db.run("sink")]
    nodes += [server.place.node(f"writer{i}", None).join(db.node).start() for i in (1, 2)]
    create(db.node, "t")
    write(db.node, *(put(str(key), 0) for key in range(30)))
    for node in nodes[1:]:
        wait(lambda node=node: node.values("t"))
        node.stop()
    chance = random.Random(SEED)
    for i, node in reversed(list(enumerate(nodes))):
        write(node, put(f"done{i}", i), *(
            chance.choice([put(str(key), i), {"op": "del", "collection": "t", "key": str(key)}])
            for key in chance.sample(range(30), 20)))
    for node in nodes[1:]:
        node.start()
    wait(lambda: {"done1", "done2"} <= set(db.node.values("t")))
    wanted = {line["key"]: line["value"] for line in db.node.run("export", "s", "t").lines()}
    db.expect(checks, lambda: table(db, "t"), wanted, "the table equals the export")
    db.sql("delete from t where key = 'done0'; insert into t values ('mine', '1', null),"
           "('noted', '2', 'by-hand'), ('gone', '3', 'reset-0123456789abcdef')")
    db.node.must("connector", "resync", "pg")
    db.expect(checks, lambda: table(db, "t"), {**wanted, "mine": 1, "noted": 2},
              "a resync repairs the table, and keeps the user's rows")
    db.sql("drop table t")
    write(db.node, put("new", 1))
    db.expect(checks, lambda: table(db, "t"), {**wanted, "new": 1}, "a dropped table is refilled")


CASES = [sink_values, sink_poison, sink_existing_tables, sink_resets, sink_concurrent_writers]
