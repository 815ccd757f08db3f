"""The mock's dialect of Amazon EC2: the query protocol, with signatures of version 4 and answers in XML.

EC2 has no actions to poll. It accepts a change at once, and its descriptions show it later. A stop without
`SkipOsShutdown` takes longer, and the server runs meanwhile.
"""

import hashlib
import hmac
import re
from collections.abc import Callable, Mapping, Sequence
from ipaddress import AddressValueError, IPv4Address
from typing import Any, Final
from urllib.parse import parse_qsl
from xml.sax.saxutils import escape

from crm.shell.lab.provider.dialect import Answer, Budget, Dialect, Refusal, Request
from crm.shell.lab.provider.faults import Fault
from crm.shell.lab.provider.project import Kind, Machine, Project, State

BURST, REFILL_PER_S = 100, 20.0
"""EC2 has a bucket for each operation. This is the one of its descriptions, and the mock uses it for all."""
PER_PAGE: Final = 25
RESERVED_FIRST: Final = 4
SHUTDOWN_S: Final = 60.0
MAX_TAG_VALUE: Final = 256
SUBNET_ID: Final = "subnet-00000000000009001"
_STATES: Final = {
    State.ON: {"code": 16, "name": "running"},
    State.STOPPING: {"code": 64, "name": "stopping"},
    State.OFF: {"code": 80, "name": "stopped"},
    State.STARTING: {"code": 0, "name": "pending"},
}
_AUTHORIZATION: Final = re.compile(r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\S+), ?SignedHeaders=(\S+), ?Signature=(\w+)")
Form = dict[str, str]
Tree = dict[str, Any]


class Aws(Dialect):
    credential = "LABKEYOFTHEMOCK00000:LabSecretOfTheMockProvider00000000000000"
    path = ""
    region = "eu-central-1"
    refusals: Mapping[Fault, tuple[int, str, str]] = {
        Fault.FAILING: (503, "Unavailable", "The server is overloaded and can't handle the request."),
        Fault.REVOKED: (401, "AuthFailure", "AWS was not able to validate the provided access credentials"),
        Fault.THROTTLED: (503, "RequestLimitExceeded", "Request limit exceeded."),
        Fault.READ_ONLY: (403, "UnauthorizedOperation", "You are not authorized to perform this operation."),
        Fault.LOCKED: (400, "IncorrectInstanceState", "The instance is not in a valid state for this operation."),
    }

    def __init__(self, project: Project) -> None:
        super().__init__(project, Budget(BURST, REFILL_PER_S, project.now()))
        self._operations: dict[str, Callable[[Form, str], Tree]] = {
            "DescribeInstances": self._describe_instances,
            "DescribeAddresses": self._describe_addresses,
            "DescribeSubnets": self._describe_subnets,
            "DescribeNetworkInterfaces": self._describe_interfaces,
            "CreateTags": self._change_tags,
            "DeleteTags": self._change_tags,
            "StartInstances": self._switch,
            "StopInstances": self._switch,
            "AssociateAddress": self._associate,
            "AssignPrivateIpAddresses": self._assign_private,
            "UnassignPrivateIpAddresses": self._unassign_private,
        }

    def format_id(self, number: int) -> str:
        return _id("i", number)

    def name_operation(self, request: Request) -> str:
        name = _read_form(request).get("Action", "")
        return name if name in self._operations else "unknown"

    def is_change(self, operation: str) -> bool:
        return not operation.startswith("Describe")

    def is_authentic(self, request: Request) -> bool:
        key_id, _, secret = self.credential.partition(":")
        found = _AUTHORIZATION.fullmatch(request.headers.get("authorization", ""))
        if not found or found[1] != key_id or found[2].split("/")[1:] != [self.region, "ec2", "aws4_request"]:
            return False
        headers = "".join(f"{name}:{request.headers.get(name, '')}\n" for name in found[3].split(";"))
        place = (request.method, request.prefix + request.path or "/", request.query)
        canonical = "\n".join((*place, headers, found[3], hashlib.sha256(request.body).hexdigest()))
        digest = hashlib.sha256(canonical.encode()).hexdigest()
        signed = "\n".join(("AWS4-HMAC-SHA256", request.headers.get("x-amz-date", ""), found[2], digest))
        key = f"AWS4{secret}".encode()
        for part in (*found[2].split("/"), signed):
            key = hmac.digest(key, part.encode(), "sha256")
        return key.hex() == found[4]

    def carry_out(self, request: Request, operation: str) -> Answer:
        if operation not in self._operations:
            raise Refusal(400, "InvalidAction", "The mock does not have this action.")
        form = _read_form(request)
        if form.get("DryRun") == "true":
            raise Refusal(412, "DryRunOperation", "Request would have succeeded, but DryRun flag is set.")
        return _format(200, f"{operation}Response", self._operations[operation](form, request.caller))

    def format_refusal(self, refusal: Refusal) -> Answer:
        error = {"Code": refusal.code, "Message": str(refusal)}
        return _format(refusal.status, "Response", {"Errors": {"Error": error}, "RequestID": "lab"})

    def _describe_instances(self, form: Form, _: str) -> Tree:
        chosen = [self._find("i", each) for each in _values(form, "InstanceId")] or self.project.machines
        found = [{"reservationId": _id("r", each.number), "instancesSet": [self._show(each)]} for each in chosen]
        return _page(form, "reservationSet", found)

    def _describe_addresses(self, form: Form, _: str) -> Tree:
        found = []
        for each in self.project.addresses:
            if _passes(form, {"public-ip": each.ip}):
                found.append({"publicIp": each.ip, "allocationId": _id("eipalloc", each.number), "domain": "vpc"})
                if holder := each.holder:
                    found[-1] |= {"instanceId": _id("i", holder.number), "privateIpAddress": holder.private_ip}
                    found[-1] |= {"networkInterfaceId": _id("eni", holder.number)}
        return {"addressesSet": found}

    def _describe_subnets(self, form: Form, _: str) -> Tree:
        if set(_values(form, "SubnetId")) - {SUBNET_ID}:
            raise Refusal(400, "InvalidSubnetID.NotFound", "The subnet ID does not exist")
        return {"subnetSet": [{"subnetId": SUBNET_ID, "cidrBlock": str(self.project.network)}]}

    def _describe_interfaces(self, form: Form, _: str) -> Tree:
        chosen = self.project.machines if _passes(form, {"subnet-id": SUBNET_ID}) else []
        return _page(form, "networkInterfaceSet", [_show_interface(each) for each in chosen])

    def _change_tags(self, form: Form, _: str) -> Tree:
        machine = self._unlocked("i", form, "ResourceId.1")
        for key in (each for each in form if re.fullmatch(r"Tag\.\d+\.Key", each)):
            name, value = form[key], form.get(key.replace("Key", "Value"))
            if name.startswith("aws:") or len(value or "") > MAX_TAG_VALUE:
                raise Refusal(400, "InvalidParameterValue", f"The tag {name} is not valid")
            if form["Action"] == "CreateTags":
                machine.labels[name] = value or ""
            elif value in (None, machine.labels.get(name)):
                machine.labels.pop(name, None)
        return {"return": "true"}

    def _switch(self, form: Form, caller: str) -> Tree:
        project, machine = self.project, self._unlocked("i", form, "InstanceId.1")
        before, on = project.state(machine), form["Action"] == "StartInstances"
        if before is (State.STOPPING if on else State.STARTING):
            raise self.refuse(Fault.LOCKED)
        if before is (State.OFF if on else State.ON):
            action = project.order(Kind.POWER_ON if on else Kind.POWER_OFF, machine, caller, form["Action"])
            if not on and form.get("SkipOsShutdown") != "true":
                action.due_s += SHUTDOWN_S
        states = {"previousState": _STATES[before], "currentState": _STATES[project.state(machine)]}
        return {"instancesSet": [{"instanceId": _id("i", machine.number), **states}]}

    def _associate(self, form: Form, caller: str) -> Tree:
        project, machine = self.project, self._unlocked("eni", form, "NetworkInterfaceId")
        address = next(
            (each for each in project.addresses if _id("eipalloc", each.number) == form.get("AllocationId")), None
        )
        if address is None:
            raise Refusal(400, "InvalidAllocationID.NotFound", "The allocation ID does not exist")
        if address.holder not in (None, machine) and form.get("AllowReassociation") == "false":
            raise Refusal(400, "Resource.AlreadyAssociated", "The address is already associated")
        action = project.order(Kind.ASSIGN, machine, caller, form["Action"], address)
        for other in project.addresses:  # A private address has one public address. The new one replaces the old one.
            if other is not address and other.holder is machine:
                project.order(Kind.UNASSIGN, None, caller, None, other).fails = action.fails
        return {"return": "true", "associationId": _id("eipassoc", action.number)}

    def _assign_private(self, form: Form, caller: str) -> Tree:
        project, machine = self.project, self._unlocked("eni", form, "NetworkInterfaceId")
        wanted, network = _values(form, "PrivateIpAddress"), project.network
        try:
            inside = all(network[RESERVED_FIRST] <= IPv4Address(ip) < network[-1] for ip in wanted)
        except AddressValueError:
            inside = False
        if not inside or any(each.private_ip in wanted for each in project.machines):
            raise Refusal(400, "InvalidParameterValue", "The address is not a free address of the subnet")
        taken = {ip for each in project.machines if each is not machine for ip in each.aliases}
        if taken.intersection(wanted) and form.get("AllowReassignment") != "true":
            raise Refusal(400, "InvalidParameterValue", "The address is assigned, but a move is not allowed")
        aliases = tuple(dict.fromkeys((*self._coming_aliases(machine), *wanted)))
        project.order(Kind.ALIASES, machine, caller, form["Action"], aliases=aliases)
        return {"networkInterfaceId": _id("eni", machine.number)}

    def _unassign_private(self, form: Form, caller: str) -> Tree:
        machine, unwanted = self._unlocked("eni", form, "NetworkInterfaceId"), _values(form, "PrivateIpAddress")
        if not set(unwanted) <= set(machine.aliases):
            raise Refusal(400, "InvalidParameterValue", "Some of the addresses are not assigned to the interface")
        aliases = tuple(ip for ip in self._coming_aliases(machine) if ip not in unwanted)
        self.project.order(Kind.ALIASES, machine, caller, form["Action"], aliases=aliases)
        return {"return": "true"}

    def _coming_aliases(self, machine: Machine) -> tuple[str, ...]:
        """Return the server's secondary addresses after the changes that are under way."""
        found = machine.aliases
        for each in self.project.running():
            if each.kind is Kind.ALIASES and not each.fails:
                found = each.aliases if each.machine is machine else tuple(ip for ip in found if ip not in each.aliases)
        return found

    def _find(self, kind: str, wanted: str) -> Machine:
        for each in self.project.machines:
            if _id(kind, each.number) == wanted:
                return each
        name = "Instance" if kind == "i" else "NetworkInterface"
        raise Refusal(400, f"Invalid{name}ID.NotFound", f"The ID '{wanted}' does not exist")

    def _unlocked(self, kind: str, form: Form, name: str) -> Machine:
        machine = self._find(kind, form.get(name, ""))
        if self.project.faults.strikes(Fault.LOCKED, machine.node, form["Action"]):
            raise self.refuse(Fault.LOCKED)
        return machine

    def _show(self, machine: Machine) -> Tree:
        return {
            "instanceId": _id("i", machine.number),
            "instanceState": _STATES[self.project.state(machine)],
            "privateIpAddress": machine.private_ip,
            "ipAddress": next(
                (each.ip for each in self.project.addresses if each.holder is machine), machine.public_ip
            ),
            "subnetId": SUBNET_ID,
            "tagSet": [
                {"key": key, "value": value} for key, value in ({"Name": machine.name} | machine.labels).items()
            ],
            "networkInterfaceSet": [_show_interface(machine)],
        }


def _show_interface(machine: Machine) -> Tree:
    own = (machine.private_ip, *machine.aliases)
    return {
        "networkInterfaceId": _id("eni", machine.number),
        "subnetId": SUBNET_ID,
        "privateIpAddress": machine.private_ip,
        "attachment": {"deviceIndex": 0, "instanceId": _id("i", machine.number), "status": "attached"},
        "privateIpAddressesSet": [{"privateIpAddress": ip, "primary": str(ip == own[0]).lower()} for ip in own],
    }


def _id(kind: str, number: int) -> str:
    return f"{kind}-{number:017d}"


def _read_form(request: Request) -> Form:
    return dict(parse_qsl(request.body.decode(errors="replace"), keep_blank_values=True))


def _values(form: Form, name: str) -> list[str]:
    return [value for key, value in form.items() if key.rpartition(".")[0] == name]


def _passes(form: Form, facts: Mapping[str, str]) -> bool:
    """Return whether an item with these facts passes the request's filters."""
    filters = {form[key]: key.removesuffix("Name") + "Value" for key in form if re.fullmatch(r"Filter\.\d+\.Name", key)}
    if unknown := filters.keys() - facts.keys():
        raise Refusal(400, "InvalidParameterValue", f"The mock does not have the filter '{min(unknown)}'")
    return all(facts[name] in _values(form, values) for name, values in filters.items())


def _page(form: Form, name: str, items: Sequence[Tree]) -> Tree:
    token = form.get("NextToken", "0")
    if not re.fullmatch("[0-9]{1,9}", token):
        raise Refusal(400, "InvalidPaginationToken", "The token is not valid")
    end = int(token) + PER_PAGE
    return {name: list(items[int(token) : end])} | ({"nextToken": end} if end < len(items) else {})


def _format(status: int, root: str, tree: Tree) -> Answer:
    return Answer(status, "text/xml;charset=UTF-8", _element(root, tree).encode())


def _element(name: str, value: object) -> str:
    if isinstance(value, dict):
        inside = "".join(_element(key, each) for key, each in value.items())
    elif isinstance(value, list):
        inside = "".join(_element("item", each) for each in value)
    else:
        inside = escape(str(value))
    return f"<{name}>{inside}</{name}>"
