"""Commands, names and values are written so that they can be read and copied."""

from __future__ import annotations

import html
import re
import shlex
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from pgherd.client.recovery.timestamps import read_time
from pgherd.client.views.configuration_table import of_manifest
from pgherd.facts.key import Key
from pgherd.ui.clock import clock_of
from pgherd.ui.permissions import Offers
from pgherd.ui.rendering import TEMPLATES, in_namespace, short_source, whole_words


def test_the_restore_command_means_the_same_in_any_shell() -> None:
    chosen = datetime(2026, 7, 1, 12, 5, 9, tzinfo=UTC)
    archive = SimpleNamespace(windows=[SimpleNamespace(start=chosen, end=chosen)], backups=[])
    line = SimpleNamespace(start=chosen, end=chosen, of=lambda _: [])
    content = dict.fromkeys(("until_now", "gaps", "others", "text", "refusal", "other", "cost"), "")
    content |= dict.fromkeys(("has_copy", "copy_problem", "is_only_copy", "is_from_copy"), "")
    content |= {"key": Key("shop", "acid-a"), "clock": clock_of("Asia/Tokyo"), "offers": Offers("shop", {})}
    content |= {"conditions": {}, "archive": archive, "line": line, "is_current": True, "chosen": chosen, "name": ""}
    content |= {"source": None, "name": "acid-b", "notes": ()}
    page = TEMPLATES.get_template("recovery.html").render(content)
    (command,) = re.findall(r"as a command</span> <code>(.*?)</code>", page)
    *words, at = shlex.split(html.unescape(re.sub("<.*?>", "", command)))
    assert words == ["pgherd", "clone", "acid-a", "-n", "shop", "--at"]
    assert read_time(at, clock_of("America/Lima").now) == chosen


def test_a_command_does_not_break_at_a_hyphen_and_stays_text() -> None:
    assert whole_words("a <b>  --app-secret=<i>") == 'a &lt;b&gt;  <span class="unbroken">--app-secret=&lt;i&gt;</span>'


@pytest.mark.parametrize(
    ("pod", "short"),
    [
        ("acid-shop-12", "member 12"),
        ("acid-shop-pooler-6d5f7c9b8-24567", "pooler 24567"),
        ("acid-shop-pooler-repl-6d5f7c9b8-x7k2p", "pooler-repl x7k2p"),
        ("acid-pooler-tests-0", "member 0"),
    ],
)
def test_a_log_line_names_its_pod_without_the_cluster(pod: str, short: str) -> None:
    assert short_source(pod) == short


def test_settings_are_written_as_in_a_manifest() -> None:
    spec = {"numberOfInstances": 2, "enableConnectionPooler": True, "patroni": {"slots": {"cdc": {"type": "logical"}}}}
    values = {setting.path: setting.value for setting in of_manifest(spec, {}) if setting.decided}
    assert values == {
        "numberOfInstances": "2",
        "enableConnectionPooler": "true",
        "patroni.slots": "cdc:\n  type: logical",
    }


def test_the_namespace_stays_out_of_another_program() -> None:
    assert in_namespace("pgherd cancel a 7", "shop") == "pgherd cancel a 7 -n shop"
    assert in_namespace("pgherd migrate a -- COMMAND", "shop") == "pgherd migrate a -n shop -- COMMAND"
