"""`crm help` still finds the pages and sections that have moved."""

import pytest

from crm.admin.manual import sections, topics
from crm.shell.commandline.tree import run

FORMER_GUIDE = """
    alerts applications arbiter automation availability backup busy-machines changes-by-hand checks configuration
    console-configuration console corosync data deploy dns-names drill events-and-metrics everyday fencing-setup
    fencing installation keepalived kept-files lab life-of-a-node links migration monitoring other-managers
    placement planning probe-port protect quick-start quorum-disk quorum rehearsal remote-administration
    remote-nodes replication secrets storage troubleshooting two-servers unfit-nodes uninstall updates virtual-ip
    watchdog where-data-belong
"""


@pytest.mark.parametrize("name", FORMER_GUIDE.split())
def test_each_former_page_of_the_guide_is_found_in_all_its_spellings(name):
    topic = topics.find(f"guide/{name}")
    assert topic is not None
    assert topics.find(name) == topics.find(f"docs/guide/{name}.md") == topic


@pytest.mark.parametrize(
    ("word", "heading"),
    [
        ("guide/fencing-setup", "Set up fencing"),
        ("fencing-setup#switched-plugs", "Switched plugs"),
        ("arbiter", "Two nodes with a network arbiter"),
        ("guide/arbiter#who-wins", "The network arbiter"),
        ("guide/quorum#who-survives-a-cut", "Who survives a cut"),
        ("quorum", "Quorum and tie-breakers"),
    ],
)
def test_help_shows_the_text_at_its_present_place(word, heading, capsys):
    assert run(["help", word]) == 0
    assert capsys.readouterr().out.splitlines()[0] == heading


def test_each_former_address_is_gone_and_leads_to_one_that_exists():
    pages = topics.pages().items()
    present = {each.address for name, path in pages for each in sections.split(name, path.read_text("utf-8"))}
    former = topics.former_pages()
    assert set(former.values()) - present == set()
    assert set(former) & present == set()
