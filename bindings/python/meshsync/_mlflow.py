# SPDX-License-Identifier: Apache-2.0
"""Frozen tables as sources of MLflow's datasets. MLflow finds this by itself, as a plugin."""

from __future__ import annotations

from typing import Any

from mlflow.data.dataset_source import DatasetSource

from ._errors import Invalid, NotFound
from ._frozen import Frozen


class MeshDatasetSource(DatasetSource):
    """Says in a run which rows it was made from."""

    def __init__(self, path: str, table: str, digest: str, version: str) -> None:
        self.path = path
        self.table = table
        self.digest = digest
        self.version = version

    @staticmethod
    def _get_source_type() -> str:
        return "meshsync"

    @staticmethod
    def _can_resolve(raw_source: Any) -> bool:
        return isinstance(raw_source, Frozen)

    @classmethod
    def _resolve(cls, raw_source: Frozen) -> MeshDatasetSource:
        return cls(raw_source.path, raw_source.table, raw_source.digest, raw_source.version)

    def load(self) -> Frozen:
        """The same rows, from the files of the frozen table."""
        try:
            found = Frozen(self.path)
        except NotFound:
            raise NotFound(f"{self.path} is not here: copy the folder from where the run was, or "
                           f"freeze table {self.table} again where it has digest {self.digest}"
                           ) from None
        if found.digest != self.digest:
            raise Invalid(f"{self.path} has digest {found.digest}, and the run had {self.digest}")
        return found

    def to_dict(self) -> dict[str, Any]:
        """What the run keeps."""
        return {"path": self.path, "table": self.table, "digest": self.digest,
                "version": self.version}

    @classmethod
    def from_dict(cls, source_dict: dict[Any, Any]) -> MeshDatasetSource:
        """The source that a run kept."""
        missing = {"path", "table", "digest", "version"} - set(source_dict)
        if missing:
            raise Invalid(f"this is no source of meshsync: it lacks {', '.join(sorted(missing))}")
        return cls(*(str(source_dict[name]) for name in ("path", "table", "digest", "version")))
