# SPDX-License-Identifier: Apache-2.0
"""The reports of bundles and backups."""

from __future__ import annotations

import logging
import os
from typing import NamedTuple

from . import _arguments

CONTENT, TRUSTED, ENCRYPT, PLAINTEXT = 65536, 131072, 262144, 524288  # enum meshsync_archive_flag
COMPRESS, NO_CONTENT, ANYWAY = 2097152, 4194304, 8388608


class BackupReport(NamedTuple):
    """The files in a backup. Files with equal bytes count once."""

    files: int
    file_bytes: int
    files_omitted: int
    """Left out because of content=False, or because the cold tier has them."""
    files_missing: int
    """Left out because the node lacked them, or had them only as cache."""


class BundleReport(NamedTuple):
    """The result of creating or applying a bundle."""

    changes: int
    accepted: int
    """The changes that were new to the applying node."""
    pending: int
    """Always 0, because apply_bundle() raises NotFound if a change needs an earlier bundle."""
    files: int
    """Written, or newly stored. Files with equal bytes count once."""
    file_bytes: int
    files_omitted: int
    """Left out because of content=False, or skipped as unreferenced or unwanted."""
    files_missing: int
    """Left out because the creator lacks them, or still wanted after applying."""


def content_flags(content: bool | None, anyway: bool) -> int:
    flags = ANYWAY if _arguments.flag("anyway", anyway) else 0
    if content is None:
        return flags
    return flags | (CONTENT if _arguments.flag("content", content) else NO_CONTENT)


def warn(count: int, text: str) -> None:
    if count:
        logging.getLogger("meshsync").warning("%d file%s %s", count, "s" * (count != 1), text)


def warn_left_out(report: BackupReport | BundleReport) -> None:
    warn(report.files_missing, "left out, of which this node keeps no intact copy")


def backup_path(file: str | os.PathLike[str], command: str) -> str:
    """Return the local path of a backup. pathlib shortens s3:// to s3:/."""
    path = os.path.expanduser(file)
    if os.fsdecode(path).startswith("s3:/"):
        raise ValueError(f"{command}() takes a local path; for an s3:// URL, run "
                         f"'meshnode -d FOLDER {command} URL'")
    return path
