# SPDX-License-Identifier: Apache-2.0
"""Adapters of the kill suite for programs, schedules, webhooks, PostgreSQL and Kafka."""

import datetime
import json
import os
import secrets
import sys
from pathlib import Path

from harness import HERE, Server, clients
from kill_suite import Adapter, Flow, history
from servers import Postgres

# A source of the user's own. It follows a file of operations, and its position is the offset.
FOLLOW = """
import json, select, sys
hello = json.loads(sys.stdin.buffer.readline())
if hello.get("check"):
    sys.exit()
print('{"ready":true}', flush=True)
position = hello["position"] or 0
with open(hello["settings"]["path"], "rb") as file:
    while True:
        file.seek(position)
        line = file.readline()
        if line.endswith(b"\\n"):
            position += len(line)
            print(line.decode() + json.dumps({"commit": position}), flush=True)
        elif select.select([0], [], [], 0.01)[0] and not sys.stdin.buffer.read1():
            break
"""
APPEND = """#!/bin/sh
events=$(cat)
case $events in *'"key":"poison"'*) exit 1 ;; esac
printf '\\n%s\\n' "$events" | sed '/./s/$/\\t/' >>"$0.events"
"""


def events_in(path):
    """A complete line ends with a tab. A kill may have cut others short."""
    lines = Path(path).read_bytes().split(b"\n") if os.path.exists(path) else []
    return [json.loads(line) for line in lines if line.endswith(b"\t")]


class Programs(Adapter):
    driver = "exec"
    commit_kills = 8

    def __init__(self, place):
        super().__init__(place)
        self.source = {"driver": place.write("follow", f"#!{sys.executable} -S{FOLLOW}"),
                       "path": place.write("operations", "")}
        self.sink = {"command": place.write("append", APPEND)}
        for name in ("follow", "append"):
            os.chmod(place.path(name), 0o755)

    def publish(self, messages):
        with open(self.source["path"], "a") as file:
            for key, value in messages:
                print(json.dumps({"op": "put", "collection": "inbox", "key": key, "value": value}),
                      file=file)

    def received(self):
        return events_in(self.place.path("append.events"))


class Ticks(Flow):
    """The clock sends by itself, and missed ticks collapse, so only a repeat is a fault."""

    name = "in"
    poisons = 0

    def send(self, values):
        self.since = datetime.datetime.now(datetime.UTC)

    def arrived(self, value):
        return any(datetime.datetime.fromisoformat(tick) > self.since
                   for tick in self.node.values("inbox").values())

    def verify(self, checks, label):
        ticks = [line["value"] for line in history(self.node, "inbox")]
        checks.that(len(ticks) > 1 and ticks == sorted(set(ticks)), f"{label}: no tick is repeated")
        return f"{len(ticks)} ticks"


class Schedule(Adapter):
    driver = "schedule"
    source = {"every": "20ms", "collection": "inbox"}

    def inward(self, node):
        return Ticks(self, node)


class Receiver(Server):
    def argv(self):
        return [clients() / "python", HERE / "kill_receiver.py", self.port]


class Webhook(Adapter):
    driver = "webhook"

    def __init__(self, place):
        super().__init__(place)
        self.server = Receiver(place)
        self.sink = {"url": f"http://{self.server.address}/",
                     "secret_file": self.server.write("secret", "whsec_" + secrets.token_hex(16))}
        self.server.start()

    def received(self):
        return events_in(f"{self.server.folder}/events")


class PostgresTables(Adapter):
    """A trigger records each write of the sink. A row has the version of its event, not the id."""

    driver = "postgres"
    commit_kills = 2

    def __init__(self, place):
        super().__init__(place)
        self.server = Postgres(place).start()
        self.sink = {"conninfo_file": place.write("kills.conninfo", self.server.conninfo())}
        self.source = {**self.sink, "publication": "mesh"}
        self.server.sql("""
            create table inbox (id text primary key, n int, text text);
            create publication mesh for table inbox;
            create table outbox (key text primary key check (key <> 'poison'), value jsonb,
                                 version text);
            create table deliveries (like outbox);
            create function deliver() returns trigger language plpgsql as
                'begin insert into public.deliveries select new.*; return null; end';
            create trigger deliver after insert or update on outbox
                for each row execute function deliver();""")

    def publish(self, messages):
        statements = [f"insert into inbox values ('{key}', {value['n']}, $${value.get('text')}$$) "
                      "on conflict (id) do update set n = excluded.n, text = excluded.text;" +
                      "commit; begin;" * (value["n"] % 3 == 0) for key, value in messages]
        self.server.sql(f"begin; {''.join(statements)} commit;")

    def deliveries(self):
        return [(row["version"], row["key"], row["value"])
                for row in self.server.rows("table deliveries")]

    def id_of(self, version, index):
        return version


class KafkaTopics(Adapter):
    driver = "kafka"
    server_kills = 1  # Each start of Java takes many seconds.
    sink_poison = ("poison", {"text": secrets.token_urlsafe(1 << 20)})  # Over the broker's limit.

    def __init__(self, place, server):
        super().__init__(place)
        self.server = server
        self.source = {"brokers": server.address, "topic": server.topic("kills-in", 3),
                       "format": "raw", "value": "json", "collection": "inbox"}
        self.sink = {"brokers": server.address, "topic": server.topic("kills-out", 3)}

    def produce(self, text):
        self.server.kcat("-P", "-t", "kills-in", "-K", "\t", "-X", "enable.idempotence=true",
                         data=text)

    def publish(self, messages):
        self.produce("".join(f"{key}\t{json.dumps(value)}\n" for key, value in messages))

    def publish_poison(self):
        self.produce('poison\t{"n":\n')

    def received(self):
        return [json.loads(message["payload"]) for message in self.server.messages("kills-out")]
