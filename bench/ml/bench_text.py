# SPDX-License-Identifier: Apache-2.0
"""Replays a generated editing trace as a text and as Yrs updates, and ages a queue."""

import itertools
import random
import tempfile
from pathlib import Path
from pydoc_data.topics import topics

import harness
import pyarrow
import pycrdt

import meshsync as ms

COMMITS, KEYSTROKES = 1000, 100
QUEUE_ITEMS, QUEUE_TURNS = 100_000, 500


def trace():
    """Types Python's language reference. Yields (offset, character), with "" for a deletion."""
    rng = random.Random(1)
    prose = " ".join(" ".join(topics.values()).encode("ascii", "ignore").decode().split())
    letters, cursor, length = itertools.cycle(prose), 0, 0
    while True:
        for letter in itertools.islice(letters, 1 + int(rng.expovariate(1 / 30))):
            yield cursor, letter
            cursor, length = cursor + 1, length + 1
        if (jump := rng.random()) < 0.3:
            near = min(max(cursor + rng.randint(-200, 200), 0), length)
            cursor = rng.randint(0, length) if jump < 0.05 else near
        for _ in range(min(cursor, int(rng.expovariate(1 / 13)))):
            cursor, length = cursor - 1, length - 1
            yield cursor, ""


def sizes(space):
    """Closes the node. Returns the kB of its shrunk store and of its compressed bundle."""
    folder = Path(space.node.path)
    space.create_bundle(bundle := folder.with_suffix(".bundle"))
    space.node.close()
    ms.shrink(folder)
    return ((folder / "data.mdb").stat().st_size / 1e3,
            len(pyarrow.Codec("zstd", 3).compress(bundle.read_bytes())) / 1e3)


def texts(folder):
    keys, typed, commits = trace(), [], []
    for _ in range(COMMITS):
        edits = list(itertools.islice(keys, KEYSTROKES))
        for at, letter in edits:
            typed[at:at + (not letter)] = letter
        commits.append((edits, "".join(typed)))
    ours = ms.open(folder / "words", network=False).space("s").texts("t")
    theirs = ms.open(folder / "yrs", network=False).space("s").table("t")

    def write():
        for _, text in commits:
            ours["doc"] = text

    def write_yrs():
        doc, updates = pycrdt.Doc(), []
        text = doc.get("doc", type=pycrdt.Text)
        doc.observe(lambda event: updates.append(event.update))
        for number, (edits, _) in enumerate(commits):
            with doc.transaction():
                for at, letter in edits:
                    if letter:
                        text.insert(at, letter)
                    else:
                        del text[at]
            theirs[f"{number:06}"] = updates.pop()

    def read_yrs():
        doc = pycrdt.Doc()
        with doc.transaction():
            for update in theirs.values():
                doc.apply_update(update)
        return str(doc.get("doc", type=pycrdt.Text))

    writes = harness.cpu_seconds(write, write_yrs, rounds=1)
    reads = harness.cpu_seconds(lambda: ours["doc"], read_yrs, rounds=9)
    if not ours["doc"] == read_yrs() == commits[-1][1]:
        raise SystemExit("the replayed texts differ")
    print("longest position:", max(map(len, ours.space.maps("t")["doc"])), "bytes")
    disk, bundle = zip(sizes(ours.space), sizes(theirs.space), strict=True)
    return [harness.result("Store", "kB", disk[0], "Yrs", disk[1], at_most=4),
            harness.result("Compressed bundle", "kB", bundle[0], "Yrs", bundle[1], at_most=1.3),
            harness.result("Reading", "ms", reads[0] * 1e3, "Yrs", reads[1] * 1e3, at_most=1),
            harness.result("Writing all commits", "s", writes[0], "Yrs", writes[1])]


def queues(folder):
    with ms.open(folder / "queues", network=False) as node:
        lists = node.space("s").lists("l")
        for _ in range(10):
            lists["old"].extend(range(QUEUE_ITEMS // 10))
            lists["old"].clear()
        lists["old"].extend(range(QUEUE_ITEMS))
        lists["new"].extend(range(10))

        def turn(queue):
            for _ in range(QUEUE_TURNS):
                queue.append(queue.pop(0))

        old, new = (seconds / QUEUE_TURNS * 1e6 for seconds in harness.cpu_seconds(
            lambda: turn(lists["old"]), lambda: turn(lists["new"])))
    return [harness.result(f"Pop and append with {QUEUE_ITEMS:,} items and as many removed", "µs",
                           old, "10 items", new)]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        harness.record("text", texts(Path(scratch)) + queues(Path(scratch)))
