# SPDX-License-Identifier: Apache-2.0
"""The cases that the NATS, MQTT and Pulsar drivers all pass, and shared test code."""

import base64
import json
import queue
import subprocess
import threading
from pathlib import Path

import kill_suite
from harness import MESHNODE, WAIT_SECONDS, free_port, section, tail, wait

SPACE = "5a" * 16
RAW = {"format": "raw", "value": "text", "collection": "inbox"}
KEYS = [b"plain", b"", b"a.b/c", b".", b"..a..", b"/", b"//a/", b"*", b">", b"a.*.>", b"+", b"#",
        b"a/+/#", b" a b\t", b"%", b"%25", b"%2E", b"50%41", b"\0", b"a\0b", b"\xff\xfe", b"\x7f",
        b"b64:_w", b"$SYS", b"k\r\nNats-Rollup: all\r\n\r\nPUB x 0\r\n", b"a/" * 230, b"a." * 230,
        b"\xff" * 470, "é世😀".encode(), "\u0085".encode(), "\ufffe\ufdd0\U0001ffff".encode()]
VALUES = [{"value": ""}, {"value": "", "type": "bytes"}, {"value": None}, {"value": "a\0\né"},
          {"value": {"b64": "_wA"}}, {"value": 1.5}, {"value": True}, {"value": {"a": [1, None]}},
          {"value": "9007199254740993", "type": "int"}, {"value": "nan", "type": "float"},
          {"value": "[1.10,123456789012345678901234567890]", "type": "json"},
          {"value": {"b64": "gaFhAQ"}, "type": "msgpack"}, {"value": "v", "due_ms": 4 * 10 ** 12}]


def b64(data):
    return {"b64": base64.urlsafe_b64encode(data).decode().rstrip("=")}


def texts(*keys):
    return [(str(key), b"v", {}) for key in keys]


def event(name, key="k", **data):
    return {"id": name, "specversion": "1.0", "source": "other", "type": "meshsync.put",
            "time": "2026-01-01T00:00:00.000Z", "subject": f"c/{key}",
            "data": {"collection": "c", "op": "put", "key": key, **data}}


class Driver:
    """A driver for which the test plays the node, to choose its position and acknowledgements."""

    def __init__(self, place, role, settings, position=None, **hello):
        settings = {key: str(value) for key, value in settings.items() if value is not None}
        self.process = place.adopt(subprocess.Popen(
            [Path(MESHNODE).with_name(f"meshnode-{settings.pop('driver')}")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.position, self.lines = position, queue.SimpleQueue()
        self.send({"protocol": 1, "role": role, "name": "test", "space": SPACE,
                   "settings": settings, "position": position, **hello})
        threading.Thread(target=self.collect, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def collect(self):
        for line in self.process.stdout:
            self.lines.put(line)
        self.lines.put(None)

    def send(self, *lines):
        self.process.stdin.write("".join(
            json.dumps(line, separators=(",", ":")) + "\n" for line in lines).encode())
        self.process.stdin.flush()

    def until(self, condition):
        """The lines up to the first that meets the condition."""
        lines = []
        while not lines or not condition(lines[-1]):
            if (line := self.lines.get(timeout=WAIT_SECONDS)) is None:
                raise RuntimeError(f"the driver ended: {self.failure()} after {lines[-3:]}")
            lines.append(json.loads(line, parse_float=lambda digits: ("number", digits)))
        return lines

    def commit(self, ack=True):
        """The operations and dead letters of the next transaction."""
        *lines, end = self.until(lambda line: "commit" in line)
        self.position = end["commit"]
        if ack:
            self.send({"ack": self.position})
        return [line for line in lines if "op" in line or "reject" in line]

    def take(self, count):
        lines = []
        while len(lines) < count:
            lines += self.commit()
        return lines

    def keys(self, count):
        return [line.get("key") for line in self.take(count)]

    def deliver(self, *events):
        """The reasons for which a sink rejects events, by id."""
        self.send(*events, {"flush": True})
        return {line["reject"]: line["reason"] for line in self.until(
            lambda line: line.get("ack") == events[-1]["id"]) if "reject" in line}

    def failure(self):
        return self.process.wait(WAIT_SECONDS), self.process.stderr.read().decode().strip()

    def fails(self, checks, code, words):
        got = self.failure()
        checks.that(got[0] == code and words in got[1].split("\n")[-1],
                    f"exit code {code} and the message '{words}'", got)


def write(node, operations, space="s", collection="c"):
    node.must("collection", space, collection, "--type", "register")
    node.must("txn", space, data="".join(
        json.dumps({"op": "put", "collection": collection, **line}) + "\n" for line in operations))


def bridge(checks, server, form):
    """Two spaces share one topic in both directions."""
    name = f"bridge-{form}"
    server.create(name)
    target = {"collection" if form == "raw" else "collections": "c"}
    first, second = nodes = [server.place.node(f"{name}-{i}").configure(
        section("source", "b", server.source(name), format=form, **target),
        section("sink", "b", server.sink(name), format=form, collections="c")).start()
        for i in range(2)]
    for node in nodes:
        node.wait_state("source/b", "running")
        node.wait_state("sink/b", "running")

    def contents(node):
        return [[row.get(member) for member in ("key", "value", "type", "due_ms")]
                for row in node.json("export", "s", "c").lines()]

    def agree(count, what):
        checks.that(wait(lambda: len(got := contents(first)) == count and got == contents(second)),
                    f"{form}: {what}", ([row for row in contents(first) if row not in
                                         contents(second)], tail(first.log), tail(second.log)))

    puts = [{"key": b64(key), "value": i} for i, key in enumerate(KEYS)]
    puts += [{"key": f"v{i}", **value} for i, value in enumerate(VALUES)]
    write(first, puts)
    agree(len(puts), "any key and value arrives unchanged")
    write(second, [{"op": "del", "key": b64(key)} for key in KEYS])
    agree(len(VALUES), "deletes arrive, and empty values stay")
    write(first, [{"key": "last", "value": 0}])
    agree(len(VALUES) + 1, "a later write arrives")
    for node in nodes:
        checks.equal(len(kill_suite.history(node, "c")), len(puts) + len(KEYS) + 1,
                     f"{form}: no write returns to its space")
        checks.equal(node.dead_letters("source/b") + node.dead_letters("sink/b"), [],
                     f"{form}: no dead letters")
        node.stop()


def bridge_raw(checks, server):
    bridge(checks, server, "raw")


def bridge_cloudevents(checks, server):
    bridge(checks, server, "cloudevents")


def foreign_messages(checks, server):
    server.create("foreign")
    with Driver(server.place, "source", server.source("foreign") | RAW) as source:
        source.commit()
        server.publish("foreign", [("50%41", b"a", {}), ("100%", b"b", {"empty": ""}),
                                   ("bad", b"\xff", {}), ("gone", None, {"Status": "503"})])
        checks.equal([(line.get("op"), line.get("key"), line.get("value", line.get("raw")))
                      for line in source.take(4)],
                     [("put", "50%41", "a"), ("put", "100%", "b"), (None, None, b64(b"\xff")),
                      ("del", "gone", None)], "messages of other producers")
        source.process.stdin.close()
        checks.equal(source.failure(), (0, ""), "the source ends with its input")


def raw_sink(checks, server):
    server.create("raw")
    with Driver(server.place, "sink", server.sink("raw") | {"format": "raw"}) as sink:
        rejected = sink.deliver(event("e1", current={"value": server.too_large}),
                                event("e2", current={"value": "text"}), event("e3", continued=True))
        checks.that([*rejected] == ["e1"] and "too large" in rejected["e1"], "a refusal", rejected)
        sink.process.stdin.close()
        checks.equal(sink.failure(), (0, ""), "the sink ends with its input")
    header = {"nats": "ce-id", "mqtt": "id", "pulsar": "ce_id"}[server.driver]
    checks.equal([(key, body, headers[header]) for key, body, headers in server.read("raw")],
                 [("k", b"text", "e2")], "another client reads key, body and id")


def latest(checks, server):
    server.create("latest")
    server.publish("latest", texts("old", "older"),
                   **{"mqtt": {"retain": True}, "nats": {},
                      "pulsar": {"batching_enabled": True}}[server.driver])
    settings = server.source("latest") | RAW | {"start": "now"}
    with Driver(server.place, "source", settings) as source:
        checks.equal(source.commit(), [], "start = now stores its position at once")
    server.publish("latest", texts("new"))
    with Driver(server.place, "source", settings, source.position) as source:
        checks.equal(source.keys(1), ["new"], "and misses nothing after a restart")


def bad_settings(checks, server):
    place, scheme = server.place, server.url.split("//")[0]
    name = "subject" if server.driver == "nats" else "topic"
    for role, good in (("source", server.source("t") | RAW), ("sink", server.sink("t"))):
        Driver(place, role, good, check=True).fails(checks, 0, "")
        for bad, words in (({"url": None}, "url"), ({"url": f"{scheme}//:1"}, "invalid url"),
                           ({"url": server.address}, "invalid url"), ({"colour": "red"}, "colour"),
                           ({"url": f"{scheme}//a:b@{server.address}"}, "credentials"),
                           ({name: "a.>.b/#x"}, f"invalid {name}"),
                           ({"ca_file": server.config}, "need a url"),
                           ({"key_file": server.config}, "cert_file"),
                           ({"password_file": place.path("missing")}, "password_file")):
            Driver(place, role, good | bad, check=True).fails(checks, 2, words)


def logins(checks, server, accepted, refused):
    """Messages pass with each of the `accepted` settings. `refused` has pairs of settings and the
    words that the connector's error must have."""
    place = server.place
    for i, login in enumerate(accepted):
        server.create(name := f"login{i}")
        with (Driver(place, "source", server.source(name) | RAW | login) as source,
              Driver(place, "sink", server.sink(name) | {"format": "raw"} | login) as sink):
            source.commit()
            sink.deliver(*(event(f"e{n}", n, current={"value": n * 70_000}) for n in "abc"))
            checks.equal(source.keys(3), [*"abc"], f"messages pass with {[*login]}")
    nowhere = f"{server.url.split('//')[0]}//127.0.0.1:{free_port()}"
    refused = [*refused, ({"url": nowhere}, nowhere)]
    node = place.node(f"logins-{server.port}").configure(*(
        section("source", f"n{i}", server.source("login0") | RAW | login, retry_min="5min",
                retry_max="5min") for i, (login, _) in enumerate(refused))).start()
    for i, (_, words) in enumerate(refused):
        error = node.wait_state(f"n{i}", "retrying")["error"]
        print(f"refused: {error}")
        checks.that(words in error and words in str(node.must("status").lines()),
                    f"status has '{words}'", error)
    node.stop()
    checks.that("hunter2" not in tail(node.log, 1000), "the log has no password")


class Kills(kill_suite.Adapter):
    def __init__(self, server, **options):
        """`options` are those of the server's publish()."""
        super().__init__(server.place)
        self.server, self.driver, self.options = server, server.driver, options
        self.source = server.source("in") | RAW | {"value": "json"}
        self.sink = server.sink("out")
        self.sink_poison = ("poison", {"text": server.too_large})

    def publish(self, messages):
        self.server.publish("in", [(key, json.dumps(value).encode(), {})
                                   for key, value in messages], **self.options)

    def received(self):
        return [json.loads(body) for _, body, _ in self.server.read("out")]


def series(checks, server):
    server.create("series")
    settings = server.source("series") | RAW | {"value": "json", "keep": "all"}
    with Driver(server.place, "source", settings) as source:
        source.until(lambda line: "ready" in line)
        server.publish("series", [("oven", body, {}) for body in (b"1", b"1", b"\xef\xbb\xbf2")])
        checks.equal(list({line["key"]: (line["key"][:5], line["value"])
                           for line in source.take(3)}.values()),
                     [("oven/", value) for value in "112"], "each message has its own key")
    if key := {"mqtt": "topic", "nats": "subject"}.get(settings["driver"]):
        Driver(server.place, "source", settings | {key: "a,b", "strip_prefix": None},
               check=True).fails(checks, 2, "one filter")


def the_decoder_is_used(checks, server):
    server.create("decoded")
    settings = {**server.source("decoded"), "collection": "c", "key_field": "id"}
    with Driver(server.place, "source", settings) as source:
        source.commit()
        server.publish("decoded", [("a", body, {}) for body in (b'{"id":7}', b"{}", b'{"id":8}')])
        checks.equal(source.keys(3), ["7", None, "8"], "keys from a field, and a dead letter")


CASES = [the_decoder_is_used,
         bridge_raw, bridge_cloudevents, foreign_messages, raw_sink, latest, bad_settings, series]
