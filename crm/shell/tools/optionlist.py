"""`--list-options`: lists all options as text, or as XML in the format of an agent's metadata."""

from dataclasses import replace
from typing import Final

from crm.admin.verbs.xmltext import around, element, escape
from crm.cib import options, values
from crm.cib.options import Option
from crm.cib.values import Type
from crm.shell.tools import exits
from crm.shell.tools.command import Given, usage

CLUSTER: Final = {"cluster": ("cluster-options", "Pacemaker cluster options", options.CLUSTER_PROPERTIES)}
RESOURCE: Final = {
    "primitive": ("primitive-meta", "Primitive meta-attributes", options.RESOURCE_META),
    "fencing": ("fencing-attributes", "Instance attributes available for all fence devices", options.FENCING),
}
_TYPES: Final = {
    values.BOOLEAN: "boolean",
    values.INTERVAL: "duration",
    values.SIGNED_INTERVAL: "timeout",
    values.SCORE: "score",
    values.COUNT: "nonnegative_integer",
    values.INTEGER: "integer",
    values.NUMBER: "score",
    values.PERCENT: "percentage",
}


def show(given: Given, lists: dict[str, tuple[str, str, dict[str, Option]]]) -> int:
    kind = given.text("list-options")
    if kind not in lists:
        usage(f"Invalid --list-options value '{kind}'. Allowed values: {', '.join(lists)}")
    name, title, table = lists[kind]
    # pcs and crmsh refuse each name that this list lacks.
    listed = [replace(each, name=word) for each in table.values() for word in options.spellings(each.name)]
    print(f"{title}\n")
    for option in listed:
        print(f"  * {option.name}: {option.effect}\n    * Possible values: {_possible(option)}")
    shown = [element("version", {}, "1.1"), element("shortdesc", {"lang": "en"}, title)]
    shown.append(around("parameters", {}, map(_parameter, listed)))
    given.answer(around("resource-agent", {"name": name, "version": "2.1.8"}, shown))
    return exits.OK


def _possible(option: Option) -> str:
    default = f" (default: {option.default})" if option.default else " (no default)"
    return (", ".join(option.type.choices) or _kind(option.type)) + default


def _kind(kind: Type) -> str:
    return "select" if kind.choices else _TYPES.get(kind, "string")


def _parameter(option: Option) -> str:
    text = escape(option.effect, inside=True)
    content = {"type": _kind(option.type), **({"default": option.default} if option.default else {})}
    choices = [element("option", {"value": choice}) for choice in option.type.choices]
    inside = [element(tag, {"lang": "en"}, text) for tag in ("longdesc", "shortdesc")]
    fields = {"name": option.name, "advanced": "0", "generated": "0"}
    return around("parameter", fields, [*inside, around("content", content, choices)])
