"""The Help pages, which serve the manual offline."""

from __future__ import annotations

from pgherd.ui.documentation import HERE, Documentation
from pgherd.ui.page_request import Page, PageRequest


class Reader:
    """Pages of one documentation."""

    def __init__(self, documentation: Documentation) -> None:
        self._documentation = documentation

    async def read(self, request: PageRequest) -> Page:
        """Show a page or search results."""
        path, words = str(request.http.path_params.get("page", "")), request.query("q").strip()
        content = {
            "groups": self._documentation.groups,
            "document": None if words else self._documentation.page(path),
            "hits": self._documentation.search(words),
            "here": path.removesuffix(".md") or "index",
            "words": words,
            "home": HERE,
        }
        return Page("documentation.html", content)
