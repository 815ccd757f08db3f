"""What follows a project of Compose, and what is named because it cannot."""

import pytest

from agents.runner.containers.duties import Duty
from agents.services.compose import neighbours, project
from agents.services.compose.facts import Order, find_project, name_unit
from agents.services.compose.project import Kind, Site

KINDS = {"/etc/shop.conf": Kind.FILE, "/run/docker.sock": Kind.FILE, "/mnt/nas": Kind.SHARED}
LINKS = {"/srv/shop/link": "/data/real", "/data/link": "/data/real"}
SITE = Site(
    "/srv/shop",
    "/var/lib/docker",
    "192.0.2.10",
    lambda path: (LINKS.get(path, path), KINDS.get(path, Kind.FOLDER)),
    {"lan": {"Driver": "macvlan"}},
    {"plugged": {"Driver": "rclone"}},
)
VOLUMES = {
    "rows": {"name": "shop_rows"},
    "outer": {"name": "outer", "external": True},
    "plugged": {"name": "plugged", "external": True},
    "bound": {"name": "shop_bound", "driver_opts": {"type": "none", "o": "bind", "device": "/data/bound"}},
    "nfs": {"name": "shop_nfs", "driver_opts": {"type": "nfs", "o": "addr=192.0.2.1"}},
}


def bind(source, **more):
    return {"volumes": [{"type": "bind", "source": source, "target": "/data", **more}]}


def named(key):
    return {"volumes": [{"type": "volume", "source": key, "target": "/data"}]}


def container(service="web", mounts=(), values=(), running=True):
    labels = {"com.docker.compose.service": service}
    return {
        "Config": {"Labels": labels, "Env": values},
        "HostConfig": {"PortBindings": {"80/tcp": [{"HostPort": "80"}]}},
        "State": {"Running": running},
        "Mounts": mounts,
    }


def survey(service, *containers):
    config = {"services": {"web": service}, "volumes": VOLUMES, "networks": {"lan": {"name": "lan", "external": True}}}
    return project.survey(config, ["web"], containers, ["/srv/shop/compose.yaml"], SITE)


@pytest.mark.parametrize(
    ("service", "folders", "paths"),
    [
        (bind("/srv/shop/uploads"), [], []),
        (bind("/etc/localtime"), [], []),
        (bind("/data/a$$b"), ["/data/a$b"], []),
        (bind("/srv/shop/link"), ["/data/real"], []),
        (bind("/data/link"), ["/data/real"], ["/data/link"]),
        (named("rows"), ["/var/lib/docker/volumes/shop_rows/_data"], []),
        (named("outer"), ["/var/lib/docker/volumes/outer/_data"], []),
        ({"volumes": [{"type": "image", "source": "tools", "target": "/tools"}]}, [], []),
        (named("bound"), ["/data/bound"], []),
        ({"ports": [{"host_ip": "192.0.2.10", "published": "80", "target": 80}]}, [], []),
    ],
)
def test_these_follow(service, folders, paths):
    found = survey(service)
    assert ({*found.folders}, found.paths, found.limits, found.problems) == ({"/srv/shop", *folders}, paths, [], [])


@pytest.mark.parametrize(
    ("service", "words"),
    [
        (bind("/etc/shop.conf"), "may write /etc/shop.conf, which is no folder"),
        (bind("/opt/themes", read_only=True), "reads /opt/themes, which is not copied"),
        (bind("/run/docker.sock", read_only=True), "the engine's socket"),
        (bind("/mnt/nas"), "file system of the network"),
        *((bind(each), "belongs to the node") for each in ("/", "/proc", "/var/lib/docker", "/var/log")),
        (named("plugged"), "of the kind rclone"),
        (named("nfs"), "of the kind nfs"),
        ({"networks": {"lan": None}}, "macvlan network lan"),
        ({"devices": [{"source": "/dev/ttyUSB0"}]}, "device /dev/ttyUSB0"),
        ({"deploy": {"resources": {"reservations": {"devices": [{}]}}}}, "GPU"),
    ],
)
def test_these_are_named(service, words):
    found = survey(service)
    assert found.folders == ["/srv/shop"] and words in found.limits[0]


@pytest.mark.parametrize(
    ("service", "running", "words"),
    [
        ({"ports": [{"host_ip": "192.0.2.1", "published": "80", "target": 80}]}, container(), "only at 192.0.2.1"),
        ({"environment": {"KEY": None}}, container(values=["KEY=tiger"]), "shell has set KEY, put that into .env"),
        ({"volumes": [{"type": "npipe", "source": "a", "target": "/a"}]}, container(), "of the type npipe"),
        ({"pre_start": [{"image": "init@sha256:1"}]}, container(), "name it by a tag"),
        ({}, container("orphan"), "orphan runs, but is not in the files"),
    ],
)
def test_these_are_refused(service, running, words):
    (problem,) = survey(service, running).problems
    assert words in problem and "tiger" not in problem


def test_only_what_a_port_depends_on_is_needed_and_gets_a_policy_if_it_has_none():
    needs = {"db": {"condition": "service_healthy"}, "migrate": {}, "mail": {"required": False}}
    services = {
        "web": {"ports": [{}], "depends_on": needs},
        "db": {},
        "migrate": {},
        "mail": {"restart": "on-failure:3"},
    }
    assert project.read_duties({"services": services}, list(services)) == {
        "web": Duty("always", 0, True),
        "db": Duty("always", 0, True),
        "migrate": Duty("on-failure", 0, True),
        "mail": Duty("on-failure", 3, False),
    }


def listed(name, *mounts, networks=(), mode="", labels=True):
    own = {"project": name, "config-hash": "a", "project.working_dir": f"/srv/{name}"} if labels else {}
    made = {"Id": name, "Names": [f"/{name}"], "State": "running", "Created": 1, "HostConfig": {"NetworkMode": mode}}
    made["Labels"] = {f"com.docker.compose.{key}": value for key, value in own.items()}
    made["Mounts"] = [{"Source": each.removesuffix(":ro"), "RW": not each.endswith(":ro")} for each in mounts]
    return made | {"NetworkSettings": {"Networks": dict.fromkeys(networks)}}


@pytest.mark.parametrize(
    ("first", "second", "is_tied"),
    [
        (listed("a", networks=["web"]), listed("b", networks=["web", "own"]), True),
        (listed("a", "/data"), listed("b", "/data/photos:ro"), True),
        (listed("a"), listed("b", "/srv/a/keys:ro"), True),
        (listed("a"), listed("b", mode="container:a"), True),
        (listed("a", networks=["host"]), listed("b", networks=["host"]), False),
        (listed("a", "/data:ro"), listed("b", "/data:ro"), False),
        (listed("a", "/run/docker.sock"), listed("b", "/run/docker.sock"), False),
        (listed("a", "/", "/var/lib/docker"), listed("b", "/var/lib/docker/volumes/b/_data"), False),
    ],
)
def test_projects_are_tied_by_a_network_or_a_written_folder(first, second, is_tied):
    found = neighbours.find([first, second], SITE.can_follow)
    assert [each.tied for each in found] == ([["b"], ["a"]] if is_tied else [[], []])


def test_a_plain_container_in_a_network_of_a_project_is_named():
    (found,) = neighbours.find([listed("a", networks=["web"]), listed("b", networks=["web"], labels=False)], bool)
    assert (found.tied, found.strangers) == ([], ["b"])


def test_an_order_for_one_project_has_no_field_that_0_6_refuses():
    assert "keeper" not in Order("shop").text() and Order.of(Order("shop", keeper="a").text()).keeper == "a"


def test_a_profile_counts_if_it_runs_or_is_needed():
    tools = {name: {"profiles": ["more"]} for name in ("worker", "migrate", "shell", "unused")}
    config = {"services": {"web": {"depends_on": {"migrate": {}}}, "job": {}, **tools}}
    ended = [container(each, running=False) for each in ("job", "migrate", "shell")]
    chosen = project.choose_services(config, [container(), container("worker"), *ended])
    assert chosen == ["job", "migrate", "web", "worker"]


@pytest.mark.parametrize(
    "text", ['{"name": "../etc"}', '{"name": "a b"}', "{}", "[]", '{"folder": "shop"}', '{"x": 1}']
)
def test_a_bad_order_is_refused(text):
    with pytest.raises(ValueError, match="expected"):
        Order.of(text)


def test_only_its_own_units_name_a_project():
    assert [find_project(each) for each in (name_unit("my_shop-2"), "shop.service")] == ["my_shop-2", ""]
