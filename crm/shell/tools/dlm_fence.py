"""vigil-dlm-fence: the fence agent of DLM. It ends with 0 when the cluster has fenced a failed node.

`dlm_controld` runs it under the name `dlm_stonith`, with the lines `node=ID` and `fail_time=SECONDS` as its input
(dlm_stonith(8)). It runs the agent again after a failure, and kills it if the node returns without locks.
"""

import argparse
import sys
import syslog
import time
from collections.abc import Sequence
from typing import Final

from agents.common.ipc.errors import ApiError
from crm.api.client import Client

NAME: Final = "vigil-dlm-fence"
_OPTIONS: Final = {"node": "-n", "fail_time": "-t"}


def main(words: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(NAME, description="Wait until a node that DLM has lost is fenced.")
    parser.add_argument("-n", dest="node", type=int, required=True, help="the node's id (input: node=ID)")
    parser.add_argument("-t", dest="fail_time", type=int, help="seconds since 1970 (input: fail_time=); default: now")
    words = sys.argv[1:] if words is None else words
    if not words and not sys.stdin.isatty():
        pairs = (line.strip().partition("=") for line in sys.stdin)
        words = [word for name, _, value in pairs if name in _OPTIONS for word in (_OPTIONS[name], value)]
    given = parser.parse_args(words)
    try:
        with Client(timeout_s=None) as client:
            answer = client.call("node.await_fenced", node=str(given.node), failed=given.fail_time or int(time.time()))
    except ApiError as error:
        _say(syslog.LOG_ERR, f"node {given.node} is not fenced: {error.message}")
        return 1
    _say(syslog.LOG_NOTICE, answer["text"])
    return 0


def _say(priority: int, text: str) -> None:
    """Write to the system's log too, because `dlm_controld` discards the output."""
    syslog.openlog(NAME, facility=syslog.LOG_DAEMON)
    syslog.syslog(priority, text)
    print(f"{NAME}: {text}", file=sys.stderr)
