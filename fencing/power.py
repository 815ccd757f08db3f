"""Knows which fence agents switch the power of a machine. Only these get an `on` after a fencing.

If a device switches power, its `on` boots a machine whose programs have all ended. Other devices block a network or a
disk while the node runs on, and their `on` undoes the fencing. Metadata do not tell the two kinds apart: both have the
actions `off`, `on` and `reboot`, and the parameters of the common library. So an agent has to be listed here, or has to
say how it cycles the power, with the parameter `method`. Every other agent only gets the configured action.
"""

from collections.abc import Mapping
from typing import Final

ON_OFF: Final = "onoff"
METHODS: Final = (ON_OFF, "cycle")
"""Values of the parameter `method`: a reboot is `off` and then `on`, or it is a reset."""

_CONTROLLERS: Final = (
    *("alom", "amt", "amt_ws", "bladecenter", "cisco_ucs", "drac", "drac5", "hds_cb", "hpblade", "ibmblade", "idrac"),
    *("ilo", "ilo2", "ilo3", "ilo3_ssh", "ilo4", "ilo4_ssh", "ilo5", "ilo5_ssh", "ilo_moonshot", "ilo_mp", "ilo_ssh"),
    *("imm", "intelmodular", "ipmilan", "ipmilanplus", "ironic", "redfish", "rsa", "rsb"),
)
_POWER_STRIPS: Final = (
    *("apc", "apc_snmp", "cdu", "cyberpower_ssh", "eaton_snmp", "eaton_ssh", "emerson", "eps", "epsr2", "ipdu"),
    *("lindypdu", "netio", "powerman", "raritan", "raritan_px3", "shelly_gen2", "tripplite_snmp", "vigil_plug", "wti"),
)
_HOSTS: Final = (
    *("aliyun", "aws", "azure_arm", "docker", "ecloud", "gce", "ibm_powervs", "ibm_vpc", "ibmz", "kubevirt", "ldom"),
    *("lpar", "nutanix_ahv", "openstack", "pve", "rhevm", "skalar", "vbox", "virsh", "virt", "vmware", "vmware_rest"),
    *("vmware_soap", "vmware_vcloud", "xenapi", "xvm", "zvmip", "hetzner_cloud", "vigil_cloud"),
)
_PRETENDERS: Final = ("dummy", "vigil_lab")
_LINUX_HA: Final = (
    *("apcmaster", "apcmastersnmp", "apcsmart", "baytech", "bladehpi", "cyclades", "drac3", "ibmhmc", "ipmilan"),
    *("nw_rpc100s", "rps10", "wti_mpc", "wti_nps"),
)
_LINUX_HA_EXTERNAL: Final = (
    *("drac5", "dracmc-telnet", "hmchttp", "ibmrsa", "ibmrsa-telnet", "ipmi", "ippower9258", "libvirt", "nut"),
    *("rackpdu", "riloe", "vcenter", "vmware", "xen0", "xen0-ha"),
)
SWITCHES: Final = frozenset(
    (
        *(f"fence_{name}" for name in (*_CONTROLLERS, *_POWER_STRIPS, *_HOSTS, *_PRETENDERS)),
        *_LINUX_HA,
        *(f"external/{name}" for name in _LINUX_HA_EXTERNAL),
    )
)
"""Agents whose `off` and `on` switch a server, an outlet or a virtual machine."""

OF_ONE_HOST: Final = frozenset(("fence_virsh", "fence_vbox"))
"""Agents that see the guests of one host. They say "off" about a guest that has moved to another one."""
OF_NAMED_HOSTS: Final = OF_ONE_HOST | {"fence_vigil_libvirt"}
"""Agents that lose a guest if it moves to a host which their parameters do not name."""
WAS_OFF: Final = "Success: Already OFF"
SWITCHED_OFF: Final = "Success: Powered OFF"
"""What agents of the common library print after `off`. tests/integration/labs/test_fence_agents_real.py holds that."""

_NO_SWITCHES: Final = frozenset(("fence_aws_vpc_net", "fence_kdump", "fence_crosslink"))
"""Agents that leave the power alone, whatever their parameters say."""
_BY_NETWORK: Final = frozenset(("network_fencing", "network-fencing"))
"""fence_azure_arm(8): with this parameter, the agent returns "once the network has been fenced"."""
_FALSE: Final = frozenset(("", "0", "no", "off", "false"))


def is_switch(agent: str, parameters: Mapping[str, str], method: str) -> bool:
    """Return whether a device is known to switch power. `method`: from its parameters or its metadata, or ""."""
    if agent in _NO_SWITCHES or any(parameters.get(name, "").lower() not in _FALSE for name in _BY_NETWORK):
        return False
    return agent in SWITCHES or method in METHODS
