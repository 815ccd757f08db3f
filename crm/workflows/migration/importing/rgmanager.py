"""Translates the services of rgmanager to groups, with location constraints for their failover domains.

A service is a tree: a resource starts before the resources within it. Resources on the same level start by type
(rgmanager's own order), and then in the order of the file. The import writes a group in this order. A failover domain
becomes location constraints, and its `nofailback` becomes a stickiness.
"""

import posixpath
from collections.abc import Callable, Iterator, MutableMapping, Sequence
from typing import Final

from crm.workflows.migration.importing.elements import Element
from crm.workflows.migration.importing.result import (
    Names,
    Place,
    address_agent,
    is_address,
    link_monitor,
    pairs,
    primitive,
)

START_ORDER: Final = {
    "lvm": 1,
    "fs": 2,
    "clusterfs": 3,
    "netfs": 4,
    "nfsexport": 5,
    "nfsclient": 6,
    "ip": 7,
    "smb": 8,
    "samba": 8,
    "script": 9,
}
_FILESYSTEM: Final = (
    "ocf:heartbeat:Filesystem",
    {"device": "device", "mountpoint": "directory", "fstype": "fstype", "options": "options"},
)
_SAP: Final = (
    "AUTOMATIC_RECOVER DIR_EXECUTABLE PRE_START_USEREXIT POST_START_USEREXIT PRE_STOP_USEREXIT POST_STOP_USEREXIT"
)
_ORACLE: Final = {"home": "home", "user": "user"}
AGENTS: Final[dict[str, tuple[str, dict[str, str]]]] = {
    "fs": _FILESYSTEM,
    "clusterfs": _FILESYSTEM,
    "netfs": ("ocf:heartbeat:Filesystem", {"mountpoint": "directory", "fstype": "fstype", "options": "options"}),
    "bind-mount": ("ocf:heartbeat:Filesystem", {"source": "device", "mountpoint": "directory"}),
    "lvm": ("ocf:heartbeat:LVM-activate", {"vg_name": "vgname", "lv_name": "lvname"}),
    "apache": ("ocf:heartbeat:apache", {"config_file": "configfile", "httpd": "httpd"}),
    "mysql": ("ocf:heartbeat:mysql", {"config_file": "config"}),
    "postgres-8": ("ocf:heartbeat:pgsql", {"config_file": "config", "postmaster_user": "pgdba"}),
    "tomcat-5": ("ocf:heartbeat:tomcat", {}),
    "tomcat-6": ("ocf:heartbeat:tomcat", {}),
    "named": ("ocf:heartbeat:named", {}),
    "openldap": ("ocf:heartbeat:slapd", {}),
    "samba": ("systemd:smb", {}),
    "smb": ("systemd:smb", {}),
    "nfsserver": ("ocf:heartbeat:nfsserver", {"nfspath": "nfs_shared_infodir"}),
    "vm": ("ocf:heartbeat:VirtualDomain", {"xmlfile": "config", "hypervisor_uri": "hypervisor"}),
    "oracledb": ("ocf:heartbeat:oracle", {"name": "sid", **_ORACLE}),
    "orainstance": ("ocf:heartbeat:oracle", {"name": "sid", **_ORACLE}),
    "oralistener": ("ocf:heartbeat:oralsnr", {"name": "listener", "tns_admin": "tns_admin", **_ORACLE}),
    "SAPInstance": (
        "ocf:heartbeat:SAPInstance",
        {key: key for key in f"{_SAP} InstanceName DIR_PROFILE START_PROFILE START_WAITTIME".split()},
    ),
    "SAPDatabase": (
        "ocf:heartbeat:SAPDatabase",
        {key: key for key in f"{_SAP} SID DBTYPE DBJ2EE_ONLY DB_JARS DIR_BOOTSTRAP DIR_SECSTORE JAVA_HOME".split()}
        | {key: key for key in ("NETSERVICENAME", "STRICT_MONITORING")},
    ),
    "drbd": ("heartbeat:drbddisk", {"resource": "1"}),
    "nfsclient": ("ocf:heartbeat:exportfs", {"target": "clientspec", "options": "options", "path": "directory"}),
}
"""Agent for each type of rgmanager's resources, with the names of its parameters."""
ACTIONS: Final = {"status": "monitor", "monitor": "monitor", "start": "start", "stop": "stop"}
PREFERENCE: Final = 100
STAYS: Final = 1000
STAYS_IN_PLACE: Final = 1
"""Stickiness that keeps a running service in place, except when a better node of an ordered domain is available."""
LINK_DOWN: Final = -100_000
PRIMARY: Final = {"ip": "address", "SAPInstance": "InstanceName", "SAPDatabase": "SID"}
"""Attributes by which `ref` finds a resource. The others have a `name`."""
SHARED: Final = frozenset(("gfs", "gfs2", "ocfs2"))


class Services:
    """Translates `<rm>` to statements of the configure language."""

    def __init__(
        self,
        manager: Element,
        nodes: Sequence[str],
        names: Names,
        note: Callable[[Place, str], None],
        places: MutableMapping[str, Place],
    ) -> None:
        self.manager = manager
        self.nodes = nodes
        self.names = names
        self.note = note
        self.places = places
        self.exports = 0
        self.watched: dict[str, str] = {}  # node attribute that shows whether an interface has a link, by interface
        self.domains = {each.values.get("name", ""): each for each in manager.below("failoverdomains")}
        self.shared = {(each.tag, _title(each)): each for each in manager.below("resources")}
        self.referred: list[tuple[Element, Element]] = []  # elements with a `ref`, and what was made of them

    def statements(self) -> list[str]:
        """Return the statements of all services."""
        found = [statement for service in self.manager.all("service") for statement in self._service(service)]
        found += [statement for machine in self.manager.all("vm") for statement in self._service(machine, alone=True)]
        for element in self.shared.values():
            if "" not in element.used:
                self.note(element.place, f"{element.title}: no service refers to it, left out")
                element.used |= set(element.values)
        for element, whole in self.referred:
            element.used |= set(element.values) & whole.used
        return found

    def _service(self, service: Element, *, alone: bool = False) -> Iterator[str]:
        title = service.get("name") or service.get("ref") or "service"
        whole = "" if alone else self.names.new(title)
        self.places[whole] = service.place
        members: list[str] = []
        interfaces: list[str] = []
        statement = ""
        for element in [service] if alone else self._in_order(service):
            if element.tag in ("nfsexport", "action"):
                element.used |= {"name", "ref", "interval", "timeout"}
                if element.outer is service and element.tag == "action":
                    self.note(
                        element.place,
                        f"{element.title} of {service.title}: left out, because an action belongs in a resource; "
                        f"set the time on its operation",
                    )
                if element.tag == "nfsexport":
                    self._source(element).used |= {"", "name"}
                # an export only contains its clients, and each client becomes an export; an action belongs to the
                # resource around it
                continue
            member, statement = self._resource(element)
            members.append(member)
            self.places[member] = element.place
            interfaces += self._watched_interface(element)
            if not alone:
                yield statement
        if not members:
            self.note(service.place, f"the service {title} has no resources")
            return
        meta = self._meta(service)
        if alone:
            whole = members[0]
            if service.get("migrate", "live") == "live":
                meta["allow-migrate"] = "true"
            yield f"{statement} \\\n    meta {pairs(meta)}" if meta else statement
        else:
            yield f"group {whole} {' '.join(members)}" + (f" \\\n    meta {pairs(meta)}" if meta else "")
        yield from self._domain(whole, service)
        for interface in interfaces:
            yield from self._link(whole, interface, service.place)

    def _meta(self, service: Element) -> dict[str, str]:
        meta: dict[str, str] = {}
        if not service.is_true("autostart", "1"):
            meta["target-role"] = "Stopped"
        domain = self.domains.get(service.get("domain"))
        if domain is not None and domain.is_true("nofailback"):
            meta["resource-stickiness"] = str(STAYS)
        elif domain is None or not domain.is_true("ordered"):
            meta["resource-stickiness"] = str(STAYS_IN_PLACE)
        restarts, expires = service.get("max_restarts"), service.get("restart_expire_time")
        match service.get("recovery", "restart"):
            case "relocate":
                meta["migration-threshold"] = "1"
            case "restart" if restarts.isdecimal() and int(restarts):
                # The failure after the last permitted restart moves the service. Each one counts for the same time.
                meta["migration-threshold"] = str(int(restarts) + 1)
                if expires not in ("", "0"):
                    meta |= {"failure-timeout": f"{expires}s", "failure-expiry": "each"}
            case "disable":
                self.note(
                    service.place,
                    f"recovery=disable of {service.values.get('name')}: "
                    f"set on-fail=stop on the monitors of its resources",
                )
        return meta

    def _domain(self, whole: str, service: Element) -> Iterator[str]:
        title = service.get("domain")
        domain = self.domains.get(title)
        if domain is None:
            if title:
                self.note(service.place, f"there is no failover domain {title!r}")
            return
        domain.get("name")
        inside = {node.get("name"): node.number("priority", 1) for node in domain.all("failoverdomainnode")}
        for node, priority in inside.items():
            # In rgmanager, 1 is the best priority and 100 the worst. Without `ordered`, all nodes of the domain are
            # equal, and better than the others.
            score = PREFERENCE * 10 - priority if domain.is_true("ordered") else PREFERENCE
            name = self.names.new(f"{whole}-on-{node}")
            self.places[name] = domain.place
            yield f"location {name} {whole} {score}: {node}"
        for node in self.nodes if domain.is_true("restricted") else ():
            if node not in inside:
                yield f"location {self.names.new(f'{whole}-never-on-{node}')} {whole} -inf: {node}"

    # --- links --------------------------------------------------------------------------------------------------------

    def _watched_interface(self, element: Element) -> list[str]:
        """Return the interface whose link an address needs (`monitor_link`), if the file names it."""
        if element.tag != "ip":
            return []
        source = self._source(element)
        wanted, interface = source.is_true("monitor_link"), source.get("prefer_interface")
        if wanted and not interface:
            self.note(
                source.place,
                f"monitor_link of {source.title}: IPaddr2 does not look at the link; "
                f"add a clone of ocf:heartbeat:ethmonitor for its interface, and a location rule",
            )
        return [interface] if wanted and interface else []

    def _link(self, whole: str, interface: str, place: Place) -> Iterator[str]:
        """Yield the rule that moves a service when its interface has no link, and the resource that updates the node
        attribute.
        """
        if interface not in self.watched:
            name = self.names.new(f"link-{interface}")
            self.watched[interface] = name
            self.places[name] = place
            yield link_monitor(name, interface, 10)
            yield f"clone {name}-everywhere {name}"
        attribute = self.watched[interface]
        yield f"location {self.names.new(f'{whole}-{attribute}')} {whole} rule {LINK_DOWN}: {attribute} eq 0"

    # --- resources ----------------------------------------------------------------------------------------------------

    def _source(self, element: Element) -> Element:
        """Return the element itself, or the element in <resources> that it refers to, with its own attributes added."""
        reference = element.values.get("ref")
        element.used |= {"ref", ""}
        if reference is None:
            return element
        shared = self._shared(element.tag, reference)
        assert shared is not None, "_in_order leaves out references that lead to nothing"
        shared.used.add("")
        own = {
            name: value
            for name, value in element.values.items()
            if name not in ("ref", "name", "domain", "recovery", "autostart")
        }
        whole = Element(element.tag, shared.values | own, shared.place, shared.inside, element.outer, shared.used)
        self.referred.append((element, whole))
        return whole

    def _shared(self, tag: str, reference: str) -> Element | None:
        """Return the element of <resources> that a `ref` means. An address may have a prefix there."""
        return self.shared.get((tag, reference)) or next(
            (each for (kind, name), each in self.shared.items() if kind == tag and name.partition("/")[0] == reference),
            None,
        )

    def _in_order(self, parent: Element) -> Iterator[Element]:
        """Yield the resources of a service in the order of their start, each after the resource that contains it."""
        for element in sorted(parent.inside, key=lambda each: START_ORDER.get(each.tag, 99)):
            reference = element.values.get("ref")
            if reference is not None and self._shared(element.tag, reference) is None:
                self.note(
                    element.place,
                    f'<{element.tag} ref="{reference}">: leads to nothing in <resources>; left out with all inside, '
                    f"as by rgmanager",
                )
                element.used |= set(element.values)
                continue
            yield element
            yield from self._in_order(element)

    def _exported(self, client: Element) -> str:
        """Return the folder for an NFS client: the mount point of the file system around it."""
        outer = client.outer
        while outer is not None:
            if outer.tag in ("fs", "clusterfs"):
                return self._source(outer).get("mountpoint")
            outer = outer.outer
        return ""

    def _operations(self, element: Element, source: Element, usual: str) -> tuple[str, ...]:
        """Return the operations. An <action> changes interval and timeout; its `depth` has no counterpart."""
        found = {"monitor": usual}
        for action in (*source.all("action"), *element.all("action")):
            name = ACTIONS.get(action.get("name"))
            if name is None:
                self.note(action.place, f"{action.title} of {source.title}: no operation of this name")
                continue
            words = dict(word.split("=") for word in found.get(name, name).split()[1:])
            for key in ("interval", "timeout"):
                if value := action.get(key):
                    words[key] = f"{value}s" if value.isdecimal() else value
            if name != "monitor":
                words.pop("interval", None)
            if words:
                found[name] = " ".join((name, *(f"{key}={value}" for key, value in words.items())))
        return tuple(found.values())

    def _resource(self, element: Element) -> tuple[str, str]:
        """Return the id and the statement of a resource."""
        source = self._source(element)
        tag = element.tag
        source.get("name")
        title = _title(source) or tag
        name = self.names.new(f"ip-{title.partition('/')[0]}" if tag == "ip" else title)
        usual = "monitor interval=10s timeout=20s" if tag == "ip" else "monitor interval=30s"
        operations = self._operations(element, source, usual)
        if tag == "ip":
            address, _, prefix = source.get("address").partition("/")
            values = {"ip": address, "cidr_netmask": prefix, "nic": source.get("prefer_interface")}
            if not is_address(address):
                self.note(
                    source.place,
                    f"{source.title}: {address!r} is no address; {name} cannot start before you correct it",
                )
            return name, primitive(name, address_agent(values), values, operations=operations)
        if tag == "script":
            return name, self._script(name, source, operations)
        if tag not in AGENTS:
            source.used |= set(source.values)
            self.note(
                element.place,
                f"{source.title}: no agent is known for it; "
                f"choose one (crm ra list ocf) in place of ocf:heartbeat:Dummy. "
                f"It had {', '.join(f'{key}={value}' for key, value in source.values.items()) or 'no parameters'}",
            )
            return name, primitive(name, "ocf:heartbeat:Dummy", {}, operations=operations)
        return name, primitive(name, AGENTS[tag][0], self._parameters(element, source, title), operations=operations)

    def _parameters(self, element: Element, source: Element, title: str) -> dict[str, str]:
        """Return the parameters of the agent that replaces a resource in `AGENTS`, and note what differs."""
        tag = element.tag
        if source.values.get("fstype", "gfs2" if tag == "clusterfs" else "") in SHARED:
            self.note(
                element.place,
                f"{source.title}: a file system that several nodes mount needs DLM, and DLM needs corosync: "
                f"let Vigil run on top of it (crm help guide/migration#keep-corosync)",
            )
        _, called = AGENTS[tag]
        parameters = {called[key]: source.get(key) for key in called if key in source.values}
        if AGENTS[tag][0] == _FILESYSTEM[0] and source.get("force_unmount"):
            parameters["force_unmount"] = str(source.is_true("force_unmount")).lower()
        if tag == "netfs":
            parameters = {"device": f"{source.get('host')}:{source.get('export')}", **parameters}
            parameters["fstype"] = parameters.get("fstype") or "nfs"
        if tag == "bind-mount":
            parameters |= {"fstype": "none", "options": "bind"}
        if tag == "lvm":
            parameters["vg_access_mode"] = "system_id"
        if tag == "vm":
            # `path` is a list of folders that may contain NAME.xml.
            folder = source.get("path").partition(":")[0] or "/etc/libvirt/qemu"
            parameters.setdefault("config", posixpath.join(folder, f"{title}.xml"))
            if source.get("use_virsh", "1") == "0":
                self.note(
                    element.place,
                    f'use_virsh="0" of {source.title}: xm started it; '
                    f"VirtualDomain needs a description for libvirt (virsh domxml-from-native)",
                )
        if tag == "oracledb":
            self.note(
                element.place,
                f"{source.title}: also started the listener; add an ocf:heartbeat:oralsnr to the group",
            )
        if tag == "oralistener":
            parameters["sid"] = next(
                (_title(self._source(each)) for each in _around(element) if each.tag in ("orainstance", "oracledb")), ""
            )
        if tag == "drbd":
            self.note(element.place, f"{source.title}: better is ocf:linbit:drbd as a promotable clone")
        if tag == "apache" and source.get("server_root"):
            parameters["configfile"] = posixpath.join(
                source.get("server_root"), source.get("config_file", "conf/httpd.conf")
            )
        if tag == "nfsclient":
            parameters["directory"] = parameters.get("directory") or self._exported(element)
            self.exports += 1
            parameters["fsid"] = str(self.exports)
        return parameters

    def _script(self, name: str, source: Element, operations: tuple[str, ...]) -> str:
        path = source.get("file")
        folder, file = posixpath.split(path)
        if folder not in ("/etc/init.d", "/etc/rc.d/init.d"):
            self.note(
                source.place, f"{path}: only scripts of /etc/init.d can be used; put it there, or make a unit of it"
            )
        return primitive(name, f"lsb:{file}", {}, operations=operations)


def _title(element: Element) -> str:
    """Return the text by which `ref` finds a resource."""
    return element.values.get(PRIMARY.get(element.tag, "name")) or element.values.get("name", "")


def _around(element: Element) -> Iterator[Element]:
    """Yield the elements that contain an element, each followed by the elements directly inside it."""
    outer = element.outer
    while outer is not None:
        yield outer
        yield from outer.inside
        outer = outer.outer
