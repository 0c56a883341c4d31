# SPDX-License-Identifier: Apache-2.0
"""Compares branching and merging nycflights13 with a copy and a comparing join in SQLite."""

import importlib.metadata
import sqlite3
import statistics
import tempfile

import harness
import pandas

import meshsync as ms

CHANGED, ROUNDS = 1000, 3


def measure(space, database, flights, turn):
    """Returns the seconds of both copies and of both merges."""
    name, columns = f"b{turn}", list(flights.columns[1:])
    database.execute(f"CREATE TABLE {name} (id INTEGER PRIMARY KEY, {', '.join(columns)})")
    copies = harness.cpu_seconds(
        lambda: space.branch("flights", name),
        lambda: database.execute(f"INSERT INTO {name} SELECT * FROM flights"), rounds=1)
    branch = space.table(name)
    with space.txn():
        for key in flights.id.sample(CHANGED, random_state=turn):
            branch.patch(key, {"distance": turn})
            database.execute(f"UPDATE {name} SET distance = ? WHERE id = ?", (turn, key))
    differs = " OR ".join(f"a.{column} IS NOT b.{column}" for column in columns)

    def merge():
        assert space.merge(name).changes == CHANGED

    def join():
        query = f"SELECT b.* FROM flights a JOIN {name} b USING (id) WHERE {differs}"
        assert len(database.execute(query).fetchall()) == CHANGED

    return copies + harness.cpu_seconds(merge, join, rounds=1)


def main():
    package = importlib.metadata.distribution("nycflights13")
    flights = pandas.read_csv(package.locate_file("nycflights13/data/flights.csv.zip"))
    flights = flights.reset_index(names="id")
    database = sqlite3.connect(":memory:")
    flights.to_sql("flights", database, index=False, dtype={"id": "INTEGER PRIMARY KEY"})
    with tempfile.TemporaryDirectory() as folder, ms.open(folder, network=False) as node:
        space = node.space("lab")
        space.table("flights", key={"id": "i8"}).load(flights, key="id")
        rounds = [measure(space, database, flights, turn) for turn in range(ROUNDS)]
    copy, insert, merge, join = (1e3 * statistics.median(one) for one in zip(*rounds))
    harness.record("branch", [
        harness.result("Creating a branch", "ms", copy, "SQLite's copy", insert, at_most=15),
        harness.result("Merging 1,000 rows", "ms", merge, "SQLite's join", join, at_most=0.2)])


if __name__ == "__main__":
    main()
