# SPDX-License-Identifier: Apache-2.0
"""Finds blob secrets in envelopes and opens blobs, as docs/internals/relay.md specifies. It shares
only libsodium's primitives with the library."""

import hashlib
import io

import envelope_reader
from mock_relay import sodium, varint


def derive(key, label, data):
    return hashlib.blake2b(label + b"\0" + data, key=key, digest_size=32).digest()


def secret_in(envelope, seed):
    """Return the blob secret that a device finds in an envelope, or no bytes."""
    try:
        _, plain, _ = envelope_reader.read(envelope, seed)
    except LookupError:
        return b""
    note = io.BytesIO(plain[21:21 + int.from_bytes(plain[17:21], "big")])
    note.read(17)
    *_, tags = (varint(note) for _ in range(3))
    note.read(33 * tags)
    counts = []
    for _vector in range(2):
        counts.append(varint(note))
        for _tip in range(counts[-1]):
            note.read(16)
            varint(note)
            note.read(8)
    note.read(0 if counts[0] else 32)  # The proof of a full envelope.
    if note.tell() == len(note.getvalue()):
        return b""
    varint(note)
    return note.read(64)[32:]


def name_and_key(secret, mailbox, part):
    base = derive(secret, b"meshsync blobs 1", mailbox)
    return derive(base, b"meshsync blob name 1", part), derive(base, b"meshsync blob key 1", part)


def read(blobs, secret, mailbox, part):
    """Return the plaintext of a chunk or list node, or None if no blob has its name."""
    name, key = name_and_key(secret, mailbox, part)
    if name not in blobs:
        return None
    nonce, sealed = blobs[name][:24], blobs[name][24:]
    return sodium("crypto_aead_xchacha20poly1305_ietf_decrypt", len(sealed) - 16, None, None,
                  sealed, len(sealed), part[:32], 32, nonce, key)
