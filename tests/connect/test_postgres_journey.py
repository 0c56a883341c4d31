# SPDX-License-Identifier: Apache-2.0
"""Tables with foreign keys, unique indexes, partitions and embeddings travel from one PostgreSQL
through two nodes and a pooler into another, under load and kills. The target is the guide's."""

import concurrent.futures
import contextlib
import itertools
import random
import re
import threading
import time
from pathlib import Path

from harness import ROOT, SEED, SOAK, Place, main, section, tail, wait
from servers import PgBouncer, VectorPostgres

ROWS = 5000 if SOAK else 300
EMBEDDING = "array[random(), -random() / 1e9, random() * 1e9]::vector"
SOURCE = f"""create extension vector;
    create table images (id bigint primary key, path text not null unique, embedding vector(3));
    create table annotations (id bigint primary key, score numeric(9,6),
        image bigint not null references images on delete cascade) partition by range (id);
    create table annotations_0 partition of annotations for values from (0) to (1000000);
    create sequence ids start {2 * ROWS};
    insert into images select i, 'é"' || i, {EMBEDDING} from generate_series(1, {ROWS}) i;
    insert into annotations select i, random(), i from generate_series(1, {ROWS}) i;
    create procedure churn(base bigint) language plpgsql as $$
    declare a images; b images; fresh bigint := nextval('ids');
    begin
        select * into a from images order by random() limit 1;
        select * into b from images where id <> a.id order by random() limit 1;
        update images set path = '' where id = a.id;
        update images set path = a.path, embedding = {EMBEDDING} where id = b.id;
        if random() < 0.5 then
            update images set path = b.path, embedding = null where id = a.id;
        else
            insert into images values (fresh, b.path, {EMBEDDING});
            update annotations set image = fresh, id = base + nextval('ids')
                where image = a.id and random() < 0.5;
            delete from images where id = a.id;
        end if;
        insert into annotations values (base + fresh, random(), b.id);
    end $$;
    create publication p for table images, annotations with (publish_via_partition_root)"""
CELLS = ("select id, path, embedding from images order by id;"
         "select id, image, score::numeric(30,20) from annotations order by id")


def test(checks):
    chance = random.Random(SEED)
    guide = Path(ROOT, "docs/guides/postgresql.md").read_text().split("## Write to PostgreSQL")[1]
    with Place("journey") as place, concurrent.futures.ThreadPoolExecutor() as pool:
        source, target = VectorPostgres(place).start(), VectorPostgres(place).start()
        pooler = PgBouncer(target).start()
        source.sql(SOURCE)
        target.sql(re.search(r"```sql\n(.*?)```", guide, re.S)[1])
        near = place.node("near").configure(section(
            "source", "pg", driver="postgres", publication="p",
            conninfo_file=place.write("source", source.conninfo()))).start()
        far = place.node("far", None).join(near).configure(section(
            "sink", "out", driver="postgres",
            conninfo_file=place.write("target", pooler.conninfo()))).start()
        done, base, bases = threading.Event(), [0], itertools.count(10**6, 10**6)

        def load():
            while not done.wait(0.3):
                with contextlib.suppress(RuntimeError):  # The server may be down.
                    source.sql(f"call churn({base[0]}); select pg_sleep(0.02);" * 10)

        def partition():
            start = next(bases)
            source.sql(f"create table a{start} (like annotations); alter table annotations attach "
                       f"partition a{start} for values from ({start}) to ({start + 10**6})")
            base[0] = start

        def newest(server):
            return int(server.sql("select coalesce(max(id), 0) from annotations"))

        def states():
            return f"{near.connector('pg')}\n{far.connector('out')}\n{tail(far.log)}"

        steps = [*(one.restart for one in (source, near, far, pooler, target)), partition,
                 lambda: wait(lambda: near.kill_driver("pg")),
                 lambda: wait(lambda: far.kill_driver("out")),
                 lambda: far.must("connector", "resync", "out")] * (6 if SOAK else 1)
        chance.shuffle(steps)
        loading = pool.submit(load)
        try:
            for turn, step in enumerate(steps):
                begin = time.monotonic()
                if turn == 0 or chance.random() < 0.7:  # The other kills hit the recovery.
                    goal = newest(source)
                    assert wait(lambda goal=goal: newest(target) > goal, 0.3), states()
                flowing = time.monotonic()
                step()
                print(f"disruption {turn + 1} of {len(steps)}: waited {flowing - begin:.1f} s, "
                      f"took {time.monotonic() - flowing:.1f} s", flush=True)
        finally:
            done.set()
        loading.result()
        wanted = source.sql(CELLS)
        wait(lambda: target.sql(CELLS) == wanted, 0.3)
        wrong = set(target.sql(CELLS).split("\n")) ^ set(wanted.split("\n"))
        checks.that(not wrong, f"equal cells, seed {SEED}", f"{sorted(wrong)[:9]} {states()}")
        checks.that(wait(lambda: not near.dead_letters("pg") + far.dead_letters("out")
                         and far.connector("out")["lag_ms"] == 0), "nothing is left over", states())
        print(f"{len(steps)} disruptions, {len(wanted.splitlines())} rows")


if __name__ == "__main__":
    main(test)
