# SPDX-License-Identifier: Apache-2.0
"""Runs the commands of pipeline.md, apart from ports and the installation.
At the script's marker it kills each process once more under load. It then compares the nodes with
PostgreSQL's own tables, and the topic and the webhook with the edge nodes' histories."""

import concurrent.futures
import contextlib
import itertools
import os
import random
import re
import time
from pathlib import Path

from harness import MESHNODE, ROOT, SEED, SOAK, Node, Place, clients, free_port, tail, wait
from kill_suite import difference, history
from servers import Postgres

from guide_shell import COMMAND, STEP, Shell  # isort: skip (harness has put it on the path)

PORT = re.compile(r"\b(5432|9092|7201|8201|972\d)\b")
TABLES = {"pgbench_accounts": "aid", "pgbench_tellers": "tid", "pgbench_branches": "bid"}
EDGES = ("berlin", "lima")
CONNECTORS = ("ledger", "stream", "notify")
PAY = ("touch busy; ((n += 100000)); while pay $n $((n++)); [ -e busy ]; do sleep 0.1; done "
       ">/dev/null 2>&1 & payer=$!")
PAUSE = "rm busy; wait $payer"


def more_kills(shell, hub, postgres, guide, meanwhile):
    chance = random.Random(SEED)
    again = {word: next(line for line, _ in COMMAND.findall(guide) if line.startswith(word))
             for word in ("pgbench -n", "python3 receiver.py")}
    victims = ["hub", *EDGES, *CONNECTORS, "postgres", "receiver"] * (4 if SOAK else 1)
    chance.shuffle(victims)
    shell.expect(PAY)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        other = pool.submit(meanwhile)
        for victim in victims:
            before = hub.values("pgbench_branches", "bank")
            assert wait(lambda old=before: hub.values("pgbench_branches", "bank") != old), (
                hub.connector("ledger"))
            time.sleep(chance.random() / 2)
            if victim == "postgres":
                postgres.restart()
                shell.expect(f"wait $load; {again['pgbench -n']}")
            elif victim == "receiver":
                shell.expect(f"kill -9 $receiver; wait $receiver; {again['python3 receiver.py']}")
            elif victim in CONNECTORS:
                assert wait(lambda name=victim: hub.kill_driver(name)), hub.connector(victim)
            elif victim in EDGES:  # A node cannot start while a command has its store open.
                shell.expect(f"kill -9 ${{pid[{victim}]}}; {PAUSE}; crash {victim}")
                shell.expect(PAY)
            else:
                shell.expect(f"crash {victim}")
        other.result()
    shell.expect(PAUSE)


def check_tables(checks, postgres, edge):
    name = os.path.basename(edge.folder)
    for table, key in TABLES.items():
        wanted = {str(row.pop(key)): row for row in postgres.rows(f"table {table}", "bank")}
        checks.that(wait(lambda table=table, rows=wanted: rows == edge.values(table, "bank"), 2),
                    f"{name} has {table}")
    # The only branch takes part in every transaction, and pgbench logs the amounts.
    balances = [line["value"]["bbalance"] for line in history(edge, "pgbench_branches", "bank")]
    amounts = [after - before for before, after in itertools.pairwise(balances)]
    logged = [row["delta"] for row in
              postgres.rows("select delta from pgbench_history order by mtime", "bank")]
    in_snapshot = len(logged) - len(amounts)
    checks.that(amounts and logged[in_snapshot:] == amounts and
                sum(logged[:in_snapshot]) == balances[0],
                f"{name} has each transaction after the snapshot once, in order",
                difference(amounts, logged[in_snapshot:]))
    print(f"{name}: {in_snapshot} transactions in the snapshot, {len(amounts)} after it")


def check_payments(checks, edges, receivers):
    from cloudevents.http import from_json
    wanted = {(line["version"] + "-0", line["key"], line["value"]["amount"])
              for edge in edges for line in history(edge, "payments", "bank")}
    checks.that(len(wanted) > 60, "the edge nodes wrote during the further kills")
    for name, read in receivers.items():
        def got(read=read):
            return [(event["id"], event.data["key"], event.data["current"]["value"]["amount"])
                    for event in map(from_json, read())]
        wait(lambda: wanted <= set(got()), 0.5)
        checks.equal(difference(set(got()), wanted), "", f"{name} has each payment under one id")
        print(f"{name}: {len(wanted)} payments, {len(got())} deliveries")


def run(checks, kafka, meanwhile):
    guide = Path(ROOT, "tests/connect/pipeline.md").read_text()
    with Place("pipeline") as place:
        postgres = Postgres(place).start()
        ports = {**{port: free_port() for port in set(PORT.findall(guide))},
                 "5432": postgres.port, "9092": kafka.port}
        guide = PORT.sub(lambda found: str(ports[found[0]]), guide)
        kafka.topic("payments", 2)
        hub, *edges = (Node(place, name) for name in ("hub", *EDGES))
        for node in (hub, *edges):
            node.folder = place.path(f"pipeline/{os.path.basename(node.folder)}")
            os.symlink(node.folder + ".log", node.log)  # The place looks for sanitizer reports.
        programs = f"{os.path.dirname(MESHNODE)}:{clients()}:{postgres.bin}"
        with contextlib.closing(Shell(place, programs)) as shell:
            try:
                for mark, block in STEP.findall(guide):
                    if mark == "after more kills":
                        more_kills(shell, hub, postgres, guide, meanwhile)
                    elif mark == "after the comparison":
                        for edge in edges:
                            check_tables(checks, postgres, edge)
                        events = Path(place.path("pipeline/events.jsonl"))
                        check_payments(checks, edges, {
                            "Kafka": lambda: [one["payload"] for one in kafka.messages("payments")],
                            "the webhook": lambda path=events: path.read_text().split("\n")[:-1]})
                        checks.equal([hub.dead_letters(name) for name in CONNECTORS], [[]] * 3,
                                     "there is no dead letter")
                    for line, expected in COMMAND.findall(block):
                        shell.expect(line, expected, mark)
                        checks.passed += 1
            except Exception:
                for log in Path(place.folder).glob("pipeline/*.log"):
                    print(f"{log.name}:\n{tail(log)}")
                raise
