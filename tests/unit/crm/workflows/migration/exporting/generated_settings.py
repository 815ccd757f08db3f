"""Settings from a seed. They come from Vigil's own tables, so that a new option is exported in the tests, too."""

import contextlib
import json
import random
from collections.abc import Iterator

from lxml import etree

from crm import config as configuration
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import options, values, xml
from crm.cib.model import KINDS
from crm.cib.report import errors
from crm.cib.validation import verify
from crm.policy.schedule import schedule

STATEMENTS = """
node 1: a
node 2: b
primitive power stonith:fence_dummy
primitive ip ocf:vigil:IPaddr params ip=10.0.0.50 op monitor interval=10s
primitive web ocf:heartbeat:Dummy op start interval=0 op monitor interval=10s
primitive mail ocf:heartbeat:Dummy
primitive old heartbeat:Legacy params 1=x
primitive worker ocf:vigil:Dummy
primitive db ocf:vigil:Stateful op monitor interval=10s
group front ip web
clone workers worker
clone dbs db meta promotable=true
location here front 100: a
location by-day mail rule 5: date spec hours=9-16 and site eq 1
location a-while mail rule 5: date in start=2020-01-01 months=1
colocation together 50: front dbs
colocation all 5: ( mail old ) workers
order first dbs front
order chain workers mail old
rsc_ticket site T: mail
fencing_topology a: power
alert log /bin/true to somebody
"""
SAMPLES = {
    values.BOOLEAN: ("true", "false", "yes", "Off", "1", "N"),
    values.INTERVAL: ("30", "90s", "2min", "1500ms", "1h", "PT5M"),
    values.SIGNED_INTERVAL: ("0", "-1", "30s"),
    values.SCORE: ("0", "5", "+7", "-3", "INFINITY", "+INFINITY", "-INFINITY"),
    values.NUMBER: ("1", "20", "INFINITY", "0", "-1"),
    values.COUNT: ("1", "2", "3"),
    values.INTEGER: ("1",),
    values.RANGE: ("1", "2-5"),
    values.PERCENT: ("50%", "70"),
}
SETS = {
    "crm_config": ("cluster_property_set", options.CLUSTER_PROPERTIES),
    "primitive": ("meta_attributes", options.RESOURCE_META),
    "clone": ("meta_attributes", options.CLONE_META),
    "group": ("meta_attributes", options.GROUP_META),
    "alert": ("meta_attributes", options.ALERT_META),
}
SHARE = 0.3


def cib_of(statements: str) -> etree._Element:
    edited = Configuration(xml.empty())
    edited.apply(parse(statements), Mode.UPDATE)
    return edited.root


def cib(seed: int) -> etree._Element:
    """Return a CIB that Vigil accepts, with random attributes and options."""
    chance, root = random.Random(seed), cib_of(STATEMENTS)
    for number, (element, kind) in enumerate(list(_elements(root[0], "configuration"))):
        for name, attribute in KINDS[kind].attributes.items():
            if name not in element.attrib and (value := _value(chance, attribute.type)):
                element.set(name, value)
                if errors(verify.verify(root)):
                    del element.attrib[name]
        if kind in SETS:
            tag, table = SETS[kind]
            holder = etree.SubElement(element, tag, id=f"set{number}")
            for option in table.values():
                if value := _value(chance, option.type):
                    name = chance.choice(options.spellings(option.name))
                    pair = etree.SubElement(holder, "nvpair", id=f"set{number}-{name}", name=name, value=value)
                    if name == "target-role" and any(
                        each.severity == "error" for each in schedule(root, 0).state.problems
                    ):
                        holder.remove(pair)
    return root


def _elements(element: etree._Element, kind: str) -> Iterator[tuple[etree._Element, str]]:
    yield element, kind
    for child in element:
        yield from _elements(child, KINDS[kind].children[child.tag].kind)


def _value(chance: random.Random, kind: values.Type) -> str:
    words = (spelled for choice in kind.choices for spelled in (choice, choice.lower(), choice.upper()))
    possible = SAMPLES.get(kind) or [word for word in words if kind.accepts(word)]
    return chance.choice(possible) if possible and chance.random() < SHARE else ""


def vigil_toml(seed: int) -> configuration.Config:
    """Return a configuration that Vigil accepts. Its own node is n1."""
    chance = random.Random(seed)
    while True:
        with contextlib.suppress(configuration.ConfigError):
            return configuration.loads("\n".join(_sections(chance)))


def _sections(chance: random.Random) -> Iterator[str]:
    def some(**choices: tuple[object, ...]) -> Iterator[str]:
        return (
            f"{key} = {json.dumps(chance.choice(each))}" for key, each in choices.items() if chance.random() < SHARE
        )

    name = chance.choice(("shop", "my shop", "a:b", "x" * 64, "a{b}", "#1", "größe"))
    yield from ("[cluster]", f'name = "{name}"', *some(encryption=("aes-256-gcm", "aes-256-gcm-optional")))
    yield '[node]\nname = "n1"'
    forms = chance.choices(("10.0.{}.{}", "fd00:{}::{}", "10.1.{}.{}:6000"), k=chance.choice((1, 2, 4, 8)))
    for number in range(1, chance.choice((1, 2, 2, 3, 4, 16, 32)) + 1):
        addresses = [form.format(link, number) for link, form in enumerate(forms)]
        yield f'[[nodes]]\nname = "n{number}"\nid = {number}\naddresses = {json.dumps(addresses)}'
        yield from some(votes=(0, 1, 2, 255))
    for link in range(len(forms)):
        yield from ("[[links]]", f"port = {5500 + link}", *some(priority=(1, 255), mode=("unicast", "broadcast")))
    yield from ("[timers]", *some(failover_ms=(200, 300, 400, 3000), deadtime_ms=(50, 150, 249, 250, 60_000)))
    switches = ("two_node", "wait_for_all", "auto_tie_breaker", "last_man_standing", "allow_downscale")
    yield from ("[quorum]", *some(**dict.fromkeys(switches, (True, False)), policy=("majority", "ignore")))
    yield from some(expected_votes=(2, 5, 999), auto_tie_breaker_node=("highest", [2, 1]))
    if chance.random() < 0.5:
        address = chance.choice(("10.9.0.1", "10.9.0.1:5000", "[fd09::1]:5000"))
        yield f'[quorum.tie_breaker]\ntype = "arbiter"\naddress = "{address}"\ncertificate = "/arbiter.pem"'
        yield from some(algorithm=("lms",), prefer=("highest", "resources"))
        if chance.random() < 0.5:
            program = chance.choice(("/bin/true", "test -e ${FILE}", "{ true; }", "true\ntrue", f"echo {'x' * 600}"))
            yield f"[[quorum.tie_breaker.heuristics]]\nprogram = {json.dumps(program)}"
