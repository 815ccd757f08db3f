"""A right agent whose parts can be replaced by mistakes, and a machine on which such an agent can do no harm."""

import json
import os
import subprocess
import sys
from pathlib import Path

SCRIPT = """#!{interpreter}
P=/run/shop/$OCF_RESOURCE_INSTANCE.pid ROLE=$HA_RSCTMP/role
: "${{OCF_RESKEY_program:={folder}/shopd}}" "${{OCF_RESKEY_config:={folder}/shop.conf}}"
exists() {{ read pid <$P && read _ name state _ </proc/$pid/stat && [ $state != Z ]; }} 2>/dev/null
ours() {{ {ours}; }}
has() {{ [ -e "$1" ] || {{ echo "ocf-exit-reason:no $1" >&2; exit 5; }}; }}
score() {{ crm_master -l reboot -v 10; }}
gone() {{ while ours; do sleep 0.02; done; }}
case "$1" in
meta-data) echo '<resource-agent name="shop"><version>1.1</version><parameters>
    <parameter name="program"><content type="string" default="{folder}/shopd"/></parameter>
    <parameter name="config"><content type="string" default="{folder}/shop.conf"/></parameter></parameters><actions>
    <action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
    <action name="monitor" timeout="20s" interval="10s"/>{actions}</actions></resource-agent>' ;;
start) ours && exit
    has $OCF_RESKEY_program; has $OCF_RESKEY_config; {prepare}; rm -f $ROLE
    {launch} </dev/null >/dev/null 2>&1 &
    {note} || exit 1
    {wait}; score ;;
stop) {before_stop}
    if ours; then {end}; fi; rm -f $P $ROLE ;;
monitor) {before_monitor}
    ours || {stopped}
    {renew}; [ ! -e $ROLE ] || exit 8 ;;
promote) ours || exit 7; {promote} ;;
demote) {demote} ;;
*) exit 3 ;;
esac
"""
RIGHT = {
    "interpreter": "/bin/sh",
    "ours": 'exists && [ "$name" = "(shopd)" ]',
    "prepare": "mkdir -p /run/shop",
    "launch": "setsid $OCF_RESKEY_program 600",
    "end": "kill $pid; kill -CONT $pid; gone",
    "note": "echo $! >$P",
    "wait": "until ours; do sleep 0.02; done",
    "stopped": "exit 7",
    "renew": "score",
    "promote": "touch $ROLE",
    "demote": "ours || exit 7; rm -f $ROLE",
    **dict.fromkeys(("actions", "before_stop", "before_monitor"), ""),
}
ROLES = {"actions": '<action name="promote" timeout="20s"/><action name="demote" timeout="20s"/>'}


def plant(folder: Path, **parts: str) -> None:
    (folder / "shopd").symlink_to("/bin/sleep")
    (folder / "shop.conf").touch()
    (folder / "own").mkdir()
    (folder / "own/shop").write_text(SCRIPT.format(folder=folder, **RIGHT | parts))
    (folder / "own/shop").chmod(0o755)


def on_own_machine(folder: Path, script: str) -> str:
    """Run a script with its own processes, network and /run, so that no test relies on the isolation that it tests."""
    user = ["--map-root-user"] if os.geteuid() else []
    command = ["unshare", *user, "--pid", "--net", "--kill-child", "--mount-proc", "sh", "-c"]
    prepare = f'mount -t tmpfs run /run && mkdir /run/shop || exit; CRM="{sys.executable} -m crm.shell.main"\n'
    return subprocess.run([*command, prepare + script], cwd=folder, stdout=subprocess.PIPE, text=True).stdout


def faults(folder: Path, **parts: str) -> dict[str, dict[str, str]]:
    """Return the rules that an agent with these parts does not keep."""
    plant(folder, **parts)
    rules = json.loads(on_own_machine(folder, "$CRM ra test --json own/shop; exit"))["rules"]
    return {rule["rule"]: rule for rule in rules if (rule["counts_as"] or rule["verdict"]) != "holds"}
