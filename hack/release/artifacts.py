"""The chart, the Python package, the kubectl plugin, and the files that are attached to a release."""

from __future__ import annotations

import hashlib
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import programs

import versions
from project import (
    ASSETS,
    CHART,
    OUTPUT,
    ROOT,
    UV,
    ReleaseError,
    cosign,
    if_plain_http,
    read,
    registry,
    repository,
    run,
    signer,
    target,
    upstream,
    version,
)

PACKAGE = OUTPUT / "package"
SUMS = "SHA256SUMS"


def package_chart(images: str, folder: Path) -> Path:
    """Return the chart's archive. It names the images in the registry ``images``, and the publishing repository."""
    with tempfile.TemporaryDirectory() as scratch:
        copy = Path(shutil.copytree(CHART, Path(scratch) / CHART.name))
        for file in filter(Path.is_file, copy.rglob("*")):
            file.write_bytes(file.read_bytes().replace(upstream().encode(), repository().encode()))
        values = copy / "values.yaml"
        values.write_text(re.sub(r"(?m)^  registry: .*", f"  registry: {images}", values.read_text(), count=1))
        read(programs.find("helm"), "package", copy, "--destination", folder)
    return folder / f"pgherd-{version()}.tgz"


def push_chart() -> None:
    """Push the chart to the registry of the images, and sign it."""
    place = f"{registry()}/pgherd/charts"
    signer()
    command = (programs.find("helm"), "push", package_chart(registry(), ASSETS), f"oci://{place}")
    try:
        # Helm 3 reports the digest on standard error.
        said = read(*command, *if_plain_http("--plain-http"), stderr=subprocess.STDOUT)
    except subprocess.CalledProcessError as error:
        raise ReleaseError(f"helm push to {place} failed: {error.stdout.strip()}") from None
    (digest,) = re.findall(r"Digest: (\S+)", said)
    cosign("sign", f"{place}/pgherd@{digest}")
    print(f"release: {place}/pgherd:{version()}@{digest}")


def build_package() -> None:
    """Build the Python package: the source archive, and the wheel from it."""
    shutil.rmtree(PACKAGE, ignore_errors=True)
    run(UV, "build", "--quiet", "--out-dir", PACKAGE)


def push_package() -> None:
    """Upload the Python package to the index in RELEASE_INDEX."""
    index = target("RELEASE_INDEX", "http://127.0.0.1:8081/")
    if not (files := sorted(PACKAGE.glob(f"pgherd-{version()}[-.]*"))):
        raise ReleaseError(f"{PACKAGE} has no package of version {version()}. Run build-package.")
    run(UV, "publish", "--publish-url", index, *files)


def build_plugin() -> None:
    """Build the kubectl plugin for this machine's platform."""
    run(sys.executable, "hack/krew")
    ASSETS.mkdir(parents=True, exist_ok=True)
    for archive in (ROOT / "build/krew").glob(f"pgherd-{version()}-*.tar.gz"):
        shutil.copy(archive, ASSETS)


def collect() -> None:
    """Write the release notes, and attach the krew manifest, the wheel, bills of materials and signed checksums."""
    (OUTPUT / "notes.md").write_text(versions.notes((ROOT / "CHANGELOG.md").read_text(), version()))
    run(sys.executable, "hack/krew", "--only-manifest", "--repository", repository(), "--into", ASSETS)
    wheels = PACKAGE.glob(f"pgherd-{version()}-*.whl")
    for file in (*wheels, *OUTPUT.glob("images/*.cdx.json"), ROOT / "manifests/database-pods.yaml"):
        shutil.copy(file, ASSETS)
    archives = (*ASSETS.glob("*gz"), *ASSETS.glob("*.whl"))
    if stale := [one.name for one in archives if not re.search(rf"-{re.escape(version())}[-.]", one.name)]:
        raise ReleaseError(f"{ASSETS} has files of another version: {', '.join(sorted(stale))}. Delete them.")
    files = sorted(file for file in ASSETS.iterdir() if not file.name.startswith(SUMS))
    (ASSETS / SUMS).write_text(
        "".join(f"{hashlib.sha256(one.read_bytes()).hexdigest()}  {one.name}\n" for one in files)
    )
    cosign("sign-blob", "--bundle", ASSETS / f"{SUMS}.bundle", ASSETS / SUMS)
