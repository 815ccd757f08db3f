"""What Vigil knows about resource agents, with one row for each.

Theory of operation. This is plain data. It imports nothing of Vigil, so the policy engine, the daemon and the agents
can all read it, and nobody has to run an agent. `crm.cib.claims` applies a row to a primitive.

A row is found by the agent's type alone, because sites copy agents to a provider of their own. Replication is the
exception: decisions about data need the original agent. An agent without a row gets `UNKNOWN`.

Each agent in `agents/ocf/` needs a row. A test compares the rows with the agents' meta-data.
"""

import re
from collections.abc import Mapping
from enum import StrEnum
from typing import Final, NamedTuple


class Kind(StrEnum):
    """The kinds of things that a resource claims."""

    # Only one resource on a node may have these.
    DATA_FOLDER = "data-folder"
    PORT = "port"
    """A TCP port for clients."""
    PEER_PORT = "peer-port"
    """A TCP port that only the other nodes use."""
    CHECK_PORT = "check-port"
    """A TCP port for the checks of load balancers."""
    MIRRORED_FOLDER = "mirrored-folder"
    MOUNT_POINT = "mount-point"
    DATABASE = "database"
    CONTAINER = "container"
    EXPORT = "export"
    FSID = "fsid"
    DRBD_RESOURCE = "drbd-resource"
    UNIT = "unit"
    """A unit or an init script. The resource's type names it, so no row has this claim."""
    # Only one node of the cluster may have these.
    ADDRESS = "address"
    DNS_NAME = "dns-name"
    MACHINE = "machine"
    """A virtual machine, by its name or by the path of its definition."""
    DEVICE = "device"
    VOLUME_GROUP = "volume-group"
    POOL = "pool"
    """A pool of ZFS."""
    ARRAY = "array"
    """An array of MD RAID."""


class Claim(NamedTuple):
    """Something that a resource needs for itself. The first of `parameters` with a value names it."""

    kind: Kind
    parameters: tuple[str, ...]
    default: str = ""
    within: tuple[str, ...] = ()
    """Parameters that narrow the claim: the address of a port, or the clients of an export."""
    unless: tuple[str, ...] = ()
    """Parameters that can replace the default where Vigil does not see it, as in a configuration file."""
    is_list: bool = False
    """The value has several words, with the quotes of a shell."""
    span: int = 1
    """How many ports from the default on are set aside for resources of this agent."""


class Reference(NamedTuple):
    """A value whose words name resources. A word may go on after a colon. `loss`: the effect of a wrong name."""

    name: str
    loss: str
    any_kind: bool = False
    """It may also name a group or a clone."""


class Replication(StrEnum):
    """How Vigil learns the state of the copies."""

    KEEPER = "keeper"
    """A database whose agent keeps a record of the entitled copies."""
    FOLDERS = "folders"
    DRBD = "drbd"
    SCORED = "scored"
    """A database whose agent's promotion scores follow the state of the data."""
    MEASURED = "measured"
    """A database whose agent records nothing. `ocf:vigil:Replication` measures it."""


class Row(NamedTuple):
    """The facts about one agent."""

    type: str
    provider: str = "heartbeat"
    claims: tuple[Claim, ...] = ()
    references: tuple[Reference, ...] = ()
    """Its parameters that name resources."""
    attributes: tuple[str, ...] = ()
    """Its node attributes for rules that have the resource's id, `{}`, in their names."""
    units: tuple[str, ...] = ()
    """The units with which distributions start the same program."""
    replication: Replication | None = None
    wizard: str = ""
    """The wizard that sets this database up with replication."""
    manager: str = ""
    """The program that runs its guests."""
    migrates: bool | None = False
    """None: nobody knows."""
    needs_notifications: bool = False
    """A promotable clone needs `notify=true`, so that the standbys learn which instance is promoted."""
    needs_promotion: bool = False
    """It serves nobody outside a promotable clone."""
    needs_corosync: bool = False
    holds_data: bool = True
    """False: nothing is written twice if both halves of a split cluster run it."""
    sets_attributes: bool = False
    """It may set node attributes that rules read."""
    anycast: bool = False
    """Several nodes may have its address at once."""
    by_provider: bool = False
    """A provider's API moves its address. That need not be in a network of the node, and ARP says nothing about it."""
    leads_clients: bool = False
    """It shows clients or their load balancer the node that serves, where no address moves."""

    @property
    def name(self) -> str:
        return f"ocf:{self.provider}:{self.type}"

    def claim(self, kind: Kind) -> Claim | None:
        return next((each for each in self.claims if each.kind is kind), None)


META_REFERENCES: Final = (Reference("container", "its failure restarts nothing but itself"),)
"""The meta-attributes that name resources, whatever the agent."""
OF_PROMOTABLE: Final = ("master-{}", "replication-{}")
"""The node attributes of each primitive in a promotable clone, whatever the agent."""

UNKNOWN: Final = Row(
    "",
    "",
    (
        Claim(Kind.DATA_FOLDER, ("datadir", "pgdata", "data_dir", "dbpath")),
        Claim(Kind.PORT, ("port", "pgport"), within=("ip", "address", "listen", "bind", "host", "pghost")),
    ),
    migrates=None,
    sets_attributes=True,
)
"""The row of all other agents. Its claims are the usual names of such parameters."""

_IP: Final = (Claim(Kind.ADDRESS, ("ip",)),)
_HTTP_PORT: Final = Claim(Kind.CHECK_PORT, ("http_port",), "0", within=("http_address",))
_MYSQL_FOLDER: Final = Claim(Kind.DATA_FOLDER, ("datadir",), "/var/lib/mysql")
_MYSQL_UNITS: Final = ("mariadb", "mysql", "mysqld")
_CONTAINER: Final = (Claim(Kind.CONTAINER, ("name",)),)

# --- Vigil's agents ---------------------------------------------------------------------------------------------------

POSTGRESQL: Final = Row(
    "PostgreSQL",
    "vigil",
    (Claim(Kind.DATA_FOLDER, ("pgdata",)), Claim(Kind.PORT, ("port",), "5432", within=("listen",)), _HTTP_PORT),
    units=("postgresql",),
    replication=Replication.KEEPER,
    wizard="postgresql",
    needs_promotion=True,
    sets_attributes=True,
)
MARIADB: Final = Row(
    "MariaDB",
    "vigil",
    (
        _MYSQL_FOLDER,
        Claim(Kind.PORT, ("port",), "3306", within=("listen",)),
        Claim(Kind.PEER_PORT, ("copy_port",), "4444"),
        _HTTP_PORT,
    ),
    units=_MYSQL_UNITS,
    replication=Replication.KEEPER,
    wizard="mariadb",
    needs_promotion=True,
    sets_attributes=True,
)
FOLDERS: Final = Row(
    "Folders",
    "vigil",
    (Claim(Kind.MIRRORED_FOLDER, ("paths",), is_list=True), Claim(Kind.PEER_PORT, ("port",), "5470", span=10)),
    (Reference("service", "an edited spare is overwritten even while the service is unmanaged", any_kind=True),),
    replication=Replication.FOLDERS,
    needs_promotion=True,
)
METER: Final = Row(
    "Replication",
    "vigil",
    references=(Reference("resource", "nobody knows how far the standbys are behind"),),
    sets_attributes=True,
)
SERVICE_CHECK: Final = Row("ServiceCheck", "vigil")
MACHINE: Final = Row("VirtualMachine", "vigil", (Claim(Kind.MACHINE, ("name",)),), manager="libvirt", migrates=True)
CONTAINER: Final = Row("Container", "vigil", _CONTAINER, manager="podman")
VOLUME: Final = Row(
    "Volume", "vigil", (Claim(Kind.MOUNT_POINT, ("folders",), is_list=True), Claim(Kind.DEVICE, ("device",)))
)
DIRECTOR: Final = Row("Director", "vigil", holds_data=False)
ROUTING: Final = Row("Routing", "vigil", holds_data=False, sets_attributes=True)
ROUTED_ADDRESS: Final = Row(
    "RoutedAddress",
    "vigil",
    _IP,
    (Reference("directors", "its route does not follow the servers of that director"),),
    attributes=("route-{}",),
    holds_data=False,
    anycast=True,
)
CLOUD_ADDRESS: Final = Row("CloudAddress", "vigil", _IP, holds_data=False, by_provider=True)
IPADDR: Final = Row("IPaddr", "vigil", _IP, holds_data=False)
ADDRESSES: Final = Row("Addresses", "vigil", (Claim(Kind.ADDRESS, ("addresses",), is_list=True),), holds_data=False)
NOTIFY: Final = Row("Notify", "vigil", references=(Reference("checks", "it ignores that check"),), holds_data=False)
PROBE_PORT: Final = Row(
    "ProbePort",
    "vigil",
    (Claim(Kind.CHECK_PORT, ("port",), within=("address",)),),
    holds_data=False,
    leads_clients=True,
)
DNS_NAME: Final = Row("DNSName", "vigil", (Claim(Kind.DNS_NAME, ("name",)),), holds_data=False, leads_clients=True)
BACKUP: Final = Row("Backup", "vigil", holds_data=False)
ROUTE: Final = Row("Route")
_OWN: Final = (
    *(POSTGRESQL, MARIADB, FOLDERS, METER, SERVICE_CHECK, MACHINE, CONTAINER, DIRECTOR, ROUTING, ROUTED_ADDRESS),
    ADDRESSES,
    BACKUP,
    CLOUD_ADDRESS,
    VOLUME,
    *(PROBE_PORT, DNS_NAME),
    Row("Check", "vigil", holds_data=False, sets_attributes=True),
    Row("DLM", "vigil", units=("dlm",), needs_corosync=True),
    Row("Dummy", "vigil", migrates=True),
    IPADDR,
    NOTIFY,
    Row("Process", "vigil"),
    Row("RealServer", "vigil", holds_data=False),
    Row("Stateful", "vigil"),
    Row("Template", "vigil"),
    Row("TrackFile", "vigil", holds_data=False, sets_attributes=True),
    Row("VirtualMAC", "vigil", holds_data=False),
    Row("VRRP", "vigil", holds_data=False, sets_attributes=True),
    Row("WebServer", "vigil", (Claim(Kind.PORT, ("port",), "8080", within=("address",)),)),
)

# --- the distributions' agents ----------------------------------------------------------------------------------------

PGSQL: Final = Row(
    "pgsql",
    claims=(
        Claim(Kind.DATA_FOLDER, ("pgdata",), "/var/lib/pgsql/data"),
        Claim(Kind.PORT, ("pgport",), "5432", within=("pghost",)),
    ),
    attributes=("{}-status", "{}-data-status", "{}-receiver-status"),
    units=("postgresql",),
    replication=Replication.SCORED,
    wizard="postgresql",
    needs_notifications=True,
    sets_attributes=True,
)
PGSQLMS: Final = PGSQL._replace(
    type="pgsqlms",
    attributes=(),
    claims=(
        Claim(Kind.DATA_FOLDER, ("datadir", "pgdata"), "/var/lib/pgsql/data"),
        Claim(Kind.PORT, ("pgport",), "5432", within=("pghost",)),
    ),
    needs_promotion=True,
)
HEARTBEAT_MARIADB: Final = Row(
    "mariadb",
    claims=(_MYSQL_FOLDER,),  # Only my.cnf has its port.
    units=_MYSQL_UNITS,
    replication=Replication.MEASURED,
    wizard="mariadb",
    needs_notifications=True,
    sets_attributes=True,
)
REDIS: Final = Row(
    "redis",
    claims=(Claim(Kind.PORT, ("port",), "6379", unless=("config",)),),
    units=("redis-server", "redis", "valkey-server", "valkey"),
    replication=Replication.MEASURED,
    wizard="redis",
    needs_notifications=True,
    sets_attributes=True,
)
DRBD: Final = Row(
    "drbd",
    "linbit",
    (Claim(Kind.DRBD_RESOURCE, ("drbd_resource",)),),
    replication=Replication.DRBD,
    needs_promotion=True,
    sets_attributes=True,
)
REMOTE: Final = Row("remote", "pacemaker", migrates=True)
_OTHERS: Final = (
    *(PGSQL, PGSQLMS, HEARTBEAT_MARIADB, REDIS, DRBD, REMOTE),
    HEARTBEAT_MARIADB._replace(type="mysql", units=("mysql", "mysqld", "mariadb")),
    Row("galera", claims=HEARTBEAT_MARIADB.claims, units=_MYSQL_UNITS, needs_promotion=True, sets_attributes=True),
    Row("oracle", claims=(Claim(Kind.DATABASE, ("sid",)),), sets_attributes=True),
    Row("attribute", "pacemaker", attributes=("opa-{}",), migrates=True, sets_attributes=True),
    Row("storage-mon", attributes=("#health-{}",), sets_attributes=True),
    # Addresses
    Row("IPaddr2", claims=_IP, holds_data=False),
    Row("IPv6addr", claims=(Claim(Kind.ADDRESS, ("ipv6addr",)),), holds_data=False),
    # Storage
    Row("Filesystem", claims=(Claim(Kind.MOUNT_POINT, ("directory",)), Claim(Kind.DEVICE, ("device",)))),
    Row("LVM", claims=(Claim(Kind.VOLUME_GROUP, ("volgrpname",)),)),
    Row("LVM-activate", claims=(Claim(Kind.VOLUME_GROUP, ("vgname",)),)),
    Row("ZFS", claims=(Claim(Kind.POOL, ("pool",)),)),
    Row("exportfs", claims=(Claim(Kind.EXPORT, ("directory",), within=("clientspec",)), Claim(Kind.FSID, ("fsid",)))),
    Row("iSCSILogicalUnit", claims=(Claim(Kind.DEVICE, ("path",)),)),
    Row("nvmet-namespace", claims=(Claim(Kind.DEVICE, ("backing_path",)),), sets_attributes=True),
    Row("mdraid", claims=(Claim(Kind.ARRAY, ("md_dev",)),), sets_attributes=True),
    Row("Raid1", claims=(Claim(Kind.ARRAY, ("raiddev",), is_list=True),)),
    Row("nfsserver", units=("nfs-server",)),
    Row("controld", "pacemaker", units=("dlm",), needs_corosync=True),
    Row("o2cb", "pacemaker", needs_corosync=True, sets_attributes=True),
    Row("clvm", needs_corosync=True, sets_attributes=True),
    Row("lvmlockd", units=("lvmlockd",), needs_corosync=True),
    # Guests
    Row("VirtualDomain", claims=(Claim(Kind.MACHINE, ("config",)),), manager="libvirt", migrates=True),
    Row("Xen", claims=(Claim(Kind.MACHINE, ("xmfile", "name")),), manager="xen", migrates=True),
    Row("docker", claims=_CONTAINER, manager="docker"),
    Row("podman", claims=_CONTAINER, manager="podman"),
    # Servers
    Row("apache", claims=(Claim(Kind.PORT, ("port",)),), units=("apache2", "httpd")),
    Row("nginx", claims=(Claim(Kind.PORT, ("port",)),), units=("nginx",)),
    Row("dhcpd", units=("isc-dhcp-server", "dhcpd"), sets_attributes=True),
    Row("named", units=("named", "bind9")),
    Row("postfix", units=("postfix",)),
    *(
        Row(name, units=(name.lower(),), sets_attributes=True)
        for name in ("dovecot", "haproxy", "slapd", "Squid", "squid")
    ),
    # These claim nothing that Vigil compares, and set no attributes.
    *map(Row, ("CTDB", "ClusterMon", "Delay", "IPsrcaddr", "MailTo", "SendArp", "anything")),
    ROUTE,
    *map(Row, ("iSCSITarget", "iscsi", "lxc", "nfsnotify", "portblock", "rkt", "symlink", "tomcat")),
)

ROWS: Final[Mapping[str, Row]] = {each.type: each for each in (*_OWN, *_OTHERS)}
_FAMILIES: Final = ("IPaddr", "IPv6addr", "RoutedAddress", "Filesystem")
"""Agents whose copies also count under a longer name, such as IPaddr3."""


def row(agent_type: str) -> Row:
    """Return the row for the type of an agent, such as IPaddr2."""
    return ROWS.get(agent_type) or next((ROWS[each] for each in _FAMILIES if agent_type.startswith(each)), UNKNOWN)


def of_unit(unit: str) -> Row:
    """Return the first row of an agent that runs the same program as a unit, such as postgresql@15-main.service."""
    name, _ = split_version(unit.partition("@")[0])
    return next((each for each in ROWS.values() if name in each.units), UNKNOWN)


def split_version(unit: str) -> tuple[str, str]:
    """Return a unit's name as the rows have it, and its version. PostgreSQL's own RPMs have postgresql-17.service."""
    name = unit.removesuffix(".service")
    program, _, version = name.rpartition("-")
    return (program, version) if program == "postgresql" and version.isdecimal() else (name, "")


def replicating(*kinds: Replication) -> tuple[str, ...]:
    """Return the full names of the agents with these kinds of replication."""
    return tuple(each.name for each in ROWS.values() if each.replication in kinds)


def peer_ports() -> list[range]:
    """Return the default TCP ports that agents use only between the nodes."""
    claims = (claim for each in ROWS.values() for claim in each.claims if claim.kind is Kind.PEER_PORT)
    return [range(int(each.default), int(each.default) + each.span) for each in claims]


def resource_of(volume: str) -> str:
    """Return DRBD's name for a volume of `crm protect --data`."""
    return f"vigil-{volume}"


def volume_of(resource: str) -> str:
    """Return the name of the volume that one of DRBD's resources would be; "" if it can be none."""
    return resource.removeprefix("vigil-") if re.fullmatch(r"vigil-\w[\w.-]{0,63}", resource, re.ASCII) else ""
