"""Inspects a node for `crm protect --compose`, and installs and removes the units of projects and their keeper.

A step takes the orders of all projects at once, because each start of the keeper surveys all of them.
"""

import grp
import json
import os
import pwd
import shutil
import socket
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from agents.common.linux import durable, presence
from agents.common.process.waiting import poll
from agents.runner.containers import boot_guard, duties
from agents.runner.containers.container_names import DOCKER
from agents.runner.containers.engine import Container
from agents.runner.host import StepError, run
from agents.runner.repair.projects import STEADY_S
from agents.services.compose import (
    agreement,
    checks,
    docker,
    facts,
    images,
    late_volumes,
    leftovers,
    mirrored,
    outlook,
    outsiders,
    project,
    record,
    starting,
)
from agents.services.compose.docker import Invocation
from agents.services.compose.facts import Host, Neighbour, Order
from agents.services.compose.images import FAILURES, Exchange, Settings
from agents.services.compose.project import Json
from agents.services.compose.record import Record
from agents.services.units.writes import layers
from agents.storage.mirror.scope import is_within

UNITS: Final = Path("/etc/systemd/system")
FIRST_ANSWER_S: Final = 90
"""Time for a keeper that has just been started to open its port."""
GRACE_S: Final = 10
"""Docker's time between the request to end and the kill, unless the service has its own."""
_HEAD: Final = "# Written by crm protect --compose. Put your changes into a drop-in.\n"
_UNIT: Final = """\
[Unit]
Description=Compose project {name}
Requires=docker.service
After=docker.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart="{python}" -P -m agents.services.compose.starting {name}
ExecStop={docker} compose --project-name {name} stop
TimeoutStartSec={start_s}
TimeoutStopSec={stop_s}

[Install]
WantedBy=multi-user.target
"""
_KEEPER: Final = """\
[Unit]
Description=Images of the Compose projects of {keeper}
Wants=docker.service
After=docker.service
StartLimitIntervalSec=0

[Service]
ExecStart="{python}" -P -m agents.services.compose.keeper {keeper}
Restart=always
RestartSec=1

[Install]
WantedBy=multi-user.target
"""


def inspect(orders: Sequence[Order]) -> list[Host]:
    """Return an answer for each order. Only the first one has the node's projects and accounts."""
    try:
        node = _inspect_node()
    except (StepError, OSError) as error:
        node = Host(str(error))
    with ThreadPoolExecutor(os.process_cpu_count()) as threads:
        first, *more = threads.map(partial(_inspect_project, node), orders)
    return [first, *(replace(each, projects=(), users={}, groups={}) for each in more)]


def _inspect_node() -> Host:
    if shutil.which("docker") is None:
        return Host("it lacks Docker; expected docker with its plugin compose")
    info = docker.call("GET", "/info")
    if any("userns" in each for each in info.get("SecurityOptions") or ()):
        return Host("its Docker has userns-remap, with which this command is not tested")
    docker.run_compose("version")
    return Host(
        engine={"folder": info["DockerRootDir"], "storage driver": info["Driver"], "processor": info["Architecture"]},
        projects=_list_projects(),
        free_ports=list(filter(_is_free, facts.PORTS)),
        users={each.pw_name: each.pw_uid for each in pwd.getpwall()},
        groups={each.gr_name: each.gr_gid for each in grp.getgrall()},
    )


def _inspect_project(node: Host, order: Order) -> Host:
    if node.problem:
        return node
    try:
        name, lacks = order.name or _find_name(order.folder, node.projects), list(outlook.list_lacks(order))
        host = replace(node, name=name, lacks=lacks, folder=order.folder and os.path.realpath(order.folder))
        if not name:
            return host
        containers, found = docker.describe(docker.list_containers(name)), record.read(name)
        host = _add_containers(host, containers, found)
        return _add_survey(host, order, containers, found) if order.folder and (host.running or found) else host
    except (StepError, OSError) as error:
        return Host(str(error))


def _add_containers(host: Host, containers: Sequence[Json], found: Record | None) -> Host:
    # A keeper keeps its name when its first project leaves.
    kept = (each for each in Settings.load_all() if host.name in (each.name, each.keeper))
    settings = min(kept, key=lambda each: each.name != host.name, default=None)
    own = [Container.of(DOCKER, each) for each in containers if not project.is_one_off(each)]
    return replace(
        host,
        running=any(each.running for each in own),
        has_record=found is not None,
        port=settings.port if settings else 0,
        keeper=settings.keeper_name if settings else "",
        containers=docker.read_states(containers),
        working=[each.name for each in own if found and each.service in found.duties and _works(each)],
        restarting=[each.name for each in own if each.starts_at_boot],
        listens=sorted({place for each in own for place in each.ports}),
        stop_s=facts.LEAST_STOP_S + sum(each["Config"].get("StopTimeout") or GRACE_S for each in containers),
    )


def _works(container: Container) -> bool:
    if not container.running:
        return container.started_s > 0 and not container.exit_code
    is_steady = container.ended_s <= 0 or time.time() - container.started_s >= STEADY_S  # It may be in a loop.
    return is_steady and container.health != "unhealthy"


def _add_survey(host: Host, order: Order, containers: Sequence[Json], found: Record | None) -> Host:
    called = agreement.find_home(found.invocation if found else _find_invocation(containers), containers)
    site = outlook.read_site(called, order.ip, lambda path: any(is_within(path, each) for each in order.followed))
    try:
        config = called.resolve(
            {*(project.read_label(each, "service") for each in containers), *(found.images if found else ())}
        )
        if found and not host.running:
            services = project.choose_started(config, found.images, found.chosen)
        else:
            services = project.choose_services(config, containers)
        survey = outlook.judge(called, config, services, containers, site).survey
    except StepError as error:
        return replace(host, survey=facts.Survey(problems=[outlook.explain(called, error)]))
    survey = replace(survey, problems=[*survey.problems, *_list_lost_images(services, containers)])
    if os.path.realpath(called.folder) != os.path.realpath(order.folder):
        survey = replace(survey, problems=[f"its project {host.name} is in {called.folder}, and not in {order.folder}"])
    return replace(host, survey=survey, files=called.files, private=sorted(set(_list_private(containers))))


def _list_private(containers: Sequence[Json]) -> Iterator[str]:
    for each in (Container.of(DOCKER, one) for one in containers if not project.is_one_off(one)):
        yield from layers.places_of(replace(each, private=tuple(one for one in each.private if one[1] == "/")))


def _list_lost_images(services: Sequence[str], containers: Sequence[Json]) -> Iterator[str]:
    """Yield the images that no spare could get. containerd's store lets a container outlive its image."""
    for each in containers:
        if (name := project.read_label(each, "service")) in services and not docker.find_image(each["Image"]):
            yield f"Docker no longer has the image of {name}; let it use the present one:  docker compose up -d"


def _list_projects() -> list[Neighbour]:
    found = outsiders.list_running()
    for each in (each for each in Settings.load_all() if all(each.name != other.name for other in found)):
        if noted := record.read(each.name):
            folder, written = os.path.realpath(each.folder), outlook.read(each.name).get("folders", ())
            found.append(Neighbour(each.name, folder, networks=[*noted.networks], written=written))
    return found


def _find_name(folder: str, projects: Sequence[Neighbour]) -> str:
    """Return the project that Compose has started from a folder, or that the cluster has for it."""
    real = os.path.realpath(folder)
    names = {each.name for each in projects if each.folder == real}
    names |= {each.name for each in Settings.load_all() if os.path.realpath(each.folder) == real}
    if len(names) > 1:
        raise StepError(f"{folder} has the projects {' and '.join(sorted(names))}; expected one in each folder")
    return Order(names.pop()).name if names else ""


def _find_invocation(containers: Sequence[Json]) -> Invocation:
    own = (each for each in containers if each["State"]["Running"] and not project.is_one_off(each))
    if (newest := max(own, key=lambda each: Container.of(DOCKER, each).created_s, default=None)) is None:
        raise StepError("the project does not run any more")
    return Invocation.of(newest)


def _is_free(port: int) -> bool:
    with suppress(OSError), socket.create_server(("", port)):
        return True
    return False


def install(orders: Sequence[Order], resolved: str) -> None:
    """Write the units, and start the keeper. The node `home` gets the records. The containers stay as they are."""
    facts.HOME.mkdir(exist_ok=True)
    durable.flush(facts.HOME.parent)
    with ThreadPoolExecutor(os.process_cpu_count()) as threads:
        keepers = set(threads.map(partial(_install_project, resolved), orders))
    for each in Settings.load_all():  # A project that was alone may have got neighbours.
        if each.keeper_name in keepers and (found := record.read(each.name)):
            duties.write(facts.name_unit(each.name), found.duties, has_neighbours=each.has_neighbours())
    for keeper in keepers:
        durable.write(UNITS / facts.name_keeper(keeper), _HEAD + _KEEPER.format(keeper=keeper, python=sys.executable))
        run("systemctl", "enable", facts.name_keeper(keeper))
        run("systemctl", "restart", facts.name_keeper(keeper))
    run("sync", "--file-system", UNITS)


def _install_project(resolved: str, order: Order) -> str:
    """Return the name of its keeper."""
    cluster = json.loads(Path(resolved).read_bytes())
    name, node, own_id = order.name, cluster["node"]["name"], str(cluster["node"]["id"])
    peers = [str(each["id"]) for each in cluster["nodes"] if each["name"] in order.nodes and each["name"] != node]
    if presence.exists(file := UNITS / facts.name_unit(name)) and not presence.exists(Settings.locate(name)):
        raise StepError(f"{file} exists; expected no unit with that name")
    keeper = order.keeper or (Settings.load(name).keeper_name if presence.exists(Settings.locate(name)) else name)
    Settings(name, order.folder, own_id, peers, order.port, resolved, keeper).save()
    if node == order.home:
        _write_record(name, own_id)
    if order.is_mirrored:
        durable.write(mirrored.locate_mark(name), "")
    else:
        durable.delete(mirrored.locate_mark(name))
    if node != order.home and not (order.is_mirrored or os.path.ismount(facts.HOME / name)):
        # A set-up that was given up may have begun here.
        (facts.HOME / name / record.FILE).unlink(missing_ok=True)
    values = {"name": name, "python": sys.executable, "docker": shutil.which("docker")}
    durable.write(file, _HEAD + _UNIT.format(**values, start_s=facts.START_S, stop_s=order.stop_s))
    return keeper


def _write_record(name: str, node: str) -> None:
    containers = docker.describe(docker.list_containers(name))
    if not any(each["State"]["Running"] for each in containers) and record.read(name):
        return
    first = Record(agreement.find_home(_find_invocation(containers), containers), node)
    config = first.invocation.resolve([project.read_label(each, "service") for each in containers])
    services = project.choose_services(config, containers)

    def edit(old: Record) -> Record:
        new = old.with_containers(node, containers, 0, docker.is_newer)
        noted = {**first.with_containers(node, containers, 0, docker.is_newer).images, **new.images}
        new = replace(new, images={each: noted[each] for each in services}, chosen=services, takes_all_volumes=True)
        new = replace(new, invocation=replace(new.invocation, home=first.invocation.home)).with_anonymous(containers)
        # A plain folder is on the disk of the record, too. So nothing counts as following yet.
        look = outlook.judge(
            new.invocation, config, services, containers, outlook.read_site(new.invocation, "", lambda _: False)
        )
        return replace(look.added_to(new, has_new_containers=True), accepted=look.survey.limits)

    (facts.HOME / name).mkdir(0o700, exist_ok=True)
    durable.flush(facts.HOME)
    record.change(name, edit, first)


def fetch(order: Order) -> None:
    """Return when this node has all images of the other one."""
    exchange = Exchange(Settings.load(order.name))
    for _ in poll(FIRST_ANSWER_S, starting.LOOK_S):
        try:
            wanted = exchange.ask_wanted()
            break
        except OSError as error:
            problem = f"{error}; open that port in both firewalls"
    else:
        raise StepError(problem)
    if not wanted:
        raise StepError(f"{order.home} no longer has the data of {order.name}")
    for image, why in exchange.fetch(wanted).items():
        raise StepError(f"the copy of the image {images.describe(image, wanted[image])} has failed: {why}")


def adopt(orders: Sequence[Order]) -> None:
    """Make the units active, without a change of the running containers."""
    marks = [starting.locate_adoption(each.name) for each in orders]
    try:
        for mark in marks:
            durable.write(mark, "")
        run("systemctl", "start", *(facts.name_unit(each.name) for each in orders))
    finally:
        for mark in marks:
            mark.unlink(missing_ok=True)


def pause(order: Order) -> None:
    """Stop a project that is leaving its service, also over a boot."""
    run("systemctl", "disable", "--now", facts.name_unit(order.name))
    docker.run_compose("--project-name", order.name, "stop", limit_s=order.stop_s)


def resume(order: Order) -> None:
    if presence.exists(Settings.locate(order.name)):
        run("systemctl", "enable", "--now", facts.name_unit(order.name))


def remove(orders: Sequence[Order]) -> None:
    """Leave plain projects, unless `home` names another node. Then leave no container that starts by itself."""
    leaving = {each.name: each for each in orders if presence.exists(Settings.locate(each.name))}  # It goes last.
    for name in (name for name in leaving if os.path.ismount(facts.HOME / name)):
        raise StepError(f"{name} is still on its volume")
    known = Settings.load_all()
    keepers = {facts.name_keeper(each.keeper_name) for each in known if each.name in leaving}
    staying = keepers & {facts.name_keeper(each.keeper_name) for each in known if each.name not in leaving}
    _remove_units(sorted(keepers - staying))
    try:
        for keeper in staying:
            run("systemctl", "stop", keeper)
        _remove_projects([(leaving[each.name], each) for each in known if each.name in leaving])
    finally:
        for keeper in staying:
            run("systemctl", "start", keeper)


def _remove_projects(leaving: Sequence[tuple[Order, Settings]]) -> None:
    for order, settings in leaving:
        name = order.name
        for volume in late_volumes.list_all(name):  # Even a mirror's copy may be the last one.
            late_volumes.give_back(name, volume)
        if order.home not in ("", *settings.read_names(settings.node)):
            leftovers.remove_empty(name, set())
        elif found := record.read_copy(name) if order.home else record.read(name):  # The mirror has ended by now.
            _restore_policies(found)
    names = [order.name for order, _ in leaving]
    _remove_units(list(map(facts.name_unit, names)))
    for name in names:
        with suppress(*FAILURES):
            images.keep_only(name, {})
        run("rm", "-rf", "--one-file-system", "--", facts.HOME / name, *facts.HOME.glob(f"{name}.before-vigil.*"))
        for each in (checks.locate_report(name), mirrored.locate_mark(name)):
            each.unlink(missing_ok=True)
        outlook.Lookout(name, "").forget()
    run("sync", "--file-system", UNITS)
    for name in names:
        durable.delete(Settings.locate(name))


def _remove_units(units: Sequence[str]) -> None:
    """Remove units, with their guards. systemd forgets an `ExecStop=` before it stops the unit."""
    for file in (folder / unit for unit in units for folder in (UNITS / "multi-user.target.wants", UNITS)):
        durable.delete(file)
    if units:
        run("systemctl", "daemon-reload")
    for unit in units:
        for verb in ("stop", "reset-failed"):
            with suppress(StepError):  # systemd no longer knows an inactive one.
                run("systemctl", verb, unit)
        boot_guard.release(unit)


def _restore_policies(found: Record) -> None:
    containers = docker.describe(docker.list_containers(found.invocation.name))
    services = found.invocation.resolve(found.images)["services"] if containers else {}
    for each in containers:
        kind, count = project.read_policy(services.get(project.read_label(each, "service"), {}))
        if kind != "no" and not project.is_one_off(each):
            policy = {"Name": kind, "MaximumRetryCount": count}
            docker.call("POST", f"/containers/{each['Id']}/update", {"RestartPolicy": policy})
