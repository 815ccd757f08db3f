"""A copy that is behind does not serve unasked, and what another copy has beyond it is never lost."""

import pytest
from conftest import make_labs
from test_database_wizards import Site

from crm.shell.lab.layout import SUBNET

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.needs("root", "namespaces", "systemd"),
    pytest.mark.timeout(1200),
]
IP = f"{SUBNET}.100"
CLI = "REDISCLI_AUTH=of-the-lab timeout 5 redis-cli"
STALL = (
    "nft 'add table ip stall; add chain ip stall in { type filter hook input priority 0; }; "
    "add rule ip stall in iif != lo tcp sport 6380 drop'"
)
DATA = "/var/lib/postgresql/15"


def with_fencing(site):
    site.configure(
        f"primitive power stonith:fence_vigil_lab params ip={site.lab.power_address} ipport={site.lab.power_port()} "
        f'pcmk_host_list="{" ".join(site.lab.nodes)}"\nproperty stonith-enabled=true fencing-action=off'
    )
    return site


class Pair(Site):
    def redis(self, node, words):
        return self.sh(node, f"{CLI} {words} 2>&1 || true")

    def says(self, node, text, command="crm status"):
        def said():
            return " ".join(self.sh(node, f"{command} 2>&1 || true").split())

        self.wait(lambda: text in said(), f"{command} does not say {text!r}", 120)
        return said()

    def serves(self, node):
        self.wait(lambda: "role:master" in self.redis(node, "info replication"), f"{node} is not promoted", 120)

    def aside(self, node):
        return self.sh(node, "ls -d /var/lib/redis.aside-* 2> /dev/null || true").split()

    def lose_primary_beside_a_stalled_standby(self, primary, standby):
        self.says(primary, f"{standby} follows the primary")
        self.sh(standby, STALL)
        assert self.redis(primary, f"set last written-on-{primary}") == "OK"
        self.says(primary, "is not promoted unasked")
        self.ask("crash", node=primary)
        self.sh(standby, "nft delete table ip stall")
        self.says(standby, f"Let cache run on {primary} again")
        self.wait_idle(standby)


@pytest.fixture
def pair():
    with make_labs() as make:
        made = with_fencing(make(systemd=True, kind=Pair))
        made.everywhere("echo 'requirepass of-the-lab' >> /etc/redis/redis.conf")
        made.sh("n1", f"crm script run redis ip={IP} primary=n1")
        made.old = made.primary(100)
        made.new = made.other(made.old)
        yield made


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis", "nft")
def test_redis_waits_for_its_last_primary_or_for_a_person(pair):
    old, new = pair.old, pair.new
    pair.lose_primary_beside_a_stalled_standby(old, new)
    restore = f"crm database restore cache {new}"
    for command in ("crm status", "crm why cache", "crm cluster health"):
        said = pair.says(new, restore, command)
        assert said.index(f"Let cache run on {old} again") < said.index(restore)
    assert "role:slave" in pair.redis(new, "info replication")

    pair.ask("power-on", node=old)
    pair.serves(old)
    pair.says(old, f"{new} follows the primary")
    assert pair.redis(new, "get last") == f"written-on-{old}" and not pair.aside(old)

    pair.redis(old, "del last")
    pair.lose_primary_beside_a_stalled_standby(old, new)
    pair.sh(new, "crm --force --wait resource stop cache-copies cache-delays")
    pair.sh(new, "crm --force resource start cache-copies cache-delays")
    pair.says(new, f"no copy may serve: {new} has been behind the primary")
    assert "loses all writes that it lacks" in pair.sh(new, restore, 1)
    pair.sh(new, f"{restore} --force")
    assert pair.redis(new, f"-h {IP} set after choice") == "OK"

    pair.ask("power-on", node=old)
    pair.says(new, f"{old} had data that the primary may lack")
    [kept] = pair.aside(old)
    assert pair.sh(old, f"cat {kept}/appendonlydir/*.aof | grep -ac written-on-{old}") == "2"
    assert pair.redis(old, "get after") == "choice"
    pair.sh(old, f"rm -r {kept}")
    pair.says(new, "nothing in the way", "crm cluster health")


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
def test_redis_under_constant_writes_keeps_nothing_at_a_planned_switch_and_fails_over_unaided(pair):
    old, new = pair.old, pair.new
    writer = f"while :; do {CLI} -h {IP} -r 100 -i 0.01 incr orders; sleep 0.05; done"
    pair.everywhere(f"systemd-run --property=StandardOutput=null bash -c '{writer}'")
    pair.sh(new, f"crm --wait node standby {old}; crm --wait node online {old}")
    pair.says(new, f"{old} follows the primary")
    pair.sh(new, "crm resource switchover cache")
    pair.wait(lambda: not pair.sh(new, "ls -d /var/lib/redis.last-primary || true"), "the links stay")
    assert not pair.aside(old) + pair.aside(new)
    pair.says(old, f"{new} follows the primary")
    pair.ask("crash", node=old)
    pair.serves(new)


@pytest.mark.needs("redis-server", "ocf:heartbeat:redis", "nft")
def test_redis_keeps_each_acknowledged_write_if_its_link_stalls_just_before_a_planned_switch(pair):
    old, new = pair.old, pair.new

    def stall_and(command):
        pair.says(old, f"{new} follows the primary")
        pair.sh(new, STALL)
        pair.sh(old, f"{CLI} -h {IP} -r 20 incr orders > /dev/null; {command}")
        pair.says(new, "needs=", "cibadmin -Q -o crm_config")

    def loses_nothing(node):
        pair.serves(node)
        last = int(pair.sh(new, "sort -n /run/acknowledged | tail -n 1"))
        assert int(pair.redis(node, "get orders")) >= last > 0
        # A number that comes twice was acknowledged by one primary, and unknown to the next one.
        assert not pair.sh(new, "sort /run/acknowledged | uniq -d")

    # No monitor may see the stall before the switch does.
    pair.sh(old, "crm --force --wait configure set cache-delay.monitor.interval 1h")
    writer = f"while :; do {CLI} -h {IP} incr orders | grep -x [0-9][0-9]* >> /run/acknowledged; sleep 0.05; done"
    pair.sh(new, f"systemd-run --working-directory=/run bash -fc '{writer}'")
    stall_and(f"crm_attribute -N {old} -n standby -v on")
    pair.says(new, f"Let cache run on {old} again")
    pair.sh(new, f"nft delete table ip stall; crm --force node online {old}")
    loses_nothing(old)

    pair.sh(new, "crm resource switchover cache")
    loses_nothing(new)
    old, new = new, old
    pair.sh(new, f"systemd-run --working-directory=/run bash -fc '{writer}'")
    stall_and(f"crm --force configure location there cache-copies role=Promoted inf: {new}")
    loses_nothing(old)
    pair.sh(new, "nft delete table ip stall; crm --force configure set cache-delay.monitor.interval 10s")
    loses_nothing(new)


@pytest.mark.needs("pg_ctlcluster", "rsync")
@pytest.mark.parametrize("ban", ["", "location not-n3 db-copies role=Promoted -inf: n3"], ids=["free", "banned"])
def test_postgresql_from_a_snapshot_does_not_serve_beside_a_newer_standby(ban):
    def sql(node, text):
        return site.sh(node, f"runuser -u postgres -- psql -XqtAc '{text}' 2> /dev/null || true")

    def counts():
        return {sql(node, "select count(*) from t having not pg_is_in_recovery()") for node in ("n2", "n3")} - {""}

    with make_labs() as make:
        site = with_fencing(make(nodes=3, systemd=True, kind=Site))
        site.sh("n1", f"crm --force script run postgresql ip={IP} primary=n1")
        if ban:
            site.configure(ban)
        sql("n1", "create table t(k int)")
        unit = "/etc/systemd/system/vigild.service.d"
        back = f"test ! -d /srv/snapshot || {{ rsync -ac --delete /srv/snapshot/ {DATA}/ && rm -r /srv/snapshot; }}"
        site.sh("n2", f"mkdir -p {unit}; echo '[Service]\nExecStartPre=/bin/sh -c \"{back}\"' > {unit}/snapshot.conf")
        copy = f"rsync -a --delete {DATA}/ /srv/snapshot/"
        site.sh("n2", f"{copy} || true")
        # Only the primary's keeper raises the floor, which would show the snapshot.
        site.sh("n1", "kill -STOP $(pgrep -f 'postgresql.keepe[r]')")
        site.sh("n2", f"{copy}; sync")
        sql("n1", "insert into t select generate_series(1, 20)")
        assert sql("n1", "select count(*) from t") == "20"
        site.ask("crash-all")
        for node in ("n2", "n3"):
            site.ask("power-on", node=node)
        site.wait(lambda: bool(counts()), "no copy is promoted")
        assert counts() == {"20"}
