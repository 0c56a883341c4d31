# SPDX-License-Identifier: Apache-2.0
"""Batches: missing values, epochs and resuming, with any workers, ranks and release 0.2."""

import copy
import json
import pickle
import tarfile
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from types import SimpleNamespace

import pytest
from conftest import start

import meshsync as ms

torch = pytest.importorskip("torch")
Batches = pytest.importorskip("meshsync.torch").Batches
pytestmark = pytest.mark.filterwarnings("ignore:This DataLoader will create")


@pytest.fixture
def frozen(space):
    space.table("rows", {"n": "i8"}).update({f"{i:02}": {"n": i} for i in range(42)})
    return space.snapshot().freeze("rows")


def numbers(batches):
    return [batch[:, 0].tolist() for batch in batches]


def epoch_of(frozen, epoch, **more):
    data = Batches(frozen, 4, seed=3, **more)
    data.set_epoch(epoch)
    return numbers(data)


def test_missing_values(space):
    at = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
    schema = {"i": "i8", "j": "i8", "b": "bool", "f": "f4", "t": "time", "s": "str", "v": "i2[2]"}
    row = {"i": 0, "j": 5, "b": False, "f": 1.5, "t": at, "s": "", "v": [1, 2]}
    space.table("t", schema).update(a=row, b={"j": 6})
    frozen = space.snapshot().freeze("t")

    def first(**more):
        return next(iter(Batches(frozen, 2, shuffle=False, **more)))
    for name in "ibtsv":
        with pytest.raises(ms.Invalid, match=f"column '{name}' has 1 missing value"):
            first(columns=[name, "j"], fill={"f": 0})
    with pytest.warns(ms.ArgumentWarning, match="NaN"):
        assert first(columns=["f"]).isnan().tolist() == [[False], [True]]
    batch = first(fill={"i": -1, "b": True, "f": 0, "t": at, "s": "?", "v": 7})
    assert {name: one if name == "s" else one.tolist() for name, one in batch.items()} == {
        "i": [0, -1], "j": [5, 6], "b": [False, True], "f": [1.5, 0], "t": [10**6] * 2,
        "s": ["", "?"], "v": [[1, 2], [7, 7]]}
    batch, present = first(mask=True)
    assert batch["s"] == ["", None]
    assert all(present[name].tolist() == [True, name == "j"] for name in schema)
    batch, present = first(columns=["j", "i"], fill=-100, mask=True)
    assert batch.tolist() == [[5, 0], [6, -100]] and present.tolist() == [[1, 1], [1, 0]]
    with pytest.raises(ms.Invalid, match="does not fit"):
        first(columns=["i"], fill=0.5)
    with pytest.raises(ms.NotFound, match="typo"):
        first(fill={"typo": 0})


def test_typed_keys_and_wide_integers(space):
    table = space.table("t", {"u": "u8", "l": "list[i8]"}, key={"id": "u8"})
    table.update({10: {"u": 2**63 - 1, "l": [1, 2]}, 9: {"u": 0, "l": []}})
    frozen = space.snapshot().freeze("t")
    (batch,) = Batches(frozen, 2, shuffle=False)
    assert list(batch) == ["u", "l"] and batch["l"] == [[], [1, 2]]
    (batch,) = Batches(frozen, 2, shuffle=False, columns=["id", "u"])
    assert batch.tolist() == [[9, 0], [10, 2**63 - 1]]
    table[9] = {"u": 2**63, "l": []}
    with pytest.raises(ms.Invalid, match="int64"):
        Batches(space.snapshot().freeze("t"), 2)


@pytest.mark.parametrize("workers, context, persistent", [
    (0, None, False), (2, "fork", False), (3, "fork", True), (1, "spawn", True)])
def test_epochs_and_resuming(frozen, workers, context, persistent):
    data = Batches(frozen, 4, seed=3)
    loader = torch.utils.data.DataLoader(data, batch_size=None, num_workers=workers,
                                         multiprocessing_context=context,
                                         persistent_workers=persistent)
    epochs = [epoch_of(frozen, epoch) for epoch in range(3)]
    assert numbers(loader) == epochs[0] != epochs[1]
    assert ms.clean(Path(frozen.path).parent, keep=0) == 0
    data.set_epoch(1)
    state = json.loads(json.dumps(data.state(7)))
    assert numbers(loader) == epochs[1]
    data.seed = 99
    data.load_state(state)
    for epoch, expected in ((1, epochs[1][7:]), (1, epochs[1]), (2, epochs[2])):
        data.set_epoch(epoch)
        assert len(loader) == len(expected) and numbers(loader) == expected


@pytest.mark.filterwarnings("error::meshsync.ArgumentWarning")
@pytest.mark.parametrize("workers, persistent", [(0, False), (2, False), (2, True)])
def test_a_look_at_one_batch_keeps_the_checkpoint(frozen, workers, persistent):
    data, whole = Batches(frozen, 4, seed=3), epoch_of(frozen, 0)
    loader = torch.utils.data.DataLoader(
        data, None, num_workers=workers, persistent_workers=persistent,
        multiprocessing_context="fork" if workers else None)
    state = data.state(2)
    data.load_state(state)
    next(iter(loader))
    data.set_epoch(0)
    assert numbers(loader) == whole[2:]
    data.load_state(state)
    assert numbers(loader) == whole[2:]
    data.set_epoch(0)
    assert numbers(loader) == whole


def test_a_state_beyond_the_iteration_is_refused(frozen):
    data = Batches(frozen, 4, shuffle=False)
    data.load_state(data.state(5))
    with pytest.raises(ms.Invalid, match="more than the 6 batches"):
        data.state(7)


@pytest.mark.parametrize(("workers", "persistent"), [(0, False), (2, False), (2, True)])
def test_a_checkpoint_applies_once(frozen, workers, persistent):
    data, whole = Batches(frozen, 4, seed=3), epoch_of(frozen, 0)
    loader = torch.utils.data.DataLoader(
        data, None, num_workers=workers, persistent_workers=persistent,
        multiprocessing_context="fork" if workers else None)
    for step in 5, 9, 11:
        data.load_state(data.state(step))
        assert numbers(loader) == whole[step:] and data.state(11 - step)["step"] == 11
        for _ in range(2):
            assert numbers(loader) == whole and data.state(1)["step"] == 1


def test_a_worker_that_starts_after_another_has_ended_still_resumes(frozen, monkeypatch):
    data, whole = Batches(frozen, 4, seed=3), epoch_of(frozen, 0)
    workers = [object.__new__(Batches) for _ in range(2)]
    state = data.state(7)
    data.load_state(state)
    for worker in workers:
        vars(worker).update(data.__getstate__())

    def shares():
        with monkeypatch.context() as patch:
            for number, worker in enumerate(workers):
                info = SimpleNamespace(id=number, num_workers=2)
                patch.setattr("meshsync.torch.get_worker_info", lambda info=info: info)
                yield numbers(worker)

    for _ in range(2):
        assert list(shares()) == [whole[7::2], whole[8::2]]
        assert list(shares()) == list(shares()) == [whole[::2], whole[1::2]]
        data.load_state(state)


def test_a_loop_that_counts_its_steps_uses_up_the_checkpoint(frozen):
    data, whole = Batches(frozen, 4, seed=3), epoch_of(frozen, 0)
    data.load_state(data.state(8))
    assert numbers(islice(data, 3)) == whole[8:] and numbers(data) == whole


def test_a_state_has_plain_integers(frozen):
    data, again = Batches(frozen, 4, seed=frozen["n"][3]), Batches(frozen, 4)
    data.set_epoch(frozen["n"][1])
    again.load_state(json.loads(json.dumps(data.state(2))))
    assert numbers(again) == numbers(data)[2:] == epoch_of(frozen, 1)[2:]


def test_messages(frozen, space):
    with pytest.raises(TypeError, match="freeze"):
        Batches(space.table("rows"), 4)
    with pytest.raises(TypeError, match="rank must be an integer"):
        Batches(frozen, 4, rank="0")
    batches = iter(torch.utils.data.DataLoader(space.table("rows"), sampler=["00"], num_workers=1,
                                               multiprocessing_context="fork"))
    with pytest.raises(ms.Forked, match="\nOriginal Traceback"):
        next(batches)
    assert not list(batches)


def test_copies_are_independent(frozen):
    data = Batches(frozen, 4, seed=3)
    data.set_epoch(1)
    copies = [copy.copy(data), copy.deepcopy(data), pickle.loads(pickle.dumps(data))]
    data.set_epoch(2)
    for one in copies:
        loader = torch.utils.data.DataLoader(one, None, num_workers=1, persistent_workers=True,
                                             multiprocessing_context="fork")
        assert numbers(loader) == epoch_of(frozen, 1)
        one.set_epoch(0)
        assert numbers(loader) == epoch_of(frozen, 0) and data.epoch == 2


@pytest.mark.parametrize("workers, persistent", [(0, False), (2, False), (2, True)])
@pytest.mark.parametrize("taken", [10, 12])
def test_a_stateful_loader_goes_on_after_a_resume(frozen, workers, persistent, taken):
    stateful = pytest.importorskip("torchdata.stateful_dataloader")

    def loader(**more):
        return stateful.StatefulDataLoader(
            Batches(frozen, 4, **more), batch_size=None, num_workers=workers,
            persistent_workers=persistent, multiprocessing_context="fork" if workers else None)
    begun, again = loader(seed=3), loader()
    begun.dataset.set_epoch(1)
    seen = numbers(batch for _, batch in zip(range(taken), begun))
    again.load_state_dict(begun.state_dict())
    for epoch in range(1 if taken < 12 else 2, 4):  # An epoch has 11 batches.
        again.dataset.set_epoch(epoch)
        seen += numbers(again)
    assert seen == epoch_of(frozen, 1) + epoch_of(frozen, 2) + epoch_of(frozen, 3)


def test_two_ranks(frozen, tmp_path):
    """The ranks are forked with one dataset, and would hang if their batch counts differed."""
    process = start("""
        import json, os, sys, datetime, torch, torch.distributed as dist, meshsync as ms
        from meshsync.torch import Batches
        os.environ["GLOO_SOCKET_IFNAME"] = "lo"
        data = Batches(ms.Frozen(sys.argv[1]), 4, seed=3, world=2)
        child = os.fork()
        data.rank = int(child == 0)
        dist.init_process_group("gloo", f"file://{sys.argv[2]}", datetime.timedelta(seconds=90),
                                2, data.rank)
        loader = torch.utils.data.DataLoader(data, None, num_workers=2 - data.rank,
                                             persistent_workers=True,
                                             multiprocessing_context="fork")
        seen = []
        def train(epoch):
            data.set_epoch(epoch)
            for batch in loader:
                both = [torch.empty_like(batch) for _ in range(2)]
                dist.all_gather(both, batch)
                seen.extend(one[:, 0].tolist() for one in both)
        train(0)
        state = [data.state(3) if child else None]
        train(1)
        dist.broadcast_object_list(state)
        data.load_state(state[0])
        train(0)
        dist.destroy_process_group()
        if child:
            print(json.dumps([seen, state[0], os.waitpid(child, 0)[1]]))
        """, frozen.path, tmp_path / "rendezvous")
    out, err = process.communicate(timeout=180)
    assert process.returncode == 0, err
    seen, state, status = json.loads(out.splitlines()[-1])
    first, second = epoch_of(frozen, 0)[:10], epoch_of(frozen, 1)[:10]
    assert status == 0 and seen == first + second + first[6:]
    with pytest.raises(ms.Invalid, match="world"):
        Batches(frozen, 4, world=3).load_state(state)


def test_swapped_features_are_refused(space):
    space.table("t", {"a": "f4", "b": "f4"})["k"] = {"a": 1, "b": 2}
    frozen = space.snapshot().freeze("t")
    with pytest.raises(ms.Invalid, match=r"columns=\['b', 'a'\]"):
        Batches(frozen, 1).load_state(Batches(frozen, 1, columns=["b", "a"]).state(0))


@pytest.mark.parametrize("where", ["live", "tag"])
def test_checkpoints_of_release_0_2(tmp_path, where):
    """Release 0.2 wrote the sample: a backup, two frozen tables, and the batches that follow."""
    with tarfile.open(Path(__file__).parents[3] / "tests/vectors/frozen-0.2.tar.gz") as archive:
        archive.extractall(tmp_path)
    run = json.loads((tmp_path / "runs.json").read_text())[where]
    ms.restore(tmp_path / "backup", tmp_path / "node")

    def resumes(frozen):
        data = Batches(frozen, 4, columns=["n"])
        data.load_state(run["state"])
        assert numbers(data) == run["rest"]
        again = Batches(frozen, 4, columns=["n"])
        again.load_state(data.state(1))
        assert numbers(again) == run["rest"][1:]
        again.set_epoch(2)
        assert numbers(again) == run["next"]
        assert frozen["label"][2:5].tolist() == [0, None, 0] and frozen["text"][4] is None

    resumes(ms.Frozen(tmp_path / "frozen" / f"rows-{run['state']['digest']}"))
    with ms.open(tmp_path / "node", network=False) as node:
        space = node.space("lab")
        snapshot = space.snapshot() if where == "live" else space.at("v1")
        resumes(ms.Frozen(snapshot.freeze("rows").path))
        table = space.table("rows")
        table["00"] = table["00"]  # Only the old folder now shows that the rows are the same.
        resumes(space.snapshot().freeze("rows", tmp_path / "frozen"))
        table["00"] = {"n": 1}
        with pytest.raises(ms.Invalid, match="digest"):
            resumes(space.snapshot().freeze("rows", tmp_path / "frozen"))
