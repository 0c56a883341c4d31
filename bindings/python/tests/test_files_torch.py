# SPDX-License-Identifier: Apache-2.0
"""A DataLoader reads more files than its node can cache, in an order that any site can resume."""

import json
import pickle
import zlib

import pytest
from conftest import start
from test_files import MIB, eventually, noise
from test_files_faults import damage

import meshsync as ms

torch = pytest.importorskip("torch")
from meshsync.torch import Files  # noqa: E402

pytestmark = pytest.mark.filterwarnings("ignore:This DataLoader will create")
COUNT, CACHE_BYTES = 400, 8 * MIB
FILE_BYTES = 2 * CACHE_BYTES // COUNT


@pytest.fixture
def sites(tmp_path):
    with (ms.open(tmp_path / "one", listen="127.0.0.1:0") as one,
          ms.open(tmp_path / "two", content_bytes_max=CACHE_BYTES) as two):
        here = one.space("lab")
        there = two.join(here.invite())
        there.contents.want("ask")
        with here.txn():
            for number in range(1, COUNT):
                here.files("t").write(f"{number:03}", noise(FILE_BYTES, number))
            here.table("t")["000"] = noise(FILE_BYTES, 0)
        here.tag("v1")
        there.wait(here.alias("prod", "v1"))
        yield here, there


@pytest.mark.parametrize("context", ["fork", "spawn"])
def test_eight_workers_read_twice_the_cache(sites, context):
    here, there = sites
    with there.at("prod") as snapshot:
        data = Files(snapshot.files("t"), transform=zlib.crc32, label=int)
    here.files("t").delete("", recursive=True)
    here.tag("v2")
    there.wait(here.alias("prod", "v2"))
    assert len(pickle.dumps(data)) < 1000
    sampler = data.batch_sampler(8)
    loader = torch.utils.data.DataLoader(data, batch_sampler=sampler, num_workers=8, timeout=200,
                                         multiprocessing_context=context, persistent_workers=True)
    orders = [[], []]
    for epoch, order in enumerate(orders):
        sampler.set_epoch(epoch)
        for sums, numbers in loader:
            assert sums.tolist() == [zlib.crc32(noise(FILE_BYTES, n)) for n in numbers.tolist()]
            assert there.contents.status().stored_bytes <= CACHE_BYTES
            order += numbers.tolist()
        assert sorted(order) == list(range(COUNT))
    assert orders[0] != orders[1]
    assert there.contents.status().received_bytes < 2 * COUNT * FILE_BYTES


def test_the_sampler_prefetches_in_its_order(sites):
    here, there = (Files(space.at("v1").files("t"), exclude="000") for space in sites)
    order = [sites[0].table("t")[f"{at + 1:03}"] for at, in here.batch_sampler(1)]
    next(iter(there.batch_sampler(1)))
    eventually(lambda: all(sites[1].contents.info(one).complete for one in order[:10]))
    assert not any(sites[1].contents.info(one).complete for one in order[100:])


def test_ranks_resume_at_another_site(sites):
    here, there = (Files(space.files("t")) for space in sites)
    seen = []
    for rank in range(3):
        first = here.batch_sampler(7, seed=5, rank=rank, world=3)
        first.set_epoch(2)
        second = there.batch_sampler(7, rank=rank, world=3)
        second.load_state(json.loads(json.dumps(first.state(4))))
        second.set_epoch(2)
        assert list(second) == list(first)[4:] and second.state(1) == first.state(5)
        assert list(second) == list(first) and second.state(1) == first.state(1)
        second.load_state(first.state(4))
        assert [batch for _, batch in zip(range(len(second)), second)] == list(first)[4:]
        assert list(second) == list(first)
        second.set_epoch(3)
        assert len(second) == len(list(second)) == COUNT // 21
        seen += sum(first, [])
    assert len(set(seen)) == len(seen) == COUNT // 21 * 21
    sites[0].files("t").write("001", b"changed")
    assert pickle.loads(pickle.dumps(here))[1] == noise(FILE_BYTES, 1)
    with pytest.raises(ms.Invalid, match="digest"):
        Files(sites[0].files("t")).batch_sampler(7, world=3).load_state(first.state(4))


def test_a_damaged_file_is_an_error_in_a_worker(space):
    space.files("t").write("f", noise(110_000))
    loader = torch.utils.data.DataLoader(Files(space.files("t"), timeout=1), num_workers=1)
    assert [*map(list, loader)] == [[noise(110_000)]]
    damage(space)
    with pytest.raises(ms.Error):
        list(loader)


def test_waiting_workers_fail_when_the_owner_is_killed(sites):
    for space in sites:
        space.node.close()
    path = sites[1].node.path
    with start("import sys, time, meshsync; node = meshsync.open(sys.argv[1]); print(flush=True); "
               "time.sleep(100)", path) as owner:
        try:
            owner.stdout.readline()
            with ms.open(path, client=True) as node:
                data = Files(node.space("lab").at("v1").files("t"), timeout=100)
                batches = iter(torch.utils.data.DataLoader(data, num_workers=1, timeout=60))
                next(batches)  # This file is a plain value. The worker now waits for the next.
                owner.kill()
                with pytest.raises(ms.Error, match="owne|owns"):
                    next(batches)
        finally:
            owner.kill()
