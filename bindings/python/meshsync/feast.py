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
import contextlib
import functools
import hashlib
import os
import struct
from collections.abc import Callable, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, NamedTuple

from feast import Entity, FeatureView
from feast.infra.key_encoding_utils import deserialize_entity_key, serialize_entity_key
from feast.infra.online_stores.online_store import OnlineStore
from feast.infra.supported_async_methods import SupportedAsyncMethods
from feast.protos.feast.types.EntityKey_pb2 import EntityKey
from feast.protos.feast.types.Value_pb2 import Value
from feast.repo_config import FeastConfigBaseModel, RepoConfig

from . import _core, _feast_search, _open
from ._arguments import DEFAULT
from ._errors import Invalid, Limit, NotFound
from ._node import Node
from ._user_paths import expanded
from ._values import from_us

Row = tuple[EntityKey, dict[str, Value], datetime, datetime | None]
Found = tuple[datetime | None, dict[str, Value] | None]
Document = tuple[datetime | None, EntityKey | None, dict[str, Value] | None]
_TIME = struct.Struct(">Q")
_TIME_BIAS = 1 << 63  # Added to times, so that those before 1970 are positive and sort first.
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
# The creation time is stored like a feature with this name, which release 0.2 can also decode.
_CREATED = ""
_OLDER = ":"  # Likewise for the times of single features. No feature has a colon in its name.
_ENTITY = ":key"  # Likewise for an entity key that is hashed, if a search may have to return it.
_NAME_BYTES_MAX = 64
_KEY_BYTES_MAX = 478
# Starts a hashed key. Feast's keys start with a small count or type, in four bytes.
_HASHED = b"\xff" * 4


class MeshOnlineStoreConfig(FeastConfigBaseModel):
    """The `online_store` section of feature_store.yaml."""

    type: Literal["meshsync.feast.MeshOnlineStore"] = "meshsync.feast.MeshOnlineStore"
    node: str
    """The node's folder. A relative path starts at the feature repository."""
    space: str = "feast"
    read_only: bool = False
    """Only serve features, and leave syncing and writing to another process."""
    network: bool | None = None
    """Whether to use the network. On by default, unless the node is already open offline."""
    secret_file: str | None = None
    """A file with the node's secret. A relative path starts at the feature repository."""
    secret_command: str | None = None
    """A shell command that prints the node's secret."""
    encrypt: bool = False
    """Encrypt a new node, and refuse an unencrypted one."""
    vector_enabled: Literal[True] = True
    """Accepted as in Feast's other stores. Document retrieval is always available."""


def _time(at: datetime | None) -> bytes:
    """Encode a time so that the bytes sort by time. Feast's naive times are in UTC."""
    if at is None or at != at:  # pandas gives NaT for a missing time.
        return bytes(_TIME.size)
    aware = at if at.tzinfo is not None else at.replace(tzinfo=UTC)
    return _TIME.pack((aware - _EPOCH) // timedelta(microseconds=1) + _TIME_BIAS)


def _is_late(times: bytes, stored: bytes) -> bool:
    """Compare pairs of an event time and a creation time, which may be missing."""
    return times < stored and times != stored[:_TIME.size] + _time(None)


class _Features(NamedTuple):
    """The serialized features of one entity, with their encoded times."""

    times: bytes
    """The event time and the creation time of the newest write."""
    values: dict[str, bytes]
    older: dict[str, bytes]
    """The times of the features that the newest write did not mention."""

    @classmethod
    def decode(cls, data: bytes) -> _Features:
        values = _core.unpack(data[_TIME.size:])
        created = values.pop(_CREATED, b"")[-_TIME.size:] or _time(None)
        older = values.pop(_OLDER, None)
        return cls(data[:_TIME.size] + created, values,
                   _core.unpack(Value.FromString(older).bytes_val) if older else {})

    def encode(self) -> bytes:
        """The times come first, so that merge="max" selects the newest of concurrent rows."""
        own = {_CREATED: self.times[_TIME.size:]}
        if self.older:
            own[_OLDER] = _core.pack(self.older)
        own = {name: Value(bytes_val=data).SerializeToString() for name, data in own.items()}
        return self.times[:_TIME.size] + _core.pack(own | self.values)

    def then(self, later: _Features) -> _Features:
        """Combine the row with one that is written later. Of each feature, the newest is kept."""
        values, times = dict(self.values), dict.fromkeys(self.values, self.times) | self.older
        for name, value in later.values.items():
            at = later.older.get(name, later.times)
            if name not in times or not _is_late(at, times[name]):
                values[name], times[name] = value, at
        newest = self.times if _is_late(later.times, self.times) else later.times
        return _Features(newest, values, {name: at for name, at in times.items() if at != newest})


def _found(data: bytes | None, wanted: Sequence[str] | None) -> Found:
    if data is None:
        return None, None
    row = _Features.decode(data)
    names = row.values if wanted is None else filter(row.values.__contains__, wanted)
    return (from_us(_TIME.unpack_from(row.times)[0] - _TIME_BIAS),
            {name: Value.FromString(row.values[name]) for name in names if name != _ENTITY})


@functools.cache  # A query view is kept for each function.
def _embedding_reader(feature: str) -> Callable[[bytes], list[float] | None]:
    return lambda data: _feast_search.embedding(
        feature, Value.FromString(_Features.decode(data).values.get(feature, b"")))


def _table_name(config: RepoConfig, view: FeatureView, version: int) -> str:
    """Return "project.view", or if that is too long, its start without the dot and a hash."""
    name = f"{config.project}.{view.name}"
    if (not version and len(name.encode()) <= _NAME_BYTES_MAX and "\0" not in name
            and name != "meshsync.schemas"):
        return name
    start = name.replace(".", "-").replace("\0", "").encode()[:20].decode(errors="ignore")
    return f"{start}~{hashlib.sha256(name.encode()).hexdigest()[:32]}~{version}"


def _pinned(view: FeatureView) -> int | None:
    """Return the version that a request such as "view@v2:feature" asks for."""
    return getattr(getattr(view, "projection", None), "version_tag", None)


def _version(config: RepoConfig, view: FeatureView) -> int:
    if not getattr(config.registry, "enable_online_feature_view_versioning", False):
        return 0
    pinned = _pinned(view)
    return pinned if pinned is not None else getattr(view, "current_version_number", None) or 0


def _key(config: RepoConfig, key: EntityKey) -> bytes:
    data = bytes(serialize_entity_key(
        key, entity_key_serialization_version=config.entity_key_serialization_version))
    fits = len(data) + data.count(0) <= _KEY_BYTES_MAX  # A zero byte takes two.
    return data if fits else _HASHED + hashlib.sha256(data).digest()


def _entity(key: bytes, data: bytes) -> EntityKey:
    if not key.startswith(_HASHED):
        return deserialize_entity_key(key)
    if (kept := _Features.decode(data).values.get(_ENTITY)) is None:
        raise Invalid("a document was stored with only the hash of its long entity key: "
                      "materialize the feature view again")
    return EntityKey.FromString(Value.FromString(kept).bytes_val)


class MeshOnlineStore(OnlineStore):
    """Stores each feature view in a table. Among concurrent rows, the newest event time wins."""

    _node: Node | None = None

    @property
    def async_supported(self) -> SupportedAsyncMethods:
        """Both are supported: reads take microseconds, and writes run in a thread."""
        return SupportedAsyncMethods(read=True, write=True)

    def _is_versioned_read_supported(self) -> bool:
        return True

    def __getstate__(self) -> dict[str, Any]:
        return {}  # Another process opens the node itself.

    def _opened(self, config: RepoConfig) -> Node:
        store = config.online_store
        folder = os.path.join(config.repo_path or "", expanded(store.node))
        file = store.secret_file and os.path.join(config.repo_path or "",
                                                  expanded(store.secret_file))
        options: dict[str, Any] = {"encrypt": True} if store.encrypt else {}
        self._node = _open.open(folder, read_only=store.read_only, **options,
                                secret_file=file, secret_command=store.secret_command,
                                client=False if store.read_only else "auto",
                                network=DEFAULT if store.network is None else store.network)
        return self._node

    async def initialize(self, config: RepoConfig) -> None:
        """Open the node when a server starts, so that it syncs before the first request."""
        if not config.online_store.read_only:
            await asyncio.to_thread(self._opened, config)

    def online_write_batch(self, config: RepoConfig, table: FeatureView, data: list[Row],
                           progress: Callable[[int], Any] | None) -> None:
        """Write features, except those that are stored with a newer event or creation time."""
        rows: dict[bytes, _Features] = {}
        for entity, features, event, created in data:
            if features:
                key = _key(config, entity)
                row = _Features(_time(event) + _time(created), {
                    name: value.SerializeToString() for name, value in features.items()}, {})
                if key.startswith(_HASHED) and _feast_search.vector_fields(table):
                    row.values[_ENTITY] = Value(
                        bytes_val=entity.SerializeToString()).SerializeToString()
                rows[key] = rows[key].then(row) if key in rows else row
        stored = self._opened(config).space(config.online_store.space).table(
            _table_name(config, table, _version(config, table)), merge="max")

        items, nested, done = list(rows.items()), stored.space._in_txn(), 0

        def write_some() -> int:
            """Write the next rows that fit in a transaction, and return the index after them."""
            for at in range(done, len(items)):
                key, row = items[at]
                seen = stored.get(key)
                value = (row if seen is None else _Features.decode(seen).then(row)).encode()
                try:
                    if value != seen:
                        stored[key] = value
                except Limit:
                    if nested or at == done:
                        raise
                    return at
            return len(items)

        while done < len(items):
            done = stored.space.transact(write_some)
        if progress is not None:
            progress(len(data))

    async def online_write_batch_async(self, config: RepoConfig, table: FeatureView,
                                       data: list[Row],
                                       progress: Callable[[int], Any] | None) -> None:
        """Asynchronous version of online_write_batch()."""
        await asyncio.to_thread(self.online_write_batch, config, table, data, progress)

    @contextlib.contextmanager
    def _stored(self, config: RepoConfig, view: FeatureView) -> Iterator[Any]:
        """Open a view's table in a snapshot. Gives None until it is written or replicated."""
        node, store = self._opened(config), config.online_store
        names = [_table_name(config, view, _version(config, view))]
        if _pinned(view) is None:  # Release 0.2 stored all versions of a view in one table.
            names.append(_table_name(config, view, 0))
        if store.read_only or store.space in node.spaces():
            with node.space(store.space, create=False)._unnamed_snapshot() as now:
                for name in names:
                    try:
                        stored = now[name]
                    except NotFound:
                        continue
                    yield stored
                    return
        yield None

    def online_read(self, config: RepoConfig, table: FeatureView, entity_keys: list[EntityKey],
                    requested_features: list[str] | None = None) -> list[Found]:
        """Read the features of the given entities from a single snapshot."""
        with self._stored(config, table) as stored:
            if stored is None:
                return [(None, None)] * len(entity_keys)
            return [_found(stored.get(_key(config, key)), requested_features)
                    for key in entity_keys]

    async def online_read_async(self, config: RepoConfig, table: FeatureView,
                                entity_keys: list[EntityKey],
                                requested_features: list[str] | None = None) -> list[Found]:
        """Asynchronous version of online_read()."""
        return self.online_read(config, table, entity_keys, requested_features)

    def _nearest(self, config: RepoConfig, view: FeatureView, embedding: list[float], count: int,
                 metric: str | None, filters: Any = None
                 ) -> list[tuple[datetime | None, EntityKey, dict[str, Value], Value]]:
        """Return the event time, entity, features and distance of the nearest documents."""
        if config.entity_key_serialization_version < 3:
            raise Invalid("document retrieval needs entity_key_serialization_version: 3")
        field = _feast_search.vector_field(view)
        metric = _feast_search.metric(field.vector_search_metric or metric or "l2")
        accepts = _feast_search.predicate(view, filters)
        found: list[tuple[datetime | None, EntityKey, dict[str, Value], Value]] = []
        with self._stored(config, view) as stored:
            examined, wanted = 0, count
            # The search widens until enough of its results pass the filter.
            while stored is not None:
                near = stored._nearest_decoded(_embedding_reader(field.name), embedding, wanted,
                                               metric)
                for key, distance in near[examined:]:
                    data = stored[key]
                    at, features = _found(data, None)
                    entity = _entity(key.encode(errors="surrogateescape"), data)
                    values = dict(zip(entity.join_keys, entity.entity_values, strict=True))
                    if accepts(values := values | (features or {})):
                        found.append((at, entity, values, Value(float_val=distance)))
                    if len(found) == count:
                        break
                if len(found) == count or len(near) < wanted:
                    break
                examined, wanted = wanted, wanted * 8
        return found

    def retrieve_online_documents(self, config: RepoConfig, table: FeatureView,
                                  requested_features: list[str], embedding: list[float], top_k: int,
                                  distance_metric: str | None = None) -> list[Any]:
        """Find the embeddings that are nearest to the given one, nearest first."""
        name = _feast_search.vector_field(table).name
        return [(at, entity, values[name], values[name], distance) for at, entity, values, distance
                in self._nearest(config, table, embedding, top_k, distance_metric)]

    def retrieve_online_documents_v2(
            self, config: RepoConfig, table: FeatureView, requested_features: list[str],
            embedding: list[float] | None, top_k: int, distance_metric: str | None = None,
            query_string: str | None = None, filters: Any = None,
            include_feature_view_version_metadata: bool = False) -> list[Document]:
        """Find the nearest documents that pass the filters, and return their features."""
        if embedding is None or query_string is not None:
            raise Invalid("this store has no keyword search: embed the text, and pass it as "
                          "`query` without `query_string`")
        _feast_search.require_fields(table, set(requested_features) - {"distance"})
        # Feast pairs the results with their entities correctly only if the entity keys ascend. The
        # rank, as their first part, ensures that.
        return [(at, EntityKey(join_keys=["_rank", *entity.join_keys],
                               entity_values=[Value(int64_val=rank), *entity.entity_values]),
                 {name: values[name] for name in requested_features if name in values}
                 | {"distance": distance})
                for rank, (at, entity, values, distance) in enumerate(self._nearest(
                    config, table, embedding, top_k, distance_metric, filters), 1)]

    def update(self, config: RepoConfig, tables_to_delete: Sequence[FeatureView],
               tables_to_keep: Sequence[FeatureView], entities_to_delete: Sequence[Entity],
               entities_to_keep: Sequence[Entity], partial: bool) -> None:
        """Create the tables of the current feature views, and clear those of deleted views."""
        for view in tables_to_keep:
            self._opened(config).space(config.online_store.space).table(
                _table_name(config, view, _version(config, view)), merge="max")
        self.teardown(config, tables_to_delete, entities_to_delete)

    def teardown(self, config: RepoConfig, tables: Sequence[FeatureView],
                 entities: Sequence[Entity]) -> None:
        """Delete all rows of all versions of the given feature views, on all nodes."""
        node = self._opened(config)
        if config.online_store.space not in node.spaces():
            return
        space = node.space(config.online_store.space)
        plain = {_table_name(config, view, 0) for view in tables}
        hashed = {_table_name(config, view, 1).rpartition("~")[0] for view in tables}
        for name in space.tables():
            if name in plain or name.rpartition("~")[0] in hashed:
                space.table(name).clear()
