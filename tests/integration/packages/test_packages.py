"""The package on machines with systemd, by the commands of docs/guide/two-servers.md and installation.md."""

import re
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from bare_server import is_installed, programs_beyond
from debian_package import built
from fence_endpoints import HERE, SYSTEM_PYTHON, Plugs, process
from systemd_lan import Router, Server, lan
from systemd_machine import SystemdMachine

pytestmark = [
    pytest.mark.integration,
    pytest.mark.needs(
        "systemd",
        "/sys/fs/cgroup/systemd",
        "ocf:heartbeat:IPaddr2",
        "nginx",
        "rsync",
        "fence_virsh",
        "sshd",
        "dpkg-deb",
    ),
]

ROOT = Path(__file__).resolve().parents[3]
PAGES = "\n".join((ROOT / "docs/guide" / name).read_text("utf-8") for name in ("two-servers.md", "installation.md"))
ADDRESSES = {"alpha": "10.0.0.1", "beta": "10.0.0.2"}
PLUGS = {"alpha": "10.0.0.11", "beta": "10.0.0.12"}
# Other stacks' commands on the same machine, which must be the same files afterwards.
FOREIGN = ("/usr/sbin/crm_mon", "/usr/sbin/cibadmin")
POWER = "vigil configure primitive power stonith:fence_dummy params status_file=/run/power pcmk_host_list='alpha beta'"
WEB = "vigil --wait configure primitive web ocf:vigil:Dummy op monitor interval=10s"


def written(step: int | str) -> list[str]:
    """Return the commands of a section, without comments."""
    title = step if isinstance(step, str) else rf"{step}\. "
    section = re.search(rf"^## {title}.*?(?=^## |\Z)", PAGES, re.MULTILINE | re.DOTALL)
    assert section, f"the pages have no section {title}"
    return [line.split("  #")[0].strip() for line in re.findall(r"^    (\S.*)$", section[0], re.MULTILINE)]


def told(step: int | str) -> list[str]:
    """Return the commands of a section for servers without a mirror.

    dpkg installs our package, and the fixture `network` provides what apt would add. `make test-dist` has the build.
    """
    typed = (re.sub(r"^apt-get install -y \./(\S+).*", r"dpkg -i \1", line) for line in written(step))
    return [line for line in typed if not line.startswith(("apt-get ", "make "))]


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return built(tmp_path_factory)


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory, package: Path) -> Iterator[tuple[dict[str, Server], Router]]:
    """Provide two servers behind one router, each with the package in root's home.

    They have only the programs that the page's `apt-get` brings. So a test fails if the page forgets a package.
    """
    installed = re.search(r"^    apt-get install -y \S+\.deb (.*)$", PAGES, re.MULTILINE)[1].split()
    installed.append("nginx-light")  # These servers have no source of packages, so both have the application already.
    for field in ("Depends", "Recommends"):
        wanted = subprocess.check_output(["dpkg-deb", "--field", package, field], text=True)
        # apt takes the first of several alternatives that the distribution has.
        for alternatives in wanted.split(","):
            names = re.findall(r"(?:^|\|)\s*([\w.+-]+)", alternatives)
            installed.append(next(filter(is_installed, names), names[0]))
    absent = programs_beyond(installed) - set(FOREIGN)
    with lan(tmp_path_factory.mktemp("servers"), ADDRESSES, lasting=True) as (found, router):
        for server in found.values():
            server.run("xargs", "-0", "rm", "-f", input="\0".join(absent))
            server.path(f"/root/{package.name}").write_bytes(package.read_bytes())
        yield found, router


def let_join(alpha: Server, beta: Server, options: str = "") -> subprocess.CompletedProcess[str]:
    """Type the invitation of step 2 on alpha, and on beta the command that it prints."""
    _, invite, join = told(2)
    waits = subprocess.Popen(alpha.command("sh", "-c", f"{invite} {options}"), stdout=subprocess.PIPE, text=True)
    assert waits.stdout is not None
    try:
        said = next(line.strip() for line in waits.stdout if "--token" in line)
        # A node that was a member before replaces its old files.
        assert re.fullmatch(join.replace("TOKEN", r"\S+") + "( --force)?", said), f"the page says {join!r}"
        joined = beta.run("sh", "-c", said, check=False)
        if joined.returncode == 0:
            assert waits.wait(timeout=60) == 0
    finally:
        # End the command from inside the machine. A signal to the entering process does not reach its children there.
        alpha.run("pkill", "-f", "cluster invite", check=False)
        waits.communicate()
    return joined


@pytest.fixture(scope="module")
def foreign(network: tuple[dict[str, Server], Router]) -> dict[str, bytes]:
    """Record the commands of other stacks on the first server, before the package is installed."""
    alpha = network[0]["alpha"]
    return {path: alpha.path(path).read_bytes() for path in FOREIGN if alpha.path(path).exists()}


@pytest.fixture(scope="module")
def servers(network: tuple[dict[str, Server], Router], foreign: dict[str, bytes]) -> dict[str, Server]:
    """Form a cluster of the two servers with the documented commands."""
    found = network[0]
    for server in found.values():
        server.type(*told(1))
    found["alpha"].type(told(2)[0])
    assert let_join(found["alpha"], found["beta"]).returncode == 0
    SystemdMachine.wait(lambda: found["alpha"].online() == set(ADDRESSES), "the servers have not found each other")
    return found


@pytest.fixture(scope="module")
def reached_by_ssh(servers: dict[str, Server]) -> None:
    """Let root on the first server log in to both servers."""
    alpha, beta = servers["alpha"], servers["beta"]
    alpha.type("mkdir -p -m 700 .ssh", "rm -f .ssh/id_ed25519", "ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519")
    alpha.write(
        "/root/.ssh/config",
        "Host *\n  StrictHostKeyChecking no\n  UserKnownHostsFile /dev/null\n  LogLevel ERROR\n",
        0o600,
    )
    for server in (alpha, beta):
        server.write("/root/.ssh/authorized_keys", alpha.path("/root/.ssh/id_ed25519.pub").read_text(), 0o600)
        server.type("mkdir -p /run/sshd", "ssh-keygen -A", "systemctl start ssh")


def test_the_documented_commands_lead_from_the_package_to_a_cluster(
    servers: dict[str, Server], foreign: dict[str, bytes]
) -> None:
    alpha = servers["alpha"]
    assert "alpha" in alpha.type("vigil cluster wait", "vigil status")
    assert "good  quorum" in alpha.run("vigil", "cluster", "health", check=False).stdout
    assert {path: alpha.path(path).read_bytes() for path in foreign} == foreign


@pytest.mark.needs("commit:HEAD")
def test_the_package_has_every_file_that_belongs_to_the_code(servers: dict[str, Server]) -> None:
    (installed,) = servers["alpha"].path("/usr/lib/vigil/lib").glob("python3*/site-packages")
    # The simulator is for developers.
    tracked = subprocess.run(
        ["git", "ls-files", "crm", "messaging", "agents", "fencing", ":!crm/simulator"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    assert [name for name in tracked.stdout.splitlines() if not (installed / name).exists()] == []


@pytest.mark.usefixtures("reached_by_ssh")
def test_a_command_and_a_file_reach_every_node_by_ssh(servers: dict[str, Server]) -> None:
    alpha, beta = servers["alpha"], servers["beta"]
    said = alpha.type("vigil cluster run hostname")
    assert "[alpha] OK\nalpha\n[beta] OK\nbeta\n" in said
    alpha.write("/etc/shop.conf", "price = 1\n", 0o640)
    alpha.type("vigil cluster copy /etc/shop.conf", "vigil cluster diff /etc/shop.conf")
    assert beta.path("/etc/shop.conf").stat().st_mode & 0o777 == 0o640
    beta.write("/etc/shop.conf", "price = 2\n", 0o640)
    differs = alpha.run("vigil", "cluster", "diff", "/etc/shop.conf", check=False)
    assert differs.returncode == 1
    assert "-price = 1\n+price = 2\n" in differs.stdout


@pytest.mark.usefixtures("reached_by_ssh")
def test_an_update_goes_from_node_to_node_and_the_cluster_stops_and_starts_as_a_whole(
    servers: dict[str, Server],
) -> None:
    """The command fails at first, so the update is resumed."""
    alpha, beta = servers["alpha"], servers["beta"]
    alpha.type(POWER, WEB)
    command = "test -e /root/repaired && hostname >>/root/updated"
    stopped = alpha.run("vigil", "cluster", "update", "--run", command, check=False)
    assert stopped.returncode == 1
    assert "beta: the command ended with code 1" in stopped.stderr, stopped.stderr
    for server in (alpha, beta):
        server.type("touch repaired")
    said = alpha.type("vigil cluster update --resume")
    assert "beta: done" in said and "alpha: done" in said and "all done" in said
    assert [server.path("/root/updated").read_text() for server in (alpha, beta)] == ["alpha\n", "beta\n"]
    alpha.type("vigil --force cluster stop --all")
    assert beta.run("systemctl", "is-active", "vigild", check=False).stdout != "active\n"
    assert "the services run" in alpha.type("vigil cluster start --all")
    assert "web: " in alpha.type("vigil resource locate web")
    alpha.type("vigil --force --wait configure delete web power")


def test_a_server_is_back_in_the_cluster_after_a_boot(servers: dict[str, Server]) -> None:
    beta = servers["beta"]
    beta.type("systemctl stop vigild")
    assert "vigild.service" in beta.run("systemctl", "show", "-P", "Wants", "multi-user.target").stdout.split()
    beta.type("systemctl start vigild")
    SystemdMachine.wait(lambda: beta.online() == set(ADDRESSES), "beta has not come back")


def test_an_upgrade_lets_the_node_leave_and_join_again(servers: dict[str, Server]) -> None:
    beta = servers["beta"]
    before = beta.run("systemctl", "show", "-P", "MainPID", "vigild").stdout
    beta.type(*told(1))
    assert beta.run("systemctl", "show", "-P", "MainPID", "vigild").stdout != before
    SystemdMachine.wait(lambda: beta.online() == set(ADDRESSES), "beta has not come back")


def test_an_upgrade_does_not_stop_the_services_of_the_only_running_node(servers: dict[str, Server]) -> None:
    alpha, beta = servers["alpha"], servers["beta"]
    (upgrade,) = told(1)
    alpha.type(POWER, WEB)
    beta.type("vigil --force cluster stop")
    alpha.type("vigil cluster wait", "systemctl start vigil-console")
    processes = "systemctl show -P MainPID vigild vigil-console"
    before = alpha.type(processes)
    assert "0" not in before.split()
    refused = alpha.run("sh", "-c", f"cd /root; {upgrade}", check=False)
    assert refused.returncode == 1 and "no other node is online" in refused.stderr
    assert alpha.type(processes) == before
    assert "alpha" in alpha.type("vigil resource locate web")
    assert alpha.type("dpkg-query --show --showformat '${Status}' vigil") == "install ok installed"

    alpha.type("vigil --wait resource unmanage web", upgrade)
    assert not set(alpha.type(processes).split()) & {"0", *before.split()}
    alpha.type("systemctl stop vigil-console")
    beta.type("systemctl start vigild")
    SystemdMachine.wait(lambda: alpha.online() == set(ADDRESSES), "the servers have not found each other")
    alpha.type("vigil --wait resource manage web", "vigil --force --wait configure delete web power")


def test_a_lost_cluster_comes_back_from_its_backup(servers: dict[str, Server]) -> None:
    """The test uses the commands of docs/guide/backup.md on machines that have only the package. The backup includes
    the password of a fence device and a secret parameter.
    """
    alpha, beta = servers["alpha"], servers["beta"]
    page = (ROOT / "docs/guide/backup.md").read_text(encoding="utf-8").partition("\n## Get back a file")[0]
    page = page.partition("\n## Only the configuration")[2]
    backup, restore, _ = [
        line.strip().replace("crm ", "vigil ", 1) for line in re.findall(r"^    .+", page, re.MULTILINE)
    ]
    alpha.type(
        "vigil configure primitive shop ocf:heartbeat:Dummy params state=/run/shop op monitor interval=10s",
        "vigil configure primitive power stonith:fence_virsh params ip=10.0.0.254 username=vigil password=sesame7 meta target-role=Stopped",
        "vigil resource secret shop stash state",
    )
    for server in (alpha, beta):
        server.write("/root/password", "correct horse\n", 0o600)
    alpha.type(f"{backup} --password-file password")
    before, kept = alpha.type("vigil configure show"), alpha.path("/root/web.backup").read_bytes()
    assert b"sesame7" not in kept
    for server in (alpha, beta):
        server.type("systemctl stop vigild", "rm -rf /etc/vigil /var/lib/vigil /var/lib/pacemaker/lrm/secrets")
        server.path("/root/web.backup").write_bytes(kept)
    for name, server in servers.items():
        server.type(f"{restore.replace('NAME', name)} --password-file password")
    SystemdMachine.wait(lambda: alpha.online() == set(ADDRESSES), "the servers have not found each other")
    assert beta.type("vigil configure show") == before
    for server in (alpha, beta):
        assert "/run/shop" in server.type("vigil resource secret shop show state")
    assert "sesame7" in beta.type("vigil resource param power show password")


def test_a_removed_server_comes_back_as_a_new_one(servers: dict[str, Server]) -> None:
    alpha, beta = servers["alpha"], servers["beta"]
    alpha.type(told("Remove")[0] + " --force")
    SystemdMachine.wait(lambda: alpha.online() == {"alpha"}, "beta has not left")
    assert "beta" not in alpha.path("/etc/vigil/vigil.toml").read_text()
    beta.type("systemctl stop vigild", "rm -rf /etc/vigil /var/lib/vigil")
    joined = let_join(alpha, beta, "--address 10.0.0.2")
    assert joined.returncode == 0, joined.stderr
    SystemdMachine.wait(lambda: alpha.online() == set(ADDRESSES), "beta has not come back")


def test_a_node_that_cannot_start_leaves_nothing_behind(servers: dict[str, Server]) -> None:
    beta = servers["beta"]
    beta.type("systemctl stop vigild", "mv /etc/vigil /root/kept", "systemctl disable vigild")
    # A file blocks the state folder. So the configuration is valid, but the daemons cannot start.
    beta.type("mv /var/lib/vigil /root/state && touch /var/lib/vigil")
    refused = let_join(servers["alpha"], beta)
    assert refused.returncode == 1, refused.stdout
    assert not beta.path("/etc/vigil/vigil.toml").exists()
    assert beta.run("systemctl", "is-enabled", "vigild", check=False).stdout == "disabled\n"
    assert beta.run("systemctl", "is-active", "vigild", check=False).stdout != "active\n"
    beta.type("rm -rf /var/lib/vigil /etc/vigil", "mv /root/state /var/lib/vigil", "mv /root/kept /etc/vigil")
    beta.type("systemctl enable --now vigild")
    SystemdMachine.wait(lambda: servers["alpha"].online() == set(ADDRESSES), "beta has not come back")


@pytest.mark.workload("the package")
def test_the_web_page_of_the_guide_survives_a_power_cut(
    servers: dict[str, Server], network: tuple[dict[str, Server], Router], tmp_path: Path
) -> None:
    for server in servers.values():
        server.type("systemctl enable --now nginx")  # As its package does.
    protect_and_cut_the_power(servers["alpha"], servers["beta"], network[1], tmp_path)


@contextmanager
def switched_plugs(router: Router, folder: Path) -> Iterator[Plugs]:
    """Run a mock of each server's plug. They only record what they are told."""
    plugs = Plugs(folder, *PLUGS)
    with ExitStack() as stack:
        for name, address in PLUGS.items():
            router.run("ip", "addr", "add", f"{address}/24", "dev", "lan")
            plug = [SYSTEM_PYTHON, str(HERE / "plug.py"), "tasmota", "80", str(folder / name), address]
            stack.enter_context(process(router.command(*plug), folder / f".{name}.log", "ready"))
        yield plugs


def boot_server(server: Server, name: str, router: Router) -> None:
    server.boot()
    router.connect(server, name, ADDRESSES[name])
    server.type("systemctl start nginx vigild")  # These machines boot only to basic.target.


def protect_and_cut_the_power(alpha: Server, beta: Server, router: Router, tmp_path: Path) -> None:
    with switched_plugs(router, tmp_path / "plugs") as plugs:
        follow_the_last_steps(alpha, beta, router, plugs, boot_server)


def follow_the_last_steps(
    alpha: Server, beta: Server, router: Router, plugs: Plugs, boot: Callable[[Server, str, Router], None]
) -> None:
    """Follow the steps 3 to 5, and expect the web page after each of the last two."""

    def power_of_beta(state: str, command: Future[str]) -> None:
        SystemdMachine.wait(lambda: plugs.journal[-1:] == [f"{state} beta"] or command.done(), f"not {state}")
        assert plugs["beta"] == state, command.result()

    with ThreadPoolExecutor(1) as person:
        setup = person.submit(alpha.type_and_agree, *told(3))
        power_of_beta("off", setup)
        beta.cut_power()
        power_of_beta("on", setup)
        boot(beta, "beta", router)
        SystemdMachine.wait(lambda: "off alpha" in plugs.journal or setup.done(), "alpha's plug is not tested")
        assert not setup.done(), setup.result()
        alpha.cut_power()
        SystemdMachine.wait(lambda: "on alpha" in plugs.journal, "alpha stays off")
        boot(alpha, "alpha", router)
        SystemdMachine.wait(lambda: alpha.online() == beta.online() == set(ADDRESSES), "alpha is not back")
        beta.type("crm cluster wait")

        pid = beta.type("systemctl show -P MainPID nginx")
        assert PAGES.split("```\n")[1] in beta.type_and_agree(*told(4))
        assert beta.type("systemctl show -P MainPID nginx") == pid
        beta.type("echo new > /var/www/html/news")
        SystemdMachine.wait(lambda: "new" in alpha.type("cat /var/www/html/news || true"), "the page is not copied")

        cut = person.submit(alpha.type, *told(5))
        power_of_beta("off", cut)
        beta.cut_power()
        assert "nginx" in cut.result()
    assert [each for each in plugs.journal if "beta" in each] == ["off beta", "on beta", "off beta"]
    assert plugs["alpha"] == "on"
    assert router.run("curl", "-sf", "http://10.0.0.100/news").stdout == "new\n"


def test_the_guide_needs_five_commands_and_no_configure_language() -> None:
    commands = [*told(2), *told(3), *told(4)]
    assert len(commands) == 5 and not any("configure" in each for each in commands)


def test_purging_the_package_leaves_nothing(servers: dict[str, Server]) -> None:
    alpha = servers["alpha"]
    alpha.type("dpkg --purge vigil")
    left = alpha.run(
        "sh", "-c", "find /etc /usr /lib /var/lib -xdev -name '*vigil*' -not -path '*/dpkg/*'", check=False
    )
    installed_by_hand = str(ROOT)
    assert [line for line in left.stdout.splitlines() if not line.startswith(installed_by_hand)] == []
