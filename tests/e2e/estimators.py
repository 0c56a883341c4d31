# SPDX-License-Identifier: Apache-2.0
"""Calls the library's estimators (outlook/outlook.h), to replay weeks within a second."""

import ctypes
import math
import subprocess
import tempfile
from ctypes import byref, c_bool, c_double, c_uint64
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
with tempfile.TemporaryDirectory() as folder:
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-Iinclude", "-Ilib/foundation",
                    "-Ilib/runtime", "-o", f"{folder}/lib.so",
                    *(f"lib/runtime/outlook/{name}.c"
                      for name in ("forecast", "samples", "timing"))],
                   cwd=ROOT, check=True)
    LIB = ctypes.CDLL(f"{folder}/lib.so")
LIB.msy_samples_mean.restype = c_double
LIB.msy_drain_observe.restype = c_uint64
LIB.msy_timing_advance.restype = c_bool


class Samples:
    """Only the series changes_local is used."""

    def __init__(self):
        self.memory = (c_uint64 * 8192)()
        LIB.msy_samples_init(self.memory)

    def add(self, ms, value):
        """Returns whether the sample raises an event."""
        values = (ctypes.c_float * 7)(value, *[math.nan] * 6)
        return LIB.msy_samples_add(self.memory, c_uint64(ms), values) != 0

    def mean(self, ms, count):
        return LIB.msy_samples_mean(self.memory, 0, c_uint64(ms), count)


class Input(ctypes.Structure):
    _fields_ = (("per_day", c_uint64), ("elapsed_ms", c_uint64), ("backlog", c_uint64),
                ("uncounted", c_bool), ("unix_ms", c_uint64))


def caught_up(observations):
    """The forecast in milliseconds after each (milliseconds, backlog)."""
    drain = (c_uint64 * 8)()
    return [LIB.msy_drain_observe(drain, c_uint64(ms), c_uint64(n)) for ms, n in observations]


def sync_minutes(changes, per_day, relay=False):
    """Given the number of changes in each minute, returns the minutes that end with a round."""
    samples, timing, backlog, rounds = Samples(), (c_uint64 * 8)(), 0, []
    for minute, count in enumerate(changes):
        backlog, ms = backlog + count, (minute + 1) * 60_000
        if minute % 5 == 4:
            samples.add(ms, sum(changes[minute - 4:minute + 1]) / 5)
        if LIB.msy_timing_advance(timing, samples.memory,
                                  byref(Input(per_day, 60_000, backlog, relay, ms))):
            LIB.msy_timing_spend(timing)
            backlog = 0
            rounds.append(minute)
    return rounds
