"""A report has the logs of databases, and no value of a container's variable."""

import json
from types import SimpleNamespace
from xml.sax.saxutils import quoteattr

import pytest

from agents.databases.mariadb import parameters as mariadb
from agents.databases.postgresql import parameters as postgresql
from crm.admin.verbs import report
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml

CIB = """<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/><nodes/>
<resources><primitive id="wiki" class="ocf" provider="vigil" type="Container"><instance_attributes id="a">
<nvpair id="b" name="options" value={}/></instance_attributes></primitive>
<primitive id="db" class="ocf" provider="vigil" type="PostgreSQL"><instance_attributes id="c">
<nvpair id="d" name="logfile" value="{}"/></instance_attributes></primitive>
<primitive id="unit" class="systemd" type="shop"/></resources><constraints/></configuration><status/></cib>"""


@pytest.mark.parametrize(
    "options",
    [
        "--env APP_KEY=zq1",
        "--env=APP_KEY=zq1zq1zq1==",
        "-e A=zq1 -e 'B=one zq1 two' --env C",
        "'--env=B=it'\"'\"'s zq1 too'",
        '-e B="one zq1"',
        "-eB=zq1zq1zq1",
        "--env 'OPEN=zq1",
    ],
)
def test_the_log_of_a_database_is_there_and_variables_are_hidden(options, tmp_path, monkeypatch):
    log, own = tmp_path / "db.log", tmp_path / "vigil.log"
    monkeypatch.setenv("HA_RSCTMP", str(tmp_path))
    for each in (log, own, tmp_path / "Folders-wiki-files.errors"):
        each.write_text(f"ready\npodman run {options}\n")
    (tmp_path / "journalctl").write_text(f'#!/bin/sh\necho "$@"; /bin/cat {log}; echo no login as zq1-of-unit\n')
    (tmp_path / "systemctl").write_text("#!/bin/sh\necho Environment=DB_PASSWORD=zq1-of-unit\n")
    for name in ("journalctl", "systemctl"):
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    cib = CIB.format(quoteattr(f"{options} --publish 80:80"), log)
    (tmp_path / "cib").mkdir()
    (tmp_path / "cib/cib.xml").write_text(cib)
    (tmp_path / "resolved.json").write_text(json.dumps({"paths": {"state_dir": str(tmp_path), "log_file": str(own)}}))
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    folder = tmp_path / "report"
    report.gather(DocumentTarget(xml.parse(cib), check=False), folder, report.Wanted(0, 1, others=False))
    assert (folder / "logs/db/db.log").read_text().startswith("ready\n")
    assert (folder / "logs/keepers/Folders-wiki-files.errors").read_text().startswith("ready\n")
    assert "-u shop.service" in (folder / "logs/units/shop.service.txt").read_text()
    assert "--publish 80:80" in (folder / "cib.xml").read_text()
    assert [each.name for each in folder.rglob("*") if each.is_file() and "zq1" in each.read_text()] == []


@pytest.mark.parametrize(("agent", "given"), [("PostgreSQL", postgresql.Parameters), ("MariaDB", mariadb.Parameters)])
def test_the_default_log_is_that_of_the_agent(agent, given):
    cib = xml.parse(CIB.format('""', "").replace("PostgreSQL", agent))
    assert report.database_logs(cib) == {"db": given.log_path.fget(SimpleNamespace(logfile="", instance="db"))}
