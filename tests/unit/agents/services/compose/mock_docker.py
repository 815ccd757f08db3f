"""A mock of Docker's HTTP API on a socket, and of the commands of Compose that a start uses."""

import base64
import hashlib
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


def _hash(service: dict) -> str:
    return hashlib.sha256(json.dumps({**service, "image": ""}, sort_keys=True).encode()).hexdigest()


def _has(container: dict, label: str) -> bool:
    key, equals, value = label.partition("=")
    return key in container["Config"]["Labels"] and (not equals or container["Config"]["Labels"][key] == value)


def _passes(container: dict, filters: dict) -> bool:
    volumes = {each.get("Name") for each in container.get("Mounts") or ()}
    is_meant = container["Id"] in filters.get("id", [container["Id"]]) and volumes >= set(filters.get("volume", ()))
    return is_meant and all(_has(container, label) for label in filters.get("label", ()))


def _read_state(container: dict) -> str:
    state = container["State"]
    return "running" if state["Running"] else "exited" if "StartedAt" in state else "created"


class MockDocker:
    """An image is as old as its version is low."""

    def __init__(self, folder: Path) -> None:
        self.root, self.images, self.names, self.containers, self.volumes = folder / "docker", set(), {}, {}, set()
        self.config = {"services": {"web": {"image": "shop"}}, "volumes": {}}
        self.started, self.log, self.breaks_after_volume, self._count = [], b"", False, 0
        self.networks, self.hollow, self.broken, self.files = {}, set(), set(), {}
        """`hollow`: images without layers. `broken`: services that do not start. `files`: each container's layer."""
        self.root.mkdir()
        (folder / "docker.pid").touch()
        mock = self

        class Handler(BaseHTTPRequestHandler):
            def answer(self) -> None:
                url = urlsplit(self.path)
                found = mock.answer(self.command, unquote(url.path), dict(parse_qsl(url.query)), self.read_body())
                content = found if isinstance(found, bytes) else json.dumps(found or {}).encode()
                content = b"[]" if found == [] else content
                stat = b"X-Docker-Container-Path-Stat: %s\r\n" % base64.b64encode(content) * (self.command == "HEAD")
                self.wfile.write(b"HTTP/1.0 %d \r\n%s\r\n%s" % (404 if found is None else 200, stat, content))

            def read_body(self) -> bytes:
                if not self.headers["Transfer-Encoding"]:
                    return self.rfile.read(int(self.headers["Content-Length"] or 0))
                body = b""
                while size := int(self.rfile.readline().strip() or b"0", 16):
                    body += self.rfile.read(size + 2)[:-2]
                return body

            do_GET = do_POST = do_DELETE = do_HEAD = answer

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
        labels |= {"container-number": "1", "config-hash": _hash(self.config["services"].get(service, {}))}
        made = {
            "Id": f"c{self._count}",
            "Name": f"/shop-{service}-1",
            "Image": self.names.get(name, name),
            "Created": datetime.fromtimestamp(created_s or time.time() + self._count, UTC).isoformat(),
            "Config": {"Image": name, "Labels": {f"{LABEL}.{key}": value for key, value in labels.items()}},
            "State": {
                "Running": running,
                "StartedAt": "2020-01-01T00:00:00Z",
                **({"Health": {"Status": health}} if health else {}),
            },
        }
        self.containers[made["Id"]] = made
        return made

    def compose(self, *words: str, **_: object) -> str:
        if "--hash" in words:
            return "\n".join(f"{name} {_hash(each)}" for name, each in self.config["services"].items())
        if "--variables" in words or "--environment" in words:
            return "{}"
        if "config" in words:
            return json.dumps(self.config)
        files = [Path(after) for word, after in pairwise(words) if word == "--file"]
        chosen = json.loads(files[-1].read_bytes())["services"] if files else {}
        for service in words[words.index("--") + 1 :]:
            wanted = self.config["services"][service] | chosen.get(service, {})
            if self.names.get(wanted["image"], wanted["image"]) not in self.images:
                raise StepError("docker compose has failed: No such image")
            if service in self.broken:
                raise StepError(f"docker compose has failed: {service} cannot start")
            old = next((each for each in self.containers.values() if _has(each, f"{LABEL}.service={service}")), None)
            made = (
                old
                if old and "--no-recreate" in words
                else self.create(service, wanted["image"], health=wanted.get("health", ""))
            )
            if old and made is not old:
                made["Mounts"] = self.containers.pop(old["Id"]).get("Mounts")
            made["State"]["Running"] = "--no-start" not in words
            if "--no-start" in words:
                continue
            self.started.append((service, int(made["Image"][7:], 16)))
        return ""

    def answer(self, method: str, path: str, query: dict, body: bytes) -> object:
        if path == "/info":
            return {"DockerRootDir": str(self.root)}
        if path in ("/networks", "/volumes"):
            return list(self.networks.values()) if path == "/networks" else {"Volumes": []}
        if path == "/commit":
            self.pull("", 28)
            self.files[image_id(28)] = self.files[query["container"]]
            return {"Id": image_id(28)}
        kind, rest = path[1:].split("/", 1)
        return getattr(self, f"_{kind}")(method, rest, query, body)

    def _networks(self, method: str, rest: str, _: dict, body: bytes) -> object:
        if method == "POST":
            self.networks[made["Name"]] = (made := json.loads(body)) | {"Id": made["Name"]}
            return {}
        return self.networks.pop(rest) if method == "DELETE" else self.networks.get(rest)

    def _create_idle(self, name: str, given: dict) -> object:
        if given["Image"] in self.hollow:
            return None
        made = self.create("", given["Image"], running=False)
        made |= {"Name": f"/{name}", "State": {"Running": False}}
        made["Mounts"] = [
            {"Name": each["Source"], "Destination": each["Target"]} for each in given["HostConfig"]["Mounts"]
        ]
        made["Config"]["Labels"] = given["Labels"]
        return made

    def _containers(self, method: str, rest: str, query: dict, body: bytes) -> object:
        key, _, verb = rest.partition("/")
        if rest == "json":
            found = (each for each in self.containers.values() if _passes(each, json.loads(query["filters"])))
            return [
                {
                    "Id": each["Id"],
                    "Names": [each["Name"]],
                    "State": _read_state(each),
                    "Mounts": each.get("Mounts"),
                }
                for each in found
            ]
        if rest == "create":
            return self._create_idle(query.get("name", ""), json.loads(body))
        if verb in ("start", "stop"):
            self.containers[key]["State"]["Running"] = verb == "start"
            return {}
        if verb == "changes":
            return [{"Path": each, "Kind": 1} for each in self.files.get(key, ())]
        if verb == "archive":
            return {"size": self.files[key][query["path"]], "mode": 0o644, "mtime": "2100-01-01T00:00:00Z"}
        if method == "DELETE":
            return self.containers.pop(rest)
        return self.log if rest.endswith("/logs") else self.containers.get(rest.removesuffix("/json"))

    def _images(self, method: str, rest: str, query: dict, body: bytes) -> object:
        if rest == "json":
            return [{"Id": image, "RepoTags": [name]} for name, image in self.names.items()]
        if rest == "create":
            self.pull(query["repo"], 27)
            return {}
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
        name = rest if method == "GET" else json.loads(body)["Name"]
        made = {"Name": name, "Driver": "local", "Mountpoint": str(folder := self.root / "volumes" / name / "_data")}
        if method == "GET":
            return made if name in self.volumes else None
        self.volumes.add(name)
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(0o755)
        return None if self.breaks_after_volume else made
