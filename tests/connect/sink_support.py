# SPDX-License-Identifier: Apache-2.0
"""Lets a test play the driver of a sink, line by line, and keep a replica as the protocol says."""

import json
import os
import select
import socket
import sys
import uuid

from harness import WAIT_SECONDS, section, tail

RELAY = f"""#!{sys.executable} -S
import json, os, socket
data = b""
while b"\\n" not in data and (part := os.read(0, 1024)):
    data += part
hello = json.loads(data.partition(b"\\n")[0])
if not hello.get("check"):
    test = socket.socket(socket.AF_UNIX)
    test.connect(hello["settings"]["socket"])
    socket.send_fds(test, [data[data.index(b"\\n"):]], [0, 1])
    test.recv(1)
    raise SystemExit(1)
"""


def put(key, value, collection="c", **more):
    return {"op": "put", "collection": collection, "key": key, "value": value, **more}


def txn(node, operations, *flags):
    """Commits operations, and creates missing collections. A name may give the type."""
    data = "\n".join(map(json.dumps, operations))
    while (answer := node.json("txn", "s", *flags, data=data)).code != 0:
        assert "there is no collection" in answer.err, answer
        name = answer.error()["message"].split('"')[1]
        node.must("collection", "s", name, "--type", name if name in ("map", "set") else "register")
    return answer.one()


def ops(events):
    return [(event["data"]["op"], event["data"].get("key")) for event in events]


class Tap:
    """Owns the pipes of the sink "tap". Call attach() whenever its driver starts."""

    def __init__(self, node, **settings):
        self.node = node
        self.listener = socket.create_server(node.folder + ".tap", family=socket.AF_UNIX)
        self.listener.settimeout(WAIT_SECONDS)
        self.connection = None
        self.replica = {}
        self.configure(**settings)

    def configure(self, *others, **settings):
        self.node.configure(section("sink", "tap", settings, driver=self.node.place.path("relay"),
                                    socket=self.node.folder + ".tap"), *others)

    def attach(self):
        """Ends the previous driver, if it still runs, and waits for the next."""
        if self.connection:
            self.connection.close()
            os.close(self.input)
            os.close(self.output)
        self.connection = self.listener.accept()[0]
        # With the pipes comes what the driver has read, from the end of the first line on.
        surplus, (self.input, self.output), *_ = socket.recv_fds(self.connection, 1024, 2)
        self.pending = bytearray(surplus[1:])
        self.bytes = 0
        self.say(ready=True)
        return self

    def start(self):
        self.node.start()
        return self.attach()

    def say(self, **line):
        os.write(self.output, json.dumps(line).encode() + b"\n")

    def waiting(self, seconds):
        return bool(self.pending or select.select([self.input], [], [], seconds)[0])

    def line(self):
        while (end := self.pending.find(b"\n")) < 0:
            ready = select.select([self.input], [], [], WAIT_SECONDS)[0]
            part = os.read(self.input, 1 << 20) if ready else b""
            assert part, f"no event arrives:\n{tail(self.node.log)}"
            self.pending += part
        line = json.loads(self.pending[:end])
        self.bytes += end + 1 if "id" in line else 0
        del self.pending[:end + 1]
        return line

    def batch(self):
        return list(iter(self.line, {"flush": True}))

    def settle(self, events):
        for data in (event["data"] for event in events):
            if "current" in data:
                self.replica[data["collection"], str(data["key"])] = data
            elif data["op"] == "reset.end" and data["keys"]:
                self.replica = {key: old for key, old in self.replica.items()
                                if old["version"] == data["version"]}
        self.say(ack=events[-1]["id"])
        return events

    def until(self, **wanted):
        """Settles batches up to one with an event whose data has these members."""
        events = []
        while True:
            events += (batch := self.settle(self.batch()))
            if any(wanted.items() <= event["data"].items() for event in batch):
                return events

    def drain(self):
        """Settles and returns the events of all that has been committed."""
        key = uuid.uuid4().hex
        txn(self.node, [put(key, "", "mark")])
        return [event for event in self.until(op="put", key=key)
                if event["data"].get("collection") != "mark"]

    def table(self, collection="c"):
        return {key: data["current"] for (name, key), data in self.replica.items()
                if name == collection and data["current"] is not None}
