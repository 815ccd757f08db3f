"""Fill in the forms of the web console as a person does: by their labels."""

import browsing
from playwright.sync_api import Page, expect


def look(page: Page, name: str) -> None:
    page.wait_for_load_state()
    browsing.photograph(page, name)
    browsing.accessible(page)


def press(page: Page, *names: str) -> None:
    main = page.locator("main")
    for name in names:
        with page.expect_navigation():
            main.get_by_role("button", name=name, exact=True).or_(
                main.get_by_role("link", name=name, exact=True)
            ).first.click()


def fill(page: Page, values: dict[str, str]) -> None:
    """Enter values by the labels of their fields. `ROW/LABEL` names a field in a row."""
    for label, value in values.items():
        row, _, label = label.rpartition("/")
        field = (page.get_by_label(row, exact=True) if row else page).get_by_label(label, exact=True)
        if not field.is_visible():
            field.locator("xpath=ancestor::details/summary").click()
        if field.evaluate("each => each.tagName") == "SELECT":
            field.select_option(label=value)
        else:
            field.fill(value)


def commit(page: Page) -> None:
    assert page.get_by_role("button", name="Commit").count(), page.locator("main").inner_text()
    press(page, "Commit")
    assert "/progress/" in page.url, page.locator("main").inner_text()
    expect(page.locator("#state")).not_to_contain_text("under way")


def submit(page: Page, values: dict[str, str], picture: str = "") -> None:
    fill(page, values)
    if picture:
        look(page, picture)
    press(page, "Show the plan")
    commit(page)


def open_form(page: Page, *links: str) -> None:
    page.goto("/configuration")
    press(page, *links)


def send_twice(page: Page) -> None:
    """Send the form of a plan as an impatient person does. Check that there is one action, and open its page."""
    script = """form => Promise.all([1, 2].map(async () =>
        (await fetch(form.action, {method: "POST", body: new URLSearchParams(new FormData(form))})).url))"""
    first, second = page.locator("#agree").evaluate(script)
    assert first == second and "/progress/" in first, page.locator("main").inner_text()
    page.goto(first)
