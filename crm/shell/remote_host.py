"""Implement `crm --host`: run the shell on a machine that is not a node of the cluster."""

import atexit
import os
from pathlib import Path

from crm.client.connection import credentials
from crm.client.tunnel import Tunnel


def reach(hosts: str, certificate: str = "") -> str:
    """Connect to the first host that answers. Return the run folder of the connection, which lasts until this process
    ends.

    Raise ApiError if no host answers. The run folder is also put into the environment, so that programs started from
    here use the same cluster.
    """
    names = [host for host in hosts.replace(",", " ").split() if host]
    tunnel = Tunnel(names, credentials(Path(certificate) if certificate else None))
    atexit.register(tunnel.close)
    os.environ["VIGIL_RUN_DIR"] = str(tunnel.run_dir)
    os.environ.pop("VIGIL_HOST", None)
    return str(tunnel.run_dir)
