# SPDX-License-Identifier: Apache-2.0
"""Hugging Face data sets go from one site to another with equal rows and features."""

import contextlib
import os

import pytest

import meshsync as ms

os.environ.update(HF_HUB_OFFLINE="1", HF_DATASETS_OFFLINE="1", HF_HUB_DISABLE_TELEMETRY="1")
datasets, Image = pytest.importorskip("datasets"), pytest.importorskip("PIL.Image")


def chats(count=300):
    return datasets.Dataset.from_list([{
        "messages": [{"role": "user", "content": f"Grüße {at}", "calls": None},
                     {"role": "tool", "content": "", "calls": [{"name": "f", "n": at}]}][:at % 3],
        "id": at, "score": at / 7} for at in range(count)])


def pictures(images, names=("cat", "dog")):
    value, label = datasets.Value, datasets.ClassLabel(names=list(names))
    return datasets.Dataset.from_list(
        [{"id": at, "image": image, "label": at % 2, "mask": [[at, 1], [2, 3]],
          "objects": {"box": [[0.5, 1, 2, at]], "category": [1]}}
         for at, image in enumerate(images)],
        datasets.Features({
            "id": value("int32"), "image": datasets.Image(), "label": label,
            "mask": datasets.Array2D((2, 2), "uint8"),
            "objects": {"box": datasets.List(datasets.List(value("float32"), length=4)),
                        "category": datasets.List(label)}}))


def colours():
    return pictures([None, *(Image.new("RGB", (8, 6), (at, 2, 3)) for at in range(5))])


@pytest.mark.parametrize("make", [chats, colours])
def test_a_data_set_is_equal_at_another_site(pair, tmp_path, make):
    (here, there), source = pair, make()
    source.to_parquet(tmp_path / "in.parquet")
    source.save_to_disk(tmp_path / "saved", num_shards=2)
    routes = {"shuffled": source.shuffle(seed=1), "streamed": source.to_iterable_dataset(2),
              "parquet": tmp_path / "in.parquet", "saved": tmp_path / "saved/*.arrow"}
    for name, data in routes.items():
        here.create_table(name, data, key="id")
    here.create_table("grown", source.select([1]), key="id").load(source)
    here.tag("v1")
    there.wait(here.version, timeout=60)
    there.table("grown").publish(tmp_path / "out", tag="v1")
    published = datasets.Dataset.from_parquet(f"{tmp_path}/out/*", cache_dir=tmp_path / "cache")
    for found in [*(datasets.Dataset(there.table(name).to_arrow()) for name in routes), published]:
        assert found.features == source.features and list(found) == list(source)


def test_generated_keys_keep_the_order(space):
    source = chats().shuffle(seed=2)
    found = datasets.Dataset(space.create_table("t", source, generate_keys=True).to_arrow())
    assert list(found.remove_columns("key")) == list(source)


def test_images_that_are_local_files_are_embedded(space, tmp_path):
    Image.new("L", (2, 2), 7).save(tmp_path / "a.png")
    table = space.create_table("t", pictures([str(tmp_path / "a.png")]), key="id")
    (tmp_path / "a.png").unlink()
    assert datasets.Dataset(table.to_arrow())[0]["image"].getpixel((0, 0)) == 7


def test_other_class_names_and_several_splits_are_refused(space):
    with pytest.raises(ms.Invalid, match=r"data\['train'\]"):
        space.create_table("t", datasets.DatasetDict(train=chats(3)), key="id")
    table = space.create_table("t", colours(), key="id")
    with pytest.raises(ms.Invalid, match="'label' has other class names"):
        table.load(pictures([None], ("dog", "cat")))


def test_the_library_itself_refuses_other_class_names(space, monkeypatch):
    table = space.create_table("t", colours(), key="id")
    monkeypatch.setattr(ms._table_load, "check_classes", lambda *_: None)
    with pytest.raises(ms.Invalid, match="other class names than in the table"):
        table.load(pictures([None], ("dog", "cat")))


def test_added_columns_keep_their_features(space):
    source = colours()
    for name, first in ("a", source.select_columns(["id", "mask"])), ("b", [{"id": 0, "n": 1}]):
        table = space.create_table(name, first, key="id")
        table.load(source, add_columns=True)
        found = datasets.Dataset(table.to_arrow()).features
        assert all(found[one] == source.features[one] for one in ("image", "label", "objects"))
        with pytest.raises(ms.Invalid, match="renumber"):
            table.load(pictures([None], ("dog", "cat")))
        for names in ("cat", "dog", "fox"), ("cat", "dog"):
            table.load(pictures([None], names))
            found = datasets.Dataset(table.to_arrow()).features
            assert found["label"].names == ["cat", "dog", "fox"]


def test_concurrent_class_names_are_an_error_until_they_agree(tmp_path, exchange):
    with contextlib.closing(pytest.importorskip("test_sites").Sites(tmp_path, 2)) as sites:
        here, there = sites.spaces
        here.create_table("grown", pictures([None]), key="id")
        exchange(here, there)
        for space, names in zip(sites.spaces, [("cat", "dog"), ("dog", "cat")]):
            space.create_table("t", pictures([None], names), key="id")
            space.create_table("same", pictures([None]).add_column(names[0], [1]), key="id")
            space.table("grown").load(pictures([None], ("cat", "dog", names[0] + "s")))
        exchange(here, there)
        assert here.table("same").to_arrow()["label"].to_pylist() == [0]
        for table in (here.table("t"), there.table("t"), here.table("grown")):
            for read in (table.to_arrow, table.to_arrow, table.__arrow_c_stream__):
                with pytest.raises(ms.WrongType, match='"label" got different class names'):
                    read()
            assert table.to_arrow(["image"]).num_rows == 1
        for name in ("label", "objects"):
            here.table("t").drop_column(name)
        again = pictures([None]).select_columns(["id", "label"]).rename_column("label", "class")
        here.table("t").load(again, add_columns=True)
        found = datasets.Dataset(here.table("t").to_arrow()).features
        assert found["class"].names == ["cat", "dog"]


def test_a_branch_with_other_class_names_is_not_merged(space):
    table = space.create_table("t", pictures([None]), key="id")
    space.branch("t", "b")
    for name in "tb":
        space.table(name).load(pictures([None, None], ("cat", "dog", name)))
    with pytest.raises(ms.WrongType, match="other class names"):
        space.merge("b", prefer="branch")
    assert datasets.Dataset(table.to_arrow()).features["label"].names == ["cat", "dog", "t"]
