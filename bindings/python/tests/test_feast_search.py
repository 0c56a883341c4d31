# SPDX-License-Identifier: Apache-2.0
"""Feast's document retrieval returns the documents that NumPy and pandas select."""

import numpy as np
import pytest

import meshsync as ms

feast = pytest.importorskip("feast")
pd = pytest.importorskip("pandas")
to_filter = pytest.importorskip("feast.filter_models").convert_dict_to_filter

COUNT = 120
VECTORS = np.random.default_rng(1).normal(size=(COUNT, 8)).astype("f4")
QUERY = np.linspace(-1, 1, 8)
DISTANCES = {
    "L2": np.linalg.norm(VECTORS - QUERY, axis=1), "inner_product": -(VECTORS @ QUERY),
    "COSINE": 1 - VECTORS @ QUERY / np.linalg.norm(VECTORS, axis=1) / np.linalg.norm(QUERY)}
# Every third key is too long to be stored as it is.
DOCUMENTS = pd.DataFrame({
    "url": [f"ü{i}" + "x" * (600, 0, 150)[i % 3] for i in range(COUNT)], "number": range(COUNT),
    "score": [i % 10 / 10 for i in range(COUNT)], "embedding": VECTORS.tolist(),
    "at": pd.Timestamp("2026-01-02", tz="UTC")})


@pytest.fixture
def store(space, tmp_path):
    DOCUMENTS.to_parquet(tmp_path / "docs.parquet")
    store = feast.FeatureStore(config=feast.RepoConfig(
        project="rag", provider="local", registry=str(tmp_path / "registry.db"),
        repo_path=tmp_path, entity_key_serialization_version=3, online_store={
            "type": "meshsync.feast.MeshOnlineStore", "node": space.node.path, "space": "lab",
            "vector_enabled": True}))
    url = feast.Entity(name="url", value_type=feast.ValueType.STRING)
    store.apply([url, feast.FeatureView(name="docs", entities=[url], schema=[
        feast.Field(name="number", dtype=feast.types.Int64),
        feast.Field(name="score", dtype=feast.types.Float32),
        feast.Field(name="embedding", dtype=feast.types.Array(feast.types.Float32),
                    vector_index=True)],
        source=feast.FileSource(path=str(tmp_path / "docs.parquet"), timestamp_field="at"))])
    assert search(store)["number"] == []
    store.write_to_online_store("docs", DOCUMENTS)
    return store


def search(store, **options):
    return store.retrieve_online_documents_v2(
        **{"features": ["docs:number"], "top_k": 7, "query": list(QUERY), **options}).to_dict()


def test_metrics(store):
    for metric, distances in DISTANCES.items():
        order = list(np.argsort(distances)[:7])
        found = search(store, distance_metric=metric)
        assert found["number"] == order and found["url"] == list(DOCUMENTS.url[order])
        assert found["distance"] == pytest.approx(distances[order], rel=1e-5)
        first = store.retrieve_online_documents(
            list(QUERY), 7, ["docs:embedding", "docs:url", "docs:distance"], metric).to_dict()
        assert first == {"embedding": VECTORS[order].tolist(), "url": found["url"],
                         "distance": found["distance"]}


def test_filters(store):
    def where(key, how, value):
        return {"type": how, "key": key, "value": value}

    ranked = DOCUMENTS.iloc[np.argsort(DISTANCES["L2"])]
    for text, condition in {
            "score == 0.1": where("score", "eq", 0.1),
            "number > 999": where("number", "gt", 999),
            "url in ['ü1', 'ü4']": where("url", "in", ["ü1", "ü4"]),
            "number < 2 or (number >= 100 and score not in [0.2, 0.3])": {
                "type": "or", "filters": [where("number", "lt", 2), {"type": "and", "filters": [
                    where("number", "gte", 100), where("score", "nin", [0.2, 0.3])]}]}}.items():
        assert search(store, filters=to_filter(condition))["number"] == list(
            ranked.query(text).number[:7]), text
    for message, options in {
            "'year'": {"filters": to_filter(where("year", "eq", 1))},
            "type int": {"filters": to_filter(where("number", "eq", "1"))},
            "needs a list": {"filters": to_filter(where("url", "in", "ü1"))},
            "'L1'": {"distance_metric": "L1"}, "keyword": {"query_string": "pump"},
            "8": {"query": [1.0, 2.0]}}.items():
        with pytest.raises(ms.Error, match=message):
            search(store, **options)


def test_the_search_follows_writes_and_erasures(store, space):
    before, table = search(store), space.table("rag.docs")
    keys = set(table)
    new = DOCUMENTS[:1].assign(url="new", number=-1, embedding=[list(QUERY)])
    store.write_to_online_store("docs", new)
    store.write_to_online_store("docs", new.assign(
        embedding=[list(-QUERY)], at=pd.Timestamp("2025-01-01", tz="UTC")))  # A late event.
    assert search(store)["number"] == [-1, *before["number"][:-1]]
    space.erase("rag.docs", *set(table) - keys)
    assert search(store) == before
