# SPDX-License-Identifier: Apache-2.0
"""An online store for Feast: features are served from the node that is near, without a network.

In feature_store.yaml:

    online_store:
        type: meshsync.feast.MeshOnlineStore
        node: ~/mesh
        space: features
"""

from __future__ import annotations

import asyncio
import os
import struct
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any, Literal

from feast import Entity, FeatureView
from feast.infra.key_encoding_utils import serialize_entity_key
from feast.infra.online_stores.online_store import OnlineStore
from feast.infra.supported_async_methods import SupportedAsyncMethods
from feast.protos.feast.types.EntityKey_pb2 import EntityKey
from feast.protos.feast.types.Value_pb2 import Value
from feast.repo_config import FeastConfigBaseModel, RepoConfig

from . import _core, _node
from ._arguments import DEFAULT
from ._errors import Conflict, NotFound
from ._values import from_us, to_us

Row = tuple[EntityKey, dict[str, Value], datetime, datetime | None]
Found = tuple[datetime | None, dict[str, Value] | None]
_TIME = struct.Struct(">Q")
_FIRST = 1 << 63  # So that times before 1970 come first.


class MeshOnlineStoreConfig(FeastConfigBaseModel):
    """What stands in feature_store.yaml."""

    type: Literal["meshsync.feast.MeshOnlineStore"] = "meshsync.feast.MeshOnlineStore"
    node: str
    """The node's folder; a relative one begins at the feature repository."""
    space: str = "feast"
    read_only: bool = False
    """To serve beside the process that writes to the folder."""
    network: bool | None = None
    """On by default, unless this process has the node open already without it."""


def _stored(features: dict[str, Value], at: datetime) -> bytes:
    """Begins with the time of the event, so that the greatest value is the newest."""
    us = to_us(at if at.tzinfo is not None else at.replace(tzinfo=UTC))
    return _TIME.pack(us + _FIRST) + _core.pack(
        {name: value.SerializeToString() for name, value in features.items()})


def _found(data: bytes | None, wanted: Sequence[str] | None) -> Found:
    if data is None:
        return None, None
    features = {}
    for name, value in _core.unpack(data[_TIME.size:]).items():
        if wanted is None or name in wanted:
            features[name] = Value()
            features[name].ParseFromString(value)
    return from_us(_TIME.unpack_from(data)[0] - _FIRST), features


class MeshOnlineStore(OnlineStore):
    """A table for each feature view. Of rows that several places wrote, the newest event wins."""

    @property
    def async_supported(self) -> SupportedAsyncMethods:
        """Reads take microseconds; writes wait in a thread."""
        return SupportedAsyncMethods(read=True, write=True)

    def _space(self, config: RepoConfig) -> _node.Space:
        store = config.online_store
        folder = os.path.join(config.repo_path or "", os.path.expanduser(store.node))
        self._node = _node.open(folder, read_only=store.read_only,
                                network=DEFAULT if store.network is None else store.network)
        return self._node.space(store.space)

    @staticmethod
    def _name(config: RepoConfig, view: FeatureView) -> str:
        return f"{config.project}.{view.name}"

    @staticmethod
    def _key(config: RepoConfig, key: EntityKey) -> bytes:
        return bytes(serialize_entity_key(
            key, entity_key_serialization_version=config.entity_key_serialization_version))

    def online_write_batch(self, config: RepoConfig, table: FeatureView, data: list[Row],
                           progress: Callable[[int], Any] | None) -> None:
        """Writes rows, but none over one whose event is newer."""
        rows: dict[bytes, bytes] = {}
        for key, features, at, _ in data:
            name, row = self._key(config, key), _stored(features, at)
            if row[:_TIME.size] >= rows.get(name, b"")[:_TIME.size]:
                rows[name] = row
        stored = self._space(config).table(self._name(config, table), merge="max")

        def write(item: tuple[bytes, bytes]) -> None:
            seen = stored.entry(item[0])
            if seen.value is None or seen.value[:_TIME.size] <= item[1][:_TIME.size]:
                stored.put(item[0], item[1], if_seen=seen)

        while True:
            try:
                stored._bulk(write, rows.items())
                break
            except Conflict:  # Rows came in meanwhile, which may be newer.
                continue
        if progress is not None:
            progress(len(data))

    async def online_write_batch_async(self, config: RepoConfig, table: FeatureView,
                                       data: list[Row],
                                       progress: Callable[[int], Any] | None) -> None:
        """The same, for asyncio."""
        await asyncio.to_thread(self.online_write_batch, config, table, data, progress)

    def online_read(self, config: RepoConfig, table: FeatureView, entity_keys: list[EntityKey],
                    requested_features: list[str] | None = None) -> list[Found]:
        """The features of some entities, all of one state."""
        with self._space(config).snapshot() as now:
            try:
                stored = now[self._name(config, table)]
            except NotFound:  # Not written yet, or not here yet.
                return [(None, None)] * len(entity_keys)
            return [_found(stored.get(self._key(config, key)), requested_features)
                    for key in entity_keys]

    async def online_read_async(self, config: RepoConfig, table: FeatureView,
                                entity_keys: list[EntityKey],
                                requested_features: list[str] | None = None) -> list[Found]:
        """The same, for asyncio."""
        return self.online_read(config, table, entity_keys, requested_features)

    def update(self, config: RepoConfig, tables_to_delete: Sequence[FeatureView],
               tables_to_keep: Sequence[FeatureView], entities_to_delete: Sequence[Entity],
               entities_to_keep: Sequence[Entity], partial: bool) -> None:
        """Makes the tables of feature views, and empties those that are gone."""
        for view in tables_to_keep:
            self._space(config).table(self._name(config, view), merge="max")
        self.teardown(config, tables_to_delete, entities_to_delete)

    def teardown(self, config: RepoConfig, tables: Sequence[FeatureView],
                 entities: Sequence[Entity]) -> None:
        """Deletes all rows of feature views, at every node."""
        space = self._space(config)
        for view in tables:
            if self._name(config, view) in space.tables():
                space.table(self._name(config, view)).clear()
