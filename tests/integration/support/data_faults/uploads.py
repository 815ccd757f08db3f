"""A server that stores each key as a file: `uploads.py NAME PORT FOLDER`. It writes in place and in two parts.

It answers when the file is on its own disk.
"""

import os
import socketserver
import sys
import time
import zlib
from pathlib import Path

PAUSE_S = 0.03


def content(key: str) -> bytes:
    return f"{key}\n".encode() * 300


def store(path: Path, key: str) -> None:
    path.parent.mkdir(exist_ok=True)
    with path.open("wb", buffering=0) as file:
        file.write(content(key)[:1000])
        time.sleep(PAUSE_S)
        file.write(content(key)[1000:])
        os.fsync(file)
    for folder in path.parents[:2]:
        descriptor = os.open(folder, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            verb, _, key = line.decode().strip().partition(" ")
            folder = Path(sys.argv[3])
            path, answer = folder / str(zlib.crc32(key.encode()) % 50) / key, []
            if verb == "put":
                store(path, key)
            elif verb == "has":
                answer = [key] * path.exists()
            else:
                files = (Path(top, name) for top, _, names in os.walk(key or folder) for name in names)
                answer = [each.name for each in files if is_whole(each) == (verb == "whole")]
            self.wfile.write(f"{' '.join(answer)}\n".encode())


def is_whole(path: Path) -> bool | None:
    try:
        return path.read_bytes() == content(path.name)
    except FileNotFoundError:
        return None


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


if __name__ == "__main__":
    Path("/proc/self/comm").write_text(sys.argv[1], encoding="ascii")
    Server(("", int(sys.argv[2])), Handler).serve_forever()
