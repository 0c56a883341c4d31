# SPDX-License-Identifier: Apache-2.0
"""Compares epsilon with dp-accounting, noise with SciPy and federated averaging with NumPy, and
runs the digits example."""

import os
import re
import runpy
import subprocess
import sys

import dp_accounting
import numpy as np
import pytest
from federated_kit import NOISE, ROOT, Sites
from scipy import sparse, stats

EXAMPLE = ROOT / "examples" / "federated_digits.py"


def their_epsilon(sigmas, delta):
    accountant = dp_accounting.rdp.RdpAccountant(list(1 + np.geomspace(0.02, 1e5, 3000)))
    for sigma, rounds in sigmas:
        accountant.compose(dp_accounting.GaussianDpEvent(sigma / (2**60 + 2**56) ** 0.5), rounds)
    return accountant.get_epsilon(delta)


def test_a_task_has_the_epsilon_that_it_states(tmp_path):
    with Sites(tmp_path) as sites:
        for epsilon in (0.05, 1, 3, 8, 100):
            for delta, rounds in ((1e-3, 1), (1e-6, 30), (1e-12, 5000)):
                task = sites[0].create_task("t", size=1, clip=1, rounds=rounds, epsilon=epsilon,
                                            delta=delta, contributors=sites.ids, aggregators="a")
                theirs = their_epsilon([(task.definition["sigma"], rounds)], delta)
                assert theirs == pytest.approx(epsilon, rel=1e-4)


def test_a_budget_composes_different_tasks(tmp_path):
    with Sites(tmp_path) as sites:
        sites.nodes[2].set_budget("people", epsilon=8, delta=1e-7)
        paid = []
        for epsilon, rounds in ((1, 1), (5, 3), (2, 2), (None, 1)):
            sites.create(epsilon=epsilon or sites.nodes[2].budget("people").remaining,
                         delta=1e-5 if epsilon else 1e-7, rounds=rounds)
            sites.task(2).submit(1, [1, 1])
            paid.append((sites.task(2).definition["sigma"], 1))
            spent = sites.nodes[2].budget("people").spent
            assert spent == pytest.approx(their_epsilon(paid, 1e-7), rel=1e-4)
        assert 7.9999 < spent <= 8


def test_the_noise_of_a_result_is_normal(tmp_path):
    with Sites(tmp_path) as sites:
        for node in sites.nodes:
            node.set_budget("people", **NOISE)
        sites.create(size=50000, **NOISE)
        noise = sites.run(1, {0: [], 1: []}).sum / sites.task(0).status().noise
        assert stats.kstest(noise, "norm").pvalue > 1e-9


def test_sparse_matrices_and_mixed_data_frames(tmp_path):
    pd = pytest.importorskip("pandas")
    frame = pd.DataFrame({"smokes": [True, False], "age": [30, 40]})
    dense = frame.to_numpy(float)
    forms = [frame, frame.convert_dtypes(), sparse.coo_matrix(dense),
             [sparse.csc_array(dense), sparse.csr_matrix((0, 2))]]
    with Sites(tmp_path) as sites:
        sites.create(rounds=len(forms))
        for bad in (frame.astype(str), frame.convert_dtypes().shift(), sparse.eye(4)):
            with pytest.raises((TypeError, ValueError)):
                sites.task(0).submit(1, bad)
        for number, rows in enumerate(forms, 1):
            assert list(sites.run(number, {0: rows, 1: []}).sum) == [1, 70]


def test_federated_averaging_matches_float64(tmp_path):
    example = runpy.run_path(str(EXAMPLE))
    train, (test, *data) = example["train"], example["split_digits"]()
    weights, rng = [len(labels) for _, labels in data], np.random.default_rng(1)
    model, plain = np.zeros(650), np.zeros(650)
    with Sites(tmp_path, 5) as sites:
        sites.create(size=650, clip=10, rounds=30, minimum=3)
        for number in range(1, 31):
            present = rng.permutation(5)[:rng.integers(3, 6)]
            updates = {i: train(model, *data[i]) - model for i in present}
            model += sites.run(number, updates, weights).mean
            plain = np.average([train(plain, *data[i]) for i in present], axis=0,
                               weights=np.take(weights, present))
    assert np.abs(model - plain).max() < 1e-6 and example["accuracy"](model, *test) > 0.9


@pytest.mark.parametrize("arguments, least", [([], 90), (["--epsilon", "4"], 80)])
def test_the_digits_example(arguments, least):
    out = subprocess.check_output([sys.executable, EXAMPLE, *arguments], text=True, timeout=200,
                                  env={**os.environ, "OPENBLAS_NUM_THREADS": "1"})
    alone = [float(found) for found in re.findall(r"images: (.*)%", out)]
    together = [float(found) for found in re.findall(r"together: (.*)%", out)]
    assert together == together[:1] * 5 and together[0] > max(least, np.mean(alone)), out
    assert out.count("spent epsilon 4.000 of 4") == (5 if arguments else 0)
