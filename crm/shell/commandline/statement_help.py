"""Explain the statements of the configure language with their sections of the manual.

A section has the keyword as its heading. It begins with one sentence, then has the syntax, and ends with an example.
"""

from functools import cache
from typing import Any, Final

from typer.core import TyperCommand

lazy from crm.admin.manual import sections, terminal, topics
lazy from crm.admin.manual.sections import Section

PAGE: Final = "reference/configure-language"
OLDER: Final = {"master": "ms", "collocation": "colocation", "user": "acl_target"}
"""Old spellings of keywords."""


class StatementCommand(TyperCommand):
    """A statement as a command. The manual is read only when somebody asks for help."""

    @property
    def summary(self) -> str:
        return section_of(str(self.name)).summary

    def format_help(self, ctx: Any, formatter: Any) -> None:
        # A reader of one section needs the command that shows another one.
        text = section_of(str(self.name)).body.replace("](#", f"]({PAGE.rpartition('/')[2]}.md#")
        formatter.write_usage(ctx.command_path, "...")
        formatter.write(f"\n{terminal.render(topics.Topic(PAGE, text), formatter.width)}\n")


def section_of(keyword: str) -> Section:
    return _sections()[OLDER.get(keyword, keyword)]


def syntax_of(keyword: str) -> str:
    return section_of(keyword).body.strip().split("\n\n")[1]


@cache
def _sections() -> dict[str, Section]:
    return {each.heading: each for each in sections.split(PAGE, topics.page_file(PAGE).read_text("utf-8"))}
