"""Prints the agents, parameters and options of the checkout in the current folder, as `crm.config.releases` names them.

    python tests/releases/features.py > tests/releases/features/VERSION.txt

It asks the real agents.
"""

import os
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree


def parameters(program, *words):
    path = f"{Path(sys.executable).parent}:{os.defpath}"
    environment = {**os.environ, "PYTHONPATH": str(Path.cwd()), "VIGIL_PYTHON": sys.executable, "PATH": path}
    said = subprocess.check_output([program.absolute(), *words], input=b"action=metadata\n", env=environment)
    return [each.get("name") for each in ElementTree.fromstring(said).iter("parameter")]


def owners():
    from crm.cib import options

    for program in sorted(Path("agents/ocf").iterdir()):
        yield f"ocf:vigil:{program.name}", parameters(program, "meta-data")
    for program in sorted(Path("fencing/plugins").glob("[a-z]*")):
        yield f"stonith:{program.name}", parameters(program)
    yield "property", options.CLUSTER_PROPERTIES
    yield "meta", {name for table, names in vars(options).items() if table.endswith("_META") for name in names}


if __name__ == "__main__":
    sys.path.insert(0, str(Path.cwd()))
    sys.stdout.writelines(" ".join([owner, *sorted(names)]) + "\n" for owner, names in owners())
