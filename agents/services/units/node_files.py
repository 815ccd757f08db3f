"""Says which files in /etc belong to the machine, and to no application. This module has no I/O."""

import re
from typing import Final

_OF_THE_NODE: Final = re.compile(
    r"/etc(/(ssl(/certs|/private)?|pki(/tls(/certs|/private)?)?|default|sysconfig|init\.d|pam\.d|systemd(/system)?))?"
    r"|/etc/((host(name|s|id|\.conf)|machine-id|mailname|resolv\.conf|(passwd|group|g?shadow|sub[ug]id)-?|adjtime"
    r"|(fs|m|crypt)tab|localtime|timezone|.*[-_](release|version)|nsswitch\.conf|gai\.conf|ld\.so\..*|services|rpc"
    r"|protocols|locale\..*|environment|profile(\.d)?|bash.*|login\.defs|shells|nologin|sudoers(\.d)?|cron(tab|\..*)"
    r"|vigil|dbconfig-common|corosync|drbd\..*|network|netplan|NetworkManager|dhcp/dhclient.*|apt|dpkg|dnf|yum.*"
    r"|zypp|rpm|lvm|iscsi"
    r"|security|selinux|udev|mod(probe|ules-load)\.d|sysctl\..*|alternatives|ca-certificates.*|ssh/ssh_host_.*"
    r"|ssl/(openssl\.cnf|certs/(ca-certificates\.crt|[0-9a-f]{8}\.\d))|pki/ca-trust|pam\.d/(common-.*|other)"
    r"|default/(locale|grub.*)|sysconfig/network.*|systemd/(network|[^/]+\.conf.*))(/.*)?)"
)


def is_of_the_node(path: str) -> bool:
    """Return whether a file is the machine's and no application's. Some folders are, and have applications' files."""
    return _OF_THE_NODE.fullmatch(path) is not None
