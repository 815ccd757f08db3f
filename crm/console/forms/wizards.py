"""A form for each wizard of the shell."""

from lxml.etree import _Element

from agents.common import secrecy
from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.resources import RESOURCE_TAGS
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console.forms.cluster import node_names
from crm.console.forms.model import Changes, Control, Field, FieldError, Form, Section, Source, below, choice, several
from crm.workflows.driver.plan import Work
from crm.workflows.protect import preparing, wizards
from crm.workflows.wizards import plans, recipes


def form(source: Source) -> Form:
    """Return the form of a wizard. Its `write` checks the prerequisites, but does not prepare the nodes."""
    recipe = recipes.named(source.subject)

    def write(configuration: Configuration, changes: Changes) -> Work:
        values, is_live = below("p", changes), not isinstance(source.target, DocumentTarget)
        try:
            if is_live and (request := wizards.read_request(recipe, values)):
                return wizards.plan(source.target, configuration, request)
            plan = preparing.plan_wizard if is_live else plans.plan
            found = plan(source.target, wizards.add_statements(recipe, values, source.cib), values)
        except ApiError as error:
            raise ValueError(error.message) from None
        statements = parse(found.text)
        known = {each.identity for each in configuration.objects() if each.element.tag in RESOURCE_TAGS}
        if taken := [each.identity for each in statements if each.identity in known]:
            naming = recipe.parameters[0].name  # A wizard makes its names from its first parameter.
            raise FieldError({f"p.{naming}": f"{taken[0]} exists already: expected another {naming}"})
        try:
            if is_live:
                wizards.check_address(source.target, recipe, values)
        except ApiError as error:
            raise FieldError({"p.ip": error.message}) from None
        configuration.apply(statements, Mode.CREATE)
        return found

    fields = tuple(_field(source.cib, each, plans.choices(recipe.name)) for each in recipe.parameters)
    return Form(f"Set up {recipe.name}", f"{recipe.title}.", (Section("", fields),), write, True)


def _field(cib: _Element, parameter: recipes.Parameter, choices: dict[str, tuple[str, ...]]) -> Field:
    name, label, text = f"p.{parameter.name}", parameter.name, parameter.about[:1].upper() + parameter.about[1:]
    optional = {} if parameter.required else {"": f"default: {parameter.default}" if parameter.default else "default"}
    match parameter.name:
        case "servers":
            return several(name, label, [], node_names(cib), Control.SET, text)
        case "node" | "primary":
            return choice(name, label, "", optional | {each: each for each in node_names(cib)}, text)
        case known if known in choices:
            return choice(name, label, "", optional | {each: each for each in choices[known]}, text)
        case "resource":
            ids = (each.get("id", "") for each in xml.elements(xml.section(cib, "resources"), *RESOURCE_TAGS))
            return choice(name, label, "", dict.fromkeys(optional, "none") | {each: each for each in ids}, text)
    example = parameter.example.strip('"')
    hint = f"default: {parameter.default}" if parameter.default else example and f"such as {example}"
    control = Control.SECRET if secrecy.is_secret(parameter.name) else Control.TEXT
    return Field(name, label, help=text, hint=hint, control=control, required=parameter.required)
