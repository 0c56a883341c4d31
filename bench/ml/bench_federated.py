# SPDX-License-Identifier: Apache-2.0
"""Compares masking with the functions of Flower's SecAgg+ client, and noise with OpenDP."""

import contextlib
import os
import statistics
import tempfile

os.environ["FLWR_TELEMETRY_ENABLED"] = "0"

import harness
import numpy as np
import opendp.prelude as dp
from flwr.common.secure_aggregation import ndarrays_arithmetic as arrays
from flwr.common.secure_aggregation.quantization import quantize
from flwr.common.secure_aggregation.secaggplus_utils import pseudo_rand_gen

import meshsync as ms

SIZE, SITES, THEIR_SAMPLES, ROUNDS = 10**6, 10, 30000, 3
UPDATE = np.random.default_rng(1).normal(0, 0.001, SIZE).astype(np.float32)


def flower():
    """One client's private and pairwise masks, without its key agreements and Shamir shares."""
    masked = arrays.factor_combine(1, quantize(arrays.parameters_multiply([UPDATE], 0.5), 8, 2**22))
    for _ in range(SITES):
        mask = pseudo_rand_gen(os.urandom(32), 2**32, [part.shape for part in masked])
        masked = arrays.parameters_addition(masked, mask)
    arrays.parameters_mod(masked, 2**32)


def measure(one, two):
    def settle():
        one.wait(two.version)
        two.wait(one.version)

    def aggregate(*tasks):
        for task in tasks:
            task.aggregate(once=True)
        settle()

    def mask():
        """An unset budget stops a submission after the masking, and before the commit."""
        with contextlib.suppress(ms.Refused):
            one.task(task_id, budget="unset").submit(1, UPDATE)

    settle()
    ids = [one.node.id, two.node.id]
    task_id = one.create_task("t", size=SIZE, clip=10, rounds=ROUNDS, epsilon=3, delta=1e-6,
                              contributors=ids, aggregators=ids).id
    leader, helper = (space.task(task_id, budget="b", timeout=30) for space in (one, two))
    aggregate(leader, helper)
    masking, their_masking = harness.cpu_seconds(mask, flower, rounds=9)

    dp.enable_features("contrib")
    sample = dp.m.make_gaussian(dp.vector_domain(dp.atom_domain(T="i64")), dp.l2_distance(T="i64"),
                                scale=float(leader.definition["sigma"]))
    times = []
    for number in range(1, ROUNDS + 1):
        helper.submit(number, UPDATE)
        settle()
        times.append(harness.cpu_seconds(lambda n=number: (leader.submit(n, UPDATE), settle()),
                                         rounds=1))
        aggregate(leader)
        times[-1] += harness.cpu_seconds(lambda: aggregate(helper),
                                         lambda: sample([0] * THEIR_SAMPLES), rounds=1)
        aggregate(leader)
        aggregate(helper)
    whole, answer, theirs = map(statistics.median, zip(*times, strict=True))
    harness.record("federated", [
        harness.result("Masking a million parameters", "ms", masking * 1e3, "Flower SecAgg+",
                       their_masking * 1e3, at_most=1 / 3),
        harness.result("The same, stored and replicated to one peer", "ms", whole * 1e3,
                       "Flower, masking only", their_masking * 1e3),
        harness.result("A noisy answer, per value", "µs", answer / SIZE * 1e6, "OpenDP",
                       theirs / THEIR_SAMPLES * 1e6, at_most=1 / 20)])


if __name__ == "__main__":
    with (tempfile.TemporaryDirectory() as folder,
          ms.open(f"{folder}/a", listen="127.0.0.1:0", lan=False) as a,
          ms.open(f"{folder}/b", lan=False) as b):
        for node in (a, b):
            node.set_budget("b", epsilon=3, delta=1e-6)
        measure(a.space("lab"), b.join(a.space("lab").invite(), wait=30))
