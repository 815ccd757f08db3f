"""Shows, sets and deletes parameters, meta-attributes and utilization of one resource.

Agents read and set their own utilization in monitors, so this module does not load lxml.
"""

from crm.admin.verbs import values
from crm.admin.verbs.values import Value
from crm.admin.verbs.xmltext import escape
from crm.shell.tools import confirmation, exits
from crm.shell.tools.command import Failure, Given
lazy from crm.admin.verbs import resources  # the policy engine, which commands in monitors do not need
lazy from crm.admin.verbs.constraints import relations
lazy from crm.shell.tools.cluster import Cluster


def kind(given: Given) -> str:
    return "meta" if given.has("meta") else "utilization" if given.has("utilization") else "param"


def show(cluster: Cluster, given: Given) -> int:
    """Show a value for `--get-parameter`: the resource's own, or else the inherited one."""
    resource, name = given.text("resource"), given.text("get-parameter")
    if given.has("element"):
        return _say(given, resource, name, values.get_property(cluster, resource, name), "attributes")
    narrow = {"set_id": given.text("set-name"), "pair_id": given.text("nvpair")}
    value = values.get(cluster, resource, name, kind(given), **narrow)
    if value is None and kind(given) != "utilization" and not any(narrow.values()):
        value = resources.effective(cluster, resource, name, kind(given))
    return _say(given, resource, name, value, "attributes")


def _say(given: Given, resource: str, name: str, value: str | None, what: str) -> int:
    if value is None:
        raise Failure(f"Attribute '{name}' not found for '{resource}'", exits.NOSUCH, plain=True)
    print(value)
    item = f'  <item name="{escape(name)}">{escape(value, inside=True)}</item>'
    given.answer(f'<list name="{what}" count="1">\n{item}\n</list>')
    return exits.OK


def change(cluster: Cluster, given: Given) -> int:
    if not given.has("parameter-value"):
        raise Failure("You need to supply a value with the -v option", exits.USAGE)
    resource, name, value = given.text("resource"), given.text("set-parameter"), given.text("parameter-value")
    if given.has("element"):
        return _change_element(cluster, given, name, value)
    wanted = values.Value(resource, given.text("nvpair"), given.text("set-name"), name, value, "")
    everything = [wanted, *(values.Value(each, "", "", name, value, "") for each in _followers(cluster, given))]

    def put(target: Cluster) -> list[Value]:
        how = {"exactly": given.has("force"), "in_members": True}
        return [made for each in everything for made in values.put_all(target, each, kind(given), **how)]

    done = confirmation.change(given, cluster, put)
    for made in done if not given.has("quiet") else ():
        _say_relative(cluster, made, "update")
        where = f" set={made.set_id}" if made.set_id else ""
        print(f"Set '{made.owner}' option: id={made.id}{where} name={name} value={value}")
    return exits.OK


def _followers(cluster: Cluster, given: Given) -> list[str]:
    if not (given.has("recursive") and given.has("meta")):
        return []
    return relations.followers(resources.state_of(cluster), given.text("resource"))


def remove(cluster: Cluster, given: Given) -> int:
    """Delete a value. Does nothing when it does not exist."""
    resource, name = given.text("resource"), given.text("delete-parameter")
    if given.has("element"):
        return _change_element(cluster, given, name, None)
    gone = confirmation.change(
        given,
        cluster,
        lambda target: values.delete(
            target,
            resource,
            name,
            kind(given),
            set_id=given.text("set-name"),
            pair_id=given.text("nvpair"),
            exactly=given.has("force"),
            in_members=True,
        ),
    )
    for each in gone if not given.has("quiet") else ():
        _say_relative(cluster, each, "delete")
        print(f"Deleted '{each.owner}' option: id={each.id} name={name}")
    return exits.OK


def _say_relative(cluster: Cluster, value: Value, what: str) -> None:
    """Say that the value is that of another resource than the named one, in Pacemaker's words."""
    if not value.instead_of:
        return
    if values.find(cluster, value.owner).tag in values.CLONES:
        print(f"Performing {what} of '{value.name}' on '{value.owner}', the parent of '{value.instead_of}'")
    else:
        print(
            f"A value for '{value.name}' already exists in child '{value.owner}', "
            f"performing {what} on that instead of '{value.instead_of}'"
        )


# --- attributes of the element itself --------------------------------------------------------------------------------


def show_property(cluster: Cluster, given: Given) -> int:
    """Show an attribute for `--get-property`. Prints nothing when it does not exist."""
    name = given.text("get-property")
    value = values.get_property(cluster, given.text("resource"), name)
    return exits.OK if value is None else _say(given, given.text("resource"), name, value, "properties")


def change_property(cluster: Cluster, given: Given) -> int:
    """Set an attribute for `--set-property`."""
    if not given.has("resource-type"):
        raise Failure("Must specify -t with resource type", exits.NOSUCH)
    if not given.has("parameter-value"):
        raise Failure("You need to supply a value with the -v option", exits.USAGE)
    return _change_element(cluster, given, given.text("set-property"), given.text("parameter-value"))


def _change_element(cluster: Cluster, given: Given, name: str, value: str | None) -> int:
    """Set an attribute of the resource's element, or delete it if `value` is None."""
    resource, wanted = given.text("resource"), given.get("resource-type")
    owner = values.find(cluster, resource)
    if wanted is not None and wanted != owner.tag:
        raise Failure(f"{owner.id} is a {owner.tag}, not a {wanted}", exits.NOSUCH)
    if value is None:
        values.delete_property(cluster, resource, name)
    else:
        values.put_property(cluster, resource, name, value)
    return exits.OK
