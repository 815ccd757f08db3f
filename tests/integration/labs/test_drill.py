"""`crm drill`, a maintenance page and `crm cluster serve-alone`, with nginx, its mirrored folder, and PostgreSQL."""

import json

import pytest
from conftest import make_labs
from test_protect import Site

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(900),
    pytest.mark.needs("root", "namespaces", "systemd", "nginx", "rsync", "curl", "pg_ctlcluster"),
]
SERVER = "server { listen 80; root /srv/www; if (-f /srv/www/.maintenance) { return 503; } }\n"
LIMIT_S = 180


class Shop(Site):
    def drill(self, words, code=0):
        return json.loads(self.sh("n1", f"crm drill {words} --force --json --stay 0 2> /dev/null", code))

    def status(self, node="n1"):
        return json.loads(self.sh(node, "crm status --json", None))

    def problems(self, node="n1"):
        return sorted(each["code"] for each in self.status(node)["findings"] if each["severity"] != "notice")

    def await_problems(self, *codes):
        self.wait(lambda: self.problems() == sorted(codes), f"the problems are not {codes}", LIMIT_S)

    def sql(self, node, text):
        return self.sh(node, f"cd / && su postgres -c 'psql -qAtc \"{text}\"'")


@pytest.fixture(scope="module")
def shop():
    with make_labs() as make:
        made = make("drill", systemd=True, kind=Shop)
        lab = made.lab
        made.configure(
            f"property stonith-enabled=true fencing-action=off\nprimitive power stonith:fence_vigil_lab params "
            f'ip={lab.power_address} ipport={lab.power_port()} pcmk_host_list="n1 n2"\n'
        )
        for node in lab.nodes:
            made.sh(node, "mkdir -p /srv/www; cat > /etc/nginx/sites-enabled/default", text=SERVER)
        made.sh("n1", "echo first > /srv/www/index.html; systemctl restart nginx")
        said = made.sh("n1", f"crm protect nginx --ip {made.ip(100)} --check http://localhost/ --folder /srv/www")
        assert said.endswith("crm drill nginx")
        made.sh("n1", f"crm script run postgresql ip={made.ip(101)} primary=n1")
        made.sql("n1", "create table t (id int)")
        made.await_problems()
        assert [(each["node"], each["served"], each["not_since"]) for each in made.status()["spares"]] == [
            ("n2", 0, 0)
        ] * 2
        yield made


@pytest.mark.parametrize(("name", "asked"), [("nginx", "http://{}.100:80/"), ("db", "tcp://{}.101:5432")])
def test_the_spare_serves_and_the_status_remembers_it(shop, name, asked):
    result = shop.drill(name)
    (visit,) = result["visits"]
    assert (visit["asked_by"], visit["answered"]) == ("n1", [asked.format(shop.ip(0).removesuffix(".0"))])
    assert visit["gap_s"] > 0 and result["place"] == "n1" and "-drill" not in shop.sh("n1", "crm configure show")
    assert [each["served"] > 0 for each in shop.status("n2")["spares"] if each["service"] == result["service"]] == [
        True
    ]


def test_a_broken_spare_shows_the_error_and_is_a_finding_until_it_passes(shop):
    shop.sh("n2", "echo 'bogus on;' > /etc/nginx/conf.d/x.conf")
    result = shop.drill("nginx", 1)
    assert 'unknown directive "bogus"' in result["visits"][0]["reason"] and result["place"] == "n1"
    assert "drill-failed" in shop.problems() and not shop.status()["fail_counts"]
    shop.sh("n2", "rm /etc/nginx/conf.d/x.conf")
    assert shop.drill("nginx")["good"]
    shop.await_problems()


@pytest.mark.parametrize(("signal", "place"), [("TERM", "n1"), ("KILL", "n2")])
def test_an_interrupted_drill_leaves_no_constraint(shop, signal, place):
    shop.sh(
        "n1", "systemd-run --collect --unit drill --setenv VIGIL_RUN_DIR $(command -v crm) -F drill nginx --stay 600"
    )
    shop.wait(lambda: shop.place("nginx-check") == "n2", "it has not moved", LIMIT_S)
    shop.sh("n1", f"systemctl kill --signal {signal} drill")
    shop.wait(lambda: "-drill" not in shop.sh("n1", "crm configure show"), "a constraint stays", LIMIT_S)
    shop.wait_idle("n1")
    assert shop.place("nginx-check") == place, shop.sh("n1", "journalctl -u drill -o cat -n 40")
    if place != "n1":
        shop.sh("n1", "crm resource switchover nginx n1")
    shop.await_problems()


def test_a_maintenance_page_is_reported_and_restarts_nothing(shop):
    pid = shop.shows("n1", "nginx", "MainPID")
    shop.sh("n1", ": > /var/log/nginx/access.log; touch /srv/www/.maintenance")
    count = "grep -c '^\\(127.0.0.1\\|::1\\) .* 503 ' /var/log/nginx/access.log"
    shop.wait(lambda: int(shop.sh("n1", count, None)) > 4, "the check does not ask", LIMIT_S)
    assert shop.problems() == ["maintenance-page"]
    assert "maintenance page" in shop.sh("n2", "crm drill nginx --force", 1)
    shop.sh("n1", "rm /srv/www/.maintenance")
    shop.await_problems()
    assert shop.shows("n1", "nginx", "MainPID") == pid


def test_one_command_brings_all_up_on_the_only_node_that_has_returned(shop):
    assert "is not alone" in shop.sh("n2", "crm cluster serve-alone --force", 1)
    shop.sql("n1", "insert into t values (1)")
    for node in ("n2", "n1"):
        shop.ask("crash", node=node)
    shop.ask("power-on", node="n2")
    shop.wait(lambda: "serve-alone" in shop.sh("n2", "crm cluster health", None), "health does not name it", LIMIT_S)
    said = shop.sh("n2", "crm cluster serve-alone", 1)
    assert "nginx may lose all files that n1 wrote after" in said and "n2 had every committed row" in said
    assert "add --force" in said and not shop.status("n2")["quorate"]

    assert "n2 serves nginx, db-copies" in shop.sh("n2", "crm cluster serve-alone --force")
    assert shop.sh("n2", f"curl -s --noproxy '*' {shop.ip(100)}") == "first"
    assert shop.sql("n2", "insert into t values (2); select count(*) from t") == "2"
    assert "n2 serves nginx, db-copies" in shop.sh("n2", "crm cluster serve-alone")

    shop.ask("power-on", node="n1")
    shop.wait_formed()
    for name in ("nginx", "db"):
        shop.wait(lambda: len(found := shop.status()["standbys"]) == 2 and all(map(follows, found)), "behind", LIMIT_S)
        shop.sh("n1", f"crm resource switchover {name} n1")
    assert shop.sql("n1", "select count(*) from t") == "2"
    for each in shop.status()["findings"]:
        if each["code"] in ("data-kept-aside", "cib-kept-aside"):
            shop.sh("n1", f"crm cluster accept {each['id']}")


def follows(standby):
    return standby["progress"] in ("current", "follows")
