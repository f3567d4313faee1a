"""Write everything under ``docs/reference``, ``docs/zalando/compatibility.md``, and the files of ``pgherd.fields``.

A test fails when a file is not what this script writes.

    python hack/generators/reference_docs.py
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))

from carried_reference import carried_page
from change_costs import change_costs
from command_reference import commands_page
from condition_reference import conditions_page
from key_reference import keys_page
from restart_causes import restarts_page
from stage_reference import stages_page

from pgherd.api.reference.docs import annotated_example, compatibility_page, json_schema, reference_page, start_page
from pgherd.api.reference.fields import fields, schemas
from pgherd.fields.costs import costs

ROOT = Path(__file__).parents[2]
COSTS = "src/pgherd/fields/costs.json"
FIELDS = "src/pgherd/fields/fields.json"


def documents() -> dict[str, str]:
    """File, relative to the repository, to text. The pages name the costs that stand in their file."""
    out = {
        COSTS: json.dumps(change_costs(), indent=1) + "\n",
        FIELDS: json.dumps(fields(), indent=1, ensure_ascii=False) + "\n",
        "docs/zalando/compatibility.md": compatibility_page(),
        "docs/reference/commands.md": commands_page(),
        "docs/reference/start.md": start_page(),
        "docs/reference/restarts.md": restarts_page(),
        "docs/reference/stages.md": stages_page(),
        "docs/reference/carried.md": carried_page(),
        "docs/reference/conditions.md": conditions_page(),
        "docs/reference/labels-and-annotations.md": keys_page(),
    }
    for kind in schemas():
        name = kind.lower()
        out[f"docs/reference/{name}.md"] = reference_page(kind)
        out[f"docs/reference/examples/{name}.yaml"] = annotated_example(kind)
        out[f"docs/reference/schemas/{name}.json"] = json.dumps(json_schema(kind), indent=1, ensure_ascii=False) + "\n"
    return out


if __name__ == "__main__":
    (ROOT / COSTS).write_text(json.dumps(change_costs(), indent=1) + "\n")
    costs.cache_clear()
    for file, text in documents().items():
        path = ROOT / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        print(file)
