"""Ways to break a service or its failover without telling Vigil."""

from dataclasses import dataclass
from enum import Enum, auto

from hosting.hosts import LIBVIRTD

from crm.shell.lab.disk import FILL, FILLER, TOP
from silent_faults import workloads
from silent_faults.workloads import IP, UNITS


class Harm(Enum):
    """What the client finds. The test checks this, too, so that no row passes because it breaks nothing."""

    OUTAGE = auto()
    """It is not served."""
    NO_FAILOVER = auto()
    """It is not served after the power cut."""
    CRASH = auto()
    """The cluster recovers the service by itself."""
    RISK = auto()
    """The harm needs time, or a second event."""


@dataclass(frozen=True)
class Fault:
    """`how` and `repair` are shell lines for the nodes of `where`. The repair may come after a boot."""

    name: str
    where: tuple[str, ...]
    harm: Harm
    says: str
    """A pattern for the finding, so that an unrelated one does not count. `<active>` stands for that node's name."""
    how: str
    repair: str = ""
    needs_confirmation: bool = False
    """The repair cannot be proven while the node is off, so a person has to confirm its fencing."""


ACTIVE, SPARE, BOTH = ("active",), ("spare",), ("active", "spare")
OUTAGE, NO_FAILOVER, CRASH, RISK = Harm
RELOAD = "systemctl daemon-reload"


def gone(path: str, then: str = "") -> tuple[str, str]:
    return f"mv {path} {path}.gone; {then}", f"rm -rf {path}; mv {path}.gone {path}; {then and RELOAD}"


def appended(path: str, line: str) -> tuple[str, str]:
    return f"echo '{line}' >> {path}", f"sed -i '$d' {path}"


def edited(lines: str, then: str = "", file: str = "shop.service.d/override.conf") -> tuple[str, str]:
    folder = f"{UNITS}/{file}".rpartition("/")[0]
    return (
        rf"mkdir {folder}; printf '{lines}\n' > {UNITS}/{file}; {RELOAD}; {then}",
        f"rm -rf {folder} /etc/shop.broken; {RELOAD}",
    )


def firewall(match: str) -> tuple[str, str]:
    chain = "add table inet wall; add chain inet wall in { type filter hook prerouting priority -200; }"
    return f"nft '{chain}; add rule inet wall in iif != lo {match} drop'", f"nft '{chain}; delete table inet wall'"


def taken(port: int) -> tuple[str, str]:
    program = f"import socket, signal; held = socket.create_server((str(), {port})); signal.pause()"
    return f"systemd-run --unit squatter /usr/bin/python3 -c '{program}'", "systemctl stop squatter"


def enabled(unit: str) -> tuple[str, str]:
    return f"systemctl enable {unit}", f"systemctl disable {unit}"


FULL = (FILL, f"rm -f {FILLER}")
NEARLY_FULL = (
    f"for n in $(seq 64); do [ $(df -m --output=avail {TOP} | tail -1) -lt 1900 ] || fallocate -l ${{n}}G {FILLER}; done",
    f"rm -f {FILLER}",
)
KILL = "systemctl kill -s KILL shop"
SCRIPT = "/opt/shop/shop.py"
LOOP = edited(r"[Service]\nRestart=always", f"touch /etc/shop.broken; {KILL}")
LOCAL_ONLY = (
    "sed -i s/0.0.0.0/127.0.0.1/ /etc/shop.env; systemctl try-restart shop",
    "echo HOST=0.0.0.0 > /etc/shop.env",
)
WATCHDOG = (
    "virsh qemu-monitor-command --hmp vm 'o /b 0x443 15'; until virsh domstate vm | grep paused; do sleep 0.1; done"
)
"""Arms the guest's watchdog with no time left."""
TILL = (
    rf"printf '[Unit]\nPartOf=mall.service\n[Service]\nType=forking\nExecStart=false\n' > {UNITS}/till.service; "
    f"{RELOAD}; systemctl start till || true"
)
PG_CONF = "/etc/postgresql/*/main/postgresql.conf"

TABLE = {
    workloads.UNIT: (
        Fault("script-gone", SPARE, NO_FAILOVER, "spare-unable", *gone(SCRIPT)),
        Fault("firewall", ACTIVE, OUTAGE, "service-unreachable", *firewall("tcp dport 8080")),
        Fault("script-gone-everywhere", BOTH, NO_FAILOVER, "path-missing", *gone(SCRIPT)),
        Fault("script-damaged", SPARE, NO_FAILOVER, "nodes-differ", *appended(SCRIPT, "(")),
        Fault("script-unreadable", SPARE, NO_FAILOVER, "spare-unable", f"chmod 600 {SCRIPT}", f"chmod 644 {SCRIPT}"),
        Fault("program-gone", SPARE, NO_FAILOVER, "spare-unable", *gone("/usr/local/bin/python3.0")),
        Fault("settings-gone", SPARE, NO_FAILOVER, "spare-unable", *gone("/etc/shop.env")),
        Fault("working-folder-gone", SPARE, NO_FAILOVER, "spare-unable", *gone("/srv/shop")),
        Fault("user-renamed", SPARE, NO_FAILOVER, "spare-unable", "usermod -l store shop", "usermod -l shop store"),
        Fault("unit-gone", SPARE, NO_FAILOVER, "spare-unable", *gone(f"{UNITS}/shop.service", RELOAD)),
        Fault("masked", SPARE, NO_FAILOVER, "spare-unable", *gone(f"{UNITS}/shop.service", "systemctl mask shop")),
        Fault(
            "requirement-missing", BOTH, NO_FAILOVER, "software-missing", *edited(r"[Unit]\nRequires=absent.service")
        ),
        Fault("port-taken", SPARE, NO_FAILOVER, "spare-unable", *taken(8080)),
        Fault("enabled-again", SPARE, RISK, "starts-itself", *enabled("shop")),
        Fault("stop-outlasts-timeout", BOTH, RISK, "timeout-short", *edited(r"[Service]\nTimeoutStopSec=900")),
        Fault(
            "drop-in-outranked",
            ACTIVE,
            RISK,
            "overridden",
            *edited(r"[Service]\nRestart=always", file="shop.service.d/zzzz.conf"),
        ),
        Fault("listens-locally", ACTIVE, OUTAGE, "service-unreachable", *LOCAL_ONLY),
        Fault("address-filtered", ACTIVE, OUTAGE, "service-unreachable", *firewall(f"ip daddr {IP}")),
        Fault("disk-nearly-full", SPARE, RISK, "disk-space", *NEARLY_FULL),
    ),
    workloads.CHECKED: (
        Fault("frozen", ACTIVE, CRASH, "operation-failed", "systemctl kill -s STOP shop"),
        Fault("crash-loop", ACTIVE, CRASH, "operation-failed", *LOOP),
    ),
    workloads.WRAPPER: (
        Fault("part-killed", ACTIVE, CRASH, "operation-failed", KILL),
        Fault("script-of-part-gone", SPARE, NO_FAILOVER, "spare-unable", *gone(SCRIPT)),
        Fault("part-enabled", SPARE, RISK, "starts-itself", *enabled("shop")),
        Fault(
            "part-stays",
            BOTH,
            RISK,
            "part-stays",
            f"sed -i s/^PartOf/#PartOf/ {UNITS}/shop.service; {RELOAD}",
            f"sed -i s/^#// {UNITS}/shop.service; {RELOAD}",
        ),
        Fault(
            "new-part-never-ran",
            BOTH,
            RISK,
            "part-down",
            *edited(r"[Unit]\nWants=till.service", TILL, "mall.service.d/till.conf"),
        ),
        Fault(
            "part-gone",
            SPARE,
            NO_FAILOVER,
            "nodes-differ",
            f"mv {UNITS}/shop.service /opt; {RELOAD}",
            f"mv /opt/shop.service {UNITS}; {RELOAD}; systemctl try-restart mall",
        ),
    ),
    workloads.COMPOSE: (Fault("container-killed", ACTIVE, CRASH, "operation-failed", KILL),),
    workloads.SOCKET: (Fault("socket-stopped", ACTIVE, CRASH, "operation-failed", "systemctl stop shop.socket"),),
    workloads.FOLDER: (
        Fault("disk-nearly-full", SPARE, RISK, "disk-space", *NEARLY_FULL),
        Fault("read-only", ACTIVE, OUTAGE, "read-only", "mount -o bind,ro /srv /srv"),
        Fault("rsync-gone", SPARE, RISK, "rsync", *gone("/usr/bin/rsync")),
        Fault("copies-filtered", BOTH, RISK, "replica-|spare-", *firewall("tcp dport 5470")),
        Fault("became-a-link", ACTIVE, RISK, "link", *gone("/srv/shop", "ln -s shop.gone /srv/shop")),
        Fault("disk-full", ACTIVE, OUTAGE, "disk-full", *FULL),
    ),
    workloads.POSTGRESQL: (
        Fault("firewall", ACTIVE, OUTAGE, "service-unreachable", *firewall(f"ip daddr {IP} tcp dport 5432")),
        Fault("replication-filtered", ACTIVE, RISK, "replica-", *firewall(f"ip daddr != {IP} tcp dport 5432")),
        Fault("disk-nearly-full", ACTIVE, RISK, "disk-space", *NEARLY_FULL),
        Fault("program-gone", SPARE, RISK, "backup", *gone("$(echo /usr/lib/postgresql/*/bin)/pg_basebackup")),
        Fault("settings-damaged", SPARE, RISK, "bad-setting", *appended(PG_CONF, "shared_bufers = 1GB")),
    ),
    workloads.MARIADB: (
        Fault("firewall", ACTIVE, OUTAGE, "service-unreachable", *firewall(f"ip daddr {IP} tcp dport 3306")),
        Fault("disk-nearly-full", ACTIVE, RISK, "disk-space", *NEARLY_FULL),
        Fault("program-gone", SPARE, RISK, "backup", *gone("/usr/bin/mariadb-backup")),
        Fault("enabled-again", SPARE, RISK, "starts-itself", *enabled("mariadb")),
    ),
    workloads.REDIS: (
        Fault("firewall", ACTIVE, OUTAGE, "service-unreachable", *firewall(f"ip daddr {IP} tcp dport 6379")),
        Fault("enabled-again", SPARE, RISK, "starts-itself", *enabled("redis-server")),
        Fault("disk-nearly-full", ACTIVE, RISK, "disk-space", *NEARLY_FULL),
    ),
    workloads.CONTAINER: (
        Fault(
            "image-pruned",
            SPARE,
            NO_FAILOVER,
            "spare-unable",
            "podman rmi -af",
            "podman load -i $VIGIL_LAB_SHARED/shop.tar",
        ),
        Fault("volume-gone", SPARE, NO_FAILOVER, "spare-unable", *gone("/srv/shop")),
        Fault("port-taken", SPARE, NO_FAILOVER, "spare-unable", *taken(8080)),
        Fault("paused", ACTIVE, OUTAGE, "paused", "podman pause shop"),
        Fault("firewall", ACTIVE, OUTAGE, "service-unreachable", *firewall("tcp dport 8080")),
    ),
    workloads.MACHINE: (
        Fault("medium-gone", SPARE, NO_FAILOVER, "spare-unable", *gone("/srv/tools.iso")),
        Fault("emulator-gone", SPARE, NO_FAILOVER, "spare-unable", *gone("/usr/bin/qemu-system-x86_64")),
        Fault(
            "libvirt-masked",
            SPARE,
            NO_FAILOVER,
            "libvirt",
            f"systemctl mask --now {LIBVIRTD}",
            f"systemctl unmask {LIBVIRTD}; systemctl start {LIBVIRTD}",
        ),
        Fault("paused-by-watchdog", ACTIVE, CRASH, "paused", WATCHDOG),
    ),
    workloads.DOMAIN: (
        Fault("paused-by-watchdog", ACTIVE, OUTAGE, "paused", WATCHDOG),
        Fault("xml-gone", SPARE, NO_FAILOVER, "spare-unable", *gone("/srv/vm.xml")),
    ),
    workloads.FENCING: (
        Fault("switch-unreachable", SPARE, NO_FAILOVER, "fenc", *firewall("tcp sport 6230")),
        Fault("agent-gone", SPARE, NO_FAILOVER, "fenc", *gone("/usr/sbin/fence_rack")),
        Fault(
            "outlets-rewired",
            BOTH,
            NO_FAILOVER,
            "fence-device-wrong.*cannot fence <active>",
            "touch /etc/rewired",
            "rm /etc/rewired",
            needs_confirmation=True,
        ),
    ),
}
