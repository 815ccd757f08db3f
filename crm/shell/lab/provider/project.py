"""The core of the mock provider: one customer's servers, movable addresses and running actions.

Theory of operation. An order starts an action, and changes nothing else. `advance` completes the actions whose time has
come. So a server keeps running, and an address stays where it is, until then. In a lab, a real power switch has to do
its work first: `take_switchings` hands such actions out, and `complete` ends them. The core refuses nothing. What is
refused, and in which words, is the matter of each dialect.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum
from ipaddress import IPv4Network

from crm.shell.lab.provider.faults import Fault, Faults

FIRST_SERVER, FIRST_ADDRESS = 4001, 7001
MAX_ENDED_ACTIONS = 1000


@dataclass(frozen=True, slots=True)
class Times:
    """How long the provider takes. These are assumptions: neither provider publishes its times."""

    answer_s: float = 0.1
    power_off_s: float = 3.0
    power_on_s: float = 3.0
    address_s: float = 2.0


class State(StrEnum):
    ON = "on"
    STOPPING = "stopping"
    OFF = "off"
    STARTING = "starting"


class Kind(StrEnum):
    POWER_OFF = "power-off"
    POWER_ON = "power-on"
    ASSIGN = "assign"
    UNASSIGN = "unassign"
    ALIASES = "aliases"


@dataclass(slots=True)
class Machine:
    """A server. `node` is the lab's name for it, and `name` the provider's. `aliases` are its movable private IPs."""

    number: int
    node: str
    name: str
    public_ip: str
    private_ip: str
    powered: bool = True
    labels: dict[str, str] = field(default_factory=dict)
    aliases: tuple[str, ...] = ()

    @property
    def ipv6(self) -> str:
        return f"2001:db8:{self.number:x}::/64"


@dataclass(slots=True)
class Address:
    """A floating or Elastic IP. An IPv6 network has its prefix length."""

    number: int
    ip: str
    holder: Machine | None = None


@dataclass(slots=True)
class Action:
    """A change that takes time. `caller` is the node that has ordered it. `fails`: it will have no effect."""

    number: int
    kind: Kind
    machine: Machine | None
    caller: str
    begin_s: float
    due_s: float
    fails: bool
    address: Address | None = None
    aliases: tuple[str, ...] = ()
    handed_out: bool = False
    end_s: float | None = None


class Project:
    """The servers of one customer, in one private network. `wired`: real power switches carry the orders out."""

    def __init__(self, network: str, times: Times, now: Callable[[], float], *, wired: bool = False) -> None:
        self.network = IPv4Network(network)
        self.times, self.now, self._wired = times, now, wired
        self.machines: list[Machine] = []
        self.addresses: list[Address] = []
        self.actions: dict[int, Action] = {}
        self.faults = Faults()
        self.requests: Counter[str] = Counter()
        """The number of requests, by operation."""
        self.callers: Counter[str] = Counter()
        """The same, by node."""
        self._last_action = 0

    def add_machine(self, node: str, public_ip: str, private_ip: str) -> Machine:
        """Add a running server. Its name is not the node's, as often happens."""
        number = FIRST_SERVER + len(self.machines)
        self.machines.append(Machine(number, node, f"server-{number}", public_ip, private_ip))
        return self.machines[-1]

    def add_address(self, ip: str) -> Address:
        self.addresses.append(Address(FIRST_ADDRESS + len(self.addresses), ip))
        return self.addresses[-1]

    def machine(self, node: str) -> Machine:
        return next(each for each in self.machines if each.node == node)

    def running(self, subject: Machine | Address | None = None) -> list[Action]:
        """Return the actions that have not ended, of one server or address, or of all."""
        found = (each for each in self.actions.values() if each.end_s is None)
        return [each for each in found if subject is None or subject is each.machine or subject is each.address]

    def state(self, machine: Machine) -> State:
        kinds = {each.kind for each in self.running(machine)}
        if machine.powered:
            return State.STOPPING if Kind.POWER_OFF in kinds else State.ON
        return State.STARTING if Kind.POWER_ON in kinds else State.OFF

    def routes(self) -> dict[str, Machine]:
        """Return the server of each movable address that has one."""
        public = {each.ip: each.holder for each in self.addresses if each.holder}
        return public | {ip: machine for machine in self.machines for ip in machine.aliases}

    def order(
        self,
        kind: Kind,
        machine: Machine | None,
        caller: str,
        operation: str | None,
        address: Address | None = None,
        aliases: tuple[str, ...] = (),
    ) -> Action:
        """Start an action. `aliases` replace those of the server, and other servers lose them.

        Without an operation, the action comes from no request, and no fault hits it.
        """
        times, now = self.times, self.now()
        needs_s = {Kind.POWER_OFF: times.power_off_s, Kind.POWER_ON: times.power_on_s}.get(kind, times.address_s)
        fails = operation is not None and self.faults.strikes(Fault.FAIL_ACTION, caller, operation)
        self._last_action += 1
        action = Action(self._last_action, kind, machine, caller, now, now + needs_s, fails, address, aliases)
        self.actions[action.number] = action
        for old in [each for each in self.actions.values() if each.end_s is not None][:-MAX_ENDED_ACTIONS]:
            del self.actions[old.number]
        return action

    def advance(self) -> None:
        """Complete the actions whose time has come, except those that wait for a power switch."""
        for action in self._due():
            if action.fails or not self._wired or action.kind not in (Kind.POWER_OFF, Kind.POWER_ON):
                self.complete(action)

    def take_switchings(self) -> list[Action]:
        """Return the actions that a power switch has to carry out now. Each is returned once."""
        self.advance()
        found = [each for each in self._due() if each.kind in (Kind.POWER_OFF, Kind.POWER_ON) and not each.fails]
        for each in found:
            each.handed_out = True
        return found

    def complete(self, action: Action) -> None:
        action.end_s = self.now()
        if action.fails:
            return
        if action.address is not None:
            action.address.holder = action.machine if action.kind is Kind.ASSIGN else None
        elif action.machine is not None and action.kind is Kind.ALIASES:
            for each in self.machines:
                each.aliases = tuple(ip for ip in each.aliases if ip not in action.aliases)
            action.machine.aliases = action.aliases
        elif action.machine is not None:
            action.machine.powered = action.kind is Kind.POWER_ON

    def hangs(self, action: Action) -> bool:
        node = action.machine.node if action.machine else ""
        return action.kind is Kind.POWER_OFF and self.faults.holds(Fault.HANG, node)

    def _due(self) -> list[Action]:
        now = self.now()
        found = (each for each in self.running() if each.due_s <= now and not each.handed_out and not self.hangs(each))
        return sorted(found, key=lambda each: each.due_s)
