"""Locked requirements of the images, with hashes, from uv.lock: `python3 images/requirements.py` writes them.

They are committed, so that a Containerfile needs nothing but its checkout; a test keeps them equal to the lock.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
DESIRED: Mapping[str, Mapping[str, tuple[str, ...]]] = {
    "operator": {"pgherd": ("aws", "shared-console")},
    "sbom": {"cyclonedx-python-lib": ()},
    "postgres": {
        "patroni": ("consul", "etcd3", "psycopg3"),
        "psycopg": ("binary",),
        "pyyaml": (),
        "cronsim": (),
        "msgspec": (),
        # The project's extra "archive".
        "backports-zstd": (),
        "brotli": (),
        "google-crc32c": (),
        "lz4": (),
        "lzallright": (),
        "numpy": (),
        "obstore": (),
        "pynacl": (),
    },
}
"""Directory → packages with their extras, for each image and for the SBOM tool."""
NOT_HERE = ("sys_platform == 'win32'", "os_name == 'nt'", "platform_python_implementation == 'PyPy'")
BROWSER = "sys_platform == 'emscripten'"
OLD_PYTHON = ("python_full_version < '3.11", "python_full_version < '3.12", "python_full_version < '3.13")


def closure(lock: Mapping[str, Any], desired: Mapping[str, tuple[str, ...]]) -> dict[str, Mapping[str, Any]]:
    """Return name → locked package for all dependencies on Linux with Python 3.13, except the project itself."""
    packages = {package["name"]: package for package in lock["package"]}
    found: dict[str, Mapping[str, Any]] = {}
    seen: set[tuple[str, str]] = set()
    todo = [(name, extra) for name, extras in desired.items() for extra in ("", *extras)]
    while todo:
        name, extra = todo.pop()
        if (name, extra) in seen:
            continue
        seen.add((name, extra))
        package = packages[name]
        found[name] = package
        listed = package.get("optional-dependencies", {}).get(extra, []) if extra else package.get("dependencies", [])
        for dependency in listed:
            marker = dependency.get("marker", "")
            if not marker.startswith((*NOT_HERE, *OLD_PYTHON)) and not marker.endswith(BROWSER):
                todo += [(dependency["name"], more) for more in ("", *dependency.get("extra", ()))]
    return {name: package for name, package in sorted(found.items()) if "registry" in package["source"]}


def lines(lock: Mapping[str, Any], image: str) -> Iterator[str]:
    """Yield the lines of a requirements file for `pip install --require-hashes`."""
    yield "# Written by images/requirements.py from uv.lock."
    for name, package in closure(lock, DESIRED[image]).items():
        hashes = sorted(file["hash"] for file in [package.get("sdist"), *package.get("wheels", ())] if file)
        yield f"{name}=={package['version']} \\"
        yield " \\\n".join(f"    --hash={one}" for one in hashes)


def text(image: str) -> str:
    lock = tomllib.loads((HERE.parent / "uv.lock").read_text())
    return "\n".join(lines(lock, image)) + "\n"


if __name__ == "__main__":
    for image in DESIRED:
        (HERE / image / "requirements.txt").write_text(text(image))
