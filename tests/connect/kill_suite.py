# SPDX-License-Identifier: Apache-2.0
"""The suite that every driver passes. Messages flow in both directions while the node, the drivers
and the server are killed at points that MESHSYNC_SEED selects. Afterwards, each source message is
in the history exactly once and in its key's order, the sink's receiver has each write under its one
id, and the one poison message of each direction is the only dead letter."""

import collections
import concurrent.futures
import json
import random
import threading
import time
from pathlib import Path

from harness import SEED, SOAK, section, tail, wait

BATCHES = 4  # Of each direction, around each kill.
KEYS = 50  # Source messages overwrite each other, so that their order matters.


class Adapter:
    """How the suite reaches one outside system. It calls these methods only while the server is up,
    and never kills the server during a call. Values are JSON objects."""

    driver = None
    server = None  # Has kill() and start().
    server_kills = 2
    commit_kills = 0  # For a source that makes a transaction of every few messages.
    source = None  # Settings of a source that writes to the collection "inbox".
    sink = None  # Settings of a sink for the collection "outbox".
    exactly_once = True  # Otherwise the source may lose or repeat messages at a kill.
    sink_poison = ("poison", {"n": -1})  # A key and a value that the sink rejects.

    def __init__(self, place):
        self.place = place

    def publish(self, messages):
        """Stores (key, value) pairs upstream, so that they survive a kill of the server."""
        raise NotImplementedError

    def publish_poison(self):
        """Stores one message upstream that must become a dead letter."""
        self.publish([("k" * 2000, {"n": -1})])

    def received(self):
        """All CloudEvents that the sink has delivered, with repeats."""
        raise NotImplementedError

    def deliveries(self):
        """The id, key and value of each delivery."""
        return [(event["id"], event["data"].get("key"),
                 (event["data"].get("current") or {}).get("value")) for event in self.received()]

    def id_of(self, version, index):
        return f"{version}-{index}"

    def inward(self, node):
        return Inward(self, node)


def history(node, collection, space="s"):
    """All operations on a collection, in the order in which the node applied them."""
    mark = f"end-{time.monotonic_ns()}"
    node.must("collection", space, "marks", "--type", "register")
    node.must("put", space, "marks", mark, "")
    operations = []
    with node.spawn("watch", space, "--from", "start") as watch:
        try:
            for line in map(json.loads, watch.stdout):
                if line.get("key") == mark:
                    return operations
                if line.get("collection", collection) == collection:
                    operations.append(line)
        finally:
            watch.kill()
    raise RuntimeError("the history ended early")


def difference(got, wanted):
    """Describes how two lists differ as multisets; "" if they do not."""
    got, wanted = collections.Counter(got), collections.Counter(wanted)
    return "; ".join(f"{items.total()} {word}, such as {list(items)[:3]}" for word, items
                     in (("missing", wanted - got), ("too many", got - wanted)) if items)


class Flow:
    """The traffic of one direction."""

    name = None
    poisons = 1

    def __init__(self, adapter, node):
        self.adapter, self.node = adapter, node
        self.random = random.Random(f"{SEED} {adapter.driver} {self.name}")
        self.lock = threading.Lock()  # Held while sending.
        self.count = 0
        self.batch_seconds = 0

    def values(self, count):
        self.count += count
        return [{"n": n, "text": "é'\"\\\n" + "x" * self.random.choice((0, 10, 100, 3000))}
                for n in range(self.count - count, self.count)]

    def burst(self, sending, poison):
        for batch in range(BATCHES):
            with self.lock:
                sending.release()
                begin = time.monotonic()
                self.send(self.values(self.random.randint(1, 40)))
                self.batch_seconds = time.monotonic() - begin
                if poison and batch == 0 and self.poisons:
                    self.poison()

    def settle(self):
        """Waits until a new message has passed, so that the next kill hits a working connector."""
        self.node.wait_state(self.name, "running")
        value, = self.values(1)
        self.send([value])
        if not wait(lambda: self.arrived(value)):
            raise RuntimeError(f"stuck: {self.node.connector(self.name)}\n{tail(self.node.log)}")


class Inward(Flow):
    name = "in"

    def __init__(self, adapter, node):
        super().__init__(adapter, node)
        self.sent = []

    def send(self, values):
        messages = [(f"k{value['n'] % KEYS}", value) for value in values]
        self.adapter.publish(messages)
        self.sent += messages

    def poison(self):
        self.adapter.publish_poison()

    def arrived(self, value):
        stored = self.node.values("inbox").get(f"k{value['n'] % KEYS}")
        if not self.adapter.exactly_once and stored != value:
            self.send([value])
        return stored is not None and stored["n"] == value["n"]

    def verify(self, checks, label):
        def plain(messages):
            """Sorted by key, and otherwise in order."""
            return sorted(((key, value["n"], hash(value["text"])) for key, value in messages),
                          key=lambda message: message[0])

        if self.adapter.exactly_once:  # Other partitions may be behind the last message.
            checks.that(wait(lambda: plain(self.node.values("inbox").items()) ==
                             plain(dict(self.sent).items())), f"{label}: the final values")
        got = plain((line["key"], line["value"]) for line in history(self.node, "inbox"))
        wanted = plain(self.sent)
        if self.adapter.exactly_once:
            checks.that(got == wanted, f"{label}: each message is in the history exactly once",
                        difference(got, wanted) or "their order differs")
        else:
            checks.equal(set(got) - set(wanted), set(), f"{label}: only what was sent is stored")
        return f"{len(wanted)} sent, {len(got)} stored"


class Outward(Flow):
    name = "out"

    def __init__(self, adapter, node):
        super().__init__(adapter, node)
        self.acknowledged = set()
        node.must("collection", "s", "outbox", "--type", "register")

    def write(self, pairs):
        return self.node.run("txn", "s", data="".join(
            json.dumps({"op": "put", "collection": "outbox", "key": key, "value": value}) + "\n"
            for key, value in pairs)).code == 0

    def send(self, values):
        """A write that the kill interrupts may or may not be committed. The history tells."""
        pairs = {f"k{value['n']}": value for value in values}
        if self.write(pairs.items()):
            self.acknowledged.update(pairs)

    def poison(self):
        key = self.adapter.sink_poison[0]
        self.write([self.adapter.sink_poison])
        wait(lambda: (code := self.node.run("get", "s", "outbox", key).code) == 0 or (
            code == 1 and self.write([self.adapter.sink_poison])))

    def arrived(self, value):
        return any(key == f"k{value['n']}" for _, key, _ in self.adapter.deliveries())

    def verify(self, checks, label):
        def digest(value):
            return hash(json.dumps(value, sort_keys=True))

        def got():
            return [(name, key, digest(value)) for name, key, value in self.adapter.deliveries()]

        wanted, indexes = set(), collections.Counter()
        for line in history(self.node, "outbox"):
            if line["key"] != self.adapter.sink_poison[0]:
                wanted.add((self.adapter.id_of(line["version"], indexes[line["version"]]),
                            line["key"], digest(line["value"])))
            indexes[line["version"]] += 1
        keys = {key for _, key, _ in wanted}
        checks.equal(self.acknowledged - keys, set(), f"{label}: acknowledged writes are kept")
        wait(lambda: keys <= {key for _, key, _ in got()}, 0.5)
        delivered = got()
        checks.equal(difference(set(delivered), wanted), "",
                     f"{label}: each write is delivered, always under the same id")
        return f"{len(wanted)} written, {len(delivered)} delivered"


def kill(victim, adapter, node, flows):
    if victim == "node":
        node.kill()
        # A command that found no node has the store open.
        with flows["out"].lock if "out" in flows else threading.Lock():
            node.start()
    elif victim == "server":
        with flows["in"].lock if "in" in flows else threading.Lock():
            adapter.server.kill()
            adapter.server.start()
    elif not wait(lambda: node.kill_driver(victim)):
        raise RuntimeError(f"there is no driver: {node.connector(victim)}")


def kill_while_committing(flow):
    """A node mostly waits, so few random kills fall within a commit. These kills hit a source
    that commits its backlog one transaction at a time."""
    node = flow.node
    config = Path(node.config).read_text()
    node.kill()
    node.configure(config.replace("[source in]\n", "[source in]\nbatch = 1\n"))
    for _ in range(flow.adapter.commit_kills):
        flow.send(flow.values(300))
        node.start()
        if not wait(lambda: node.connector("in").get("processed"), 0.005):
            raise RuntimeError(f"stuck: {node.connector('in')}")
        node.kill()
    node.configure(config).start()


def run(checks, adapter):
    chance = random.Random(f"{SEED} {adapter.driver}")
    node = adapter.place.node(f"kills-{adapter.driver}")
    flows, sections = {}, []
    if adapter.source is not None:
        flows["in"] = adapter.inward(node)
        sections.append(section("source", "in", {"driver": adapter.driver, **adapter.source}))
    if adapter.sink is not None:
        flows["out"] = Outward(adapter, node)
        sections.append(section("sink", "out", {"driver": adapter.driver, "start": "now",
                                                "collections": "outbox", **adapter.sink}))
    node.configure(*sections).start()
    victims = ["node"] * 3 + [*flows] * 2 + ["server"] * adapter.server_kills * bool(adapter.server)
    victims *= 4 if SOAK else 1
    chance.shuffle(victims)
    poisoned = chance.randrange(len(victims) - 1)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for turn, victim in enumerate(victims):
            if turn == 0 or chance.random() < 0.7:  # The other kills hit the recovery.
                list(pool.map(Flow.settle, flows.values()))
            sending = {name: threading.Semaphore(0) for name in flows}
            bursts = [pool.submit(flow.burst, sending[name],
                                  turn == poisoned and (adapter.exactly_once or name == "out"))
                      for name, flow in flows.items()]
            aim = victim if victim in flows else chance.choice([*flows])
            for _ in range(chance.randint(2, BATCHES - 1)):
                sending[aim].acquire(timeout=10)
            time.sleep(chance.random() * min(flows[aim].batch_seconds, 0.2))
            kill(victim, adapter, node, flows)
            for burst in bursts:
                burst.result()
    if adapter.commit_kills:
        kill_while_committing(flows["in"])

    for name, flow in flows.items():
        label = f"{adapter.driver} {name}, seed {SEED}"
        if name == "in" and not adapter.exactly_once:  # A kill could have lost it.
            flow.settle()
            flow.poison()
        flow.settle()
        kills = len(victims) + adapter.commit_kills
        print(f"{label}: {kills} kills, {flow.verify(checks, label)}", flush=True)
        wait(lambda flow=flow: len(node.dead_letters(flow.name)) >= flow.poisons)
        letters = node.dead_letters(name)
        checks.that(len(letters) == flow.poisons, f"{label}: {flow.poisons} dead letter",
                    f"{len(letters)}: {str(letters)[:600]}")
    checks.equal(node.run("verify", "s").code, 0, f"{adapter.driver}: the store verifies")
    checks.that(node.stop() == 0, f"{adapter.driver}: the node stops cleanly", tail(node.log))
