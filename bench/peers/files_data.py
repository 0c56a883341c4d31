# SPDX-License-Identifier: Apache-2.0
"""Creates the files that files.py transfers. Each edit writes an old and a new version."""

import contextlib
import hashlib
import json
import os
import random
import shutil
import sqlite3

MIB = 1 << 20
MODELS = ("distilbert/distilbert-base-uncased",
          "distilbert/distilbert-base-uncased-finetuned-sst-2-english")
ROWS = 400_000


def random_file(path, size, seed=1):
    source = random.Random(seed)
    with open(path, "wb") as file:
        for at in range(0, int(size), MIB):
            file.write(source.randbytes(min(MIB, int(size) - at)))


def insertions(old, new, scale, places):
    """Adds 1% of random bytes to 256 MiB of random bytes."""
    size = int(256 * MIB * scale)
    source = random.Random(2)
    random_file(old, size)
    with open(old, "rb") as before, open(new, "wb") as after:
        for at in sorted(source.sample(range(size), places)):
            after.write(before.read(at - before.tell()))
            after.write(source.randbytes(size // 100 // places))
        shutil.copyfileobj(before, after)


def rows(scale):
    """Returns the texts of all rows, and new texts for 0.1% of them by row number."""
    source = random.Random(3)
    words = ["".join(source.choices("abcdefghijklmnopqrstuvwxyz", k=source.randint(2, 10)))
             for _ in range(20_000)]

    def text():
        return " ".join(source.choices(words, k=source.randint(30, 48)))
    texts = [text() for _ in range(int(ROWS * scale))]
    return texts, {i: text() for i in source.sample(range(len(texts)), len(texts) // 1000 or 1)}


def jsonl(old, new, scale):
    texts, edits = rows(scale)
    for path, changed in ((old, {}), (new, edits)):
        with open(path, "w", encoding="ascii") as file:
            file.writelines(json.dumps({"id": i, "text": changed.get(i, text)}) + "\n"
                            for i, text in enumerate(texts))


def sqlite(old, new, scale):
    texts, edits = rows(scale)
    with contextlib.closing(sqlite3.connect(old)) as db, db:
        db.execute("create table samples (id integer primary key, text)")
        db.executemany("insert into samples values (?, ?)", enumerate(texts))
    shutil.copyfile(old, new)
    with contextlib.closing(sqlite3.connect(new)) as db, db:
        db.executemany("update samples set text = ? where id = ?", zip(edits.values(), edits))


def models(cache, offline):
    """Returns the paths of the base model's weights and of its fine-tune's."""
    os.environ["HF_HUB_DISABLE_TELEMETRY"] = "1"
    from huggingface_hub import hf_hub_download
    return [hf_hub_download(name, "model.safetensors", cache_dir=cache, local_files_only=offline)
            for name in MODELS]


def tree(root, count, size):
    """Writes distinct files, 1,000 per directory."""
    source = random.Random(4)
    for i in range(count):
        if i % 1000 == 0:
            os.makedirs(f"{root}/{i // 1000:04}")
        with open(f"{root}/{i // 1000:04}/{i:07}.bin", "wb", buffering=0) as file:
            file.write(source.randbytes(size))


def digest(path):
    """Hashes a file, or the names and bytes of a directory tree."""
    state = hashlib.sha256()
    if os.path.isdir(path):
        for name in sorted(os.listdir(path)):
            state.update(name.encode() + digest(f"{path}/{name}"))
    else:
        with open(path, "rb", buffering=0) as file:
            while block := file.read(1 << 16):
                state.update(block)
    return state.digest()


def verify(path, expected):
    if digest(path) != expected:
        raise ValueError("the received bytes differ from those that were sent")
