# SPDX-License-Identifier: Apache-2.0
"""An MLflow plugin, loaded through an entry point, that records frozen tables as data sources."""

from __future__ import annotations

from typing import Any

from mlflow.data.dataset_source import DatasetSource

from ._errors import Invalid, NotFound
from ._frozen import Frozen


class MeshDatasetSource(DatasetSource):
    """Identifies the frozen table that an MLflow run used."""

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
        """Open the frozen table, and verify that it has the recorded digest."""
        try:
            found = Frozen(self.path)
        except NotFound:
            raise NotFound(f"{self.path} does not exist: copy the folder from the machine of the "
                           f"run, or freeze table {self.table} again from data with digest "
                           f"{self.digest}"
                           ) from None
        if found.digest != self.digest:
            raise Invalid(f"{self.path} has digest {found.digest}, but the run used {self.digest}")
        return found

    def to_dict(self) -> dict[str, Any]:
        """Return the fields that MLflow stores with the run."""
        return {"path": self.path, "table": self.table, "digest": self.digest,
                "version": self.version}

    @classmethod
    def from_dict(cls, source_dict: dict[Any, Any]) -> MeshDatasetSource:
        """Recreate a source from the result of to_dict()."""
        missing = {"path", "table", "digest", "version"} - set(source_dict)
        if missing:
            raise Invalid(f"invalid meshsync dataset source: it lacks {', '.join(sorted(missing))}")
        return cls(*(str(source_dict[name]) for name in ("path", "table", "digest", "version")))
