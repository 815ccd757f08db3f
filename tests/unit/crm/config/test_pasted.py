"""Pasted and mistyped vigil.toml files.

Each message names the place and the likely mistake. All mistakes are reported at once.
"""

from pathlib import Path

import pytest

from crm.config.loading import load, loads
from crm.config.problems import ConfigError

NODES = '[node]\nname = "a"\n[[nodes]]\nname = "a"\nid = 1\naddresses = ["10.0.0.1"]\n'


def problems(text: str) -> str:
    with pytest.raises(ConfigError) as refused:
        loads(text)
    return str(refused.value)


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ("name = “web”", "column 8 has a typographic quote"),
        ("name = ‘web’", "write ' instead"),
        ('name\u00a0= "web"', "column 5 has a no-break space"),
        ('na\u200bme = "web"', "column 3 has an invisible character"),
    ],
)
def test_typographic_characters_from_a_web_page_are_reported(line: str, says: str) -> None:
    assert says in problems(f"[cluster]\n{line}\n{NODES}")


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ('[cluster]\nname = "w"\n[[node]]\nname = "a"\nid = 1\naddresses = ["10.0.0.1"]\n', "did you mean [[nodes]]?"),
        (f'[[cluster]]\nname = "w"\n{NODES}', "[[cluster]] is not known; did you mean [cluster]?"),
        ('[cluster]\nname = "w"\n[nodes]\nname = "a"\nid = 1\n', "[nodes] is not known; did you mean [[nodes]]?"),
    ],
)
def test_brackets_of_a_section_are_corrected(text: str, says: str) -> None:
    found = problems(text)
    assert says in found
    assert "Section" not in found


def test_a_wrong_type_hides_no_other_mistake() -> None:
    text = '[cluster]\nname = "w"\n' + NODES.replace("id = 1", 'id = 1\nvotes = "1"')
    found = problems(text + '[[nodes]]\nname = "b"\nid = 1\naddresses = ["10.0.0 .2"]\n')
    assert "nodes.1.votes" in found
    assert "id 1 is already that of a" in found
    assert "10.0.0 .2" in found


def test_deep_nesting_is_refused() -> None:
    assert "nested too deeply" in problems("a=" + "[" * 100_000 + "]" * 100_000)


@pytest.mark.parametrize("pasted", ["bond0.100@bond0", "enp94s0f1.100@enp94s0f1", "bond0.100"])
def test_the_name_of_a_vlan_may_have_its_parent_as_ip_address_prints_it(pasted: str) -> None:
    text = f'[cluster]\nname = "w"\n{NODES}[[links]]\ninterface = "{pasted}"\n'
    assert loads(text).links[0].interface == pasted.partition("@")[0]


def test_the_label_of_an_address_is_no_interface() -> None:
    text = f'[cluster]\nname = "w"\n{NODES}[[links]]\ninterface = "eth0:1"\n'
    assert "links.1.interface: expected the name of an interface" in problems(text)


@pytest.mark.parametrize(
    ("section", "says"),
    [
        ('[timers]\ndeadtime_ms = "2000"\n', 'vigil.toml:10: timers.deadtime_ms: expected a valid integer, got "2000"; write it without quotes: 2000'),
        ('[[links]]\nport = " 05405"\n', "vigil.toml:10: links.1.port: expected a valid integer, got \" 05405\"; write it without quotes: 5405"),
        ('[quorum]\ntwo_node = "True"\n', "vigil.toml:10: quorum.two_node: expected a valid boolean, got \"True\"; write it without quotes: true"),
        ("[events]\nfolder = 7\n", 'vigil.toml:10: events.folder: expected a valid string, got 7; write it in quotes: "7"'),
    ],
)  # fmt: skip
def test_extra_or_missing_quotes_are_reported(section: str, says: str) -> None:
    assert says in problems(f'[cluster]\nname = "w"\n{NODES}{section}').splitlines()


@pytest.mark.parametrize(
    ("text", "says"),
    [
        (f'```toml\n[cluster]\nname = "w"\n{NODES}```\n', "vigil.toml:1: has the ``` of a code block around the copied file; delete it, and the one in line 10"),
        (f'# \u2028\n[cluster]\r\nname = "w"\n{NODES}  ~~~', "vigil.toml:10: has the ~~~ of a code block around the copied file; delete it"),
        (f'> [cluster]\n> name = "w"\n{NODES}', "vigil.toml:1: begins with the > of a quoted mail; delete it from each line"),
    ],
)  # fmt: skip
def test_marks_around_a_copied_file_are_named(text: str, says: str) -> None:
    assert problems(text) == says


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ("name = shop", 'vigil.toml:2: is not TOML: invalid value (column 8); write text in quotes: "shop"'),
        ("two_node = Yes # both", "vigil.toml:2: is not TOML: invalid value (column 12); write true"),
        ("name = ]", "vigil.toml:2: is not TOML: invalid value (column 8)"),
    ],
)
def test_a_word_without_quotes_is_named(line: str, says: str) -> None:
    assert problems(f"[cluster]\n{line}\n[node]\n") == says


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ('name = "w";', "delete the semicolon"),
        ("; the web cluster", "a comment begins with #"),
        ("// the web cluster", "a comment begins with #"),
        ("name: w", "write = instead of :"),
        ("cluster {", "crm import FILE"),
        ("votes = 01", "without a zero"),
        ("deadtime_ms = 2s", "the key names its unit"),
        ('name = "w"\nname = "v"', "vigil.toml:3: name has a value already"),
        ("[node]", "vigil.toml:3: [node] is in the file already"),
    ],
)
def test_habits_of_other_formats_are_named(line: str, says: str) -> None:
    assert says in problems(f"[cluster]\n{line}\n{NODES}")


@pytest.mark.parametrize(
    ("section", "meant"),
    [
        ("[quorum]\ntwo-node = true\n", "two_node"),
        ("[timers]\ndeadtime = 2000\n", "deadtime_ms"),
        ("[Quorum]\ntwo_node = true\n", "quorum"),
    ],
)
def test_a_name_that_is_nearly_right_is_corrected(section: str, meant: str) -> None:
    assert f"did you mean {meant}? expected one of " in problems(f'[cluster]\nname = "w"\n{NODES}{section}')


@pytest.mark.parametrize(
    ("data", "says"),
    [
        ('[cluster]\nname = "Büro"\n'.encode("cp1252"), ":2: has the byte 0xfc, which is not UTF-8; in the Windows code page 1252 it is 'ü'"),
        ("[cluster]\n".encode("utf-16"), ":1: is UTF-16 text, not UTF-8"),
    ],
)  # fmt: skip
def test_a_file_in_another_encoding_says_which(tmp_path: Path, data: bytes, says: str) -> None:
    path = tmp_path / "vigil.toml"
    path.write_bytes(data)
    with pytest.raises(ConfigError) as refused:
        load(path)
    assert f"{path}{says}" in str(refused.value)


def test_files_of_windows_and_old_macs_are_read(tmp_path: Path) -> None:
    path, text = tmp_path / "vigil.toml", f'[cluster]\nname = "w"\n{NODES}'
    for ending in ("\n", "\r\n", "\r"):
        path.write_bytes(b"\xef\xbb\xbf" + text.replace("\n", ending).encode())
        assert load(path).cluster_name == "w"
