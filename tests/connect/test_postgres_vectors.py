# SPDX-License-Identifier: Apache-2.0
"""The PostgreSQL source captures the types of pgvector, and works with a current server."""

import re

import test_postgres_capture as capture
from harness import SOAK, Place, concurrently, main
from postgres_kit import Database
from postgres_source_cases import shapes
from servers import VectorPostgres

# A column's type, a literal, and the cell.
VALUES = [("vector(3)", "[1,-2.5,1e-10]", [1, -2.5, 1e-10]), ("vector", "[0.1]", [0.1]),
          ("vector(1)", "[3.4e38]", [3.4e38]), ("halfvec(2)", "[0.5,-3]", [0.5, -3]),
          ("sparsevec(5)", "{2:1.5,4:1}/5", [0, 1.5, 0, 1, 0]), ("sparsevec(2)", "{}/2", [0, 0]),
          ("sparsevec(99999)", "{1:1}/99999", "{1:1}/99999"), ("embedding", "[1,2]", [1, 2]),
          ("vector(2)[]", '{"[1,2]","[3,4]"}', [[1, 2], [3, 4]])]


def vectors(checks, server):
    literals = ", ".join(f"'{literal}'" for _, literal, _ in VALUES)
    db = Database(server, "vectors", f"""
        create schema x; create extension vector schema x; set search_path = public, x;
        create domain embedding as vector(2);
        create table t (id int primary key, old vector(1),
                        {", ".join(f"c{i} {value[0]}" for i, value in enumerate(VALUES))});
        insert into t values (1, '[1]', {literals}); create publication p for table t""")
    row = {"old": "[1]", **{f"c{i}": value[2] for i, value in enumerate(VALUES)}}
    db.capture(text_columns="t.old")
    db.holds(checks, "t", {"1": row}, "the snapshot")
    db.sql(f"insert into t values (2, '[1]', {literals}); insert into t values (3)")
    db.holds(checks, "t", {"1": row, "2": row, "3": dict.fromkeys(row)}, "the stream")
    db.halt()
    db.sql("delete from t where id > 1")
    db.slot("pg_drop_replication_slot(slot_name)")
    db.capture()
    db.holds(checks, "t", {"1": row}, "a column that was captured as text stays text")
    db.halt()
    db.sql("""create table u (id int primary key, v x.vector(1)); insert into u values (1, '[1]');
              alter publication p add table u""")
    db.node.start()
    db.holds(checks, "u", {"1": {"v": [1.0]}}, "a new column holds vectors")
    db.holds(checks, "t", {"1": row}, "captured vectors stay vectors")
    db.halt()


def publications(checks, server):
    """The source lists a publication itself, so the server's view is the oracle."""
    db = Database(server, "publications", "create schema s;" + capture.tables("t", "s.u") + """
        create table r (id int primary key, v int, g int generated always as (v) stored)
            partition by list (id);
        create table s.m partition of r default partition by list (id);
        create table l partition of s.m default; create unlogged table x (id int)""")
    for i, published in enumerate(
            f"{tables} with (publish_via_partition_root = {root})" for root in (True, False)
            for tables in ("all tables", "table r, l (id), t (id) where (id > 0)", "table s.m",
                           "tables in schema s, table s.u where (id > 0)")):
        db.sql(f"create publication p{i} for {published}")
        wanted = db.sql(f"""select concat(schemaname, '.', tablename, ': "',
            array_to_string(attnames, '", "'), '"', ' where ' || rowfilter)
            from pg_publication_tables where pubname = 'p{i}'""")
        checks.equal({re.sub(r"^from |, which .* rows", "", line["text"])
                      for line in capture.inspect(db, publication=f"p{i}")
                      if line.get("finding") == "copy"}, set(wanted.splitlines()), published)


def test(checks):
    with Place("vectors") as place:
        server = VectorPostgres(place, autovacuum="off").start()
        concurrently(checks, [vectors, publications, shapes], server)
        if SOAK:
            capture.run(checks, server)
        else:
            concurrently(checks, [capture.independence], server)


if __name__ == "__main__":
    main(test)
