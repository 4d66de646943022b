"""Makes sure that what was written survives a power cut."""

import errno
import fcntl
import os

# How a file system says that it lacks F_FULLFSYNC, as network drives do.
_UNSUPPORTED = (errno.ENOTSUP, errno.ENOTTY, errno.EINVAL)


def flush_to_disk(descriptor: int) -> None:
    """Waits until a file's content, or a folder's list of names, is on the disk.

    Raises OSError.

    On macOS, `fsync` leaves the data in the drive's cache. Source: fsync(2) of macOS.
    """
    if full_sync := getattr(fcntl, "F_FULLFSYNC", None):
        try:
            fcntl.fcntl(descriptor, full_sync)
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
        else:
            return
    os.fsync(descriptor)
