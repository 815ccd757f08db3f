"""Lists the agents of this machine: `--list-standards`, `--list-ocf-providers`, `--list-agents`,
`--list-ocf-alternatives`, `--show-metadata`.
"""

from crm.admin.verbs import agents as catalogue
from crm.admin.verbs.xmltext import around, element, escape
from crm.shell.tools import exits
from crm.shell.tools.command import Failure, Given
lazy from crm.shell.tools.cluster import Cluster


def _print_all(found: list[str], nothing: str, code: int = exits.ERROR) -> int:
    if not found:
        raise Failure(nothing, code)
    print("\n".join(found))
    return exits.OK


def _items(tag: str, found: list[str]) -> list[str]:
    return [element(tag, {}, escape(each, inside=True)) for each in found]


def standards(cluster: Cluster, given: Given) -> int:
    found = catalogue.standards()
    given.answer(around("list", {"name": "standards", "count": str(len(found))}, _items("item", found)))
    return _print_all(found, "there are no agents")


def providers(cluster: Cluster, given: Given) -> int:
    found = catalogue.providers()
    given.answer(around("providers", {"standard": "ocf"}, _items("provider", found)))
    return _print_all(found, "there are no OCF agents")


def alternatives(cluster: Cluster, given: Given) -> int:
    """List the providers of an OCF agent."""
    name = given.text("list-ocf-alternatives")
    found = catalogue.providers(name)
    given.answer(around("providers", {"for": name}, _items("provider", found)))
    return _print_all(found, f"No OCF providers found for {name}", exits.NOSUCH)


def agents(cluster: Cluster, given: Given) -> int:
    standard, _, provider = given.text("list-agents").partition(":")
    found = catalogue.names(standard, provider)
    which = f"standard '{standard}'" + (f" and provider '{provider}'" if provider else "")
    fields = {"standard": standard, **({"provider": provider} if provider else {})}
    given.answer(around("agents", fields, _items("agent", found)))
    return _print_all(found, f"No agents found for {which}")


def metadata(cluster: Cluster, given: Given) -> int:
    text = described(given.text("show-metadata"))
    given.answer(f"<metadata><![CDATA[{text}\n]]></metadata>")
    print(text)
    return exits.OK


def described(agent: str) -> str:
    """Return an agent's metadata. That of a fence agent describes it as a resource, because clients validate by it.

    The cluster starts and stops such a resource itself.
    """
    text = catalogue.metadata(catalogue.parse(agent))
    if not agent.startswith("stonith:"):
        return text
    missing = (name for name in ("stop", "start") if f'<action name="{name}"' not in text)
    added = "".join(f'\t<action name="{name}" timeout="20s"/>\n' for name in missing)
    return text.replace("</actions>", f"{added}</actions>")
