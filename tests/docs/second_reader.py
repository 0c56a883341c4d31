#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An independent reader of the change format, written from the specification alone. It parses
tests/vectors/changes.json and recomputes the actor ids, op hashes, roots and change hashes. It also
recomputes the roots of the changes in trimmed.json, and the signed snapshots in snapshots.json."""

import hashlib
import json
import os
import struct
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
VECTORS = os.path.join(ROOT, "tests", "vectors", "changes.json")
TRIMMED = os.path.join(ROOT, "tests", "vectors", "trimmed.json")
SNAPSHOTS = os.path.join(ROOT, "tests", "vectors", "snapshots.json")


def digest(size, *parts):
    return hashlib.blake2b(b"".join(parts), digest_size=size).digest()


class Reader:
    """Canonical msgpack, as far as the format uses it; `at` is where the next value begins."""

    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, count):
        part = self.data[self.at:self.at + count]
        if len(part) != count:
            raise ValueError("cut off")
        self.at += count
        return part

    def number(self, form):
        return struct.unpack(">" + form, self.take(struct.calcsize(form)))[0]

    def value(self):
        head = self.number("B")
        if head <= 0x7f or head >= 0xe0:
            return head if head <= 0x7f else head - 256
        if head <= 0x8f:
            return {self.value(): self.value() for _ in range(head & 15)}
        if head <= 0x9f:
            return [self.value() for _ in range(head & 15)]
        if head <= 0xbf:
            return self.take(head & 31).decode()
        constants = {0xc0: None, 0xc2: False, 0xc3: True}
        if head in constants:
            return constants[head]
        numbers = {0xcb: "d", 0xcc: "B", 0xcd: "H", 0xce: "I", 0xcf: "Q",
                   0xd0: "b", 0xd1: "h", 0xd2: "i", 0xd3: "q"}
        if head in numbers:
            return self.number(numbers[head])
        if 0xc7 <= head <= 0xc9:
            count = self.number("BHI"[head - 0xc7])
            return (self.number("b"), self.take(count))
        if 0xd4 <= head <= 0xd8:
            return (self.number("b"), self.take(1 << (head - 0xd4)))
        sizes = {0xc4: "B", 0xc5: "H", 0xc6: "I", 0xd9: "B", 0xda: "H", 0xdb: "I",
                 0xdc: "H", 0xdd: "I"}
        count = self.number(sizes[head])
        if head >= 0xdc:
            return [self.value() for _ in range(count)]
        part = self.take(count)
        return part if head <= 0xc6 else part.decode()

    def raw(self):
        """The value, and the bytes that it is."""
        start = self.at
        value = self.value()
        return value, self.data[start:self.at]


def chacha20(key, count):
    """The key stream from block 0 with the zero nonce."""
    def quarter(x, a, b, c, d):
        for one, two, three, turn in ((a, b, d, 16), (c, d, b, 12), (a, b, d, 8), (c, d, b, 7)):
            x[one] = (x[one] + x[two]) & 0xffffffff
            x[three] ^= x[one]
            x[three] = (x[three] << turn | x[three] >> (32 - turn)) & 0xffffffff
    out = b""
    while len(out) < count:
        first = [*struct.unpack("<4I", b"expand 32-byte k"), *struct.unpack("<8I", key),
                 len(out) // 64, 0, 0, 0]
        x = list(first)
        for _ in range(10):
            for a in range(4):
                quarter(x, a, a + 4, a + 8, a + 12)
            for a in range(4):
                quarter(x, a, 4 + (a + 1) % 4, 8 + (a + 2) % 4, 12 + (a + 3) % 4)
        out += struct.pack("<16I", *((a + b) & 0xffffffff for a, b in zip(x, first)))
    return out[:count]


def merkle(hashes, subtrees):
    """None stands for an op that is gone. A whole subtree of these has the next of `subtrees`."""
    if len(hashes) & len(hashes) - 1 == 0 and not any(hashes):
        return subtrees.take(32)
    if len(hashes) == 1:
        return hashes[0]
    half = 1 << (len(hashes) - 1).bit_length() - 1
    return digest(32, b"node", merkle(hashes[:half], subtrees), merkle(hashes[half:], subtrees))


def be32(number):
    return struct.pack(">I", number)


def be64(number):
    return struct.pack(">Q", number)


def read_ops(reader, salted):
    """The ops of a body with the bytes of their payloads; of one that is gone the collection."""
    head = reader.number("B")
    count = head & 15 if head & 0xf0 == 0x90 else reader.number("H" if head == 0xdc else "I")
    for _ in range(count):
        if reader.data[reader.at] & 0xf0 != 0x90:
            yield (reader.value(),)
            continue
        if reader.number("B") != (0x96 if salted else 0x95):
            raise ValueError("an op is an array of 5, with its salts of 6")
        collection, kind, path = reader.value(), reader.value(), reader.value()
        payload, kills = reader.raw()[1], reader.value()
        yield collection, kind, path, payload, kills, reader.value() if salted else None


def op_hash(header, refs, index, name, op, salt):
    _, kind, path, payload, kills, _ = op
    blank = len(salt) == 48
    skeleton = be32(index) + be32(1 if blank else kind) + bytes([len(name)]) + name
    skeleton += be32(len(kills) // 2)
    for ref, victim in zip(kills[::2], kills[1::2]):
        whose = (header[2], header[3], 0) if ref == 0 else refs[ref - 1]
        skeleton += whose[0] + be64(whose[1]) + be64(whose[2]) + be32(victim)
    return digest(32, b"op", skeleton, digest(32, salt[:16], path),
                  salt[16:] if blank else digest(32, salt[16:], payload))


def op_hashes(header, body):
    """The root, and the op hashes in order, of a body."""
    reader = Reader(body)
    count, form = reader.number("B"), reader.value()
    if (count, form) not in ((0x96, 0), (0x97, 1)):
        raise ValueError("neither a full nor a trimmed body")
    subtrees = Reader(reader.value() if form == 1 else b"")
    secret, bounds, names, refs = (reader.value() for _ in range(4))
    ops = list(read_ops(reader, not secret))
    if reader.at != len(body):
        raise ValueError("something stands behind the body")
    salts = chacha20(digest(32, b"meshsync salts 1", secret), 32 * len(ops))
    hashes = [None if len(op) == 1 else op_hash(header, refs, index, names[op[0]].encode(), op,
                                                op[5] or salts[32 * index:32 * index + 32])
              for index, op in enumerate(ops)]
    parts = [b"root", be32(len(names))]
    for index, name in enumerate(names):
        own = [one for one, op in zip(hashes, ops) if op[0] == index]
        parts += [bytes([len(name.encode())]), name.encode(), be32(len(own)), merkle(own, subtrees)]
    if subtrees.at != len(subtrees.data):
        raise ValueError("subtrees are left over")
    parts += [be32(len(bounds)), *map(be32, bounds)]
    return digest(32, *parts), hashes


def actor_id(header):
    device, ordinal, tag, before = header[11]
    tail = b"" if before is None else before[0] + be64(before[1]) + before[2]
    return digest(16, b"meshsync actor 1", header[1], device, be64(ordinal), tag, tail)


def branch_id(header, change_hash):
    parts = header[2], be64(header[3]), bytes.fromhex(change_hash)
    return digest(16, b"meshsync branch 1", *parts).hex()


def differences(vector):
    """What this reader finds other than the vector says."""
    change = bytes.fromhex(vector["change"])
    reader = Reader(change)
    header, header_bytes = reader.raw()
    signature = reader.value()
    root, hashes = op_hashes(header, change[reader.at:])
    if "ops" not in vector:  # A trimmed one has nothing to show but that.
        return [] if header[8] == root else ["the root in the header"]
    found = {"seq": header[3], "hlc": header[5], "root": root.hex(), "actor": header[2].hex(),
             "header": header_bytes.hex(), "signature": signature.hex(),
             "hash": digest(32, header_bytes, signature).hex(),
             "op hashes": [one.hex() for one in hashes]}
    said = {**vector, "op hashes": [op["op_hash"] for op in vector["ops"]]}
    wrong = [name for name, value in found.items() if said[name] != value]
    if header[8] != root:
        wrong.append("the root in the header")
    if header[3] == 1 and actor_id(header) != header[2]:
        wrong.append("the actor's id")
    if header[6] != sorted(header[6]):
        wrong.append("the order of the heads")
    if "branch" in vector and vector["branch"] != branch_id(header, found["hash"]):
        wrong.append("the branch's id")
    return wrong


def verifies(key, message, signature):
    """Checks an Ed25519 signature (RFC 8032), with points in projective coordinates."""
    p, order = 2**255 - 19, 2**252 + 27742317777372353535851937790883648493
    d = -121665 * pow(121666, -1, p) % p

    def point(data):
        odd, y = divmod(int.from_bytes(data, "little"), 2**255)
        square = (y * y - 1) * pow(d * y * y + 1, -1, p) % p
        x = pow(square, (p + 3) // 8, p)
        x = x if x * x % p == square else x * pow(2, (p - 1) // 4, p) % p
        return x if x % 2 == odd else p - x, y, 1

    def add(one, two):
        a, c, e = (one[i] * two[i] % p for i in (2, 0, 1))
        f, g = a * a - d * c * e, a * a + d * c * e
        return a * f * (one[0] * two[1] + one[1] * two[0]) % p, a * g * (c + e) % p, f * g % p

    def times(count, base):
        total = (0, 1, 1)
        for bit in bin(count)[2:]:
            total = add(total, total)
            total = add(total, base) if bit == "1" else total
        return total

    h = int.from_bytes(hashlib.sha512(signature[:32] + key + message).digest(), "little") % order
    x, y, z = point(key)
    s = int.from_bytes(signature[32:], "little")
    x, y, z = add(times(s, point(b"\x58" + b"\x66" * 31)), times(h, (p - x, y, z)))
    x, y = x * pow(z, -1, p) % p, y * pow(z, -1, p) % p
    return s < order and (y + x % 2 * 2**255).to_bytes(32, "little") == signature[:32]


def varint(number):
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + varint(number >> 7)


class Change:
    """A full change. `known` maps the names of the earlier changes to them."""

    def __init__(self, data, known):
        reader = Reader(data)
        header, self.header_bytes = reader.raw()
        self.signature = reader.value()
        self.hash = digest(32, self.header_bytes, self.signature)
        _, _, self.actor, self.seq, prev, self.hlc, heads, _, _, _, _, epoch = header
        self.name = name_of(self.actor, self.seq, self.hash)
        link = (self.actor, self.seq - 1, prev) if prev else epoch[3]
        self.before = known[name_of(*link)] if link else None
        self.epoch = epoch or self.before.epoch
        causes = [known[name_of(*head)] for head in heads] + ([self.before] if link else [])
        self.ancestors = set(causes).union(*(cause.ancestors for cause in causes))
        reader.number("B")
        _, _, _, names, refs = (reader.value() for _ in range(5))
        targets = [self.name] + [actor + be64(seq) + be64(prefix) for actor, seq, prefix in refs]
        self.ops = [(names[collection], kind, path, Reader(payload).value(),
                     [(targets[ref], index) for ref, index in zip(kills[::2], kills[1::2])])
                    for collection, kind, path, payload, kills, _ in read_ops(reader, False)]

    def implied(self):
        """This change and the earlier ones of its device."""
        return [self] + (self.before.implied() if self.before else [])


def name_of(actor, seq, change_hash):
    return actor + be64(seq) + change_hash[:8]


def is_permanent(op):
    if is_record(op, "schema"):
        record = Reader(op[3][1]).value() if isinstance(op[3], tuple) and op[3][0] == 2 else None
        return not (isinstance(record, list) and len(record) >= 10 and record[8] == []
                    and not record[9] & 16)
    return op[0] == "meshsync.schemas" or is_record(
        op, "genesis upgrade member invite access ahead erased")


def is_record(op, words):
    return op[0] == "" and op[2].split(b"\0\1")[0].decode() in words.split()


class Image:
    """The image of a cut in a space of version 1 or 2."""

    def __init__(self, tips, excluded):
        self.tips, self.excluded = tips, excluded
        self.cut = {change for tip in tips for change in tip.implied()}
        self.branches = {change for change in self.cut for one in self.cut for two in self.cut
                         if one is not two and one.actor == two.actor == change.actor
                         and one.seq == two.seq <= change.seq}
        self.effects = [(change, op) for change in self.cut for op in change.ops
                        if change not in excluded
                        or is_record(op, "access genesis invite member ahead merge")]

    def clears(self, author, vector, change):
        if change in self.branches:
            return change in author.ancestors
        if change.actor in dict(vector):
            return change.seq <= dict(vector)[change.actor]
        return any(change in other.implied() for other in self.cut
                   if other.seq == 1 and other.actor in dict(vector))

    def is_live(self, change, index):
        collection, kind, path, _, _ = change.ops[index]
        if kind in (0, 2, 3, 6):
            return kind in (2, 3)
        return not any(
            op[0] == collection
            and (op[2] == path and (change.name, index) in op[4]
                 or op[1] == 6 and path.startswith(op[2]) and self.clears(author, op[3], change))
            for author, op in self.effects)

    def is_inside(self, name):
        return any(change.name == name if change in self.branches else change.name[:24] == name[:24]
                   for change in self.cut)

    def epoch_row(self, first):
        device, ordinal, _, before = first.epoch
        own = {change for change in self.cut if change.actor == first.actor}
        seq, prefix = max(((change.seq, change.hash[:8]) for change in own - self.branches),
                          default=(0, bytes(8)))
        value = bytes([bool(own & self.branches) + 2 * bool(before)])
        value += device + varint(ordinal) + varint(seq) + prefix
        return value + (before[0] + varint(before[1]) + before[2][:8] if before else b"")

    def change_row(self, change, rows):
        """Returns the value of the change's row, or None. `rows` has that of its `prev`."""
        whole = change in self.excluded or change in self.branches or any(
            is_record(op, "erased") or not all(self.is_inside(name) for name, _ in op[4])
            for op in change.ops)
        permanent = any(is_permanent(op) for op in change.ops)
        flags = whole + 2 * (change in self.excluded) + 4 * permanent
        live = sum(self.is_live(change, index) << index for index in range(len(change.ops)))
        proves = change.seq > 1 and rows.get(b"\2" + change.before.name, b"\0")[0] & 8
        if not (live or flags or proves or change in self.tips):
            return None
        signed = verifies(change.epoch[0], b"meshsync change 1" + change.header_bytes,
                          change.signature)
        return (bytes([flags + 8 * (not signed)]) + change.hash[8:]
                + live.to_bytes((live.bit_length() + 7) // 8, "little"))

    def rows(self):
        rows, counters = {}, {}
        for change in sorted(self.cut, key=lambda change: change.seq):
            if change.seq == 1:
                rows[b"\1" + change.actor] = self.epoch_row(change)
            if value := self.change_row(change, rows):
                rows[b"\2" + change.name] = value
            for collection, kind, path, amount, _ in change.ops:
                if kind == 2:
                    where = bytes([len(collection.encode())]) + collection.encode() + path
                    counters.setdefault((where, change.actor), []).append((change.seq, amount))
        for (where, actor), adds in counters.items():
            numbers = (adds[-1][0], len(adds), sum(max(n, 0) for _, n in adds) % 2**64,
                       sum(max(-n, 0) for _, n in adds) % 2**64)
            key = b"\3" + digest(16, b"meshsync counter 1", where) + actor
            rows[key] = b"".join(map(varint, numbers)) + where
        return sorted(rows.items())


def snapshot_differences(vector):
    known = {}
    for text in vector["changes"]:
        change = Change(bytes.fromhex(text), known)
        known[change.name] = change
    certificate = bytes.fromhex(vector["certificate"])
    reader = Reader(certificate)
    version, _, _, signer, hlc, _, said, tips, ranges = struct.unpack(">BB16s32sQQ32sII",
                                                                      reader.take(106))
    tips = [known[reader.take(32)] for _ in range(tips)]
    ranges = [(known[reader.take(32)], reader.number("Q")) for _ in range(ranges)]
    rows = Image(tips, {change for last, first in ranges
                        for change in last.implied()[:last.seq - first + 1]}).rows()
    found = bytes(32)
    for key, value in rows:
        found = digest(32, b"meshsync image 1", found, key, value)
    domain = b"meshsync snapshot 1"
    checks = {"the layout": version == 1 and reader.at + 64 == len(certificate),
              "the signature": verifies(signer, domain + certificate[:-64], certificate[-64:]),
              "the id": digest(32, domain, certificate).hex() == vector["id"],
              "the rows": [[key.hex(), value.hex()] for key, value in rows] == vector["rows"],
              "the timestamp": hlc == max(known[key[1:]].hlc for key, _ in rows if key[0] == 2),
              "the digest": found == said}
    return [name for name, good in checks.items() if not good]


def main():
    with open(VECTORS, encoding="utf-8") as file:
        vectors = json.load(file)["changes"]
    with open(TRIMMED, encoding="utf-8") as file:
        vectors += json.load(file)["changes"]
    with open(SNAPSHOTS, encoding="utf-8") as file:
        vectors += json.load(file)["snapshots"]
    failed = 0
    for vector in vectors:
        wrong = snapshot_differences(vector) if "certificate" in vector else differences(vector)
        failed += 1 if wrong else 0
        print(f"{vector['name']}: {'differs in ' + ', '.join(wrong) if wrong else 'the same'}")
    return 0 if vectors and failed == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
