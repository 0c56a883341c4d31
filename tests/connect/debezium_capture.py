# SPDX-License-Identifier: Apache-2.0
"""Captures changes of PostgreSQL with the real Debezium. As a program, it writes the recording that
test_formats.py replays."""

import gzip
import json
import subprocess
from pathlib import Path

from harness import ROOT, Place, jars, tail, wait
from servers import Postgres

RECORDING = Path(ROOT, "tests/vectors/debezium.json.gz")
ENGINE = """
import io.debezium.engine.*;
class Capture {
    public static void main(String[] words) {
        var settings = new java.util.Properties();
        for (var word : words) settings.put(word.split("=")[0], word.split("=")[1]);
        DebeziumEngine.create(io.debezium.engine.format.Json.class).using(settings)
            .using((good, text, error) -> { error.printStackTrace(); System.exit(1); })
            .notifying(event -> System.out.println(event.key() + "\\t" + event.value()))
            .build().run();
    }
}"""
LARGE = {"note": ("text", "repeat('é', 3000)"), "photo": ("bytea", "repeat('~?>', 999)::bytea"),
         "doc": ("jsonb", "jsonb_build_object('a', repeat('x', 3000))"),
         "tags": ("hstore", "hstore('a', repeat('x', 3000))"),
         "words": ("text[]", "array_fill('w'::text, '{900}')"),
         "counts": ("int8[]", "array_fill(7::int8, '{900}')"),
         "ids": ("uuid[]", "array_fill(md5('')::uuid, '{300}')")}
TABLE = f"""
create extension hstore;
create table t (region text, id int8, price numeric(30,4), free numeric, day date, at timestamp,
    clock time, ratio float8, primary key (region, id));
{"".join(f"alter table t add {name} {kind}, alter {name} set storage external;"
         for name, (kind, _) in LARGE.items())}
insert into t values ('truncated', 1), ('eu', 1);"""
CHANGES = f"""
insert into t values ('truncated', 2);
truncate t;
insert into t values
    ('eu', 1, -12345678901234567890123456.7891, 0.000000000000000000001, '0001-01-01',
     '1969-12-31 23:59:59.999999', '23:59:59.000001', 0.1),
    ('a/b', 9007199254740993, 0, -256, '9999-12-31', '2024-02-29 12:00', '00:00', 'NaN'),
    ('far', 1, null, 1e40, 'infinity', '-infinity', '24:00', '-Infinity'),
    ('far', 2, null, null, '-infinity', 'infinity', null, null);
insert into t (region, id, {",".join(LARGE)})
    select 'large', i, {",".join(value for _, value in LARGE.values())}
    from generate_series(1, 3) i;
update t set price = 1.28 where region = 'large';
update t set id = 20 where region = 'large' and id = 2;
delete from t where id = 3;
insert into t values ('end', 0);"""


# The settings that the guide recommends for JSON without schemas.
TEXT_RECORDING = RECORDING.with_name("debezium-text.json.gz")
TEXT_SETTINGS = ("decimal.handling.mode=string", "time.precision.mode=isostring")
TEXT_TABLE = """
create table t (region text, day date, clock time, price numeric(30,4), due date, at timestamp,
    zoned timestamptz, opens time(3), days date[], clocks time[], ats timestamp[], photo bytea,
    doc jsonb, note text, primary key (region, day, clock));
alter table t alter note set storage external;
insert into t values ('eu', '2023-11-14', '10:15:30.123', -12345678901234567890123456.7891,
    '0001-01-01', '1969-12-31 23:59:59.999999', '2024-02-29 12:00+05:30', '00:00', '{2024-02-29}',
    '{23:59:59.000001}', '{2024-02-29 12:00}', '\\xfbfffe01', '{"a": [1]}', '2023-11-14Z');"""
TEXT_CHANGES = """
insert into t select name, day, clock, price, due, at, zoned, opens, days, clocks, ats, photo, doc,
    repeat(note, 300) from t, unnest('{same,moved,deleted}'::text[]) name;
update t set day = '9999-12-31', due = '1969-12-31', opens = '09:30' where region = 'moved';
delete from t where region = 'deleted';
insert into t values ('end', '2000-01-01', '00:00');"""


def capture(place, table=TABLE, changes=CHANGES, settings=()):
    """The events as [key, value] with schemas, and the table's final rows as JSON text."""
    libraries = jars("debezium", "<dependencies>" + "".join(
        f"<dependency><groupId>io.debezium</groupId><artifactId>debezium-{name}</artifactId>"
        "<version>3.7.1.Final</version></dependency>"
        for name in ("api", "embedded", "connector-postgres")) + "</dependencies>")
    database = Postgres(place).start()
    database.sql(table)
    events, log = Path(place.path("events")), Path(place.path("debezium.log"))
    with events.open("w") as out, log.open("w") as errors:
        engine = place.adopt(subprocess.Popen([
            "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dfile.encoding=UTF-8",
            "-Dstdout.encoding=UTF-8", "-cp", libraries, place.write("Capture.java", ENGINE),
            *f"""name=shop topic.prefix=shop plugin.name=pgoutput skipped.operations=none
            connector.class=io.debezium.connector.postgresql.PostgresConnector
            offset.storage=org.apache.kafka.connect.storage.MemoryOffsetBackingStore
            database.hostname=127.0.0.1 database.port={database.port} database.user=postgres
            database.dbname=postgres""".split(), *settings], stdout=out, stderr=errors))

    def reach(word):
        def arrived():
            return word in (data := events.read_bytes()) and data.endswith(b"\n")
        if not wait(lambda: engine.poll() is not None or arrived()) or engine.poll() is not None:
            raise RuntimeError(f"Debezium sent no {word}:\n{tail(log)}")

    reach(b'"eu"')
    database.sql(changes)
    reach(b'"end"')
    engine.kill()
    return {"events": [[None if part == "null" else part for part in line.split("\t")]
                       for line in events.read_text("utf-8").splitlines()],
            "rows": database.sql("select json_agg(t) from t")}


if __name__ == "__main__":
    for path, *script in ((RECORDING,), (TEXT_RECORDING, TEXT_TABLE, TEXT_CHANGES, TEXT_SETTINGS)):
        with Place("debezium") as folder:
            path.write_bytes(gzip.compress(json.dumps(capture(folder, *script)).encode(), mtime=0))
