# SPDX-License-Identifier: Apache-2.0
"""Records how fast a roll-back spreads, compared with a put. See bench/bench_rollback.c."""

import statistics
import subprocess

import harness


def main():
    times = list(map(int, subprocess.check_output(harness.BUILD / "bench/bench_rollback").split()))
    harness.record("rollout", [harness.result(
        "Roll-back on 200 nodes", "virtual ms", statistics.median(times[1::2]), "one put",
        statistics.median(times[::2]), at_most=2)])


if __name__ == "__main__":
    main()
