"""PostgreSQL is set up and switched over in the browser. Clients that record their writes are the judge."""

import time
from contextlib import closing

import browsing
import pytest
import recording
from data_faults import stores
from data_faults.clients import ADDRESS, Clients
from data_faults.services import POSTGRESQL_TABLE, sh
from data_faults.site import INTERVAL_S, POWER
from filling import fill, press, send_twice
from playwright.sync_api import expect

from agents.common.formats.replication_record import MEANINGS, Condition

pytestmark = [pytest.mark.extended, pytest.mark.integration, browsing.NEEDS, pytest.mark.needs("/usr/lib/postgresql")]


def test_the_wizards_database_is_switched_over_and_loses_no_write() -> None:
    with browsing.site(nodes=2, consoles=1) as site, site.visit() as page:
        lab, room, limit_s = site.lab, site.lab.lab, browsing.LIMIT_MS / 1000
        page.goto("/configuration/wizard/postgresql")
        fill(page, {"ip": room.service_address, "primary": "n1"})
        press(page, "Show the plan")
        expect(page.get_by_role("alert")).to_contain_text("has no fencing")
        browsing.photograph(page, "postgresql-form")
        lab.configure(POWER.format(address=room.power_address, port=room.power_port(), nodes="n1 n2"))
        for node in room.nodes:
            sh(
                lab,
                node,
                f"echo host all {stores.USER} samenet scram-sha-256 | tee -a /etc/postgresql/*/main/pg_hba.conf",
            )
        lab.wait_idle("n1")
        press(page, "Show the plan")
        browsing.photograph(page, "postgresql-plan")
        send_twice(page)
        browsing.photograph(page, "postgresql-busy")
        expect(page.locator("#state h1")).to_contain_text(": done after", timeout=3 * browsing.LIMIT_MS)
        browsing.photograph(page, "postgresql-done")
        lab.wait(lambda: lab.place("db-ip") == "n1", "there is no primary", limit_s)
        sh(lab, "n1", POSTGRESQL_TABLE)

        with closing(Clients(room, stores.Postgresql, INTERVAL_S)) as clients:
            lab.wait(lambda: clients.served(0).keys() == {ADDRESS, "n1"}, "n1 does not serve", limit_s)
            page.goto("/")
            expect(page.locator("#replication")).to_contain_text(f"n2 {MEANINGS[Condition.ENTITLED]}")
            browsing.photograph(page, "postgresql-overview")
            write = "BEGIN; CREATE TABLE unfinished (); SELECT pg_sleep(600)"
            sh(lab, "n1", f"setsid runuser -u postgres -- psql -c '{write}' > /dev/null 2>&1 < /dev/null &")
            page.locator("#replication a").first.click()
            press(page, "Make n2 the primary")
            expect(page.locator("#plan")).to_contain_text("is promoted")
            preview = "crm --preview resource switchover db 2>&1 | grep -q 'a write open'"
            sh(lab, "n1", f"until {preview}; do sleep 1; done")
            page.reload()
            expect(page.locator("#plan")).to_contain_text("has had a write open")
            page.get_by_label("Do it all the same").check()
            browsing.photograph(page, "postgresql-switch")
            page.locator("#agree button").click()
            expect(page.locator("#state h1")).to_contain_text(": done after")
            since = time.time()
            lab.wait(lambda: clients.served(since).keys() == {ADDRESS, "n2"}, "n2 does not serve", limit_s)
            writes = clients.writes[:]
            with clients.connection("n2") as database:
                assert not recording.lost(writes, database.stored())
        assert not recording.rivals(each for each in writes if each.client != ADDRESS)
