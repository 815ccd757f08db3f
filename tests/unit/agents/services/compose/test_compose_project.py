"""What follows a project of Compose, and what is named because it cannot."""

import pytest

from agents.services.compose import project
from agents.services.compose.facts import Order, find_project, name_unit
from agents.services.compose.project import Kind, Site

KINDS = {"/etc/shop.conf": Kind.FILE, "/run/docker.sock": Kind.FILE, "/mnt/nas": Kind.SHARED}
LINKS = {"/srv/shop/link": "/data/real", "/data/link": "/data/real"}
SITE = Site(
    "/srv/shop",
    "/var/lib/docker",
    "192.0.2.10",
    lambda path: (LINKS.get(path, path), KINDS.get(path, Kind.FOLDER)),
    {"lan": "macvlan"},
)
VOLUMES = {
    "rows": {"name": "shop_rows"},
    "outer": {"name": "outer", "external": True},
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
        (named("outer"), "external volume outer"),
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
        ({"environment": {"KEY": ""}}, container(values=["KEY=tiger"]), "in the variable KEY;"),
        (bind("/data"), container(mounts=[{"Type": "bind", "Source": "/old", "Destination": "/data"}]), "mount /data"),
        ({}, container(mounts=[{"Type": "bind", "Source": "/old", "Destination": "/data"}]), "mount /data"),
        ({}, container("orphan"), "orphan runs, but is not in the files"),
    ],
)
def test_these_are_refused(service, running, words):
    (problem,) = survey(service, running).problems
    assert words in problem and "tiger" not in problem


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
