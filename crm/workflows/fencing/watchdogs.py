"""Plans the ways in which a node resets itself: by the loss of quorum, or by a poison pill.

The timeouts are a matter of availability, not of safety. The others always wait for the time that follows from them
(`messaging.watchdog.core`, `fencing.poison.times`), and a device that cannot count so fast is refused.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Final

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import quorum
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.target import Target
from crm.config.tables import TIE_BREAKER, WATCHDOG
from crm.config.watchdog import LEAST_TIMEOUT_MS
from crm.core.fencing.configuration import FenceConfiguration
from crm.workflows.driver.plan import Action
from crm.workflows.fencing.plan import Plan, Statement, Trial, device, free_id, step
from crm.workflows.fencing.survey import EXCLUSIVE, NOT_YET, Site
from crm.workflows.fencing.ways import DISK, NotPossible, Request
from crm.workflows.steps.orders import Fencing
from fencing.devices import DEFAULT_TIMEOUT_MS
from fencing.poison import times

LEAST_TIMEOUT_S: Final = LEAST_TIMEOUT_MS // 1000
MAX_TIMEOUT_S: Final = 45
"""With more, the test of a poison pill would exceed the daemon's limit for a device."""
PILL_TIMEOUT_S: Final = 7
"""The longest timeout with which deadtime, head start and pill take less than 20 s. Storage must answer within it."""
PILL_HEAD_START_S: Final = 3
"""A node reads its pill within a second."""
VOTE_S: Final = 30.0
"""Time for a new tie-breaker to answer."""
_VOTE_STAYS: Final = "A third vote that is in use stays, because it cannot be replaced while the cluster runs."
_WATCHDOG_STAYS: Final = "A watchdog that has started stays on, because the other nodes may rely on it."


def by_quorum(target: Target, site: Site, request: Request, present: FenceConfiguration) -> Plan:
    """Plan watchdogs that reset a node without quorum."""
    machines = site.machines
    shortest_ms = max(min(each.fed_ms or LEAST_TIMEOUT_MS, LEAST_TIMEOUT_MS) for each in machines.values())
    in_use_ms = max(each.fed_ms for each in machines.values()) if present.watchdog and site.has_third_vote else 0
    timeout_ms = request.timeout_s * 1000 or in_use_ms or shortest_ms
    steps, warnings = [*_third_vote(target, site, request), *_modules(site)], list(_doubts(site))
    if any((each.fed, each.fed_ms, each.resets) != (each.watchdog, timeout_ms, True) for each in machines.values()):
        rules = {"timeout_ms": timeout_ms, "on_quorum_loss": "reset", "on_crm_loss": "reset"}
        values = {name: {"device": each.watchdog, **rules} for name, each in machines.items()}
        text = f"Start the watchdogs: a node that hangs, or has no quorum, resets itself after {timeout_ms / 1000:g} s."
        steps.append(
            step(text, lambda cluster: cluster.call("fencing.equip", table=WATCHDOG, values=values), _WATCHDOG_STAYS)
        )
    elif timeout_ms > LEAST_TIMEOUT_MS and not request.timeout_s:
        warnings.append(
            f"the watchdogs keep their {timeout_ms / 1000:g} s. For a faster recovery, add --timeout {LEAST_TIMEOUT_S}"
        )
    decided = request.arbiter or request.disk or machines[site.here].tie_breaker in EXCLUSIVE
    if len(machines) % 2 == 0 and not decided:
        warnings.append("if half of the nodes are lost, the others may reset themselves, too. An arbiter prevents that")
    relied_on = present.watchdog and not present.watchdog_ms
    rely = Statement("Let the cluster rely on the watchdogs.", "property fencing-watchdog-timeout=-1")
    return Plan(tuple(steps), tuple(map(Trial, machines)), () if relied_on else (rely,), tuple(warnings), 0)


def _third_vote(target: Target, site: Site, request: Request) -> Iterator[Action]:
    """Yield the steps after which only one side of a split can have quorum."""
    place, machines = request.arbiter or request.disk, site.machines.values()
    if request.arbiter and request.disk:
        raise NotPossible(NOT_YET, ["expected an arbiter or a disk as the third vote, not both"])
    if not place and not site.has_third_vote:
        raise NotPossible(
            "two nodes need a third vote for watchdogs; a ping node is none, because both can reach it",
            ["add --arbiter HOST or --disk DEVICE, or a third node", "or use switched plugs:  crm fencing setup plug"],
        )
    if place and (other := {each.vote_at for each in machines} - {"", place}):
        raise NotPossible(
            NOT_YET, [f"the cluster has the third vote {min(other)}, which cannot be replaced while it runs"]
        )
    pings = any(each.tie_breaker == "ping" for each in machines)
    instead = ", instead of the ping node" if pings else ""
    if not place and pings:
        yield drop_ping_node(site, f"Let the majority decide{instead}.")
    elif not place or all(each.vote_at == place for each in machines):
        if trouble := _vote_trouble(target):
            raise NotPossible(NOT_YET, [trouble])
    elif request.arbiter:
        _check_arbiter(target, site, request)
        use = partial(_use_vote, site, {"type": "arbiter", "address": place}, request.certificate)
        yield step(f"Use the arbiter {place} as the third vote{instead}.", use, _VOTE_STAYS)
    else:
        yield from _disk_steps(site, place, _on_all(target, site.machines, "disk", Fencing(disk=place)), "vote", 0)
        use = partial(_use_vote, site, {"type": "qdisk", "device": place}, "")
        yield step(f"Use {place} as the third vote{instead}.", use, _VOTE_STAYS)


def drop_ping_node(site: Site, text: str) -> Action:
    stays = "The ping node does not return by itself, because all nodes must count the same votes."
    return step(text, partial(_use_vote, site, {"type": "none"}, ""), stays)


def arbiter_commands(cluster: str, address: str) -> tuple[str, ...]:
    """Return what a person types on the third machine."""
    return (
        "vigil-arbiter init",
        f"vigil-arbiter add {cluster} --address {address}",
        "systemctl enable --now vigil-arbiter",
    )


def _check_arbiter(target: Target, site: Site, request: Request) -> None:
    if not request.certificate:
        title = (
            "the arbiter's certificate is missing. "
            "Type this on the arbiter, copy the file that it names, and add --certificate FILE"
        )
        raise NotPossible(title, arbiter_commands(site.cluster, request.arbiter))
    found = _on_all(target, site.machines, "arbiter", Fencing(arbiter=request.arbiter, certificate=request.certificate))
    hosts = [name for name, each in found.items() if each["local"]]
    if hosts:
        raise NotPossible(
            NOT_YET, [f"the arbiter runs on {hosts[0]}, and would fail together with it; expected a third machine"]
        )


def _use_vote(site: Site, values: Mapping[str, str], certificate: str, target: Target) -> None:
    target.call(
        "fencing.equip", table=TIE_BREAKER, values=dict.fromkeys(site.machines, values), certificate=certificate
    )
    if trouble := catching_up.wait(lambda: _vote_trouble(target), VOTE_S):
        raise NotPossible(f"the third vote is configured, but {trouble}")


def _vote_trouble(target: Target) -> str:
    answer = quorum.messaging(target, "quorum")
    detail = answer.get("evidence_detail")
    # A quorum disk always has a master. An arbiter gives its vote only at a split.
    works = not detail or (detail.get("connected", answer.get("evidence_at")) and not quorum.standing(answer)[0].silent)
    return "" if works else "the tie-breaker does not answer all nodes; see:  crm cluster quorum"


def by_pills(target: Target, site: Site, request: Request, present: FenceConfiguration, taken: Collection[str]) -> Plan:
    """Plan poison pills on a shared disk. `taken`: the ids of the configuration."""
    path, machines = request.disk, site.machines
    if not path:
        raise NotPossible(NOT_YET, ["the disk is missing; expected --disk /dev/disk/by-id/..."])
    if others := [name for name, each in machines.items() if each.pill_disks and list(each.pill_disks) != [path]]:
        raise NotPossible(
            NOT_YET, [f"vigil-sbd on {', '.join(others)} watches other disks; see crm help reference/fence-devices"]
        )
    found, timeout_s = _on_all(target, machines, "disk", Fencing(disk=path)), request.timeout_s or PILL_TIMEOUT_S
    made_s = found[site.here]["timeout_s"]
    if made_s and request.timeout_s not in (0, made_s):
        raise NotPossible(NOT_YET, [f"{path} has a timeout of {made_s} s already, which the set-up does not change"])
    timing = times.derive(made_s or timeout_s, found[site.here]["wait_s"] or None)
    steps = [*_disk_steps(site, path, found, "pills", timeout_s), *_modules(site)]
    steps += (
        step(
            f"Start vigil-sbd on {name}, with {each.watchdog}.",
            partial(_prepare, name, "watch", Fencing(disk=path, watchdog=each.watchdog)),
            _WATCHDOG_STAYS,
        )
        for name, each in machines.items()
        if not each.pill_disks
    )
    own = next((each for each in present.devices if each.agent.type == DISK.agent), None)
    wanted = {"pcmk_delay_base": f"{next(iter(machines))}:{PILL_HEAD_START_S}s"} if site.duel and own is None else {}
    if timing.needed_s * 1000 > (present.timeout_ms or DEFAULT_TIMEOUT_MS):
        wanted |= dict.fromkeys(("pcmk_reboot_timeout", "pcmk_off_timeout"), f"{timing.needed_s}s")
    wanted |= {**(own.parameters if own else {}), "devices": path, "pcmk_host_list": " ".join(machines)}
    identity = own.id if own else free_id(taken, "fence-disk", "fence-pill")
    statement = Statement(f"{'Change' if own else 'Add'} the device {identity}.", device(identity, DISK.agent, wanted))
    return Plan(
        tuple(steps),
        tuple(Trial(name, DISK.agent, {"devices": path, "plug": name, "member": "yes"}) for name in machines),
        () if own and own.parameters == wanted else (statement,),
        (f"all nodes reset themselves if {path} is silent for {timing.watchdog_s} s", *_doubts(site)),
        timing.safe_msgwait_s,
    )


def _disk_steps(site: Site, path: str, found: Mapping[str, Any], use: str, timeout_s: int) -> Iterator[Action]:
    def make(target: Target) -> None:
        _prepare(site.here, "format_disk", Fencing(disk=path, use=use, timeout_s=timeout_s), target)
        _need_same(path, _on_all(target, site.machines, "disk", Fencing(disk=path)))

    _need_same(path, found)
    if not found[site.here][use]:
        yield step(
            f"Prepare {path}, which has no data, and check that all nodes see the same disk.",
            make,
            f"What was written to {path} stays, because the set-up erases no disk.",
        )


def _need_same(path: str, found: Mapping[str, Any]) -> None:
    if len({(each["vote"], each["pills"]) for each in found.values()}) > 1:
        raise NotPossible(f"{path} is not the same disk on {' and '.join(found)}; expected one that they share")


def _modules(site: Site) -> Iterator[Action]:
    for name, machine in site.machines.items():
        if machine.softdog:
            yield step(
                f"Load the kernel's own watchdog (softdog) on {name}, also after a boot.",
                partial(_prepare, name, "softdog", Fencing()),
                "softdog stays where it is loaded, because it does nothing until a program uses it.",
            )
        elif machine.module:
            yield step(
                f"Load the watchdog's driver ({machine.module}) on {name} after each boot.",
                partial(_prepare, name, "driver", Fencing(watchdog=machine.watchdog)),
                "The watchdog's driver is still loaded after each boot. It does nothing until a program uses it.",
            )


def _doubts(site: Site) -> Iterator[str]:
    if any(each.softdog for each in site.machines.values()):
        yield "softdog does not reset a node whose kernel hangs. A watchdog of the hardware is safer"
    if site.virtual:
        yield "no watchdog resets a virtual machine while its host has paused it. If that can happen, fence by the host"


def _prepare(node: str, name: str, order: Fencing, target: Target) -> None:
    try:
        target.call("fencing.prepare", node=node, step=name, **order.to_params())
    except ApiError as error:
        raise NotPossible("the set-up has stopped, and can be repeated", [f"{node}: {error.message}"]) from None


def _on_all(target: Target, nodes: Iterable[str], name: str, order: Fencing) -> dict[str, Any]:
    found, problems = {}, []
    for node in nodes:
        try:
            found[node] = target.call("fencing.inspect", node=node, step=name, **order.to_params())
        except ApiError as error:
            problems.append(f"{node}: {error.message}")
    if problems:
        raise NotPossible(NOT_YET, problems)
    return found
