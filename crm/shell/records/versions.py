"""Find configurations by name: the live one, a shadow, or an earlier version on this node's disk."""

from datetime import datetime

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api import shadows
from crm.cib import xml
from crm.shell.session import Session, ShellError, shadow_path, shadow_session


def named(live: Session, name: str) -> etree._Element:
    """Return a CIB by name: `live`, the number of an earlier version, or a shadow.

    Raise ShellError if there is none.
    """
    if name == shadows.LIVE:
        return live.query_cib()
    if not name.isdigit():
        return shadow_session(name).query_cib()
    try:
        return xml.parse(live.call("cib.version", serial=int(name))["xml"])
    except ApiError as error:
        if error.code != errors.NOT_FOUND:
            raise
        if shadow_path(name).is_file():
            return shadow_session(name).query_cib()
        raise ShellError(f"{error.message}; crm cib history prints which there are") from None


def when(written: int) -> str:
    return f"{datetime.fromtimestamp(written).astimezone():%Y-%m-%d %H:%M:%S}"
