"""Which containers the commands of a unit name, and what the monitor makes of their states."""

import random
from dataclasses import replace

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from agents.runner.containers.container_names import Named, of_unit, unread
from agents.runner.containers.dependencies import with_dependencies
from agents.runner.containers.engine import Container
from agents.runner.repair.containers import REPLACE_S, RESTART_S, Verdict, Watch
from agents.runner.repair.firewall_rules import marks_of
from agents.services.guests import forwarding


def shown(*lines):
    return "\n".join(
        f"{{ path={each.split()[0]} ; argv[]={each} ; ignore_errors=no ; pid=0 }}" for each in lines if each
    )


def named(*lines, stop="", **properties):
    return list(of_unit("a.service", {"ExecStart": shown(*lines), "ExecStop": shown(stop), **properties}))


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("/usr/bin/docker compose up -d", [Named("docker", project="myshop")]),
        ("/usr/bin/docker-compose -f /opt/wiki/prod.yml up", [Named("docker", project="wiki")]),
        (
            "docker compose -p live up -d --no-deps --wait-timeout 9 web db",
            [Named("docker", project="live", services=("web", "db"))],
        ),
        ("/usr/bin/podman-compose --project-directory=/opt/x up", [Named("podman", project="x")]),
        ("/bin/bash -lc cd /opt/mail && docker compose up -d > log 2>&1", [Named("docker", project="mail")]),
        ("/usr/bin/docker start -a one two", [Named("docker", "one"), Named("docker", "two")]),
        ("/usr/bin/docker container start --attach ${NAME}", [Named("docker", "till")]),
        ("/usr/bin/docker run --rm --name=web nginx start --name other", [Named("docker", "web")]),
        ("/usr/bin/podman pod start shop", [Named("podman", pod="shop")]),
        ("/usr/bin/podman kube play /etc/shop.yml", [Named("podman", unit="a.service")]),
        ("/usr/bin/docker start $UNKNOWN", []),
        ("/usr/bin/docker -H ssh://other start web", []),
        ("/usr/bin/docker exec db /usr/bin/worker start all", []),
        ("/usr/bin/docker logs -f web", []),
        ("/usr/bin/docker volume create --name data", []),
        ("/usr/bin/dockerd -H fd://", []),
        ("/usr/bin/python3 /opt/shop.py start web", []),
    ],
)
def test_a_command_names_its_containers(line, expected):
    assert named(line, WorkingDirectory="/srv/My.Shop", Environment="NAME=till") == expected


def test_the_project_has_the_name_that_compose_gives_it(tmp_path):
    folder = tmp_path / "old shop"
    folder.mkdir()
    file, line = folder / "compose.yaml", f"/usr/bin/docker compose -f {folder}/compose.yaml up -d"
    file.write_text("services: {}\n")
    assert named(line)[0].project == "oldshop"
    file.write_bytes(b'\xef\xbb\xbfname: "${STAGE:-test}-shop"\r\n')
    assert named(line)[0].project == "test-shop"
    (folder / ".env").write_text("COMPOSE_PROJECT_NAME='outlet'\n")
    assert named(line)[0].project == "outlet"
    assert named(line, Environment="COMPOSE_PROJECT_NAME=mine")[0].project == "mine"


def test_a_script_is_read_and_the_stop_counts_if_the_start_says_nothing(tmp_path):
    script = tmp_path / "run"
    script.write_text('#!/bin/bash\n# docker start old\ncd "$(dirname "$0")"\nP=books\necho docker start x\n')
    assert named(str(script), stop="/usr/bin/docker stop -t 5 web") == [Named("docker", "web")]
    script.write_text(script.read_text() + 'exec docker compose \\\n  -p "$P" up -d\n')
    assert named(str(script), stop="/usr/bin/docker stop web") == [Named("docker", project="books")]


@pytest.mark.parametrize(
    ("start", "after", "stop", "expected"),
    [
        ("start web", "restart proxy", "stop web", "web"),
        ("start web", "start proxy", "", "web"),
        ("start web", "start cron", "stop cron web", "web cron"),
        ("start web", "run -d --name cron image", "", "web cron"),
        ("start web && docker restart proxy && docker stop old", "", "stop web", "web"),
        ("restart web", "restart proxy", "", "web"),
        ("pull image", "", "stop web && docker restart proxy", "web"),
    ],
)
def test_a_container_that_the_unit_only_touches_is_not_its_own(start, after, stop, expected):
    start, after, stop = (each and f"/bin/sh -c docker {each}" for each in (start, after, stop))
    assert [each.name for each in named(start, stop=stop, ExecStartPost=shown(after))] == expected.split()


@pytest.mark.parametrize(
    ("text", "names", "is_unread"),
    [
        ("for c in web db; do docker start $c; done", "web db", False),
        ("ALL='a b'\nfor c in $ALL\ndo docker run -d --name ${c} --restart=always x\ndone", "a b", False),
        ("for c in $(cat list); do docker start $c; done", "", True),
        ("docker start $(docker ps -aq --filter label=shop)", "", True),
        ("docker start web $MORE", "web", True),
        ("cat list | xargs docker start", "", True),
        ("docker $1 web", "", True),
        ("docker run -d --restart=always shop", "", True),
        ("docker run --rm -v $PWD:/data shop migrate; docker exec $DB reload; docker stop $OLD", "", False),
    ],
)
def test_a_start_that_cannot_be_read_is_told(tmp_path, text, names, is_unread):
    (script := tmp_path / "run").write_text(f"#!/bin/sh\n{text}\n")
    assert [each.name for each in named(str(script))] == names.split()
    assert unread({"ExecStart": shown(str(script))}) == ({"docker"} if is_unread else set())


def test_the_containers_of_rootless_podman_are_not_those_of_root():
    assert named("/usr/bin/podman start web", User="shop") == []


WORDS = "docker podman compose up start run cd -f -p --name= pod ; && ' \" $X \\ # \0 a"


@seed(1)
@given(st.lists(st.sampled_from(WORDS.split(" "))))
def test_no_line_names_more_than_plain_words(words):
    for each in named(" ".join(["/bin/sh", *words])):
        assert (each.name + each.pod + each.project + each.unit)[0].isalnum() or each.project


WEB = Container("docker", "1", "web", running=True, started_s=100, ports=(("", 80),))
JOB = Container("docker", "2", "migrate", running=True, started_s=100)
DEAD = replace(WEB, running=False, exit_code=137)


def test_a_crashed_container_is_started_twice_and_then_fails_its_unit():
    watch = Watch(100)
    for now_s in (0, 20):
        watch.judge([WEB], (), now_s)
        assert not watch.judge([DEAD], (), now_s + 1).to_start
        assert watch.judge([DEAD], (), now_s + 1 + RESTART_S).to_start == (DEAD,)
    watch.judge([DEAD], (), 40)
    assert "web has ended 3 times" in watch.judge([DEAD], (), 40 + RESTART_S).fault


def test_a_job_may_end_unless_it_had_a_restart_policy():
    for with_policy in ((), ("migrate",)):
        watch = Watch(100)
        watch.judge([WEB, JOB], with_policy, 0)
        assert watch.judge([WEB, replace(JOB, running=False)], with_policy, 1).is_in_doubt == bool(with_policy)


def test_a_container_that_fails_before_it_is_seen_is_told_but_not_started():
    failed = replace(JOB, running=False, exit_code=1)
    assert Watch(100).judge([WEB, failed], (), 0) == Verdict(failed_early=(failed,))
    assert Watch(200).judge([WEB, failed], (), 0) == Verdict()


def test_only_a_container_without_a_port_that_removes_itself_may_have_been_a_job():
    watch, job = Watch(100), replace(JOB, name="warm", removes_itself=True)
    watch.judge([replace(WEB, removes_itself=True), JOB, job], (), 0)
    assert (watch.removed([]), watch.removed([job])) == ([job], [])


def test_a_container_that_had_ended_before_the_start_is_left_alone():
    assert not Watch(200).judge([DEAD], (), 0).is_in_doubt
    assert Watch(100).judge([DEAD], (), 0).is_in_doubt


def test_compose_has_time_to_replace_a_container():
    watch, new = Watch(100), replace(WEB, id="3", running=False, started_s=0)
    watch.judge([WEB], (), 0)
    assert not any((each := watch.judge(found, (), 5)).fault or each.to_start for found in ([], [new]))
    assert "is gone" in watch.judge([], (), 5 + REPLACE_S).fault
    assert not watch.judge([replace(new, running=True)], (), 70).is_in_doubt


def test_only_a_health_check_that_has_once_passed_counts():
    watch, ill = Watch(100), replace(WEB, health="unhealthy")
    assert not watch.judge([ill], (), 0).fault
    watch.judge([replace(WEB, health="healthy")], (), 1)
    assert "health check" in watch.judge([ill], (), 2).fault


def test_the_rules_of_another_container_do_not_count():
    listing = "table inet netavark {\n dnat to 10.88.0.21:80\n}\n*nat\n-A X -s 10.88.0.0/16\n*filter\n-d 110.88.0.2\n"
    assert marks_of(listing, ["10.88.0.2/16"]) == {("*nat", "10.88.0.0/16")}


UFW = """-P FORWARD DROP
-A FORWARD -j ufw-before-forward
-A ufw-before-forward -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A ufw-before-forward -p icmp -m icmp --icmp-type 8 -j ACCEPT
-A ufw-user-input -p tcp -m tcp --dport 80 -j ACCEPT
"""


@pytest.mark.parametrize(
    ("rules", "published", "closed"),
    [
        (UFW, "8090:80", True),
        (UFW, "127.0.0.1:8090:80", False),
        (UFW.replace("DROP", "ACCEPT"), "8090:80", False),
        (UFW + "-A ufw-user-forward -p tcp -m tcp --dport 8090 -j ACCEPT", "192.0.2.1:8090:80/tcp", True),
        (UFW + "-A ufw-user-forward -p tcp -m multiport --dports 22,70:90 -j ACCEPT", "8090:80", False),
        (UFW + "-A ufw-user-forward -o podman0 -j ACCEPT", "8090:80", False),
    ],
)
def test_ufw_must_route_the_port_inside_of_a_container(rules, published, closed):
    commands = [each.command for each in forwarding.judge(rules, [("publish", published)])]
    assert commands == ["ufw route allow proto tcp to 10.88.0.0/16 port 80"] * closed


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("image: db # depends_on: db", "web"),
        ("depends_on: [db]", "web db disk"),
        ("depends_on:\n    - 'disk'", "web disk"),
        ("depends_on:\n      db:\n        condition: service_healthy", "web db disk"),
        ('network_mode: "service:vpn"', "web vpn"),
        ("<<: *common", ""),
        ("links: [$BACKEND]", ""),
    ],
)
def test_compose_starts_what_a_service_needs(line, expected):
    text = f"services:\n  web:\n    {line}\n\n  db: {{volumes_from: [disk]}}\n  disk:\n  vpn:\nvolumes:\n  web:\n"
    assert with_dependencies(["web"], [text]) == tuple(expected.split())


def test_no_dependency_of_a_random_project_is_left_out():
    chance = random.Random(1)
    for _ in range(200):
        needs = {name: chance.sample("abcdef", chance.randrange(3)) for name in "abcdef"}
        step = " " * chance.randint(1, 4)
        files = [f"services:\n{step}{name}:\n{step * 2}depends_on: {own}\n" for name, own in needs.items()]
        found = set(with_dependencies(["a"], files))
        assert found == {"a"}.union(*map(needs.get, found))
