"""The fields for `crm protect --data`, which the forms for units and for containers share."""

import shlex
from typing import Final

from crm.console.forms.model import Changes, Field
from crm.workflows.protect.data.request import DataRequest

FOLDERS: Final = Field(
    "data",
    "Data",
    help="Folders that move onto DRBD, so that no flushed write is lost. The application stops for a moment",
    hint="such as /var/lib/shop",
)
ROOM: Final = (
    Field("data-size", "Size for the data", hint="default: three times as much, and at least 1G"),
    Field("data-device", "Devices for the data", help="They must be empty", hint="such as /dev/sdb or alpha=/dev/sdb"),
)


def wish(changes: Changes) -> DataRequest:
    folders, devices = (words(changes.get(each, "")) for each in ("data", "data-device"))
    return DataRequest.of(folders, changes.get("data-size", "").strip(), devices, changes.get("source", "").strip())


def words(text: str) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError:
        raise ValueError(f"{text} has an open quote; expected words such as '/srv/my shop' /etc/shop") from None
