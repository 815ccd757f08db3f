"""Gives a volume that serves another way: a tunnel, or a trusted network. The service runs on.

Theory of operation. A new tunnel is opened and tried while DRBD still uses its former way. Then the spare takes the new
settings, and after it the active node. DRBD marks the spare as outdated when it disconnects, and afterwards copies only
the blocks that were written meanwhile. A node's record changes last, so a repeated command sees what is left.
"""

import secrets
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial

from lxml.etree import _Element

from agents.storage.drbd.facts import Order, Volume
from crm.admin.verbs.target import Target
from crm.workflows.driver.plan import Action, Report, Run, Work
from crm.workflows.protect.data import choices, moving, nodes, resources, ways
from crm.workflows.protect.data.pair import Pair
from crm.workflows.wizards.recipes import WizardError


@dataclass(frozen=True, slots=True)
class Rewiring:
    """`volumes`: each node's part as it is to be, with the spare's first. `is_done`: both nodes have it already."""

    pair: Pair
    volumes: Mapping[str, Volume]
    is_done: bool = False

    def added_to(self, work: Work) -> Work:
        def prove(run: Run) -> Report:
            return (work.proof(run) if work.proof else Report(())).followed_by(self._report(run))

        service = self.pair.parts.service
        model = self._model
        noting = moving.committing(
            f"Note the way of {service}.", partial(resources.note_way, name=model.name, way=model.way)
        )
        if self.is_done:
            return replace(work, actions=(noting, *work.actions), proof=prove)
        step = f"{ways.described(self._model)} {service} runs on, and its data are not copied anew."
        cost = f"{service} has no failover for a moment, until DRBD has connected again."
        return replace(
            work,
            steps=(*work.steps, step),
            questions=(*work.questions, cost),
            actions=(*self._actions(), noting, *work.actions),
            proof=prove,
        )

    @property
    def _model(self) -> Volume:
        return next(iter(self.volumes.values()))

    def _report(self, run: Run) -> Report:
        return Report((ways.described(self._model),)).followed_by(self.pair.caught_up(run))

    def _actions(self) -> Iterator[Action]:
        pair, secret, opening = self.pair, secrets.token_hex(24), ways.opening(self.volumes)

        def open_or_close(run: Run) -> None:
            try:
                opening.run(run)
            except WizardError:  # No `undo`: after this action, the other node may depend on the tunnel.
                for node in self.volumes:
                    nodes.change(run.target, node, "drop_tunnel", pair.order)
                raise

        def switch(run: Run) -> None:
            for node, volume in self.volumes.items():
                nodes.work(run, node, "pair", Order(volume.name, volume=volume), 0, secret)
            pair.await_link(run)

        stays = f"{pair.parts.service} runs on, but may have no failover. See:  crm data status"
        if self._model.is_tunnelled:
            yield replace(opening, run=open_or_close)
        yield Action(f"Let DRBD of {pair.parts.service} take the new way.", switch, stays)


def plan(target: Target, cib: _Element, name: str, trusted: str = "") -> Rewiring:
    """Check both nodes. `trusted`: "" for a tunnel. Raise WizardError."""
    pair = Pair.named(target, cib, name)
    if problems := list(pair.absent()):
        raise pair.refusal(*problems)
    order = sorted(pair.gauges, key=lambda node: node == pair.primary)
    present = {node: volume for node in order if (volume := pair.gauges[node].volume)}
    sound = (each for node, each in present.items() if not pair.gauges[node].bypasses_tunnel)
    done = [each for each in sound if (each.is_tunnelled, each.trusted) == (not trusted, trusted)]
    if len(done) == len(present):
        return Rewiring(pair, present, is_done=True)
    if pair.is_connected:  # A copy that is apart loses nothing, and an interrupted command leaves it so.
        pair.need_equal()
    link = done[0].addresses if done else _choose_link(target, cib, pair, present[order[0]], trusted)
    changed = partial(replace, addresses=link, is_tunnelled=not trusted, trusted=trusted)
    return Rewiring(pair, {node: changed(each) for node, each in present.items()})


def _choose_link(target: Target, cib: _Element, pair: Pair, volume: Volume, trusted: str) -> ways.Link:
    service, own = pair.parts.service, dict(volume.addresses)
    hosts = {node: nodes.inspect(target, node, pair.order) for node in own}
    links = ways.find_links(service, hosts, resources.floating(cib), trusted)
    links.sort(key=lambda each: (choices.is_public(each), each != own))
    # DRBD, or the tunnel of an interrupted command, holds the port.
    if trusted and own in links and not volume.is_tunnelled:
        return own
    if not trusted and any(each.has_tunnel for each in hosts.values()):
        return own
    return ways.open_link(target, service, Order(volume.name, port=volume.port, is_udp=not trusted), links, list(hosts))
