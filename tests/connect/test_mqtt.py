# SPDX-License-Identifier: Apache-2.0
"""The MQTT driver works against Mosquitto, and loses no message that the broker keeps."""

import kill_suite
from broker_cases import CASES, RAW, Driver, Kills, event, logins, texts
from broker_servers import PASSWORD, Mosquitto
from harness import Place, concurrently, main, tail, wait


class AtLeastOnce(kill_suite.Inward):
    def verify(self, checks, label):
        stored = {line["value"]["n"] for line in kill_suite.history(self.node, "inbox")}
        checks.equal(set(range(self.count)) - stored, set(), f"{label}: no message is lost")
        checks.that(self.node.values("inbox") == dict(self.sent), f"{label}: the final values")
        return super().verify(checks, label)


class MqttKills(Kills):
    exactly_once = False

    def inward(self, node):
        return AtLeastOnce(self, node)


def kills(checks, server):
    kill_suite.run(checks, MqttKills(Mosquitto(server.place).start()))


def sessions(checks, server):
    def start(position=None, **more):
        return Driver(server.place, "source",
                      server.source("kept") | RAW | {"client_id": "kept"} | more, position)

    # More than the 1,000 messages that Mosquitto queues for a client.
    server.publish("kept", texts(*range(1500)), retain=True)
    with start() as source:
        checks.equal(len(set(source.keys(1500))), 1500, "a new source reads retained messages")
        server.publish("kept", texts("unstored"))
        while not source.commit(ack=False):
            source.send({"ack": source.position})
    server.publish("kept", texts("away"))
    with start(source.position) as source:
        checks.equal(source.keys(2), ["unstored", "away"], "the session has what was not stored")
        server.publish("kept", texts("next"))
        checks.equal(source.keys(1), ["next"], "a restart does not repeat retained messages")
    with start() as source:
        checks.that("0" in source.keys(1500), "a resync repeats them")
    with start(source.position, topic="$share/group/other/+", strip_prefix=None) as source:
        subscribed(source)
        server.publish("kept", [("old", b"old", {})])
        server.publish("other", texts("new"))
        lines = []
        while "other/new" not in str(lines):
            lines += source.commit()
        checks.that("'old'" not in str(lines), "an earlier subscription no longer applies", lines)
    with start(source.position, client_id="unknown") as source:
        checks.that("no session" in str(source.until(lambda line: "ready" in line)),
                    "a lost session is reported")


def subscribed(source):
    while "commit" in (line := source.until(lambda x: x.get("ready") or "commit" in x)[-1]):
        source.send({"ack": line["commit"]})


def keepalive(checks, server):
    """Idle drivers outlive the time after which the broker drops a source whose node is stalled."""
    place, short = server.place, {"keepalive": "5s", "format": "raw"}
    settings = server.source("stalled") | RAW | short | {"client_id": "stalled"}
    with (Driver(place, "source", server.source("idle") | RAW | short) as idle,
          Driver(place, "sink", server.sink("idle") | short) as sink):
        idle.commit()
        sink.until(lambda line: "ready" in line)
        stalled = Driver(place, "source", settings)
        stalled.commit(ack=False)
        server.publish("stalled", texts(1, 2))
        checks.that(wait(lambda: "stalled has exceeded timeout" in tail(server.log, 10000), 0.3),
                    "the broker drops the stalled source")
        sink.deliver(event("e", current={"value": "v"}))
        checks.equal(idle.keys(1), ["k"], "idle drivers stay connected")
    server.publish("stalled", texts(3))
    stalled.process.stdin.close()
    stalled.failure()
    with Driver(place, "source", settings, stalled.position) as source:
        checks.equal(source.keys(3), [*"123"], "the stall loses nothing")


def overflow(checks, server):
    """The backlog of a stalled source exceeds the socket's buffers and the broker's queue."""
    own, count, keys = Mosquitto(server.place).start(), 2500, []
    source = Driver(own.place, "source", settings := own.source("burst") | RAW)
    source.commit(ack=False)
    own.publish("burst", [(n, b"x" * 8000, {}) for n in range(count)])
    source.send({"ack": source.position})
    while max(keys, default=0) < 2500:
        try:
            keys += map(int, source.keys(1))
        except (RuntimeError, BrokenPipeError):
            source = Driver(own.place, "source", settings, source.position)
        own.publish("burst", texts(count))
        count += 1
    # The full session refuses the later messages that are published between two connections.
    checks.that([*dict.fromkeys(keys)] == sorted({*range(2500), *keys}),
                "no message overtakes those that the broker omitted")


def retained(checks, server):
    with Driver(server.place, "sink", server.sink("state") | {"format": "raw"}) as sink:
        sink.deliver(event("e1", "a/b+", current={"value": "v"}),
                     event("e2", current={"value": "v"}), event("e3", current=None))
        checks.equal([message[:2] for message in server.read("state")], [("a/b%2B", b"v")],
                     "a delete clears the retained message")
        sizes = range(99_780, 99_860)
        rejected = sink.deliver(*(event(f"e{n}", current={"value": "x" * n}) for n in sizes))
        checks.that(0 < len(rejected) < len(sizes), "no size near the limit stops the sink",
                    len(rejected))


def refusals(checks, server):
    place = server.place
    rules = place.write("acl", "topic readwrite open/#\n")
    own = Mosquitto(place, f"allow_anonymous true\nacl_file {rules}\nmessage_size_limit 1000\n"
                    "retain_available false").start()
    Driver(place, "sink", own.sink("open")).fails(checks, 2, "set retain = false")
    with Driver(place, "sink", own.sink("open") | {"retain": "false"}) as sink:
        rejected = sink.deliver(event("e1", current={"value": "x" * 1000}), event("e2"))
        checks.equal([*rejected], ["e1"], "a limit that the broker does not announce")
    sink = Driver(place, "sink", own.sink("closed") | {"retain": "false"})
    sink.send(event("e1", current=None))
    sink.fails(checks, 1, "closed/c/k: Not authorized")
    checks.equal([line for line in iter(sink.lines.get, None) if b"e1" in line], [],
                 "the refused event stays in the backlog")


def security(checks, server):
    place = server.place
    cert, key = place.certificate("mqtt")
    own = Mosquitto(place, f"cafile {cert}\ncertfile {cert}\nkeyfile {key}\nrequire_certificate "
                    f"true\npassword_file {Mosquitto.password_file(place)}").start()
    good = {"url": f"mqtts://{own.address}", "ca_file": cert, "cert_file": cert, "key_file": key,
            "username": "ann", "password_file": place.write("password", PASSWORD + "\n")}
    logins(checks, own, [good], [
        (good | {"password_file": place.write("wrong", "hunter2")}, "check the credentials"),
        (good | {"ca_file": None}, "certificate"),
        (good | {"url": f"mqtts://localhost:{own.port}"}, "host name"),
        (good | {"url": f"mqtts://{server.address}"}, "cannot connect")])


def test(checks):
    with Place("mqtt") as place:
        concurrently(checks, [*CASES, kills, sessions, keepalive, overflow, retained, refusals,
                              security], Mosquitto(place).start())


main(test)
