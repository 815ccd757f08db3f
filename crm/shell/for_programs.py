"""Provide the option `--json`. Standard output then has one JSON object, or nothing if the command is refused."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout
from typing import Annotated

import typer

AsJson = Annotated[bool, typer.Option("--json", help="For programs: print the answer as one JSON object.")]


def answer(**fields: object) -> None:
    print(json.dumps(fields, indent=2))


@contextmanager
def only_json(wanted: bool) -> Iterator[None]:
    """Send questions and other lines for people to standard error inside this context, if `wanted`."""
    with redirect_stdout(sys.stderr if wanted else sys.stdout):
        yield
