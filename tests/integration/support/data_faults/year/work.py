"""The accidents and the work of a year. Each step types what the manual says, and tells the judge what to expect."""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from functools import partial

from data_faults import plans
from data_faults.checks import Check, Wrong
from data_faults.clients import ADDRESS
from data_faults.plans import Step
from data_faults.trial import LOOK_S, await_none
from data_faults.year import building, judge, shop
from data_faults.year.building import BACKUP, MIRRORED, OLDER, SAVED, SECRET
from data_faults.year.judge import SERVICES, Occasion
from data_faults.year.watching import ALL_UP, DELIVERY_S, WatchedTrial, holds_within

AWAY_S = 35
"""Longer than the 30 s after which a warning is told."""
HANG_NOTICE_S = 40
"""Three checks, each with its interval and its timeout, and the monitor that reports them."""
VIGILS_FILES = "/etc/vigil /var/lib/vigil /var/lib/pacemaker/lrm/secrets"
NEW_DATABASE = {
    "postgres": """pg_dropcluster 15 main; pg_createcluster 15 main -- --no-sync
        rsync -a {other}:/etc/postgresql/ /etc/postgresql/; systemctl disable postgresql""",
    "mariadbd": "rsync -a {other}:/etc/mysql/ /etc/mysql/; systemctl disable mariadb",
}


class YearTrial(WatchedTrial):
    def _actions(self) -> dict[str, Callable[..., object]]:
        forms = (*plans.SITE_ACCIDENTS, *plans.SITE_WORK, "kill", "power-cut", "restore", "apply-saved", "all-clear")
        own = {name: getattr(self, f"_{name.replace('-', '_')}") for name in (Step(each).name for each in forms)}
        losses = {name: partial(self._lose, getattr(self._site, name)) for name in ("crash", "cut", "pause")}
        return super()._actions() | own | losses

    def _places(self, service: str) -> tuple[str, str]:
        """Return the node of a service, and the other one."""
        node = self._site.holder(service)
        return node, self._site.lab.other(node)

    def _everywhere(self, script: str) -> None:
        for node in self._nodes:
            self._script(node, script)

    @contextmanager
    def _shop_runs_on(self) -> Iterator[None]:
        before = self._fact("shop process")
        yield
        self._await_service()
        if self._fact("shop process") != before:
            self._result.wrongs.append(Wrong(Check.DISTURBED, "shop was restarted"))

    def _await_success(self, check: Check, node: str, command: str) -> None:
        site, failure = self._site, f"{command} keeps failing on {node}"
        await_none(site, check, lambda: failure if site.run(node, *command.split()).returncode else "")

    def _await_message(self, code: str, limit_s: float = DELIVERY_S) -> None:
        """Let a fault last until a person would hear of it. The judge reports a message that does not come."""

        def told() -> bool:
            messages = self._site.messages[:]
            digest = any(each.code == "several" and each.at > self._began for each in messages)
            return digest or any(each.code == code for each in judge.open_incidents(messages))

        holds_within(limit_s, told)

    # --- accidents ----------------------------------------------------------------------------------------------------

    def _lose(self, fault: Callable[[str], None], node: str) -> None:
        hit = {name for name in SERVICES if self._site.holder(name) == node}
        self._expect(hit={node, *hit}, spared={"wiki"} - hit)
        fault(node)

    def _served(self) -> None:
        site = self._site
        if lost := self._known.hit.intersection(site.nodes):
            await_none(site, Check.HEALING, lambda: "" if lost <= set(site.off()) else "the node is not fenced")
            self._await_message("node-offline")
        self._await_service()

    def _break(self, service: str, fault: Callable[[], object]) -> None:
        """Cause a fault, and wait until the client has seen it and its end."""
        self._expect(hit={service}, spared={name for name in SERVICES if service not in (name, judge.NEEDS.get(name))})
        fault()
        holds_within(DELIVERY_S, lambda: any(each.subject == service for each in self._story().outages))
        self._await_service()

    def _kill(self, node: str) -> None:
        with self._shop_runs_on():
            self._break("db", lambda: self._site.kill(node))

    def _kill_shop(self, signal: str = "KILL") -> None:
        self._break("shop", lambda: self._script(self._site.holder("shop"), f"systemctl kill -s {signal} shop"))

    def _hang_shop(self) -> None:
        self._expect(notice_s=HANG_NOTICE_S)
        self._kill_shop("STOP")

    def _kill_wiki(self) -> None:
        self._break("wiki", lambda: self._script(self._site.holder("wiki"), "podman kill wiki"))

    def _fill_uploads(self) -> None:
        self._expect(notice_s=judge.NOTICE_S + judge.SLOW_S)
        self._site.fill_disk(self._site.holder("shop"))
        self._await_message("disk-full", judge.NOTICE_S + DELIVERY_S)

    def _power_cut(self) -> None:
        self._expect(occasion=Occasion.BLACKOUT)
        self._site.power_cut()

    # --- moves, updates and shutdowns ---------------------------------------------------------------------------------

    def _switch_over(self, node: str) -> None:
        self._expect(spared={"wiki"})
        with self._shop_runs_on():
            self._command(node, f"resource switchover db {node}", ALL_UP | {"db node": node})

    def _move_shop(self) -> None:
        node, other = self._places("shop")
        self._expect(spared={"db", "wiki"})
        named = other if self._nodes[2:] else ""
        self._command(node, f"resource switchover shop {named}", ALL_UP | {"shop node": other})

    def _move_wiki(self) -> None:
        self._expect(spared={"db", "shop"})
        node, other = self._places("wiki")
        self._command(node, f"--wait resource move wiki {other}", ALL_UP | {"wiki node": other})
        self._command(node, "--wait resource clear wiki")

    def _stop_shop(self) -> None:
        self._expect(stopped={"shop"}, spared={"db", "wiki"})
        self._command(self._nodes[0], "--wait resource stop shop", {"shop": "down", "shop node": ""})
        self._command(self._nodes[1], "--wait resource start shop")

    def _standby(self, node: str) -> None:
        other = self._site.lab.other(node)
        places = {} if self._nodes[2:] else {f"{name} node": other for name in SERVICES}
        self._command(other, f"--wait node standby {node}", ALL_UP | places)

    def _vacate(self, node: str) -> None:
        self._standby(node)
        self._command(node, f"--wait node online {node}")

    def _switch_off(self, *nodes: str) -> None:
        site = self._site
        for node in nodes:
            site.run(node, "systemctl", "--no-block", "start", "poweroff.target", "--job-mode=replace-irreversibly")
        if not holds_within(site.limit_s, lambda: set(nodes) <= set(site.off())):
            for node in (hanging := sorted(set(nodes) - set(site.off()))):
                self._note(site.run(node, "sh", "-c", "crm status; systemctl list-jobs").stdout)
                site.crash(node)
            raise Wrong(Check.PLANNED, f"the shutdown of {' and '.join(hanging)} hangs")

    def _reboot(self, node: str) -> None:
        self._switch_off(node)
        self._await_service(since=time.time() + AWAY_S)  # The other node has to serve alone for so long.
        self._site.boot(node)
        self._await_all_nodes()

    def _maintain(self) -> None:
        """Bring all services to the primary's node first. In maintenance, a reboot would end them."""
        node, spare = self._nodes
        for name in MIRRORED:
            if self._site.holder(name) != node:
                self._command(node, f"resource switchover {name} {node}", ALL_UP | {f"{name} node": node})
        with self._shop_runs_on():
            self._command(node, "--wait maintenance on")
            self._reboot(spare)
            self._command(node, "--wait maintenance off")

    def _update(self) -> None:
        self._command(self._nodes[0], "cluster update --run true")

    def _update_reboot(self) -> None:
        """The command ends with the reboot of its own node. A node of a lab stays off then, so the driver boots it."""
        site, (node, other), booted = self._site, self._nodes, set()
        with ThreadPoolExecutor(1) as thread:
            update = thread.submit(self._crm, node, "cluster update --run true --reboot", may_fail=True)
            while wait([update], LOOK_S).not_done:
                if other in site.off():
                    site.boot(other)
                    booted.add(other)
        if not booted or not holds_within(site.limit_s, lambda: node in site.off()):
            raise Wrong(Check.PLANNED, f"the update has not rebooted both nodes: {self._result.diary[-1]}")
        site.boot(node)
        self._await_all_nodes()
        self._command(other, "cluster update --resume")

    def _shut_down(self, first: str) -> None:
        self._switch_off(*self._nodes)
        self._site.boot(first)
        self._script(first, "crm cluster wait_for_startup 100")

    def _stop_all(self) -> None:
        self._command(self._nodes[0], "cluster stop --all --force", dict.fromkeys(SERVICES, "down"))
        self._command(self._nodes[1], "cluster start --all")

    # --- deployments --------------------------------------------------------------------------------------------------

    def _install_release(self, release: str) -> None:
        self._everywhere(f"echo {release} | tee $VIGIL_LAB_SHARED/release > {shop.RELEASE}; sync {shop.RELEASE}")

    def _deploy(self) -> None:
        self._expect(spared={"db", "wiki"})
        node, other = self._places("shop")
        self._install_release(release := str(int(time.time())))
        self._command(other, "resource restart shop", {"shop": "up", "shop node": node, "shop release": release})

    def _deploy_broken(self) -> None:
        self._expect(hit={"shop"}, spared={"db", "wiki"})
        node, good = self._site.holder("shop"), self._fact("shop release")
        self._install_release(shop.BROKEN)
        self._command(node, "resource restart shop", {"shop": "up"}, may_fail=True)
        self._await_message("service-down")
        self._install_release(good)
        self._command(node, "--wait resource cleanup shop", {"shop": "up", "shop release": good})

    def _deploy_image(self) -> None:
        self._expect(spared={"db", "shop"})
        node, release = self._site.holder("wiki"), "2" if self._fact("wiki release") == "1" else "1"
        wanted = {"wiki": "up", "wiki node": node, "wiki release": release}
        self._command(node, f"--force protect --container wiki --image localhost/wiki:{release}", wanted)
        self._save_image()

    def _save_image(self) -> None:
        """Keep the saved files up to date, as their owner would."""
        self._script(self._nodes[0], f"sed -i 's,/wiki:[12],/wiki:{self._fact('wiki release')},' {SAVED} {OLDER}")

    # --- saved files and backups --------------------------------------------------------------------------------------

    def _typed(self, script: str) -> None:
        """Run a script that ends with a command which waits. All services have to answer then."""
        self._script(self._nodes[0], script)
        self._confirm(script, 0, ALL_UP)

    def _apply_saved(self) -> None:
        self._expect(spared=set(SERVICES))
        self._typed(f"crm --wait configure apply -f {SAVED} --exactly")

    def _apply_older(self) -> None:
        """Let the clients rest until the other node serves. Without a mirror, nothing would bring their files there."""
        site, (node, other) = self._site, self._places("shop")
        self._expect(spared={"db", "wiki"})
        with site.visitors["shop"].resting():
            behind = f"{other} does not get the last files"
            await_none(
                site, Check.COPIES, lambda: behind if site.files("shop", node) - site.files("shop", other) else ""
            )
            self._script(node, f"crm --force --wait configure apply -f {OLDER} --exactly")
            self._script(node, f"crm --wait resource move shop {other}; crm --wait resource clear shop")
        self._await_service()
        self._script(node, f"crm --force configure apply -f {SAVED} --exactly; crm cluster wait")
        self._choose_if_asked({"shop": other})

    def _choose_if_asked(self, sources: dict[str, str]) -> None:
        """Wait until the services run. If the status asks for a copy instead, name the node that has served last."""
        site, since = self._site, time.time()

        def down() -> str:
            said = site.run(self._nodes[0], "crm", "status").stdout
            for name in [name for name in sources if f"protect {name} --source" in said]:
                self._note(said)
                self._result.asked += 1
                self._expect(occasion=Occasion.BLACKOUT)  # The question may come as an alert, too.
                self._crm(self._nodes[0], f"--force protect {name} --source {sources.pop(name)}")
            return self._unserved(since)

        if not holds_within(site.limit_s, lambda: not down()):
            raise Wrong(Check.HEALING, self._unserved(since))

    def _undo_change(self) -> None:
        self._expect(spared=set(SERVICES))
        self._typed("""before=$(crm configure show shop); crm --wait resource meta shop set priority 7
            crm cib diff | grep priority; crm --force --wait cib rollback $(crm cib history | awk 'NR == 3 {print $1}')
            test "$(crm configure show shop)" = "$before" """)

    def _undelete(self) -> None:
        self._expect(spared=set(SERVICES))
        node, other = self._places("shop")
        file = shop.FOLDER / self._site.visitors["shop"].served(0)[ADDRESS].key
        self._await_success(Check.COPIES, other, f"test -s {file}")
        self._script(node, f"rm {file}")
        self._await_success(Check.COPIES, other, f"test ! -e {file}")
        self._command(other, f"--force files restore shop {file}")

    def _restore(self) -> None:
        """Let the clients rest, so that the backup has all their rows."""
        self._expect(stopped={"db", "shop"}, spared={"wiki"})
        with self._site.visitors["db"].resting(), self._site.visitors["shop"].resting():
            self._site.service.administrator(self._script, self._nodes[0]).restore()
        self._confirm("crm database restore", 0, {"db": "up"})
        self._discard_old_database()

    def _discard_old_database(self) -> None:
        """Delete the data that a new copy has replaced, as the command has advised."""
        self._follows(self._site.lab.other(self._site.holder("db")))
        self._everywhere(self._site.service.administrator.tidy)

    def _restore_cluster(self) -> None:
        sources = {name: self._site.holder(name) for name in MIRRORED}
        self._everywhere("rm /etc/vigil/vigil.toml; sync /etc/vigil")
        self._power_cut()
        self._site.heal()
        for node in self._nodes:
            self._await_success(Check.HEALING, node, "systemctl is-active lab.target")
        self._everywhere(f"rm -rf {VIGILS_FILES}; crm cluster restore {BACKUP}")
        self._choose_if_asked(sources)
        self._save_image()

    # --- other work ---------------------------------------------------------------------------------------------------

    def _rotate_key(self) -> None:
        self._expect(spared=set(SERVICES))
        self._command(self._nodes[1], "--force cluster rotate-key")

    def _report(self) -> None:
        self._expect(spared=set(SERVICES))
        self._typed(f"""cd /var/tmp; rm -rf report; crm report -f 10m -d report; grep -rq APP_KEY report
            find report -name '*vigil-db*' | grep .; if grep -rl {SECRET} report; then false; fi""")

    def _replace(self, node: str) -> None:
        self._standby(node)
        self._command(node, "cluster stop")
        self._switch_off(node)
        self._set_up_anew(node)

    def _replace_dead(self, node: str) -> None:
        self._lose(self._site.crash, node)
        self._served()
        self._standby(node)
        self._set_up_anew(node)

    def _set_up_anew(self, node: str) -> None:
        site, other = self._site, self._site.lab.other(node)
        building.install(site.lab, node, site.service)
        self._script(node, NEW_DATABASE[site.service.process].format(other=other) + "; sync -f /etc")
        building.join(site.lab, node)
        site.lab.wait_formed()
        self._command(other, f"--wait node online {node}")

    def _all_clear(self) -> None:
        def unresolved() -> str:
            return "; ".join(f"no end of: {each.text}" for each in judge.open_incidents(self._site.messages[:]))

        self._expect(spared=set(SERVICES))
        await_none(self._site, Check.UNTOLD, unresolved)
