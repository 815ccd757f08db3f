"""Runs Debian's Pacemaker and corosync on the nodes of a lab, in the place of Vigil. Only their commands are used."""

import shutil

import labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import Lab, LabError

CRMSH = "/usr/sbin/crm"
COROSYNC = """\
totem {{
    version: 2
    cluster_name: {name}
    transport: udpu
    token: {token_ms}
    token_coefficient: 0
}}
nodelist {{
{nodes}}}
quorum {{
    provider: corosync_votequorum
    two_node: {two_node}
}}
"""
DEBIANS = ("-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LANG=C.UTF-8", "SETUPTOOLS_USE_DISTUTILS=stdlib")
"""Arguments for `env`. Pacemaker and crmsh must not find Vigil's commands.

Without the last one, crmsh takes twice as long on a machine that happens to have setuptools.
"""
LIMIT_S = 300


def is_installed() -> bool:
    return all(map(shutil.which, (CRMSH, "/usr/sbin/pacemakerd", "/usr/sbin/corosync")))


def need_disks(lab: Lab) -> None:
    if not all(lab.disk(node).exists() for node in lab.nodes):
        raise SystemExit("this needs root: without disks of their own, the nodes would write the host's files")


def run(lab: Lab, node: str, *words: str, text: str = "") -> str:
    """Run `env` with these words on a node, and return the output."""
    done = cluster.run(lab, node, ["env", *words], input=text, text=True, capture_output=True, timeout=LIMIT_S)
    if done.returncode:
        raise LabError(f"{' '.join(words)} on {node}: {done.stderr}")
    return str(done.stdout)


def await_status(lab: Lab, text: str) -> None:
    run(lab, "n1", *DEBIANS, "sh", "-c", f"until crm_mon -1 | grep -F '{text}'; do sleep 1; done")


def start(lab: Lab, token_ms: int = 3000) -> None:
    """Replace Vigil on the nodes, and wait until all are online. The default is that of corosync.conf(5)."""
    need_disks(lab)
    nodes = "".join(
        f"node {{\nring0_addr: {lab.address(node)}\nname: {node}\nnodeid: {number}\n}}\n"
        for number, node in enumerate(lab.nodes, 1)
    )
    text = COROSYNC.format(name=lab.name, token_ms=token_ms, nodes=nodes, two_node=int(len(lab.nodes) == 2))
    script = "cat > /etc/corosync/corosync.conf; (corosync && setsid pacemakerd) > /var/log/started.log 2>&1 &"
    labs.stop_vigil(lab, LIMIT_S)
    for node in lab.nodes:
        run(lab, node, *DEBIANS, "sh", "-ec", script, text=text)
    await_status(lab, f"Online: [ {' '.join(lab.nodes)} ]")


def configure(lab: Lab, text: str) -> None:
    run(lab, "n1", *DEBIANS, CRMSH, "--force", "configure", "load", "update", "-", text=text)
