# SPDX-License-Identifier: Apache-2.0
"""Reads envelopes as docs/internals/bundle-format.md specifies them. It shares only libsodium's
primitives with the library."""

import hashlib
from ctypes import create_string_buffer as buffer

from key_file import LONG, SODIUM

SEGMENT, EXTRA, FINAL = 65536, 17, 3


def check(result, what):
    if result != 0:
        raise ValueError(what)


def verify(header, label, data, signature):
    signed = label.ljust(20, b"\0") + hashlib.blake2b(header + data, digest_size=32).digest()
    check(SODIUM.crypto_sign_verify_detached(signature, signed, LONG(52), header[24:56]),
          "forged")


def stream(data, seed):
    """Return the header, and the state of the stream that follows it."""
    check(data[:20] != b"meshsync bundle\0\0\0\0\3", "not an envelope")
    header = data[:104 + 56 * int.from_bytes(data[20:24], "big")]
    public, secret, own, sender, key, state = (buffer(n) for n in (32, 64, 32, 32, 32, 52))
    SODIUM.crypto_sign_seed_keypair(public, secret, seed)
    SODIUM.crypto_sign_ed25519_sk_to_curve25519(own, secret)
    check(SODIUM.crypto_sign_ed25519_pk_to_curve25519(sender, header[24:56]), "no sender")
    for at in range(104, len(header), 56):  # Try them all, as an eavesdropper would.
        if not SODIUM.crypto_box_open_easy(key, header[at + 8:at + 56], LONG(48), header[56:80],
                                           sender, own):
            check(header[at:at + 8] != public.raw[:8], "a wrong prefix")
            SODIUM.crypto_secretstream_xchacha20poly1305_init_pull(state, header[80:104], key)
            return header, state
    raise LookupError("not a recipient")


def pieces(data, size, last):
    return [*((data[at:at + size], 0) for at in range(0, len(data), size)), (last, FINAL)]


def segments(data, header, state):
    """Yield each segment's plaintext, which a recipient can read without the signature."""
    for piece, wanted in pieces(data[len(header):-81], SEGMENT + EXTRA, data[-81:]):
        plain, tag = buffer(len(piece) - EXTRA), buffer(1)
        check(SODIUM.crypto_secretstream_xchacha20poly1305_pull(
            state, plain, None, tag, piece, LONG(len(piece)), None, LONG(0))
              or tag.raw[0] != wanted, "damaged")
        yield plain.raw


def read(data, seed):
    """Return the header, the plaintext and its verified signature."""
    header, state = stream(data, seed)
    parts = list(segments(data, header, state))
    plain = b"".join(parts[:-1])
    verify(header, b"meshsync envelope 1", plain, parts[-1])
    return header, plain, parts[-1]


def rewrite(data, seed, plain, signature):
    """Put another plaintext under an envelope's header, as any recipient can."""
    result, state = stream(data, seed)
    for piece, tag in pieces(plain, SEGMENT, signature):
        sealed = buffer(len(piece) + EXTRA)
        SODIUM.crypto_secretstream_xchacha20poly1305_push(
            state, sealed, None, piece, LONG(len(piece)), None, LONG(0), tag)
        result += sealed.raw
    return result
