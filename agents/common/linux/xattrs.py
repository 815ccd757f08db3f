"""Says which extended attributes a copy takes to another file system."""

import errno
import os
from typing import Final

_SECOND_ACL: Final = "trusted.SGI_ACL_"
"""XFS shows root each ACL again under such a name. On ext4 it is dead data, and back on XFS it is the old ACL again."""
RSYNC_FILTERS: Final = (f"--filter=-x {_SECOND_ACL}*", "--filter=-x system.*")
"""Any filter for attributes ends rsync's own rule, which leaves `system` to its option for ACLs (rsync(1), --xattrs).
"""
ACLS: Final = ("system.posix_acl_access", "system.posix_acl_default")


def names(path: str, *, follow: bool = False) -> list[str]:
    """Return the portable attributes of a file, which include the ACLs. Raise OSError."""
    return sorted(each for each in os.listxattr(path, follow_symlinks=follow) if not each.startswith(_SECOND_ACL))


def read(path: str, *, follow: bool = False) -> dict[str, bytes]:
    """Return the portable attributes with their values."""
    try:
        return {name: os.getxattr(path, name, follow_symlinks=follow) for name in names(path, follow=follow)}
    except OSError as error:
        if error.errno in (errno.ENOTSUP, errno.ENODATA):
            return {}
        raise
