"""Make links that log the user in to the web console."""

lazy from crm.admin.verbs.target import Target


def login_links(target: Target) -> list[str]:
    """Return a one-time link for each running console, that of this node first.

    All links share one token, so only one of them can be used.
    """
    answer = target.call("console.link")
    urls = {name: url for name, url in answer["urls"].items() if url}
    names = sorted(urls, key=lambda name: (name != answer["node"], name))
    return [f"{urls[name]}/login#{answer['token']}" for name in names]
