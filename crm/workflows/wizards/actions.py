"""What wizards do on the nodes before their commit, and how they prove the result."""

from collections.abc import Mapping, Sequence
from typing import Final

from crm.admin.verbs import secrets
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.target import read
from crm.workflows.driver.plan import Action, Report, Run
from crm.workflows.wizards import readiness, routed
from crm.workflows.wizards.recipes import WizardError

READY_S: Final = 600
"""Time that a wizard waits for a new database. A longer copy goes on without it."""
ROUTED_S: Final = 60
"""Time that it waits for routers. A router's OSPF may wait 40 s before its first session on a link."""


def prepare_servers(request: Mapping[str, str], passwords: Sequence[tuple[str, str]]) -> Action:
    """Return the call of `database.prepare`. `passwords`: the resources and parameters that get its password."""
    service, servers = request["service"], request["servers"].split()

    def prepare(run: Run) -> None:
        run.tell("Preparing the servers ...")
        password = run.target.call("database.prepare", **request)["password"]
        for resource, name in passwords:
            missing = secrets.hide(run.target, resource, name, password, cib=False)
            if lost := [node for node in servers if node in missing]:
                raise WizardError(f"{', '.join(lost)} left the cluster; run the wizard again when it is back")

    stays = (
        f"A prepared server has the cluster's settings, so {service} stays stopped there, also after a boot. "
        f"{servers[0]} has the data."
    )
    return Action(f"Prepare {service} on {', '.join(servers)}.", prepare, stays)


def keep_secret(resource: str, name: str, value: str) -> Action:
    def delete(run: Run) -> None:
        if (resource, name) in secrets.referred_to(read(run.target)):
            raise WizardError(f"somebody has configured {resource} meanwhile")
        secrets.delete(run.target, resource, name, cib=False)

    text = f"Give each node the {name} of {resource}."
    return Action(text, lambda run: secrets.hide(run.target, resource, name, value, cib=False), delete)


def await_database(name: str, ip: str, servers: Sequence[str], run: Run) -> Report:
    if left := catching_up.wait(lambda: readiness.lacking(read(run.target), name, servers), READY_S, run.tell):
        return Report((), (f"{name} is configured, but not ready yet: {left} The cluster goes on; see:  crm status",))
    return Report((f"{name} serves at {ip}, and each standby follows.",))


def await_routers(name: str, ip: str, run: Run) -> Report:
    run.tell(f"Waiting up to {ROUTED_S} s for the routers ...")
    if left := catching_up.wait(lambda: routed.lacking(read(run.target), name), ROUTED_S):
        return Report((), (f"{name} is configured, but not ready: {left} The nodes keep trying; see:  crm status",))
    return Report((f"The routers have the route to {ip}.",))
