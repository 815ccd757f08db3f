"""Saves and loads the images of Compose projects. Each is a snapshot of its own, which many backups share."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path

from agents.backup import scratch
from agents.backup.kinds.database import inside
from agents.backup.layout import IMAGE, SHORT, Snapshot
from agents.backup.restic import Restic
from agents.runner.host import StepError
from agents.services.compose import docker, facts, images, record


def list_wanted(projects: Iterable[str]) -> dict[str, str]:
    """Return the name of each image that the projects' data need, by its id."""
    records = filter(None, map(record.read_copy, projects))
    return {image: name for each in records for image, name in each.wanted.items()}


def save(restic: Restic, wanted: Mapping[str, str], known: Iterable[Snapshot], work: Path) -> dict[str, Sequence[str]]:
    """Save the images that the site lacks. Return the name and the snapshot of each."""
    own = (each for each in known if each.tags.get("site") == restic.site)
    saved = {each.tags["image"]: each.id[:SHORT] for each in own if "image" in each.tags}
    for image in wanted.keys() - saved.keys():
        scratch.check_room(work, docker.find_image(image).get("Size", 0))
        asked = docker.request("GET", f"/images/{image}/get", None, docker.STREAM_S)
        with asked as archive, (work / IMAGE).open("wb") as file:
            while block := archive.read(images.BLOCK_BYTES):
                scratch.keep_reserve(work)
                file.write(block)
        saved[image] = restic.save([IMAGE], {"part": "image", "image": image}, "--force", folder=work).id
        (work / IMAGE).unlink()
    return {image: (name, saved[image]) for image, name in wanted.items()}


def check(restic: Restic, saved: Mapping[str, Sequence[str]], work: Path) -> None:
    for _, snapshot in saved.values():
        restic.restore(snapshot, work / "image")
        scratch.remove(work / "image")


def load(restic: Restic, saved: Mapping[str, Sequence[str]], work: Path) -> None:
    """Give Docker the images that it lacks."""
    for image in images.list_missing({image: name for image, (name, _) in saved.items()}):
        name, snapshot = saved[image]
        restic.restore(snapshot, work / "image")
        with (work / "image" / IMAGE).open("rb") as file:
            blocks = iter(partial(file.read, images.BLOCK_BYTES), b"")
            with docker.request("POST", "/images/load", blocks, docker.STREAM_S, quiet="1") as answer:
                said = answer.read().decode(errors="replace")
        scratch.remove(work / "image")
        if not docker.find_image(image):
            raise StepError(f"Docker has not loaded {images.describe(image, name)}: {said.strip()[:200]}")
        docker.flush_images()


def adopt_records(tree: Path, projects: Iterable[str], node: str) -> None:
    """Let restored records count this node's containers as seen. Their images belong to the replaced data."""
    for project in projects:
        if found := record.read_file(file := inside(tree, facts.locate_record(project)) / record.FILE):
            seen = {**found.seen, node: sorted(each["Id"] for each in docker.list_containers(project))}
            file.write_text(json.dumps(asdict(replace(found, node=node, seen=seen))), encoding="utf-8")
