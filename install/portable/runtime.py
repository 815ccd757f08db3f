"""Makes a Python from the files of python.lock:  runtime.py [--for-here] CACHE x86_64|aarch64 FOLDER

The Python is for /usr/lib/vigil, and CROSS_COMPILE has the prefix of the strip for its processor. With --for-here it is
for FOLDER itself, can make environments with pip, and is not stripped. fetch-python runs that with the system's Python.
"""

import argparse
import asyncio
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from rattler import Channel, Client
from rattler.package_streaming import download_to_path, extract

HOME: Final = b"/usr/lib/vigil"
PLATFORMS: Final = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}
WANTED: Final = re.compile(r"bin/python3(\.\d\d)?$|lib/lib[^/]*\.so\.[\d.]+$|lib/python3\.\d\d/")
UNWANTED: Final = re.compile(
    r"__pycache__|\.(pth|orig)$|libpython|/python3\.\d+/(config-|curses|idlelib|test/|tkinter|turtle)"
    r"|/lib-dynload/(_curses|_tkinter|_uuid|_zstd|_remote_debugging|readline|_test|_ctypes_test|_?xx)"
)
ONLY_HERE: Final = "/ensurepip/"
OF_THE_SYSTEM: Final = {
    "ssl/certs": "/etc/ssl/certs",  # Debian, Ubuntu, SUSE
    "ssl/cert.pem": "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # RHEL, Fedora
    "share/zoneinfo": "/usr/share/zoneinfo",
}
"""Links. The server decides which authorities it trusts, and keeps its time zones up to date."""


def fetched(name: str, digest: str, cache: Path) -> Path:
    archive = cache / name
    if not archive.exists():
        archive.parent.mkdir(parents=True, exist_ok=True)
        asyncio.run(download_to_path(Client(), f"{Channel('conda-forge').base_url}{name}", archive))
    if (found := hashlib.sha256(archive.read_bytes()).hexdigest()) != digest:
        archive.unlink()
        sys.exit(f"{name} has the SHA-256 {found}; python.lock expects {digest}")
    return archive


def relocated(content: bytes, placeholder: bytes, home: bytes, *, binary: bool) -> bytes:
    """Replace the folder in which a file was built. In a program, each string keeps its length."""
    if not binary:
        return content.replace(placeholder, home)
    if len(home) > len(placeholder):
        sys.exit(f"the path {os.fsdecode(home)} is too long for this Python; expected at most {len(placeholder)} bytes")
    strings = re.escape(placeholder) + rb"[^\0]*"
    return re.sub(strings, lambda found: found[0].replace(placeholder, home).ljust(len(found[0]), b"\0"), content)


def add(package: Path, digest: str, folder: Path, *, for_here: bool) -> None:
    """Copy the wanted files of an unpacked package and its licences, and note it for parts.py."""
    home = bytes(folder.resolve()) if for_here else HOME
    for entry in json.loads((package / "info/paths.json").read_bytes())["paths"]:
        name = entry["_path"]
        if WANTED.match(name) and not UNWANTED.search(name) and (for_here or ONLY_HERE not in name):
            file = folder / name
            file.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(package / name, file, follow_symlinks=False)
            if placeholder := entry.get("prefix_placeholder"):
                binary = entry["file_mode"] == "binary"
                file.write_bytes(relocated(file.read_bytes(), placeholder.encode(), home, binary=binary))
    index = json.loads((package / "info/index.json").read_bytes())
    if index["license"] != "blessing":  # SQLite is in the public domain, and has no licence file.
        shutil.copytree(package / "info/licenses", folder / "licences" / index["name"])
    with (folder / "PARTS.tsv").open("a", encoding="utf-8") as parts:
        parts.write("\t".join((index["name"], index["version"], index["license"], "conda-forge", digest)) + "\n")


def rename_libraries(folder: Path, programs: list[Path]) -> None:
    """Give the libraries names of their own.

    The system's modules of PAM and NSS are loaded into our processes. They must get the system's libcrypto.so.3, to
    which distributions add symbols. The loader would give them ours if it had the same name.
    """
    for link in filter(Path.is_symlink, list(folder.glob("lib/lib*"))):
        link.unlink()
    libraries = {_patchelf("--print-soname", file).strip(): file for file in folder.glob("lib/lib*")}
    new = {name: name.replace(".so", "-vigil.so") for name in libraries}
    for program in programs:
        for name in sorted(new.keys() & _patchelf("--print-needed", program).split()):
            _patchelf("--replace-needed", name, new[name], program)
    for name, file in libraries.items():
        _patchelf("--set-soname", new[name], file)
        file.rename(file.with_name(new[name]))


def _patchelf(*words: str | Path) -> str:
    return subprocess.check_output(["patchelf", *words], text=True)


def build(cache: Path, machine: str, folder: Path, *, for_here: bool) -> None:
    lock = Path(__file__).with_name("python.lock").read_text(encoding="utf-8")
    for digest, name in re.findall(rf"(?m)^(\w+) +({PLATFORMS[machine]}/\S+)$", lock):
        with tempfile.TemporaryDirectory() as unpacked:
            extract(fetched(name, digest, cache), Path(unpacked))
            add(Path(unpacked), digest, folder, for_here=for_here)
    programs = [file for file in (*folder.glob("bin/*"), *folder.rglob("*.so*")) if not file.is_symlink()]
    if not for_here:
        subprocess.run([os.environ["CROSS_COMPILE"] + "strip", "--strip-unneeded", *programs], check=True)
    rename_libraries(folder, programs)
    for name, target in {**OF_THE_SYSTEM, "bin/python": "python3"}.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).symlink_to(target)
    if not for_here:  # With this file, Python ignores the libraries in a user's ~/.local.
        (folder / "pyvenv.cfg").write_text("include-system-site-packages = false\n", encoding="utf-8")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("--for-here", action="store_true")
    parser.add_argument("cache", type=Path)
    parser.add_argument("machine", choices=PLATFORMS)
    parser.add_argument("folder", type=Path)
    build(**vars(parser.parse_args()))
