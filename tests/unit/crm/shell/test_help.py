"""What a new user sees in `crm --help`."""

import re

import pytest
from test_documentation import unknown

from crm.shell.cluster import service
from crm.shell.commandline.tree import root_group
from crm.shell.main import start
from crm.shell.records import policy_inputs


@pytest.fixture
def shown(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")

    def run(*words):
        assert start(list(words)) == 0
        return capsys.readouterr().out

    return run


@pytest.mark.parametrize("word", ["--help", "-h", "help"])
def test_the_first_screen_has_groups_of_examples_that_the_shell_knows(shown, word):
    screen = shown(word).splitlines()[:24]
    examples = [found[1] for line in screen if (found := re.match(r"  (crm .*?)  ", line))]
    assert {"status", "why", "resource", "node", "configure", "help"} <= {each.split()[1] for each in examples}
    assert [wrong for each in examples for wrong in unknown(root_group(), each)] == []
    assert sum(line.endswith(":") for line in screen) >= 3
    assert max(map(len, screen)) <= 80


def test_the_help_begins_with_the_five_commands(shown):
    first = re.findall(r"(?m)^  crm ((?:[a-z]+ )+)", shown("--help"))[:5]
    assert first == ["cluster init ", "cluster invite ", "cluster join ", "fencing setup ", "protect "]


@pytest.fixture
def fresh_machine(tmp_path, monkeypatch):
    monkeypatch.delenv("CIB_file", raising=False)
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    monkeypatch.setenv("VIGIL_CONFIG", str(tmp_path / "vigil.toml"))
    return tmp_path


@pytest.mark.parametrize(
    "line",
    ["status", "why web", "events", "protect shop", "fencing setup", "export", "cluster check", "cluster invite b"],
)
def test_without_a_configuration_a_command_points_to_init(fresh_machine, line, capsys):
    assert start(line.split()) == 1
    said = capsys.readouterr().err
    assert "crm cluster init" in said and "systemctl" not in said


def test_an_upgrade_check_without_a_cluster_points_to_init(fresh_machine, monkeypatch, capsys):
    monkeypatch.setattr(policy_inputs, "PLACES", (str(fresh_machine / "pengine"),))
    assert start(["cluster", "upgrade-check"]) == 1
    assert "crm cluster init" in capsys.readouterr().err


@pytest.mark.parametrize("command", ["enable", "disable"])
@pytest.mark.parametrize("configured", [False, True])
def test_the_start_at_boot_can_be_set_before_init(fresh_machine, monkeypatch, capsys, command, configured):
    done = []
    monkeypatch.setattr(service, command, lambda: done.append(command))
    if configured:
        (fresh_machine / "vigil.toml").touch()
    assert start(["cluster", command]) == 0 and done == [command]
    assert ("crm cluster init" in capsys.readouterr().err) != configured


@pytest.mark.parametrize("file", ["vigil.toml", "remote.pem", "resolved.json"])
def test_a_stopped_node_is_not_told_to_make_a_new_cluster(fresh_machine, file, capsys):
    (fresh_machine / file).touch()
    assert start(["status"]) == 1
    assert "crm cluster init" not in capsys.readouterr().err


def test_each_command_is_listed_once_and_no_switch_seems_to_take_a_value(shown):
    def check(command, path):
        text = shown(*path, "--help")
        assert "<bool>" not in text and "\\[" not in text, path
        for name in command.list_commands(None) if hasattr(command, "commands") else ():
            if not (below := command.get_command(None, name)).hidden:
                rare = text.partition("Less often")[2].partition("\n\n")[0].partition("\n")[2].replace(",", "").split()
                assert len(re.findall(rf"^  {name}  ", text, re.MULTILINE)) + rare.count(name) == 1, (path, name)
                check(below, (*path, name))

    check(root_group(), ())


def test_the_level_cluster_begins_with_its_health(shown):
    assert re.search(r":\n  (\S+)", shown("cluster", "--help"))[1] == "health"
