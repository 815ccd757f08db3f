"""Open the target of a verb: the live cluster, a CIB file, a shadow, or a document in memory.

All targets have the methods of the local API.

Theory of operation. `open_target` chooses like Pacemaker's commands: the shadow in `CIB_shadow`, else the file in
`CIB_file` (`-`: standard input), else the daemon of this node. The permissions of `CIB_user` apply to each of them.
`call` always has the methods and parameters of docs/reference/api.md. A file refuses those that need a running
cluster.

Changes that depend on the current configuration go through `edit`. It reads the CIB, lets the caller change a copy, and
applies the differences as one transaction. If others have changed the configuration in the meantime, it starts again.
"""

import os
lazy from collections.abc import Callable
lazy from copy import deepcopy
lazy from functools import partial
lazy from typing import Any, Final

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.problems import VerbError, bad_request, print_warning
from crm.api import shadows
from crm.api.client import Client, acting_user
lazy from crm.admin.verbs.documents import FileTarget, InputTarget
lazy from crm.cib import difference, xml

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Protocol
else:
    Protocol = object  # The tools that agents call start sooner without `typing`.


class Target(Protocol):
    """Protocol of a target, with the `call` of `crm.api.client.Client`."""

    def call(self, method: str, /, **params: Any) -> Any: ...

    def close(self) -> None: ...


ENV_FILE: Final = "CIB_file"
_ATTRIBUTE_TARGET: Final = "OCF_RESKEY_CRM_meta_container_attribute_target"
_PHYSICAL_HOST: Final = "OCF_RESKEY_CRM_meta_physical_host"
ON_NODE: Final = "OCF_RESKEY_CRM_meta_on_node"
"""Environment variable in which an agent gets the name of its node."""
WAIT_S: Final = 60.0
ATTEMPTS: Final = 20
"""Maximum number of attempts while others change the same configuration."""


class Cluster(Client):
    """Connection to this node's cluster. It reports if a value has no effect, or may be lost without quorum.

    `warn` gets each such warning once, as an item of the API's answer. By default, it is printed. `goes_on`: also
    continue with a warning if a change took effect, but a node could not write it to its disk. A command of several
    steps needs this, because it may have stopped a service that it starts again in its next step.
    """

    def __init__(
        self,
        run_dir: str | None = None,
        *,
        timeout_s: float | None = WAIT_S,
        warn: Callable[[dict[str, str]], object] | None = None,
        goes_on: bool = False,
    ) -> None:
        super().__init__(run_dir, timeout_s=timeout_s)
        self._warn = warn or print_warning
        self._goes_on = goes_on
        self._warned: set[str] = set()

    def call(self, method: str, /, **params: Any) -> Any:
        try:
            answer = super().call(method, **params)
        except ApiError as error:
            if not self._goes_on or method != "cib.apply" or error.code != errors.UNSAVED:
                raise
            self._tell(
                {"severity": "warning", "code": error.code, "element": "configuration", "message": error.message}
            )
            return {"version": super().call("status")["version"], "items": []}
        for item in answer.get("items", ()) if method == "cib.apply" else ():
            if item["code"] in (errors.NO_QUORUM, errors.NO_EFFECT):
                self._tell(item)
        return answer

    def _tell(self, item: dict[str, str]) -> None:
        if item["message"] not in self._warned:
            self._warned.add(item["message"])
            self._warn(item)


def cib_file() -> str | None:
    """Return the file to use instead of the live cluster, from the environment; None for the live cluster."""
    shadow = shadows.chosen()
    if shadow is not None:
        try:
            return shadows.path_of(shadow)
        except ValueError as error:
            raise bad_request(f"{shadows.ENV_SHADOW}: {error}") from None
    return os.environ.get(ENV_FILE) or None


def open_target(timeout_s: float | None = WAIT_S) -> Target:
    """Return the target that the environment selects. It connects or reads at the first call."""
    path = cib_file()
    if path is None:
        return Cluster(timeout_s=timeout_s)
    return (InputTarget if path == "-" else FileTarget)(path, user=acting_user())


def local_node(target: Target) -> str:
    """Return the name of this node in the cluster. Agents get it from their environment."""
    known = os.environ.get(ON_NODE)
    return known if known else str(target.call("membership")["node"])


def attribute_node(target: Target) -> str:
    """Return the node whose attributes a tool means by default. A resource in a bundle may keep them on its host."""
    on_host = os.environ.get(_ATTRIBUTE_TARGET, "").lower() == "host"
    host = os.environ.get(_PHYSICAL_HOST)
    return host if on_host and host else local_node(target)


def query(target: Target, **where: str) -> str | None:
    """Return the XML at a `scope` or `xpath`; None if there is nothing."""
    try:
        return str(target.call("cib.query", **where)["xml"])
    except ApiError as error:
        if error.code == errors.NOT_FOUND:
            return None
        raise


def read(target: Target) -> _Element:
    """Return the whole CIB as a copy that the caller may change."""
    return xml.parse(target.call("cib.query")["xml"], comments=False)


def conditional_commit(apply: Callable[..., object], base: _Element, wanted: _Element, version: str = "") -> None:
    """Commit the differences between two configurations as one transaction, if the target still has `base`.

    Raise ApiError (conflict) otherwise. `apply` takes the parameters of `cib.apply`. `base` must have its comments.
    `version`: that of `base`, if access control lists may have hidden it in the document.
    """
    if steps := difference.steps(base, wanted):
        # Two parts of a cluster can reach the same version with different configurations, so both are compared.
        unchanged = {
            "if_version": version or str(xml.version(base)),
            "if_configuration": xml.configuration_digest(base),
        }
        apply(operation="transaction", steps=steps, **unchanged)


def edit[T](target: Target, action: Callable[[_Element], T], client: str = "crm") -> T:
    """Let `action` change a copy of the CIB, and commit the differences. Return the result of `action`.

    The differences are one transaction. If the configuration has changed since it was read, `action` runs again on the
    new one. The CIB records `client` as the author of the change.
    """
    for _ in range(ATTEMPTS):
        answer = target.call("cib.query")
        base = xml.parse(answer["xml"])
        wanted = deepcopy(base)
        result = action(wanted)
        try:
            conditional_commit(partial(target.call, "cib.apply", client=client), base, wanted, str(answer["version"]))
        except ApiError as error:
            if error.code != errors.CONFLICT:
                raise
        else:
            return result
    raise VerbError(errors.CONFLICT, f"the configuration changed {ATTEMPTS} times while this was tried")
