"""Edit a configuration: add, change and remove objects in a copy of the CIB. Nothing outside the copy changes.

Theory of operation. `Configuration` owns a copy of a CIB. Statements are applied to it in one of three ways:

- create: the objects must be new. An existing one is a problem. Options (`property`, `rsc_defaults`, `op_defaults`) and
  nodes are merged.
- update: a new object replaces the existing one, and corresponding parts keep their ids. Other objects stay as they
  are.
- replace: the configuration consists of these objects alone afterwards. Only the nodes stay.

Neither update nor replace touches what the cluster owns (`crm.cib.ownership`).

A new group, clone or bundle takes over its members and their constraints. When it is deleted, its members stay, and the
first one gets the constraints (`crm.admin.editing.references`). Deleting a resource also deletes the constraints that
refer to it, and a group or clone that would be empty. The caller gets the names of everything else that was deleted.
Problems are collected and raised together. In that case nothing has changed.
"""

from collections.abc import Collection, Iterable, Sequence
from copy import deepcopy
from dataclasses import replace
from enum import StrEnum
from fnmatch import fnmatchcase
from typing import Final

from lxml import etree

from agents.common.secrecy import HIDDEN
from crm.admin.editing import elements, named_resources, references
from crm.admin.editing.grammar import canonical, document, secrets, show
from crm.admin.editing.grammar.ids import Ids
from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.admin.editing.grammar.show import Shown
from crm.admin.editing.grammar.statements import MONITOR, Parsed
from crm.admin.editing.selection import select
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.secrecy import Secrets
from crm.cib import ownership, xml
from crm.cib.ownership import Kind
from crm.cib.settling import settle_edit

_MERGED: Final = ("property", "rsc_defaults", "op_defaults", "node")


Key = tuple[str, str]


class Mode(StrEnum):
    CREATE = "create"
    UPDATE = "update"
    REPLACE = "replace"


class ConfigurationError(ValueError):
    """Raised when a change is not possible. `problems` has all reasons. The configuration is unchanged."""

    def __init__(self, problems: Sequence[str]) -> None:
        self.problems = tuple(problems)
        super().__init__("\n".join(problems))


class Configuration:
    """Edited copy of a CIB. `root` is the `<cib>` being edited, `base` the original."""

    def __init__(self, cib: etree._Element, edited: etree._Element | None = None) -> None:
        self.base = cib
        self.root = deepcopy(cib) if edited is None else edited
        self.followed: list[str] = []
        """Names of the constraints that the last edit moved to another resource."""
        self.erased = False
        """True after objects were deleted by name, or after `erase`. Then the configuration may be empty."""

    @property
    def target(self) -> DocumentTarget:
        """Target for functions of `crm.admin.verbs`.

        It is the edited copy, and nothing is checked before the commit.
        """
        return DocumentTarget(self.root, check=False)

    @property
    def changed(self) -> bool:
        return bool(self.changed_sections())

    def changed_sections(self) -> tuple[str, ...]:
        """Return the sections that differ from the base."""
        return tuple(
            name for name in xml.SECTIONS if _section_bytes(self.base, name) != _section_bytes(self.root, name)
        )

    def objects(self) -> list[Shown]:
        return show.objects(self.root)

    def find(self, identity: str) -> Shown | None:
        """Return an object by its id, or a node by its name.

        If a remote node has the name of its resource, return the resource.
        """
        items = sorted(self.objects(), key=lambda item: item.element.tag == "node")
        found = next((item for item in items if item.identity == identity), None)
        return found or next((item for item in items if item.element.get("uname") == identity), None)

    def text(self, identities: Sequence[str] = (), *, as_xml: bool = False, hide_secrets: bool = False) -> str:
        """Return the configuration as text, or only the selected objects (`select`).

        As XML it is a `<cib>` with only these objects.
        """
        items = self.select(identities)
        obscured = tuple(word.partition(":")[2] for word in identities if word.startswith("obscure:"))
        root = self.root
        if hide_secrets or obscured:
            root = Secrets(root, also=lambda name: any(fnmatchcase(name, each) for each in obscured)).hidden(root)
            chosen = {_key(item.element) for item in items}
            items = [item for item in show.objects(root) if _key(item.element) in chosen]
        if as_xml:
            return xml.to_text(document.of(root, items if identities else None))
        naming = show.naming_of(root)
        return "".join(f"{show.show_object(item, naming)}\n" for item in items)

    def select(self, words: Sequence[str]) -> list[Shown]:
        """Return the objects that the words select (`crm.admin.editing.selection`).

        Raise ConfigurationError if a word selects nothing.
        """
        selection = select(self, words)
        if selection.missing:
            raise ConfigurationError(
                [f"there is no object {name!r} in the configuration" for name in selection.missing]
            )
        return selection.objects

    def changed_ids(self) -> frozenset[str]:
        """Return the ids of objects that are new or differ from the base."""
        before = {_key(item.element): item.element for item in show.objects(self.base)}
        return frozenset(
            item.identity
            for item in self.objects()
            if (old := before.get(_key(item.element))) is None or not canonical.same_own_form(old, item.element)
        )

    # --- changes

    def apply(
        self, parsed: Iterable[Parsed], mode: Mode, *, take_along: bool = True, keep: Collection[Kind] = tuple(Kind)
    ) -> None:
        """Apply all statements, or none. Raise ConfigurationError with every problem.

        `take_along`: move the constraints of new members to their group, clone or bundle. `keep`: what stays as the
        cluster has it. An edit of the present configuration may change more than a file may.
        """
        # The statements are copied, because a commit may apply them again to a configuration that others have changed.
        statements = [replace(statement, element=deepcopy(statement.element)) for statement in parsed]
        stated = [pair.get("name", "") for each in statements if each.keyword == "property" for pair in each.element]
        saved = deepcopy(self.root)
        taken: list[ownership.Part] = []
        if mode is not Mode.CREATE:
            taken = ownership.take(self.root, keep)
            statements = [each for each in statements if ownership.strip(each.element, taken, keep)]
        if problems := self._apply(statements, mode, take_along=take_along):
            self.root = saved
            raise ConfigurationError(problems)
        ownership.put_back(self.root, taken)
        settle_edit(saved, self.root, stated)

    def _apply(self, statements: list[Parsed], mode: Mode, *, take_along: bool) -> list[str]:
        """Apply the statements, and return the problems. If there are any, the copy is of no use."""
        self.followed = []
        monitors = [statement for statement in statements if statement.keyword == MONITOR]
        statements = [statement for statement in statements if statement.keyword != MONITOR]
        here = {statement.identity: statement.element for statement in statements if statement.section == "resources"}
        problems = _duplicates(statements)
        for monitor in monitors:
            if monitor.identity in here:
                problems.extend(elements.add_monitor(here[monitor.identity], monitor.element, monitor.identity))
        old = {_key(item.element): deepcopy(item.element) for item in self.objects()}
        touched: list[Parsed] = []
        for statement in sorted(statements, key=lambda item: item.section != "resources"):
            before = old.get(_key(statement.element, statement.section))
            problems += _restore_secrets(statement.identity, statement.element, before)
            if mode is not Mode.CREATE and before is not None and _unchanged(statement, before):
                continue
            touched.append(statement)
        if mode is Mode.REPLACE:
            self._clear(statements, touched)
        taken = _all_ids(self.root)
        # A search through the tree for each object would take quadratic time for a long text.
        known = {_key(item.element): item.element for item in self.objects()}
        for statement in touched:
            problem = self._put(statement, mode, known, taken)
            if problem:
                problems.append(problem)
        if not problems:
            problems.extend(self._nest(touched, known))
            for monitor in monitors:
                if monitor.identity not in here:
                    owner = known.get(("", monitor.identity))
                    problems.extend(elements.add_monitor(owner, monitor.element, monitor.identity, taken))
        if problems:
            return problems
        ids = Ids(_all_ids(self.root), show.naming_of(self.root).referenced)
        for statement in touched:
            key = _key(statement.element, statement.section)
            ids.complete(known[key], old.get(key))
            references.resolve(self.root, known[key])
            references.name_kind(self.root, known[key])
        if take_along:
            self._take_along(touched, old)
        return []

    def _take_along(self, touched: list[Parsed], old: dict[Key, etree._Element]) -> None:
        """Move the constraints of new members to their group, clone or bundle.

        Constraints that the text itself defines stay as they are.
        """
        given = {statement.identity for statement in touched}
        constrained = self._constrained()
        for statement in touched:
            if statement.element.tag not in elements.COLLECTIVES or statement.keyword == "xml":
                continue
            before = old.get(_key(statement.element, statement.section))
            inside = () if before is None else {child.get("id") for child in before.iterchildren(*RESOURCE_TAGS)}
            for member in statement.members:
                if member not in inside and member in constrained:
                    self.followed += references.follow(self.root, member, statement.identity, given, sets=True)

    def _constrained(self) -> set[str]:
        """Return the ids of the resources that constraints refer to."""
        section = xml.section(self.root, "constraints")
        found = {each.get(key, "") for each in xml.elements(section) for key in references.REFERENCES}
        return found | {each.get("id", "") for each in (() if section is None else section.iter("resource_ref"))}

    def _put(self, statement: Parsed, mode: Mode, known: dict[Key, etree._Element], taken: set[str]) -> str:
        """Put the statement's element into its section and into `known`.

        Members are moved into their group, clone or bundle later. Return the problem, or "".
        """
        element = statement.element
        key = _key(element, statement.section)
        existing = known.get(key)
        if existing is None:
            if element.tag == "master" and elements.promotable_known(self.root):
                elements.make_promotable(element)
            if element.tag == "fencing-topology":
                elements.replace_section(self.root, element)
                elements.target_every_node(self.root, element)
            elif statement.identity in taken and (holder := _holder(self.root, element)) is not None:
                return f"the id {element.get('id')} is in use already, in {elements.name(holder)}"
            else:
                xml.ensure_section(self.root, statement.section).append(element)
            known[key] = element
            return ""
        if statement.keyword in _MERGED and existing.tag == element.tag:
            elements.merge(existing, element)
            return ""
        if element.tag == "fencing-topology":
            known[key] = element
            if mode is Mode.CREATE and len(existing):
                return "there is a fencing topology already; change it with 'crm configure edit fencing_topology'"
            elements.replace_section(self.root, element)
            elements.target_every_node(self.root, element)
            return ""
        if mode is Mode.CREATE:
            return (
                f"{elements.name(existing)} exists already; change it with 'crm configure edit {statement.identity}' "
                "or 'crm configure load update FILE'"
            )
        known[key] = element
        return self._replace_object(existing, element)

    def _replace_object(self, existing: etree._Element, element: etree._Element) -> str:
        if existing.tag != element.tag:
            if {existing.tag, element.tag} == {"clone", "master"}:
                elements.keep_kind(existing, element)
            else:
                return f"{elements.name(existing)} exists and is no {element.tag}; delete it first"
        parent = existing.getparent()
        if parent is None:
            raise AssertionError("an object has a parent")
        if existing.tag in elements.COLLECTIVES and not any(child.tag in RESOURCE_TAGS for child in element):
            # The members move to the new element. `_nest` then releases those that are no longer named.
            for child in list(existing.iterchildren(*RESOURCE_TAGS)):
                element.append(child)
        element.tail = None
        parent.replace(existing, element)
        return ""

    def _nest(self, statements: list[Parsed], known: dict[Key, etree._Element]) -> list[str]:
        """Move members into their group, clone or bundle. Return the problems."""
        collectives = [
            statement
            for statement in statements
            if statement.element.tag in elements.COLLECTIVES and statement.keyword != "xml"
        ]
        for statement in collectives:
            # Members that leave come first, because another collective may take them.
            for child in list(statement.element.iterchildren(*RESOURCE_TAGS)):
                if child.get("id") not in statement.members:
                    elements.move_after(child, elements.top(statement.element))
        problems: list[str] = []
        # Groups come first, so that a clone of a group in the same text finds the group complete.
        for statement in sorted(collectives, key=lambda item: item.element.tag != "group"):
            members = [(identity, known.get(("", identity))) for identity in statement.members]
            problems.extend(elements.nest_members(statement.element, members))
        return problems

    def _clear(self, statements: list[Parsed], touched: list[Parsed]) -> None:
        """Remove everything that the statements do not mention. Empty the sets that the statements will be merged into.

        Options that the cluster writes itself stay.
        """
        mentioned = {_key(statement.element, statement.section) for statement in statements}
        unchanged = mentioned - {_key(statement.element, statement.section) for statement in touched}
        for item in self.objects():
            element = item.element
            if _key(element) in unchanged:
                continue
            if item.keyword == "node":
                if _key(element) in mentioned:
                    elements.empty(element)
            elif item.keyword == "property":
                elements.empty(element)
                if not len(element) and _key(element) not in mentioned:
                    elements.remove(element)
            elif _key(element) not in mentioned:
                for child in list(element.iterchildren(*RESOURCE_TAGS)):
                    elements.move_after(child, element)
                elements.remove(element)
            elif item.keyword in _MERGED:
                elements.empty(element)

    def replace_with(self, cib: etree._Element, *, keep: Collection[Kind] = (Kind.CERTIFICATE,)) -> None:
        """Take over the configuration of another CIB, with its ids. `keep`: what stays as the cluster has it."""
        cib = deepcopy(cib)
        new = xml.section(cib, xml.CONFIGURATION)
        old = xml.ensure_section(self.root, xml.CONFIGURATION)
        parent = old.getparent()
        if new is None or parent is None:
            raise ConfigurationError(["there is no <configuration> in it"])
        before = {_key(item.element): item.element for item in self.objects()}
        problems: list[str] = []
        for item in show.objects(cib):
            problems += _restore_secrets(item.identity, item.element, before.get(_key(item.element)))
        if problems:
            raise ConfigurationError(problems)
        ownership.carry_over(self.root, cib, keep)
        parent.replace(old, new)

    def delete(self, identities: Iterable[str], *, users: bool = False) -> list[str]:
        """Delete objects and the constraints that refer to them. Return the names of everything else that was deleted.

        `users`: also delete the primitives of a deleted template. If this raises ConfigurationError, nothing has
        changed.
        """
        asked = list(dict.fromkeys(identities))
        saved = deepcopy(self.root)
        self.followed = []
        problems = [
            f"there is no object {identity!r} in the configuration" for identity in asked if self.find(identity) is None
        ]
        used = self._templates_in_use(asked)
        if users:
            asked += [name for names in used.values() for name in names]
        else:
            problems += [f"template {template} is used by {', '.join(names)}" for template, names in used.items()]
        if problems:
            raise ConfigurationError(problems)
        also: list[str] = []
        try:
            wanted = self._with_emptied(asked)
            # The outermost objects come first. A deleted clone may release a group that is deleted, too.
            for identity in sorted(wanted, key=self._depth):
                item = self.find(identity)
                if item is not None:
                    self._delete_one(item, wanted, asked, also)
        except BaseException:
            self.root = saved
            raise
        self.erased = True
        return list(dict.fromkeys(also))

    def _templates_in_use(self, asked: list[str]) -> dict[str, list[str]]:
        """Return the primitives that would lose their template, by template."""
        users: dict[str, list[str]] = {}
        for primitive in self.root.iter("primitive"):
            if primitive.get("template") in asked and primitive.get("id") not in asked:
                users.setdefault(primitive.get("template", ""), []).append(primitive.get("id", ""))
        return users

    def _with_emptied(self, asked: list[str]) -> list[str]:
        """Return these ids, and the ids of the groups and clones that would have no member left."""
        wanted = list(asked)
        # Primitives come before groups, and groups before clones.
        for item in self.objects():
            parent = item.element.getparent()
            if item.identity not in wanted or parent is None or parent.tag not in ("group", "clone", "master"):
                continue
            rest = [child for child in parent.iterchildren(*RESOURCE_TAGS) if child.get("id") not in wanted]
            if not rest and parent.get("id") not in wanted:
                wanted.append(parent.get("id", ""))
        return wanted

    def _depth(self, identity: str) -> int:
        item = self.find(identity)
        return 0 if item is None else len(list(item.element.iterancestors()))

    def _delete_one(self, item: Shown, wanted: list[str], asked: list[str], also: list[str]) -> None:
        element = item.element
        parent = element.getparent()
        if parent is None:
            return
        if element.tag in elements.COLLECTIVES:
            members = list(element.iterchildren(*RESOURCE_TAGS))
            # Each member is inserted directly after the collective. Starting with the last one keeps their order.
            for child in reversed(members):
                elements.move_after(child, element)
            if members:
                self.followed += references.follow(self.root, item.identity, members[0].get("id", ""))
                named_resources.follow(self.root, item.identity, members[0].get("id", ""))
        parent.remove(element)
        if item.identity not in asked and element.get("uname") not in asked:
            also.append(elements.name(element))
        nodes = xml.section(self.root, "nodes")
        if element.tag == "primitive" and nodes is not None:
            for node in nodes.findall("node[@type='remote']"):
                if node.get("id") == item.identity:  # No remote resource connects to this node any more.
                    nodes.remove(node)
                    also.append(f"node {item.identity}")
        gone = references.drop(self.root, item.identity)
        also.extend(elements.name(each) for each in gone if each.get("id") not in wanted)
        self.followed = [name for name in self.followed if name not in also]

    def erase(self, *, nodes: bool = False) -> None:
        """Remove everything except the nodes, the certificates, and the options that the cluster writes itself.

        `nodes`: remove the nodes' entries, too.
        """
        self.apply([], Mode.REPLACE, keep=(Kind.CERTIFICATE,))
        self.erased = True
        section = xml.section(self.root, "nodes")
        if nodes and section is not None:
            section[:] = []

    def rename(self, old: str, new: str) -> list[str]:
        """Change the id of an object, and every reference to it. Return what else may still mean it by its old id."""
        item = self.find(old)
        if item is None:
            raise ConfigurationError([f"there is no object {old!r} in the configuration"])
        if new in _all_ids(self.root):
            raise ConfigurationError([f"the id {new!r} is in use already"])
        if item.keyword in ("node", "fencing_topology"):
            raise ConfigurationError([f"{elements.name(item.element)} cannot be renamed"])
        item.element.set("id", new)
        for element in self.root.iter("*"):
            for key in (*references.REFERENCES, "template", "id-ref"):
                if element.get(key) == old:
                    element.set(key, new)
            if element.tag in ("resource_ref", "obj_ref", "role") and element.get("id") == old:
                element.set("id", new)
            if element.tag == "fencing-level":
                devices = element.get("devices", "").split(",")
                element.set("devices", ",".join(new if device == old else device for device in devices))
        references.follow_in_moves(self.root, old, new)
        references.follow_in_permissions(self.root, old, new)
        named_resources.follow(self.root, old, new)
        named_resources.follow_in_drbd_bans(self.root, old, new)
        named_resources.follow_in_rules(self.root, item.element, old)
        return list(named_resources.left_behind(self.root, item.element, old))


def _key(element: etree._Element, section: str = "") -> Key:
    """Return the key of an object. `section`: where a new element belongs, by default its present place.

    Nodes have their names as keys, because a resource may have the same name. The ids of all other objects are unique.
    A set of defaults may have no id, but refer to another set. Both sections of defaults may refer to the same one.
    """
    if element.tag == "node":
        return "node", element.get("uname", "")
    if element.get("id-ref") is not None:
        parent = element.getparent()
        return section or ("" if parent is None else str(parent.tag)), element.get("id-ref", "")
    return "", element.get("id") or str(element.tag)


def _restore_secrets(identity: str, new: etree._Element, old: etree._Element | None) -> list[str]:
    """Give an object the old values of its hidden secrets. Return the problems."""
    return [
        f"{identity}: {name} is given as {HIDDEN} but there is no old value; expected the value itself"
        for name in secrets.restore(new, old)
    ]


def _unchanged(statement: Parsed, before: etree._Element) -> bool:
    """Return whether the statement equals the existing object.

    Members are compared by their ids, because the language has only those.
    """
    new = statement.element
    if statement.keyword != "xml":
        members = tuple(child.get("id", "") for child in before.iterchildren(*RESOURCE_TAGS))
        if members != statement.members:
            return False
        before = deepcopy(before)
        for child in list(before.iterchildren(*RESOURCE_TAGS)):
            before.remove(child)
    above = [comment.text for comment in new.iterchildren(etree.Comment)]
    if above and above != [comment.text for comment in before.iterchildren(etree.Comment)]:
        return False
    return canonical.form(new) == canonical.form(before)


def _duplicates(statements: list[Parsed]) -> list[str]:
    seen: dict[tuple[str, str], int] = {}
    problems: list[str] = []
    for statement in statements:
        key = _key(statement.element, statement.section)
        if key in seen and statement.keyword not in _MERGED:
            problems.append(f"line {statement.line}: {key[1]} is defined twice, first on line {seen[key]}")
        seen.setdefault(key, statement.line)
    return problems


def _all_ids(root: etree._Element) -> set[str]:
    configuration = xml.section(root, xml.CONFIGURATION)
    if configuration is None:
        return set()
    references = ("resource_ref", "obj_ref", "role")
    return {element.get("id", "") for element in configuration.iter("*") if element.tag not in references}


def _holder(root: etree._Element, new: etree._Element) -> etree._Element | None:
    """Return the object that contains an element with the id of `new`.

    Ids of nodes do not count, because remote nodes have the names of their resources.
    """
    if new.tag == "node":
        return None
    identity = new.get("id", "")
    configuration = xml.section(root, xml.CONFIGURATION)
    for element in () if configuration is None else configuration.iter("*"):
        if element.get("id") != identity or element.tag in ("resource_ref", "obj_ref", "role", "node"):
            continue
        current = element
        while (parent := current.getparent()) is not None and parent.get("id") is not None:
            current = parent
        return current
    return None


def _section_bytes(root: etree._Element, name: str) -> bytes:
    section = xml.section(root, name)
    return b"" if section is None or not len(section) else xml.to_bytes(section)
