"""The keys in a TPM outlive the machine's definition, also where libvirt lacks `undefine --keep-tpm`."""

from contextlib import nullcontext

import pytest

from agents.sdk.errors import AgentFailure
from agents.services.guests import definition
from agents.services.guests.definition import Definition, would_lose_tpm


@pytest.mark.parametrize(
    ("backend", "lost"),
    [("type='emulator'", True), ("type='emulator' persistent_state='yes'", False), ("type='passthrough'", False)],
)
def test_only_an_emulated_tpm_without_a_persistent_state_is_at_risk(backend, lost):
    assert would_lose_tpm(f"<domain><devices><tpm><backend {backend}/></tpm></devices></domain>".encode()) is lost


@pytest.mark.parametrize(
    ("version", "snapshots", "stays"),
    [((9, 0), False, False), ((8, 0), False, False), ((8, 0), True, True), ((6, 0), False, True)],
)
def test_a_definition_is_removed_only_in_a_way_that_keeps_the_keys(version, snapshots, stays, tmp_path, monkeypatch):
    file = tmp_path / "vm.xml"
    file.write_text("<domain><devices><tpm><backend type='emulator' version='2.0'/></tpm></devices></domain>")

    def virsh(command, *words, text=""):
        if command == "dumpxml":
            return file.read_text()
        if command == "define":
            return file.write_text(text if version >= (7, 0) else file.read_text())
        if "--keep-tpm" in words and version < (8, 9):
            raise AgentFailure("command 'undefine' doesn't support option --keep-tpm")
        if snapshots:
            raise AgentFailure("cannot delete inactive domain with 1 snapshots")
        assert "--keep-tpm" in words or "persistent_state='yes'" in file.read_text()
        return file.unlink()

    for name, value in {"virsh": virsh, "DEFINED": tmp_path, "SAVED": tmp_path, "KEPT": tmp_path / "kept"}.items():
        monkeypatch.setattr(definition, name, value)
    local = Definition("vm")
    local.agree(local.version(), "packed")
    with pytest.raises(AgentFailure) if stays else nullcontext():
        local.remove()
    assert local.exists is stays and not local.is_edited
