# Type checkers do not know agents/common/former_paths.txt, and this path is public.
from agents.common.ipc.errors import *  # noqa: F403
