# SPDX-License-Identifier: Apache-2.0
"""Feast serves features from a local node, and the newest event wins on all nodes."""

import asyncio

import pytest

import meshsync as ms

feast = pytest.importorskip("feast")
pd = pytest.importorskip("pandas")


@pytest.fixture
def feature_store(tmp_path):
    """Feast feature stores that share a registry, keyed by node folder."""
    (tmp_path / "repo").mkdir()
    at = pd.Timestamp("2026-01-02", tz="UTC")
    pd.DataFrame({"driver": [1, 2], "trips": [10, 20], "name": ["a", "ü"], "at": [at, at]}
                 ).to_parquet(tmp_path / "drivers.parquet")

    def store(node, space, **more):
        return feast.FeatureStore(config=feast.RepoConfig(
            project="taxi", provider="local", registry=str(tmp_path / "repo" / "registry.db"),
            repo_path=tmp_path / "repo", entity_key_serialization_version=3, online_store={
                "type": "meshsync.feast.MeshOnlineStore", "node": f"../{node}", "space": space,
                **more}))

    def made(node, space, **more):
        found = store(node, space, **more)
        driver = feast.Entity(name="driver", join_keys=["driver"],
                              value_type=feast.ValueType.INT64)
        found.apply([driver, feast.FeatureView(
            name="drivers", entities=[driver], schema=[
                feast.Field(name="trips", dtype=feast.types.Int64),
                feast.Field(name="name", dtype=feast.types.String)],
            source=feast.FileSource(path=str(tmp_path / "drivers.parquet"), timestamp_field="at"))])
        found.materialize(at - pd.Timedelta(days=1), at + pd.Timedelta(days=1))
        return found
    store.made = made
    return store


def write_trips(store, count, day):
    store.write_to_online_store("drivers", pd.DataFrame(
        {"driver": [1], "trips": [count], "name": ["x"], "at": [pd.Timestamp(day, tz="UTC")]}))


def trips(store, *drivers):
    asked = {"features": ["drivers:trips", "drivers:name"],
             "entity_rows": [{"driver": driver} for driver in drivers]}
    found = store.get_online_features(**asked).to_dict()
    assert asyncio.run(store.get_online_features_async(**asked)).to_dict() == found
    return found["trips"]


def test_an_encrypted_node(feature_store, tmp_path):
    (tmp_path / "repo" / "secret").write_text("ab" * 32)
    ms.open(tmp_path / "vault", encrypt=True, secret="ab" * 32, cost="minimal").close()
    written = trips(feature_store.made("vault", "lab", secret_file="secret", encrypt=True), 1)
    ms.open(tmp_path / "vault", secret="ab" * 32).close()
    with pytest.raises(ms.SecretError):
        trips(feature_store("vault", "lab", read_only=True), 1)
    assert trips(feature_store("vault", "lab", read_only=True,
                               secret_command=f"/bin/cat {tmp_path}/repo/secret"), 1) == written


def test_feast_serves_from_the_node(feature_store, space):
    store = feature_store.made("node", "lab")
    assert trips(store, 1, 2, 3) == [10, 20, None]
    write_trips(store, 11, "2026-01-03")
    write_trips(store, 9, "2026-01-01")  # An event that comes late.
    assert trips(store, 1, 2) == [11, 20]
    table = space.table("taxi.drivers")
    assert len(table) == 2
    store.teardown()
    assert len(table) == 0


def test_of_features_from_two_places_the_newest_event_wins(feature_store, pair):
    here, there = pair
    one = feature_store.made("one", "lab")
    there.wait(here.version)
    there.node.close()
    write_trips(one, 5, "2026-01-05")
    cut = feature_store("two", "lab", network=False)
    write_trips(cut, 3, "2026-01-03")  # Written later, but with an older event time.
    assert trips(cut, 1, 2) == [3, 20]
    ms.open(there.node.path).close()
    with ms.open(there.node.path) as again:
        again.space("lab").catch_up()
        two = feature_store("two", "lab")
        here.wait(again.space("lab").version)
        assert trips(one, 1) == trips(two, 1) == [5]
        assert len(list(here.conflicts())) == 1
        write_trips(one, 4, "2026-01-04")
        assert trips(one, 1) == [5]
        write_trips(one, 6, "2026-01-06")
        assert trips(one, 1) == [6] and not list(here.conflicts())
