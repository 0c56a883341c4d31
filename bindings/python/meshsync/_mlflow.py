# SPDX-License-Identifier: Apache-2.0
"""An MLflow plugin, loaded through an entry point, that records tables as data sources."""

from __future__ import annotations

import os
from typing import Any

from mlflow.data.dataset_source import DatasetSource

from . import _open
from ._errors import Invalid, NotFound
from ._freeze import content_digest
from ._frozen import Frozen
from ._node import Table
from ._secrets import Secret, SecretCommand, SecretFile

_REQUIRED = ("path", "table", "digest", "version")


class MeshDatasetSource(DatasetSource):
    """Identifies the rows that an MLflow run used.

    `path` is the folder of a frozen table or, if `space` is set, the folder of a node.
    """

    def __init__(self, path: str, table: str, digest: str, version: str,
                 space: str | None = None) -> None:
        self.path = path
        self.table = table
        self.digest = digest
        self.version = version
        self.space = space

    @staticmethod
    def _get_source_type() -> str:
        return "meshsync"

    @staticmethod
    def _can_resolve(raw_source: Any) -> bool:
        return isinstance(raw_source, (Frozen, Table))

    @classmethod
    def _resolve(cls, raw_source: Frozen | Table) -> MeshDatasetSource:
        if isinstance(raw_source, Frozen):
            return cls(raw_source.path, raw_source.table, raw_source.digest, raw_source.version)
        space, snapshot = raw_source.space, raw_source._snapshot
        if snapshot is None:
            with space.snapshot() as now:
                return cls._resolve(now[raw_source.name])
        # Record the tag itself, because an alias can move.
        return cls(space.node.path, raw_source.name, content_digest(raw_source),
                   snapshot.tag or snapshot.version, space.name)

    def _frozen(self, folder: str | None, secret: dict[str, Any]) -> Frozen:
        path = os.path.expanduser(self.path)
        if self.space is not None:
            node = _open.open(path, read_only=True, **secret)
            with node.space(self.space).at(self.version) as then:
                return then.freeze(self.table, folder=folder)
        try:
            return Frozen(path)
        except NotFound:
            raise NotFound(f"{self.path} does not exist: copy the folder from the machine of the "
                           f"run, or freeze table {self.table} again from data with digest "
                           f"{self.digest}") from None

    def load(self, folder: str | None = None, *, secret: Secret = None,
             secret_file: SecretFile = None, secret_command: SecretCommand = None) -> Frozen:
        """Return the rows as a frozen table, and verify that it has the recorded digest.

        An encrypted node needs its secret, as in open(), and a `folder` for the frozen table.
        """
        found = self._frozen(folder, {"secret": secret, "secret_file": secret_file,
                                      "secret_command": secret_command})
        if self.digest not in (found.digest, content_digest(found)):
            raise Invalid(f"{found.path} has digest {found.digest}, but the run used {self.digest}")
        return found

    def to_dict(self) -> dict[str, Any]:
        """Return the fields that MLflow stores with the run."""
        fields = {name: getattr(self, name) for name in _REQUIRED}
        return fields if self.space is None else {**fields, "space": self.space}

    @classmethod
    def from_dict(cls, source_dict: dict[Any, Any]) -> MeshDatasetSource:
        """Recreate a source from the result of to_dict()."""
        missing = set(_REQUIRED) - set(source_dict)
        if missing:
            raise Invalid(f"invalid meshsync dataset source: it lacks {', '.join(sorted(missing))}")
        path, table, digest, version = (str(source_dict[name]) for name in _REQUIRED)
        return cls(path, table, digest, version, source_dict.get("space"))
