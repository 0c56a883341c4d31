# SPDX-License-Identifier: Apache-2.0
"""The methods of Space that write bundles."""

from __future__ import annotations

import os

from . import _archives, _arguments, _core
from ._progress import Meter, Reporter
from ._space_base import SpaceBase
from ._user_paths import expanded


class BundlesMixin(SpaceBase):
    def create_bundle(self, file: str | os.PathLike[str], *,
                      since: str | os.PathLike[str] | None = None, content: bool | None = None,
                      anyway: bool = False, encrypt: bool | None = None, compress: bool = False,
                      progress: Reporter = False) -> _archives.BundleReport:
        """Write changes to a new file for Node.apply_bundle().

        Args:
            since: A request or bundle of the recipient, or the last bundle that was sent to it.
                The new bundle omits what the creator of that file had.
            content: False leaves out the bytes of files.
            anyway: Leave out files that are damaged or gone, instead of raising NotFound. Also
                accept that a file of a synced folder is being rewritten. Otherwise the output is
                written and usable, but the call raises WrongState, which names the file.
            encrypt: Whether only the current members can open the file. The default is True on an
                encrypted node, and in a space that requires a label, which refuses False.
            compress: Compress the changes. Releases before 0.5 cannot read the file.
            progress: True to print the progress, or a function that receives it.
        """
        flags = _archives.content_flags(content, anyway)
        flags |= _archives.COMPRESS if _arguments.flag("compress", compress) else 0
        if encrypt is not None:
            encrypts = _arguments.flag("encrypt", encrypt)
            flags |= _archives.ENCRYPT if encrypts else _archives.PLAINTEXT
        base = None if since is None else expanded(since)
        with Meter(progress=progress) as meter:
            report = _archives.BundleReport(
                *_core.bundle_create(self, expanded(file), base, meter.options(flags)))
        _archives.warn_left_out(report)
        return report

    def request_bundle(self, file: str | os.PathLike[str]) -> None:
        """Write which changes this node has and which files it lacks, for create_bundle(since=)."""
        _core.bundle_request(self, expanded(file))
