# SPDX-License-Identifier: Apache-2.0
"""A second implementation of a relay, written from docs/internals/relay.md. It has one mailbox,
trusts every device, records all that it hears, and lets a test rewrite what it stores."""

import base64
import contextlib
import ctypes
import ctypes.util
import hashlib
import hmac
import io
import os
import select
import socket
import socketserver
import threading
from collections import namedtuple

SODIUM = ctypes.CDLL(ctypes.util.find_library("sodium"))
assert SODIUM.sodium_init() >= 0
PREAMBLE, MIB = b"msy\x01", 1 << 20
CONFLICT = 6
Item = namedtuple("Item", "seq mark is_join sender data")


def sodium(name, size, *arguments):
    out = ctypes.create_string_buffer(size)
    assert getattr(SODIUM, name)(out, *(ctypes.c_ulonglong(one) if isinstance(one, int) else one
                                        for one in arguments)) == 0, name
    return out.raw


def varints(*numbers):
    out = bytearray()
    for number in numbers:
        while number > 127:
            out.append(number & 127 | 128)
            number >>= 7
        out.append(number)
    return bytes(out)


def varint(stream):
    (byte,) = stream.read(1)
    return byte if byte < 128 else byte - 128 + (varint(stream) << 7)


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def ticket_for(key, address):
    body = key + os.urandom(48) + address.encode()
    raw = crc32c(body).to_bytes(4, "big") + body
    return "msm1" + base64.urlsafe_b64encode(raw).decode().rstrip("=")


class Cipher:
    def __init__(self, key):
        self.key, self.count = key[:32], -1

    def keys(self):
        self.count += 1
        return bytes(4) + self.count.to_bytes(8, "little"), self.key

    def seal(self, data, bound=b""):
        return sodium("crypto_aead_chacha20poly1305_ietf_encrypt", len(data) + 16, None, data,
                      len(data), bound, len(bound), None, *self.keys())

    def open(self, data, bound=b""):
        return sodium("crypto_aead_chacha20poly1305_ietf_decrypt", len(data) - 16, None, None, data,
                      len(data), bound, len(bound), *self.keys())


class Session(socketserver.BaseRequestHandler):
    def take(self, size):
        data = self.request.recv(size, socket.MSG_WAITALL)
        if len(data) < size:
            raise ConnectionError
        return data

    def record(self):
        return self.take(int.from_bytes(self.take(2), "big"))

    def send(self, record):
        self.request.sendall(len(record).to_bytes(2, "big") + record)

    def mix(self, data):
        self.hash = hashlib.blake2b(self.hash + data).digest()
        return data

    def derive(self, *pair):
        key = hmac.digest(self.chain, sodium("crypto_scalarmult", 32, *pair) if pair else b"",
                          "blake2b")
        self.chain = hmac.digest(key, b"\1", "blake2b")
        return Cipher(hmac.digest(key, self.chain + b"\2", "blake2b"))

    def handshake(self):
        relay, mine = self.server, os.urandom(32)
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.request.sendall(PREAMBLE)
        self.hash = self.chain = b"Noise_XX_25519_ChaChaPoly_BLAKE2b".ljust(64, b"\0")
        self.mix(b"meshsync link 1 " + PREAMBLE + self.take(4))
        theirs = self.mix(self.record())
        out = self.mix(b"") + self.mix(sodium("crypto_scalarmult_base", 32, mine))
        static = sodium("crypto_scalarmult_base", 32, relay.secret)
        out += self.mix(self.derive(mine, theirs).seal(static, self.hash))
        cipher = self.derive(relay.secret, theirs)
        head, tail = b"\x95\1\1\xce\0\x10\0\0\xc4\x20", b"\xc4\x10" + bytes(16)
        self.send(out + self.mix(cipher.seal(head + relay.key + tail, self.hash)))
        last = self.record()
        theirs = cipher.open(last[:48], self.hash)
        self.mix(last[:48])
        greeting = self.derive(mine, theirs).open(last[48:], self.hash)
        self.device = greeting[10:42]
        relay.greetings.add(greeting.removeprefix(head).removesuffix(tail))
        self.sending, self.receiving = self.derive(), Cipher(self.chain)

    def reply(self, numbers, data=b"", status=0):
        content = status.to_bytes(2, "big") + varints(*numbers) + data
        message = b"\xa3" + len(content).to_bytes(4, "big") + content
        for at in range(0, len(message), 65519):
            self.send(self.sending.seal(message[at:at + 65519]))

    def handle(self):
        relay = self.server
        with contextlib.suppress(ConnectionError):
            self.handshake()
            self.reply([0] * 16)
            while message := self.receiving.open(self.record()):
                while len(message) < 5 + int.from_bytes(message[1:5], "big"):
                    message += self.receiving.open(self.record())
                relay.heard.append(message)
                op, rest = (message[0], message[5]), io.BytesIO(message[22:])
                seq, _, number, flags = fields = [varint(rest) for _ in range(4)]
                while (op == (162, 1) and number == relay.version
                       and (not flags or seq == relay.last)
                       and not select.select([self.request], [], [], 0.05)[0]):
                    pass
                relay.before.pop(op, lambda: None)()
                with relay.lock:
                    if op == (164, 1) and number not in (0, relay.version):
                        self.reply((*relay.state(), 0, 0, 0, 0), status=CONFLICT)
                        continue
                    result, data = relay.execute(self.device, op, *fields, rest.read())
                    state = relay.state()
                self.reply((*state, *result), data)


class MockRelay(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Session)
        secret = ctypes.create_string_buffer(64)
        self.key = sodium("crypto_sign_keypair", 32, secret)
        self.secret = sodium("crypto_sign_ed25519_sk_to_curve25519", 32, secret)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.ticket = ticket_for(self.key, self.address)
        self.lock = threading.Lock()
        self.items, self.dropped, self.blobs, self.uploads = [], [], {}, {}
        self.heard, self.greetings = [], set()
        self.before = {}  # Functions that run once, before the next request for an operation.
        self.first, self.last, self.version, self.blob_drops = 1, 0, 3, 0
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def state(self):
        return (2, 0, self.version, 1, self.first, self.last, 1 << 30,
                sum(len(item.data) for item in self.items), sum(map(len, self.blobs.values())),
                len(self.items), len(self.blobs), self.blob_drops)

    def append(self, sender, data, is_join=0):
        self.last += 1
        self.items.append(Item(self.last, self.last, is_join, sender, data))

    def drop(self, before):
        self.dropped += [item for item in self.items if item.seq < before]
        self.items = [item for item in self.items if item.seq >= before]
        self.version += before > self.first
        self.first = max(self.first, before)

    def execute(self, device, op, seq, mark, number, flags, data):
        names = [data[at:at + 32] for at in range(0, len(data), 32)]
        result, out = (0, 0, 0, 0), b""
        if op == (160, 0):
            self.uploads[mark] = self.uploads.get(mark, b"")[:number] + data
            if flags:
                self.drop(seq)
                self.append(device, self.uploads.pop(mark))
                result = (self.last, self.last, 0, 0)
        elif op == (160, 2):
            self.append(device, data, 1)
        elif op == (160, 3):
            stream = io.BytesIO(data)
            while name := stream.read(32):
                self.blobs[name] = stream.read(varint(stream))
            self.version += 1
        elif op == (161, 1):
            out = bytes(name in self.blobs for name in names)
        elif op == (161, 2):
            out = b"".join(sorted(name for name in self.blobs if name > data))
        elif op in ((162, 0), (162, 1)):
            result = (self.last, self.last, 0, 2 * (seq + 1 < self.first))
            out = b"".join(varints(item.seq, item.mark, len(item.data), item.is_join) + item.sender
                           + item.data * (len(item.data) <= 65536)
                           for item in self.items if item.seq > seq)
        elif op == (162, 2):
            (item,) = (item for item in self.items + self.dropped if item.seq == seq)
            out = item.data[number:number + MIB]
        elif op == (162, 3):
            blob = self.blobs.get(names[0], b"")
            result, out = (0, 0, 1, 0), varints(len(blob)) + blob
        elif op == (164, 0):
            self.drop(seq)
        elif op == (164, 1):
            self.blob_drops += sum(self.blobs.pop(name, None) is not None for name in names)
            self.version += 1
        return result, out
