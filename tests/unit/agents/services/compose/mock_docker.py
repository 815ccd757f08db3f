"""A mock of Docker's HTTP API on a socket, and of the two commands of Compose that a start uses."""

import json
import re
import socketserver
import threading
import time
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler
from itertools import pairwise
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

from agents.runner.host import StepError

LABEL = "com.docker.compose"


def image_id(version: int) -> str:
    return f"sha256:{version:064x}"


class MockDocker:
    """An image is as old as its version is low."""

    def __init__(self, folder: Path) -> None:
        self.root, self.images, self.names, self.containers, self.volumes = folder / "docker", set(), {}, {}, set()
        self.config = {"services": {"web": {"image": "shop"}}, "volumes": {}}
        self.started, self.log, self.breaks_after_volume, self._count = [], b"", False, 0
        self.root.mkdir()
        (folder / "docker.pid").touch()
        mock = self

        class Handler(BaseHTTPRequestHandler):
            def answer(self) -> None:
                url = urlsplit(self.path)
                found = mock.answer(self.command, unquote(url.path), dict(parse_qsl(url.query)), self.read_body())
                content = found if isinstance(found, bytes) else json.dumps(found or {}).encode()
                content = b"[]" if found == [] else content
                self.wfile.write(b"HTTP/1.0 %d \r\n\r\n%s" % (404 if found is None else 200, content))

            def read_body(self) -> bytes:
                if not self.headers["Transfer-Encoding"]:
                    return self.rfile.read(int(self.headers["Content-Length"] or 0))
                body = b""
                while size := int(self.rfile.readline().strip() or b"0", 16):
                    body += self.rfile.read(size + 2)[:-2]
                return body

            do_GET = do_POST = do_DELETE = answer

        self._server = socketserver.UnixStreamServer(str(folder / "docker.sock"), Handler)
        self._server.handle_error = lambda *_: None  # A caller may give up in the middle.
        threading.Thread(target=self._server.serve_forever, args=(0.01,)).start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()

    def pull(self, name: str, version: int) -> None:
        self.images.add(image_id(version))
        self.names[name] = image_id(version)

    def create(self, service: str, name: str, *, running=True, created_s=None, one_off=False, health="") -> dict:
        self._count += 1
        labels = {"project": "shop", "service": service, "project.working_dir": "/srv/shop", "oneoff": str(one_off)}
        made = {
            "Id": f"c{self._count}",
            "Name": f"/shop-{service}-1",
            "Image": self.names.get(name, name),
            "Created": datetime.fromtimestamp(created_s or time.time() + self._count, UTC).isoformat(),
            "Config": {"Image": name, "Labels": {f"{LABEL}.{key}": value for key, value in labels.items()}},
            "State": {"Running": running, **({"Health": {"Status": health}} if health else {})},
        }
        self.containers[made["Id"]] = made
        return made

    def compose(self, *words: str, **_: object) -> str:
        if "config" in words:
            return json.dumps(self.config)
        files = [Path(after) for word, after in pairwise(words) if word == "--file"]
        chosen = json.loads(files[-1].read_bytes())["services"] if files else {}
        for service in words[words.index("--") + 1 :]:
            wanted = self.config["services"][service] | chosen.get(service, {})
            if self.names.get(wanted["image"], wanted["image"]) not in self.images:
                raise StepError("docker compose has failed: No such image")
            made = self.create(service, wanted["image"], health=wanted.get("health", ""))
            self.started.append((service, int(made["Image"][7:], 16)))
        return ""

    def answer(self, method: str, path: str, query: dict, body: bytes) -> object:
        if path == "/info":
            return {"DockerRootDir": str(self.root)}
        kind, rest = path[1:].split("/", 1)
        return getattr(self, f"_{kind}")(method, rest, query, body)

    def _containers(self, method: str, rest: str, *_: object) -> object:
        if rest == "json":
            states = {key: each["State"]["Running"] for key, each in self.containers.items()}
            return [{"Id": key, "State": "running" if runs else "exited"} for key, runs in states.items()]
        if method == "DELETE":
            return self.containers.pop(rest)
        return self.log if rest.endswith("/logs") else self.containers.get(rest.removesuffix("/json"))

    def _images(self, method: str, rest: str, query: dict, body: bytes) -> object:
        if rest == "json":
            return [{"Id": image, "RepoTags": [name]} for name, image in self.names.items()]
        if rest == "load":
            self.images |= set(re.findall(r"^archive of (sha256:\w{64})$", body.decode()))
            return b"{}\n"
        if method == "DELETE" and rest.startswith("sha256:"):
            self.names = {name: image for name, image in self.names.items() if image != rest}
            self.images.discard(rest)
            return {}
        if method == "DELETE":
            if (image := self.names.pop(rest)) not in self.names.values():
                self.images.remove(image)
            return {}
        name, _, verb = rest.rpartition("/")
        if (image := self.names.get(name, name)) not in self.images:
            return None
        if verb == "tag":
            self.names[query["repo"]] = image
        created = f"2020-01-{int(image[7:], 16):02}T00:00:00.123456789Z"
        return f"archive of {image}".encode() if verb == "get" else {"Id": image, "Created": created, "Size": 100}

    def _volumes(self, method: str, rest: str, _: dict, body: bytes) -> object:
        if method == "GET":
            return {"Name": rest} if rest in self.volumes else None
        self.volumes.add(name := json.loads(body)["Name"])
        (self.root / "volumes" / name / "_data").chmod(0o755)
        return None if self.breaks_after_volume else {}
