"""Reads from a web server's settings where it has its scripts run on this machine, as by php-fpm. This has no I/O.

Only FastCGI, SCGI and uwsgi count. A program behind a proxy for HTTP is an application of its own.
"""

import re
from typing import Final

_GATEWAY: Final = re.compile(r"(?im)^.*(?:fastcgi|fcgi|scgi|uwsgi).*")
_ADDRESS: Final = re.compile(r"""unix[:/]/*(/[^\s"';|]+)|(?:localhost|127\.0\.0\.1|\[::1\]):(\d+)""")


def addresses_in(text: str) -> set[str]:
    """Return the paths of the sockets, and the numbers of the ports."""
    if not any(word in text for word in ("cgi", "wsgi")):
        return set()
    text = re.sub(r"(?m)(^|\s)#.*", "", text)
    lines = _GATEWAY.findall(text)
    for name in re.findall(r"(?:fastcgi|scgi|uwsgi)_pass\s+([\w.-]+)\s*;", text):
        lines += re.findall(rf"upstream\s+{re.escape(name)}\s*\{{[^}}]*", text)
    return {path or port for each in lines for path, port in _ADDRESS.findall(each)}
