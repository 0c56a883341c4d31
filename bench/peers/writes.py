#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the write path against Redis and the disk, in alternating rounds. Every round starts
with new stores, and both sides get the same random entries, which are generated beforehand."""

import argparse
import functools
import json
import os
import random
import statistics
import subprocess
import tempfile
import time

import kit
import redis
import servers

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
# These values and servers.CLIENTS are repeated in bench_writes.c.
VALUE_BYTES, BATCH, PACE_S = 100, 1000, 0.005


@functools.lru_cache(maxsize=1)
def entries(count):
    source = random.Random(count)
    return [(b"%016x" % source.getrandbits(64), source.randbytes(VALUE_BYTES))
            for _ in range(count)]


def native(build, workload, work):
    """The durations that one round of bench_writes reports, in seconds."""
    # A file in memory, because writing back a file on disk would disturb the round.
    with tempfile.TemporaryFile(dir="/dev/shm") as file, tempfile.TemporaryDirectory() as folder:
        file.writelines(key + value for key, value in work)
        file.flush()
        text = subprocess.run(
            [os.path.join(build, "bench", "bench_writes"), workload, "/dev/stdin"], check=True,
            stdin=file, stdout=subprocess.PIPE, env=dict(os.environ, TMPDIR=folder)).stdout
    return [float(line) for line in text.split()]


def redis_flow(system, work):
    with servers.writers(system) as clients:
        reader = system.reader()
        start = servers.flow(clients, work, BATCH)
        if len(system.servers) > 1:
            for at in range(len(work), 0, -BATCH)[:servers.CLIENTS]:
                servers.show(reader, work[at - 1][0])
        return [time.monotonic() - start]


def redis_latency(system, work):
    """The replica announces each put after its sync, so that no time is lost to polling."""
    writer, reader = system.writer(), system.reader()
    reader.ask(b"CONFIG", b"SET", b"notify-keyspace-events", b"E$")
    channel = b"__keyevent@0__:set"
    reader.send(redis.command(b"SUBSCRIBE", channel))
    while reader.line() != b":1\r\n":
        pass
    times = []
    begin = time.monotonic()
    for i, entry in enumerate(work):
        request, expected = writer.request([entry]), redis.command(b"message", channel, entry[0])
        time.sleep(max(0, begin + i * PACE_S - time.monotonic()))
        start = time.monotonic()
        writer.send(request)
        found = reader.file.read(len(expected))
        times.append(time.monotonic() - start)
        writer.answer()
        if found != expected:
            raise OSError(f"unexpected notification from the replica: {found!r}")
    return times


def with_redis(workload, work):
    with tempfile.TemporaryDirectory() as folder:
        try:
            system = redis.Redis(folder, workload == "flight")
            return (redis_latency if workload == "latency" else redis_flow)(system, work)
        finally:
            kit.Process.end_all()


def rate(times, count):
    return {("", "puts/s"): count / sum(times)}


def latency(times, _):
    return {(f", p{percent}", "ms"): 1000 * servers.quantile(times, percent / 100)
            for percent in (50, 99)}


def pause(times, count):
    median = statistics.median(times)
    return {("", "times"): max(times) / median, (", longest", "ms"): 1000 * max(times),
            (", p99", "ms"): 1000 * servers.quantile(times, 0.99),
            (", median", "ms"): 1000 * median, (", rate", "puts/s"): count / sum(times)}


# For each comparison: the workload of bench_writes, the baseline, puts per round, rounds, and the
# function that turns the durations of a round into figures.
COMPARISONS = {
    "flight": ("flight", "Redis", 30000, 9, rate),
    "flight-sustained": ("flight", "Redis", 600000, 3, rate),
    "replicated": ("replicated", "Redis", 30000, 9, rate),
    "replicated-sustained": ("replicated", "Redis", 600000, 3, rate),
    "latency": ("latency", "Redis", 300, 7, latency),
    "pause": ("batches", "disk", 600000, 3, pause),
    "attached": ("attached", "single", 1000, 9, rate),
}


def summary(values):
    return {"rounds": len(values), "min": round(min(values), 3),
            "median": round(statistics.median(values), 3), "max": round(max(values), 3)}


def compare(name, given):
    """Yields results in the format of kit_print() in bench/kit.c."""
    workload, baseline, count, rounds, figures = COMPARISONS[name]
    work = entries(given.puts or count)
    sides = {"meshsync": functools.partial(native, given.build, workload),
             "bare": functools.partial(with_redis, workload) if baseline == "Redis"
             else functools.partial(native, given.build, baseline)}
    if given.against:
        baseline, sides["bare"] = given.against, functools.partial(native, given.against, workload)
    found = {side: [] for side in sides}
    for i in range(given.rounds or rounds):
        for side in sorted(sides, reverse=i % 2 == 0):
            found[side].append(figures(sides[side](work), len(work)))
    for detail, unit in found["meshsync"][0]:
        own, bare = (summary([one[detail, unit] for one in found[side]]) for side in sides)
        ratio = own["median"] / bare["median"]
        yield {"bench": "writes", "what": name + detail, "unit": unit, "n": len(work),
               "against": baseline, "bare": bare, "meshsync": own,
               "ratio": round(ratio if unit == "puts/s" else 1 / ratio, 3)}


def describe(result):
    digits = 0 if result["unit"] == "puts/s" else 2
    own, bare = ("{median:,.{0}f} ({min:,.{0}f} to {max:,.{0}f})".format(digits, **result[side])
                 for side in ("meshsync", "bare"))
    return (f"{result['what']}: {own} {result['unit']}; {result['against']}: {bare}; "
            f"ratio {result['ratio']:.2f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", default=os.path.join(ROOT, "build"))
    parser.add_argument("--against", metavar="BUILD", help="use another build as the baseline")
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--puts", type=int, help="puts per round")
    parser.add_argument("--json", action="store_true", help="print one JSON object per result")
    parser.add_argument("names", nargs="*", help=f"default: {', '.join(COMPARISONS)}")
    given = parser.parse_args()
    for name in set(given.names) - set(COMPARISONS):
        parser.error(f"unknown comparison {name}; choose from {', '.join(COMPARISONS)}")
    kit.install({redis.PROGRAM: redis.PACKAGE}, {redis.PACKAGE: "redis-server"})
    for name in given.names or COMPARISONS:
        for result in compare(name, given):
            print(json.dumps(result) if given.json else describe(result), flush=True)


if __name__ == "__main__":
    main()
