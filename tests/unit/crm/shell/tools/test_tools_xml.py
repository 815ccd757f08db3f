"""`--output-as=xml`: valid by Pacemaker's own schema, and the same elements as Pacemaker's commands give for the same
file.
"""

import re
from pathlib import Path

import pytest
from lxml import etree
from test_tools_like_pacemaker import run_theirs, theirs, words_of
from tools_cib import CIB, Bench, on_a_file

bench = on_a_file
beside = theirs

SCHEMA = Path("/usr/share/pacemaker/api/api-result.rng")
CONSTRAINTS = """<constraints><rsc_location id="l1" rsc="d1" node="n1" score="100"/>
<rsc_colocation id="co1" rsc="g" with-rsc="d1" score="INFINITY"/>
<rsc_colocation id="co2" rsc="d1" with-rsc="c" with-rsc-role="Master" score="5"/>
<rsc_colocation id="co3" rsc="c" with-rsc="g" score="7"/><rsc_location id="l2" rsc="g" node="n1" score="-50"/>
<rsc_ticket id="t1" rsc="d1" ticket="T" loss-policy="stop"/>
<rsc_location id="l3" rsc="g"><rule id="past" score="1"><date_expression id="e1" operation="lt" end="2020-01-01"/></rule></rsc_location>
</constraints>"""
SAME = [
    "crm_simulate -LR -u n2 -d n1 -w false -g T -r U -b V -e W",
    "crm_resource --list",
    "crm_resource -l",
    "crm_resource -O",
    "crm_resource -O -r st -N n1",
    "crm_resource -r d1 -q",
    "crm_resource -r d1 -w",
    "crm_resource -r d1 -g fake",
    "crm_resource -r g -W",
    "crm_resource -r d1 -W",
    "crm_resource -r d1 -a",
    "crm_resource -r g -a",
    "crm_resource -r c -A",
    "crm_resource -r d1 -G class",
    "crm_resource -r d1 --digests -N n1",
    "crm_resource --list-agents ocf:pacemaker",
    "crm_resource --show-metadata ocf:pacemaker:Dummy",
    "crm_resource --validate --class ocf --provider pacemaker --agent Dummy",
    "crm_resource -r nope -U",
    "crm_resource -r d1 -M -N nope",
    "crm_resource -r d1 -Y",
    "crm_resource -Y",
    "crm_resource -r d1 -p x -v y",
    "crm_attribute -n stonith-enabled -G",
    "crm_attribute -N n1 -n loc -G",
    "crm_attribute -n nope -G",
    "crm_attribute -N n1 -l reboot -n t -G",
    "crm_attribute -N n1 -P . -G",
    "crm_error 5 64",
    "crm_error -X -n -l",
    "crm_rule -c -r past",
    "crm_mon",
    "crm_mon --exclude=all --include=nodes",
    "crm_mon -1 -n",
    "crm_mon -1 -D",
    "crm_mon -s",
    "crm_mon -1 --node=n1",
    "crm_mon -1 --node=nope",
    "crm_mon -1 -n --node=n1",
    "crm_mon -1 -n --resource=st",
    "crm_mon -1 --resource=g1",
    "crm_mon -1 --resource=c",
    "crm_mon -1 --resource=nope",
    "crm_mon -1 --exclude=all --include=summary",
    "crm_mon -1 --exclude=all --include=dc,failcounts,maint-mode",
    "crm_mon -1 --exclude=options,operations",
]
VALID = [
    *("crm_mon -1", "crmadmin -N", "crm_verify -L", "crm_resource -Y -N n1", "crm_resource -r d1 -Y -N n1"),
    *("crm_resource --list-standards", "crm_resource --list-ocf-providers", "crm_resource -r d1 --force-check"),
    *("crm_simulate -L", "crm_simulate -LS -d n2", "crm_resource --list-ocf-alternatives Dummy"),
    *("pacemakerd --features", "crm_attribute --nonsense", "crm_simulate -LsU", "crm_simulate -LS -q false -f n1"),
    *("cibadmin -Q", "iso8601 -d 2020-01-01T10:00Z"),
]


@pytest.fixture
def with_constraints(bench: Bench) -> Bench:
    bench.path.write_text(CIB.replace("<constraints/>", CONSTRAINTS))
    return bench


def answer(text: str) -> etree._Element:
    """Return the answer without its time stamps and the command line."""
    root = etree.fromstring(text.encode(), etree.XMLParser(remove_blank_text=True))
    root.attrib.pop("request", "")
    for element in root.iter():
        if element.tag == "last_update":
            element.set("time", "")
        if element.tag in ("xml", "metadata"):
            element.text = re.sub(r"\s+", " ", element.text or "").strip()
        ordered = sorted(element.attrib.items())
        element.attrib.clear()
        element.attrib.update(ordered)
    return root


def shown(root: etree._Element) -> list[str]:
    return etree.tostring(root, pretty_print=True, encoding="unicode").splitlines()


@pytest.mark.parametrize("line", SAME)
@pytest.mark.needs("/usr/sbin/crm_mon")
def test_the_same_elements(with_constraints: Bench, beside: Path, line: str) -> None:
    beside.write_text(with_constraints.path.read_text())
    expected = run_theirs(f"{line} --output-as=xml", beside)
    command, *words = words_of(line)
    ran = with_constraints.run(command, *words, "--output-as=xml")
    assert (ran.code, ran.err) == (expected.returncode, "")
    assert shown(answer(ran.out)) == shown(answer(expected.stdout))


@pytest.mark.parametrize("line", [*SAME, *VALID])
@pytest.mark.needs("/usr/share/pacemaker/api")
def test_valid_by_pacemakers_schema(with_constraints: Bench, line: str) -> None:
    command, *words = words_of(line)
    ran = with_constraints.run(command, *words, "--output-as=xml")
    if "--nonsense" in line:  # The options are invalid, so the request for XML is unknown.
        assert (ran.code, ran.out) == (64, "")
        return
    root = etree.fromstring(ran.out.encode())
    schema = etree.RelaxNG(etree.parse(SCHEMA))
    assert schema.validate(root), f"{schema.error_log.last_error}\n{ran.out}"
    status = root.find("status")
    assert status is not None
    assert status.get("code") == str(ran.code)


def test_text_without_elements_of_its_own_is_quoted(bench: Bench) -> None:
    ran = bench.run("cibadmin", "-Q", "--output-as=xml")
    text = etree.fromstring(ran.out.encode()).findtext("command/output[@source='stdout']")
    assert text == bench.run("cibadmin", "-Q").out
    assert "2020-W01-3" in bench.run("iso8601", "-W", "-d", "2020-01-01", "--output-as=xml").out


def test_the_answer_can_go_to_a_file(bench: Bench, tmp_path: Path) -> None:
    for form, beginning in (("text", "d1\n"), ("xml", "<pacemaker-result ")):
        file = tmp_path / form
        ran = bench.run("crm_resource", "-l", f"--output-as={form}", f"--output-to={file}")
        assert (ran.code, ran.out) == (0, "")
        assert file.read_text().startswith(beginning)
    assert bench.run("crm_resource", "-l", "--output-as=yaml").code == 1
    assert bench.run("crm_resource", "-l", "--output-to=/nowhere/x").code == 73
