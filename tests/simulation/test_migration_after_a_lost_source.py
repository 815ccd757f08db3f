"""Without fencing, the source of an unfinished live migration stays lost. That must not block later migrations."""

from dataclasses import replace

from calm_cluster import play
from test_live_migration_meanwhile import prefer
from test_migration_phases import cluster, places, slow_down


def test_the_service_can_migrate_again(monkeypatch):
    def story(run):
        slow_down(run, monkeypatch, {"migrate_to": 5_000})
        prefer(run, "n3", 100)
        run.world.run_for(300)
        prefer(run, "n1", 200)
        run.world.run_for(300)
        run.world.cut_power(2)
        run.world.run_for(30_000)
        assert places(run) == ["n1"]
        prefer(run, "n4", 300)
        run.world.run_for(5_000)
        assert places(run) == ["n4"]

    outcome = play(story, replace(cluster(), options={"stonith-enabled": "false"}), size=5)
    assert (outcome.failure, outcome.refused) == ("", [])
