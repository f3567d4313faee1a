"""An open page receives only the changes."""

from __future__ import annotations

from pgherd.ui.streams import difference

PAGE = '<h1>{}</h1><div id="fleet"><!--part fleet-->{}<!--end--></div><ul id="rows"><!--part rows-->{}<!--end--></ul>'


def test_only_a_part_that_changed_is_sent() -> None:
    last = PAGE.format("2 of 2", "a b", "a\nb")
    partial = '<template hx type="partial" hx-target="#rows" hx-swap="innerMorph">a\nc</template>'
    assert difference(last, PAGE.format("2 of 2", "a b", "a\nc")) == partial
    assert difference(last, whole := PAGE.format("1 of 2", "a b", "a\nc")) == whole
    assert difference("", last) == last
