# SPDX-License-Identifier: Apache-2.0
"""The case of test_cli.py for sync rounds with a budget."""

import os


def rounds(checks, shapes, place):
    """A node that does not run gets what is there in rounds."""
    hub, metered = place.node("hub"), place.node("metered")
    hub.run("space", "create", "s")
    hub.run("collection", "s", "c", "--type", "register")
    if not checks.that(hub.start(), "run a hub"):
        return
    ticket = hub.json("space", "invite", "s").one().get("ticket", "")
    metered.run("space", "join", ticket)
    with open(place.path("noise"), "wb") as file:
        file.write(os.urandom(30000))
    for i in range(6):
        hub.run("put", "s", "c", f"k{i}", "--file", place.path("noise"))
    said = []
    while len(said) < 8 and (not said or said[-1].get("more")):
        said.append(metered.json("sync", "--budget", "60kB", "--peer", hub.address()).one())
        checks.equal(shapes.wrong("sync", said[-1]), "", "form of sync")
    checks.that(3 <= len(said) <= 4, "180 kB in rounds of 60", said)
    checks.that(sum(line["in_bytes"] for line in said) < 200000, "nothing came twice", said)
    checks.equal(metered.json("digest", "s").one(), hub.json("digest", "s").one(), "and all came")
    checks.equal(hub.stop(), 0, "stop the hub")
