"""The version of Vigil, for programs that run all the time.

`importlib.metadata` would read it from the installed package. It takes 1.5 MiB of memory, and after an upgrade it
returns the version of the new files instead of that of the running program.
"""

from typing import Final

VERSION: Final = "0.7.0"
OLDEST: Final = "0.6.0"
"""The oldest release that may run beside this one, as a node or as a keeper. Stored data of each release still open.

`install/scripts/before-upgrade` repeats it, because a package runs that script before it has unpacked any file.
"""
