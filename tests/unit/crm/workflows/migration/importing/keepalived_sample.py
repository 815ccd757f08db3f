"""A keepalived.conf with one of each block, for tests that change a line of it."""

from pathlib import Path

from crm.workflows.migration.importing import detect, write

TEXT = """vrrp_script probe {
 script /bin/true
}
vrrp_instance V {
 interface eth0
 virtual_ipaddress {
  192.0.2.7/24
 }
 track_script {
  probe
 }
}
virtual_server 192.0.2.7 25 {
 protocol TCP
 real_server 10.0.0.2 25 {
  HTTP_GET {
   url {
    path /
   }
  }
 }
}
"""


def imported(folder: Path, text: str) -> tuple[str, list[str]]:
    """Return vigil.toml's deadtime with the statements, and the notes."""
    path = folder / "keepalived.conf"
    path.write_text(text)
    found = write.joined(detect.read([path]))
    return f"{found.settings}\n{write.site_crm(found)}", [str(note) for note in found.notes]
