# SPDX-License-Identifier: Apache-2.0
"""Tensors and tables keep their form in federated tasks, and the guide's recipe matches FedAvg."""

import copy
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from federated_kit import ROOT, Sites

np = pytest.importorskip("numpy")
pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")


def test_a_state_dict_keeps_its_order_shapes_and_dtypes(tmp_path):
    torch = pytest.importorskip("torch")
    nn = torch.nn
    model = nn.Sequential(nn.Linear(2, 2).half(), nn.Linear(2, 2).half(), nn.BatchNorm1d(2),
                          nn.Linear(2, 1).bfloat16())
    model[1].weight = model[0].weight
    model.register_buffer("mask", torch.tensor([True, False]))
    model[2].num_batches_tracked += 7
    state = model.state_dict(keep_vars=True)
    with Sites(tmp_path) as sites:
        sites.create(size=sum(value.numel() for value in state.values()), clip=30)
        mean = sites.run(1, {0: state, 1: dict(reversed(state.items()))}).mean
    assert type(mean) is type(state) and list(mean) == list(state)
    torch.testing.assert_close(mean, state)


def test_tables_are_matched_by_column(tmp_path):
    pd, pl, pa = map(pytest.importorskip, ("pandas", "polars", "pyarrow"))
    columns = {"y": [10.0, 30.0], "x": [True, False]}
    with Sites(tmp_path) as sites:
        sites.create(rounds=4)
        for number, make in enumerate((pd.DataFrame, pl.DataFrame, pa.table), 1):
            result = sites.run(number, {0: pd.Series({"x": 5, "y": 20}), 2: make(columns)})
            assert list(result.mean) == [20, 2] and np.ravel(result.named["x"]) == [2]
            assert isinstance(result.named, (pd.Series, pl.DataFrame, pa.Table)[number - 1])
        frame = pd.DataFrame({"n": [1.0, 2.0]}, index=[7, 3])
        assert sites.run(4, {0: {"t": frame}, 1: {"t": frame[::-1]}}).mean["t"].equals(frame)
        sites.create(like=frame.n)
        assert sites.run(1, {0: frame.n.iloc[::-1], 1: frame.T[:0]}).mean.equals(frame.n)


def images():
    """Return scikit-learn's digits, or noisy random patterns where it is not installed."""
    try:
        from sklearn.datasets import load_digits
    except ImportError:
        rng, labels = np.random.default_rng(0), np.arange(900) % 10
        return rng.uniform(0, 16, (10, 64))[labels] + rng.normal(0, 5, (900, 64)), labels
    return load_digits(return_X_y=True)


@pytest.mark.parametrize("seed", range(int(os.environ.get("FEDAVG_SEEDS", "1"))))
def test_the_recipe_trains_a_batch_norm_model(tmp_path, seed):
    torch = pytest.importorskip("torch")
    nn, (x, y) = torch.nn, map(torch.tensor, images())
    x = x.float().reshape(-1, 1, 8, 8)
    torch.set_num_threads(1)
    torch.manual_seed(seed)
    first = nn.Sequential(nn.Conv2d(1, 4, 3), nn.BatchNorm2d(4), nn.ReLU(), nn.Flatten(),
                          nn.Linear(144, 32), nn.BatchNorm1d(32), nn.ReLU(), nn.Linear(32, 10))
    test, *shares = torch.randperm(len(y)).tensor_split([len(y) * n // 10 for n in (3, 4, 6)])

    def train(model, data):
        for batch in data.tensor_split(len(data) // 16):
            model.zero_grad()
            nn.functional.cross_entropy(model(x[batch]), y[batch]).backward()
            for value in model.parameters():
                value.data -= 0.02 * value.grad
        return model.state_dict()

    plain = copy.deepcopy(first)
    for _ in range(10):
        states = [(train(copy.deepcopy(plain), data), len(data)) for data in shares]
        plain.load_state_dict({name: sum(state[name] * n for state, n in states)
                               / sum(map(len, shares)) for name in plain.state_dict()})
    guide = (ROOT / "docs" / "guides" / "federated.md").read_text()
    guide = guide.split("## Models and named inputs")[1]
    create, learn = re.findall(r"```python\n(.*?)```", guide, re.S)
    with ThreadPoolExecutor(5) as pool, Sites(tmp_path) as sites:
        for site, name in enumerate(["paris", "oslo", "rome"]):
            sites[site].name_device(name)
        sites.sync()
        for site in range(3):
            sites.reopen(site, network=True, listen="127.0.0.1:0", lan=False,
                         peers=sites.nodes[0].addresses if site else ())
        exec(create, scope := {"space": sites[0], "model": first})
        scopes = [{"space": sites[i % 3], "data": shares[i % 3], "task_id": scope["task"].id,
                   "model": copy.deepcopy(first), "train": train} for i in range(5)]
        list(pool.map(exec, [learn] * 3 + ["space.task(task_id, timeout=60).aggregate()"] * 2,
                      scopes, timeout=600))
    ours, theirs = (100 * (model.eval()(x[test]).argmax(1) == y[test]).float().mean().item()
                    for model in (scopes[2]["model"], plain))
    print(f"seed {seed}: {ours:.2f}%, plain FedAvg {theirs:.2f}%")
    assert theirs > 90 and abs(ours - theirs) < 2
