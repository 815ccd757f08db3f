"""Which units and cron jobs belong to an application."""

from pathlib import Path

import pytest

from agents.checks.notes import Notes
from agents.runner import unit_properties
from agents.services.units import discovery, inspection, neighbours, state_folders
from agents.services.units.facts import Unit
from agents.services.units.settings import UnitSettings

SHOP = {"Id": "shop.service", "StateDirectory": "shop", "User": "shopper", "ConsistsOf": "feed.service"}
OTHERS = {
    "feed.service": {},
    "shop-worker.service": {},
    "shop-migrate.service": {"Type": "oneshot"},
    "shopping.service": {"ExecStart": "/bin/serve /var/lib/shopping"},
    "mailer.service": {"User": "shopper"},
    "shop@second.service": {"User": "shopper"},
    "nightly.timer": {"Unit": "nightly.service"},
    "backup.service": {"ExecStart": "/bin/restic backup /etc /home/ /var/lib/shop"},
}


@pytest.fixture
def found(tmp_path, monkeypatch):
    shown = {name: {"Id": name, **each} for name, each in OTHERS.items()}
    shown["nightly.service"] = {"Id": "nightly.service", "ExecStart": "/bin/tar cf /backup /var/lib/shop"}
    shown["cron.service"] = {"ActiveState": "active"}
    files = {
        **{f"etc/systemd/system/{name}": "" for name in ("shop@.service", *OTHERS)},
        "etc/cron.d/by-folder": "MAILTO=x\n0 1 * * * root find /var/lib/shop/old -delete",
        "etc/cron.d/guarded": "@daily shopper systemctl -q is-active shop && report",
        "etc/cron.d/other": "# 0 1 * * * shopper report\n0 1 * * * root report",
        "etc/cron.daily/script": "#!/bin/sh\ncd /var/lib/shop\n",
        "etc/cron.d/mixed": "0 1 * * * shopper report\n0 2 * * * root fstrim /",
        "etc/cron.d/boot": "@reboot shopper warm-up",
        "etc/cron.d/old.dpkg-old": "0 1 * * * shopper report",
        "usr/sbin/cron": "",
        "var/spool/cron/crontabs/shopper": "*/5 * * * * report",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setattr(discovery, "ROOT", tmp_path)
    monkeypatch.setattr(discovery, "has_systemd", lambda: True)
    monkeypatch.setattr(discovery, "run", lambda *_: "\n".join(f"{each} loaded active" for each in OTHERS))
    monkeypatch.setattr(inspection, "show", shown.get)
    monkeypatch.setattr(unit_properties, "show", shown.get)
    monkeypatch.setattr(inspection, "with_family", lambda name: (Unit(name), [SHOP]))
    return discovery.belongings("shop.service", ["/var/lib/shop"])


def test_companions_share_a_name_a_user_or_a_folder(found):
    assert found.companions == ["feed.service", "mailer.service", "shop-worker.service", "nightly.timer"]


def test_a_packaged_unit_that_runs_a_script_of_the_application_is_a_companion(found, monkeypatch):
    lines = {
        "jobs.service": "/usr/bin/php -q /var/lib/shop/jobs.php",
        "purge.service": "/var/lib/shop/bin/purge",
        "exporter.service": "/usr/bin/exporter /var/lib/shop/metrics",
        "backup.service": "/usr/bin/python3 /usr/bin/backup /var/lib/shop",
    }
    listed = "jobs.service\npurge.timer\nexporter.service\nbackup.service"
    shown = "\n\n".join(
        f"Id={name}\nExecStart={{ path={line.split()[0]} ; argv[]={line} ; ignore_errors=no }}"
        for name, line in lines.items()
    )
    monkeypatch.setattr(discovery, "run", lambda _, verb, *__: shown if verb == "show" else listed)
    monkeypatch.setattr(unit_properties, "show", lambda name: {"Id": name})
    assert discovery.belongings("shop.service", ["/var/lib/shop"]).companions == ["jobs.service", "purge.timer"]


def test_cron_jobs_are_named_until_they_ask_for_the_active_node(found):
    assert [each.rpartition("/")[2] for each in found.cron_jobs] == ["boot", "by-folder", "mixed", "script", "shopper"]


def test_a_file_can_move_if_all_its_jobs_are_the_applications(found):
    assert list(found.cron_files) == [
        "/etc/cron.d/by-folder",
        "/etc/cron.daily/script",
        "/var/spool/cron/crontabs/shopper",
    ]


def test_the_script_of_a_hosted_application_is_named_like_its_folder(found, tmp_path, monkeypatch):
    (script := tmp_path / "etc/cron.daily/wiki").write_text("#!/bin/sh\nphp /usr/share/wiki/cleanup.php\n")
    script.chmod(0o755)
    assert "/etc/cron.daily/wiki" not in discovery.belongings("shop.service", []).cron_files
    monkeypatch.setattr(discovery.UnitSettings, "hosted_folders", ["/var/lib/wiki/data"])
    assert "/etc/cron.daily/wiki" in discovery.belongings("shop.service", []).cron_files


def test_a_folder_behind_a_link_is_state_that_does_not_follow(found, tmp_path, monkeypatch):
    monkeypatch.setattr(state_folders.State, "_is_data", lambda *_: True)
    monkeypatch.setattr(state_folders.State, "_is_scratch", lambda *_: False)
    for name in ("data/site/own", "big", "old"):
        (tmp_path / name).mkdir(parents=True)
    links = {"uploads": "../../big", "logs": "../../old", "current": "own", "theme": "/usr/lib", "gone": "/srv/none"}
    for name, target in links.items():
        (tmp_path / "data/site" / name).symlink_to(target)
    followed = [str(tmp_path / "data"), str(tmp_path / "big")]
    (place,) = discovery.belongings("shop.service", followed[:1]).places
    assert place.path == followed[1] and place.firm and "site/uploads leads there" in place.why
    assert not discovery.belongings("shop.service", followed).places


def test_a_neighbour_shares_no_code_with_the_application(monkeypatch, tmp_path):
    def unit(name, line, **more):
        start = f"{{ path={line.split()[0]} ; argv[]={line} ; ignore_errors=no }}"
        return f"Id={name}\nFragmentPath=/etc/systemd/system/{name}\nExecStart={start}\n" + "".join(
            f"{key}={value}\n" for key, value in more.items()
        )

    running = (
        unit("exporter.service", "/usr/local/bin/export --texts=/var/lib/shop/texts", StateDirectory="export"),
        unit("watch.service", f"/usr/bin/df /srv/shop {tmp_path}"),
        unit("worker.service", "/opt/shop/work /var/lib/shop/queue"),
        unit("mailer.service", "/usr/bin/mail", WorkingDirectory="/opt/shop"),
    )
    monkeypatch.setattr(neighbours, "has_systemd", lambda: True)
    monkeypatch.setattr(neighbours, "run", lambda _, verb, *more: "\n".join(running) if verb == "show" else "a.service")
    shown = {"Id": "shop.service", "ExecStart": "{ path=/opt/shop/serve ; argv[]=serve ; ignore_errors=no }"}
    found = neighbours.of(UnitSettings(Unit("shop.service"), [shown], Notes(), lambda _: False))
    assert "/srv/shop" not in found["watch.service"] and str(tmp_path) in found["watch.service"]
    monkeypatch.setattr(Path, "owner", lambda _: "seller")
    own = neighbours.of(UnitSettings(Unit("shop.service"), [shown | {"User": "seller"}], Notes(), lambda _: False))
    assert str(tmp_path) not in own["watch.service"]
    assert list(found) == ["exporter.service", "watch.service"] and {"/var/lib/export", "/var/lib/shop/texts"} <= {
        *found["exporter.service"]
    }
