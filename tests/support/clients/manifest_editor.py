"""Reads and writes the console's manifest editor, as a user does."""

from __future__ import annotations

from playwright.sync_api import Locator, Page, expect

from tests.support.clients.browser import MILLISECONDS

PASTE = """(editor, text) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData("text/plain", text);
    editor.dispatchEvent(new ClipboardEvent("paste", {clipboardData, bubbles: true, cancelable: true}));
}"""


def editor_of(page: Page) -> Locator:
    return page.locator(".cm-content")


def manifest_in(page: Page) -> str:
    """Return the text that the form would send."""
    return page.locator("#manifest").input_value()


def paste_manifest(page: Page, text: str) -> None:
    """Replace the whole text."""
    editor_of(page).press("Control+A")
    editor_of(page).evaluate(PASTE, text)
    expect(page.locator("#manifest")).to_have_value(text, timeout=MILLISECONDS)


def checked(page: Page) -> str:
    """Wait until the server has checked the form, and return its errors, warnings and headline."""
    editor_of(page).wait_for()
    expect(page.locator("#editing")).not_to_have_attribute("aria-busy", "true", timeout=MILLISECONDS)
    return page.locator("#verdict").inner_text()
