"""Suggests plainer words. `make wording` runs it. It is advice, and fails no build.

Only words that are wrong in any meaning are listed. They are also found inside names such as ``test_for_ever``. A line
that must keep one, because it is a published name or a quotation, is listed in :data:`ALLOWED`.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

REPLACEMENTS = {
    "anew": "again",
    "any more": "no longer",
    "for ever": "forever",
    "beforehand": "before",
    "mend|mends|mended|mending": "fix or repair",
    "cure:|cured|cures": "fix",
    "somebody|anybody|everybody": "the user, the caller, or the passive",
    "nobody": "no user, no client, or the passive",
    "foretell|foretells|foretold": "forecast",
    "living": "running",
    "sick": "unhealthy",
    "objection|objections": "obstacle",
    "he|him|his": "they, them, their",
}
"""Alternatives of a regular expression → the words to use instead."""

ALLOWED = re.compile(
    r"""mend-indexes"""  # a published command of the database pod
    r"""|["'`]nobody["'`]"""  # the Unix account
)

SKIPPED = re.compile(
    r"hack/checks/wording\.py|.*/vendor/"
    r"|.*(\.lock|programs\.json|requirements\.txt)$"
)
"""This check itself, third-party files, and files of checksums."""

_WORDS = re.compile(
    "(?<![a-z0-9])(?:" + "|".join(f"({words})" for words in REPLACEMENTS).replace(" ", "[ _]") + ")(?![a-z0-9])",
    re.IGNORECASE,
)


def findings(text: str) -> Iterator[tuple[int, str, str]]:
    """Yield the line number, the word and its replacement for each listed word in a text."""
    replacements = list(REPLACEMENTS.values())
    text = ALLOWED.sub("", text)
    for found in _WORDS.finditer(text):
        assert found.lastindex is not None
        yield text.count("\n", 0, found.start()) + 1, found[0], replacements[found.lastindex - 1]


def files() -> Iterator[str]:
    """Yield the files that git tracks or would add. Outside a git checkout there are none."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listed = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout
    return (name for name in listed.split("\0") if (ROOT / name).is_file() and not SKIPPED.match(name))


def main() -> None:
    """Print each finding."""
    for name in files():
        try:
            text = (ROOT / name).read_text(encoding="utf-8")
        except UnicodeDecodeError:
            continue
        for line, word, replacement in findings(text):
            print(f'{name}:{line}: replace "{word}" with: {replacement}')


if __name__ == "__main__":
    main()
