"""Digests of operation parameters. They show whether a definition has changed.

Theory of operation. The result of an operation is recorded with a digest of the parameters of that run. The policy
engine computes the digest of the parameters that the operation would have now. If the digests differ, the definition
has changed. Both must be computed in exactly the same way, also for digests that Pacemaker has recorded: MD5 of a
blank, `<parameters`, the attributes sorted by name in byte order, `/>` and a line break. (Existing CIBs contain MD5. It
is no protection here.)

Parameters that belong to the cluster and not to the resource are left out. The digest of a recurring operation includes
its timeout.

Programs differ in how they escape a value in that text. Vigil writes one spelling. It also recognizes the others, so
neither an upgrade nor a takeover restarts a resource.
"""

import hashlib
from collections.abc import Iterable, Mapping
from typing import Final

META: Final = "CRM_meta_"
TIMEOUT: Final = "CRM_meta_timeout"
_NOT_DIGESTED: Final = frozenset(("id", "crm_feature_set", "op-digest", "on_node", "on_node_uuid", "pcmk_external_ip"))
TRACING: Final = frozenset(("trace_ra", "trace_dir", "trace_file"))

_CONTROLS: Final = (*range(0x20), 0x7F)
_ENTITIES: Final = str.maketrans({"<": "&lt;", ">": "&gt;", "&": "&amp;", '"': "&quot;"})
_SPELLING: Final = _ENTITIES | {code: f"&#x{code:02X};" for code in _CONTROLS}
"""The policy engine of every release expects this spelling, so an older DC accepts the histories of newer members."""
_OF_OLDER_EXECUTORS: Final = _ENTITIES | {code: f"&#x{code:X};" for code in _CONTROLS}
"""Stored histories of earlier releases have this spelling."""
_OF_PACEMAKER_2: Final = (
    _ENTITIES
    | {code: f"\\{code:03o}" for code in _CONTROLS}
    | str.maketrans({"'": "&apos;", "\t": "    ", "\n": "\\n", "\r": "\\r"})
)
"""As `crm_simulate` of Pacemaker 2.1.5 records them. Different values can have the same text in this spelling."""


def operation_digest(params: Mapping[str, str]) -> str:
    """Return the digest of exactly these parameters. `digested_parameters` selects them."""
    return _digest(params, _SPELLING)


def is_digest_of(recorded: str, params: Mapping[str, str], *, by_vigil: bool) -> bool:
    """Return whether a recorded digest was made of exactly these parameters, in any known spelling.

    `by_vigil`: Vigil has recorded it. The spelling of Pacemaker 2 then does not count, because it would hide some
    changes, such as that of four blanks into a tab.
    """
    spellings = (_SPELLING, _OF_OLDER_EXECUTORS, *(() if by_vigil else (_OF_PACEMAKER_2,)))
    return any(recorded == _digest(params, spelling) for spelling in spellings)


def digested_parameters(params: Mapping[str, str], interval_ms: int = 0, *, tracing: bool = False) -> dict[str, str]:
    """Return the attributes of an operation that its digest covers.

    Tracing does not change the resource, so it must not cause a restart. A recurring operation does restart, so that it
    is traced from then on. `tracing` keeps these parameters in all operations, as Pacemaker does.
    """
    left_out = _NOT_DIGESTED if interval_ms or tracing else _NOT_DIGESTED | TRACING
    kept = {name: value for name, value in params.items() if not name.startswith(META) and name not in left_out}
    if interval_ms and TIMEOUT in params:
        kept[TIMEOUT] = params[TIMEOUT]
    return kept


def without(params: Mapping[str, str], names: Iterable[str]) -> dict[str, str]:
    """Return the parameters of a secure digest: all but the private ones."""
    left_out = frozenset(names)
    return {name: value for name, value in params.items() if name not in left_out}


def only(params: Mapping[str, str], names: Iterable[str]) -> dict[str, str]:
    """Return the parameters of a restart digest: those whose change needs a restart."""
    wanted = frozenset(names)
    return {name: value for name, value in params.items() if name in wanted}


def _digest(params: Mapping[str, str], spelling: Mapping[int, str]) -> str:
    text = "".join(f' {name}="{params[name].translate(spelling)}"' for name in sorted(params, key=str.encode))
    return hashlib.md5(f" <parameters{text}/>\n".encode(), usedforsecurity=False).hexdigest()
