# SPDX-License-Identifier: Apache-2.0
"""Writes a node's file `outlook` from its description in docs/internals/outlook.md."""

import glob
import math
import os
import struct
import time

SERIES = ("changes_local", "changes_in", "bytes_in", "bytes_out", "store_growth", "backlog",
          "file_growth")
WEEK, TOKEN = 2016, 86_400_000


def sealed(body):
    crc = 0xFFFFFFFF
    for byte in body:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return body + struct.pack(">I", crc ^ 0xFFFFFFFF)


def encode(tokens=0, unusual=None, **series):
    """Each series is newest first, and `unusual` maps its name to (value, low, high)."""
    now = int(time.time() * 1000)
    body = b"msyoutl\1" + struct.pack(">QQQfB", now, tokens * TOKEN, 0, 0, 0)
    for name in SERIES:
        event = (now, *unusual[name]) if name in (unusual or {}) else (0, 0, 0, 0)
        values = [*series.get(name, []), *[math.nan] * WEEK][:WEEK]
        body += struct.pack(f">Q{3 + WEEK}f", *event, *values)
    return sealed(body)


def renewed(data):
    """The same file, as if its newest sample had just been taken."""
    return sealed(data[:8] + struct.pack(">Q", int(time.time() * 1000)) + data[16:-4])


def busy_week():
    """The store grew by 2 MB a minute in the last week, and by 169 MB in the last hour."""
    return encode(unusual={"changes_in": (9100, 0, 2300)}, changes_in=[9100, 2300, 0],
                  store_growth=[169e6] * 12 + [1e6] * (WEEK - 12))


def fast_clock():
    """The environment in which a process takes a sample every 3 seconds."""
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0]
    return {"LD_PRELOAD": f"{os.environ.get('LD_PRELOAD', '')} {library}", "FAKETIME": "+0 x100",
            "NO_FAKE_STAT": "1"}
