"""What the wizards for databases decide from the answers of the servers."""

from dataclasses import asdict, replace
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agents.databases.setup import redis
from agents.databases.setup.job import ONE_ADDRESS, UNNAMED, Found, Room
from agents.keeper.rules import PRIMARY_SCORE
from agents.runner.host import StepError
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import attributes
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.forecast.review.unserved_addresses import unserved_addresses
from crm.workflows.wizards import plans, recipes

NODES = "node 1: n1\nnode 2: n2\nnode 3: n3\n"
POWER = 'primitive power stonith:fence_vigil_lab params pcmk_host_list="n1 n2 n3"\n'
SETTINGS = {"version": "15", "folder": "/srv/my data", "port": "1"}
USED = Found((), SETTINGS, has_data=True)


def plan(name="postgresql", text=POWER, found=None, rooms=None, **values):
    class Servers(DocumentTarget):
        def call(self, method, /, **params):
            if method == "database.room":
                return {node: asdict(each) for node, each in (rooms or {}).items()}
            if method != "database.inspect":
                return super().call(method, **params)
            return {node: asdict((found or {}).get(node, Found((), SETTINGS))) for node in params["servers"].split()}

    configuration = Configuration(xml.empty())
    configuration.apply(parse(NODES + text), Mode.CREATE)
    return plans.plan(Servers(configuration.root), recipes.named(name), {"ip": "192.0.2.9", **values})


@pytest.mark.parametrize("name", ["postgresql", "mariadb", "redis"])
def test_the_only_node_with_data_is_copied_without_a_question(name):
    def call(method, **params):
        calls.append(params)
        return {"password": "new", "missing": []}

    made, calls = plan(name, found={"n3": USED}), []
    replace(made, edit=None, proof=None).perform(SimpleNamespace(call=call), "crm")
    assert (calls[0]["servers"], made.questions) == ("n3 n1 n2", ())
    assert [each["value"] for each in calls[1:]] == ["new"] * made.text.count("lrm://") != []


def test_the_empty_database_of_a_later_machine_may_be_replaced():
    assert "replace_unused=true" in plan().text


def test_a_server_without_room_for_a_copy_is_named_before_anything_stops():
    rooms = {"n1": Room(10**9, 0), "n2": Room(0, 2 * 10**9), "n3": Room(0, 10**9)}
    with pytest.raises(recipes.WizardError) as refused:
        plan("mariadb", found={"n1": USED}, rooms=rooms)
    assert refused.value.problems == ("n3: a copy needs 1.1 GB, and its data folder has 1.0 GB free",)


def test_an_empty_primary_beside_data_needs_consent():
    assert plan(found={"n3": USED}, primary="n1").questions == ("n3 has data of its own, which will not be served.",)


def test_the_address_for_reading_is_optional_and_avoids_the_primary():
    assert "read-ip" not in plan().text
    assert f"master-db ne {PRIMARY_SCORE}" in plan(read_ip="192.0.2.8").text


def test_other_nodes_get_no_copy():
    text = plan("mariadb", servers="n2,n3").text
    assert "clone-max=2" in text and "-inf: #uname ne n2 and #uname ne n3" in text and "n1" not in text


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        ({"text": ""}, "no fencing"),
        ({"text": f"{POWER}property stonith-enabled=false"}, "no fencing"),
        ({"text": POWER.replace(" n3", "")}, "n3: nothing can fence it"),
        ({"text": f"{POWER}primitive db-ip ocf:vigil:Dummy"}, "choose another id"),
        ({"text": f"{POWER}primitive web ocf:vigil:IPaddr params ip=192.0.2.9"}, "web already uses"),
        ({"text": f"{POWER}property db_replication: db_REPL_INFO=x"}, "earlier database"),
        ({"found": {"n2": Found(("n2 is no member of the cluster now",))}}, "n2 is no member"),
        ({"found": {"n2": Found((), {**SETTINGS, "version": "16"})}}, "same version: n1 has 15, n2 has 16"),
        ({"found": {"n1": USED, "n2": USED}}, "primary=NODE"),
        ({"primary": "n4"}, "expected one of n1, n2, n3"),
        ({"replication": "fast"}, "expected one of sync, strict, async"),
        ({"read_ip": "192.0.2.9"}, "another address than ip"),
        ({"text": f"{POWER}primitive web ocf:vigil:IPaddr params ip=192.0.2.8", "read_ip": "192.0.2.8"}, "web already"),
        ({"id": "my db"}, "expected letters"),
    ],
)
def test_an_obstacle_is_named_before_anything_changes(arguments, problem):
    with pytest.raises(recipes.WizardError, match=problem):
        plan(**arguments)


@given(st.text("abc #/ä", min_size=1), st.sampled_from(["\n", "\r\n"]), st.sampled_from(["dir", " DIR\t"]))
def test_the_last_directive_of_redis_counts_also_in_an_included_file(tmp_path_factory, value, end, name):
    folder = tmp_path_factory.mktemp("redis")
    (folder / "more.conf").write_text(f'# it\'s ours{end}{name} "{value}"{end}', encoding="utf-8")
    (folder / "main").write_text(f"dir /first{end}include {folder}/*.conf")
    assert redis.settings(folder / "main") == {"dir": value}


@pytest.mark.parametrize(("text", "problem"), [("include {}", "levels deep"), ('\ndir "open', "line 2")])
def test_a_broken_file_of_redis_is_refused(tmp_path, text, problem):
    (tmp_path / "main").write_text(text.format(tmp_path / "main"))
    with pytest.raises(StepError, match=problem):
        redis.settings(tmp_path / "main")


@pytest.mark.parametrize("name", ["postgresql", "mariadb", "redis"])
def test_an_address_of_the_provider_gets_its_agent(name):
    rented = Found((), SETTINGS | {"provider": "Hetzner Cloud"})
    more = {} if name == "redis" else {"read_ip": "192.0.2.90"}
    text = plan(name, found=dict.fromkeys(("n1", "n2", "n3"), rented), **more).text
    assert "IPaddr" not in text
    assert text.count("ocf:vigil:CloudAddress") == text.count("op start timeout=90s") == 1 + len(more)


def test_an_elastic_ip_needs_consent_and_admits_no_clients():
    rented = Found((), SETTINGS | {"provider": "Amazon EC2", "translated": "yes", "network": ""})
    found = dict.fromkeys(("n1", "n2", "n3"), rented)
    made = plan(found=found)
    assert "replaces the public address" in made.questions[0]
    assert "clients=" not in made.text and "set clients NETWORK" in made.steps[-1]
    with pytest.raises(recipes.WizardError, match="one Elastic IP"):
        plan(found=found, read_ip="192.0.2.8")


def test_the_wizard_for_nfs_needs_its_clients():
    values = {"device": "/dev/vg/nfs", "ip": "192.0.2.11"}
    with pytest.raises(recipes.WizardError, match="clientspec: the network"):
        recipes.named("nfsserver").fill(values)
    assert "clientspec=192.0.2.0/24" in recipes.named("nfsserver").fill(values | {"clientspec": "192.0.2.0/24"})


@pytest.mark.parametrize("name", ["postgresql", "mariadb"])
def test_a_database_listens_only_at_the_addresses_of_cluster_and_service(name):
    assert "listen=cluster,192.0.2.9 tls=true" in plan(name).text
    further = plan(name, read_ip="192.0.2.8", listen="198.51.100.1 198.51.100.2").text
    assert "listen=cluster,192.0.2.9,192.0.2.8,198.51.100.1,198.51.100.2 " in further
    assert 'listen="*" tls=true' in plan(name, listen="*").text
    with pytest.raises(recipes.WizardError, match="expected IP addresses, or"):
        plan(name, listen="0.0.0.0")


def test_an_old_mariadb_is_opened_to_everybody_only_by_name():
    old = dict.fromkeys(("n1", "n2", "n3"), Found((), SETTINGS | {ONE_ADDRESS: "yes"}))
    with pytest.raises(recipes.WizardError, match="add listen='\\*'"):
        plan("mariadb", found=old)
    assert 'listen="*"' in plan("mariadb", found=old, listen="*").text


@pytest.mark.parametrize("name", ["postgresql", "mariadb"])
@pytest.mark.parametrize("changed", ["192.0.2.9", "192.0.2.8"])
def test_a_database_gets_no_address_at_which_it_does_not_listen(name, changed):
    def site(text):
        configuration = Configuration(xml.empty())
        configuration.apply(parse(NODES + text), Mode.CREATE)
        return configuration.root

    text = plan(name, read_ip="192.0.2.8").text
    moved = site(text.replace(f"ip={changed}", "ip=192.0.2.7"))
    [error] = unserved_addresses(site(text), moved)
    assert error.message.endswith("crm resource param db set listen cluster,192.0.2.9,192.0.2.8,192.0.2.7")
    assert [*unserved_addresses(site(""), site(text)), *unserved_addresses(moved, moved)] == []


def test_a_running_database_gets_a_new_address_only_after_its_restart():
    def site(text, **told):
        configuration = Configuration(xml.empty())
        configuration.apply(parse(NODES + text), Mode.CREATE)
        cluster = DocumentTarget(configuration.root, check=False)
        for name, value in {"replication-db": "entitled", **told}.items():
            attributes.put(cluster, attributes.transient("n1", name), value)
        return cluster.load()

    before, after = plan().text, plan(read_ip="192.0.2.8").text
    prepared = plan(listen="192.0.2.8").text
    for base in (site(before), site(prepared, **{"db-pending": "listen_addresses"})):
        [error] = unserved_addresses(base, site(after))
        assert error.message.endswith("crm database restart db")
    assert not list(unserved_addresses(site(prepared), site(after)))


def test_mariadb_needs_a_name_in_the_certificate_of_a_site():
    unnamed = {"n2": Found((), {**SETTINGS, UNNAMED: "yes"})}
    with pytest.raises(recipes.WizardError, match="n2: no standby could verify"):
        plan("mariadb", found=unnamed)
    assert "certificate_names=unchecked" in plan("mariadb", found=unnamed, certificate_names="unchecked").text
