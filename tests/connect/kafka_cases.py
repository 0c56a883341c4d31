# SPDX-License-Identifier: Apache-2.0
"""The Kafka driver and the broker formats work in both directions, with kcat as the other side.
test_kafka.py runs these cases on one broker."""

import contextlib
import json
import subprocess
import uuid
from pathlib import Path

from harness import MESHNODE, WAIT_SECONDS, clients, free_port, section, tail, wait
from servers import Kafka

clients()
from cloudevents import kafka as binding  # noqa: E402
from cloudevents.http import CloudEvent  # noqa: E402
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition  # noqa: E402
from confluent_kafka.admin import NewPartitions  # noqa: E402

PASSWORD = "correct horse"
LARGE = {"max.message.bytes": 20 << 20}


def broker(place):
    """A broker with further listeners for a password over TLS, and for client certificates."""
    certificate, key = place.certificate("broker")
    client = place.certificate("client")
    kafka = Kafka(place, listeners=("SASL_SSL", "SSL"), settings={
        "auto.create.topics.enable": "false", "log.cleaner.backoff.ms": 500,
        "ssl.keystore.type": "PEM", "ssl.truststore.type": "PEM", "ssl.client.auth": "required",
        "ssl.keystore.location": place.write(
            "broker.pem", Path(key).read_text() + Path(certificate).read_text()),
        "ssl.truststore.location": client[0], "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_ssl.plain.sasl.jaas.config":
            "org.apache.kafka.common.security.plain.PlainLoginModule required "
            f'user_mesh="{PASSWORD}";'})
    kafka.ca, kafka.client = certificate, client
    return kafka


class Topic:
    """A new topic, and a node with connectors for it."""

    def __init__(self, place, kafka, partitions=1, config=()):
        self.kafka = kafka
        self.name = kafka.topic(f"t{uuid.uuid4().hex[:8]}", partitions, config)
        self.admin = kafka.admin()
        self.node = place.node(self.name)

    def section(self, role, name, settings=(), **more):
        return section(role, name, {
            "driver": "kafka", "brokers": self.kafka.address, "topic": self.name, "timeout": "2min",
            "kafka.fetch.wait.max.ms": 200 if role == "source" else None, **dict(settings)}, **more)

    def raw(self, name, settings=(), **more):
        """A raw source that writes the collection with its own name."""
        return self.section("source", name, {"format": "raw", "value": "text", "collection": name,
                                             **dict(settings)}, **more)

    def start(self, *sections):
        return self.node.configure(*sections).start()

    def send(self, lines, *words):
        self.kafka.kcat("-P", "-t", self.name, "-K=", "-Z", *words, data=lines)

    def producer(self, settings=()):
        return Producer({"bootstrap.servers": self.kafka.address, "message.max.bytes": 20 << 20,
                         "log_level": 0, "max.in.flight": 1, **dict(settings)})

    def produce(self, messages):
        """Sends (key, body) or (key, body, headers), which kcat's lines cannot express."""
        producer = self.producer()
        for key, body, *headers in messages:
            producer.produce(self.name, body, key, headers=dict(*headers))
        producer.flush(WAIT_SECONDS)

    def read_until(self, key, count=1):
        def read():
            messages = self.kafka.messages(self.name)
            return sum(message["key"] == key for message in messages) >= count and messages
        return self.expect(read, key)

    def expect(self, condition, what):
        if result := wait(condition, 0.3):
            return result
        raise RuntimeError(f"timed out waiting for {what}:\n{tail(self.node.log)}")

    def values(self, collection, *keys):
        """The collection, once it has these keys."""
        self.expect(lambda: set(keys) <= set(self.node.values(collection)), keys)
        return self.node.values(collection)

    def letters(self, name, count):
        self.expect(lambda: len(self.node.dead_letters(name)) >= count, "dead letters")
        return self.node.dead_letters(name)

    def rejected_offsets(self, name):
        return sorted(int(line["id"].split("/")[2]) for line in self.node.dead_letters(name))

    def error(self, name, text):
        return self.expect(lambda: text in (self.node.connector(name).get("error") or ""), text)

    def trim(self, offset):
        for future in self.admin.delete_records([TopicPartition(self.name, 0, offset)]).values():
            future.result()

    def recreate(self):
        self.admin.delete_topics([self.name])[self.name].result()
        self.kafka.topic(self.name)

        def is_empty():  # A busy broker serves the old topic for a while, and then discards writes.
            with contextlib.suppress(RuntimeError):
                return self.kafka.kcat("-Q", "-t", f"{self.name}:0:-1").endswith(" offset 0\n")
        self.expect(is_empty, "the new topic")


def put(key, value, collection="c", **more):
    return {"op": "put", "collection": collection, "key": key, "value": value, **more}


def write(node, *operations, space="s"):
    node.must("txn", space, data="\n".join(map(json.dumps, operations)))


def create(node, space="s", **collections):
    for name, kind in (collections or {"c": "register"}).items():
        node.must("collection", space, name, "--type", kind)


def partitions_are_read_also_when_added_later(checks, place, kafka):
    topic = Topic(place, kafka, 3)
    wanted = {f"k{i}": f"v{i}" for i in range(300)}
    topic.send("".join(f"{key}={value}\n" for key, value in wanted.items()), "-z", "gzip")
    often = {"kafka.topic.metadata.refresh.interval.ms": 500}
    node = topic.start(topic.raw("all", often), topic.raw("new", often, start="now"))
    checks.equal(topic.values("all", *wanted), wanted, "three partitions")
    topic.expect(lambda: json.dumps(node.values("meshsync.connectors")).count(topic.name) == 2,
                 "both positions")
    node.kill()
    topic.send("k0=\nmissed=1\n", "-z", "zstd")
    node.start()
    topic.values("all", "missed")
    topic.admin.create_partitions([NewPartitions(topic.name, 5)])[topic.name].result()
    topic.expect(lambda: "5 partitions" in kafka.kcat("-L", "-t", topic.name), "partitions")
    topic.send("late=2\n", "-p", 4)
    checks.equal(topic.values("new", "missed", "late"), {"missed": "1", "late": "2"}, "start = now")
    group = Consumer({"bootstrap.servers": kafka.address, "group.id": "meshnode-all"})
    partitions = [TopicPartition(topic.name, i) for i in range(5)]

    def committed():
        with contextlib.suppress(KafkaException):  # The coordinator is still starting.
            return sum(partition.offset for partition in group.committed(partitions, WAIT_SECONDS))

    topic.expect(lambda: committed() == 303, "the group's offsets")
    group.close()
    del wanted["k0"]
    checks.equal(node.values("all"), {**wanted, "missed": "1", "late": "2"}, "a tombstone deletes")


def only_committed_transactions_are_read(checks, place, kafka):
    topic = Topic(place, kafka)
    node = topic.start(topic.raw("c"))
    producer = topic.producer({"transactional.id": topic.name})
    producer.init_transactions(WAIT_SECONDS)
    for key in ("aborted", "committed", "aborted too"):
        producer.begin_transaction()
        producer.produce(topic.name, "1", key)
        producer.flush(WAIT_SECONDS)
        (producer.commit_transaction if key == "committed" else producer.abort_transaction)()
    topic.expect(lambda: "[[6,2," in str(node.values("meshsync.connectors")).replace(" ", ""),
                 "a position after the markers")
    node.stop()
    topic.trim(6)  # Nothing unread is lost.
    topic.send("end=1\n")
    node.start()
    checks.equal(topic.values("c", "end"), {"committed": "1", "end": "1"}, "no aborted message")


def a_lost_position_needs_a_resync(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.send("a=1\n")
    node = topic.start(topic.raw("c"))
    topic.values("c", "a")

    def fails_until_resync(cause, key):
        error = node.wait_state("c", "failed")["error"]
        checks.that(cause in error and "resync source/c" in error, cause, error)
        checks.that(key not in node.values("c"), "nothing is read past the gap")
        node.must("connector", "resync", "source/c")
        topic.values("c", key)

    node.stop()
    topic.send("lost=1\nb=1\n")
    topic.trim(2)
    node.start()
    fails_until_resync("deleted offsets 1 to 1", "b")
    node.stop()
    topic.recreate()
    topic.send("c=1\nd=1\ne=1\nf=1\n")  # The stored offset is in range again.
    node.start()
    fails_until_resync("recreated", "f")
    topic.recreate()  # Under the running driver.
    topic.send("g=1\n")
    fails_until_resync("recreated", "g")
    node.stop()
    topic.name = kafka.topic(topic.name + "-other")
    topic.send("h=1\n")
    topic.start(topic.raw("c"))
    fails_until_resync("not one of topic", "h")
    checks.equal(sorted(node.values("c")), list("abcdefgh"), "a resync reads what remains")


def compaction_is_no_gap(checks, place, kafka):
    topic = Topic(place, kafka, 1, {"cleanup.policy": "compact", "segment.ms": 100,
                                    "min.cleanable.dirty.ratio": 0})
    topic.send("a=1\nb=1\n")
    node = topic.start(topic.raw("c"))
    topic.values("c", "b")
    node.stop()
    topic.send("b=2\na=\nb=3\n")
    topic.expect(lambda: topic.send("roll=1\n") or kafka.messages(topic.name)[0]["offset"] == 3,
                 "compaction")
    node.start()
    checks.equal(topic.values("c", "roll"), {"b": "3", "roll": "1"}, "the compacted topic")


def malformed_raw_messages_are_dead_letters(checks, place, kafka):
    topic = Topic(place, kafka, 1, LARGE)
    topic.produce([("k" * 479, "1"), ("k" * 100000, "1"), ("big", "1" * (4 << 20 | 1)),
                   (None, None), ("latin", b"\xe9"), ("cut", '{"a":'), ("empty", ""),
                   ("lines", '1}\n{"commit":1}'), (None, "[8]", {"id": "x", "subject": "y"}),
                   (b"\xff\0", "[9]"), ("b64", '{"b64":"AA"}'), ("end", '{\r\n"é": 1.50}\n')])
    node = topic.start(*(topic.raw(kind, value=kind) for kind in ("bytes", "text", "json")))
    for kind, count in (("bytes", 4), ("text", 5), ("json", 8)):
        values = topic.values(kind, "end")
        checks.equal(topic.rejected_offsets(kind), list(range(count)), f"dead letters of {kind}")
        checks.equal(len(values), 12 - count, "all others are stored")
        checks.that({f"{topic.name}/0/8", str({"b64": "_wA"})} <= set(values), "keys", values)
        checks.equal(values["end"], {"é": 1.5} if kind == "json" else '{\r\n"é": 1.50}\n', kind)
        checks.equal(values["b64"], '{"b64":"AA"}', "JSON is not mistaken for bytes")
    checks.equal(node.values("text")["empty"], "", "an empty body is no tombstone")


def cloudevents_write_only_what_is_allowed(checks, place, kafka):
    def event(**members):
        return json.dumps({"specversion": "1.0", "id": "1", "source": "/shop", "type": "sold",
                           **members}, indent=1)

    def change(collection="c", key="k", current='{"value":1}'):
        data = {"op": "put", "collection": collection, "key": key, "current": "?"}
        return None, event(type="meshsync.put", data=data).replace('"?"', current)

    def sdk(convert, data, **more):
        message = convert(CloudEvent({"source": "/shop", "type": "sold",
                                      "datacontenttype": "application/json", **more}, data))
        return message.key, message.value, message.headers

    bad = [(None, body) for body in ("{", b'"\xff"', "[]", '{"a":1}', "", "[" * 100000,
                                     event(subject="text", data="\ud800"), event(subject=7),
                                     event(data_base64="!"), event(type="meshsync.put"))]
    bad += [change(name) for name in ("meshsync.connectors", "c\0x", "", 7, "c" * 65)]
    bad += [change(key=key) for key in (7, {"b64": "!"}, "k" * 500)]
    bad += [change(current=text) for text in (
        "7", '{"value":1,"type":"x"}', '{"value":1,"type":[]}', '{"value":{"b64":"!"}}',
        '{"value":1,"due_ms":"x"}', '{"value":1,"due_ms":-1}', '{"value":1e999}',
        '{"value":1,"type":"counter"}', '{"value":1,"type":"set"}', '{"value":"\\ud800"}',
        '{"value":{"b64":"wQ"},"type":"msgpack"}', '{"value":{},"type":"content"}')]
    bad += [change("m", current='{"value":{},"type":"map","fields":' + fields + "}")
            for fields in ("null", "[]", '[{"field":["a"],"value":1},7]')]
    topic = Topic(place, kafka)
    topic.produce([
        *bad, change("private"), change("d", "odd", '{"value":{"a":1,"a":1e999,"\\u0000":0}}'),
        change(key="extra", current='{"value":1,"collection":"private","op":"del"}'),
        sdk(binding.to_structured, {"n": 1}, id="7"), sdk(binding.to_binary, {"n": 2}, id="8"),
        sdk(binding.to_binary, [3], partitionkey="keyed", subject="unused"),
        (None, event(subject="text", data="é\n😀")), (None, event(subject="none")),
        (None, event(subject="bytes", data_base64="/w==")), ("gone", event()), ("gone", None),
        change(key="end")])
    create(topic.node)
    node = topic.start(topic.section("source", "in", collections="c, d,m", collection="events"))
    checks.equal(topic.values("c", "end"), {"extra": 1, "end": 1}, "the allowed collection")
    checks.equal(node.values("m"), {}, "no part of a malformed map")
    checks.equal(node.values("private"), {}, "another collection")
    checks.equal(topic.rejected_offsets("in"), list(range(len(bad))), "one dead letter each")
    checks.equal(node.values("events"), {
        "/shop/7": {"n": 1}, "/shop/8": {"n": 2}, "keyed": [3], "text": "é\n😀", "none": "null",
        "bytes": {"b64": "_w"}}, "other producers' events")


def a_sink_writes_cloudevents(checks, place, kafka):
    topic = Topic(place, kafka, 2, {"cleanup.policy": "compact"})
    create(topic.node)
    write(topic.node, *(put(f"k{i}", i) for i in range(20)))
    topic.start(topic.section("sink", "out"))
    messages = topic.read_until("meshsync.reset.end", 2)
    for partition in range(2):
        keys = [message["key"] for message in messages if message["partition"] == partition]
        checks.equal((keys[0], keys[-1]), ("meshsync.reset", "meshsync.reset.end"), "the bounds")
    events = {m["key"]: binding.from_structured(binding.KafkaMessage({}, None, m["payload"]))
              for m in messages if m["key"].startswith("c/")}
    checks.equal({key: event.data["current"] for key, event in events.items()},
                 {f"c/k{i}": {"value": i} for i in range(20)}, "the SDK reads the events")
    checks.equal(messages[0]["headers"], ["content-type", "application/cloudevents+json"], "header")


def a_raw_sink_partitions_like_java(checks, place, kafka):
    # From org.apache.kafka.clients.producer.internals.BuiltInPartitioner.partitionForKey(key, 5).
    java = {"text": 4, "number": 2, "object": 4, "packed": 0, "null": 1, "größe": 4}
    topic = Topic(place, kafka, 5)
    create(topic.node)
    write(topic.node, put("text", "é"), put("number", 1.5), put("object", {"a": 1}),
          put("packed", {"b64": "gaFhAQ"}, type="msgpack"), put("null", None), put("größe", 1),
          put("bytes", {"b64": "_w"}))
    node = topic.start(topic.section("sink", "out", format="raw", value="json"))
    topic.expect(lambda: len(kafka.messages(topic.name)) >= 6, "the snapshot")
    node.must("del", "s", "c", "größe")
    last = {message["key"]: message for message in topic.read_until("größe", 2)}
    checks.equal({key: message["partition"] for key, message in last.items()}, java, "partitions")
    checks.equal({key: message["payload"] for key, message in last.items()},
                 {"text": '"é"', "number": "1.5", "object": '{"a":1}', "packed": '{"a":1}',
                  "null": "null", "größe": None}, "bodies")
    headers = dict(zip(*[iter(last["größe"]["headers"])] * 2))
    checks.equal([headers[f"ce_{name}"] for name in ("specversion", "type", "subject")],
                 ["1.0", "meshsync.del", "c/größe"], "headers")
    checks.equal([line["key"] for line in topic.letters("out", 1)], ["bytes"], "not JSON")


def only_oversize_messages_are_rejected(checks, place, kafka):
    for limit, size in ((1 << 20, 1200000), (2 << 20, 1200000)):
        topic = Topic(place, kafka, 1, {"max.message.bytes": limit})
        values = {f"k{i:03}": "x" * (size if i in (50, 250) else 100) for i in range(300)}
        create(topic.node)
        write(topic.node, *(put(*pair) for pair in values.items()))
        node = topic.start(topic.section("sink", "out", format="raw"))
        large = [key for key, value in values.items() if len(value) > limit]
        topic.letters("out", len(large))
        topic.expect(lambda t=topic, lost=large: 300 - len(lost) == len(
            {message["key"] for message in kafka.messages(t.name)}), "all other keys")
        checks.equal(sorted((line["key"], "max.message.bytes" in line["reason"])
                            for line in node.dead_letters("out")), [(key, True) for key in large],
                     f"dead letters with a limit of {limit}")
        checks.equal(node.connector("out")["restarts"], 0, "the driver keeps running")
        node.stop()


def a_refused_batch_loses_neither_messages_nor_order(checks, place, kafka):
    """Talks to the driver itself, because a node would send only each key's latest value."""
    name = kafka.topic(f"t{uuid.uuid4().hex[:8]}", 1, {"max.message.bytes": 5000})
    lines = [{"protocol": 1, "role": "sink", "name": "out", "space": "00", "settings": {
        "brokers": kafka.address, "topic": name, "format": "raw", "timeout": "2min",
        "kafka.batch.num.messages": "10"}}]
    lines += [{"id": str(i), "data": {"collection": "c", "key": "k", "current": {
        "value": "x" * 6000 if i == 15 else i}}} for i in range(40)]
    answers = []
    with place.adopt(subprocess.Popen([MESHNODE + "-kafka"], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, text=True)) as driver:
        print(*map(json.dumps, lines), sep="\n", file=driver.stdin, flush=True)
        while {"ack": "39"} not in answers:
            answers.append(json.loads(driver.stdout.readline()))
    checks.equal([line["reject"] for line in answers if "reject" in line], ["15"], "rejections")
    last = {int(message["payload"]): message["offset"] for message in kafka.messages(name)}
    checks.equal(sorted(last, key=last.get), [i for i in range(40) if i != 15], "the final order")


def status_names_the_cause(checks, place, kafka):
    topic = Topic(place, kafka)
    down = {"brokers": f"127.0.0.1:{free_port()}", "timeout": "1s"}
    node = topic.start(topic.raw("in", down), topic.section("sink", "out", down),
                       topic.raw("typo", topic=topic.name + "-typo", timeout="2s"))
    topic.error("in", "Connection refused")
    topic.error("out", "Connection refused")
    topic.error("typo", "does not exist")
    checks.that(wait(lambda: down["brokers"] in node.run("status").out), "status names the broker")
    node.stop()


def tls_and_sasl(checks, place, kafka):
    topic = Topic(place, kafka)
    sasl = {"brokers": kafka.addresses["SASL_SSL"], "kafka.security.protocol": "SASL_SSL",
            "kafka.ssl.ca.location": kafka.ca, "kafka.sasl.mechanism": "PLAIN",
            "kafka.sasl.username": "mesh",
            "kafka.sasl.password_file": place.write("password", PASSWORD + "\r\n")}
    mutual = {"brokers": kafka.addresses["SSL"], "kafka.security.protocol": "ssl",
              "kafka.ssl.ca.pem_file": kafka.ca, "kafka.ssl.certificate.pem_file": kafka.client[0],
              "kafka.ssl.key.pem_file": kafka.client[1]}
    wrong = {**sasl, "kafka.sasl.password_file": place.write("wrong", "wrong horse")}
    untrusted = {**sasl, "kafka.ssl.ca.location": kafka.client[0]}
    topic.send("k=v\n")
    node = topic.start(topic.raw("c", mutual), topic.section("sink", "out", sasl),
                       topic.raw("wrong", wrong, timeout="3s"),
                       topic.raw("untrusted", untrusted, timeout="3s"))
    topic.read_until("c/k")
    topic.error("wrong", "Authentication failed")
    topic.error("untrusted", "certificate verify failed")
    checks.that("horse" not in node.run("status").out + Path(node.log).read_text(), "no secrets")
    topic.send("end=v\n")
    checks.equal(sorted(topic.values("c", "end")), ["end", "k"], "no echo, even across formats")
    node.stop()


KINDS = {"c": "register", "n": "counter", "set": "set", "map": "map"}
VALUES = [("text", None), ("", None), ('\0"\\\n😀', None), (7, None), (1.0, None), (True, None),
          (None, None), ("9007199254740993", "int"), ("nan", "float"), ({"b64": "_w"}, None),
          ("utf8", "bytes"), ("", "bytes"), ('{"a":1.50,"b":1e400}', "json"), ("7", "json"),
          ('{"b64":"AA"}', "json"), ({"b64": "gaFhAQ"}, "msgpack"),
          ({"array": [1.5], "dtype": "f4", "shape": [1]}, "array")]


def write_every_type(node, fields=None):
    create(node, **KINDS)
    typed = [(f"k{i}", value, {"type": kind} if kind else {})
             for i, (value, kind) in enumerate(VALUES)]
    write(node, *(put(key, value, **kind) for key, value, kind in typed),
          *(put(name, value, "map", op="mset", field=["a", key], **kind)
            for key, value, kind in typed[:fields] for name in ("m", key)),
          put({"b64": "_wA"}, 1), put("a/b", 1), put("ttl", 1, due_ms=4000000000000),
          {"op": "incr", "collection": "n", "key": "small", "delta": -3},
          {"op": "incr", "collection": "n", "key": "large", "delta": 2 ** 60 + 1},
          put("s", "a", "set", op="add"), put("s", {"b64": "_w"}, "set", op="add"))


def same_values(checks, node, what):
    for name in KINDS:
        ours, theirs = (set(node.must("export", space, name).out.split("\n")) for space in "st")
        checks.equal(sorted(theirs - ours), sorted(ours - theirs), f"{what}: {name}")


def two_spaces_are_bridged_through_one_topic(checks, place, kafka):
    topic = Topic(place, kafka)
    left, right = topic.node, place.node(topic.name + "-right")
    for node in (left, right):
        create(node)
        node.configure(topic.section("source", "bridge", collections="*"),
                       topic.section("sink", "bridge", start="now")).start()
    for turn, (writer, reader) in enumerate([(left, right), (right, left)] * 2):
        write(writer, put("k", turn))
        topic.expect(lambda r=reader, t=turn: r.values("c") == {"k": t}, "the other side")
    # An echo would precede the next write of its node.
    checks.equal([json.loads(m["payload"])["data"]["value"] for m in kafka.messages(topic.name)],
                 [0, 1, 2, 3], "one message for each write")
    checks.equal(len(left.must("history", "s", "c", "k").lines()), 4, "no write is applied twice")


def a_bridge_reproduces_every_type(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.node.must("space", "create", "t")
    write_every_type(topic.node)
    node = topic.start(topic.section("sink", "out"),
                       topic.section("source", "in", space="t", collections="*"))

    def settle(what):
        write(node, put("marker", what))
        topic.expect(lambda: node.values("c", "t").get("marker") == what, what)
        same_values(checks, node, what)

    topic.read_until("meshsync.reset.end")
    settle("snapshot")
    write(node, {"op": "incr", "collection": "n", "key": "small", "delta": 10},
          {"op": "del", "collection": "n", "key": "large"}, put("s", "a", "set", op="remove"),
          {"op": "mdel", "collection": "map", "key": "m", "field": ["a", "k0"]},
          {"op": "del", "collection": "c", "key": "k0"},
          put("ttl", 1, "map", op="mset", field=["a"], due_ms=4000000000000), put("lasting", 1),
          *(put(f"name{i}", "AA", "map", op="mset", field=["a", name])
            for i, name in enumerate(["b64", {"b64": "_w"}, "a\0b", ""])),
          put("k3", 1, "map", op="mset", field=["a", "k3", "below"]))
    for space in "st":
        node.must("collection", space, "rows", "--key", "id:i8", "--columns",
                  "n:i8,f:f8,b:bytes,s:str")
    write(node, put("7", {"n": 2 ** 60 + 1, "f": 0.1, "b": "AAEC", "s": None}, "rows"))
    settle("changes")
    topic.produce((m["key"], m["payload"]) for m in kafka.messages(topic.name) for _ in range(2))
    settle("repeats")
    checks.equal(node.values("rows", "t"), node.values("rows"), "a table")
    checks.equal(node.dead_letters("in"), [], "no dead letters")


def a_raw_bridge_reproduces_every_type(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.node.must("space", "create", "t")
    write_every_type(topic.node, 7)  # The fields of a raw map have the types of JSON.
    sections = []
    for name in KINDS:
        own = kafka.topic(f"{topic.name}-{name}")
        sections += [topic.section("sink", name, topic=own, format="raw", collections=name),
                     topic.raw(name, topic=own, space="t", value=None)]
    node = topic.start(*sections)
    for name in KINDS:
        topic.expect(lambda n=name: node.values(n, "t").keys() == node.values(n).keys(), name)
    same_values(checks, node, "raw")
    node.stop()


CASES = [only_oversize_messages_are_rejected, a_lost_position_needs_a_resync,
         partitions_are_read_also_when_added_later, only_committed_transactions_are_read,
         compaction_is_no_gap, malformed_raw_messages_are_dead_letters,
         cloudevents_write_only_what_is_allowed, a_sink_writes_cloudevents,
         a_raw_sink_partitions_like_java, status_names_the_cause, tls_and_sasl,
         two_spaces_are_bridged_through_one_topic, a_bridge_reproduces_every_type,
         a_raw_bridge_reproduces_every_type, a_refused_batch_loses_neither_messages_nor_order]
