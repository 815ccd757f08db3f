"""What a spare takes from a manifest, what it keeps, and the parsers behind that."""

import os
import random
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from agents.checks import own_names
from agents.checks.own_names import Identity
from agents.common import package_versions
from agents.runner.host import StepError
from agents.services.provisioning import applying, catalog, choosing, files
from agents.services.provisioning.choosing import Memory, Rules
from agents.services.provisioning.manifest import File, Gap, Kind, Manifest, Package, Role, Use
from agents.services.units.node_files import is_of_the_node


class Pair:
    """A folder of settings as the other node has it, and as this one has it."""

    def __init__(self, top: Path) -> None:
        self.here, self.home, self.memory = top.resolve() / "etc", str(top / "state"), Memory()
        self._copy = top / "other"
        self.here.mkdir()

    def manifest(self, **texts: str) -> Manifest:
        there = Path(f"{self._copy}{self.here}")
        shutil.rmtree(self._copy, ignore_errors=True)
        there.mkdir(parents=True)
        for name, text in texts.items():
            (there / name).write_text(text)
        found = [files.describe(str(self.here)), *(files.describe(str(there.resolve() / each)) for each in texts)]
        listed = (replace(each, path=each.path.replace(str(self._copy.resolve()), "")) for each in found if each)
        return Manifest(("shop.service",), Identity(), files=tuple(listed), folders=(str(self.here),))

    def follow(self, failure: Callable[[], str] = str, **texts: str) -> Gap:
        made = self.manifest(**texts)
        gone = [each for each in self.memory.marks if each not in {one.path for one in made.files}]
        contents = files.contents_in(str(self._copy))
        gap, marks = applying.follow(made, contents, self.home, Rules(self.memory, gone), failure)
        self.memory = self.memory.updated(made, marks)
        return gap

    @property
    def texts(self) -> dict[str, str]:
        return {each.name: each.read_text() for each in self.here.iterdir()}


@pytest.fixture
def pair(tmp_path: Path) -> Pair:
    made = Pair(tmp_path)
    (made.here / "main").write_text("first")
    made.follow(main="first")
    return made


def test_a_changed_a_new_and_a_removed_setting_follow_and_the_former_ones_are_kept(pair: Pair) -> None:
    gap = pair.follow(main="second", more="new")
    assert pair.texts == {"main": "second", "more": "new"}
    assert Path(f"{gap.kept_in}{pair.here}/main").read_text() == "first"

    gap = pair.follow(main="second")
    assert pair.texts == {"main": "second"}
    assert Path(f"{gap.kept_in}{pair.here}/more").read_text() == "new"


def test_an_edit_on_the_spare_stays_until_the_files_are_equal_again(pair: Pair) -> None:
    (pair.here / "main").write_text("mine")
    assert pair.follow(main="second").edited == (f"{pair.here}/main",)
    pair.follow()
    assert pair.texts == {"main": "mine"}

    pair.follow(main="mine")
    pair.follow(main="third")
    assert pair.texts == {"main": "third"}


def test_a_file_that_has_always_differed_stays(tmp_path: Path) -> None:
    made = Pair(tmp_path)
    (made.here / "main").write_text("of this machine")
    for text in ("first", "second"):
        made.follow(main=text)
    assert made.texts == {"main": "of this machine"}


def test_settings_that_fail_the_test_are_taken_back(pair: Pair) -> None:
    gap = pair.follow(lambda: "it fails" * (pair.texts["main"] == "broken"), main="broken", more="new")
    assert gap.problems == ("it fails",) and pair.texts == {"main": "first"}


def test_a_chosen_file_replaces_none_of_another_user(pair: Pair) -> None:
    folder, main = pair.manifest(main="of the application").files
    made = Manifest(("shop.service",), Identity(), files=(folder, replace(main, owner="shop", is_chosen=True)))
    choice = choosing.choose_settings(made, Rules(is_bare=True, before=[main.path]))
    assert (choice.changes, choice.edited) == ([], [main.path])


def test_no_link_is_followed(pair: Pair, tmp_path: Path) -> None:
    (elsewhere := tmp_path / "elsewhere").mkdir()
    (elsewhere / "secret").write_text("secret")
    (pair.here / "folder").symlink_to(elsewhere)
    main = files.describe(f"{pair.here}/main")
    assert main and files.describe(f"{pair.here}/folder/secret") is None
    with pytest.raises(OSError):
        files.write(replace(main, path=f"{pair.here}/folder/secret"), [b"new"])

    (pair.here / "main").unlink()
    (pair.here / "main").symlink_to(elsewhere / "secret")
    with pytest.raises((OSError, StepError)):
        list(files.read(main))
    files.write(main, [b"new"])
    assert (elsewhere / "secret").read_text() == "secret"


def test_a_manifest_survives_its_text() -> None:
    file = File(
        os.fsdecode(b"/etc/\xff"), Kind.FILE, Use.SETTING, 0o640, "root", "shop", attributes=(("user.a", "00"),)
    )
    made = Manifest(("a.service",), Identity("n1"), packages=(Package("a", "1", Role.OWN),), files=(file,))
    assert Manifest.of(made.text()) == made


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("listen 10.0.0.1:80;", "listen 10.0.0.2:80;"),
        ("node = alpha", "node = beta"),
        ("mysql.bind-address = 10.0.0.1", "mysql.bind-address = 10.0.0.2"),
        ("allow 10.0.0.10", ""),
        ("# on 10.0.0.1", ""),
        ("server_name alpha.example.org", ""),
        ("db_host = 10.0.0.1", ""),
        ("define('DB_HOST', '10.0.0.1');", ""),
        ("url = postgresql://shop@10.0.0.1/shop", ""),
        ("    proxy_pass http://10.0.0.1:3000;", ""),
    ],
)
def test_only_a_machines_own_words_are_replaced(line: str, expected: str) -> None:
    words = Identity("alpha", ("10.0.0.1/24",)).towards(Identity("beta", ("192.168.0.2/24", "10.0.0.2/24")))
    assert own_names.translate(line, words) == (expected or line)


def test_the_files_of_a_machine_are_told_from_those_of_an_application() -> None:
    own = ("hostname", "shadow", "ssh/ssh_host_rsa_key", "vigil/key", "sudoers.d/a", "dbconfig-common/roundcube.conf")
    assert all(is_of_the_node(f"/etc/{each}") for each in own)
    assert not any(is_of_the_node(f"/etc/{each}") for each in ("ssl/private/shop.key", "default/shop", "hostapd/a"))


@pytest.mark.skipif(not shutil.which("dpkg"), reason="needs dpkg")
def test_versions_are_ordered_as_dpkg_orders_them() -> None:
    chance = random.Random(1)

    def version() -> str:
        release = "1" + "".join(chance.choices("019.~+a", k=chance.randrange(4)))
        return chance.choice(("", "", "1:")) + release + chance.choice(("", "-1", "-1~b", "-10"))

    for one, other in ((version(), version()) for _ in range(150)):
        is_older = subprocess.run(["dpkg", "--compare-versions", one, "lt", other], check=False).returncode == 0
        assert package_versions.is_older(one, other) == is_older, (one, other)


def test_a_revision_is_no_release() -> None:
    assert not package_versions.is_older_release("2.4-1", "2.4-2+deb12u1")
    assert package_versions.is_older_release("2.4-9", "2.10-1")


def test_no_answer_lets_a_package_set_a_database_up() -> None:
    text = "Name: shop/dbconfig-install\nValue: true\nOwners: shop\n\nName: shop/title\nValue: a b\nOwners: shop\n"
    assert catalog.parse_answers(text) == {
        "shop": ["shop shop/dbconfig-install string false", "shop shop/title string a b"]
    }


def test_the_parsers_take_any_text() -> None:
    chance = random.Random(2)
    words = ("\x1e", "\x1f", "\n", "\n\n", " ", "installed", "/etc/a", "0" * 32, "|", ",", "Name: a/b", "Value: ", "-")
    for text in ("".join(chance.choices(words, k=chance.randrange(30))) for _ in range(2000)):
        assert all(isinstance(each.units, tuple) for each in (*catalog.parse_dpkg(text), *catalog.parse_rpm(text)))
        catalog.parse_answers(text)
        assert own_names.translate(text, {"10.0.0.1": "10.0.0.2"}) == text
