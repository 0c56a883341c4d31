# SPDX-License-Identifier: Apache-2.0
"""Broker sources read key fields, Debezium's events and Schema Registry framing exactly, and wait
for a registry that does not answer."""

import datetime
import gzip
import json
import subprocess

from broker_servers import Nats
from debezium_capture import RECORDING, TEXT_RECORDING
from format_cases import (CASES, Registry, b64, check_copy, decode, exact, record, run_decoder,
                          serializer, settle)
from harness import MESHNODE, WAIT_SECONDS, Place, concurrently, free_port, main, section, wait


def key_fields(checks, *_):
    row = {"a": {"b": "x/\\"}, "n": 2 ** 64}
    key = f"x\\/\\\\/{2 ** 64}"
    checks.equal(decode([("other", row), (row, None), ("7", None), (None, {**row, "n": None}),
                         (None, {**row, "n": []}), (None, "[]"), (None, "{")], key_field="a.b, n"),
                 [(key, row), (key, None), *["rejected"] * 5], "nested and composite")
    checks.equal(decode([(None, {"a.b": 1}), ("k", None)], key_field="a.b", keep="all"),
                 [("1/0", {"a.b": 1}), ("1", "null")], "an archive")
    checks.equal(decode([({"id": 1}, {})], key_format="json"), [("1", {})], "a key in JSON")


def envelopes(checks, place, url, _):
    frame = serializer(url, {"title": "Row", "properties": {"day": {"oneOf": [
        {"type": "null"}, {"type": "integer", "title": "io.debezium.time.Date"}]}}}, kind="JSON")
    checks.equal(decode([("k", frame({"day": -1}))], registry_url=url),
                 [("k", {"day": "1969-12-31"})], "a logical type in JSON Schema")
    day = {"type": "int32", "name": "org.apache.kafka.connect.data.Date"}
    schema = {"type": "struct", "fields": [
        {"field": "m", "type": "map", "keys": day, "values": {"type": "bytes"}}]}
    checks.equal(decode([("k", {"schema": schema, "payload": payload}) for payload in (
        {"m": [[1, "/w=="]]}, {"m": [["x", ""]]}, None)], envelope="connect"),
        [("k", {"m": [["1970-01-02", "_w"]]}), "rejected", ("k", None)], "Kafka Connect")
    update = {"op": "u", "before": {"id": 1}, "after": {"id": 2, "n": "?"},
              "source": {"table": "a"}}
    checks.equal(decode([(None, update), (None, {"op": "t", "source": {"table": "b"}}),
                         (None, {"op": "d"}), (None, {"op": "c"}), (None, {"ts_ms": 1})],
                        envelope="debezium", key_field="id", unavailable_value="?"),
                 [("2", {"id": 2}), ("1", None), *["rejected"] * 4], "a key field that changes")
    delete = {"op": "d", "before": {"id": 0, "n": 0}}
    checks.equal([decode([({"id": 0}, delete)], envelope="debezium", key_field=name)
                  for name in ("id", "n")], [[("0", None)], ["rejected"]], "a column not logged")
    checks.equal(decode([(None, {"op": "t"})], envelope="debezium", unordered=True), ["rejected"],
                 "a truncate in one of several partitions")


def registry_logins_and_outages(checks, place, *_):
    cert, key = place.certificate("registry")
    registry = Registry((cert, key))
    registry.pages = {"/schemas/ids/1": {"schema": '"int"'},
                      "/schemas/ids/2": {"schema": "", "schemaType": "PROTOBUF"}}
    secret, messages = place.write("secret", "hunter2\n"), [("k", b"\0\0\0\0\1\2")]
    tls = {"registry_url": registry.url, "registry_ca_file": cert, "registry_cert_file": cert,
           "registry_key_file": key}

    def fails(code, cause, settings):
        done = run_decoder(messages, settings)
        checks.that(done.returncode == code and cause in done.stderr and not done.stdout
                    and "hunter2" not in done.stderr, cause, done)

    checks.equal(decode([("k", b"\0\0\0\0\2{}")], **tls), ["rejected"], "Protobuf")
    basic = {"registry_username": "ann", "registry_password_file": secret}
    for header, login in (("Bearer hunter2", {"registry_token_file": secret}),
                          ("Basic YW5uOmh1bnRlcjI=", basic)):
        registry.login = header
        checks.equal(decode(messages, **tls, **login), [("k", "1")], header)
    fails(1, "login", tls)
    for status in (200, 302, 403, 404, 429, 500):
        registry.outage = status
        fails(1, f"status {status}", tls)
    checks.that('"problem"' in run_decoder([], tls, check=True, inspect=True).stdout, "the check")
    fails(1, "certificate", {"registry_url": registry.url})
    fails(1, "connect", {"registry_url": f"http://127.0.0.1:{free_port()}"})
    fails(2, "credentials", {"registry_url": registry.url.replace("//", "//ann:hunter2@")})
    fails(2, "needs registry_url", {"registry_username": "ann"})
    fails(2, "expected json", {"key_field": "id", "value": "text"})


def through_a_broker(checks, place, _, capture):
    server, registry, node = Nats(place).start(), Registry(), place.node("broker")
    frame = serializer(registry.url, record("Row", id="long", n="int"))
    streams = {"avro": [("x", frame({"id": i, "n": i})) for i in range(3)],
               "cdc": [("t", body and body.encode()) for _, body in capture["events"]],
               "plain": [(key, json.dumps({"id": given, "n": 1}).encode())
                         for key, given in ((1, 2), (2, None), (3, "3"), (4, 4))]}
    for name, messages in streams.items():
        server.create(name)
        server.publish(name, [(*message, {}) for message in messages])
    for name in ("avro", "plain"):
        node.must("collection", "s", name, "--key", "id:i8", "--columns", "n:i4")
    registry.outage = 503
    node.configure(*(section("source", name, server.source(name), collection=name, **settings)
                     for name, settings in {
        "avro": {"key_field": "id", "registry_url": registry.url},
        "cdc": {"key_field": "region, id", "envelope": "debezium"},
        "plain": {"format": "raw", "value": "json"}}.items())).start()
    checks.that(wait(lambda: "503" in (node.connector("avro").get("error") or "")), "the cause")
    registry.outage = None
    checks.equal(settle(node, "avro", "2"), {str(i): {"n": i} for i in range(3)}, "after an outage")
    checks.that(node.kill_driver("avro"), "the decoder runs")
    server.publish("avro", [("x", frame({"id": 9, "n": 9}), {})])
    checks.equal((len(settle(node, "avro", "9")), node.dead_letters("avro")), (4, []), "a kill")
    checks.equal(list(settle(node, "plain", "4")), ["3", "4"], "rows that repeat their keys")
    checks.equal(["differs from the key" in line["reason"] for line in node.dead_letters("plain")],
                 [True, True], "rows that contradict their keys")
    check_copy(checks, node, "cdc", capture)


def debezium_as_text(checks, place, *_):
    """The recommended modes fill a table with the rows that PostgreSQL has."""
    capture = json.loads(gzip.decompress(TEXT_RECORDING.read_bytes()))
    server, node = Nats(place).start(), place.node("text")
    streams = {"schemas": str, "bare": lambda body: json.dumps(json.loads(body)["payload"])}
    for name, convert in streams.items():
        server.create(name)
        server.publish(name, [("t", body and convert(body).encode(), {})
                              for _, body in capture["events"]])
        node.must("collection", "s", name, "--key", "region:str,day:date,clock:time_of_day",
                  "--columns", "price:decimal(30,4),due:date,at:time,zoned:time,opens:time_of_day,"
                  "days:list[date],clocks:list[time_of_day],ats:list[time],photo:bytes,doc:json,"
                  "note:str")
    node.configure(*(section("source", name, server.source(name), collection=name,
                             envelope="debezium", key_field="region, day, clock")
                     for name in streams)).start()
    shown = {"price": str, "at": "{}Z".format, "ats": lambda times: [f"{at}Z" for at in times],
             "photo": lambda text: b64(bytes.fromhex(text[2:])),
             "zoned": lambda text: datetime.datetime.fromisoformat(text).astimezone(
                 datetime.UTC).strftime("%FT%TZ")}
    rows = {"/".join(map(row.pop, ("region", "day", "clock"))):
            {**row, **{name: row[name] and show(row[name]) for name, show in shown.items()}}
            for row in exact(capture["rows"])}
    for name in streams:
        checks.equal(settle(node, name, "end/2000-01-01/00:00:00"), rows, name)
        checks.equal(node.dead_letters(name), [], "no row is refused")


def debezium_across_batches(checks, *_):
    """Each message is a batch. The input stays open, so only time releases the last delete."""
    lines = [{"protocol": 1, "role": "source", "name": "in", "space": "00", "settings": {
        "collection": "c", "envelope": "debezium", "key_field": "id", "unavailable_value": "?"}}]
    for at, (op, key, lsn) in enumerate((("d", 1, 5), ("c", 2, 5), ("d", 3, 6), ("d", 4, 7))):
        event = {"op": op, "before" if op == "d" else "after": {"id": key, "large": "?"},
                 "source": {"lsn": lsn}}
        lines += [{"message": json.dumps(event), "id": str(at)}, {"commit": at}, {"lag": 0}]
    with subprocess.Popen(["timeout", str(WAIT_SECONDS), MESHNODE + "-decode"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as decoder:
        print("\n".join(map(json.dumps, lines)), file=decoder.stdin, flush=True)
        found = (line.get("commit") or (line.get("op"), line.get("from", line.get("key")))
                 for line in map(json.loads, decoder.stdout) if "lag" not in line)
        wanted = [("patch", "1"), ("del", "1"), 1, ("del", "3"), 2, ("del", "4"), 3]
        checks.equal([next(found) for _ in wanted], wanted, "the new key starts from the old row")


def test(checks):
    with Place("formats") as place:
        concurrently(checks, [*CASES, key_fields, envelopes, registry_logins_and_outages,
                              through_a_broker, debezium_as_text, debezium_across_batches], place,
                     Registry().url, json.loads(gzip.decompress(RECORDING.read_bytes())))


main(test)
