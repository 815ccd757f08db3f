"""Make edits that need several objects: a template for primitives, and a weak bond between resources."""

from copy import deepcopy

from lxml import etree

from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar import canonical
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import lifecycle
from crm.cib import nvpairs


def template(configuration: Configuration, identities: list[str]) -> str:
    """Create a template with the primitives' agent and common operations, and let the primitives use it.

    Return the template's id.
    """
    if len(identities) < 2:
        raise ConfigurationError(["expected two primitives or more"])
    found = [lifecycle.resource_in(configuration.root, identity) for identity in identities]
    agents = {tuple(element.get(key) for key in ("class", "provider", "type")) for element in found}
    if any(element.tag != "primitive" or element.get("template") for element in found) or len(agents) != 1:
        raise ConfigurationError(["the resources must be primitives of one agent, and use no template yet"])
    first = found[0]
    name = nvpairs.free_id(configuration.root, f"template-{str(first.get('type')).rpartition('/')[2]}")
    made = etree.Element("template", id=name)
    for key in ("class", "provider", "type"):
        if first.get(key) is not None:
            made.set(key, first.get(key, ""))
    operations = [element.find("operations") for element in found]
    forms = {canonical.form(each) if each is not None else None for each in operations}
    shared = operations[0] if len(forms) == 1 else None
    if shared is not None:
        copy = deepcopy(shared)
        for op in copy.iter("*"):
            if op.get("id") is not None:
                op.set("id", f"{name}-{op.get('name') or op.tag}-{op.get('interval') or op.get('value') or '0s'}")
        made.append(copy)
    for element, own in zip(found, operations, strict=True):
        for key in ("class", "provider", "type"):
            if element.get(key) is not None:
                del element.attrib[key]
        element.set("template", name)
        if shared is not None and own is not None:
            element.remove(own)
    section = next(iter(configuration.root.iterfind("configuration/resources")))
    section.insert(0, made)
    return name


def weak_bond(configuration: Configuration, identities: list[str]) -> str:
    """Colocate all resources with a resource that does nothing, but not with each other.

    Return the id of the constraint.
    """
    if len(identities) < 2:
        raise ConfigurationError(["expected two resources or more"])
    for identity in identities:
        lifecycle.resource_in(configuration.root, identity)
    dummy = nvpairs.free_id(configuration.root, "place-holder")
    name = nvpairs.free_id(configuration.root, "place-constraint")
    lines = f"primitive {dummy} ocf:pacemaker:Dummy\ncolocation {name} inf: ( {' '.join(identities)} ) {dummy}"
    configuration.apply(parse(lines), Mode.CREATE)
    return name
