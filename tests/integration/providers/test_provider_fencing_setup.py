"""`crm fencing setup` for rented servers, in a lab with the mock provider."""

import json

import browsing
import pytest
from conftest import make_labs
from fenced_labs import setup_with_test
from filling import fill, press
from playwright.sync_api import expect

from crm.shell.lab import cluster
from crm.shell.lab.layout import OUTSIDE_ADDRESS, ProviderName, TieBreaker
from crm.shell.lab.provider.server import DIALECTS

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.needs("root", "namespaces", "nft")]


def options(provider):
    dialect = DIALECTS[provider]
    return [f"url=http://{OUTSIDE_ADDRESS}{dialect.path}", *([f"region={dialect.region}"] if dialect.region else [])]


def deadtimes_ms(lab):
    found = set()
    for node in lab.lab.nodes:
        with cluster.api(lab.lab, node) as client:
            found.add(client.call("membership")["deadtime_ms"])
    return found


@pytest.mark.parametrize(("provider", "deadtime_ms"), [(ProviderName.HETZNER, 5000), (ProviderName.AWS, 10_000)])
def test_the_set_up_refuses_what_cannot_work_and_then_configures_and_tests_the_fencing(provider, deadtime_ms):
    with make_labs() as make:
        lab = make(provider=provider, tie_breaker=TieBreaker.PING)
        lab.ask("provider-times", times={"power_off_s": 0.5, "power_on_s": 0.5})
        credential = lab.lab.provider_credential.read_text().strip()
        given = [word for option in options(provider) for word in ("--option", option)]

        def set_up(*words):
            ended = lab.crm("n1", "fencing", "setup", provider, *given, *words, check=False)
            assert credential not in ended.stdout + ended.stderr
            return ended.returncode, ended.stdout + ended.stderr

        with_file = ("--password-file", str(lab.lab.provider_credential))
        before = lab.crm("n1", "configure", "show").stdout
        assert "the credential is missing" in set_up("--no-test")[1]
        assert "lacks its addresses" in set_up(*with_file, "n2=other", "--no-test")[1]
        for fault, words in {"revoked": "credential", "read-only": "lacks a right", "failing": "does not work"}.items():
            lab.ask("provider-fault", fault=fault, node="n2")
            code, said = set_up(*with_file, "--no-test")
            lab.ask("provider-heal")
            assert code == 1 and "n2: the provider" in said and words in said
        assert lab.crm("n1", "configure", "show").stdout == before

        said = setup_with_test(lab, provider, *given, *with_file)
        assert credential not in said and "n2 went down, and no other node" in said and "there is no failover" in said
        assert "no real provider has been tried" in said and "a ping node proves little" in said
        assert "cibsecret" not in said
        assert deadtimes_ms(lab) == {deadtime_ms}
        cib = cluster.run(lab.lab, "n2", ["cibadmin", "-Q"], capture_output=True, text=True).stdout
        assert "lrm://" in cib and credential not in cib
        assert set_up("--no-test")[1].startswith("unchanged") and set_up(*with_file)[1].startswith("unchanged")
        assert json.loads(lab.crm("n2", "fencing", "check", "--json").stdout)["good"]

        assert set_up("--deadtime", "2", "--no-test")[0] == 0 and deadtimes_ms(lab) == {2000}
        at = lab.ask("partition", nodes=["n1"])["at"]
        lab.wait(lambda: lab.fenced_since(at) != [], "nobody was fenced")
        lab.ask("heal")
        lab.wait_formed()
        assert lab.fenced_since(at) == ["n2"]


@browsing.NEEDS
def test_the_console_sets_the_fencing_up_and_keeps_the_credential_secret():
    provider = ProviderName.HETZNER
    with browsing.site(2, 1, provider=provider, tie_breaker=TieBreaker.NONE) as site, site.visit() as page:
        credential = site.lab.lab.provider_credential.read_text().strip()
        page.goto("/configuration/fencing/setup")
        press(page, "Rented servers of Hetzner Cloud")
        fill(page, {"Credential": credential, "Options": " ".join(options(provider))})
        press(page, "Show the plan")
        assert credential not in page.content()
        press(page, "Set up without the test")
        expect(page.locator("#state")).to_contain_text("If n2 fails, its services start elsewhere")
        assert credential not in page.content() + site.lab.crm("n2", "configure", "show").stdout


def test_a_new_credential_lets_the_cluster_fence_a_lost_node_and_reaches_it_later():
    provider = ProviderName.HETZNER
    with make_labs() as make:
        lab = make(provider=provider, tie_breaker=TieBreaker.NONE)
        lab.ask("provider-times", times={"power_off_s": 0.5, "power_on_s": 0.5})
        given = [word for option in options(provider) for word in ("--option", option)]
        set_up = ("--force", "fencing", "setup", provider, "--password-file", str(lab.lab.provider_credential))
        lab.crm("n1", *set_up, *given, "--no-test")
        lab.crm("n1", "resource", "secret", "fence-hetzner", "set", "password", "x" * 64)

        lab.ask("crash", node="n2")
        lab.wait(lambda: "UNCLEAN" in lab.crm("n1", "status", check=False).stdout, "n2 is not lost")
        assert "n2 is not online" in lab.crm("n1", *set_up, "--deadtime", "3", check=False).stderr
        assert "the old credential stays on n2" in lab.crm("n1", *set_up).stdout
        lab.wait_formed()  # Only the fencing switches n2 on again.

        assert "Store the credential on all nodes" in lab.crm("n1", *set_up, "--no-test").stdout
        assert lab.crm("n1", *set_up).stdout.startswith("unchanged")

        lab.crm("n1", "resource", "param", "fence-hetzner", "set", "pcmk_host_map", "n2:former")
        lab.crm("n1", *set_up, "--no-test")
        assert "pcmk_host_map" not in lab.crm("n1", "configure", "show").stdout
