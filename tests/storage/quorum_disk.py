"""A cluster with a quorum disk on a shared block device of the emulated machines."""

from rig import Rig, until
from rig_stages import start_vigil

QUORUM_DISK = '[quorum.tie_breaker]\ntype = "qdisk"\ndevice = "/dev/vdd"\nlabel = "rig"\n'


def with_quorum_disk(rig: Rig) -> None:
    """Form a cluster whose pills and quorum disk share one device."""
    rig.run("n1", "crm cluster mkqdisk /dev/vdd --cluster rig --label rig && vigil-sbd -d /dev/vdd -1 30 create")
    start_vigil(rig, more=QUORUM_DISK)


def disk_master(rig: Rig, node: str = "n1") -> str:
    ask = "from crm.api.client import Client\n"
    ask += "print(Client().call('messaging.query', name='quorum')['evidence_detail']['master'] or '', end='')"
    return until(lambda: rig.run(node, "/usr/lib/vigil/bin/python3", ask), "the disk has a master", limit_s=120)
