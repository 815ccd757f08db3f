"""What the wizard does to the folders of a future standby."""

from agents.databases.setup import postgresql
from agents.databases.setup.job import Job


def test_the_link_for_the_wal_stays_and_the_former_data_keep_their_wal(tmp_path, monkeypatch):
    data, wal = tmp_path / "main", tmp_path / "wal"
    for folder in (data, wal):
        folder.mkdir()
        (folder / "file").write_text(folder.name)
    (data / "pg_wal").symlink_to(wal)
    monkeypatch.setattr(postgresql, "_instance", lambda _: {"pgdata": data, "port": 5432})
    monkeypatch.setattr(postgresql, "_take_over", lambda _: None)
    postgresql.copy(Job("n2", ("n1", "n2"), "192.0.2.1"))
    assert ([each.resolve() for each in data.iterdir()], list(wal.iterdir())) == ([wal], [])
    [aside] = tmp_path.glob("main.before-vigil.*")
    assert (aside / "pg_wal/file").read_text() == "wal"
