#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that an emulated Arm node and a node of this machine encode typed rows and files alike,
sync them in both directions, and open each other's stores, also after a kill."""

import hashlib
import json
import random
from typing import Any

import arm
from ml_site import do
from released_stores import read, site_of
from support import MESHNODE, Checks, Node, main

ROWS = 1000
SECONDS = 50
COLUMNS = "label:str,small:i1,n:u8,x:f8,half:f2,price:decimal(6,2),v:f4[2]"


def rows_of(site: str) -> list[dict[str, Any]]:
    """The values would show an unsigned char, or another conversion between number types."""
    return [{"site": site, "id": at - ROWS // 2, "label": f"é{at}\x7f", "small": at % 256 - 128,
             "n": 2 ** 64 - 1 - at, "x": (-1.9) ** at, "half": at % 16 / -4 - 1,
             "price": f"-{at}.25", "v": [at / 8, -0.5]} for at in range(ROWS)]


def file_of(site: str) -> bytes:
    return random.Random(site).randbytes(300_001) + site.encode() * 100_000


def check(checks: Checks, node: Node, sites: list[str]) -> Any:
    """Compares the node's data with what was written, and returns its digest."""
    what = f"{node.program} on {node.folder}"
    wanted = [(f"{row.pop('site')}/{row.pop('id')}", row)
              for site in sites for row in rows_of(site)]
    got = [(line["key"], line["value"]) for line in node.json("scan", "lab", "rows").lines()]
    checks.that(got == wanted, f"{what} has the rows",
                next((pair for pair in zip(got, wanted) if pair[0] != pair[1]), len(got)))
    for site in sites:
        checks.equal(read(node, f"get lab files {site} --file -"),
                     hashlib.sha256(file_of(site)).hexdigest(), f"{what} has the file of {site}")
    do(node, "verify lab")
    return read(node, "digest lab")[0]["digest"]


def test(checks: Checks) -> None:
    with site_of(MESHNODE) as place:
        device, server = place.node("device"), place.node("server")
        device.program = arm.MESHNODE
        do(device, "space create lab --encrypt --cost minimal")
        do(server, "space join -", do(device, "space invite lab"))
        assert device.start()
        do(device, f"collection lab rows --key site:str,id:i8 --columns {COLUMNS}")
        do(device, "collection lab files --type register")
        assert server.start(listen=(), peers=device.addresses)
        do(device, f"wait lab --peers 1 --timeout {SECONDS}")
        writers = {"zagreb": server, "århus": device}  # In the order of unsigned bytes.
        for site, node in writers.items():
            do(node, "import lab rows - --format jsonl", "\n".join(map(json.dumps, rows_of(site))))
            do(node, f"put lab files {site} --content --file -", file_of(site))
            do(node, f"wait lab --peers 1 --timeout {SECONDS}")
        digests = [check(checks, node, list(writers)) for node in (device, server)]
        for node in (device, server):
            do(node, f"wait lab --content --timeout {SECONDS}")
            node.kill()
        device.program, server.program = server.program, device.program
        digests += [check(checks, node, list(writers)) for node in (device, server)]
        checks.equal(len(set(digests)), 1, "the digests are equal")


if __name__ == "__main__":
    main(test)
