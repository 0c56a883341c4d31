# SPDX-License-Identifier: Apache-2.0
"""The NATS driver works against a real server, and never skips a message in silence. The formats
of the Pulsar driver, which is written in Python, agree with those of this C driver."""

import importlib.util
import json
import signal
import ssl
import sys

import kill_suite
from broker_cases import CASES, RAW, SPACE, VALUES, Driver, Kills, b64, event, logins, texts
from broker_servers import PASSWORD, Nats
from harness import ROOT, Place, concurrently, main, section, wait


def kills(checks, server):
    own = Nats(server.place).start()
    own.create("in")
    own.create("out")
    kill_suite.run(checks, adapter := Kills(own))
    ids = [delivered["id"] for delivered in adapter.received()]
    checks.equal(len(ids), len(set(ids)), "the server drops repeated events")


def gaps(checks, server):
    def start(position, **more):
        return Driver(server.place, "source", server.source("gaps") | RAW | more, position)

    start(None).fails(checks, 1, "stream gaps does not exist")
    server.create("gaps", max_msgs=4)
    server.publish("gaps", texts(1, 2))
    with start(None) as source:
        source.take(2)
    position = source.position
    server.publish("gaps", texts(3, 4, 5, 6))
    server.call(lambda js: js.delete_msg("gaps", 4))
    with start(position, subject=None, strip_prefix=None) as source:
        checks.equal(source.keys(3), ["gaps.3", "gaps.5", "gaps.6"],
                     "neither trimming what was read nor deleting one message is a gap")
    server.publish("gaps", texts(7, 8))
    start(position).fails(checks, 2, "discarded messages 3 to 4")
    with start(position, on_gap="skip") as source:
        checks.equal(source.keys(4), [*"5678"], "on_gap = skip")
    server.call(lambda js: js.purge_stream("gaps"))
    start(position).fails(checks, 2, "discarded messages 3 to 8")
    server.call(lambda js: js.delete_stream("gaps"))
    server.create("gaps")
    start(position).fails(checks, 2, "recreated")
    server.publish("gaps", texts(1, 2, 3))
    start(position).fails(checks, 2, "recreated")
    for wrong in (7, {}, position | {"stream": "other"}, position | {"sequence": -1}):
        start(wrong).fails(checks, 2, "stored position")
    server.create("queue", retention="workqueue")
    start(None, stream="queue").fails(checks, 2, "limits retention")


def backlog(checks, server):
    """A backlog takes several pulls, and a purge between two of them is a gap."""
    server.create("backlog")
    messages = [(str(n), b"x" * 90_000, {}) for n in range(120)]
    settings = server.source("backlog") | RAW
    with Driver(server.place, "source", settings) as source:
        source.commit()
        for start in range(0, 120, 20):
            server.publish("backlog", messages[start:start + 20])
        server.publish("backlog", texts(*range(120, 8500)))
        checks.that(source.keys(8500) == [*map(str, range(8500))], "a backlog arrives in order")
        source.process.send_signal(signal.SIGSTOP)
        server.publish("backlog", messages)
        server.call(lambda js: js.purge_stream("backlog"))
        source.process.send_signal(signal.SIGCONT)
        source.fails(checks, 2, "before they were read")


def resync(checks, server):
    server.create("resync")
    server.publish("resync", texts("a", "b"))
    node = server.place.node("resync").configure(
        section("source", "in", server.source("resync") | RAW)).start()
    wait(lambda: len(node.values("inbox")) == 2)
    server.call(lambda js: js.delete_stream("resync"))
    server.create("resync")
    server.publish("resync", texts("c"))
    checks.that("resync source/in" in node.wait_state("in", "failed")["error"],
                "a running source notices a recreated stream")
    node.must("connector", "resync", "source/in")
    checks.that(wait(lambda: "c" in node.values("inbox")), "and the remedy works")


def filtered(checks, server):
    server.create("filtered")
    server.publish("filtered", texts("no", "yes.1", "no", "yes.2", "no", "no"))
    settings = server.source("filtered") | RAW | {"subject": "filtered.yes.*"}
    with Driver(server.place, "source", settings) as source:
        checks.equal(source.keys(2), ["1", "2"], "the filter applies")
        checks.equal(source.commit(), [], "an idle source moves past other subjects")
    server.call(lambda js: js.purge_stream("filtered"))
    server.publish("filtered", texts("no", "yes.3"))
    with Driver(server.place, "source", settings, source.position) as source:
        checks.equal(source.keys(1), ["3"], "so their removal is no gap")


def refusals(checks, server):
    def start(subject="full"):
        return Driver(server.place, "sink", server.sink(subject) | {"format": "raw"})

    events = [event("e1", current={"value": "x" * 2000}), event("e2", current={"value": "small"})]
    (sink := start()).send(*events)
    sink.fails(checks, 1, "one with the subjects full.>")
    server.create("full", max_bytes=1500, discard="new")
    (sink := start()).send(*events)
    sink.fails(checks, 1, "maximum bytes exceeded")
    checks.equal(server.read("full"), [], "no write overtakes a refused one of its key")
    server.call(lambda js: js.update_stream(name="full", subjects=["full.>"], max_msg_size=3000))
    for subject in ("full", "full", "full.second"):
        with start(subject) as sink:
            checks.equal([*sink.deliver(*events, event("e3", current={"value": "x" * 3000}))],
                         ["e3"], "a message above the stream's limit is a dead letter")
    checks.equal([(key, headers["ce-id"]) for key, _, headers in server.read("full")],
                 [("k", "e1"), ("k", "e2"), ("second.k", "e1"), ("second.k", "e2")],
                 "the stream drops repeats, but not the events of a second sink")


def security(checks, server):
    place = server.place
    cert, key = place.certificate("nats")
    wrong = place.write("wrong", "hunter2")
    password = json.dumps(PASSWORD, ensure_ascii=False)
    own = Nats(place, f'tls {{cert_file: "{cert}", key_file: "{key}", ca_file: "{cert}", '
               "verify: true, timeout: 60}\njetstream {domain: hub}\n"
               f"authorization {{timeout: 60, users: [{{user: ann, password: {password}}}, "
               f'{{user: bob, password: {password}, permissions: {{publish: "x"}}}}]}}').start()
    context = ssl.create_default_context(cafile=cert)
    context.load_cert_chain(cert, key)
    own.login = {"tls": context, "user": "ann", "password": PASSWORD}
    good = {"url": f"tls://{own.address}", "ca_file": cert, "cert_file": cert, "key_file": key,
            "username": "ann", "password_file": place.write("password", PASSWORD + "\n")}
    logins(checks, own, [good], [
        (good | {"password_file": wrong}, "check the credentials"),
        (good | {"username": "bob"}, "Permissions Violation"),
        (good | {"ca_file": None}, "certificate"),
        (good | {"url": f"tls://localhost:{own.port}"}, "mismatch"),
        (good | {"url": f"tls://{server.address}"}, "cannot connect")])
    with Driver(place, "source", own.source("login0") | RAW | good | {"domain": "hub"}) as source:
        checks.equal(source.keys(3), [*"abc"], "a JetStream domain")
    own = Nats(place, f"authorization {{timeout: 60, token: {password}}}").start()
    own.login = {"token": PASSWORD}
    logins(checks, own, [{"token_file": good["password_file"]}],
           [({"token_file": wrong}, "check the credentials")])


def python_driver():
    spec = importlib.util.spec_from_file_location(
        "meshnode_driver", f"{ROOT}/programs/drivers/pulsar/meshnode_driver.py")
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    sys.dont_write_bytecode = True
    spec.loader.exec_module(module)
    return module


def python_encodes(checks, server, python, form, events):
    """Returns the messages of the C driver."""
    server.create(name := f"encode-{form.get('value')}")
    encoder, messages, rejected = python.Encoder(python.Settings(form)), [], {}
    for line in events:
        try:
            messages += filter(None, [encoder.encode(json.dumps(line, separators=(",", ":")))])
        except python.Rejected as problem:
            rejected[line["id"]] = str(problem)
    with Driver(server.place, "sink", server.sink(name) | form) as sink:
        checks.equal(rejected, sink.deliver(*events), f"{form}: Python rejects the same events")
    sent = [(key, body, {header.lower().replace("ce-", "ce_"): value
                         for header, value in headers.items() if header != "Nats-Msg-Id"})
            for key, body, headers in server.read(name)]
    checks.equal([(ours, theirs) for ours, theirs in zip(messages, sent, strict=True)
                  if (ours.body or b"", ours.headers) != theirs[1:]], [],
                 f"{form}: Python sends the same messages")
    return sent


def odd_messages():
    bodies = [b"", b"text", b"\xff", b" [1.10,\n1e999] ", b"NaN", b'"\\ud800"', b'{"b64":"_w"}',
              b'{"a":1,"a":2}', b"1 2", b"\xef\xbb\xbf1", b"[" * 5000, b"9" * 400, b'"\\u0000"']
    headers = [{}, {"source": SPACE}, *({"CE-SpecVersion": "1.0", name: value} for name, value in (
        ("ce_source", SPACE), ("content-type", "text/plain"), ("datacontenttype", "a/b+json; x"),
        ("content-type", "application/cloudevents+json"), ("id", "1"),
        *(("valuetype", kind) for kind in ("scalar", "set", "msgpack", "content", "x"))))]
    headers += [{"specversion": "1.0", "valuetype": "text", "duems": due}
                for due in ("5", "-5", "soon", "1.5", "9" * 19)]
    foreign = {"specversion": "1.0", "id": "1", "source": "app", "type": "sale"}
    events = [foreign | more for more in (
        {}, {"id": 1}, {"data": "é"}, {"data": ""}, {"data": [1.5]}, {"data_base64": "/w=="},
        {"subject": 5}, {"subject": None}, {"subject": "\ud800"}, {"data": "\ud800"},
        {"data_base64": "!"}, {"data_base64": 5}, {"source": SPACE}, {"type": "meshsync.put"},
        {"data_base64": "e30=", "datacontenttype": "application/json"}, {"subject": "s"},
        {"data_base64": "AAé"})]
    events += [event("e", **{"current": {"value": 1}} | data) for data in (
        {"collection": "meshsync.x"}, {"collection": "else"}, {"collection": 5}, {"key": 5},
        {"key": b64(b"\xff")}, {"key": {"b64": "!"}}, {"key": {"b64": {"b64": "QUE"}}},
        {"key": "k" * 2000}, {"current": 5}, {"current": {"value": 1, "type": 5}},
        {"current": {"value": 1, "due_ms": "5"}})]
    events.append(event("e", current=None) | {"source": SPACE})
    return [*(("k", body, header) for body in bodies for header in headers),
            *((key, json.dumps(line, indent=1).encode(), {}) for line in events for key in "k%")]


def python_formats(checks, server):
    python = python_driver()
    forms = [{}, *({"format": "raw", "value": value} for value in ("bytes", "text", "json"))]
    currents = [*VALUES, None, {"value": 3, "type": "counter"}, {"value": ["a"], "type": "set"},
                {"value": {"b64": "_w"}, "type": "map"}, {"value": "{}", "type": "bytes"},
                {"value": {"b64": "gaFhAQ"}, "type": "msgpack", "unpacked": {"a": 1}},
                {"value": {"array": [1.5], "dtype": "f4", "shape": [1]}, "type": "array"},
                {"value": {"a": 1}, "type": "map", "fields": [{"field": ["a"], "value": 1}]},
                {"value": {"a": 1}, "type": "map", "fields": None},
                {"value": {"content": "00", "size": 1}, "type": "content"}]
    events = [event("large", too_large=True), event("continued", continued=True),
              event("reset") | {"type": "meshsync.reset", "data": {"op": "reset"}},
              *(event(f"e{i}", current=current) for i, current in enumerate(currents))]
    messages = odd_messages()
    for form in forms:
        messages += python_encodes(checks, server, python, form, events)
    server.create("decode")
    server.publish("decode", messages)
    for form in [{"collections": "c, d"}, {"collections": "*"}, {"collection": "c", "keep": "all"},
                 *(form | {"collection": "c"} for form in forms)]:
        decoder, lines, differences = python.Decoder(python.Settings(form), SPACE), {}, []
        with Driver(server.place, "source", server.source("decode") | form) as source:
            while not source.position or source.position["sequence"] < len(messages):
                lines |= {line.get("id", line.get("reject")): line for line in source.commit()}
        for n, (key, body, headers) in enumerate(messages, 1):
            message = python.Message(key.strip("%").encode(), body or None, headers)
            ours = json.loads(decoder.decode(f"decode/{n}", message) or "null",
                              parse_float=lambda digits: ("number", digits))
            if ours != lines.get(f"decode/{n}"):
                differences.append((message, ours, lines.get(f"decode/{n}")))
        checks.equal(differences[:3], [], f"{form}: Python writes the same operations")


def test(checks):
    with Place("nats") as place:
        concurrently(checks, [*CASES, kills, gaps, backlog, resync, filtered, refusals, security,
                              python_formats], Nats(place).start())


main(test)
