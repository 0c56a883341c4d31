# SPDX-License-Identifier: Apache-2.0
"""The PostgreSQL sink shares a pooler, has one owner, deletes only what is gone, and reaches every
state that its tables' constraints allow."""

import json
import os
import random
import shutil
import signal

from harness import SEED, SOAK, Place, concurrently, main, section
from postgres_kit import Database
from postgres_sink_cases import SHAPE, VERSION, batch, create, put, row, table, write
from servers import PgBouncer, Postgres


def column(name, kind="text"):
    return f"{name} {kind} generated always as ((value->>'{name}')::{kind}) stored"


def gone(key, collection="t"):
    return {"op": "del", "collection": collection, "key": key, "current": None}


def deliver(db, *events, **settings):
    done = db.once(**batch(*events), **settings)
    if done.returncode != 0:
        raise AssertionError(done.stderr)


def has(checks, db, wanted, what, name="t"):
    db.expect(checks, lambda: table(db, name), wanted, what)


def says(checks, db, node, words):
    db.expect(checks, lambda: words in (node.connector("pg").get("error") or ""), True, words)


def safety_pooler(checks, server):
    db = Database(server, "safe_pooler", """
        create role pooled login password 'secret'; grant create on schema public to pooled""")
    certificate, key = server.settings["ssl_cert_file"], server.settings["ssl_key_file"]
    pooler = PgBouncer(server, {"pooled": "secret"}, default_pool_size=1, auth_type="scram-sha-256",
                       client_tls_sslmode="require", client_tls_cert_file=certificate,
                       client_tls_key_file=key, server_tls_sslmode="require").start()
    login = f"user=pooled sslmode=verify-full sslrootcert={certificate} password="
    for port in (server.port, pooler.port):
        db.login("pooled", f"port={port} {login}wrong")
        db.refuses(checks, 1, "authentication failed", **batch())
        db.login("pooled", f"port={port} {login}secret")
        deliver(db, row(str(port)))
    checks.equal(len(table(db, "t")), 2, "TLS and a password, directly and through the pooler")

    def session():
        return pooler.sql("select name, setting from pg_settings; table pg_prepared_statements;"
                          "select pg_my_temp_schema(), count(*) from pg_locks where pid = "
                          "pg_backend_pid() and locktype = 'advisory'", f"{db.name} {login}secret")
    before = session()
    db.node = node = server.place.node(db.name)
    create(node, "a", "b")
    node.configure(*(section("sink", name, driver="postgres", conninfo_file=db.conninfo,
                             collections=name) for name in "ab")).start()
    for i in range(3):
        write(node, *(put(str(i), name, name) for name in "ab"))
    for name in "ab":
        has(checks, db, dict.fromkeys("012", name), "two sinks share one session", name)
    checks.equal(session(), before, "the session is unchanged for other clients")


def safety_timeouts(checks, server):
    db = Database(server, "safe_timeouts", f"""create table t ({SHAPE});
        create function slow() returns trigger language plpgsql as
            'begin perform pg_sleep(2.2); return new; end';
        create trigger slow before insert on t for each row execute function slow()""")
    db.login("postgres", "options='-cstatement_timeout=2s -clock_timeout=1 -cidle_in_transaction_"
             "session_timeout=1 -cstandard_conforming_strings=off'")
    deliver(db, row("\\'"))
    checks.equal(table(db, "t"), {"\\'": 1}, "strict timeouts")


def safety_exchanges(checks, server):
    """Each schema needs another way to exchange values. One row stays invalid throughout."""
    db = Database(server, "safe_exchanges")
    tight = "not null unique check (n between 0 and 9)"
    for name, (rule, action, own) in {
            "blank": ("unique", "cascade", "cascade"),
            "stand_in": ("not null unique", "restrict", "set null"),
            "deferred": ("not null unique deferrable initially deferred", "cascade", "cascade"),
            "exclusion": ("not null, exclude (n with =)", "restrict", "restrict"),
            "move": (tight, "no action", "no action"),
            "cascade": (tight, "cascade", None), "restrict": (tight, "restrict", None),
            "impossible": (tight, "cascade", "cascade")}.items():
        db.sql(f"""create schema "{name}"; set search_path = "{name}";
            create table t ({SHAPE}, id int generated always as identity,
                {column('n', 'int')} {rule});
            create table c ({SHAPE}, id serial, {column('t')} references t on delete {action});
            create table own (t text {f'references t on delete {own}' if own else ''})""")
        first = {key: {"n": n} for n, key in enumerate("abcd")}
        deliver(db, row("x", {"t": "a"}, "c"), *map(row, first, first.values()), schema=name)
        rest = f'set search_path = "{name}"; select key, id from t order by 1; table c; table own'
        before = db.sql(f"insert into \"{name}\".own values ('b'); {rest}")
        bad = [row("0", {"n": 3}), row("1", {"n": 1})]
        deliver(db, row("a", {"n": 1}), row("y", {"t": "none"}, "c"), *bad, schema=name)
        deliver(db, row("b", {"n": 2}), row("c", {"n": 0}), row("z", {"n": "?"}), schema=name)
        checks.equal(table(db, f'"{name}".t'), first if name == "impossible" else
                     {key: {"n": n} for n, key in enumerate("cabd")}, f"{name}: the values")
        checks.equal(db.sql(rest), before, f"{name}: all else is unchanged")


def safety_random_states(checks, server):
    """Moves between valid states, with the events in any order and split between drivers."""
    db = Database(server, "safe_random")
    chance = random.Random(SEED)
    for i, action in enumerate(("no action", "cascade", "restrict")):
        db.sql(f"create schema s{i}; set search_path = s{i};" + "".join(
            f"create table {name} ({SHAPE}, {column('n', 'int')} not null unique check (n < 9),"
            f"{column('other')} not null, {column('up', 'int')} references {name} (n) "
            f"on delete {action});" for name in "tu") + "".join(
            f"alter table {a} add foreign key (other) references {b} on delete {action};"
            for a, b in ("tu", "ut")))
        for turn in range(60 if SOAK else 3):
            keys = {name: chance.sample("abcdefgh", 6) for name in "tu"}
            wanted = {}
            for name, other in ("tu", "ut"):
                numbers = chance.sample(range(9), 6)
                wanted[name] = {key: {"n": n, "other": chance.choice(keys[other]),
                                      "up": chance.choice([None, chance.choice(numbers)])}
                                for key, n in zip(keys[name], numbers, strict=True)}
            events = [row(key, wanted[name][key], name) if key in keys[name] else gone(key, name)
                      for name in "tu" for key in "abcdefgh"]
            events.append(row("orphan", {"n": chance.randrange(9), "other": "none"}))
            chance.shuffle(events)
            cut = chance.randrange(1, len(events))
            for part in (events[:cut], events[cut:]):
                deliver(db, *part, schema=f"s{i}")
            checks.equal({name: table(db, f"s{i}.{name}") for name in "tu"}, wanted,
                         f"on delete {action}, seed {SEED}, turn {turn}")


def safety_chains(checks, server):
    """Long chains of rows that cannot be written do not hold back an exchange."""
    db = Database(server, "safe_chains", f"""create table t ({SHAPE}, {column('n', 'int')} unique,
        {column('up')} references t)""")
    first = {"a": {"n": -1}, "b": {"n": -2}, **{f"n{i}": {"n": i} for i in range(101)},
             **{f"d{i}": {"up": f"d{max(i - 1, 0)}"} for i in range(101)}}
    deliver(db, *map(row, first, first.values()))
    deliver(db, row("a", first["b"]), row("b", first["a"]), *(one for i in range(100) for one in (
        row(f"n{i}", {"n": i + 1}), gone(f"d{i}"), row(f"o{i}", {"up": f"o{i + 1}"}))))
    checks.equal(table(db, "t"), {**first, "a": first["b"], "b": first["a"]}, "only the exchange")


def safety_held_rows(checks, server):
    db = Database(server, "safe_held", f"""create table t ({SHAPE});
        create table c ({SHAPE}, {column('t')} references t on delete cascade)""")
    db.node = node = server.place.node(db.name)
    create(node, "c", "t")
    count = 1500  # With the padding, the children take several batches.
    write(node, put("orphan", {"t": "late"}, "c"), *(op for i in map(str, range(count)) for op in (
        put(i, {"t": i, "pad": "x" * 1500}, "c"), put(i, 1))))
    db.run("sink")

    def state():
        return (db.sql("select count(*) from c"), db.sql("select count(*) from t"),
                [(letter["collection"], letter["key"]) for letter in node.dead_letters("pg")])
    db.expect(checks, state, ("1500", "1500", [("c", "orphan")]), "children come first")
    node.restart()
    write(node, put("late", 1), {"op": "del", "collection": "t", "key": "7"})
    db.expect(checks, state, ("1501", "1501", [("t", "7")]), "no cascade removes a live row")
    node.must("del", "s", "c", "7")
    db.expect(checks, state, ("1500", "1500", []), "the letters disappear")


def safety_sweeps(checks, server):
    db = Database(server, "safe_sweeps", f"""
        create table t ({SHAPE} check (value <> '13')); create table heir () inherits (t);
        create function skip() returns trigger language plpgsql as 'begin return null; end';
        create trigger skip before update on t for each row when (old.value = new.value)
            execute function skip()""")
    deliver(db, *map(row, ("refused", "large", "same", "stale")))
    deliver(db, row("k"), table_prefix="old_")
    db.sql("insert into heir values ('heir'); insert into t values ('b64:!')")
    reset = {"op": "snapshot", "version": "r"}
    deliver(db, row("refused", 13, **reset), row("same", **reset),
            {**reset, "collection": "t", "key": "large", "too_large": True})
    end = {**reset, "op": "reset.end", "keys": True, "collections": ["t"], "all": True}
    for settings, more in (({}, ["b64:!"]), ({"other_rows": "keep"}, ["b64:!"]),
                           ({"other_rows": "delete"}, [])):
        deliver(db, end, **settings)
        checks.equal(sorted(table(db, "t")), [*more, "heir", "large", "refused", "same"],
                     f"a reset with {settings}")
    checks.equal(table(db, "old_t"), {"k": 1}, "the tables of another prefix stay")


def safety_one_table(checks, server):
    db = Database(server, "safe_table", "create table theirs (id int)")
    db.node = node = server.place.node(db.name)
    create(node, "t", "u", "theirs")
    write(node, put("k", 1), put("k", 1, "theirs"))
    db.run("sink")
    has(checks, db, {"k": 1}, "a foreign table stops no other")
    db.reports(checks, "is not a table of")
    db.sql("drop table theirs")
    has(checks, db, {"k": 1}, "its rows follow", "theirs")
    with db.transaction("truncate u"):
        write(node, put("k", 2, "u"))
        write(node, put("k", 2))
        has(checks, db, {"k": 2}, "a locked table stops no other")
        db.reports(checks, "holds a lock")
    has(checks, db, {"k": 2}, "its rows follow", "u")
    db.sql("comment on table u is 'meshsync sink other'")
    write(node, put("k", 3, "u"))
    db.reports(checks, "is not this sink's")
    checks.equal(table(db, "u"), {"k": 2}, "a table is handed to another sink")


def two_nodes(checks, server, name):
    db = Database(server, name)
    db.node = first = server.place.node(name)
    create(first, "t")
    write(first, put("a", 1))
    second = server.place.node(name + "2", None).join(first.start()).start()
    db.expect(checks, lambda: second.values("t"), {"a": 1}, "the second node has joined")
    return db, first, second, section("sink", "pg", driver="postgres", conninfo_file=db.conninfo)


def safety_owner(checks, server):
    db, first, second, sink = two_nodes(checks, server, "safe_owner")
    second.stop()
    write(first, put("a", 2), put("b", 2))
    first.configure(sink).must("reload")
    has(checks, db, {"a": 2, "b": 2}, "the first node writes")
    first.stop()
    second.configure(sink).start()
    says(checks, db, second, "is behind the rows")
    checks.equal(table(db, "t"), {"a": 2, "b": 2}, "a node that is behind changes nothing")
    write(first.configure().start(), put("c", 3))
    has(checks, db, {"a": 2, "b": 2, "c": 3}, "the hand-over completes after a sync")
    first.configure(sink).must("reload")
    says(checks, db, first, "owns the tables")
    frozen = second.connector("pg")["pid"]
    os.kill(frozen, signal.SIGSTOP)
    write(second, put("a", 4))
    has(checks, db, {"a": 4, "b": 2, "c": 3}, "a frozen owner loses the lease")
    os.kill(frozen, signal.SIGCONT)
    says(checks, db, second, "owns the tables")


def renamed(checks, server, name, running):
    """The tables go to a sink of another name, on a node that is behind."""
    db, first, second, sink = two_nodes(checks, server, name)
    second.stop()
    write(first, put("a", 2), put("b", 2))
    first.configure(sink.replace("sink pg", "sink old")).must("reload")
    has(checks, db, {"a": 2, "b": 2}, "the first sink writes")
    first.stop()
    db.node = second.configure(sink)
    if running:
        create(second, "u")
        says(checks, db, second.start(), "is not this sink's")
    comment = db.sql("select obj_description('t'::regclass)").replace("sink old", "sink pg")
    db.sql(f"comment on table t is '{comment}'")
    says(checks, db, second if running else second.start(), "an earlier sink wrote")
    checks.equal(table(db, "t"), {"a": 2, "b": 2}, "a node that is behind changes nothing")
    first.must("del", "s", "t", "a")
    first.configure().start(peers=[second.listen])
    has(checks, db, {"b": 2}, "it continues after a sync")


def safety_renamed(checks, server):
    renamed(checks, server, "safe_renamed", False)


def safety_renamed_while_running(checks, server):
    renamed(checks, server, "safe_given", True)


def safety_interrupted_resync(checks, server):
    """The rows of the resync's first part have another node's version when it continues."""
    db, first, second, sink = two_nodes(checks, server, "safe_interrupted")
    db.sql(f"""create table t ({SHAPE}); create table gate (); insert into gate default values;
        create function gate() returns trigger language plpgsql as $$begin
            if exists (table gate) then raise disk_full using message = 'closed'; end if;
            return new; end$$;
        create trigger gate before insert on t for each row when (new.key = 'z')
            execute function gate()""")
    write(first, put("z", 1), *(put(f"k{i}", "x" * 30000) for i in range(100)))
    first.configure(sink).must("reload")
    db.reports(checks, "closed")
    first.stop()
    first.configure().start()
    begun = db.sql("delete from gate; select version from t where key = 'a'")
    checks.that(begun.startswith("reset-"), "a part of the resync is written", begun)
    second.configure(sink).must("reload")
    db.expect(checks, lambda: db.sql("select count(*) from t"), "102", "the other node's resync")
    second.stop()
    second.configure().start(peers=[first.listen])
    db.sql(f"insert into t values ('stale', '0', '{VERSION}')")
    first.configure(sink).must("reload")
    db.expect(checks, lambda: db.sql("select count(*) from t where key = 'stale'"), "0", "a sweep")
    checks.equal(db.sql("select count(*) from t"), "102", "no live row is deleted")
    checks.that("changed during a resync" in db.log(), "the resync began again", db.log())


def safety_failover(checks, server):
    db, first, second, sink = two_nodes(checks, server, "safe_failover")
    second.stop()
    write(first, put("b", 2))
    first.configure(sink).must("reload")
    has(checks, db, {"a": 1, "b": 2}, "only the owner has a row")
    first.stop()
    db.sql(f"insert into t values ('stale', '0', '{VERSION}')")
    third = server.place.node("safe_failover3", None).join(second).start()
    ids = ", ".join(node.run("id").out.split()[0] for node in (second, first))
    write(second.configure(f"{sink}nodes = {ids}\n").start(), put("c", 3))
    says(checks, db, second, "has not finished its resync")
    has(checks, db, {"a": 1, "b": 2, "c": 3, "stale": 0}, "the successor deletes nothing")
    third.stop()
    first.configure().start(peers=[second.listen])
    has(checks, db, {"a": 1, "b": 2, "c": 3}, "it resyncs once it has the owner's changes")


def safety_crashed_owner(checks, server):
    db, first, second, sink = two_nodes(checks, server, "safe_crash")
    ids = ", ".join(node.run("id").out.split()[0] for node in (first, second))
    for node in (first, second):
        node.configure(f"{sink}nodes = {ids}\n").must("reload")
    has(checks, db, {"a": 1}, "the owner writes")
    first.kill()
    write(second, put("b", 2))
    has(checks, db, {"a": 1, "b": 2}, "the standby takes over")


def safety_old_copy(checks, server):
    """A node cannot tell by itself that an old copy of its folder was put back."""
    db = Database(server, "safe_copy")
    node = db.run("sink")
    create(node, "t")
    node.stop()
    shutil.copytree(node.folder, node.folder + ".old")
    write(node.start(), put("new", 1))
    has(checks, db, {"new": 1}, "a row after the copy")
    node.stop()
    shutil.rmtree(node.folder)
    os.rename(node.folder + ".old", node.folder)
    node.start().must("connector", "resync", "pg")
    db.reports(checks, "is behind the rows")
    checks.equal(table(db, "t"), {"new": 1}, "the resync waits")
    ledger = db.sql("select relid::regclass from pg_stat_user_tables where relname ~ 'meshsync~'")
    db.sql(f"delete from {ledger} where kind = 'node'")
    has(checks, db, {}, "until an operator gives the changes up")


def safety_earlier_tables(checks, server):
    """The tables and the least rights that release 0.3 needed."""
    db, first, second, sink = two_nodes(checks, server, "safe_earlier")
    space = first.must("space", "list").one()["id"]
    db.sql(f"""create table t ({SHAPE}, unique (value));
        insert into t values ('a', '0', 'reset-{0:016}');
        comment on table t is 'meshsync sink pg of space {space[:16]}';
        create role modest login; grant select, insert, update, delete on t to modest""")
    db.login("modest")
    first.configure(sink).must("reload")
    has(checks, db, {"a": 1}, "a role without CREATE")
    second.configure(sink).must("reload")
    says(checks, db, second, "owns the tables")
    second.stop()
    write(first, put("b", 1))
    db.expect(checks, lambda: len(first.dead_letters("pg")), 1, "a row is held")
    first.stop()
    write(first.start(), put("a", 2))
    has(checks, db, {"a": 2, "b": 1}, "the loss of a temporary ledger loses no row")


def resynced(checks, db, node):
    before = db.sql("select version from t where key = 'a'")
    node.must("connector", "resync", "pg")
    db.expect(checks, lambda: db.sql("select version from t where key = 'a'") != before
              and node.connector("pg")["lag_ms"] == 0, True, "the resync ends")


def safety_unproven_rows(checks, server):
    """No ledger says what the first node wrote, and its resync leaves no version in the rows."""
    db, first, second, sink = two_nodes(checks, server, "safe_unproven")
    space = first.must("space", "list").one()["id"]
    db.sql(f"""create table t ({SHAPE}); create role humble login; grant all on t to humble;
        comment on table t is 'meshsync sink pg of space {space[:16]}'""")
    db.login("humble")
    late = server.place.node("safe_unproven3", None).join(second).start()
    db.expect(checks, lambda: late.values("t"), {"a": 1}, "the third node has joined")
    late.stop()
    second.stop()
    write(first, put("live", 1))
    first.configure(sink).must("reload")
    wanted = {"a": 1, "live": 1}
    has(checks, db, wanted, "the first node writes")
    first.stop()
    db.node = second.configure(sink).start()
    write(second, put("copied", 1))
    resynced(checks, db, second)
    assert "live" in table(db, "t"), "a node that is behind deleted a live row"
    db.warns(checks, "1 in all")
    write(second, put("streamed", 1))
    has(checks, db, {**wanted, "copied": 1, "streamed": 1}, "the sink continues")
    second.stop()
    late.configure(sink).start()
    says(checks, db, late, "an earlier sink wrote")
    late.stop()
    second.start()
    db.sql("create table saved as table t")
    write(second, *({"op": "del", "collection": "t", "key": key} for key in ("copied", "streamed")))
    has(checks, db, wanted, "deletes arrive")
    db.sql("insert into t table saved on conflict do nothing; grant all on schema public to humble")
    late.configure().start(peers=[second.listen])
    resynced(checks, db, second)
    has(checks, db, wanted, "with a new ledger and a stale peer, only proven rows are deleted")
    second.configure(sink + "unproven_rows = delete\n").must("reload")
    resynced(checks, db, second)
    has(checks, db, {"a": 1}, "the remedy")
    db.warns(checks, "in all", False)


def safety_changes_during_resync(checks, server):
    db = Database(server, "safe_during", f"""create table big ({SHAPE}); create table gate (k text);
        create function gate() returns trigger language plpgsql as $$begin
            if new.key in (table gate) then raise disk_full using message = 'closed'; end if;
            return new; end$$;
        create trigger gate before insert on big for each row execute function gate()""")
    node = db.run("sink")
    create(node, "big", "t")
    write(node, put("old", 1), *(put(f"{i:02}", "x" * 30000, "big") for i in range(60)))
    has(checks, db, {"old": 1}, "the first copy")
    db.sql("insert into gate values ('00'), ('59');"
           f"insert into big values ('stale', '0', '{VERSION}')")
    node.must("connector", "resync", "pg")
    db.reports(checks, "closed")
    write(node, put("new", 1), {"op": "del", "collection": "t", "key": "old"})
    node.stop()
    db.sql("delete from gate where k = '00'")
    node.start()
    has(checks, db, {"new": 1}, "changes overtake the resync of another table")
    db.sql("delete from gate")
    db.expect(checks, lambda: db.sql("select count(*) from big"), "60", "the resync ends")
    write(node, put("later", 1))
    has(checks, db, {"new": 1, "later": 1}, "it keeps these changes")
    node.stop()
    db.sql("drop table t")
    write(node.start(), put("last", 1))
    has(checks, db, {"new": 1, "later": 1, "last": 1}, "a table that was dropped during a stop")


def safety_restored_database(checks, server):
    db = Database(server, "safe_restored")
    node = db.run("sink")
    create(node, "t")
    write(node, put("a", 1))
    has(checks, db, {"a": 1}, "the first copy")
    ledger = db.sql("select relid::regclass from pg_stat_user_tables where relname ~ 'meshsync~'")
    db.sql(f"create table t0 as table t; create table ledger0 as table {ledger}")
    restore = (f"begin; truncate {ledger}, t; insert into t table t0;"
               f"insert into {ledger} table ledger0; commit")
    write(node.restart(), put("b", 1))
    has(checks, db, {"a": 1, "b": 1}, "a row after the backup")
    checks.that("has lost rows" not in db.log(), "a restart needs no resync", db.log())
    for change in (restore, f"drop table t, {ledger}"):
        node.stop()
        db.sql(change)
        node.start()
        has(checks, db, {"a": 1, "b": 1}, f"during a stop: {change}")
    db.sql(restore)
    has(checks, db, {"a": 1, "b": 1}, "a restore that ends no connection")


def safety_truncated(checks, server):
    db = Database(server, "safe_truncated", f"""create table u ({SHAPE}) partition by list (key);
        create table u0 partition of u default""")
    node = db.run("sink")
    create(node, "t", "u")
    write(node, put("a", 1), put("a", 1, "u"))
    has(checks, db, {"a": 1}, "the first copy")
    db.sql("create table u1 partition of u for values in ('b'); vacuum analyze t; reindex table t")
    write(node.restart(), put("a", 2))
    has(checks, db, {"a": 2}, "a write after maintenance")
    checks.that("was truncated" not in db.log(), "that needs no resync", db.log())
    db.sql("truncate t")
    has(checks, db, {"a": 2}, "an idle sink refills a table")
    node.stop()
    db.sql("truncate u0")
    node.start()
    has(checks, db, {"a": 1}, "and a partition that was truncated during a stop", "u")


def safety_changed_columns(checks, server):
    db = Database(server, "safe_columns")
    node = db.run("sink")
    node.must("collection", "s", "t", "--columns", "a:i8,b:i8")
    write(node, put("old", {"a": 1, "b": 2}))
    has(checks, db, {"old": {"a": 1, "b": 2}}, "the first copy")
    node.must("collection", "s", "t", "--rename-column", "a=z")
    has(checks, db, {"old": {"z": 1, "b": 2}}, "earlier rows follow a rename")
    node.configure(section("sink", "all", driver="postgres", conninfo_file=db.conninfo, space=None,
                           spaces="s*", table_prefix="all_")).must("reload")
    has(checks, db, {"s/old": {"z": 1, "b": 2}}, "a sink of many spaces", "all_t")
    node.must("collection", "s", "t", "--drop-column", "b")
    has(checks, db, {"s/old": {"z": 1}}, "follows a drop", "all_t")
    node.configure(section("sink", "now", driver="postgres", conninfo_file=db.conninfo,
                           start="now", table_prefix="now_")).must("reload")
    node.must("collection", "s", "t", "--rename-column", "z=y")
    checks.that("was renamed" in node.wait_state("now", "failed")["error"], "start = now cannot")
    node.must("connector", "restart", "now")
    write(node, put("new", {"y": 3}))
    has(checks, db, {"new": {"y": 3}}, "but continues after a restart", "now_t")


def safety_check(checks, server):
    db = Database(server, "safe_check", "create table theirs (id int); create role idle login")
    node = db.run("sink")
    create(node, "t")
    write(node, put("k", 1))
    has(checks, db, {"k": 1}, "the sink runs")

    def findings(code):
        answer = node.json("connector", "check", "pg", "--config", node.config)
        checks.that((answer.code != 0) == code, "the exit status of the check", answer)
        return {(one["finding"], one["subject"].replace('"', "")): one.get("remedy")
                for one in answer.one()["findings"]}
    found = findings(False)
    checks.that({("overwrite", "public.t"), ("warning", "fsync")} <= set(found)
                and ("warning", "owner") not in found, "a running sink", found)
    node.stop()
    create(node, "theirs", "fresh")
    found = findings(True)
    checks.that({("problem", "public.theirs"), ("note", "public.fresh")} <= set(found),
                "tables", found)
    checks.equal(db.sql("select to_regclass('fresh')"), "", "the check creates nothing")
    db.login("idle", "options=-cdefault_transaction_read_only=on")
    remedies = json.dumps(list(findings(True).values()))
    for words in ("GRANT DELETE ON", "GRANT CREATE ON SCHEMA", "read_only = off"):
        checks.that(words in remedies, words, remedies)


CASES = [safety_owner, safety_failover, safety_one_table, safety_held_rows, safety_earlier_tables,
         safety_pooler, safety_timeouts, safety_exchanges, safety_random_states, safety_sweeps,
         safety_check, safety_old_copy, safety_chains, safety_renamed, safety_unproven_rows,
         safety_changes_during_resync, safety_restored_database, safety_truncated,
         safety_renamed_while_running, safety_interrupted_resync, safety_changed_columns,
         *[safety_crashed_owner] * SOAK]


def test(checks):
    os.environ["PGSSLMODE"] = "disable"
    with Place("postgres-sink") as place:
        certificate, key = place.certificate("server")
        server = Postgres(place, "hostssl all pooled 127.0.0.1/32 scram-sha-256\n"
                          "host all pooled 127.0.0.1/32 reject", ssl="on", autovacuum="off",
                          ssl_cert_file=certificate, ssl_key_file=key)
        server.own(key)
        concurrently(checks, CASES, server.start(), workers=6)


if __name__ == "__main__":
    main(test)
