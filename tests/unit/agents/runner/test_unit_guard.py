"""The files that let a protected unit start only where the cluster allows it."""

from pathlib import Path

import pytest

from agents.checks.settings import Settings
from agents.runner.systemd import guard
from agents.runner.systemd.guard import Guards

ROOT = Path(__file__).parents[4]


@pytest.fixture
def guards(tmp_path: Path) -> Guards:
    (tmp_path / "units").mkdir()
    return Guards(tmp_path / "units", tmp_path / "permits")


def test_a_guard_asks_for_a_permit_or_the_drop_in_of_a_start() -> None:
    assert guard.format_start(["a\\x2db.mount"]).endswith(
        "\nConditionPathExistsGlob=/run/{vigil-allows-the-start-here/a?x2db.mount,"
        "systemd/system/a?x2db.mount.d/*-vigil.conf}\n"
    )


def test_only_the_wanted_guards_stay_and_other_drop_ins_are_kept(guards: Guards) -> None:
    guards.write("rows.service", "", guard.DATA)
    assert guards.arrange({name: [name] for name in ("shop.service", "rows.service", "old.service")})
    assert guards.arrange({"shop.service": ["shop.service"]})
    assert not guards.arrange({"shop.service": ["shop.service"]})
    left = sorted(str(each.relative_to(guards.units)) for each in guards.units.glob("*/*"))
    assert left == [f"rows.service.d/{guard.DATA}", f"shop.service.d/{guard.START}"]
    assert not (guards.units / "old.service.d").exists()


def test_the_release_of_a_wrapper_frees_its_parts(guards: Guards) -> None:
    guards.arrange({"db.service": ["db.service"], "db@a.service": ["db.service"], "mydb.service": ["mydb.service"]})
    guards.release(["db.service"])
    assert list(guards.read()) == ["mydb.service"]


def test_only_the_named_units_have_a_permit(guards: Guards) -> None:
    guards.permit(["a.service", "b.service"])
    guards.permit(["b.service", "c.service"])
    assert sorted(each.name for each in guards.permits.iterdir()) == ["b.service", "c.service"]


def test_a_guard_is_no_difference_between_nodes(guards: Guards) -> None:
    folder = str(guards.units / "shop.service.d")
    before = Settings().add([folder])
    guards.arrange({"shop.service": ["shop.service"]})
    after = Settings().add([folder])
    assert (after.digest, after.listed) == (before.digest, before.listed)


@pytest.mark.parametrize("script", ["scripts/before-removal", "deb/postrm", "rpm/vigil.spec"])
def test_the_scripts_of_the_packages_know_the_name_of_the_guard(script: str) -> None:
    assert f"/etc/systemd/system/*.d/{guard.START}" in (ROOT / "install" / script).read_text("utf-8")
