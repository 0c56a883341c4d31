# SPDX-License-Identifier: Apache-2.0
"""Reads key files, encrypted addresses and backup headers as docs/internals/identity.md and
backup-format.md specify them. It shares only libsodium's primitives with the library."""

import base64
import ctypes
import ctypes.util
import hashlib
import struct
import types

SODIUM = ctypes.CDLL(ctypes.util.find_library("sodium"))
SODIUM.sodium_init()
LONG = ctypes.c_ulonglong


def argon2id(secret, salt, passes, kib):
    key = ctypes.create_string_buffer(32)
    if SODIUM.crypto_pwhash_argon2id(key, LONG(32), secret, LONG(len(secret)), salt, LONG(passes),
                                     ctypes.c_size_t(kib * 1024), 2):
        raise MemoryError
    return key.raw


def decrypt(key, sealed, associated):
    plain = ctypes.create_string_buffer(len(sealed) - 40)
    if SODIUM.crypto_aead_xchacha20poly1305_ietf_decrypt(
            plain, None, None, sealed[24:], LONG(len(sealed) - 24), associated,
            LONG(len(associated)), sealed[:24], key):
        raise ValueError("wrong key")
    return plain.raw


def derive(key, label):
    return hashlib.blake2b(label + b"\0", key=key, digest_size=32).digest()


def node_id(seed):
    public = ctypes.create_string_buffer(32)
    SODIUM.crypto_sign_seed_keypair(public, ctypes.create_string_buffer(64), seed)
    return public.raw.hex()


def checksum(data):
    return hashlib.blake2b(data, digest_size=16).digest()[:8]


def read(data, secret=None):
    """Return the fields of a key file of version 2."""
    if len(data) != 722 or data[:7] != b"MSYKEY\2" or checksum(data[:714]) != data[714:]:
        raise ValueError("not a key file of version 2")
    flags, passes, kib, salt = struct.unpack_from(">BII16s", data, 7)
    body = data[56:698]
    if flags & 1:
        body = decrypt(argon2id(secret, salt, passes, kib), data[32:714], data[:32])
    return types.SimpleNamespace(
        flags=flags, cost=(passes, kib), seed=body[:32], store_key=body[32:64],
        next_key=body[64:96], pending=body[98:130] if body[96] else None,
        previous=[body[130 + 32 * i:162 + 32 * i] for i in range(body[97])])


def addresses(data, store_key):
    sealed = base64.urlsafe_b64decode(data.split()[1] + b"==")
    label = b"meshsync addresses"
    return decrypt(derive(store_key, label), sealed, label).rstrip(b"\0").decode()


def backup(data, secret=None):
    """Return the keys and the addresses in a backup of layout 2."""
    if data[:20] != b"meshsync backup\0\0\0\0\2":
        raise ValueError("not a backup of layout 2")
    keys, text = read(data[40:762], secret), data[792:4072]
    if keys.flags & 2:
        text = decrypt(derive(keys.store_key, b"meshsync backup header"), data[768:4088],
                       data[:768] + data[4088:4096])
    return keys, text.rstrip(b"\0").decode()
