"""``pgherd masking``: checks the rules of one database, and drafts the missing ones."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator, Mapping

from pgarchive.system.progress import readable
from pgherd.cli import output
from pgherd.cli.invocation import Invocation
from pgherd.cli.output import Format
from pgherd.cli.psql import primary
from pgherd.client import masking as client
from pgherd.client.manifests import yaml_text
from pgherd.client.masking import MaskingReview
from pgherd.client.views.members import read_members
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.kube.resources import PODS


async def masking(invocation: Invocation, name: str, database: str, form: Format) -> None:
    async with invocation.session() as session:
        rules = client.rules_of(await find(session, name), database)
        pod = PODS.at(session.namespace, await primary(session, name, await read_members(session, name)))
        review = await client.review(session.kube, pod, rules)
    output.result(review, form, _show)
    if review.obstacles:
        raise PgherdError(f"no masked copy of {database} can be made: {'; '.join(review.obstacles)}")


def _show(review: MaskingReview) -> None:
    sys.stdout.writelines(f"{line}\n" for line in draft_lines(review))
    sys.stdout.flush()
    if not review.obstacles:
        output.say(f"each column of {review.database} has a rule; a masked copy has about {readable(review.size)}")
    if review.omitted:
        output.note(f"a copy omits {', '.join(f'{kind} ({count})' for kind, count in review.omitted.items())}")


def draft_lines(review: MaskingReview) -> Iterator[str]:
    """Yield a merge patch. A table's line has its present rules too, so it can replace that line of a manifest."""
    if not review.draft:
        return
    count = sum(map(len, review.draft.values()))
    yield f"# {count} {'column has' if count == 1 else 'columns have'} no rule. Review this draft:"
    yield from ("spec:", "  masking:", f"    {_inline(review.database)}:", "      tables:")
    for table, columns in review.draft.items():
        present = review.written.get(table)
        rules = {**present, **columns} if isinstance(present, Mapping) else columns
        yield f"        {_inline(table)}: {_inline(rules)}"


def _inline(value: object) -> str:
    """Return YAML on one line, with quotes only where they are needed."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{_inline(key)}: {_inline(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_inline, value))}]"
    if not isinstance(value, str):
        return json.dumps(value)
    is_plain = re.fullmatch(r"[A-Za-z_][\w.]*", value) and yaml_text.load(value) == value
    return value if is_plain else yaml_text.dump(value, default_style='"', width=10**9).strip()
