# SPDX-License-Identifier: Apache-2.0
"""The reports of bundles and backups."""

from __future__ import annotations

import logging
import os
from typing import NamedTuple

CONTENT, TRUSTED, ENCRYPT, PLAINTEXT = 65536, 131072, 262144, 524288  # enum meshsync_archive_flag
COMPRESS = 2097152


class BackupReport(NamedTuple):
    """The files in a backup. Files with equal bytes count once."""

    files: int
    file_bytes: int
    files_omitted: int
    """Left out for lack of content=True."""
    files_missing: int
    """Left out because the node lacked them, or had them only as cache."""


class BundleReport(NamedTuple):
    """The result of creating or applying a bundle."""

    changes: int
    accepted: int
    """The changes that were new to the applying node."""
    pending: int
    """The changes that wait for an earlier bundle."""
    files: int
    """Written, or newly stored. Files with equal bytes count once."""
    file_bytes: int
    files_omitted: int
    """Left out for lack of content=True, or skipped as unreferenced or unwanted."""
    files_missing: int
    """Left out because the creator lacks them, or still wanted after applying."""


def warn(count: int, text: str) -> None:
    if count:
        logging.getLogger("meshsync").warning("%d file%s %s", count, "s" * (count != 1), text)


def warn_left_out(report: BackupReport | BundleReport) -> None:
    warn(report.files_omitted, "left out; pass content=True to include the bytes of files")
    warn(report.files_missing, "left out, of which this node keeps no intact copy")


def backup_path(file: str | os.PathLike[str], command: str) -> str:
    """Return the local path of a backup. pathlib shortens s3:// to s3:/."""
    path = os.path.expanduser(file)
    if os.fsdecode(path).startswith("s3:/"):
        raise ValueError(f"{command}() takes a local path; for an s3:// URL, run "
                         f"'meshnode -d FOLDER {command} URL'")
    return path
