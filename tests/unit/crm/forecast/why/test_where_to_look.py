"""If the cause of a failure is unknown, the answer names the files and addresses that may show it."""

from pathlib import Path

from test_situations import cluster, commands, dies, settle, text_of, why


def test_the_settings_of_a_server_lead_to_its_log(tmp_path: Path) -> None:
    settings = tmp_path / "shop.conf"
    settings.write_text('# ErrorLog /old\nErrorLog "/var/log/shop/error.log"\n')
    web = (
        f"primitive web ocf:heartbeat:apache params configfile={settings} statusurl=https://localhost/status "
        "meta migration-threshold=1 op monitor interval=10s\n"
    )
    found = why(cluster(web, dies("web"), settle, dies("web"), settle))
    places = f"its log /var/log/shop/error.log, its settings {settings}, what its test gets: curl -v https://localhost/status"
    assert f"On a and b: look for the cause in {places}" in text_of(found)
    assert commands(found) == ["crm resource cleanup web"]
