"""Reads and describes the options of a fence agent (FenceAgentAPI). It needs only the standard library."""

from collections.abc import Collection, Iterable, Mapping, Sequence

SHORT = {"-o": "action", "-n": "plug"}


def read_options(arguments: Sequence[str], stream: Iterable[str]) -> dict[str, str]:
    """Return the options of the command line, or else those on standard input: one name=value per line."""
    options = {}
    words = iter(arguments)
    for word in words:
        if word in SHORT:
            options[SHORT[word]] = next(words, "")
        elif word.startswith("--"):
            name, _, value = word[2:].partition("=")
            options[name] = value
        else:
            raise ValueError(f"unknown argument {word!r}")
    if not arguments:
        for line in stream:
            name, equals, value = line.strip().partition("=")
            if equals and not name.startswith("#"):
                options[name.strip()] = value.strip()
    return options


def format_metadata(
    agent: str,
    title: str,
    description: str,
    parameters: Mapping[str, tuple[str, str, str]],
    required: Collection[str],
    actions: Iterable[str],
) -> str:
    """Return the answer to `metadata`. `parameters`: type, default and description by name. No text is escaped."""
    described = "".join(
        f'<parameter name="{name}" unique="0" required="{int(name in required)}"><getopt mixed="--{name}=[{kind}]"/>'
        f'<content type="{kind}" default="{default}"/><shortdesc lang="en">{text}</shortdesc></parameter>\n'
        for name, (kind, default, text) in parameters.items()
    )
    offered = "".join(f'<action name="{name}"/>' for name in actions)
    return (
        '<?xml version="1.0" ?>\n'
        f'<resource-agent name="{agent}" shortdesc="{title}">\n<longdesc>{description}</longdesc>\n'
        f"<parameters>\n{described}</parameters>\n<actions>{offered}</actions>\n</resource-agent>\n"
    )
