"""The files of cron move to a unit and back. tests/integration/applications/test_cron_jobs.py has a real cron."""

import random

import pytest

from agents.runner.host import StepError
from agents.services.units.cron_jobs import CronJobs

TABLE, SCRIPT, USER = "/etc/cron.d/shop", "/etc/cron.daily/shop", "/var/spool/cron/crontabs/shopper"
FILES = {
    TABLE: (b"# gr\xfc\xdfe\r\n* * * * * root a\n", 0o644),
    SCRIPT: (b"#!/bin/sh\nb\n", 0o755),
    USER: (b"@daily c\n", 0o600),
}


def snapshot(root):
    files = (each for each in root.rglob("*") if each.is_file())
    return {f"/{each.relative_to(root)}": (each.read_bytes(), each.stat().st_mode & 0o777) for each in files}


@pytest.fixture
def jobs(tmp_path):
    system = (b"5 4\t* * *\troot\tcd / && run-parts --report /etc/cron.daily\n", 0o644)
    for name, (content, mode) in {**FILES, "/usr/sbin/cron": (b"", 0o755), "/etc/crontab": system}.items():
        (file := tmp_path / name[1:]).parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)
        file.chmod(mode)
    (tmp_path / "etc/systemd/system").mkdir(parents=True)
    return CronJobs("cron-of-shop.service", tmp_path)


@pytest.mark.parametrize("seed", range(5))
def test_any_series_of_steps_loses_no_job_and_the_last_one_restores_all_files(tmp_path, jobs, seed):
    before, dice = snapshot(tmp_path), random.Random(seed)
    for _ in range(8):
        jobs.take(files := dice.sample(list(FILES), dice.randint(1, 3)))
        assert all(jobs.moved(each).read_bytes() == FILES[each][0] for each in files)
        assert not jobs.inspect(files).is_due and not list(jobs.obstacles())
        if dice.random() < 0.3:
            jobs.give()
    jobs.give()
    assert snapshot(tmp_path) == before and not (tmp_path / "etc/cron-of-shop").exists()


def test_scripts_run_at_the_times_of_the_system(tmp_path, jobs):
    jobs.take([SCRIPT])
    assert (
        "5 4\t* * * root cd / && run-parts /etc/cron-of-shop/cron.daily\n"
        in (tmp_path / "etc/cron-of-shop/crontab").read_text()
    )


def test_a_job_below_the_note_is_reported_and_then_added(tmp_path, jobs):
    jobs.take([USER])
    listed = (tmp_path / USER[1:]).read_text().splitlines(keepends=True)[3:]  # as by crontab -l
    (tmp_path / USER[1:]).write_text("".join(listed) + "@daily c\n@weekly d\n")
    assert [each.command for each in jobs.obstacles()] == [f"crm protect cron-of-shop.service --cron {USER}"]
    jobs.take([USER])
    assert snapshot(tmp_path)["/etc/cron-of-shop/crontabs/shopper"] == (b"@daily c\n@weekly d\n", 0o600)


def test_a_file_that_is_deployed_again_replaces_the_moved_one_and_that_is_kept(tmp_path, jobs):
    jobs.take([TABLE])
    (tmp_path / TABLE[1:]).write_text("@daily root new\n")
    jobs.take([TABLE])
    assert jobs.moved(TABLE).read_text() == "@daily root new\n"
    assert jobs.moved(TABLE).with_name(".shop.before-vigil").read_bytes() == FILES[TABLE][0]


def test_a_symbolic_link_keeps_its_target(tmp_path, jobs):
    (link := tmp_path / TABLE[1:]).rename(target := tmp_path / "etc/jobs")
    link.symlink_to("../jobs")
    jobs.take([TABLE])
    assert jobs.moved(TABLE).readlink() == target and not link.is_symlink()
    jobs.give()
    assert link.readlink() == target and target.read_bytes() == FILES[TABLE][0]


def test_the_jobs_of_another_service_and_those_for_the_boot_are_refused(tmp_path, jobs):
    jobs.take([TABLE])
    (tmp_path / USER[1:]).write_text("@reboot c\n")
    before = snapshot(tmp_path)
    with pytest.raises(StepError, match=r"belongs to cron-of-shop.*@reboot"):
        CronJobs("cron-of-wiki.service", tmp_path).take([TABLE, USER])
    assert snapshot(tmp_path) == before
