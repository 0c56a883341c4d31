# SPDX-License-Identifier: Apache-2.0
"""The PostgreSQL source does no harm to its server, leaks no excluded table, and keeps the trouble
of one table away from the others."""

import json
import random
import subprocess

from harness import SEED, SOAK, WAIT_SECONDS, Place, concurrently, main, wait
from postgres_kit import DRIVER, Database, Driver
from servers import PgBouncer, Postgres

ALL = "create publication p for all tables"


def tables(*names):
    return "".join(f"create table {name} (id int primary key, v text);"
                   f"insert into {name} values (1, 'a');" for name in names)


def flows(checks, db, what):
    db.sql("insert into t select max(id) + 1 from t")
    db.mirrors(checks, what)


def settled(checks, db):
    flows(checks, db, "the stream")
    db.expect(checks, lambda: any(record.get("partial") for record in
                                  db.node.values("meshsync.connectors").values()), False, "settled")


def names(db):
    return {line["name"] for line in db.node.must("collection", "list", "s").lines()
            if not line["name"].startswith("meshsync.")}


def mark(db, collection):
    """Changes row 1 only in the space, so that a read of the table would show."""
    db.node.must("put", "s", collection, "1", '{"v":"mark"}', "--json-value")


def inspect(db, **settings):
    hello = json.dumps({**json.loads(db.hello(check=True, **settings)), "inspect": True})
    done = subprocess.run([DRIVER], input=hello + "\n", text=True, stdout=subprocess.PIPE,
                          timeout=WAIT_SECONDS, check=True)
    return map(json.loads, done.stdout.splitlines())


def findings(db, **settings):
    return {(line["finding"], line["subject"]) for line in inspect(db, **settings)
            if "finding" in line}


def synchronous_standby(checks, server):
    db = Database(server, "synchronous", tables("t") + ALL
                  + "; alter database synchronous set synchronous_commit = local")

    def choose(value):
        db.sql(f"alter system set synchronous_standby_names = '{value}'; select pg_reload_conf()")
        db.expect(checks, lambda: db.sql("show synchronous_standby_names"), value, "the reload")

    for value, chosen in (("a,MeshNode", True), ('ANY 1 (a, "*")', True), ("2(a,*)", True),
                          ('first 1 ("MESHNODE")', True), ('"a,meshnode", "*"""', False),
                          ("any 1 (meshnode2)", False)):
        choose(value)
        checks.equal(("problem", "synchronous_standby_names") in findings(db), chosen, value)
    choose("*")
    db.refuses(checks, 1, "synchronous_standby_names")
    checks.equal(db.slot(), "", "a refusal leaves no slot")
    choose("")
    db.capture(schema_check="1h")
    flows(checks, db, "the stream")
    choose("*")
    db.reports(checks, "synchronous_standby_names")
    # These commits are in the stream, but stay invisible while they wait for the standby.
    for key, change in ((50, "alter table t alter v type text using 'b'"), (60, "")):
        choose("absent")
        with subprocess.Popen([f"{server.bin}/psql", "-Xq", server.conninfo(db.name)], text=True,
                              stdin=subprocess.PIPE) as psql:
            try:
                flows(checks, db, "the source resumes")
                psql.stdin.write(f"set synchronous_commit = on; begin; {change};"
                                 f"insert into t values ({key}); commit;")
                psql.stdin.close()
                db.expect(checks, lambda key=key: str(key) in db.node.values("t"), True, "the row")
                if not change:
                    db.node.must("connector", "resync", "pg")
                    db.warns(checks, "waits until the transaction")
            finally:
                choose("")
        db.mirrors(checks, "a commit that became visible late")
    settled(checks, db)
    db.halt()


def pooler(checks, server):
    db = Database(server, "pooled", tables("t") + ALL)
    bouncer = PgBouncer(server, default_pool_size=1).start()
    db.conninfo = server.place.write("bouncer.conninfo", bouncer.conninfo(db.name))
    db.refuses(checks, 2, "connection pooler")
    checks.equal(bouncer.sql("select v from t", db.name), "a", "the pooled session is unchanged")


def exclusions(checks, server):
    db = Database(server, "exclusions", "create schema s;" + tables(
        "t", "users", "s.keys", '"A, b"', '"two words"', "tmp_1") + """
        create table audit (id int primary key) partition by range (id);
        create table y1 partition of audit default; insert into audit values (1);""" + ALL)
    db.refuses(checks, 1, 'no table matches "user"', exclude_tables="audit user")
    checks.equal(db.slot(), "", "a refusal leaves no slot")
    settings = {"exclude_tables": 'public.users s.keys audit, public."A, b", two words, tmp_*',
                "exclude_if_present": "later"}
    node = db.capture(**settings)
    settled(checks, db)
    db.sql("alter table users rename to people; alter table audit detach partition y1;"
           "insert into people values (2); insert into y1 values (2);" + tables("users", "later"))
    db.warns(checks, "public.people")
    settled(checks, db)
    db.halt()
    db.sql(tables("tmp_2") + "alter table tmp_2 rename to unseen; drop table tmp_1;"
           "alter schema s rename to z; alter table people rename to folk")
    db.capture(**settings)
    settled(checks, db)
    mark(db, "t")
    node.must("connector", "resync", "pg")
    db.sql("create table fresh (id int primary key); insert into fresh values (1)")
    db.mirrors(checks, "a new table", "fresh")
    settled(checks, db)
    db.halt()
    db.sql(tables("held"))
    db.capture(**{**settings, "exclude_tables": settings["exclude_tables"] + ", hled"})
    db.warns(checks, "public.held is not copied")
    db.sql("insert into fresh values (2)")
    db.mirrors(checks, "a captured table continues, also one of only a key", "fresh")
    settled(checks, db)
    checks.equal(names(db), {"t", "fresh"}, "nothing else was copied")
    db.halt()


def exclusions_of_unseen_partitions(checks, server):
    """Tables join and leave excluded parents during one stop of the source."""
    parted = "(id int primary key, v text) partition by list (id);"
    db = Database(server, "unseen", tables("t", "staged", "base", "altered") + f"""
        create table r {parted} create table archive {parted}
        create table a9 partition of archive for values in (9); insert into a9 values (9);
        alter table altered alter v set default 'b'; {ALL} with (publish_via_partition_root)""")
    db.capture(exclude_tables="r, base")
    settled(checks, db)
    db.halt()
    detach = ("create table r{0} partition of r for values in ({0}); insert into r values ({0});"
              "alter table r detach partition r{0};")
    db.sql(f"""{detach.format(1)} begin; {detach.format(2)} alter table r2 rename v to w;
        commit; alter table r1 add n int;
        {detach.format(3)} alter table archive attach partition r3 for values in (3);
        create table r4 partition of r for values in (4) partition by list (id);
        create table leaf partition of r4 default; insert into r values (4);
        alter table r detach partition r4;
        alter table r attach partition staged default; insert into r values (5);
        alter table r detach partition staged; alter table archive detach partition a9;
        alter table r attach partition a9 default; insert into r values (6);
        alter table r detach partition a9; drop table r;
        create table heir (own int primary key) inherits (base);
        insert into heir values (1, 'a', 1); alter table heir no inherit base; analyze base;
        alter table altered alter id type bigint;
        insert into altered values (2); {tables("alike")}
        create table defaults (id serial primary key, v text default 'a');
        insert into defaults default values""")
    node = db.capture(exclude_tables="r, base")
    innocent = {"t", "alike", "defaults", "altered"}
    for name in innocent:
        db.mirrors(checks, "a table with proof of its origin", name)
    settled(checks, db)
    assert names(db) == {*innocent, "staged", "archive"}, names(db)
    checks.equal({"3", "5"} & {*node.values("archive"), *node.values("staged")}, set(),
                 "no row arrives through a captured table")
    db.warns(checks, "public.r1 may have been detached")
    db.capture(exclude_tables="r, base, alike", allow_tables="r1, archive, base")
    for name in ("r1", "archive"):
        db.mirrors(checks, "allow_tables releases a table", name)
    db.warns(checks, "already copied from public.alike")
    settled(checks, db)
    mark(db, "r1")
    node.must("connector", "resync", "pg")
    db.mirrors(checks, "also in a resync", "r1")
    settled(checks, db)
    checks.equal(names(db), {*innocent, "staged", "archive", "r1"}, "the others stay held")
    db.halt()


def exclusions_and_maintenance(checks, server):
    """The statements of pg_partman, pg_repack and migrations, beside excluded tables."""
    parted = "(id int primary key, {} text) partition by list (id);"
    db = Database(server, "maintained", tables("t") + f"""
        create table hidden {parted.format("v")} create table twin {parted.format("v")}
        create table r {parted.format("w")} create table r1 partition of r for values in (1);
        create table r2 (like r including all); insert into r values (1);
        create table base (secret text); {ALL} with (publish_via_partition_root)""")
    db.capture(exclude_tables="hidden, base")
    settled(checks, db)
    db.halt()
    attach = "alter table {0} attach partition {0}{1} for values in ({1});"
    db.sql(f"""do $$begin create table twin1 (like twin including all); {attach.format("twin", 1)}
            exception when others then raise; end$$;
        create table r3 (like r including all); {attach.format("r", 2)} {attach.format("r", 3)}
        insert into twin values (1); insert into r values (2), (3);
        alter table r detach partition r1;
        create table heir (id int primary key) inherits (base); insert into heir values ('s', 1);
        alter table heir no inherit base; analyze base; create schema repack;"""
           + tables("repack.log_" + db.sql("select 'base'::regclass::oid")))
    db.capture(exclude_tables="hidden, base")
    for name in ("r", "twin", "r1"):
        db.mirrors(checks, "routine maintenance stalls nothing", name)
    settled(checks, db)
    checks.equal(names(db), {"t", "r", "twin", "r1", "r2"}, "no excluded row is copied")
    db.halt()


def unfit_values(checks, server):
    db = Database(server, "unfit", """
        create table t (id int primary key, until timestamp, a int[], j json, js jsonb[],
                        days date[], deep date[], exact jsonb);
        create table k (day date primary key); create table d (day date primary key deferrable);
        alter table d replica identity full;
        insert into t (id, deep, exact) values (0, '{infinity}', '[null]');
        insert into t (id, until) values (1, 'infinity'), (2, '2026-07-01');
        insert into k values ('infinity'), ('9999-12-31');""" + ALL)
    node = db.capture(json_columns="t.deep")
    db.expect(checks, lambda: len(node.dead_letters("pg")), 2, "the snapshot")
    db.sql("""update t set until = '-infinity' where id = 2;
        insert into t (id, a) values (3, '[0:0]={1}'); insert into t (id, j) values (4, ' null');
        insert into t (id, js) values (5, '{"null"}');
        insert into t (id, days) values (6, '{infinity}');
        update k set day = '-infinity' where day = 'infinity'; insert into d values ('infinity')""")
    db.sql("delete from d; insert into t (id) values (7)")
    db.expect(checks, lambda: sorted(node.values("t")), ["0", "7"], "no value is altered")
    checks.equal([node.values("t")["0"][name] for name in ("deep", "exact")],
                 [["infinity"], [None]], "JSON holds these")
    checks.equal(list(node.values("k")), ["9999-12-31"], "an infinite key replaces no other")
    checks.equal(["text_columns" in str(letter) for letter in node.dead_letters("pg")], [True] * 9,
                 "each dead letter names the remedy")
    db.halt()
    db.capture(json_columns="t.deep", text_columns="t.until, t.a, t.j, t.js, t.days, k.day")
    db.mirrors(checks, "the remedy", "t", "select id, until::text, a::text, j::text, js::text, "
                                          "days::text, deep, exact from t")
    db.holds(checks, "k", {"-infinity": {}, "9999-12-31": {}}, "the remedy for a key")
    db.halt()


def exclusions_after_takeover(checks, server):
    db = Database(server, "taken", tables("t", "secret") + ALL)
    owner = server.place.node("owner")
    standby = server.place.node("standby", None).join(owner)
    nodes = ", ".join(node.must("id").one()["id"][:16] for node in (owner, standby))
    for db.node in (owner, standby):
        db.capture(nodes=nodes, exclude_tables="secret")
    settled(checks, db)
    owner.kill()
    db.sql("alter table secret rename to old;" + tables("secret"))
    settled(checks, db)
    checks.equal(names(db), {"t"}, "the standby follows the rename")


def partitions(checks, server):
    db = Database(server, "partitions", tables("t") + """
        create table r (id int primary key, v text) partition by list (id);
        create table r1 partition of r for values in (1); insert into r values (1, 'a');
        create publication p for table t, r with (publish_via_partition_root)""")
    settings = {"schema_check": "500ms", "exclude_if_present": "r9"}
    node = db.capture(**settings)
    settled(checks, db)
    mark(db, "r")
    create = "create table r{0} partition of r for values in ({0}); insert into r values ({0});"
    attach = ("begin; create table r{0} (v text, id int primary key); insert into r{0} values "
              "('x', {0}); alter table r attach partition r{0} for values in ({0}); commit;")
    marked = "select id, case id when 1 then 'mark' else v end v from r"
    db.sql(create.format(2) + attach.format(3))
    db.mirrors(checks, "only new partitions are read", "r", marked)
    settled(checks, db)
    db.halt()
    db.sql(create.format(4) + attach.format(5))
    db.capture(**settings)
    settled(checks, db)
    db.mirrors(checks, "also after a stop", "r", marked)
    db.halt()
    db.sql(create.format(6) + "drop table r6")
    db.capture(**settings)
    db.mirrors(checks, "a partition that came and went", "r")
    for change in ("alter table r detach partition r2", "truncate r3", "truncate r"):
        db.sql(change)
        db.mirrors(checks, change, "r")
    db.sql(create.format(9))
    db.warns(checks, "has a partition in exclude_tables")
    settled(checks, db)
    checks.equal(node.values("r"), {}, "an excluded partition does not arrive through its root")
    db.halt()


def arrays(checks, server):
    db = Database(server, "arrays", """
        create table t (id int primary key, deep int[], flat int[][], mixed real[], four int[],
                        late int[]);
        insert into t values (1, '{{1,2}}', '{1}', '{0.5}', '{{{{1}}}}'),
                             (2, '{}', null, '{{1},{2.5}}', null);""" + ALL)
    node = db.capture()
    for change in ("", "update t set late = '{{3}}', mixed = '{{{4}}}' where id = 2"):
        db.sql(change)
        db.mirrors(checks, f"the values decide: {change}")
    checks.equal(node.dead_letters("pg"), [], "no row is refused")
    db.sql("insert into t (id, deep) values (3, '{1}')")
    db.expect(checks, lambda: "json_columns" in str(node.dead_letters("pg")), True,
              "a column with values keeps its type")
    db.capture(json_columns="t.deep")
    db.mirrors(checks, "json_columns holds all depths")
    db.halt()


def independence(checks, server):
    db = Database(server, "independent", tables("t", "stage", "busy", "denied") + """
        create table keyless (id int); create role reader login replication;
        grant select on t, stage, busy, keyless to reader;""" + ALL)
    db.login("reader")
    node = db.capture()
    db.warns(checks, "keyless has no primary key")
    db.warns(checks, "permission denied")
    settled(checks, db)
    with db.transaction("insert into busy values (2)") as pid:
        db.sql("begin; insert into keyless values (1); insert into stage values (2);"
               "truncate stage; insert into stage values (3); commit")
        db.mirrors(checks, "a TRUNCATE waits for no transaction", "stage")
        node.must("connector", "resync", "pg")
        db.warns(checks, f"process {pid} ends")
        flows(checks, db, "a resync waits only for a table's own writers")
    db.mirrors(checks, "the table follows its writer", "busy")
    with db.transaction("truncate stage"):
        db.sql("alter table t add n int default 1")
        flows(checks, db, "a locked table stops no other")
    db.sql("alter table keyless add primary key (id); grant select on denied to reader")
    for name in ("keyless", "denied", "stage"):
        db.mirrors(checks, "a corrected table", name)
    db.warns(checks, "table", False)
    db.halt()


def long_read(checks, server):
    db = Database(server, "long", tables("t", "big") + """
        insert into big select i, repeat('x', 99) from generate_series(2, 60000) i; analyze big;
        """ + ALL)
    db.sql("""create role strict login replication connection limit 3 in role pg_read_all_data;
        alter role strict set statement_timeout = '900ms';
        alter role strict set idle_in_transaction_session_timeout = '10ms';
        alter role strict set default_transaction_read_only = on""")
    db.login("strict")
    with Driver(db) as driver:
        lines = map(json.loads, driver.process.stdout)
        next(line for line in lines if line.get("collection") == "big")
        db.sql("insert into t values (2)")
        # Two status messages later, the driver has seen the transaction, and its turn has come.
        replies = set()
        wait(lambda: replies.add(db.slot(
            "(select reply_time from pg_stat_replication where pid = active_pid)"))
            or len(replies) > 2, 0.5)
        found = next(line for line in lines
                     if line.get("collection") == "t" or line.get("key") == "60000")
        checks.equal(found["collection"], "t", "a change overtakes the read of another table")
        db.sql(f"set lock_timeout = '{WAIT_SECONDS}s'; truncate big; insert into big values (0)")
        checks.that(any(line.get("key") == "0" for line in lines), "the read gives way to DDL")


def inspection(checks, server):
    db = Database(server, "inspected", tables("t", "secret", "listed", "filtered", "whole") + """
        create table keyless (id int); alter table whole replica identity full;
        create publication p for table t, secret, keyless, listed (id), whole (id),
            filtered where (v = 'a')""")
    found = findings(db, exclude_tables="secret, keyless")
    checks.equal({item for item in found if not item[1].startswith("meshsync_")}, {
        *(("copy", name) for name in ("t", "listed", "filtered", "whole")),
        *(("exclude", f"public.{name}") for name in ("secret", "keyless", "listed", "whole")),
        *(("problem", f"public.{name}") for name in ("keyless", "filtered", "whole")),
        ("warning", "max_slot_wal_keep_size")}, "the findings")
    db.sql("create role plain login")
    db.login("plain")
    checks.that({("problem", "replication connection"), ("problem", "public.t")} <= findings(db),
                "missing rights")
    checks.that(("problem", "exclude_tables") in findings(db, exclude_tables="typo"), "a typo")
    checks.equal(db.slot(), "", "a check creates no slot")


def reads_under_load(checks, server):
    """Rows with large values change and move while their table is read again and again."""
    db = Database(server, "loaded", tables("t") + f"""
        create table r (id int primary key, n int default 0, big text);
        alter table r alter big set storage external;
        insert into r select i, 0, repeat(md5(i::text), case when i < 200 then 80 else 1 end)
            from generate_series(1, {10000 if SOAK else 1000}) i;""" + ALL)
    script = server.place.write("load.sql", """\\set k random(1, 999)
        update r set id = -id, n = n + 1 where id in (:k, 0 - :k);""")
    load = server.place.adopt(subprocess.Popen(
        [f"{server.bin}/pgbench", "-n", "-c2", "-R100", "-T900", "-f", script,
         server.conninfo(db.name)], stdout=subprocess.DEVNULL))
    node = db.capture()
    chance = random.Random(SEED)
    for i in range(8 if SOAK else 2):
        db.sql(chance.choice(["vacuum full r", f"alter table r add c{i} int default {i}"]))
        flows(checks, db, "the other table")
        if i % 2 == 0:
            node.restart()
        settled(checks, db)
    checks.equal(load.poll(), None, "the application was not disturbed")
    load.kill()
    load.wait()
    wait(lambda: not db.sql("select 1 from pg_stat_activity where application_name = 'pgbench'"))
    db.mirrors(checks, "every cell", "r")
    checks.that("lacks the value" not in db.log(), "no change is applied twice", db.log())
    db.halt()


def run(checks, server):
    concurrently(checks, [exclusions, partitions, arrays, long_read, inspection, pooler,
                          reads_under_load, exclusions_of_unseen_partitions,
                          exclusions_and_maintenance, unfit_values,
                          *([exclusions_after_takeover] if SOAK else [])], server)
    # These hold up the whole server.
    concurrently(checks, [independence, synchronous_standby], server, workers=1)


def test(checks):
    with Place("capture") as place:
        run(checks, Postgres(place, autovacuum="off").start())


if __name__ == "__main__":
    main(test)
