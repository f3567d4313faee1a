#!/usr/bin/env python3
"""Fetch third-party browser assets exactly as published.

    python3 hack/generators/vendor_assets.py                the versions in list.json
    python3 hack/generators/vendor_assets.py NAME=VERSION   another version; updates the checksums in list.json

This script needs npm. pgherd itself does not.
"""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

FOLDER = Path(__file__).resolve().parents[2] / "src/pgherd/ui/static/vendor"
LIST = FOLDER / "list.json"


def main(arguments: list[str]) -> None:
    packages = json.loads(LIST.read_text())
    chosen = dict(argument.rsplit("=", 1) for argument in arguments)
    for package in packages:
        package["version"] = chosen.get(package["name"], package["version"])
        with tempfile.TemporaryDirectory() as folder:
            desired = f"{package['name']}@{package['version']}"
            subprocess.run(["npm", "pack", "--silent", desired], cwd=folder, check=True, stdout=subprocess.DEVNULL)
            with tarfile.open(next(Path(folder).glob("*.tgz"))) as archive:
                for path, known in package["files"].items():
                    content = archive.extractfile(f"package/{path}").read()
                    checksum = hashlib.sha256(content).hexdigest()
                    if known != checksum and package["name"] not in chosen:
                        sys.exit(f"{desired}: {path} is not the file of list.json")
                    package["files"][path] = checksum
                    (FOLDER / Path(path).name).write_bytes(content)
    LIST.write_text(json.dumps(packages, indent=2) + "\n")


if __name__ == "__main__":
    main(sys.argv[1:])
