"""The version and the changelog. pyproject.toml has the version; :func:`prepare` writes all its copies."""

from __future__ import annotations

import re
import sys
from pathlib import Path

from project import ROOT, ReleaseError, repository, run, version

NUMBER = r"\d+\.\d+\.\d+"
IMAGE = rf"\bpgherd/(?:operator|postgres|pooler|\$name):({NUMBER})"
COPIES = {
    "pyproject.toml": rf'^version = "({NUMBER})"',
    "uv.lock": rf'^name = "pgherd"\nversion = "({NUMBER})"',
    "src/pgherd/__init__.py": rf'^__version__ = "({NUMBER})"',
    "charts/pgherd/Chart.yaml": rf'^(?:version: |appVersion: ")({NUMBER})',
    "manifests/operator.yaml": IMAGE,
}
"""File → pattern whose group is the version."""
EXAMPLES = ("README.md", "docs/*.md", "docs/zalando/*.md", "examples/**/*.yaml")
"""Files in which each image of pgherd has the current version."""
UNRELEASED = "Unreleased"


def numbers(text: str) -> tuple[int, ...]:
    """Return a version in a form that can be compared."""
    return tuple(map(int, text.split(".")))


def copies(root: Path) -> dict[str, str]:
    """Return :data:`COPIES`, and the examples that name an image."""
    files = sorted(file for pattern in EXAMPLES for file in root.glob(pattern))
    return COPIES | {str(file.relative_to(root)): IMAGE for file in files if re.search(IMAGE, file.read_text())}


def check(tag: str = "", root: Path = ROOT) -> None:
    """Check that the tag, all copies of the version and the changelog agree."""
    current = version(root)
    fix = "Run: hack/release prepare VERSION"
    if tag and tag != f"v{current}":
        raise ReleaseError(f"The tag is {tag}, but pyproject.toml has version {current}. {fix}")
    for name, pattern in copies(root).items():
        if (found := set(re.findall(pattern, (root / name).read_text(), re.MULTILINE))) != {current}:
            raise ReleaseError(f"{name} has version {', '.join(sorted(found)) or 'none'} instead of {current}. {fix}")
    if not sections((root / "CHANGELOG.md").read_text()).get(current):
        raise ReleaseError(f"CHANGELOG.md has no entries for {current}. {fix}")


def prepare(new: str) -> None:
    """Set the version everywhere, and move the changelog's unreleased entries under it."""
    write(new, ROOT)
    run(sys.executable, "hack/generators/manifests.py")


def write(new: str, root: Path) -> None:
    if not re.fullmatch(NUMBER, new):
        raise ReleaseError(f'"{new}" is not a version. Use three numbers, such as 1.2.0.')
    if numbers(new) < numbers(version(root)):
        raise ReleaseError(f"{new} is lower than the current version. Use {version(root)} or a higher one.")
    changelog = root / "CHANGELOG.md"
    text = changelog.read_text()
    older = {title: body for title, body in sections(text).items() if title not in (UNRELEASED, new)}
    parts = {UNRELEASED: "", new: entries(text, new), **older}
    body = "\n\n".join(f"## {title}\n\n{content}".strip() for title, content in parts.items())
    changelog.write_text(text[: text.index("\n## ")] + f"\n{body}\n")
    for name, pattern in copies(root).items():
        file = root / name
        file.write_text(re.sub(pattern, lambda at: at[0].replace(at[1], new), file.read_text(), flags=re.MULTILINE))


def sections(changelog: str) -> dict[str, str]:
    """Return heading → text."""
    _, *parts = re.split(r"(?m)^## (.+)\n", changelog)
    return {title: body.strip() for title, body in zip(parts[::2], parts[1::2], strict=True)}


def entries(changelog: str, number: str) -> str:
    """Return the entries of a version. Unreleased ones count too, because the tagged commit contains them."""
    found = sections(changelog)
    if not (text := "\n\n".join(filter(None, (found.get(number), found.get(UNRELEASED))))):
        raise ReleaseError(f"CHANGELOG.md has no entries for {number}. Add them under {UNRELEASED}.")
    return text


def notes(changelog: str, number: str) -> str:
    """Return the release notes. Relative links lead to the tagged files."""
    return re.sub(r"\]\((?![a-z]+:|#)", f"]({repository()}/blob/v{number}/", entries(changelog, number)) + "\n"
