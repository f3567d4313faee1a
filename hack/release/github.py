"""The variables of a release on GitHub. They follow from the repository, so that a fork needs no edits."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable

from project import read, target, version
from versions import NUMBER, numbers


def print_variables() -> None:
    """Print the variables for the repository in GITHUB_REPOSITORY, in the format of GITHUB_ENV."""
    name = target("GITHUB_REPOSITORY", "example/pgherd")
    # A fork inherits tags, but no releases. Only its releases have images in its registry.
    tags = read("gh", "api", "--paginate", f"repos/{name}/releases", "--jq", ".[] | select(.draft | not) | .tag_name")
    for variable, value in variables(name, version(), tags.split()).items():
        print(f"{variable}={os.environ.get(variable) or value}")


def variables(name: str, current: str, released_tags: Iterable[str]) -> dict[str, str]:
    """Return the variables with which the repository ``OWNER/NAME`` publishes the version ``current``."""
    owner = name.partition("/")[0].lower()
    # Images are named REGISTRY/pgherd/NAME, and GitHub requires their path to begin with the owner.
    registry = "ghcr.io" if owner == "pgherd" else f"ghcr.io/{owner}"
    released = [tag.removeprefix("v") for tag in released_tags if re.fullmatch(f"v{NUMBER}", tag)]
    earlier = [one for one in released if numbers(one) < numbers(current)]
    return {
        "RELEASE_REPOSITORY": f"https://github.com/{name}",
        "RELEASE_REGISTRY": registry,
        "EARLIER_IMAGE": f"{registry}/pgherd/postgres:{max(earlier, key=numbers)}" if earlier else "",
    }
