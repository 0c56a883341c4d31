# SPDX-License-Identifier: Apache-2.0
"""On servers with strict limits, the MQTT, NATS and webhook drivers deliver all that they can and
report the rest. They harm neither an archive nor another client."""

import contextlib
import json
import select
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

from broker_cases import RAW, Driver, b64, event, texts, write
from broker_servers import Mosquitto, Nats
from harness import SOAK, WAIT_SECONDS, Place, concurrently, free_port, main, section, wait
from test_webhook import Receiver, drive

RETAINED = 10000 if SOAK else 400
BODY = b"x" * (3000 if SOAK else 20000)  # Together, they exceed the buffers of a socket.


def mosquitto(place, *settings):
    lines = ["allow_anonymous true", "sys_interval 1", *settings]
    return Mosquitto(place, "\n".join(lines)).start()


def flood(server, count, qos, retain):
    with server.client() as client:
        for n in range(count):
            client.publish(f"d/{n}", BODY, qos, retain)
        client.publish("end", b"", 1).wait_for_publish(WAIT_SECONDS)


def follow(source, warning=None):
    """Plays the node until this warning is raised, or else until the source is ready. Returns keys
    and warnings. A source that ends leaves its error as the warning "exit"."""
    keys, warnings = [], {}
    for line in map(json.loads, iter(lambda: source.lines.get(timeout=WAIT_SECONDS), None)):
        if "commit" in line:
            source.position = line["commit"]
            source.send({"ack": line["commit"]})
        elif "op" in line:
            keys.append(line["key"])
        elif "text" in line:
            warnings[line["warning"]] = line["text"]
        if line.get("warning") == warning if warning else line.get("ready"):
            return keys, warnings
    return keys, warnings | {"exit": source.failure()}


def gave_up(warnings):
    code, error = warnings.get("exit", (0, ""))
    return code == 2 and "dropped retained messages" in error


def findings(place, role, settings):
    with Driver(place, role, settings, check=True, inspect=True) as driver:
        return {(line["finding"], line["subject"])
                for line in driver.until(lambda line: "inspected" in line)[:-1]}


def retained(checks, place):
    no_sys = "acl_file " + place.write("acl", "topic readwrite #\n")
    small = "max_inflight_bytes 20000\nmax_queued_bytes 20000"
    for qos, settings in ((1, ()), (1, (no_sys,)), (0, ()), (1, (small,)), (1, (small, no_sys))):
        server = mosquitto(place, *settings, "" if SOAK else "max_queued_messages 50")
        flood(server, count := 50 if small in settings else RETAINED, qos, True)
        with Driver(place, "source", server.source("d") | RAW) as source:
            keys, warnings = follow(source)
        print(f"QoS {qos} {settings}: {len(set(keys))} of {count}, {warnings}")
        if qos == 0 or small in settings:
            checks.that(len(set(keys)) == count or gave_up(warnings),
                        f"{settings}: the source is ready only with all of them", warnings)
        else:
            checks.equal((len(set(keys)), warnings), (count, {}), f"{settings}: all arrive")
        server.stop()


def retained_state(checks, place):
    """The session's queue is too small for the retained messages, until the operator raises it."""
    server = mosquitto(place, "max_inflight_bytes 20000", "max_queued_bytes 20000")
    flood(server, 20, 1, True)
    node = place.node("state").configure(section("source", "in", server.source("d") | RAW)).start()
    states = set()
    wait(lambda: states.add(node.connector("in")["state"]) or states - {"starting"})
    checks.equal(states - {"starting"}, {"failed"}, "the source is never running")
    server.stop()
    config = Path(server.config)
    config.write_text(config.read_text().replace("_bytes 20000", "_bytes 0"))
    server.start()
    node.must("connector", "restart", "in")
    node.wait_state("in", "running")
    checks.equal(len(node.values("inbox")), 20, "a restart reads the rest before it is running")


def busy_topic(checks, place):
    server, done = mosquitto(place), threading.Event()
    server.publish("d", texts(*range(200)), retain=True)

    def publish():
        with server.client() as client:
            while not done.wait(0.01):
                client.publish("d/live", b"v", 1)

    (publisher := threading.Thread(target=publish)).start()
    try:
        with Driver(place, "source", server.source("d") | RAW) as source:
            keys, warnings = follow(source)
        checks.equal((len({*keys} - {"live"}), warnings), (200, {}), "live messages delay no pass")
    finally:
        done.set()
        publisher.join()


def full_letters(checks, place):
    """Each message is a whole dead letter, or is still at the broker."""
    bodies = [b"\xff" * 90000, *(b"\xff%d" % n for n in range(9999))]
    for server in (mosquitto(place, "max_queued_messages 20000"), Nats(place).start()):
        server.create("d")
        node = place.node(f"letters-{server.driver}").configure(
            section("source", "in", server.source("d") | RAW)).start()
        node.wait_state("in", "running")
        server.publish("d", [("k", body, {}) for body in bodies])
        checks.that("are full" in node.wait_state("in", "waiting")["error"], "the source stops")
        server.publish("d", texts("last"))
        node.restart().wait_state("in", "waiting")
        kept = {letter["message"]["b64"] for letter in node.dead_letters("in")}
        checks.that(kept == {b64(body)["b64"] for body in bodies} and not node.values("inbox"),
                    f"{server.driver}: no message is lost, cut or passed", len(kept))
        node.must("connector", "discard", "in")
        checks.that(wait(lambda node=node: node.values("inbox")), "the rest follows")
        node.stop()


def full_session(checks, place):
    server = mosquitto(place, "max_queued_messages 5")
    node = place.node("full").configure(section("source", "in", server.source("d") | RAW)).start()
    server.publish("d", texts("first"), retain=True)
    wait(lambda: node.values("inbox"))
    node.stop()
    server.restart()
    server.publish("d", texts(*range(30)))
    node.start()
    checks.that(wait(lambda: "messages are missing" in str(node.json("doctor").lines()), 0.5),
                "doctor reports the overflow, although no later message arrives")


def restarts(checks, place):
    server, position = mosquitto(place), None
    for key, before in (("a", None), ("b", server.restart), ("c", None)):
        if before:
            before()
        with Driver(place, "source", server.source("d") | RAW, position) as source:
            lines = source.until(lambda line: "commit" in line)
            server.publish("d", texts(key, key, key))
            while sum(line.get("key") == key for line in lines) < 3:
                source.send({"ack": lines[-1]["commit"]})
                lines += source.until(lambda line: "commit" in line)
            position = lines[-1]["commit"]
            checks.equal([line for line in lines if "text" in line], [], "a restart is no gap")
    server.end(signal.SIGKILL)
    with Driver(place, "source", server.start().source("d") | RAW, position) as source:
        checks.that("earlier state" in follow(source, "session")[1]["session"], "but a crash is")


def read_until(source, condition):
    """Plays the node up to the commit after which all lines so far meet the condition."""
    lines = []
    while not lines or not condition(lines):
        lines += source.until(lambda line: "commit" in line)
        source.position = lines[-1]["commit"]
        source.send({"ack": source.position})
    return lines


def members(lines, name):
    return [line[name] for line in lines if name in line and [*line] != ["warning"]]


def position_of_0_3(checks, place):
    """Two nodes leave the session that they shared. The first one crashes meanwhile."""
    server, old, positions = mosquitto(place), "5f0c1d2e3a4b5c6d-7", {}
    settings = server.source("d") | RAW
    with Driver(place, "source", settings) as source:
        source.commit()
    server.publish("d", texts("queued"))
    with Driver(place, "source", settings, old, instance="a") as source:
        source.commit(ack=False)
    server.publish("d", texts("between"))
    for name, wanted in (("a", ({"queued", "between", "a"}, [])), ("b", ({"b"}, ["session"]))):
        with Driver(place, "source", settings, old, instance=name) as source:
            lines = read_until(source, lambda got, n=name: got[-1]["commit"]["session"] == n)
            server.publish("d", texts(name))
            lines += read_until(source, lambda got, n=name: n in members(got, "key"))
        checks.equal(({*members(lines, "key")}, members(lines, "warning")), wanted,
                     "one node reads the backlog, and the other reports it as lost")
        positions[name] = source.position
    server.publish("d", texts("both"))
    for name, position in positions.items():
        with Driver(place, "source", settings, position, instance=name) as source:
            lines = read_until(source, lambda got: "both" in members(got, "key"))
            checks.equal(members(lines, "warning"), [], "each has its own session")


def absent_with_qos_0(checks, place):
    server = mosquitto(place)
    node = place.node("qos0").configure(section("source", "in", server.source("d") | RAW)).start()
    with server.client() as client:
        wait(lambda: client.publish("d/k", b"v", 0) and node.values("inbox"))
    checks.that(not node.connector("in").get("warnings"), "no warning while the source runs")
    node.stop()
    node.start()
    checks.that(wait(lambda: "publish with QoS 1" in node.json("doctor").out, 0.5),
                "doctor reports the absence")
    node.stop()
    server = mosquitto(place, "acl_file " + place.write("acl0", "topic readwrite #\n"))
    with Driver(place, "source", server.source("d") | RAW) as source:
        follow(source)
        flood(server, RETAINED, 0, False)
        checks.that("not show" in follow(source, "overflow")[1]["overflow"], "a hidden counter")


def recreated_and_purged(checks, place):
    server, position = Nats(place).start(), None
    for recreate, wanted in ((True, []), (False, []), (True, ["recreated"])):
        if recreate and position:
            server.call(lambda js: js.delete_stream("p"))
        if recreate:
            server.create("p")
            server.publish("p", texts(*range(position["sequence"] if position else 1)))
        server.call(lambda js: js.purge_stream("p"))
        server.publish("p", texts("k"))
        with Driver(place, "source", server.source("p") | RAW, position) as source:
            lines = read_until(source, lambda got: members(got, "key"))
        checks.equal(members(lines, "warning"), wanted, "a stream without the message to compare")
        position = source.position


def two_nodes(checks, place):
    server, first = mosquitto(place), place.node("first")
    nodes = {"one": first, "two": place.node("second", None).join(first)}
    server.publish("d", texts("retained"), retain=True)
    for name, node in nodes.items():
        node.configure(section("source", "in", server.source("d") | RAW, collection=name)).start()
        wait(lambda node=node, name=name: node.values(name))
    first.stop()
    server.publish("d", texts("away"))
    wait(lambda: "away" in nodes["two"].values("two"))
    first.start()
    server.publish("d", texts("end"), retain=True)
    for name, node in nodes.items():
        wait(lambda node=node, name=name: "end" in node.values(name))
        checks.equal(sorted(node.values(name)), ["away", "end", "retained"], "each has a session")


def over_tls(checks, place):
    (cert, key), port = place.certificate("tls"), free_port()
    server = mosquitto(place, "max_queued_messages 20", f"listener {port} 127.0.0.1",
                       f"certfile {cert}", f"keyfile {key}")
    tls = {"url": f"mqtts://127.0.0.1:{port}", "ca_file": cert}
    with Driver(place, "source", server.source("d") | RAW | tls) as source:
        follow(source)
        flood(server, RETAINED, 1, False)
        keys = {}
        while len(keys) < RETAINED:
            keys |= dict.fromkeys(source.keys(1))
        checks.that([*keys] == [*map(str, range(RETAINED))], "a burst arrives whole and in order")


def forbidden_probe(checks, place):
    """The proxy acts as a broker that disconnects a client for subscribing below $SYS."""
    server, listener = mosquitto(place), socket.create_server(("127.0.0.1", 0))

    def proxy():
        while True:
            with (contextlib.suppress(OSError), listener.accept()[0] as client,
                  socket.create_connection(("127.0.0.1", server.port)) as broker):
                while True:
                    ready = select.select([client, broker], [], [])[0][0]
                    if not (data := ready.recv(65536)) or b"$SYS" in data:
                        break
                    (broker if ready is client else client).sendall(data)

    threading.Thread(target=proxy, daemon=True).start()
    server.publish("d", texts("k"), retain=True)
    url = f"mqtt://127.0.0.1:{listener.getsockname()[1]}"
    with Driver(place, "source", server.source("d") | RAW | {"url": url}) as source:
        keys, warnings = follow(source)
        keys = keys or source.keys(1)
        checks.equal(({*keys}, warnings), ({"k"}, {}), "the source works without its probe")


def late_probe(checks, place):
    """The link stalls at each pass over the retained messages, and has drained before the probe."""
    server = mosquitto(place, "max_queued_messages 50")
    listener = socket.create_server(("127.0.0.1", 0))

    def relay(client, broker):
        while ready := select.select([client, broker], [], [])[0]:
            if broker in ready:
                if not (data := broker.recv(65536)):
                    return
                client.sendall(data)
            elif len(head := client.recv(2, socket.MSG_WAITALL)) < 2:
                return
            else:  # Each packet of the source is shorter than 128 bytes.
                broker.sendall(packet := head + client.recv(head[1], socket.MSG_WAITALL))
                if b"d/#" in packet:
                    time.sleep(0.2)
                    while select.select([broker], [], [], 0.2)[0] and (data := broker.recv(65536)):
                        client.sendall(data)

    def proxy():
        while True:
            with (contextlib.suppress(OSError), listener.accept()[0] as client,
                  socket.socket() as broker):
                broker.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
                broker.connect(("127.0.0.1", server.port))
                relay(client, broker)

    threading.Thread(target=proxy, daemon=True).start()
    flood(server, RETAINED, 0, True)
    url = f"mqtt://127.0.0.1:{listener.getsockname()[1]}"
    with Driver(place, "source", server.source("d") | RAW | {"url": url}) as source:
        keys, warnings = follow(source)
    checks.that(len(set(keys)) == RETAINED or gave_up(warnings),
                "passes that end at the same message do not count as whole", len(set(keys)))


def unconfirmed_overflow(checks, place):
    server = mosquitto(place, "max_queued_messages 5")
    with server.client() as client:  # The counter appears after the first interval.
        counts = []
        client.on_message = lambda *_: counts.append(1)
        client.subscribe("$SYS/broker/publish/messages/dropped")
        wait(lambda: counts)
    with Driver(place, "source", server.source("d") | RAW) as source:
        follow(source)
        flood(server, RETAINED, 0, False)
        checks.that("QoS 0" in follow(source, "overflow")[1]["overflow"], "dropped messages")


def foreign_session(checks, place):
    server = mosquitto(place)
    command = ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(server.port), "-i", "app", "-c", "-q",
               "1", "-t", "app/#"]
    subprocess.run([*command, "-E"], check=True, timeout=WAIT_SECONDS)
    server.publish("app", texts("job"))
    server.publish("d", texts("k"), retain=True)
    for role, settings, wanted in (("source", server.source("d") | RAW, ("copy", "inbox")),
                                   ("sink", server.sink("d"), ("overwrite", "d/#"))):
        settings["client_id"] = "app"
        checks.that(wanted in findings(place, role, settings), f"the check finds {wanted}")
        Driver(place, role, settings).fails(checks, 2, "another client's")
    checks.equal(subprocess.check_output([*command, "-v", "-C", "1"], timeout=WAIT_SECONDS),
                 b"app/job v\n", "the other client keeps its message")


def mqtt_sink(checks, place):
    server = mosquitto(place, "max_inflight_messages 1", "max_queued_messages 2",
                       "max_keepalive 10")
    with Driver(place, "sink", server.sink("d")) as sink:
        checks.equal(sink.deliver(*(event(f"e{n}", str(n)) for n in range(50))), {}, "no refusal")
    checks.equal(len(server.read("d")), 50, "the sink keeps within the broker's window")
    server = mosquitto(place, "max_qos 0", "allow_zero_length_clientid false")
    Driver(place, "sink", server.sink("d")).fails(checks, 1, "max_qos")
    checks.that(("problem", "max_qos") in findings(place, "sink", server.sink("d")), "the check")


def nats_limits(checks, place):
    server = Nats(place, "max_pending: 350000\nmax_subscriptions: 4\nmax_control_line: 512\n"
                  "jetstream {limits {max_request_batch: 7, max_ack_pending: 3}}").start()
    server.create("s", max_consumers=1)
    server.publish("s", [(n, b"x" * (99_000 if n > 90 else 9), {}) for n in range(100)])
    settings = server.source("s") | RAW
    with Driver(place, "source", settings) as source:
        checks.equal(source.keys(100), [*map(str, range(100))], "pulls keep within the limits")
        Driver(place, "source", settings, name="other").fails(checks, 1, "raise max_consumers")
        checks.that({("copy", "inbox"), ("problem", "max_consumers")}
                    <= findings(place, "source", settings), "the check names the limit")
    wait(lambda: not any(c.num_waiting for c in server.call(lambda js: js.consumers_info("s"))))
    with Driver(place, "source", settings, source.position) as source:
        server.publish("s", texts("later"))
        checks.equal(source.keys(1), ["later"], "a crashed driver's consumer is replaced")
        source.process.send_signal(signal.SIGTERM)
        source.process.stdin.close()
        checks.equal(source.failure(), (0, ""), "the source stops")
    checks.that(("problem", "none.>") in findings(place, "sink", server.sink("none")), "no stream")
    with Driver(place, "sink", server.sink("s")) as sink:
        refused = sink.deliver(*(event(f"e{n}", "k" * n) for n in (1400, *range(460, 475), 1)))
        checks.that("max_control_line" in refused["e1400"] and "e474" in refused
                    and not {"e1", "e460"} & {*refused}, "long subjects are dead letters", refused)
    server.create("thin", max_msgs_per_subject=1, max_msg_size=500)
    checks.that(("warning", "max_msg_size") in findings(place, "sink", server.sink("thin")), "size")
    server.publish("thin", texts(*"abbb"))
    with Driver(place, "source", server.source("thin") | RAW | {"keep": "all"}) as source:
        checks.that("missing" in follow(source, "removed")[1]["removed"], "displaced messages")


def archive(checks, place):
    server, node = Nats(place).start(), place.node("archive")
    node.must("collection", "s", "rows", "--columns", "n:i8")
    settings = server.source("a") | RAW | {"value": "json", "keep": "all"}

    def read(name, *wanted):
        node.configure(*(section("source", name + target, settings, collection=target)
                         for target in ("inbox", "rows"))).start()
        for target in ("inbox", "rows"):
            wait(lambda t=target: node.connector(name + t).get("processed", 0) >= 2)
            checks.equal(sorted(row["n"] for row in node.values(target).values() if row), [*wanted],
                         f"{target} has each message once after the {name} source")
        node.stop()

    for name, numbers in (("first", (1, 2)), ("second", (3, 4))):
        if name == "second":
            server.call(lambda js: js.delete_stream("a"))
        server.create("a")
        server.publish("a", [("k", b'{"n": %d}' % n, {}) for n in numbers])
        read(name, *range(1, numbers[1] + 1))
    read("renamed", 1, 2, 3, 4)
    checks.equal(node.values("inbox")["k/a/1"], {"n": 1}, "the first message keeps its key")

    for count in (2, 3):  # The same keys, addresses and values as in the first stream.
        server.call(lambda js: js.delete_stream("a"))
        server.create("a")
        server.publish("a", [("k", b'{"n": %d}' % n, {}) for n in (1, 2)])
        read(f"equal{count}", *[1] * count, *[2] * count, 3, 4)
    read("reread", 1, 1, 1, 2, 2, 2, 3, 4)

    server.create("bell")
    server.publish("bell", [("k", None, {"ce-specversion": "1.0", "ce-type": "rang"})])
    for form in (RAW | {"keep": "all"}, {"collection": "c"}):
        with Driver(place, "source", server.source("bell") | form) as source:
            checks.equal(source.take(1)[0].get("value"), "null", "a message without data is stored")


def any_collection(checks, place):
    server, node = Nats(place).start(), place.node("any")
    server.create("b")
    write(node, [{"key": "k", "value": "mine"}])
    for owns, kind in ((None, "warning"), ("*", "overwrite")):
        node.configure(section("source", "b", server.source("b"), collections="*", owns=owns))
        found = node.must("connector", "check", "--config", node.config).one()["findings"]
        checks.equal([line["finding"] for line in found if line["subject"] == "c"], [kind],
                     "the check lists a collection that a message may name")


def webhook(checks, place):
    locked = iter([423])
    receiver = Receiver(lambda body: (409 if b"bad" in body else next(locked, 200)
                                      if len(json.loads(body)) == 1 else 200, {}))
    with Driver(place, "sink", {"driver": "webhook", "url": receiver.url, "batch": 4}) as sink:
        checks.equal([*sink.deliver(*({"id": name} for name in ("a", "bad", "c", "d")))], ["bad"],
                     "only the event that is refused each time becomes a dead letter")
    for status in (403, 408, 503):
        checks.equal(drive(url=Receiver(lambda _, s=status: (s, {})).url)[:2], (1, []), "waits")
    receiver = Receiver()
    for url, kind in ((receiver.url, "note"), (f"http://127.0.0.1:{free_port()}/", "problem")):
        checks.equal((findings(place, "sink", {"driver": "webhook", "url": url}),
                      receiver.requests), ({(kind, "url")}, []), "a check sends no request")


def test(checks):
    with Place("limits") as place:
        concurrently(checks, [retained, full_session, unconfirmed_overflow, foreign_session,
                              restarts, over_tls, forbidden_probe, mqtt_sink, nats_limits, archive,
                              position_of_0_3, two_nodes, any_collection, webhook,
                              absent_with_qos_0, recreated_and_purged, late_probe, retained_state,
                              busy_topic, full_letters], place)


main(test)
