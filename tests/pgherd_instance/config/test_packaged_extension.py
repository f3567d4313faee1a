"""The recipe for VectorChord, with Debian's pg_cron: one unpacked package whose library must be preloaded."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path

import pytest
import yaml

from localkube.node import previews
from pgherd_instance.config.extension_images import IMAGES, VARIABLE
from pgjobs.image_needs import Needs
from tests.docs.blocks import blocks
from tests.pgherd_instance.image_checks import image, run_check
from tests.support.servers.postgresql_server import DEBIAN_RELEASES, current

pytestmark = pytest.mark.long


def test_an_unpacked_package_is_preloaded_and_created(tmp_path: Path) -> None:
    recipe = next(block for block in blocks() if block.language == "yaml" and "vchord" in block.text)
    declared = yaml.safe_load(recipe.text.replace("vchord", "pg_cron"))["spec"]["extensions"]
    with image(current(17), 17) as root:
        packages = previews.download(tmp_path, "postgresql-17-cron", DEBIAN_RELEASES[17])
        package = next(file for file in packages if file.name.startswith("postgresql-17-cron_"))
        files = root / IMAGES.lstrip("/") / "pg_cron"
        files.mkdir(parents=True)
        (root / "opt/postgresql").mkdir()
        os.chown(root / "opt/postgresql", root.stat().st_uid, -1)
        subprocess.run(["dpkg-deb", "-x", package, files], check=True)
        assert run_check(root, 17, Needs(), store={VARIABLE: json.dumps(declared)}) == (0, "")

        status, message = run_check(
            root, 17, Needs(), store={VARIABLE: json.dumps([{**declared[0], "preload": ["x"]}])}
        )
        assert (status, "has no library x to preload" in message) == (1, True)
