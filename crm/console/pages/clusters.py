"""The page Clusters, with the state of this cluster and of others.

The browser asks the console of each cluster for its headline, with the login that it has there.
"""

from aiohttp import web

from crm.health.status.headline import headline
lazy from crm.console.web import Console, Visitor


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """List this cluster and the others that the console was started with."""
    status = (await console.snapshot(visitor)).status
    body = console.html.render("clusters.html", own=headline(status), cluster=status.name, clusters=console.clusters)
    return console.page(request, visitor, "Clusters", body)


async def summary(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Return the headline of this cluster, for the page of another cluster."""
    status = (await console.snapshot(visitor)).status
    head = headline(status)
    return web.json_response({"name": status.name, "health": head.health, "text": head.text, "reason": head.reason})
