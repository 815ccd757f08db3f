"""The daemon names the address of a console only while that console runs."""

import os
import subprocess

from crm.daemon.auth.console_place import ConsolePlace

URL = "https://alpha:5414"


def test_a_console_that_has_ended_has_no_address(tmp_path):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as console:
        ConsolePlace(tmp_path).remember(URL, console.pid)
        assert ConsolePlace(tmp_path).url() == URL
    assert ConsolePlace(tmp_path).url() == ""

    ConsolePlace(tmp_path).remember(URL, os.getpid())
    assert ConsolePlace(tmp_path).url() == URL


def test_another_process_with_the_same_id_is_not_the_console(tmp_path):
    ConsolePlace(tmp_path).remember(URL, os.getpid())
    (tmp_path / "console.process").write_text(f"{os.getpid()} 1")
    assert ConsolePlace(tmp_path).url() == ""


def test_a_console_whose_process_is_unknown_keeps_its_address(tmp_path):
    assert ConsolePlace(tmp_path).url() == ""
    (tmp_path / "console.url").write_text(URL)  # 0.5.0 writes only this file.
    assert ConsolePlace(tmp_path).url() == URL

    ConsolePlace(tmp_path).remember(URL, 0)  # The kernel gives this id for a process in another namespace.
    assert ConsolePlace(tmp_path).url() == URL
