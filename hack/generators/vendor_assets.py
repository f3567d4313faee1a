#!/usr/bin/env python3
"""Fetch third-party browser assets exactly as published.

    python3 hack/generators/vendor_assets.py                the versions in list.json
    python3 hack/generators/vendor_assets.py NAME=VERSION   another version; updates the checksums in list.json

CodeMirror is published only as modules that import each other. An entry with ``exports`` is therefore bundled into one
file, from the versions in ``with``, which include esbuild. This script needs npm. pgherd itself does not.
"""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

FOLDER = Path(__file__).resolve().parents[2] / "src/pgherd/ui/static/vendor"
LIST = FOLDER / "list.json"


def main(arguments: list[str]) -> None:
    packages = json.loads(LIST.read_text())
    chosen = dict(argument.rsplit("=", 1) for argument in arguments)
    for package in packages:
        package["version"] = chosen.get(package["name"], package["version"])
        others = package.get("with", {})
        others |= {name: chosen[name] for name in others if name in chosen}
        is_new = not chosen.keys().isdisjoint({package["name"], *others})
        with tempfile.TemporaryDirectory() as folder:
            for path, content in (bundled if "exports" in package else published)(package, Path(folder)):
                checksum = hashlib.sha256(content).hexdigest()
                if package["files"][path] != checksum and not is_new:
                    sys.exit(f"{package['name']}@{package['version']}: {path} is not the file of list.json")
                package["files"][path] = checksum
                (FOLDER / Path(path).name).write_bytes(content)
    LIST.write_text(json.dumps(packages, indent=2) + "\n")


def published(package: dict[str, Any], folder: Path) -> Iterator[tuple[str, bytes]]:
    """Yield the package's listed files."""
    desired = f"{package['name']}@{package['version']}"
    subprocess.run(["npm", "pack", "--silent", desired], cwd=folder, check=True, stdout=subprocess.DEVNULL)
    with tarfile.open(next(folder.glob("*.tgz"))) as archive:
        for path in package["files"]:
            yield path, archive.extractfile(f"package/{path}").read()


def bundled(package: dict[str, Any], folder: Path) -> Iterator[tuple[str, bytes]]:
    """Yield one module with the exports. It begins with the licences of its parts."""
    versions = {package["name"]: package["version"], **package["with"]}
    (folder / "package.json").write_text(json.dumps({"dependencies": versions}))
    subprocess.run(["npm", "install", "--silent", "--ignore-scripts"], cwd=folder, check=True)
    entry = "".join(f'export {{{", ".join(names)}}} from "{name}";' for name, names in package["exports"].items())
    command = ["node_modules/.bin/esbuild", "--bundle", "--minify", "--format=esm"]
    code = subprocess.run(command, cwd=folder, input=entry.encode(), stdout=subprocess.PIPE, check=True).stdout
    files = [
        path for name in versions if name != "esbuild" for path in (folder / "node_modules" / name).glob("LICENSE*")
    ]
    licences = "\n".join(dict.fromkeys(path.read_text() for path in files))
    (name,) = package["files"]
    yield name, f"/*!\n{licences}*/\n".encode() + code


if __name__ == "__main__":
    main(sys.argv[1:])
