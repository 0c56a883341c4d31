#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Pushes, shares and folders find a key inside compressed and nested archives, and hold no innocent
one. The library's decoders agree with zlib, liblzma and libbz2."""

import bz2
import ctypes
import gzip
import io
import lzma
import pickle
import random
import sqlite3
import subprocess
import tarfile
import tempfile
import zipapp
import zipfile
import zlib
from collections.abc import Callable
from compression import zstd
from contextlib import closing
from pathlib import Path

from support import MESHNODE, ROOT, Checks, Place, main
from test_publishing import LISTEN, keys_of, refuses, spaces
from working_copies import User, noise

Files = dict[str, bytes]
FILLER = {"noise": noise(1, 200_000), "text": b"PK\7\10 PK\3\4 row\n" * 30_000, "empty": b""}


class Pipe(io.BytesIO):
    """Makes zipfile put each entry's size after its data."""

    def seek(self, *_: int) -> int:
        raise OSError


def tar_of(files: Files, pax: bool = False) -> bytes:
    out = io.BytesIO()
    for name, data in files.items():
        info = tarfile.TarInfo(name)
        # A file of 8 GiB has its size only in a pax record.
        info.size, info.pax_headers = (0, {"size": str(len(data))}) if pax else (len(data), {})
        out.write(info.tobuf() + data + bytes(-len(data) % 512))
    return out.getvalue() + bytes(10240)


def zip_of(files: Files, method: int, kind: type[io.BytesIO] = io.BytesIO,
           wide: bool = False) -> bytes:
    out = kind()
    with zipfile.ZipFile(out, "w", method) as archive:
        for name, data in files.items():
            with archive.open(name, "w", force_zip64=wide) as entry:
                entry.write(data)
    return out.getvalue()


def made_by(files: Files, *command: str) -> bytes:
    """Runs a tool that packs the files into the file a.out."""
    with tempfile.TemporaryDirectory() as folder:
        for name, data in files.items():
            Path(folder, name).write_bytes(data)
        subprocess.run([*command, "a.out", *files], cwd=folder, check=True)
        return Path(folder, "a.out").read_bytes()


def seven_of(files: Files, *options: str) -> bytes:
    return made_by(files, "7z", "a", "-bso0", "-bsp0", "-mx1", *options)


def app_of(data: bytes) -> bytes:
    out = io.BytesIO()
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "data").write_bytes(data)
        zipapp.create_archive(folder, out, "/usr/bin/python3", "a:b", compressed=True)
    return out.getvalue()


def database_of(blob: bytes) -> bytes:
    with closing(sqlite3.connect(":memory:")) as db:
        db.execute("CREATE TABLE t (b)")
        db.executemany("INSERT INTO t VALUES (?)", [(FILLER["noise"],), (blob,)])
        return db.serialize()


def xz(data: bytes) -> bytes:
    return lzma.compress(data, preset=1)


def in_parts(compress: Callable[[bytes], bytes], data: bytes) -> bytes:
    return b"".join(compress(data[at:at + 65_000]) for at in range(0, len(data), 65_000))


def archives_of(last: bytes) -> Files:
    files = {**FILLER, "last": last}
    tar, deflated = tar_of(files), zipfile.ZIP_DEFLATED
    return {"gz": gzip.compress(last), "zst": zstd.compress(last), "tgz": gzip.compress(tar),
            "tzst": zstd.compress(tar), "pax": tar_of(files, pax=True),
            "xz": xz(last), "bz2": bz2.compress(last), "txz": xz(tar), "tbz": bz2.compress(tar, 1),
            "streams": in_parts(xz, tar), "pbzip2": in_parts(bz2.compress, tar),
            "7z": seven_of({**files, "a": FILLER["text"]}), "7z-stored": seven_of(files, "-mx0"),
            "7z-apart": seven_of({**FILLER, "z": last}, "-ms=off"),
            "tar-in-7z-in-zip": zip_of({"s": seven_of({"t": tar})}, deflated, Pipe),
            "zip-bzip2": zip_of(files, zipfile.ZIP_BZIP2),
            "members": in_parts(gzip.compress, tar),
            "frames": b"\x50\x2a\x4d\x18\1\0\0\0x" + in_parts(zstd.compress, tar),
            "appended": gzip.compress(tar_of(FILLER)) + gzip.compress(tar),
            "zip": zip_of(files, deflated), "zip64": zip_of(files, deflated, wide=True),
            "stored": zip_of(files, zipfile.ZIP_STORED),
            "zip-zstd": zip_of(files, zipfile.ZIP_ZSTANDARD),
            "piped": zip_of(files, deflated, Pipe),
            "piped64-stored": zip_of(files, zipfile.ZIP_STORED, Pipe, wide=True),
            "zip-in-tgz": gzip.compress(tar_of({"z": zip_of(files, deflated, Pipe)})),
            "tgz-in-zip": zip_of({"cut": gzip.compress(tar_of(FILLER))[:9000],
                                  "t": gzip.compress(tar)}, deflated, Pipe)}


def wrappings_of(last: bytes) -> Files:
    """Puts the bytes at offsets that only a parser of each format could predict."""
    files, text = {**FILLER, "last": last}, FILLER["text"]
    old_tar, tar = made_by(files, "tar", "--format=v7", "-cf"), tar_of(files)
    return {"zip-lzma": zip_of({"t": tar}, zipfile.ZIP_LZMA), "pyz": app_of(last), "v7": old_tar,
            "zip-deflate64": seven_of(files, "-tzip", "-mm=Deflate64"), "v7-xz": xz(old_tar),
            "second-xz": xz(text) + xz(last), "second-bz2": bz2.compress(b"a") + bz2.compress(tar),
            "xz-then-gz": xz(tar_of(FILLER)) + gzip.compress(last),
            "gz-in-7z": seven_of({**FILLER, "z": gzip.compress(tar)}),
            "7z-lzma": seven_of(files, "-m0=LZMA"), "cat": text + last + text,
            "ar": gzip.compress(made_by({**FILLER, "data.tar.xz": xz(tar)}, "ar", "rc")),
            "pickle": gzip.compress(pickle.dumps({"a": 1, "b": last})), "db": database_of(last),
            **{f"across-{gap}": bytes(65_536 - gap) + last + text for gap in (2, 40, 513)}}


def searches(ada: User) -> None:
    recovery = ada.must("-d", "other", "space", "create", "s", "--json").one()["recovery_key"]
    ada.must("-d", "other", "backup", "saved")
    subprocess.run(["tar", "-cSzf", "node", "other"], cwd=ada.home, check=True)
    key, backup = ((ada.home / name).read_bytes() for name in ("other/identity.key", "saved"))
    ada.must("-d", "other", "key", "rotate", "--anyway")
    secrets = {**archives_of(key), **wrappings_of(backup),
               "rotated": database_of((ada.home / "other/identity.key").read_bytes()),
               "log": FILLER["text"] + recovery.encode() + b" is the key",
               "large": made_by({"a": bytes(17 << 20), "b": key}, "ar", "rc"),
               "node": (ada.home / "node").read_bytes(),
               "backup": gzip.compress(backup),
               "backup-7z": seven_of({"a": b"abc", "b": backup}),
               "paper-7z": seven_of({"a": b"abc", "key": recovery.encode()}),
               "paper": zip_of({"key": recovery.encode()}, zipfile.ZIP_STORED, Pipe)}
    similar = b"MSYKEY\1\0 MSYKEY\2\0 meshsync backup\0\0\0\0\1 is no key" + bytes(800)
    harmless = {f"no-{name}": data
                for name, data in (archives_of(similar) | wrappings_of(similar)).items()}
    harmless |= {f"cut-{name}": data[:len(data) // 2] for name, data in harmless.items()}
    harmless["program"] = seven_of({"a": b"MSYKEY\0meshsync backup\0msr1-\0" * 100})
    harmless["meshnode"] = Path(MESHNODE).read_bytes()
    zeros = zstd.compress(bytes(1 << 24)) * 24
    harmless["sparse"] = zstd.compress(tar_of({"a": b""})) + zeros
    nested = b""
    for _ in range(40):
        nested = gzip.compress(nested)
    bombs = {"bomb": gzip.compress(harmless["sparse"]), "nested": nested}
    ada.push(harmless)
    for name, says in ("node", "holds an unprotected"), ("bomb", "expands too far"):
        ada.write(name, (secrets | bombs)[name])
        refuses(ada, says, "push", name, code=5)
    ada.checks.equal(spaces(ada), ["d"], "a refused first push leaves no space")
    ada.checks.equal(len(list(ada.home.rglob("node-*.txt"))), 0, "and no recovery key")
    refuses(ada, "holds an unprotected", "share", "node", *LISTEN, code=5)
    ada.add(secrets | bombs)
    ada.must("space", "create", "f")
    (ada.home / "d").rename(ada.home / "f")
    ada.must("folder", "add", "f", "f", "--collection", "f")
    ada.checks.equal(ada.run("folder", "sync", "f").code, 1, "a folder holds files")
    ada.checks.equal(keys_of(ada, "f"), sorted(harmless), "and syncs the innocent archives")


class Bytes(ctypes.Structure):
    _fields_ = (("data", ctypes.c_void_p), ("len", ctypes.c_size_t))


def inflate(library: ctypes.CDLL, packed: bytes, is_gzip: bool, step: int) -> bytes:
    source = ctypes.create_string_buffer(packed, len(packed))
    state = ctypes.create_string_buffer(1 << 18)  # Larger than the struct.
    rest = Bytes(ctypes.addressof(source), len(packed))
    library.msy_inflate_init(state, is_gzip, library.next_piece, ctypes.byref(rest))
    out = bytearray()
    while (piece := library.msy_inflate_next(state, ctypes.c_size_t(step))).len > 0:
        out += ctypes.string_at(piece.data, piece.len)
    return bytes(out)


FEEDER = """
#include <stdlib.h>
#include "folder/bzip2.c"
#include "folder/inflate.c"
#include "folder/lzma.c"
void *msy_new(struct msy_alloc *, size_t size) { return calloc(1, size); }
void *msy_resize(struct msy_alloc *, void *old, size_t, size_t size) { return realloc(old, size); }
void msy_free(struct msy_alloc *, void *block, size_t) { free(block); }
void msy_wipe(void *, size_t) {}
meshsync_bytes next_piece(meshsync_bytes *rest)
{
    const meshsync_bytes piece = {rest->data, rest->len > 0 ? 1 + (rest->len - 1) % 1021 : 0};
    *rest = msy_bytes(rest->data + piece.len, rest->len - piece.len);
    return piece;
}
size_t decode(bool is_xz, meshsync_bytes rest, uint8_t *out, size_t capacity, size_t step)
{
    struct msy_decoder *decoder = is_xz ? msy_xz_open(NULL) : msy_bzip2_open(NULL);
    size_t len = 0;
    decoder->input = (void *)next_piece;
    decoder->user = &rest;
    while (decoder->status == MESHSYNC_OK && len + step <= capacity) {
        len += decoder->read(decoder, out + len, step);
    }
    decoder->close(decoder);
    return len;
}
"""


def decode(library: ctypes.CDLL, packed: bytes, is_xz: bool, step: int) -> bytes:
    source, out = ctypes.create_string_buffer(packed), ctypes.create_string_buffer(1 << 22)
    size = library.decode(is_xz, Bytes(ctypes.addressof(source), len(packed)), out,
                          ctypes.c_size_t(len(out)), ctypes.c_size_t(step))
    return ctypes.string_at(out, size)


def build_decoders(place: Place) -> ctypes.CDLL:
    includes = [f"-I{ROOT}/{name}" for name in ("include", "lib/foundation", "lib/directories")]
    subprocess.run(["cc", "-std=gnu2x", "-O1", "-shared", "-fPIC", *includes, "-xc", "-", "-o",
                    place.path("decoders.so")], input=FEEDER.encode(), check=True)
    library = ctypes.CDLL(place.path("decoders.so"))
    library.msy_inflate_next.restype = Bytes
    return library


def samples() -> tuple[bytes, ...]:
    skewed = bytes(random.Random(1).choices(range(256), [0.93 ** i for i in range(256)], k=100_000))
    return (noise(2, 100_000), skewed, bytes(100_000), b"abc" * 30_000,
            Path(ROOT, "docs/reference/cli.md").read_bytes(), noise(3, 32_000) * 3)


def agrees_with_lzma_and_bz2(checks: Checks, library: ctypes.CDLL) -> None:
    draw, sources = random.Random(2), samples()

    def random_xz(data: bytes) -> bytes:
        context = draw.randrange(5)
        options = {"id": lzma.FILTER_LZMA2, "preset": draw.choice((0, 4)), "pb": draw.randrange(5),
                   "lc": context, "lp": draw.randrange(5 - context),
                   "dict_size": draw.choice((4096, 6144, 49_152, 1 << 20))}
        check = draw.choice((lzma.CHECK_NONE, lzma.CHECK_CRC32, lzma.CHECK_SHA256))
        return lzma.compress(data, check=check, filters=[options]) + bytes(draw.choice((0, 8)))

    for case in range(80):
        is_xz = case % 2 == 0
        streams = [b"".join(draw.choice(sources)[:int(100_000 ** draw.random() * 3) - 3]
                            for _ in range(draw.randrange(8))) for _ in range(draw.randint(1, 3))]
        packed = b"".join(random_xz(data) if is_xz else bz2.compress(data, draw.choice((1, 9)))
                          for data in streams)
        step = draw.choice((100, 4096, 65_536))
        checks.that(decode(library, packed, is_xz, step) == b"".join(streams), f"stream {case}")
    data = b"".join(sources)
    blocks = subprocess.run(["xz", "-1", "-T2", "--block-size=70001"], input=data, check=True,
                            capture_output=True).stdout
    checks.that(decode(library, blocks, True, 4096) == data, "blocks that state their sizes")


def agrees_with_zlib(checks: Checks, library: ctypes.CDLL) -> None:
    draw, sources = random.Random(1), samples()
    for case in range(200):
        is_gzip = case % 2 == 0
        window = 31 if is_gzip else -15
        packer = zlib.compressobj(draw.randrange(10), wbits=window, memLevel=draw.randint(1, 9),
                                  strategy=draw.randrange(5))
        parts = [draw.choice(sources)[:int(100_000 ** draw.random() * 3) - 3]
                 for _ in range(draw.randrange(8))]
        packed = b"".join(packer.compress(part) + packer.flush(draw.randrange(4))
                          for part in parts) + packer.flush()
        step = draw.choice((100, 4096, 65_536))
        checks.that(inflate(library, packed, is_gzip, step) == b"".join(parts), f"stream {case}")
        damaged = bytearray(packed[:draw.randint(1, len(packed))])
        damaged[draw.randrange(len(damaged))] ^= draw.choice((0, 1, 16))
        found = inflate(library, bytes(damaged), is_gzip, step)
        try:
            expected = zlib.decompressobj(window).decompress(damaged)
        except zlib.error:
            continue  # It is stricter, and then returns nothing.
        checks.that(found == expected, f"damaged stream {case}")
    header = b"\x1f\x8b\x08\x1e" + bytes(6) + b"\2\0ab" + b"name\0comment\0" + b"cc"
    checks.equal(inflate(library, header + gzip.compress(b"data")[10:], True, 100), b"data",
                 "a header with every field")


def test(checks: Checks) -> None:
    with Place("archived-keys") as place:
        library = build_decoders(place)
        agrees_with_zlib(checks, library)
        agrees_with_lzma_and_bz2(checks, library)
        searches(User(checks, place, "ada"))


if __name__ == "__main__":
    main(test)
