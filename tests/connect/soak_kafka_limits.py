# SPDX-License-Identifier: Apache-2.0
"""The Kafka driver works with a broker that limits requests, fetches and idle connections, and
`connector check` creates no topic where the broker would."""

from harness import Place, concurrently, main
from kafka_cases import Topic, create, put, write
from kafka_limit_cases import check, warnings_until, watched
from servers import Kafka


def small_requests(checks, place, kafka):
    topic = Topic(place, kafka, 3)
    values = {f"k{i}": "x" * 500 for i in range(2000)}
    topic.node.must("space", "create", "t")
    create(topic.node)
    write(topic.node, *(put(*pair) for pair in values.items()), put("k5x", "x" * 60000))
    node = topic.start(topic.section("sink", "out", format="raw"), topic.raw("c", space="t"))
    topic.expect(lambda: node.values("c", "t") == values, "every value that fits")
    checks.equal([line["key"] for line in topic.letters("out", 1)], ["k5x"], "dead letters")
    checks.that(("warning", "socket.request.max.bytes") in check(node, "out")[1], "the check")


def no_topic_is_created(checks, place, kafka):
    topic = Topic(place, kafka)
    topic.node.configure(topic.section("sink", "out", topic="absent", timeout="5s"))
    checks.that(not check(topic.node, "out")[0], "a missing topic fails the check")
    checks.that("absent" not in kafka.kcat("-L"), "the topic is still missing")


def a_forbidden_group(checks, place, kafka):
    """With neither the message nor the group, a running source cannot rule out a new topic."""
    from confluent_kafka.admin import AclBinding
    topic = Topic(place, kafka)
    rule = AclBinding("GROUP", "denied", "LITERAL", "User:*", "*", "ALL", "DENY")
    topic.admin.create_acls([rule])[rule].result()
    topic.send("a=1\n")
    with watched(place, topic, timeout="30s", **{"kafka.group.id": "denied"}) as source:
        source.take(1)
        topic.send("b=1\n")
        checks.equal(warnings_until(source, lambda end, *_: end == 2), [], "the message suffices")
        topic.trim(2)
        checks.equal(source.until(lambda line: "text" in line)[-1]["warning"], "recreated",
                     "a warning once it is gone")


def test(checks):
    with Place("kafka-limits") as place:
        kafka = Kafka(place, {"socket.request.max.bytes": 50000, "fetch.max.bytes": 1024,
                              "connections.max.idle.ms": 5000, "authorizer.class.name":
                              "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                              "allow.everyone.if.no.acl.found": "true"}).start()
        concurrently(checks, [small_requests, no_topic_is_created, a_forbidden_group], place, kafka)


main(test)
