# SPDX-License-Identifier: Apache-2.0
"""The Kafka driver works within strict limits, and `doctor` and `connector check` report what a
topic's settings put at risk. test_kafka.py runs these cases."""

import gzip
import json
import signal

from broker_cases import RAW, Driver
from debezium_capture import RECORDING
from format_cases import Registry, check_copy, record, serializer, settle
from harness import WAIT_SECONDS
from kafka_cases import PASSWORD, Topic


def check(node, name):
    """Whether `connector check` passes, its findings as (kind, subject), and all of its output."""
    answer = node.json("connector", "check", name, "--config", node.config, seconds=120)
    found = {(line["finding"], line["subject"]) for line in answer.one()["findings"]}
    return answer.code == 0, found, answer.out


def login(place, kafka, password=PASSWORD):
    return {"brokers": kafka.addresses["SASL_SSL"], "kafka.security.protocol": "SASL_SSL",
            "kafka.ssl.ca.location": kafka.ca, "kafka.sasl.mechanism": "PLAIN",
            "kafka.sasl.username": "mesh",
            "kafka.sasl.password_file": place.write(f"{password}.txt", password)}


def decoding_and_checks_over_tls(checks, place, kafka):
    topic, registry, secure = Topic(place, kafka), Registry(), login(place, kafka)
    capture = json.loads(gzip.decompress(RECORDING.read_bytes()))
    topic.produce(capture["events"])
    other = Topic(place, kafka, 2, {"retention.ms": 3600000, "max.message.bytes": 9000,
                                    "unclean.leader.election.enable": "true"})
    key = serializer(registry.url, record("Key", id="long"))({"id": 7})
    other.produce([(key, serializer(registry.url, record("Row", n="int"))({"n": 1}))])
    sources = [topic.section("source", "cdc", secure, collection="cdc", envelope="debezium"),
               other.section("source", "avro", secure, collection="avro",
                             registry_url=registry.url)]
    node = topic.node.configure(*sources, other.section("sink", "out", secure),
                                other.raw("wrong", login(place, kafka, "wrong"), timeout="2s"))
    for name, wanted in (("avro", {("copy", "avro"), ("warning", "retention.ms")}), ("out", {
            ("warning", "max.message.bytes"), ("warning", "unclean.leader.election.enable")})):
        good, found, text = check(node, name)
        checks.that(good and wanted <= found, f"the check of {name}", text)
    checks.that(not check(node, "wrong")[0], "a wrong password fails the check")
    checks.equal((len(kafka.kcat("-C", "-t", other.name, "-eqf", "x")), node.values("avro")),
                 (1, {}), "a check changes nothing")
    topic.start(*sources)
    check_copy(checks, node, "cdc", capture)
    checks.equal(settle(node, "avro", "7"), {"7": {"n": 1}}, "Avro")
    node.stop()


def an_archive_survives_a_new_topic(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.send("k=1\nk=\n")
    node = topic.start(topic.raw("c", keep="all"))
    before = topic.values("c", f"k/{topic.name}/0/1")
    node.stop()
    topic.recreate()
    topic.send("k=1\nk=3\nk=4\n")
    good, _, text = check(node, "c")
    checks.that(not good and "recreated" in text, "the check compares the position", text)
    node.start().wait_state("c", "failed")
    topic.expect(lambda: "recreated" in node.json("doctor").out, "doctor")
    node.must("connector", "resync", "source/c")
    after = topic.values("c", f"k/{topic.name}/0/2")
    checks.that(before.items() < after.items() and len(after) == 5, "every message", after)
    node.stop()
    topic.send("k=5\n")
    topic.trim(4)
    node.start().wait_state("c", "failed")
    topic.expect(lambda: "deleted offsets 3 to 3" in node.json("doctor").out, "doctor")
    node.stop()


def a_new_topic_is_noticed_without_a_message_read(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.send("a=1\nb=1\n")

    def start(position=None, **more):
        return Driver(place, "source", {"driver": "kafka", "brokers": kafka.address, "timeout":
                                        "2min", "topic": topic.name, **RAW, **more}, position)

    def position_of(**more):
        with start(**more) as source:
            return source.until(lambda line: "commit" in line
                                and line["commit"]["partitions"][0][1] >= 0)[-1]["commit"]

    positions = [position_of(start="now")]
    topic.trim(2)
    positions.append(position_of())
    topic.send("c=1\n")
    for position in positions:
        with start(position) as source:
            checks.equal(source.keys(1), ["c"], "the same topic continues")
    topic.recreate()
    producer = topic.producer({"transactional.id": topic.name})
    producer.init_transactions(WAIT_SECONDS)
    producer.begin_transaction()
    for key in "de":
        producer.produce(topic.name, "1", key)
    producer.commit_transaction()
    topic.read_until("e")
    for position in positions:
        start(position).fails(checks, 2, "recreated")
    # The anchor would prove that the topic is new, and end the driver before or after its warning.
    source.position.pop("anchor", None)
    with start(source.position) as source:
        line = source.until(lambda line: "lacks the last message" in line.get("text", ""))[-1]
        checks.equal(line["warning"], "recreated",
                     "a transaction's marker is in the place of the last message")


def watched(place, topic, position=None, **more):
    return Driver(place, "source", {
        "driver": "kafka", "brokers": topic.kafka.address, "timeout": "2min", "topic": topic.name,
        "kafka.topic.metadata.refresh.interval.ms": 1000, "kafka.fetch.wait.max.ms": 100, **RAW,
        **more}, position)


def warnings_until(source, condition):
    """Plays the node until the anchor meets the condition."""
    lines = []
    while not lines or not condition(*source.position.get("anchor", [0] * 5)[1:]):
        lines += source.until(lambda line: "commit" in line)
        source.position = lines[-1]["commit"]
        source.send({"ack": source.position})
    return [line["warning"] for line in lines if "text" in line]


def a_topic_is_replaced_between_two_fetches(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.send("a=1\nb=1\n")
    with watched(place, topic) as source:
        source.take(2)
        source.process.send_signal(signal.SIGSTOP)
        topic.recreate()
        topic.send("c=1\nd=1\ne=1\n")
        source.process.send_signal(signal.SIGCONT)
        checks.that(source.failure()[0] in (1, 2), "the running source stops")
        commits = [line for line in iter(source.lines.get, None) if line.startswith(b'{"commit')]
    position = json.loads(commits[-1])["commit"] if commits else source.position
    watched(place, topic, position).fails(checks, 2, "recreated")


def a_topic_is_replaced_and_trimmed(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.send("a=1\n")
    with watched(place, topic) as source:
        found = warnings_until(source, lambda end, last, checksum, in_group: in_group)
    topic.trim(1)
    topic.send("b=1\n")
    with watched(place, topic, source.position) as source:
        found += warnings_until(source, lambda end, *_: end == 2)
    checks.equal(found, [], "retention is no cause for a warning")
    topic.recreate()
    topic.send("c=1\nd=1\ne=1\n")
    topic.trim(2)
    old = source.position
    with watched(place, topic, old) as source:
        checks.equal(warnings_until(source, lambda end, last, checksum, in_group: not in_group),
                     ["recreated"], "a new topic is reported without a message to compare")
        warnings_until(source, lambda end, last, checksum, in_group: in_group)
    with watched(place, topic, old) as source:
        checks.equal(source.until(lambda line: "text" in line)[-1]["warning"], "recreated",
                     "also after another node has committed to the group")


def compacted_deletes_are_reported(checks, place, kafka):
    topic = Topic(place, kafka, 1, {"cleanup.policy": "compact", "segment.ms": 100,
                                    "min.cleanable.dirty.ratio": 0, "delete.retention.ms": 1})
    topic.send("a=1\n")
    node = topic.start(topic.raw("c"))
    topic.values("c", "a")
    checks.that(not node.connector("c").get("warnings"), "no warning without a gap")
    node.stop()
    topic.send("a=\n")
    topic.expect(lambda: topic.send("roll=1\n") or kafka.messages(topic.name)[0]["offset"] > 1,
                 "compaction")
    node.start()
    topic.expect(lambda: "delete.retention.ms" in node.json("doctor").out, "doctor")
    node.stop()


def fetch_limits_hide_no_message(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.produce([("large", "x" * 200000), ("end", "1")])
    small = {"kafka.fetch.max.bytes": 1000, "kafka.message.max.bytes": 1000,
             "kafka.max.partition.fetch.bytes": 100}
    node = topic.start(topic.raw("c", small),
                       topic.raw("cut", {**small, "kafka.receive.message.max.bytes": 50000}))
    checks.equal(len(topic.values("c", "end")["large"]), 200000, "beyond the size of a fetch")
    topic.error("cut", "raise kafka.receive.message.max.bytes")
    node.stop()


CASES = [decoding_and_checks_over_tls, an_archive_survives_a_new_topic,
         a_new_topic_is_noticed_without_a_message_read,
         a_topic_is_replaced_between_two_fetches, a_topic_is_replaced_and_trimmed,
         compacted_deletes_are_reported, fetch_limits_hide_no_message]
