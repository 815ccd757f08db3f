"""The version of Vigil, for programs that run all the time.

`importlib.metadata` would read it from the installed package. It takes 1.5 MiB of memory, and after an upgrade it
returns the version of the new files instead of that of the running program.
"""

from typing import Final

VERSION: Final = "0.7.0"
