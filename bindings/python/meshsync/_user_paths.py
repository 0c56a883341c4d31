# SPDX-License-Identifier: Apache-2.0
"""The first step for every local path that a caller passes."""

from __future__ import annotations

import os

from ._errors import Invalid


def expanded(path: str | os.PathLike[str]) -> str:
    """Expand ~, and refuse an S3 URL. pathlib shortens s3:// to s3:/."""
    if os.fsdecode(path)[:4].lower() == "s3:/":
        raise Invalid("this argument takes a local path, not an s3:// URL: to keep data in a "
                      "bucket, pass s3://bucket/prefix as a str to push(to=), add_storage() or "
                      "publish()")
    return os.path.expanduser(path)
