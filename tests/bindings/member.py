# SPDX-License-Identifier: Apache-2.0
"""The Python member of the mesh in test_languages.py, which describes the requests."""

import json
import sys
from datetime import datetime, timedelta

import meshsync as ms

EPOCH = datetime.fromisoformat("1970-01-01T00:00+00:00")
MICROSECOND = timedelta(microseconds=1)

with ms.open(sys.argv[1]) as node:
    for line in sys.stdin:
        request, _, argument = line.strip().partition(" ")
        answer = ""
        if request == "join":
            space = node.join(argument, wait=300)
        elif request == "dial":
            ms.open(sys.argv[1], peers=argument)
        elif request == "wait":
            space.wait(argument, peers=0, timeout=300)
        elif request == "write":
            table = space.table("readings")
            with space.txn():
                for site, n in [*(("Python", n) for n in range(20)), ("shared", 0)]:
                    table[site, n] = {"author": "Python é", "score": n / 4 if n % 2 else None,
                                      "vector": [n, -0.5],
                                      "at": EPOCH + (1700000000000000 + n) * MICROSECOND}
            answer = space.version
        else:
            with space.snapshot() as snapshot:
                answer = json.dumps({"digest": snapshot.digest, "rows": [
                    [*key, row["author"], row["score"], [*map(float, row["vector"])],
                     (row["at"] - EPOCH) // MICROSECOND]
                    for key, row in snapshot["readings"].items()]})
        print(answer, flush=True)
