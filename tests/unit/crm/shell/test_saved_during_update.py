"""A configuration that is saved during a rolling update does not bring that update's standby back later."""

import pytest
from test_cluster_rolling_state import UPDATE, cib

from crm.admin.verbs import nodes
from crm.cib import xml
from crm.cib.records import updates
from crm.health.status.read import read
from crm.shell.commandline.tree import run
from crm.workflows.migration.exporting import pacemaker_cib


def updating():
    document = cib()
    updates.write(document, UPDATE)
    updates.hold(document, nodes.node_in(document, "n1"))
    return document


@pytest.fixture
def crm(tmp_path, capsys, monkeypatch):
    """Return a function that runs a command on a CIB. It returns the output and the CIB afterwards."""
    file = tmp_path / "cib.xml"
    monkeypatch.setenv("CIB_file", str(file))

    def typed(document, *words):
        file.write_bytes(xml.to_bytes(document))
        assert run(["--force", *map(str, words)]) == 0, capsys.readouterr()
        return capsys.readouterr().out, xml.parse(file.read_bytes())

    return typed


@pytest.mark.parametrize("words", ["save -", "save xml -", "show", "show xml"])
@pytest.mark.parametrize("mode", ["replace", "update"])
def test_the_standby_does_not_come_back(crm, tmp_path, words, mode):
    text, after = crm(updating(), "configure", *words.split())
    assert updates.held(after) == ("n1",)
    assert ("standby" in text, updates.NAME in text) == (words.startswith("show"),) * 2
    (tmp_path / "saved").write_text(text)
    load = ["configure", "load", *(["xml"] if "xml" in words else []), mode, tmp_path / "saved"]

    later, meanwhile = crm(cib(), *load)[1], crm(updating(), *load)[1]

    assert (read(later, None, 0).nodes[0].state, updates.read(later)) == ("online", None)
    assert updates.read(meanwhile) == updates.read(updating())


def test_the_standby_of_an_administrator_is_saved(crm):
    _, taken_over = crm(updating(), "node", "standby", "n1")
    assert "standby=on" in crm(taken_over, "configure", "save", "-")[0]


def test_an_export_has_no_standby_that_nothing_would_end():
    assert updates.NAME not in xml.to_text(pacemaker_cib.convert(updating())[0])
