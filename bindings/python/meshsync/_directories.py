# SPDX-License-Identifier: Apache-2.0
"""Makes the entries of an exported directory survive a power failure."""

import errno
import os


def sync_directory(path: str) -> None:
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(fd)
    except OSError as error:
        if error.errno != errno.EINVAL:  # Some network file systems cannot, and have no need to.
            raise
    finally:
        os.close(fd)
