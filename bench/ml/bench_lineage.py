# SPDX-License-Identifier: Apache-2.0
"""Compares a lineage query with collecting the same commits from the feed and key histories."""

import itertools
import tempfile

import harness

import meshsync as ms

COMMITS, ROWS, STAGES = 300, 1000, 3


def fill(space):
    tables = [space.table(f"stage{n}") for n in range(STAGES)]
    for run in range(COMMITS):
        stage = run % STAGES
        source = f"lab/stage{stage - 1}@{space.version}" if stage else f"batch-{run}.csv"
        with space.txn(run=str(run), inputs=[source]):
            tables[stage].update({f"{run}/{row}": row / 7 for row in range(ROWS)})


def main():
    with tempfile.TemporaryDirectory() as folder, ms.open(folder, network=False) as node:
        space = node.space("lab")
        with space.snapshot() as empty:
            start = empty.cursor
        fill(space)
        runs = set(map(str, range(COMMITS)))

        def query():
            assert {step.run for step in space.upstream(f"stage{STAGES - 1}")} == runs

        def feed_and_history():
            with space.watch(since=start) as feed:
                events = {one.version: one for one in itertools.islice(feed, COMMITS * ROWS)}
            assert {next(space.table(one.table).history(one.key)).run
                    for one in events.values()} == runs

        own, theirs = harness.cpu_seconds(query, feed_and_history)
    harness.record("lineage", [harness.result("Upstream query", "ms", own * 1e3, "feed and history",
                                              theirs * 1e3, at_most=0.1)])


if __name__ == "__main__":
    main()
