"""The origin of a setting that a proposal reverts: its author and its time."""

import time
from typing import Any

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.forecast.why.origin import origins

BAN = '<rsc_location id="cli-ban-web-on-n1" rsc="web" node="n1" score="-INFINITY"/>'
STANDBY = '<nvpair id="s" name="standby" value="{}"/>'


class History:
    """The configurations on a node's disk, newest first, each with its author and content."""

    def __init__(self, *versions: tuple[str | None, str]) -> None:
        self._versions = versions

    def call(self, method: str, /, **params: Any) -> Any:
        if method == "cib.history":
            return {
                "versions": [{"serial": place, "written": 6000 - place * 60} for place in range(len(self._versions))]
            }
        user, content = self._versions[params["serial"]]
        head = "<cib>" if user is None else f'<cib update-user="{user}" update-origin="n2">'
        return {"xml": f"{head}<configuration>{content}</configuration></cib>"}

    def close(self) -> None:
        pass


def at(seconds: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(seconds))


def test_the_first_configuration_with_the_setting_names_its_author() -> None:
    history = History(("eve", BAN + STANDBY.format("on")), ("alice", BAN + STANDBY.format("off")), ("bob", ""))
    assert origins(history, ["cli-ban-web-on-n1", "s"]) == {
        "cli-ban-web-on-n1": f"set by alice on n2 at {at(5940)}",
        "s": f"set by eve on n2 at {at(6000)}",
    }


def test_a_setting_made_again_counts_from_the_second_time() -> None:
    history = History(("eve", BAN), ("alice", ""), ("bob", BAN), ("bob", ""))
    assert origins(history, ["cli-ban-web-on-n1"]) == {"cli-ban-web-on-n1": f"set by eve on n2 at {at(6000)}"}


def test_a_setting_that_is_older_than_the_record_or_not_configured_has_no_origin() -> None:
    assert origins(History(("eve", BAN), ("alice", BAN)), ["cli-ban-web-on-n1", "transient"]) == {}


def test_an_unknown_user_is_left_out() -> None:
    assert origins(History((None, BAN), ("bob", "")), ["cli-ban-web-on-n1"]) == {
        "cli-ban-web-on-n1": f"set at {at(6000)}"
    }


def test_a_change_with_a_node_and_without_a_user_is_the_clusters() -> None:
    history = History(("", STANDBY.format("on")), ("bob", ""))
    assert origins(history, ["s"]) == {"s": f"set by the cluster at {at(6000)}"}


def test_a_user_who_may_not_read_the_history_gets_no_origins() -> None:
    class Closed(History):
        def call(self, method: str, /, **params: Any) -> Any:
            raise ApiError(errors.REFUSED, "the access control lists forbid it")

    assert origins(Closed(), ["s"]) == {}
