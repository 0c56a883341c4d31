#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""meshnode-pulsar, the driver for Apache Pulsar, and an example of a driver in Python. The build
joins this file and meshnode_driver.py into one program."""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import functools
import importlib
import json
import logging
import os
import re
import sys
import threading
import time
from typing import Any, NoReturn

from meshnode_driver import (BATCH_BYTES, FATAL, RETRY, Decoder, Encoder, Message, Rejected,
                             Settings, fail, finding, from_b64, spawn, start_decoder, to_b64,
                             to_json, utf8, write)

TIMEOUT_SECONDS = 30  # Of a request. It allows for a topic's move to another broker.
CONNECT_SECONDS = 15  # Covers a TLS handshake on a slow link.
WATCH_SECONDS = 2  # How often the driver looks for lost connections and new partitions.
IDLE_SECONDS = 2  # How often a waiting reader checks that it is at the end of its partition.
CURRENT_SECONDS = 10  # For how long that check shows that the reader was connected and waiting.
CHUNK_EXPIRY_SECONDS = 60  # The client then drops the chunks of an incomplete message.
ABANDONED_MS = 600_000  # Of publish time. The producer of an incomplete message has then failed.
READER = "meshsync"  # Begins the subscription of a partition's main reader.
UNREAD = [1 << 31, -1]  # The batch index and time of a mark whose message was never read.
PREFETCH_MESSAGES = 200  # For each partition. It bounds the memory under back-pressure.
PARTITIONS_MAX = 512  # Their positions fit the node's limit of 64 KiB.
KEY_HEADER = "meshsync_key"  # Has a key in base64url, if it is empty or not UTF-8.


@dataclasses.dataclass
class Chunked:
    """A chunked message that a reader has not delivered. Places are a ledger and an entry."""

    first: list[int]
    last: list[int]
    began: float
    passed_ms: int = 0  # The publish time of the first message that overtook it.
    dropped: float = 0  # When the client gave up on it.


class Log(logging.Logger):
    """The client shows single chunks, and up to where a subscription is acknowledged, only in its
    log. One thread writes these messages, before it delivers anything that follows."""

    def __init__(self) -> None:
        super().__init__("pulsar", logging.WARNING)
        self.cursors: dict[str, list[int]] = {}
        self.chunked: dict[str, dict[str, Chunked]] = {}  # By topic and the producer's id for it.
        self.receipt = ""  # Names the consumer of the latest entry.
        self.latest: Chunked | None = None

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        super().log(level, msg, *args, **kwargs)
        text = str(msg)
        if "Received Message" in text:
            self.receipt, self.latest = text, None
        elif "markDeletePosition" in text and (found := re.match(
                r"\[(\S+), .*markDeletePosition: \((-?\d+),(-?\d+),", text)):
            self.cursors[found[1]] = [int(found[2]), int(found[3])]
        elif text.startswith("Process message chunk"):
            reader = re.match(rf"\[(\S+), {READER}-reader-", self.receipt)
            if reader and (found := re.search(r"uuid: (.*), messageId: \((\d+),(\d+),", text)):
                at = [int(found[2]), int(found[3])]
                self.latest = self.chunked.setdefault(reader[1], {}).setdefault(
                    found[1], Chunked(at, at, time.time()))
                self.latest.last = at
        elif self.latest and text.startswith(("Received an uncached chunk", "Received a chunk who",
                                              "Filtered the chunked")):
            self.latest.dropped = time.time()


class Connection(logging.Handler):
    """The client and the first warning of a failure, which says more than its exceptions do."""

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self.warning, self.log = "", Log()
        self.oversize: concurrent.futures.Future[None] = concurrent.futures.Future()
        self.url, self.topic = settings.require("url"), settings.require("topic")
        if not re.fullmatch(r"pulsar(\+ssl)?://[^@/:\s][^@/\s]*/?", self.url):
            fail(FATAL, "invalid url: expected pulsar://HOST:PORT or pulsar+ssl://HOST:PORT, "
                 "without credentials")
        if not re.fullmatch(r"((persistent://)?[^/\s]+/[^/\s]+/)?[^/\s]+", self.topic):
            fail(FATAL, f"invalid topic '{self.topic}': expected NAME or "
                 "persistent://TENANT/NAMESPACE/NAME")
        self.ca, cert, key = map(settings.path, ("ca_file", "cert_file", "key_file"))
        token, password = settings.secret("token_file"), settings.secret("password_file")
        username = settings.get("username")
        if (self.ca or cert) and not self.url.startswith("pulsar+ssl"):
            fail(FATAL, "ca_file and cert_file need a url that starts with pulsar+ssl://")
        if (bool(cert) != bool(key) or bool(username) != bool(password)
                or sum(map(bool, (cert, username, token))) > 1):
            fail(FATAL, "set either token_file, or username and password_file, or cert_file and "
                 "key_file")
        try:
            self.pulsar = pulsar = importlib.import_module("pulsar")
            pulsar.Message.has_null_value  # Releases without it cannot tell a delete.
        except (ImportError, AttributeError):
            fail(FATAL, f"the pulsar driver needs a package; run '{sys.executable} -m pip install "
                 "\"pulsar-client>=3.13\"'")
        self.authentication = (pulsar.AuthenticationToken(token) if token else
                               pulsar.AuthenticationBasic(username, password) if username else
                               pulsar.AuthenticationTLS(cert, key) if cert else None)

    def emit(self, record: logging.LogRecord) -> None:
        if "Exceed maximum message size" in record.getMessage() and not self.oversize.done():
            self.oversize.set_result(None)
        if not self.warning:
            self.warning = " ".join(record.getMessage().split())

    def open(self, inspect: bool) -> None:
        self.log.addHandler(self)
        self.client = self.pulsar.Client(
            self.url, self.authentication, TIMEOUT_SECONDS, stats_interval_in_seconds=0,
            tls_trust_certs_file_path=self.ca, tls_validate_hostname=True, logger=self.log)
        # The client retries a refused login without a warning, until its request times out.
        timer = threading.Timer(CONNECT_SECONDS, lambda: self.fail(
            "cannot connect" if self.warning else
            "the broker refuses the login or does not answer; check the credentials and url"))
        timer.start()
        # Looking up a topic may create it, unless the name is that of a partition.
        self.client.get_topic_partitions(self.topic + "-partition-0" * inspect)
        timer.cancel()

    def fail(self, problem: object) -> NoReturn:
        detail = f" ({self.warning})" if self.warning else ""
        fail(RETRY, f"cannot use topic {self.topic} at {self.url}: {problem}{detail}")

    def watch(self, handles: list[Any]) -> None:
        """The client reconnects forever and in silence, which would hide an outage."""
        time.sleep(WATCH_SECONDS)
        if not all(handle.is_connected() for handle in handles):
            self.fail("lost the connection")
        self.warning = ""


def unpack(received: Any) -> Message:
    try:
        key = received.partition_key().encode() or None
    except UnicodeDecodeError as problem:
        key = bytes(problem.object)
    try:
        headers = received.properties()
    except UnicodeDecodeError:
        headers = {}  # They are not those of a CloudEvent, and others are not stored.
    if KEY_HEADER in headers:
        key = from_b64(headers[KEY_HEADER].encode())
    return Message(key, None if received.has_null_value() else received.data(), headers)


class Source:
    """Reads each partition in a thread, from a mark: the ledger, entry, batch index and publish
    time of the last message, then the ledger and entry after which to resume. That precedes the
    last message, and the first chunk of each incomplete one.

    Ids are not consecutive, so only finding the last message again proves that nothing after it
    is gone. A subscription that trails by that one message makes Pulsar retain it and the rest.
    """

    def __init__(self, hello: dict[str, Any], settings: Settings, connection: Connection) -> None:
        self.connection, self.position = connection, hello.get("position")
        self.decoder = Decoder(settings, hello["space"], start_decoder(hello, settings))
        self.archive_times = bool(hello.get("archive_times"))
        self.named = "subscription" in settings.unused
        self.subscription = (settings.get("subscription")
                             or f"meshsync-{hello['space'][:16]}-{hello['name']}")
        self.latest = settings.choice("start", "earliest", "now") == "now"
        self.skip_gaps = settings.choice("on_gap", "fail", "skip") == "skip"
        self.remedy = f"run 'meshnode connector resync source/{hello['name']}'"
        self.usual_steps: set[int] = set()  # Jumps that chunks and transactions have caused.
        self.readers: list[Any] = []
        self.subscriptions: list[Any] = []
        self.changed = threading.Condition()  # Guards the open transaction below.
        self.marks: list[list[int]] = []  # Empty until a partition's oldest message is read.
        self.lines: list[str] = []
        self.size = 0

    def run(self) -> None:
        if self.position is not None:
            self.resume(self.position if isinstance(self.position, dict) else {})
        self.discover(self.latest and self.position is None)
        write('{"consumes":true}')
        write('{"ready":true}')
        spawn(self.commit)
        spawn(self.release)
        while True:
            self.connection.watch(self.readers)
            self.discover(False)

    def inspect(self) -> None:
        topic = self.connection.topic
        if self.position is not None:
            self.resume(self.position if isinstance(self.position, dict) else {})
        for name in filter(None, (self.decoder.collection, *self.decoder.collections)):
            finding("note" if name == "*" else "copy", name, f"from {topic}")
        finding("note", self.subscription, "the source acknowledges this subscription's messages, "
                "so no other consumer may use it")

    def resume(self, position: dict[str, Any]) -> None:
        marks = position.get("partitions")
        if position.get("topic") != self.connection.topic or not isinstance(marks, list) or not all(
                isinstance(mark, list) and len(mark) in (0, 6)
                and all(type(n) is int and -1 <= n < 1 << 63 for n in mark) for mark in marks):
            fail(FATAL, f"the stored position is not one of topic {self.connection.topic}; "
                 f"{self.remedy}")
        self.marks = marks

    def discover(self, latest: bool) -> None:
        client, pulsar = self.connection.client, self.connection.pulsar
        topics = client.get_topic_partitions(self.connection.topic)
        self.decoder.unordered = len(topics) > 1
        if len(topics) < len(self.marks):
            fail(FATAL, f"topic {self.connection.topic} was deleted or recreated; {self.remedy}")
        if len(topics) > PARTITIONS_MAX:
            fail(FATAL, f"the topic has more than {PARTITIONS_MAX} partitions; use a smaller one")
        for index in range(len(self.readers), len(topics)):
            self.subscriptions.append(client.subscribe(
                # The broker refuses this while another consumer has the subscription.
                topics[index], self.subscription, pulsar.ConsumerType.Exclusive if self.named
                else pulsar.ConsumerType.Failover,
                receiver_queue_size=1, initial_position=pulsar.InitialPosition.Earliest))
            end, cursor = self.bounds(index, topics[index])
            mark = self.marks[index] if index < len(self.marks) else []
            if latest and end:
                mark = [*end, *UNREAD, end[0], end[1] - 1]
            elif cursor and not mark and not end:
                mark = [*cursor, *UNREAD, -1, -1]
            elif not mark and not end:
                self.warn("client", "cannot check whether an empty partition discards its first "
                          "messages", "use pulsar-client 3.13 and a current broker")
            self.set_mark(index, mark)
            if [] < end < mark[:2]:
                fail(FATAL, f"topic {topics[index]} ends before the stored position; {self.remedy}")
            # Reader.has_message_available() cannot tell this: it is also False after an error.
            if not end and mark and mark[3] >= 0:
                self.gap(topics[index])
            self.readers.append(client.create_reader(
                topics[index], pulsar.MessageId(-1, *(mark[4:] or (-1, -1)), -1),
                receiver_queue_size=PREFETCH_MESSAGES, subscription_role_prefix=READER))
            spawn(functools.partial(self.read, index, topics[index]))

    def set_mark(self, index: int, mark: list[int]) -> None:
        with self.changed:
            if self.marks[index:index + 1] != [mark]:
                self.marks[index:index + 1] = [mark]
                self.size += 1
                self.changed.notify_all()

    def bounds(self, index: int, topic: str) -> tuple[list[int], list[int]]:
        """The partition's last entry, and the last that the subscription has released, or []."""
        end = self.subscriptions[index].get_last_message_id()
        return ([end.ledger_id(), end.entry_id()] if end.entry_id() >= 0 else [],
                self.connection.log.cursors.pop(topic, []))

    def gap(self, topic: str) -> None:
        problem = (f"topic {topic} was recreated or has discarded the last message that was read, "
                   "so later ones may be lost")
        if not self.skip_gaps:
            fail(FATAL, f"{problem}; {self.remedy}, or set on_gap = skip")
        self.warn("gap", problem, "raise the topic's message TTL and backlog quota")

    def warn(self, name: str, text: str, remedy: str) -> None:
        with self.changed:
            self.lines.append(to_json({"warning": name, "text": text, "remedy": remedy}))
            self.size += 1
            self.changed.notify_all()

    def entry_after(self, topic: str, entry: list[int]) -> list[int]:
        """The next ledger and entry with a message, or [] if there is none."""
        pulsar, found = self.connection.pulsar, entry
        reader = self.connection.client.create_reader(topic, pulsar.MessageId(-1, *entry, -1),
                                                      receiver_queue_size=10)
        try:
            while found <= entry:
                at = reader.read_next(TIMEOUT_SECONDS * 1000).message_id()
                found = [at.ledger_id(), at.entry_id()]
        except pulsar.Timeout:
            found = []
        reader.close()
        return found

    def check_skipped(self, topic: str, mark: list[int], entry: list[int], current: bool) -> None:
        """A TTL or a quota moves a reader that is behind, and Pulsar does not report that. This
        looks for messages between the mark and `entry`, which is [] if the partition is empty.
        For a reader that was `current`, it is harmless that the mark's own message has expired."""
        last = mark[:2]
        try:
            following = entry and self.entry_after(topic, last)
            oldest = entry and self.entry_after(topic, [-1, -1])
        except self.connection.pulsar.ConsumerBusy:
            self.warn("consumers", f"cannot check whether {topic} has discarded unread messages",
                      "raise the topic's limit of consumers")
            return
        if [] < following < entry:
            fail(RETRY, f"Pulsar skipped messages of {topic}, so the source reads them again; "
                 "raise the topic's message TTL and backlog quota")
        if current or last[0] < 0 or (oldest and oldest[0] <= last[0]):  # Ledgers go as a whole.
            return
        if mark[3] >= 0:
            self.gap(topic)
        else:  # A broker also replaces an empty ledger when it loads the topic.
            self.warn("first", f"topic {topic} may have discarded messages before the source read "
                      "its first one, unless a broker only reloaded the empty topic",
                      "raise the topic's message TTL and backlog quota")

    def check_jump(self, index: int, topic: str, mark: list[int], entry: list[int],
                   current: bool) -> None:
        step = entry[1] - (mark[1] if entry[0] == mark[0] else -1)
        if step == 1 and mark[0] in (entry[0], -1):
            return
        # Whatever expires for the reader also does for the subscription, which is cheaper to ask.
        end, cursor = self.bounds(index, topic)
        kept = [] < cursor <= mark[:2]
        if not kept or step not in self.usual_steps:
            self.check_skipped(topic, mark, end and entry, current or kept)
            self.usual_steps.add(step)

    def check_chunks(self, topic: str, mark: list[int], place: list[int]) -> list[list[int]]:
        """Reports the chunked messages after the mark that the client has dropped. Returns the
        entry before each one that spans or ends at the message `place`."""
        chunked, starts = self.connection.log.chunked.get(topic, {}), []
        for name, one in chunked.copy().items():
            if one.dropped and one.last > mark[:2]:
                if one.dropped - one.began >= CHUNK_EXPIRY_SECONDS:
                    fail(RETRY, f"a chunked message of {topic} arrived too slowly, so the source "
                         "reads it again")
                self.warn("chunks", "a chunked message at {}:{} of {} lacks chunks, and may be "
                          "lost".format(*one.last, topic), "publish it again, and let at most 10 "
                          "producers send chunks to a partition at once")
            if one.dropped:
                del chunked[name]
            elif one.first <= place[:2]:
                starts.append([one.first[0], one.first[1] - 1])
                one.passed_ms = one.passed_ms or place[3]
                if one.last == place[:2] or (one.last < place[:2]
                                             and place[3] - one.passed_ms > ABANDONED_MS):
                    del chunked[name]
        return starts

    def receive(self, index: int, topic: str) -> tuple[Any, bool]:
        """The next message, and whether the reader was waiting for it at the partition's end."""
        current_until = 0.0
        checked: list[int] = []  # An end of the partition before which nothing is unread.
        while True:
            with contextlib.suppress(self.connection.pulsar.Timeout):
                received = self.readers[index].read_next(IDLE_SECONDS * 1000)
                return received, time.time() < current_until
            asked, mark = time.time(), self.marks[index] or [-1] * 6  # It counts a suspension.
            self.check_chunks(topic, mark, [])
            end, cursor = self.bounds(index, topic)
            current = time.time() < current_until
            if [] < cursor <= mark[:2]:
                if end > mark[:2]:
                    continue  # The rest is on its way, or has only the markers of transactions.
            elif (end not in (mark[:2], checked)) if end else not current:
                with contextlib.suppress(self.connection.pulsar.Timeout):  # It may be brand new.
                    received = self.readers[index].read_next(IDLE_SECONDS * 1000)
                    return received, time.time() < current_until
                self.check_skipped(topic, mark, end and [end[0], end[1] + 1], current)
                checked = end
            if not end and cursor > mark[:2] and mark[3] < 0:
                self.set_mark(index, [*cursor, *UNREAD, -1, -1])
            current_until = asked + CURRENT_SECONDS

    def read(self, index: int, topic: str) -> None:
        mark = self.marks[index] or [-1] * 6
        seeking, name = mark[3] >= 0, topic.split("/")[-1]
        while True:
            received, current = self.receive(index, topic)
            mark = self.marks[index] or mark
            at = received.message_id()
            place = [at.ledger_id(), at.entry_id(), at.batch_index(),
                     received.publish_timestamp() % (1 << 63)]
            if seeking and place[:3] >= mark[:3]:
                seeking = False
                if place != mark[:4]:
                    self.gap(topic)
            elif place[:2] > mark[:2]:
                self.check_jump(index, topic, mark, place[:2], current)
            starts = self.check_chunks(topic, mark, place)
            if place[:3] <= mark[:3]:
                continue
            mark = place + min([mark[4:] if place[:2] == mark[:2] else mark[:2], *starts])
            line = self.decoder.decode("{}/{}:{}:{}".format(name, *place), unpack(received),
                                       place[3] if self.archive_times else 0)
            with self.changed:
                self.changed.wait_for(lambda: self.size < BATCH_BYTES)
                self.marks[index] = mark
                self.lines += [line] if line else []
                self.size += len(line.encode()) if line else 1
                self.changed.notify_all()

    def commit(self) -> None:
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.size)
                end = to_json({"commit": {"topic": self.connection.topic,
                                          "partitions": self.marks}, "repeatable": False})
                lines, self.lines, self.size = self.lines, [], 0
                self.changed.notify_all()
            write(*lines, end)

    def release(self) -> None:
        """Lets Pulsar discard the messages that the node has stored."""
        released: dict[int, list[int]] = {}
        for line in sys.stdin.buffer:
            for index, mark in enumerate(json.loads(line)["ack"]["partitions"]):
                if mark and mark[5] >= 0 and released.get(index) != mark[4:]:
                    released[index] = mark[4:]
                    self.subscriptions[index].acknowledge_cumulative(
                        self.connection.pulsar.MessageId(-1, *mark[4:], -1))
        os._exit(0)


class Sink:
    """Sends the events of a batch without waiting, and then collects their results in order."""

    def __init__(self, settings: Settings, connection: Connection) -> None:
        self.connection, self.encoder = connection, Encoder(settings)
        self.sent: list[tuple[str, concurrent.futures.Future[Any]]] = []
        self.largest = 0  # The size of the largest message that the topic has accepted.
        self.trying = threading.Lock()  # Held while a larger one may break the connection.

    def is_connected(self) -> bool:
        with self.trying:
            return bool(self.producer.is_connected())

    def connect(self) -> None:
        # A send timeout would drop a message and let later ones of the same key pass. The node's
        # window bounds the queue.
        self.producer = self.connection.client.create_producer(
            self.connection.topic, send_timeout_millis=0, max_pending_messages=0,
            max_pending_messages_across_partitions=0)

    def run(self) -> None:
        self.connect()
        write('{"ready":true}')
        spawn(self.follow)
        while True:
            self.connection.watch([self])

    def follow(self) -> None:
        name = None
        for line in sys.stdin.buffer:
            if not line.endswith(b"\n"):
                break
            if line.startswith(b'{"id"'):
                name = line.split(b'"', 4)[3].decode()
                try:
                    if message := self.encoder.encode(line[:-1].decode()):
                        self.send(name, message)
                except (Rejected, UnicodeError, RecursionError) as problem:
                    write(to_json({"reject": name, "reason": str(problem)}))
            elif name is not None:  # A flush.
                self.settle()
                write(to_json({"ack": name}))
                name = None
        os._exit(0)

    def send(self, name: str, message: Message) -> None:
        key = utf8(message.key or b"")
        if not key:
            message.headers[KEY_HEADER] = to_b64(message.key or b"")
            key = "b64:" + message.headers[KEY_HEADER]
        if not self.encoder.raw and key in ("meshsync.reset", "meshsync.reset.end"):
            self.broadcast(key, message)
            return
        size = len(message.body or b"") + len("".join([key, *message.headers.values()]).encode())
        if size <= self.largest:
            self.enqueue(name, key, message)
            return
        # The client only logs a refusal by a topic's own size limit, and sends the message again
        # forever. The log names no message, so each that may be too large travels alone.
        self.settle()
        with self.trying:
            refused = self.connection.oversize = concurrent.futures.Future()
            done = self.enqueue(name, key, message)
            concurrent.futures.wait([done, refused], TIMEOUT_SECONDS, "FIRST_COMPLETED")
            if refused.done():
                write(to_json({"reject": name, "reason": "the message is too large for the topic; "
                               "raise its maxMessageSize policy"}))
                self.sent.clear()
                with contextlib.suppress(self.connection.pulsar.PulsarException):
                    self.producer.close()
                self.connect()
            elif done.done() and done.result().name == "Ok":
                self.largest = size

    def enqueue(self, name: str, key: str, message: Message) -> concurrent.futures.Future[Any]:
        done: concurrent.futures.Future[Any] = concurrent.futures.Future()
        self.sent.append((name, done))
        self.producer.send_async(message.body, lambda result, _: done.set_result(result),
                                 properties=message.headers, partition_key=key)
        return done

    def broadcast(self, key: str, message: Message) -> None:
        """The consumer of each partition needs the bounds of a reset around its keys."""
        self.settle()
        client = self.connection.client
        for topic in client.get_topic_partitions(self.connection.topic):
            producer = client.create_producer(topic)
            producer.send(message.body, properties=message.headers, partition_key=key)
            producer.close()

    def settle(self) -> None:
        for name, done in self.sent:
            try:
                result = done.result(TIMEOUT_SECONDS).name
            except concurrent.futures.TimeoutError:
                result = f"no confirmation within {TIMEOUT_SECONDS} s"
            if result == "MessageTooBig":
                write(to_json({"reject": name, "reason": "the message is too large for the "
                               "broker; raise its maxMessageSize"}))
            elif result != "Ok":
                self.connection.fail(result)
        self.sent.clear()


def main() -> None:
    if len(sys.argv) > 1 or sys.stdin.isatty():
        fail(FATAL, "'meshnode run' starts this program for a connector with driver = pulsar")
    sys.setrecursionlimit(2500)  # The node accepts JSON with 2,048 levels.
    hello = json.loads(sys.stdin.buffer.readline() or "{}")
    if hello.get("protocol") != 1:
        fail(FATAL, "unknown driver protocol; install the same release of meshnode and its drivers")
    settings = Settings(hello["settings"])
    connection = Connection(settings)
    role = (Source(hello, settings, connection) if hello["role"] == "source"
            else Sink(settings, connection))
    if isinstance(role, Sink):
        role.encoder.many_spaces = "spaces" in hello
    settings.done()
    inspect = bool(hello.get("inspect"))
    if inspect or not hello.get("check"):
        # An exception in any thread ends the process. The node retries from its position.
        threading.excepthook = lambda failure: connection.fail(failure.exc_value)
        sys.excepthook = lambda _, problem, __: connection.fail(problem)
        connection.open(inspect)
        if inspect:
            if isinstance(role, Source):
                role.inspect()
            finding("warning", connection.topic, "the client protocol does not show whether the "
                    "topic exists, nor its message TTL, backlog quota and size limit",
                    remedy="review them with pulsar-admin")
            write('{"inspected":true}')
            os._exit(0)
        role.run()


if __name__ == "__main__":
    main()
