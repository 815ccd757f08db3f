"""Types the commands of docs/recipes/ into the emulated machines."""

import re
from collections.abc import Mapping

from lxml import etree
from rig import Rig
from rig_image import PROJECT
from rig_stages import settle

ADDRESS = "10.77.0.100"
NAMES = {
    "alpha": "n1",
    "beta": "n2",
    "10.0.0.": "10.77.0.",
    "10.0.2.": "10.77.2.",
    "/dev/sdb": "/dev/vdb",
    "/dev/sdc": "/dev/vdc",
}
"""What the manual calls the parts of the rig."""


def commands(page: str, heading: str, names: Mapping[str, str] = NAMES) -> str:
    """Return the indented lines below the heading that has these words, as a script. The image has all packages."""
    sections = re.split(r"^#+ ", (PROJECT / "docs/recipes" / page).read_text(), flags=re.MULTILINE)
    (section,) = (each for each in sections if heading in each.partition("\n")[0])
    script = "\n".join(re.findall(r"^    (?!apt-get)(.*)", section, re.MULTILINE))
    assert script, f"{page} has no commands below {heading}"
    for name, here in names.items():
        script = script.replace(name, here)
    return f"set -e\n{script}\n"


def configure_slowly(rig: Rig, script: str) -> None:
    """Type commands that change the configuration, and wait for the cluster.

    The times of a recipe are for real machines. So the commands work on a copy, and the cluster gets it with longer
    timeouts and fewer monitors. Monitors of a role stay, because they set the promotion scores.
    """
    rig.run("n1", f"cibadmin -Q > /run/copy.xml; export CIB_file=/run/copy.xml\n{script}")
    configuration = etree.fromstring(rig.run("n1", "cat /run/copy.xml")).find("configuration")
    for operation in configuration.iter("op"):
        operation.set("timeout", "600s")
        if operation.get("name") == "monitor" and not operation.get("role"):
            operation.set("interval", "300s")
    rig.run("n1", "cibadmin --replace --scope configuration --xml-pipe", etree.tostring(configuration).decode())
    settle(rig)
