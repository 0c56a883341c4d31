# SPDX-License-Identifier: Apache-2.0
"""The PostgreSQL source keeps collections equal to the published tables."""

import random
import shutil
import subprocess

from harness import SEED, SOAK, section, wait
from postgres_kit import Database, Driver
from servers import Postgres, output

SIMPLE = """create table t (id int primary key, v text); insert into t values (1, 'a'), (2, 'b');
            create publication p for table t;"""
# A column's type, a literal, and the cell as meshnode shows it.
VALUES = [
    ("bool", "t", True), ("int2", "-32768", -32768), ("oid", "4294967295", 2**32 - 1),
    ("int8", "-9223372036854775808", -2**63), ("int8", "9007199254740993", 2**53 + 1),
    ("float4", "0.1", 0.1), ("float4", "3.4028235e38", 3.4028235e38), ("float4", "NaN", "NaN"),
    ("float8", "0.30000000000000004", 0.1 + 0.2), ("float8", "5e-324", 5e-324),
    ("float8", "-Infinity", "-Infinity"), ("float8", "1e23", 1e23), ("float8", "-0", -0.0),
    ("numeric(10,2)", "-12.5", "-12.50"), ("numeric(38)", "9" * 38, "9" * 38),
    ("numeric(2,-3)", "12345", "12000"), ("numeric(2,4)", "0.0012", "0.0012"),
    ("numeric(50)", "9" * 50, "9" * 50), ("numeric", "1.50", "1.50"), ("numeric", "NaN", "NaN"),
    ("text", 'a\t\n\r\b\f\v\x01\\"é😀', 'a\t\n\r\b\f\v\x01\\"é😀'), ("text", "\\N", "\\N"),
    ("text", "", ""), ("char(3)", "a", "a  "), ("bytea", "\\x00ff", "AP8"), ("bytea", "", ""),
    ("bytea", "\\x" + "ff" * 900, "_" * 1200), ("json", '{"a":\n[1]}', {"a": [1]}),
    ("jsonb", '"12"', "12"), ("jsonb", '{"b64": "AA"}', {"b64": "AA"}),
    ("jsonb", "1" * 30, int("1" * 30)), ("date", "2026-07-01", "2026-07-01"),
    ("date", "0044-03-15 BC", "-0043-03-15"), ("date", "12345-01-01", "+12345-01-01"),
    ("time", "12:30:05", "12:30:05"),
    ("timestamp", "2026-07-01 12:00", "2026-07-01T12:00:00Z"),
    ("timestamptz", "2026-07-01 12:00:00.000001+02", "2026-07-01T10:00:00.000001Z"),
    ("interval", "1 month 2 hours", "P1MT2H"), ("inet", "127.0.0.1", "127.0.0.1"),
    ("mood", "sad", "sad"), ("cheap", "1.5", "1.50"), ("cheap[]", "{1}", ["1.00"]),
    ("numbers", "{1,2}", [1, 2]), ("mood[]", "{sad}", ["sad"]), ("int[]", "{}", []),
    ("int[]", "{1,NULL}", [1, None]), ("int[][]", "{{1,2},{3,4}}", [[1, 2], [3, 4]]),
    ("text[]", r'{"NULL",NULL,"a,\"}\\",""}', ["NULL", None, 'a,"}\\', ""]),
    ("float4[]", "{0.5,NaN,1}", [0.5, "NaN", 1]), ("bytea[]", r'{"\\x00ff"}', ["AP8"]),
    ("jsonb[]", r'{"{\"a\": 1}"}', [{"a": 1}]), ("bool[]", "{t,f}", [True, False]),
    ("box[]", "{(1,1),(0,0);(2,2),(0,0)}", "{(1,1),(0,0);(2,2),(0,0)}"),
    ("int4range", "[1,3]", "[1,4)"), ("pair", "(1,x)", "(1,x)"), ("regclass", "t", "public.t"),
]


def types(checks, server):
    literals = ", ".join(f"'{literal}'" for _, literal, _ in VALUES)
    db = Database(server, "types", f"""
        create type mood as enum ('sad'); create type pair as (a int, b text);
        create domain price as numeric(6,2); create domain cheap as price;
        create domain numbers as int[];
        create table t (id int primary key,
                        {", ".join(f"c{i} {value[0]}" for i, value in enumerate(VALUES))});
        insert into t values (1, {literals}); insert into t values (2);
        create publication p for table t;""" + "".join(
            f"alter database types set {setting};" for setting in (
                "datestyle = 'German'", "timezone = 'Asia/Tokyo'", "bytea_output = escape",
                "extra_float_digits = -3", "intervalstyle = sql_standard")))
    node = db.capture()
    db.expect(checks, lambda: "2" in node.values("t"), True, "the snapshot")
    db.sql(f"insert into t values (3, {literals}); insert into t values (4)")
    db.expect(checks, lambda: "4" in node.values("t"), True, "the stream")
    checks.equal(node.dead_letters("pg"), [], "no row is refused")
    rows = node.values("t")
    for i, (kind, literal, wanted) in enumerate(VALUES):
        checks.equal([rows[key][f"c{i}"] for key in "1234"], [wanted, None] * 2,
                     f"{kind} {literal:.40}")
    checks.equal(len(node.run("export", "s", "t").lines()), 4, "export")


def shapes(checks, server):
    long, wide = "é" * 31, ", ".join("abcdefghi")
    db = Database(server, "shapes", f'''
        create schema "My ""S"; create table "My ""S"."a'; b\\" ("i d" text primary key, "'""" int);
        create table "My ""S"."{long}" (id int primary key);
        create table pair (key int, key_ int, a text, b date, primary key (b, a) include (key));
        create table keys (a bytea, b timestamptz, c numeric(4,1), d bool, e int[],
                           primary key (a, b, c, d, e));
        create table wide ({wide.replace(",", " int,")} int, primary key ({wide}));
        create table uniq (id int not null unique, v int);
        alter table uniq replica identity using index uniq_id_key;
        create table parent (id int primary key, v int);
        create table child (w int, primary key (id)) inherits (parent);
        create table root (id int primary key, v int) partition by range (id);
        create table low partition of root for values from (0) to (10);
        create table high (v int, id int primary key);
        alter table root attach partition high default;
        create table part (id int primary key, secret text, v int);
        create table gen (gone int, id int primary key, g int generated always as (v + 1) stored,
                          v int);
        alter table gen drop gone;
        create publication "P'"",x" for table "My ""S"."a'; b\\", "My ""S"."{long}", pair, keys,
            wide, uniq, parent, root, part (id, v) where (id < 10), gen
            with (publish_via_partition_root)''')

    def fill(n):
        db.sql(f'''begin; insert into "My ""S"."a'; b\\" values (repeat('/', {n} - 1), {n});
            insert into "My ""S"."{long}" values ({n});
            insert into pair values (7, 8, '{n}/\\', '2026-07-01');
            insert into keys values ('\\xff', '2026-07-01 00:00Z', {n}, true, '{{1}}');
            insert into wide values ({", ".join([str(n)] * 9)});
            insert into uniq values ({n}, 0); insert into parent values ({n}, 0);
            insert into child values ({n}, 1, 2); insert into root values ({n}, 0), (1{n}, 1);
            insert into part values ({n}, 'x', 0), (1{n}, 'x', 1);
            insert into gen (id, v) values ({n}, 5); commit''')

    fill(1)
    node = db.capture(publication="P'\",x")
    db.mirrors(checks, "the snapshot", "gen", "select id, v from gen")
    fill(2)
    db.sql("update root set id = 20 where id = 2; update uniq set id = 3 where id = 2;"
           "update part set id = 20 where id = 2; update part set id = 5 where id = 11")
    for name, query in (("part", "select id, v from part where id < 10"), ("root", None),
                        ("parent", "select * from only parent"), ("child", None), ("uniq", None),
                        ("gen", "select id, v from gen")):
        db.mirrors(checks, name, name, query)
    db.holds(checks, 'My "S.a\'; b\\', {"": {"'\"": 1}, "/": {"'\"": 2}}, "odd identifiers")
    db.holds(checks, "pair", {f"2026-07-01/{n}\\/\\\\": {"key__": 7, "key_": 8} for n in "12"},
             "a composite key, and a column named key")
    db.holds(checks, "keys", {f"_w/2026-07-01/{n}.0/True/{{1}}": {} for n in "12"},
             "a table of only its key")
    db.holds(checks, "wide", {"/".join(n * 9): dict.fromkeys("abcdefghi", int(n)) for n in "12"},
             "a key of nine columns")
    names = [line["name"] for line in node.must("collection", "list", "s").lines()]
    db.holds(checks, next(name for name in names if "é~" in name), {"1": {}, "2": {}}, "long name")
    checks.that("tables changed" not in db.log(), "the stream needed no resync", db.log())


def toast_and_deferrable_keys(checks, server):
    db = Database(server, "toast", """
        create table t (id int primary key, big text, n numeric(4,1), at date);
        alter table t alter big set storage external;
        create table d (like t including storage, primary key (id) deferrable initially deferred);
        alter table d replica identity full;
        insert into t select i, repeat(i::text, 9000), 1, '2026-07-01' from generate_series(1, 4) i;
        insert into d table t; insert into t values (100, repeat('x', 9000));
        create publication p for table t where (id < 100), d""")
    node = db.capture()
    query = "select id, big, n::text, at from {} where id < 100"
    for table, change in (
            ("d", ""), ("t", "update t set n = 2"), ("t", "update t set id = id + 10, at = null"),
            ("t", "insert into t values (5, repeat('y', 9000)); update t set id = 6 where id = 5;"
                  "update t set n = 3; delete from t where id = 11"),
            ("d", "update d set id = id + 1"), ("d", "update d set id = 7 - id"),
            ("d", "insert into d values (2, 'new'), (3, 'new'), (9, 'new');"
                  "delete from d where (id, big = 'new') in ((2, true), (3, false), (4, false))")):
        db.sql(f"begin; {change}; commit")
        db.mirrors(checks, change, table, query.format(table))
    checks.equal(node.connector("pg")["restarts"], 0, "no restart")
    checks.that("resync" not in db.log(), "no resync", db.log())
    db.sql("update t set id = 50 where id = 110")
    db.mirrors(checks, "a row enters the filter without its TOAST value", "t", query.format("t"))


def refused_rows(checks, server):
    db = Database(server, "refused", """
        create table t (id text primary key, v text, n numeric(4), a int[], j json);
        insert into t select generate_series(1, 6); insert into t (id, n) values (0, 'NaN');
        update t set a = '{1}' where id = '6';
        create publication p for table t""", "encoding SQL_ASCII")
    node = db.capture()

    def keys():
        return "".join(node.values("t"))

    db.expect(checks, keys, "123456", "the snapshot continues after a refused row")
    db.sql(r"""begin; update t set v = repeat('x', 5000000) where id = '1';
        update t set v = repeat(chr(1), 6000000) where id = '2';
        update t set v = E'\xff' where id = '3'; update t set a = '{{1},{2}}' where id = '4';
        update t set j = (repeat('[', 3000) || repeat(']', 3000))::json where id = '5';
        insert into t values (repeat('k', 600)), ('7'); commit""")
    db.expect(checks, keys, "67", "the old values of refused rows are deleted")
    checks.equal(sorted(letter["id"][:3] for letter in node.dead_letters("pg")),
                 [f"t/{key}" for key in "012345k"], "one dead letter for each")
    db.sql("update t set v = 'é' where id in ('1', '2', '3'); delete from t where id like 'k%'")
    db.expect(checks, keys, "12367", "corrected rows return")
    db.capture(text_columns="t.a, *.j, t.typo", float_columns="*")
    db.expect(checks, keys, "01234567", "other column types hold the rest")
    checks.that("t.typo" in db.log(), "a pattern without a column is reported")


def encoding(checks, server):
    db = Database(server, "latin", """create table "té" (id text primary key, "é" text);
        insert into "té" values ('ä', '€'); create publication "pé" for all tables""",
                  "encoding WIN1252")
    db.capture(publication="pé", collection_prefix="x.")
    db.holds(checks, "x.té", {"ä": {"é": "€"}}, "the snapshot is converted")
    db.sql("""update "té" set id = 'ö'""")
    db.holds(checks, "x.té", {"ö": {"é": "€"}}, "the stream is converted")
    checks.that("tables changed" not in db.log(), "the stream needed no resync", db.log())


def schema_changes(checks, server):
    db = Database(server, "altered", SIMPLE)
    db.capture(schema_check="1h")
    for change in ("", "alter table t add n int default 7; insert into t values (3)",
                   "alter table t alter n type int using n * 2; insert into t values (4)",
                   "alter table t alter n type text; insert into t values (5)",
                   "alter table t alter id type text; insert into t values ('x')",
                   "truncate t; insert into t values ('y')"):
        db.sql(f"begin; {change}; commit")
        db.mirrors(checks, change)
    db.sql("update t set v = 'v'")
    db.mirrors(checks, "an update")
    db.sql("alter table t rename v to w; alter table t drop n; insert into t values (6)")
    db.mirrors(checks, "former columns lose their values", "t", "select *, null v, null n from t")


def changes_without_rows(checks, server):
    db = Database(server, "silent", SIMPLE + """create type e as enum ('a');
        alter publication p set (publish_via_partition_root);
        create table r (id int primary key, v e default 'a') partition by list (id);
        create table r1 partition of r for values in (1); create table r2 (like r including all);
        insert into r1 values (1); insert into r2 values (2)""")
    node = db.capture(schema_check="300ms")
    for table, change in (
            ("t", ""), ("t", "alter table t add n int default 7"),
            ("t", "alter publication p drop table t; delete from t where id = 1;"
                  "alter publication p add table t"),
            ("u", "alter table t rename to u"), ("r", "alter publication p set table r"),
            ("r", "delete from u; alter table r attach partition r2 for values in (2)"),
            ("r", "truncate r1"), ("r", "alter type e rename value 'a' to 'b'"),
            ("r2", "alter publication p set (publish_via_partition_root = false)")):
        db.sql(f"begin; {change}; commit")
        db.mirrors(checks, change, table)
    checks.equal([list(node.values(name)) for name in "tu"], [["2"]] * 2,
                 "a table that left the publication keeps its collection")


def refreshes(checks, server):
    """The tables a and b always have the same sum, and only b changes its shape."""
    db = Database(server, "refresh", """
        create table a (id int primary key, n int); insert into a values (1, 0);
        create table b (like a including all); insert into b table a;
        create publication p for all tables""")
    node = db.capture()
    db.mirrors(checks, "the snapshot", "b")
    add = ["update a set n = n + 1;", "update b set n = n + 1;"]
    changes = ["alter table b add c{0} int default {0};",
               "truncate b; insert into b select id, n - 1 from a;",
               "create table x{0} (id int primary key); insert into x{0} values (1);",
               "create table gone (n int); insert into gone values (1); drop table gone;",
               "alter table b add x int; update b set x = 1; alter table b drop x;"]
    rounds = [[change] for change in changes]
    rounds += [random.Random(SEED + i).choices(changes, k=6) for i in range(30 if SOAK else 1)]
    count = 0
    for burst in rounds:
        steps = [step for change in burst for step in ("", change, "")]
        db.sql("".join(f"begin; {step.format(count + i).join(add)} commit;"
                       for i, step in enumerate(steps)))
        count += len(steps)
        db.mirrors(checks, str(burst), "b")
    db.mirrors(checks, "the other table", "a")
    checks.that("resync" not in db.log(), "migrations need no resync", db.log())
    history = node.must("history", "s", "a", "1").lines()
    checks.equal(sum(len(change["ops"]) for change in history), count + 1,
                 "the other table gets each of its changes once")
    [key] = node.values("meshsync.connectors")
    for change in node.must("history", "s", "meshsync.connectors", key).lines():
        state = change["ops"][0]["value"]
        if state["position"] and not state.get("partial"):
            a, b = (node.must("get", "s", name, "1", "--at", change["version"]).one()["value"]["n"]
                    for name in "ab")
            checks.equal(a, b, "a version that is not partial is consistent")


def interrupted_refresh(checks, server):
    db = Database(server, "interrupted", SIMPLE)
    with Driver(db) as driver:
        driver.transaction()
        db.sql("begin; insert into t values (3); alter table t add x int;"
               "insert into t values (4); alter table t drop x; commit")
        _, during = driver.transaction()
        keys, after = driver.transaction()
        checks.equal(keys, list("1234"), "the table is read again")
    with Driver(db, during) as driver:
        checks.equal(driver.transaction()[0], list("1234"), "an interrupted refresh is repeated")
    db.sql("insert into t values (5)")
    with Driver(db, after) as driver:
        checks.equal(driver.transaction()[0], ["5"], "a finished one continues")


def blocked_snapshots(checks, shared):
    """An open transaction holds up all new slots of its server, so this case has its own."""
    server = Postgres(shared.place, wal_level="replica", max_replication_slots=2).start()
    db = Database(server, "blocked", SIMPLE + "create table other (n int)")
    db.refuses(checks, 1, "SET wal_level = logical")
    server.stop()
    server.settings["wal_level"] = "logical"
    server.start()
    with db.transaction("lock t") as pid:
        db.capture()
        db.reports(checks, f"process {pid} ends")
    db.mirrors(checks, "the snapshot follows the transaction")
    db.node.wait_state("pg", "running")
    db.sql("select pg_create_physical_replication_slot('last');"
           "alter table t add n int; insert into t values (3)")
    db.mirrors(checks, "a refresh needs no spare slot")
    db.node.stop()
    server.kill()


def excluded_tables(checks, server):
    db = Database(server, "excluded", SIMPLE + """create table log_1 (line text);
        create publication everything for all tables""")
    common = {"driver": "postgres", "conninfo_file": db.conninfo}
    db.node = node = server.place.node(db.name).configure(
        section("source", "pg", common, publication="everything", exclude_tables="log_*"),
        section("sink", "out", common, schema="mesh")).start()
    db.expect(checks, lambda: db.sql("select to_regclass('mesh.t')"), "mesh.t", "the sink writes")
    db.expect(checks, lambda: db.sql("select count(*) from mesh.t"), "2", "the sink's rows")
    db.sql("create table log_2 (n int); insert into log_2 values (1); truncate log_1;"
           "insert into t values (3)")
    db.mirrors(checks, "the stream")
    checks.equal([line["name"] for line in node.must("collection", "list", "s").lines()],
                 ["meshsync.connectors", "t"], "neither listed tables nor a sink's are captured")
    checks.that("tables changed" not in db.log(), "they cause no refresh", db.log())
    db.sql("create table late (id int); insert into late values (1)")
    db.warns(checks, "exclude_tables")
    db.sql("alter table late add primary key (id)")
    db.mirrors(checks, "the source continues once the table has a key", "late")


def refusals(checks, server):
    db = Database(server, "refusals")
    for i, (setup, published, words) in enumerate((
            ("create table a (id int)", "a", "public.a has no primary key"),
            ("create table b (id int primary key deferrable)", "b", "REPLICA IDENTITY FULL"),
            ("create table c (id int primary key, v int)", "c (v)", "publish its whole key"),
            ("", "c with (publish = 'insert')", "omits operations"),
            ("alter table c replica identity nothing", "c", "REPLICA IDENTITY DEFAULT"),
            ('create table "meshsync.x" (id int primary key)', '"meshsync.x"', "is reserved"),
            ('create schema x; create table x.y (id int primary key);'
             'create table "x.y" (id int primary key)', 'x.y, "x.y"', "share a collection"))):
        db.sql(f"{setup}; create publication p{i} for table {published}")
        final = words in ("omits operations", "is reserved", "share a collection")
        db.refuses(checks, 2 if final else 1, words, publication=f"p{i}")
    db.refuses(checks, 1, "CREATE PUBLICATION")
    db.refuses(checks, 2, "typo", check=True, typo="1")
    checks.equal(db.slot(), "", "a refusal leaves no slot")
    for text in (f"{server.conninfo()} password=two hunter2",
                 *(f"postgresql://u:{key}@{server.address}" for key in ("a@hunter2", "hunter2/"))):
        db.conninfo = server.place.write("invalid.conninfo", text)
        checks.that("hunter2" not in db.refuses(checks, 2, "connection string", check=True).stderr,
                    "the password is not quoted")


def least_privilege(checks, server):
    db = Database(server, "rights", SIMPLE + """
        create role guarded login replication password 'hunter2';
        alter table t add secret text;
        create policy one on t using (id = 1); alter publication p set table t (id, v)""")
    tls = f"sslmode=verify-full sslrootcert={server.settings['ssl_cert_file']}"
    db.login("guarded", f"{tls} password=wrong")
    db.refuses(checks, 1, "password authentication failed")
    db.login("guarded", f"{tls} password=hunter2")
    db.refuses(checks, 1, "permission denied for table t")
    db.sql("grant select (id, v) on t to guarded; alter table t enable row level security")
    db.capture()
    db.reports(checks, "row-level security policy")
    checks.equal(db.slot(), "", "a role without rights leaves no slot")
    for change in ("alter role guarded bypassrls", "insert into t values (3)"):
        db.sql(change)
        db.mirrors(checks, change, "t", "select id, v from t")
    checks.that("hunter2" not in db.log(), "the password is not logged")


def slots(checks, server):
    db = Database(server, "slots", SIMPLE + """
        insert into t select i, repeat('x', 1000) from generate_series(3, 1000) i;
        select pg_create_logical_replication_slot('other', 'pgoutput')""")
    with Driver(db) as driver:
        driver.process.stdout.readline()
        db.refuses(checks, 1, "is in use")  # During the snapshot.
        _, start = driver.transaction()
        db.sql("delete from t where id > 2")
        _, first = driver.transaction()
        db.refuses(checks, 1, "is in use")
        checks.equal(db.slot("confirmed_flush_lsn"), start["lsn"], "only an ack confirms")
        db.sql("insert into t values (3)")
    with Driver(db, first) as driver:
        keys, second = driver.transaction()
        checks.equal(keys, ["3"], "a position that is ahead of the slot repeats nothing")
        driver.ack(second)
        db.expect(checks, lambda: db.slot("confirmed_flush_lsn"), second["lsn"], "an ack confirms")
    for position, reason in ((first, "is ahead"), ({**second, "system": "1"}, "another database"),
                             ({**second, "lsn": "'; drop"}, "not valid"), ([1], "not valid")):
        checks.that(reason in db.once(position).stdout, f"resync: {reason}")
    name = db.slot()
    db.sql(f"select pg_drop_replication_slot('{name}');"
           f"select pg_create_physical_replication_slot('{name}')")
    db.refuses(checks, 2, "another program")
    db.sql(f"select pg_drop_replication_slot('{name}'), pg_drop_replication_slot('other')")
    db.capture()
    db.mirrors(checks, "the snapshot")
    for loss in ("pg_replication_slot_advance(slot_name, pg_current_wal_lsn())",
                 "pg_drop_replication_slot(slot_name)"):
        db.halt()
        db.sql("update t set id = id + 10")
        db.slot(loss)
        db.capture()
        db.mirrors(checks, loss)


def back_pressure(checks, server):
    db = Database(server, "pressure", SIMPLE)
    db.login("postgres", "application_name=pressure options='-c wal_sender_timeout=8s'")
    with Driver(db) as driver:
        driver.transaction()
        db.sql("insert into t select i, repeat('x', 10000) from generate_series(3, 1002) i")
        replies = set()
        checks.that(wait(lambda: replies.add(db.sql(
            "select reply_time from pg_stat_replication where application_name = 'pressure'"))
            or len(replies - {""}) > 2, 1), "status messages continue while nobody reads")
        checks.equal(len(driver.transaction()[0]), 1000, "the stream continues")


def server_failures(checks, shared):
    server = Postgres(shared.place, autovacuum="off", max_slot_wal_keep_size="64MB").start()
    db = Database(server, "failures", SIMPLE + "create table other (n int)")
    node = db.capture()
    db.mirrors(checks, "the snapshot")
    for end in (server.kill, server.stop):
        db.sql("update t set id = id + 10; insert into other values (1)")
        db.mirrors(checks, "the stream")
        end()
        server.start()
    segment = "insert into other values (1); select pg_switch_wal();"
    before = db.sql("select pg_current_wal_lsn()")
    db.sql(segment * 2 + "insert into other values (1)")
    db.expect(checks, lambda: db.slot(f"confirmed_flush_lsn > '{before}'"), "t",
              "an idle publication releases WAL")
    checks.that("resync" not in db.log(), "a crash or a restart needs no resync", db.log())

    # The copy has the slot. Afterwards the WAL is shorter, or has other transactions, or none.
    filler = "insert into other select generate_series(1, 5000);"
    for after in ("", "update t set v = 'other';" + filler, filler):
        server.stop()
        output(["cp", "-a", server.folder, server.folder + ".copy"])
        server.start()
        db.sql("insert into other select generate_series(1, 500); insert into t values (99)")
        db.mirrors(checks, "a row that the copy lacks")
        node.stop()
        server.kill()
        shutil.rmtree(server.folder)
        shutil.move(server.folder + ".copy", server.folder)
        server.start()
        db.sql(after)
        db.capture()
        db.mirrors(checks, f"a restored server: {after}")
    db.halt()
    db.sql("update t set id = id + 10;" + segment * 6 + "checkpoint")
    checks.equal(db.slot("wal_status"), "lost", "the server invalidates the slot")
    db.capture()
    db.mirrors(checks, "an invalidated slot")
    node.stop()
    server.kill()


def record(node):
    return next(iter(node.values("meshsync.connectors").values()), {})


def large_transaction(checks, server):
    db = Database(server, "large", SIMPLE)
    node = db.capture()
    db.mirrors(checks, "the snapshot")
    db.sql("insert into t select i, repeat(md5(i::text), 3200) from generate_series(3, 1002) i;"
           "delete from t where id = 1")
    wait(lambda: node.run("get", "s", "t", "3").code == 0, 0.02)
    node.restart()
    db.expect(checks, lambda: node.run("get", "s", "t", "1").code != 0, True, "100 MB arrive")
    checks.equal(node.must("scan", "s", "t").raw.count(b"\n"), 1001, "all rows")
    for key in ("3", "500", "1002"):
        checks.equal(len(node.must("history", "s", "t", key).lines()), 1, "written once")
    checks.that(not record(node).get("partial"), "the transaction is complete")


def pgbench(checks, server):
    db = Database(server, "bank")
    accounts = 100000 if SOAK else 20000
    bench = [f"{server.bin}/pgbench", server.conninfo("bank")]
    output([*bench, "-i", "-I", "dtp"])
    db.sql(f"""insert into pgbench_branches values (1, 0);
        insert into pgbench_tellers select generate_series(1, 10), 1, 0;
        insert into pgbench_accounts select generate_series(1, {accounts}), 1, 0, '';
        alter table pgbench_history add id serial primary key;
        create publication p for all tables""")
    script = subprocess.run([bench[0], "--show-script=tpcb-like"], capture_output=True, text=True)
    path = server.place.write("bank.sql", script.stderr.replace("100000", str(accounts)))
    load = server.place.adopt(subprocess.Popen([*bench, "-n", "-c2", "-R50", "-T900", "-f", path],
                                               stdout=subprocess.DEVNULL))
    node = db.capture()
    wait(lambda: record(node), 0.01)
    node.restart()
    sums = {}

    def balances():
        tag = f"v{len(sums)}"
        node.must("tag", "s", tag)

        def rows(name):
            return [line["value"] for line in node.must("scan", "s", name, "--at", tag).lines()]
        sums[tag] = () if rows("meshsync.connectors")[0].get("partial") else frozenset(
            sum(row[column] for row in rows(f"pgbench_{name}")) for name, column in (
                ("accounts", "abalance"), ("tellers", "tbalance"), ("branches", "bbalance"),
                ("history", "delta")))
        return len(set(sums.values()) - {()})

    sampled = all(wait(lambda n=n: balances() > n) for n in range(30 if SOAK else 3))
    checks.that(sampled and max(map(len, sums.values())) == 1, "balances add up", sums)
    load.kill()
    load.wait()
    db.expect(checks, lambda: len(node.values("pgbench_history"))
              - int(db.sql("select count(*) from pgbench_history")), 0, "nothing is lost")


def many_tables(checks, server):
    db = Database(server, "many", "create publication p for all tables")
    node = db.capture()
    db.expect(checks, lambda: bool(record(node).get("position")), True, "an empty publication")
    names = [f"t{i}" for i in range(300)]
    for statement in ("create table {0} (id int primary key, v int); insert into {0} values (1);",
                      "update {0} set v = 1;", "truncate {0};"):
        db.sql(f"begin; {''.join(map(statement.format, names))} commit")
        for name in (names[-1], names[0]):
            db.mirrors(checks, "more tables than fit one commit", name)


def takeover(checks, server):
    db = Database(server, "takeover", SIMPLE)
    owner = server.place.node("owner")
    standby = server.place.node("standby", None).join(owner)
    nodes = ", ".join(node.must("id").one()["id"][:16] for node in (owner, standby))
    for db.node in (owner, standby):
        db.capture(nodes=nodes)
    for change in ("", "insert into t values (3)"):
        db.sql(change)
        db.mirrors(checks, "the standby has the rows")
    owner.kill()
    db.sql("delete from t where id = 1")
    db.mirrors(checks, "the standby takes over")
    checks.that("resync" not in db.log(), "it continues from the same slot", db.log())


CASES = [server_failures, blocked_snapshots, pgbench, large_transaction, slots, back_pressure,
         schema_changes, types, shapes, toast_and_deferrable_keys, refused_rows, encoding,
         changes_without_rows, refreshes, interrupted_refresh, excluded_tables,
         refusals, least_privilege, many_tables, *([takeover] if SOAK else [])]
