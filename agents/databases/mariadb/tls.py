"""Chooses how a standby protects its connection to the primary (sans-I/O).

From 11.4 on, a standby verifies the primary's certificate by default. The one that a server generates is proven with
the password. One from a trusted authority has to name the host, and hardly any names an IP address.
"""

from collections.abc import Mapping
from typing import Final

VARIABLES: Final = "SELECT @@have_ssl have_ssl, @@ssl_cert ssl_cert, @@ssl_ca ssl_ca, @@ssl_capath ssl_capath"


def options(address: str, name: str, own: Mapping[str, str]) -> dict[str, str | int]:
    """Return options for CHANGE MASTER. `name`: that in the primary's certificate, if given. `own`: see VARIABLES."""
    if name:
        trusted = {f"MASTER_{each.upper()}": own[each] for each in ("ssl_ca", "ssl_capath") if own[each]}
        return {"MASTER_HOST": name, "MASTER_SSL": 1, "MASTER_SSL_VERIFY_SERVER_CERT": 1, **trusted}
    found: dict[str, str | int] = {"MASTER_HOST": address, "MASTER_SSL": int(own["have_ssl"] == "YES")}
    return found | ({"MASTER_SSL_VERIFY_SERVER_CERT": 0} if own["ssl_cert"] else {})
