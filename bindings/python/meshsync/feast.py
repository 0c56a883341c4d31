# SPDX-License-Identifier: Apache-2.0
"""A Feast online store that serves features from a local meshsync node.

Configure it in feature_store.yaml:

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
_TIME_BIAS = 1 << 63  # Added to times, so that those before 1970 are positive and sort first.


class MeshOnlineStoreConfig(FeastConfigBaseModel):
    """The `online_store` section of feature_store.yaml."""

    type: Literal["meshsync.feast.MeshOnlineStore"] = "meshsync.feast.MeshOnlineStore"
    node: str
    """The node's folder. A relative path starts at the feature repository."""
    space: str = "feast"
    read_only: bool = False
    """Serve features while another process writes to the folder."""
    network: bool | None = None
    """Whether to use the network. On by default, unless the node is already open offline."""


def _stored(features: dict[str, Value], at: datetime) -> bytes:
    """Encode a row. The event time comes first, so that merge="max" selects the newest row."""
    us = to_us(at if at.tzinfo is not None else at.replace(tzinfo=UTC))
    return _TIME.pack(us + _TIME_BIAS) + _core.pack(
        {name: value.SerializeToString() for name, value in features.items()})


def _found(data: bytes | None, wanted: Sequence[str] | None) -> Found:
    if data is None:
        return None, None
    features = {}
    for name, value in _core.unpack(data[_TIME.size:]).items():
        if wanted is None or name in wanted:
            features[name] = Value()
            features[name].ParseFromString(value)
    return from_us(_TIME.unpack_from(data)[0] - _TIME_BIAS), features


class MeshOnlineStore(OnlineStore):
    """Stores each feature view in a table. Among concurrent rows, the newest event time wins."""

    @property
    def async_supported(self) -> SupportedAsyncMethods:
        """Both are supported: reads take microseconds, and writes run in a thread."""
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
        """Write rows, skipping any whose stored row has a newer event time."""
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
            except Conflict:  # A row changed in the meantime and may be newer. Compare again.
                continue
        if progress is not None:
            progress(len(data))

    async def online_write_batch_async(self, config: RepoConfig, table: FeatureView,
                                       data: list[Row],
                                       progress: Callable[[int], Any] | None) -> None:
        """Asynchronous version of online_write_batch()."""
        await asyncio.to_thread(self.online_write_batch, config, table, data, progress)

    def online_read(self, config: RepoConfig, table: FeatureView, entity_keys: list[EntityKey],
                    requested_features: list[str] | None = None) -> list[Found]:
        """Read the features of the given entities from a single snapshot."""
        with self._space(config).snapshot() as now:
            try:
                stored = now[self._name(config, table)]
            except NotFound:  # The table has not been written or replicated yet.
                return [(None, None)] * len(entity_keys)
            return [_found(stored.get(self._key(config, key)), requested_features)
                    for key in entity_keys]

    async def online_read_async(self, config: RepoConfig, table: FeatureView,
                                entity_keys: list[EntityKey],
                                requested_features: list[str] | None = None) -> list[Found]:
        """Asynchronous version of online_read()."""
        return self.online_read(config, table, entity_keys, requested_features)

    def update(self, config: RepoConfig, tables_to_delete: Sequence[FeatureView],
               tables_to_keep: Sequence[FeatureView], entities_to_delete: Sequence[Entity],
               entities_to_keep: Sequence[Entity], partial: bool) -> None:
        """Create the tables of the current feature views, and clear those of deleted views."""
        for view in tables_to_keep:
            self._space(config).table(self._name(config, view), merge="max")
        self.teardown(config, tables_to_delete, entities_to_delete)

    def teardown(self, config: RepoConfig, tables: Sequence[FeatureView],
                 entities: Sequence[Entity]) -> None:
        """Delete all rows of the given feature views, on all nodes."""
        space = self._space(config)
        for view in tables:
            if self._name(config, view) in space.tables():
                space.table(self._name(config, view)).clear()
