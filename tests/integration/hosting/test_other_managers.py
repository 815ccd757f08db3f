"""Another manager of a node removes an address, deletes packet rules, upgrades a package or restarts a container."""

import json

import pytest
from hosting.hosts import NEEDS, make_hosts
from ordinary_servers import build_package

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.timeout(600),
    pytest.mark.needs(*NEEDS, "dpkg-deb", "nft", "iptables-save", "ocf:heartbeat:IPaddr2"),
]
UNITS = "/etc/systemd/system"
SERVER = "/usr/bin/python3 -m http.server -d /srv"
PROJECT = "--label com.docker.compose.project=mall --label com.docker.compose.service={0} --name mall-{0}"
# It stands in for Compose: `up` starts the project's containers, and `stop` forgets the worker.
COMPOSE = """#!/bin/sh
case $1 in up) podman start mall-web mall-worker ;; stop) podman stop mall-web ;; esac
"""


@pytest.fixture(scope="module")
def hosts():
    with make_hosts() as made:
        made.sh("n1", "crm configure property spare-check-interval=15s")
        made.image("n1", "localhost/mall:1")
        made.sh("n1", "podman save -q -o $VIGIL_LAB_SHARED/mall.tar localhost/mall:1")
        made.sh("n2", "podman load -q -i $VIGIL_LAB_SHARED/mall.tar")
        yield made


def ip(hosts, number):
    return f"{hosts.lab.service_address.rpartition('.')[0]}.{number}"


def unit(hosts, name, *lines):
    text = "\n".join(("[Service]", *lines))
    hosts.everywhere(f"cat > {UNITS}/{name}.service <<'END'\n{text}\nEND\nsystemctl daemon-reload")


def findings(hosts, code, word=""):
    found = json.loads(hosts.sh("n1", "crm status --json", None))["findings"]
    return [each for each in found if each["code"] == code and word in json.dumps(each)]


def failures(hosts, name):
    return hosts.sh("n1", f"cibadmin -Q | grep -o 'fail-count-{name}[^\"]*' || true")


def page(hosts, node, url):
    return hosts.sh(node, f"curl -sf --noproxy '*' -m 2 {url}", None)


def has(hosts, node, address):
    return bool(hosts.sh(node, f"ip -o address show to {address}"))


def running(hosts, node):
    return sorted(hosts.sh(node, "podman ps --filter name=mall- --format '{{.Names}}'").split())


@pytest.mark.parametrize(
    ("name", "number", "agent"),
    [
        ("own", 160, "ocf:vigil:IPaddr params ip={ip}"),
        ("theirs", 161, "ocf:heartbeat:IPaddr2 params ip={ip} cidr_netmask=24"),
        ("list", 162, 'ocf:vigil:Addresses params nic=eth0 addresses="10.99.0.1/32 {ip}/24"'),
    ],
)
def test_a_removed_address_returns_in_place_but_not_where_the_cluster_leaves_it_alone(hosts, name, number, agent):
    address = ip(hosts, number)
    hosts.configure(f"primitive {name} {agent.format(ip=address)} op monitor interval=1h timeout=60s\n")
    hosts.wait_idle("n1")
    home = hosts.place(name)
    repairs = f"crm events --kind upkeep --about {name} | grep -c 'has put back'"
    for count in "123":  # A removal during a repair would belong to that repair.
        hosts.sh(home, f"ip address flush to {address}")
        hosts.wait(lambda count=count: hosts.sh(home, repairs + " || true").endswith(count), "it is not put back")
        assert has(hosts, home, address)
    hosts.wait(lambda: findings(hosts, "condition-unmet", f"{name} on {home}: another program"), "no finding")
    assert not failures(hosts, name)

    hosts.sh("n1", f"crm --wait resource unmanage {name}")
    hosts.sh(home, f"ip address flush to {address}")
    hosts.wait(lambda: failures(hosts, name), "the monitor has not failed")
    assert not has(hosts, home, address)
    hosts.sh("n1", f"crm --wait resource manage {name}; crm --wait resource stop {name}; crm configure delete {name}")
    assert not has(hosts, home, address)


def test_an_address_that_is_moved_by_hand_does_not_stay_on_both_nodes(hosts):
    address = ip(hosts, 166)
    hosts.sh("n1", "crm configure property spare-check-interval=1h spare-check-action=recover")
    hosts.configure(f"primitive moved ocf:vigil:IPaddr params ip={address} op monitor interval=1h timeout=60s\n")
    hosts.wait_idle("n1")
    home = hosts.place("moved")
    hosts.sh(home, f"ip address flush to {address}")
    hosts.wait(lambda: has(hosts, home, address), "the address does not return")
    hosts.sh(hosts.other(home), f"ip address add {address}/24 dev eth0")
    hosts.wait(lambda: "at the same time" in hosts.sh("n1", "crm events --about moved"), "nobody notices the copy")
    hosts.wait_idle("n1")
    assert sorted(has(hosts, each, address) for each in ("n1", "n2")) == [False, True]
    hosts.sh("n1", "crm --wait resource stop moved; crm configure delete moved")
    hosts.sh("n1", "crm configure property spare-check-interval=15s")


def test_a_spare_with_a_closed_port_is_told_at_the_set_up_and_in_the_rounds(hosts):
    unit(hosts, "kiosk", f"ExecStart={SERVER} 8181")
    wall = "nft 'add table inet wall; add chain inet wall in {{ type filter hook input priority 5; }}; add rule inet wall in iif != lo {}'"
    hosts.sh("n2", wall.format("tcp dport 8181 drop"))
    hosts.sh("n1", "systemctl start kiosk")
    hosts.wait(lambda: page(hosts, "n1", "localhost:8181"), "no page")
    said = hosts.sh("n1", f"crm protect kiosk --ip {ip(hosts, 163)}")
    assert "The firewall of n2 drops TCP port 8181" in said and "ufw allow 8181/tcp" in said
    hosts.wait(lambda: findings(hosts, "spare-unable", "n2 cannot take over kiosk-ip"), "no finding")

    # Now both nodes open the port only for the service's address.
    hosts.sh("n2", "nft delete table inet wall")
    hosts.everywhere(wall.format(f"ip daddr != {ip(hosts, 163)} tcp dport 8181 reject"))
    hosts.wait(lambda: not findings(hosts, "spare-unable", "8181"), "the finding stays")
    assert "The firewall" not in hosts.sh("n1", "crm protect kiosk")
    hosts.everywhere("nft delete table inet wall")
    hosts.sh("n1", "crm --wait resource stop kiosk")


def test_a_package_that_stops_its_unit_is_awaited_and_one_that_does_not_is_reported(hosts):
    first, second, third = (build_package(hosts.shared, "teller", each, stops=each == 2) for each in (1, 2, 3))
    hosts.everywhere(f"rm -f /usr/sbin/policy-rc.d /run/go; dpkg -i {first}; systemctl daemon-reload")
    hosts.sh("n1", "systemctl start teller")
    url = f"http://{ip(hosts, 164)}:8182/"
    hosts.wait(lambda: page(hosts, "n1", "localhost:8182"), "no page")
    hosts.sh("n1", f"crm protect teller --ip {ip(hosts, 164)} --check http://localhost:8182/")

    hosts.sh("n1", f"systemd-run --unit=upgrade dpkg -i {second}")
    hosts.wait(lambda: findings(hosts, "condition-unmet", "the package teller is being installed"), "no finding")
    hosts.wait(lambda: findings(hosts, "service-down", "the package teller is being installed"), "no outage")
    assert '"Waiting"' in hosts.sh("n2", "crm status --json", None)
    assert hosts.sh("n1", "systemctl is-active teller", None) == "inactive"
    hosts.sh("n1", "touch /run/go")
    hosts.wait(lambda: page(hosts, "n2", url) == "2", "the new version does not serve")
    hosts.wait(lambda: not findings(hosts, "condition-unmet", "teller is being"), "the finding stays")
    assert not findings(hosts, "service-down", "teller")
    assert "the package teller is being installed" in hosts.sh("n2", "crm availability teller")

    hosts.sh("n1", f"dpkg -i {third}")
    hosts.wait(lambda: findings(hosts, "program-replaced", "systemctl restart teller.service"), "no finding")
    hosts.sh("n1", "systemctl restart teller")
    hosts.wait(lambda: not findings(hosts, "program-replaced", "teller"), "the finding stays")
    assert not failures(hosts, "teller")

    hosts.sh("n1", "systemctl kill -s KILL teller")  # dpkg has only just worked, but not on this package.
    hosts.wait(lambda: failures(hosts, "teller"), "the crash is no failure")
    hosts.sh("n1", "crm --wait resource cleanup teller")

    hosts.wait(lambda: page(hosts, "n2", url), "no page")
    home = next(each for each in ("n1", "n2") if hosts.sh(each, "systemctl is-active teller", None) == "active")
    script = "/var/lib/dpkg/info/teller.postinst"
    hosts.sh(home, f"dpkg --unpack {third}; printf '#!/bin/sh\\nsystemctl stop teller; sleep 2; exit 1\\n' > {script}")
    hosts.sh(home, f"chmod +x {script}; ! dpkg --configure teller")
    hosts.wait(lambda: page(hosts, "n2", url), "the unit stays down after the failed upgrade")
    assert not failures(hosts, "teller")
    holder = "import fcntl, signal; fcntl.lockf(file := open('/var/lib/dpkg/lock-frontend', 'w'), fcntl.LOCK_EX); signal.pause()"
    hosts.sh(home, f'systemd-run --unit=apt python3 -c "{holder}"')
    hosts.wait(lambda: "lock-frontend" in hosts.sh(home, "ls -l /proc/$(systemctl show -P MainPID apt)/fd"), "no lock")
    hosts.sh(home, "systemctl kill -s KILL teller")
    hosts.wait(lambda: failures(hosts, "teller"), "the lock and the half-configured package excuse the crash")
    hosts.sh(home, f"systemctl stop apt; rm {script}; dpkg --configure teller")
    hosts.sh("n1", "crm --wait resource stop teller")


def test_the_containers_of_a_project_are_watched_and_never_run_twice(hosts):
    hosts.everywhere(f"mkdir -p /srv/Mall/uploads; cat > /usr/local/bin/podman-compose <<'END'\n{COMPOSE}END\n")
    create = "podman create --replace -t {} localhost/mall:1"
    hosts.everywhere(
        f"chmod +x /usr/local/bin/podman-compose; {create.format(PROJECT.format('worker') + ' --restart=always')}; "
        + create.format(PROJECT.format("web") + " -p 8183:80 -v /srv/Mall/uploads:/data")
    )
    compose = "/usr/local/bin/podman-compose"
    lines = ("Type=oneshot", "RemainAfterExit=yes", "KillMode=none", "WorkingDirectory=/srv/Mall")
    unit(hosts, "mall", *lines, f"ExecStart={compose} up -d", f"ExecStop={compose} stop")
    hosts.sh("n1", "systemctl start mall; echo 1 > /srv/Mall/uploads/order")
    protect, url = f"crm protect mall --ip {ip(hosts, 165)}", f"http://{ip(hosts, 165)}:8183/"
    hosts.sh("n1", "systemctl disable podman-restart")
    said = hosts.sh("n1", f"{protect} 2>&1")
    assert "mall.service is watched through mall-web, mall-worker" in said and "--folder /srv/Mall/uploads" in said

    hosts.sh("n1", "podman kill mall-web")
    hosts.wait(lambda: running(hosts, "n1") == ["mall-web", "mall-worker"], "the container does not return")
    hosts.wait(lambda: page(hosts, "n2", url), "no page")
    for removal in ("iptables -t nat -F PREROUTING", "nft flush ruleset"):
        hosts.sh("n1", removal)
        hosts.wait(lambda: page(hosts, "n2", url), "the rules do not return")
    assert not failures(hosts, "mall")

    hosts.sh("n1", "crm --force --wait resource move mall n2")
    assert (running(hosts, "n1"), running(hosts, "n2")) == ([], ["mall-web", "mall-worker"])
    hosts.sh("n1", "podman start mall-worker; crm --wait resource refresh mall")
    hosts.wait(lambda: not running(hosts, "n1"), "the second copy runs on")
    hosts.sh("n1", "crm --wait resource stop mall")
    assert not running(hosts, "n2")


def test_a_script_with_a_job_a_shared_proxy_and_a_container_that_it_does_not_name(hosts):
    script = """#!/bin/sh
podman run -d --replace -t --name fair-web localhost/mall:1
podman run -d --replace --rm -v /run/gate:/gate --name fair-warm --entrypoint busybox localhost/mall:1 cat /gate
podman run -d --replace --name fair-worker --entrypoint busybox localhost/mall:1 false
podman start $(echo fair-extra)
podman restart -t 0 proxy
"""
    hosts.everywhere(
        f"cat > /usr/local/bin/fair <<'END'\n{script}END\nchmod +x /usr/local/bin/fair; mkfifo /run/gate; "
        "podman run -d -t --name proxy localhost/mall:1; systemctl enable podman-restart; "
        "podman create -t --name fair-extra --restart=always localhost/mall:1"
    )
    lines = ("Type=oneshot", "RemainAfterExit=yes", "KillMode=none", "ExecStart=/usr/local/bin/fair")
    unit(hosts, "fair", *lines, "ExecStop=/usr/bin/podman stop -t 0 fair-web")
    hosts.sh("n1", "systemctl start fair")
    said = hosts.sh("n1", f"crm --force protect fair --ip {ip(hosts, 167)}")
    assert "watched through fair-warm, fair-web, fair-worker." in said and "fair-extra" in said
    hosts.wait(lambda: findings(hosts, "condition-unmet", "fair-worker has ended with exit code 1"), "no finding")
    hosts.wait(lambda: "fair-extra starts at boot" in hosts.sh("n1", "crm status --json", None), "no finding")

    hosts.sh("n1", "echo > /run/gate; podman rm fair-worker")
    hosts.wait(lambda: not findings(hosts, "condition-unmet", "fair-worker"), "the finding stays")
    hosts.wait(lambda: "fair-warm has done its job" in hosts.sh("n1", "crm events --kind upkeep"), "no event")
    assert not failures(hosts, "fair")
    hosts.sh("n1", "crm --wait resource stop fair")
    assert all(hosts.sh(node, "podman ps -q -f name=proxy") for node in ("n1", "n2"))
    hosts.everywhere("systemctl disable podman-restart; podman rm -f -t 0 proxy fair-extra")


def test_podman_starts_only_the_other_containers_at_boot(hosts):
    create = "podman create -t --restart=always --name {} localhost/mall:1"
    hosts.everywhere(f"{create.format('kiosk')}; {create.format('other')}")
    lines = ("Type=oneshot", "RemainAfterExit=yes", "KillMode=none", "ExecStart=/usr/bin/podman start kiosk")
    unit(hosts, "kiosk", *lines, "ExecStop=/usr/bin/podman stop -t 0 kiosk")
    hosts.configure("primitive kiosk systemd:kiosk\nlocation kiosk-home kiosk 100: n2")
    hosts.wait_idle("n1")
    hosts.sh("n1", "crm -F -w resource move kiosk n1 forever")

    def has_guard():
        return "guard" in hosts.sh("n2", "systemctl show -P DropInPaths podman-restart")

    is_old = "--restart" not in hosts.sh("n2", "podman update --help")
    hosts.wait(lambda: has_guard() == is_old, "the guard does not fit this podman")
    hosts.sh("n2", "systemctl restart podman-restart")
    assert hosts.sh("n2", "podman ps --format {{.Names}} -f name=kiosk -f name=other") == "other"

    hosts.sh("n1", "crm -w resource stop kiosk && crm -F -w configure delete kiosk")
    hosts.everywhere("podman rm -f -t 0 kiosk other")


def test_a_container_takes_a_check(hosts):
    url = f"http://{ip(hosts, 166)}:8184/"
    protect = f"crm protect --container booth --image localhost/mall:1 --ip {ip(hosts, 166)} --publish 8184:80"
    assert f"gets an answer from {url}" in hosts.sh("n1", f"{protect} --check {url}")
    assert "unchanged" in hosts.sh("n1", protect)
    assert "fails the check" in hosts.sh("n1", f"{protect} --check {url}absent", 1)
    home = hosts.place("booth-container")
    before = hosts.sh(home, "podman inspect -f '{{.Id}}' booth; podman exec booth busybox rm /www/index.html")
    hosts.wait(lambda: hosts.sh(home, "podman ps -q --no-trunc -f name=booth") not in ("", before), "no restart")
    hosts.wait_idle("n1")
    hosts.sh("n1", "crm --force unprotect booth")
    assert "booth" not in hosts.sh("n1", "crm configure show")
