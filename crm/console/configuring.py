"""Define the addresses of the pages that change the configuration."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from aiohttp import web

if TYPE_CHECKING:
    from aiohttp.typedefs import Handler

    from crm.console.web import Console


def install(app: web.Application, console: Console, at: Callable[[str, str], Handler]) -> None:
    """Add the pages to the application. `at` returns the handler for a function of a module in `crm.console.pages`."""
    app.add_routes(
        [
            web.get("/resource/{name}/parameters", at("parameters", "show")),
            web.get("/configuration", at("configuration", "show")),
            web.get("/configuration/new", at("configuration", "new")),
            web.get("/review", at("configuration", "review")),
            web.post("/review", at("configuration", "review")),
            web.post("/apply", at("configuration", "apply")),
        ]
    )
