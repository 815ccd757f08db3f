"""What the check of a unit finds beside the observer: in containers, behind gateways, and by the name of the host."""

import os
import random
import re

import pytest

from agents.checks.gateways import addresses_in
from agents.runner.containers.engine import Container
from agents.services.units.writes import backends, host_names, layers

CREATED_S, LATER_S = 1_000_000_000, 1_000_005_000


def make(top, files):
    for name, changed_s in files.items():
        (path := top / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_text("data")
        os.utime(path, (changed_s, changed_s))


def container(top):
    mounts = [
        {"RW": True, "Source": str(top / "unnamed"), "Destination": "/var/lib/db", "Name": "c0ffee00" * 8},
        {"RW": True, "Source": "/var/lib/docker/volumes/shop/_data", "Destination": "/data", "Name": "shop"},
    ]
    found = {"Id": "1", "Name": "/shop", "State": {}, "Created": "2001-09-09T01:46:40.000000001Z", "Mounts": mounts}
    return Container.of("docker", {**found, "GraphDriver": {"Data": {"UpperDir": str(top / "layer")}}})


@pytest.mark.parametrize(
    ("files", "places"),
    [
        (
            {"layer/usr/src/app/data/a.db": CREATED_S + 1, "layer/usr/src/app/data/old/b": LATER_S},
            ["/usr/src/app/data"],
        ),
        ({"layer/state.json": LATER_S, "layer/2027/a": LATER_S}, ["/2027", "/state.json"]),
        ({"layer/var/log/pbx/calls/a.csv": LATER_S, "layer/var/log/pbx/error.log": LATER_S}, ["/var/log/pbx/calls"]),
        ({"layer/etc/web/made.conf": CREATED_S + 1, "layer/etc/users": LATER_S}, ["/etc/users"]),
        ({"unnamed/base/1": LATER_S, "unnamed/base/2/3": LATER_S}, ["/var/lib/db"]),
        ({"layer/app/of-the-image": CREATED_S - 1, "unnamed/server.pid": LATER_S}, []),
        ({f"layer/{each}": LATER_S for each in ("run/a", "tmp/a", "app/cache/a", "root/.ash_history")}, []),
    ],
)
def test_data_outside_the_shared_volumes_have_the_paths_of_their_container(tmp_path, files, places):
    make(tmp_path, files)
    assert layers.places_of(container(tmp_path)) == [f"shop:{each}" for each in places]
    assert container(tmp_path).written == ("/var/lib/docker/volumes/shop/_data",)


def test_a_link_in_a_layer_does_not_lead_to_the_files_of_the_node(tmp_path):
    make(tmp_path, {"secret/a": LATER_S, "layer/tmp/a": LATER_S})
    (tmp_path / "layer/data").symlink_to(tmp_path / "secret")
    assert not layers.places_of(container(tmp_path))


@pytest.mark.parametrize(
    ("files", "found"),
    [
        ({"flows_alpha.json": 1, ".flows_alpha.json.backup": 1, "alphabet": 9}, ["flows_alpha.json"]),
        ({"db/ALPHA.state": 1, "uploads/2027/alpha.png": 9, "new/17.alpha": 9, "alpha.log": 9}, ["db/ALPHA.state"]),
        ({"flows_alpha.json": 1, "flows.json": 1, "q@alpha-flags": 1, "q@localhost-flags": 9}, []),
        ({"flows_alpha.json": 9, "flows.json": 1, "flows_beta.json": 1}, ["flows_alpha.json"]),
        ({"alpha-load.rrd": 9, "web7-load.rrd": 9}, []),
    ],
)
def test_a_file_with_the_name_of_the_host_counts_unless_another_one_excuses_it(tmp_path, files, found):
    make(tmp_path, files)
    host = re.compile("(?<![a-z0-9])alpha(?![a-z0-9])", re.IGNORECASE)
    assert list(host_names.files_in(str(tmp_path), host, 5)) == [f"{tmp_path}/{each}" for each in found]


GATEWAYS = {
    "fastcgi_pass unix:/run/php/a.sock;": {"/run/php/a.sock"},
    '\ufeff  SetHandler "proxy:unix:/run/php/b.sock|fcgi://localhost"  \r': {"/run/php/b.sock"},
    "ProxyPassMatch ^/(.*)$ fcgi://127.0.0.1:9000/var/www/$1": {"9000"},
    "php_fastcgi unix//run/php/c.sock": {"/run/php/c.sock"},
    "upstream php {\n server [::1]:9001;\n server 192.0.2.1:9002;\n}\nlocation / { fastcgi_pass php; }": {"9001"},
    "upstream app { server 127.0.0.1:3000; }\nproxy_pass http://app;": set(),
    "#fastcgi_pass 127.0.0.1:9003;": set(),
    "access_log syslog:server=unix:/dev/log; # not fastcgi": set(),
}


@pytest.mark.parametrize("seed", range(20))
def test_only_local_gateways_count_in_any_mixture_of_settings(seed):
    chosen = random.Random(seed).sample(list(GATEWAYS), 4)
    assert addresses_in("\n".join(chosen)) == set().union(*map(GATEWAYS.get, chosen))


def test_the_processes_behind_a_gateway_are_found_by_port_and_through_a_link(tmp_path):
    (tmp_path / "fpm.sock").symlink_to("fpm8.sock")
    listed = f"""u_str LISTEN 0 4096 {tmp_path}/fpm8.sock 77 * 0 users:(("fpm",pid=5,fd=9),("fpm",pid=6,fd=9))
u_str LISTEN 0 80 /run/db.sock 78 * 0 users:(("db",pid=7,fd=9))
tcp LISTEN 0 80 127.0.0.1:9000 0.0.0.0:* users:(("fpm",pid=8,fd=9))
tcp LISTEN 0 80 [::]:90 [::]:* users:(("web",pid=9,fd=9))"""
    assert list(backends.listening(listed, {f"{tmp_path}/fpm.sock", "9000"})) == [5, 6, 8]
