# SPDX-License-Identifier: Apache-2.0
"""The Pulsar driver works against a real cluster, and never skips a message in silence."""

import os
import signal
import socket
import struct
import time

import kill_suite
from broker_cases import CASES, RAW, Driver, Kills, event, logins, texts
from broker_servers import Pulsar
from harness import WAIT_SECONDS, Place, concurrently, main, wait


def start(server, topic, position=None, **more):
    return Driver(server.place, "source", server.source(topic) | RAW | more, position)


def batches(checks, server):
    """One batch is larger than a transaction, so some position is inside it."""
    server.create("batches")
    server.publish("batches", texts("first"))
    server.publish("batches", [(str(n), b"x" * 100_000, {}) for n in range(8)],
                   batching_enabled=True, batching_max_allowed_size_in_bytes=900_000,
                   batching_max_publish_delay_ms=600_000)
    server.publish("batches", [(key, b"x" * 2_500_000, {}) for key in "ab"], chunking_enabled=True)
    server.publish("batches", [("empty", b"", {}), ("null", None, {})], batching_enabled=True)
    lines, position, indexes = [], None, set()
    while len(lines) < 13:
        with start(server, "batches", position) as source:
            lines += source.take(1)
        position = source.position
        indexes.add(position["partitions"][0][2])
    checks.that(indexes & set(range(2, 7)), "the source restarted inside a batch", indexes)
    checks.equal([(line["key"], len(line["value"]) if "value" in line else None) for line in lines],
                 [("first", 1), *((str(n), 100_000) for n in range(8)), ("a", 2_500_000),
                  ("b", 2_500_000), ("empty", 0), ("null", None)],
                 "batched and chunked messages arrive once")


def protobuf(fields):
    def number(n):
        return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + number(n >> 7)
    return b"".join(number(tag << 3) + number(value) if isinstance(value, int) else
                    number(tag << 3 | 2) + number(len(value)) + value
                    for tag, value in fields.items())


def send_chunk(server, topic, key, index):
    """Publishes one of a message's two chunks. No client can pause between them."""
    def sized(data):
        return struct.pack(">I", len(data)) + data

    chunk = sized(protobuf({1: key, 2: 0, 3: int(time.time() * 1000), 6: key, 9: 2, 26: key, 27: 2,
                            28: 2, 29: index})) + str(index).encode()
    with (socket.create_connection(("127.0.0.1", server.port), WAIT_SECONDS) as link,
          link.makefile("rb") as answers):
        for command, fields, body, answer in (  # CONNECT, PRODUCER and SEND.
                (2, {1: b"test"}, b"", 3), (5, {1: topic.encode(), 2: 1, 3: 1}, b"", 17),
                (6, {1: 1, 2: 0, 7: 1}, chunk, 7)):
            link.sendall(sized(sized(protobuf({1: command, command: protobuf(fields)})) + body))
            frame = answers.read(*struct.unpack(">I", answers.read(4)))
            assert frame[5] == answer, frame


def interleaved_chunks(checks, server):
    """The first chunk ends a ledger, so no id jumps over it."""
    server.create("mixed", retain=False)
    with start(server, "mixed") as source:
        source.commit()
        server.publish("mixed", texts(*range(49)))
        send_chunk(server, "mixed", b"large", 0)
        server.publish("mixed", texts(*range(260)))
        source.take(309)
        server.admin("POST", "mixed/trim")
    send_chunk(server, "mixed", b"large", 1)
    with start(server, "mixed", source.position) as source:
        checks.equal([line["value"] for line in source.take(1)], ["01"], "a restart joins them")
    server.publish("mixed", texts("next"))
    with start(server, "mixed", source.position) as source:
        lines = source.until(lambda line: "commit" in line)
        checks.equal([line.get("key") for line in lines[1:-1]], ["next"], "once, without a warning")
        [mark] = lines[-1]["commit"]["partitions"]
        checks.equal(mark[4:], source.position["partitions"][0][:2], "the chunks are released")
        send_chunk(server, "mixed", b"headless", 1)
        checks.equal(source.until(lambda line: "text" in line)[-1]["warning"], "chunks",
                     "a message without its first chunk is reported")


def partitions(checks, server):
    server.create("parts", 2)
    with start(server, "parts", start="now") as source:
        source.commit()
        server.admin("POST", "parts/partitions", 3)
        server.publish("parts-partition-2", texts("a"))
        checks.equal(source.keys(1), ["a"], "a partition is added while the source runs")
    server.admin("POST", "parts/partitions", 4)
    server.publish("parts-partition-3", texts("b"))
    with start(server, "parts", source.position, start="now") as source:
        checks.equal(source.keys(1), ["b"], "and another while it is stopped")
    with Driver(server.place, "sink", server.sink("parts") | {"format": "raw"}) as sink:
        sink.deliver(*(event(f"e{n}", f"k{n % 7}", current={"value": n}) for n in range(70)))
    checks.equal([int(body) for key, body, _ in server.read("parts") if key == "k0"],
                 [*range(0, 70, 7)], "the sink keeps a key in one partition")
    with Driver(server.place, "sink", server.sink("parts")) as sink:
        sink.deliver({"id": "r", "type": "meshsync.reset.end", "data": {"op": "reset.end"}})
    checks.equal([server.read(f"parts-partition-{n}")[-1][0] for n in range(4)],
                 ["meshsync.reset.end"] * 4, "each partition has the end of a reset")


def retention(checks, server):
    """The namespace retains nothing that its subscriptions have acknowledged."""
    def trimmed(position):
        server.admin("POST", "kept/trim")
        oldest = server.admin("GET", "kept/internalStats")["ledgers"][0]["ledgerId"]
        return oldest > position["partitions"][0][0]

    server.create("kept", retain=False)
    with start(server, "kept") as source:
        source.commit()
        server.publish("kept", texts(0))
        source.take(1)
        old = source.position
        server.publish("kept", texts(*range(1, 150)))
        source.take(149)
        checks.that(wait(lambda: trimmed(old), 0.5), "Pulsar discards what the node has stored")
    server.publish("kept", texts(*range(150, 300)))
    checks.that(not trimmed(source.position), "but nothing more while the source is stopped")
    with start(server, "kept", source.position) as source:
        checks.equal(source.keys(150), [*map(str, range(150, 300))], "so it misses nothing")
    position = source.position
    start(server, "kept", old).fails(checks, 2, "has discarded")
    server.admin("DELETE", "kept?force=true")
    start(server, "kept", position).fails(checks, 2, "recreated")
    server.publish("kept", texts("new"))
    start(server, "kept", position).fails(checks, 2, "recreated")
    with start(server, "kept", position, on_gap="skip") as source:
        checks.equal(source.keys(1), ["new"], "on_gap = skip")
    ahead = position | {"partitions": [[10 ** 9, 1, -1, 1, 10 ** 9, 0]]}
    start(server, "kept", ahead, on_gap="skip").fails(checks, 2, "ends before")
    for wrong in (7, position | {"topic": "other"}, position | {"partitions": [["x"] * 6]}):
        start(server, "kept", wrong).fails(checks, 2, "stored position")


def discards_while_connected(checks, server):
    """Expiry moves every cursor of a topic, also that of a reader that is behind."""
    def trimmed():
        server.admin("POST", "expired/trim")
        return server.admin("GET", "expired/internalStats")["numberOfEntries"] <= 100

    for topic, code, words in (("skipped", 1, "reads them again"), ("expired", 2, "has discarded")):
        server.create(topic, retain=topic == "skipped")
        server.publish(topic, texts("first"))
        with start(server, topic) as source:
            source.take(1)
            source.process.send_signal(signal.SIGSTOP)
            server.publish(topic, texts(*range(410)))
            for name in server.admin("GET", f"{topic}/subscriptions"):
                if name != "retain":
                    server.admin("POST", f"{topic}/subscription/{name}/skip_all")
            checks.that(topic == "skipped" or wait(trimmed, 0.5), "Pulsar discards the backlog")
            server.publish(topic, texts("last"))
            source.process.send_signal(signal.SIGCONT)
            source.fails(checks, code, words)


def expire(server, topic):
    """Does what a TTL does to all messages."""
    for name in server.admin("GET", f"{topic}/subscriptions"):
        if name != "retain":
            server.admin("POST", f"{topic}/subscription/{name}/skip_all")


def trim(server, topic):
    def trimmed():
        server.admin("POST", f"{topic}/trim")
        return server.admin("GET", f"{topic}/internalStats")["numberOfEntries"] < 50
    assert wait(trimmed, 0.5)


def warnings_before(source, key):
    return [line["warning"] for line in source.until(lambda line: line.get("key") == key)
            if "text" in line]


def discards_before_the_first_message(checks, server):
    for begin, lost in (("earliest", 0), ("earliest", 120), ("now", 0), ("now", 120)):
        server.create(topic := f"first-{begin}-{lost}", retain=False)
        if begin == "now":
            server.publish(topic, texts(*range(50)))  # They fill a ledger.
        with start(server, topic, start=begin) as source:
            source.commit()
        if lost:
            server.publish(topic, texts(*range(lost)))
            expire(server, topic)
            trim(server, topic)
        server.publish(topic, texts("last"))
        with start(server, topic, source.position, start=begin) as source:
            checks.equal({*warnings_before(source, "last")}, {"first"} if lost else set(), topic)


def discards_without_a_later_message(checks, server):
    for topic, code, words in (("idle1", 1, "reads them again"), ("idle2", 2, "has discarded")):
        server.create(topic, retain=code == 1)
        server.publish(topic, texts("first"))
        with start(server, topic) as source:
            source.take(1)
            source.process.send_signal(signal.SIGSTOP)
            server.publish(topic, texts(*range(410 if code == 1 else 449)))
            expire(server, topic)
            if code == 2:
                trim(server, topic)
            source.process.send_signal(signal.SIGCONT)
            source.fails(checks, code, words)


def discards_of_read_messages(checks, server):
    server.create("read", retain=False)
    with start(server, "read") as source:
        source.commit()
        server.publish("read", texts(*range(50)))
        source.take(50)
        time.sleep(6)
        expire(server, "read")
        trim(server, "read")
        time.sleep(12)
        server.publish("read", texts("last"))
        checks.equal(warnings_before(source, "last"), [], "an idle topic's expiry is no gap")


def discards_as_long_as_a_chunked_message(checks, server):
    server.create("steps")
    server.publish("steps", texts(*range(10)))
    with start(server, "steps") as source:
        source.take(10)
    with start(server, "steps", source.position) as source:
        server.publish("steps", [("large", b"x" * 2_500_000, {})], chunking_enabled=True)
        source.take(1)
        source.process.send_signal(signal.SIGSTOP)
        [permits] = [one["consumers"][0]["availablePermits"] for one in server.admin(
            "GET", "steps/stats")["subscriptions"].values()
            if not one["isDurable"] and one["consumers"]]
        server.publish("steps", texts(*range(permits + 2)))
        expire(server, "steps")
        server.publish("steps", texts("last"))
        source.process.send_signal(signal.SIGCONT)
        source.fails(checks, 1, "reads them again")


def strict_limits(checks, server):
    server.create("strict")
    limits = {"maxUnackedMessagesOnConsumer": 2, "maxUnackedMessagesOnSubscription": 2,
              "maxProducers": 1, "maxConsumers": 2, "maxMessageSize": 2000}
    for name, value in limits.items():
        server.admin("POST", f"strict/{name}", value)
        wait(lambda name=name: server.admin("GET", f"strict/{name}") == limits[name])
    with Driver(server.place, "sink", server.sink("strict") | {"format": "raw"}) as sink:
        refused = sink.deliver(*(event(f"e{n}", str(n), current={"value": "x" * (1 if n else 3000)})
                                 for n in range(120)))
        checks.equal([*refused], ["e0"], "only the event beyond the topic's size limit is refused")
    with start(server, "strict") as source:
        checks.equal(source.keys(119), [*map(str, range(1, 120))], "the others arrive")


def security(checks, server):
    write = server.place.write
    tls = {"url": f"pulsar+ssl://127.0.0.1:{server.tls_port}", "ca_file": server.cert}
    logins(checks, server, [
        tls | {"token_file": write("token", server.token())},
        tls | {"cert_file": server.cert, "key_file": server.key},
        {"username": "ann", "password_file": write("password", "secret")}], [
        ({"token_file": write("wrong", "hunter2")}, "check the credentials"),
        (tls | {"ca_file": None}, "certificate"),
        (tls | {"url": f"pulsar+ssl://localhost:{server.tls_port}"}, "certificate")])


def harmless(checks, server):
    with Driver(server.place, "source", server.source("absent") | RAW, check=True,
                inspect=True) as check:
        checks.equal(check.until(lambda line: "inspected" in line)[0]["subject"], "inbox", "check")
    checks.that("absent" not in str(server.admin("GET", "")), "creates no topic")
    server.create("used")
    with server.client() as client:
        import pulsar
        consumer = client.subscribe("used", "app", pulsar.ConsumerType.Failover)
        start(server, "used", subscription="app").fails(checks, 1, "ConsumerBusy")
        consumer.close()


def kills(checks, server):
    server.create("in", 3, retain=False)
    server.create("out", 2)
    kill_suite.run(checks, Kills(server, batching_enabled=True))


def test(checks):
    with Place("pulsar") as place:
        server = Pulsar(place).start()
        os.environ["PATH"] = f"{server.bin}{os.pathsep}{os.environ['PATH']}"
        concurrently(checks, [*CASES, batches, partitions, retention, security, harmless,
                              discards_while_connected, discards_before_the_first_message,
                              discards_without_a_later_message, discards_of_read_messages,
                              discards_as_long_as_a_chunked_message, strict_limits,
                              interleaved_chunks], server)
        concurrently(checks, [kills], server)


main(test)
