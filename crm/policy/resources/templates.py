"""Expands templates: a primitive's element gets the content of the template that it uses.

Theory of operation. The expansion is a new element with the primitive's name and id. It has the template's children,
then the primitive's own. Of sets with equal scores, the later one has precedence, so the primitive's sets override
those of the template. Operations are merged by name and role, whatever their interval. The CIB itself does not change.

Spec: Templates.
"""

from copy import deepcopy

from lxml import etree
from lxml.etree import _Element

from crm.policy.model import Role
from crm.policy.values import parse_role
lazy from crm.policy.configuration import Configuration


def expand(config: Configuration, templates: dict[str, _Element], element: _Element) -> _Element | None:
    """Return an element with its template expanded. If the template cannot be used, report this and return None."""
    name = element.get("template")
    if name is None:
        return element
    template = templates.get(name)
    if template is None or name == element.get("id"):
        message = f"template {name} does not exist; the resource is ignored"
        config.report("error", "template-missing", element, message, attribute="template")
        return None
    result = etree.Element(element.tag)
    for key, value in template.attrib.items():
        result.set(key, value)
    result.set("id", element.get("id", ""))
    own_operations = element.find("operations")
    for child in template.iterchildren("*"):
        if child.tag != "operations" or own_operations is None:
            result.append(deepcopy(child))
    for child in element.iterchildren("*"):
        result.append(deepcopy(child))
    if own_operations is not None:
        _merge_operations(config, result, template)
    return result


def _merge_operations(config: Configuration, result: _Element, template: _Element) -> None:
    own = result.find("operations")
    inherited = template.find("operations")
    if own is None or inherited is None:
        return
    own = _resolved(config, own)
    inherited = _resolved(config, inherited)
    taken = {_role_class(op) for op in own.iterchildren("op")}
    for op in inherited.iterchildren("op"):
        if _role_class(op) not in taken:
            own.append(deepcopy(op))


def _resolved(config: Configuration, operations: _Element) -> _Element:
    """Return the element that an `id-ref` names, in place of the reference."""
    reference = operations.get("id-ref")
    target = config.resolve("operations", reference) if reference is not None else None
    if target is None:
        return operations
    parent = operations.getparent()
    if parent is None or parent.tag == "template":
        return target
    copy = deepcopy(target)
    parent.replace(operations, copy)
    return copy


def _role_class(op: _Element) -> tuple[str, str]:
    role = op.get("role")
    plain = role is None or parse_role(role) in (Role.STARTED, Role.UNPROMOTED)
    return op.get("name", ""), "" if plain else str(role)
