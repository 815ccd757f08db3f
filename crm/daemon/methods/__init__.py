"""Registers the methods of the local API, which shell, tools and agents call on this node. Read `base` first.

Theory of operation. A method checks its parameters and the client's permissions (`crm.daemon.auth.access`), asks the
responsible part of the daemon, and waits if the answer takes time. Questions that only the DC can answer go to it
through `Peers`, so that every node gives the same answer. If the view changes meanwhile, the method asks again until
its time is up. `register` has the table of all methods but those of `crm.workflows.steps.table`.
"""

from collections.abc import Callable
from typing import Any

from crm.api.server import CONSOLE_CHALLENGE, CONSOLE_CLOSE, CONSOLE_OPEN, CONSOLE_START, GATEWAY_START, Call
from crm.daemon.methods.attributes import AttributeMethods
from crm.daemon.methods.change_lock import CURRENT, ChangeLock
from crm.daemon.methods.cib import CibMethods
from crm.daemon.methods.cluster import ClusterMethods
from crm.daemon.methods.console import ConsoleMethods
from crm.daemon.methods.databases import DatabaseMethods
from crm.daemon.methods.fence_trials import TrialMethods
from crm.daemon.methods.fencing import FencingMethods
from crm.daemon.methods.fencing_settings import FencingSettingsMethods
from crm.daemon.methods.files import FileMethods
from crm.daemon.methods.gateway import GatewayMethods
from crm.daemon.methods.keepers import KeeperMethods
from crm.daemon.methods.machine import MachineMethods
from crm.daemon.methods.network import NetworkMethods
from crm.daemon.methods.nodes import NodesMethods
from crm.daemon.methods.quorum import QuorumMethods
from crm.daemon.methods.replication_lag import MEASURE, ReplicationLagMethods
from crm.daemon.methods.report import ReportMethods
from crm.daemon.methods.resources import ResourceMethods
from crm.daemon.methods.secrets import SecretMethods
from crm.daemon.methods.steps import StepMethods
from crm.daemon.methods.timing import TimingMethods
from crm.daemon.methods.tunnels import TunnelMethods
from crm.daemon.node.assembly import Node


def register(node: Node) -> None:
    """Register every method at the node's API server."""
    cib, cluster, resources, attributes = (
        CibMethods(node),
        ClusterMethods(node),
        ResourceMethods(node),
        AttributeMethods(node),
    )
    fencing, secrets, console = FencingMethods(node), SecretMethods(node), ConsoleMethods(node)
    report, turn = ReportMethods(node), ChangeLock()
    equipping, trials = FencingSettingsMethods(node, turn), TrialMethods(node)
    steps = StepMethods(node)
    steps.register()
    MachineMethods(node).register()
    TunnelMethods(node).register()
    files = FileMethods(node, steps)
    keepers = KeeperMethods(node)
    measuring = ReplicationLagMethods(node)
    databases = DatabaseMethods(node, steps)
    table: dict[str, Callable[[Call], Any]] = {
        "cib.query": cib.query,
        "cib.apply": cib.apply,
        "cib.check": cib.check,
        "cib.history": cib.history,
        "cib.version": cib.version,
        "status": cluster.status,
        "membership": cluster.membership,
        "keeper.view": keepers.view,
        "keeper.await": keepers.await_change,
        "events.recent": cluster.events_recent,
        "node.ping": cluster.ping,
        "files.list": files.show,
        "files.restore": files.restore,
        "files.discard": files.discard,
        MEASURE: measuring.measure,
        "database.inspect": databases.inspect,
        "database.room": databases.room,
        "database.prepare": databases.prepare,
        "node.fence": fencing.node_fence,
        "node.await_fenced": fencing.node_await_fenced,
        "node.confirm_fenced": fencing.node_confirm_fenced,
        "fencing.history": fencing.history,
        "fencing.forget": fencing.forget,
        "fencing.devices": fencing.devices,
        "fencing.ask": fencing.ask,
        "fencing.monitor": fencing.monitor,
        "fencing.register": fencing.register,
        "fencing.deregister": fencing.deregister,
        "fencing.release": fencing.release,
        "fencing.equip": equipping.equip,
        "fencing.probe": trials.probe,
        "fencing.trial": trials.trial,
        "resource.cleanup": resources.cleanup,
        "resource.refresh": resources.refresh,
        "resource.fail": resources.fail,
        "attribute.update": attributes.update,
        "attribute.query": attributes.query,
        "secret.put": secrets.put,
        "secret.get": secrets.get,
        "secret.sync": secrets.sync,
        "wait": cluster.wait,
        "messaging.query": cluster.messaging_query,
        "quorum.change": QuorumMethods(node).change,
        "nodes.change": NodesMethods(node, turn).change,
        "settings.reload": TimingMethods(node, turn).reload,
        "keys.rotate": NetworkMethods(node).rotate_key,
        "links.try": NetworkMethods(node).try_links,
        "shutdown": cluster.shutdown,
        "report.files": report.files,
        GATEWAY_START: GatewayMethods(node).start,
        "console.link": console.link,
        "console.authority": console.authority,
        "cib.brief": console.brief,
        CONSOLE_START: console.start,
        CONSOLE_OPEN: console.open,
        CONSOLE_CLOSE: console.close,
        CONSOLE_CHALLENGE: console.challenge,
    }
    for name, handler in table.items():
        node.api.method(name, handler)
    node.api.subscription("events", cluster.events)
    node.api.subscription("cib.changes", console.changes)
    node.peers.handler("report.files", report.peer_files)
    node.peers.handler(CURRENT, turn.current)
    node.peers.handler(MEASURE, measuring.here)
    node.peers.handler("wait", cluster.dc_wait)
    node.peers.handler("describe", cluster.dc_describe)
    node.peers.handler("fence", fencing.dc_fence)
    node.peers.handler("secret.put", secrets.peer_put)
    node.peers.handler("console.end", console.peer_end)
    node.peers.handler("console.hosts", console.peer_hosts)
    node.peers.handler("console.url", console.peer_url)
