"""Finds an expired certificate that explains a failed operation. Agents often report only that a page did not answer.

Theory of operation. The configuration of a server names its certificates. `grep` and `openssl` read the files in
separate processes, because a dead disk blocks every process that reads from it.
"""

import re
import shutil
from collections.abc import Mapping, Sequence
from pathlib import PurePath
from typing import Final

from agents.runner.process import run_process

LOOK_MS: Final = 1000
MAX_FILES: Final = 4
_CONFIGURATIONS: Final = (".conf", ".cnf", ".cfg")
_INCLUDED: Final = ("sites-enabled", "conf.d", "conf-enabled")
"""Folders next to a server's configuration file. Their files are part of the configuration."""
_DIRECTIVES: Final = r"SSLCertificateFile|ssl_certificate|ssl[-_]cert(_file)?|tls-cert-file|smtpd_tls_cert_file|crt"
"""Settings that name a certificate in Apache, nginx, MariaDB, PostgreSQL, Redis, Postfix and HAProxy."""
_NAMED: Final = re.compile(rf"(?:{_DIRECTIVES})[\s=]+[\"']?(?P<file>/[^\s\"';]+)", re.IGNORECASE)


async def expired_certificate(parameters: Mapping[str, str]) -> str:
    """Return a text such as `a certificate has expired: FILE (TIME)`, or "" if none has expired.

    `parameters`: those of the resource. They name the configuration files of its server.
    """
    files = [value for name, value in parameters.items() if value.startswith("/") and _is_configuration(name, value)]
    if not files or shutil.which("openssl") is None:
        return ""
    folders = [str(PurePath(file).parent / folder) for file in files for folder in _INCLUDED]
    lines = await _output(["grep", "-RhsiE", f"^[^#]*({_DIRECTIVES})[ \t=]", "--", *files[:MAX_FILES], *folders])
    for certificate in dict.fromkeys(found["file"] for found in _NAMED.finditer(lines)):
        said = await _output(["openssl", "x509", "-checkend", "0", "-enddate", "-noout", "-in", certificate])
        if "will expire" in said:
            end = re.search(r"notAfter=(.+)", said)
            return f"a certificate has expired: {certificate}{f' ({end[1]})' if end else ''}"
    return ""


def _is_configuration(name: str, value: str) -> bool:
    return value.endswith(_CONFIGURATIONS) or name.lower() in ("config", "configfile", "config_file", "conf")


async def _output(command: Sequence[str]) -> str:
    program = shutil.which(command[0])
    if program is None:
        return ""
    try:
        ended = await run_process([program, *command[1:]], {"LC_ALL": "C"}, LOOK_MS)
    except OSError:
        return ""
    return ended.stdout.decode("utf-8", "replace")
