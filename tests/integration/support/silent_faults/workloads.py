"""Services as the manual sets them up, each with a client outside the cluster."""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from hosting import docker_hosts
from hosting.docker_hosts import DockerHosts
from hosting.hosts import Hosts

import fencing
from crm.shell.lab.layout import SUBNET

IP = f"{SUBNET}.100"
UNITS = "/etc/systemd/system"
PAGE = f"curl -fsS --noproxy '*' -m 3 http://{IP}:8080/index.html"
SHOP = f"""
useradd --system shop; install -d -o shop /srv/shop; mkdir /opt/shop; echo open > /srv/shop/index.html
echo HOST=0.0.0.0 > /etc/shop.env; ln -s /usr/bin/python3 /usr/local/bin/python3.0
cat > /opt/shop/shop.py <<'END'
import http.server, os, socket, socketserver, sys, tempfile, time
if os.path.exists("/etc/shop.broken"):
    time.sleep(1)
    sys.exit("cannot open the catalogue")
class Shop(http.server.SimpleHTTPRequestHandler):
    def __init__(self, *given):
        super().__init__(*given, directory="/srv/shop")
    def do_PUT(self):
        with tempfile.TemporaryFile(dir="/srv/shop") as file:  # A last upload would be kept aside after the cut.
            file.write(bytes(100_000))
        self.send_response(204)
        self.end_headers()
socketserver.TCPServer.allow_reuse_address = True
server = socketserver.TCPServer((os.environ["HOST"], 8080), Shop, "LISTEN_FDS" not in os.environ)
if "LISTEN_FDS" in os.environ:
    server.socket, server.timeout, server.handle_timeout = socket.socket(fileno=3), 0.5, sys.exit
while True:
    server.handle_request()
END
cat > {UNITS}/shop.service <<END
[Install]
WantedBy=multi-user.target
[Service]
User=shop
WorkingDirectory=/srv/shop
EnvironmentFile=/etc/shop.env
ExecStart=/usr/local/bin/python3.0 /opt/shop/shop.py
TimeoutSec=15
END
"""
_WRAPPER = rf"""
printf '[Unit]\nPartOf=mall.service\nBefore=mall.service\n' >> {UNITS}/shop.service
printf '[Unit]\nWants=shop.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n' > {UNITS}/mall.service
"""
_COMPOSE = rf"""
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=systemctl start shop\nExecStop=systemctl stop shop\n' \
    > {UNITS}/mall.service
"""
_SOCKET = rf"printf '[Socket]\nListenStream=8080\n' > {UNITS}/shop.socket"
_SWITCH = f"""
cat > /usr/sbin/fence_rack <<'END'
#!/bin/bash
# The lab's power switch. With /etc/rewired, its outlets are off and lead nowhere.
[ $# -gt 0 ] || input=$(cat)
[ ! -e /etc/rewired ] || case $input in *action=status*) exit 2;; *action=off*) exit 0;; esac
exec {Path(fencing.__file__).parent}/plugins/fence_vigil_lab "$@" <<<"$input"
END
chmod 755 /usr/sbin/fence_rack
"""
_COUNTS = 'before=$(cksum < vm.raw); for _ in $(seq 30); do sleep 0.1; [ "$(cksum < vm.raw)" = "$before" ] || exit 0; done; false'


@dataclass(frozen=True)
class Workload:
    """`client` is a shell line that succeeds if it is served. It runs in the lab's shared folder."""

    name: str
    set_up: Callable[[Hosts], None]
    client: str
    needs: tuple[str, ...] = ()
    has_address: bool = True
    has_docker: bool = False

    def active(self, hosts: Hosts) -> str:
        if not self.has_address:
            return hosts.place("vm")
        return next(node for node in hosts.lab.nodes if hosts.sh(node, f"ip -brief address show to {IP}"))


def _application(units: str, options: str = "", files: str = "") -> Callable[[Hosts], None]:
    def set_up(hosts: Hosts) -> None:
        hosts.everywhere(f"{SHOP}{files}\nsystemctl daemon-reload")
        hosts.sh("n1", f"systemctl start {units}; curl -s --noproxy '*' --retry 9 --retry-connrefused 127.0.0.1:8080")
        data = "" if "--folder" in options else "--leave /srv/shop"
        hosts.sh("n1", f"crm protect {units} --ip {IP} {options} {data}")

    return set_up


def _fenced(hosts: Hosts) -> None:
    _application("shop", files=_SWITCH)(hosts)
    where = f'ip={hosts.lab.power_address} ipport={hosts.lab.power_port()} pcmk_host_list="n1 n2"'
    hosts.sh("n1", f"crm -F configure primitive rack stonith:fence_rack params {where} op monitor interval=60s")
    hosts.sh("n1", "crm -w -F configure delete power")


def _postgresql(hosts: Hosts) -> None:
    hosts.sh("n1", f"crm script run postgresql ip={IP}")
    statements = "create user app password 'app'; create database app owner app;"
    hosts.sh(POSTGRESQL.active(hosts), f'su - postgres -c psql <<< "{statements}"')


def _mariadb(hosts: Hosts) -> None:
    # The nodes share /tmp, and a server that starts deletes the temporary tables there.
    hosts.everywhere(r"printf '[mysqld]\ntmpdir=/var/tmp\n' > /etc/mysql/conf.d/lab.cnf")
    hosts.sh("n1", f"crm script run mariadb ip={IP}")
    hosts.sh(MARIADB.active(hosts), "mariadb -e \"create database app; grant all on app.* to app identified by 'app'\"")


def _redis(hosts: Hosts) -> None:
    hosts.everywhere("echo 'requirepass of-the-lab' >> /etc/redis/redis.conf")
    hosts.sh("n1", f"crm script run redis ip={IP}")


def _container(hosts: Hosts) -> None:
    hosts.image("n1", "localhost/shop")
    hosts.sh("n1", "podman save -o $VIGIL_LAB_SHARED/shop.tar localhost/shop")
    hosts.everywhere("podman load -i $VIGIL_LAB_SHARED/shop.tar; mkdir /srv/shop")
    options = f"--image localhost/shop --ip {IP} --publish 8080:80 --volume /srv/shop:/data --accept state-left-behind"
    hosts.sh("n1", f"crm protect --container shop {options}")


def _project(hosts: Hosts) -> None:
    assert isinstance(hosts, DockerHosts)
    web = {"restart": "always", "command": "httpd -f -h /www", "ports": ["8080:80"], "volumes": ["./www:/www"]}
    hosts.write("shop", {"web": web})
    hosts.sh("n1", "mkdir /srv/shop/www; echo open > /srv/shop/www/index.html")
    hosts.compose("shop")
    hosts.sh("n1", f"crm --force protect --compose /srv/shop --ip {IP}")


def _machine(command: str) -> Callable[[Hosts], None]:
    def set_up(hosts: Hosts) -> None:
        xml = hosts.guest("vm").xml
        more = (
            "<disk type='file' device='cdrom'><source file='/srv/tools.iso'/><target dev='hdc'/><readonly/></disk>"
            "<watchdog model='ib700' action='pause'/></devices>"
        )
        xml.write_text(xml.read_text().replace("</devices>", more))
        hosts.everywhere(f"truncate -s 1M /srv/tools.iso; cp {xml} /srv/vm.xml")
        hosts.sh("n1", command)

    return set_up


_ROW = "create table if not exists t (n int); insert into t values (1)"
_LIBVIRT = ("virsh", "qemu-system-x86_64", "as")
UNIT = Workload("unit", _application("shop"), PAGE)
CHECKED = Workload("checked", _application("shop", "--check http://localhost:8080/index.html"), PAGE)
WRAPPER = Workload("wrapper", _application("mall", files=_WRAPPER), PAGE)
COMPOSE = Workload("compose", _application("mall", "--check http://localhost:8080/", _COMPOSE), PAGE)
SOCKET = Workload("socket", _application("shop.socket shop", files=_SOCKET), PAGE)
FENCING = Workload("fencing", _fenced, PAGE)
FOLDER = Workload(
    "folder", _application("shop", "--folder /srv/shop --source n1"), f"{PAGE} && {PAGE} -X PUT", ("rsync",)
)
POSTGRESQL = Workload("postgresql", _postgresql, f"psql postgres://app:app@{IP}/app -Xqc '{_ROW}'", ("pg_ctlcluster",))
MARIADB = Workload("mariadb", _mariadb, f"mariadb -h {IP} -uapp -papp app -e '{_ROW}'", ("mariadbd", "mariadb-backup"))
# The write of its client changes nothing. Otherwise the data would be kept aside after the cut.
REDIS = Workload(
    "redis", _redis, f"redis-cli -h {IP} -a of-the-lab del nothing | grep -x 0", ("redis-server", "ocf:heartbeat:redis")
)
CONTAINER = Workload("container", _container, PAGE, ("podman", "busybox"))
PROJECT = Workload("project", _project, PAGE, docker_hosts.NEEDS, has_docker=True)
MACHINE = Workload(
    "machine", _machine("virsh define /srv/vm.xml; virsh start vm; crm -F protect --vm vm"), _COUNTS, _LIBVIRT, False
)
DOMAIN = Workload(
    "virtualdomain",
    _machine("crm script run vm id=vm config=/srv/vm.xml"),
    _COUNTS,
    (*_LIBVIRT, "ocf:heartbeat:VirtualDomain"),
    False,
)
