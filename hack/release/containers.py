"""Builds, tests and publishes the images.

Each architecture is built into archives, possibly on its own machine. One machine then pushes them all, so nothing is
published unless every build passed its tests. Signatures and attestations refer to digests, never to tags.
"""

from __future__ import annotations

import json
import os
import platform
import secrets
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

import yaml

from pgherd.api.types import POSTGRES_VERSIONS, PREVIEW_VERSIONS
from project import (
    CHART,
    OUTPUT,
    ROOT,
    ReleaseError,
    cosign,
    if_plain_http,
    read,
    registry,
    repository,
    run,
    signer,
    version,
)

ARCHIVES = OUTPUT / "images"
GIT = ("git", "-c", f"safe.directory={ROOT}")
NATIVE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())


def settings() -> dict[str, str]:
    """Return the variables for images/build.sh. The environment overrides those of a real release."""
    # A version past its end of life stays: its clusters get this image too, and need it for their upgrade.
    majors = [one for one in POSTGRES_VERSIONS if one not in PREVIEW_VERSIONS]
    release = {
        "POSTGRESQL_SOURCE": "pgdg",
        "MAJORS": " ".join(majors),
        "PREVIEWS": " ".join(PREVIEW_VERSIONS),
        "ARCHITECTURE": NATIVE,
    }
    return {name: os.environ.get(name, value) for name, value in release.items()}


@dataclass(frozen=True)
class Image:
    """``suffix`` follows the version in the published tag."""

    name: str
    suffix: str = ""

    def __str__(self) -> str:
        return self.name + self.suffix

    @property
    def variant(self) -> str:
        """The suffix that images/build.sh gives it, without the architecture."""
        source = settings()["POSTGRESQL_SOURCE"]
        return (f"-{source}" if self.name == "postgres" and source in ("pgdg", "debian") else "") + self.suffix

    @property
    def built(self) -> str:
        architecture = settings()["ARCHITECTURE"]
        return self.variant + ("" if architecture == NATIVE else f"-{architecture}")

    @property
    def local(self) -> str:
        """Its name in buildah's storage."""
        default = yaml.safe_load((CHART / "values.yaml").read_text())["image"]["registry"]
        return f"{default}/pgherd/{self.name}:{version()}{self.built}"

    def file(self, architecture: str, extension: str) -> Path:
        return ARCHIVES / f"{self}-{architecture}.{extension}"


def selected(names: tuple[str, ...] = ()) -> list[Image]:
    """Return the named images, or all."""
    images = [Image("operator"), Image("pooler"), Image("postgres")]
    images += [Image("postgres", "-preview")] if settings()["PREVIEWS"] else []
    if unknown := set(names) - {*map(str, images)}:
        raise ReleaseError(f"There is no image {', '.join(sorted(unknown))}. Use {', '.join(map(str, images))}.")
    return [image for image in images if not names or str(image) in names]


def build(*names: str) -> None:
    """Build the images of one architecture, each with its bill of materials and provenance."""
    ARCHIVES.mkdir(parents=True, exist_ok=True)
    for image in selected(names):
        variables = settings() | ({} if image.suffix else {"PREVIEWS": ""})
        architecture = variables["ARCHITECTURE"]
        run(ROOT / "images/build.sh", image.name, IMAGE_BUILDER="buildah", **variables)
        for previous in ARCHIVES.glob(image.file(architecture, "*").name):
            previous.unlink()
        shutil.move(ROOT / f"build/images/{image.name}{image.built}.tar", image.file(architecture, "tar"))
        container = read("buildah", "from", "--pull-never", image.local)
        try:
            root = Path(read("buildah", "mount", container))
            shutil.copyfile(root / "usr/share/pgherd/sbom.cdx.json", image.file(architecture, "cdx.json"))
        finally:
            read("buildah", "rm", container)
        image.file(architecture, "provenance.json").write_text(json.dumps(provenance(image, variables), indent=1))


def provenance(image: Image, variables: dict[str, str]) -> dict[str, object]:
    """Return a SLSA 1 predicate: the commit, the parameters and the workflow run of a build."""
    source = {"uri": f"git+{repository()}", "digest": {"gitCommit": read(*GIT, "rev-parse", "HEAD")}}
    workflow, server = os.environ.get("GITHUB_WORKFLOW_REF"), os.environ.get("GITHUB_SERVER_URL")
    details: dict[str, object] = {"builder": {"id": f"{server}/{workflow}" if workflow else "urn:pgherd:local-build"}}
    if workflow:
        runs = f"{server}/{os.environ['GITHUB_REPOSITORY']}/actions/runs"
        details["metadata"] = {"invocationId": f"{runs}/{os.environ['GITHUB_RUN_ID']}"}
    return {
        "buildDefinition": {
            "buildType": f"{repository()}/blob/v{version()}/images/build.sh",
            "externalParameters": {"image": image.name, **variables},
            "internalParameters": {"uncommittedChanges": bool(read(*GIT, "status", "--porcelain"))},
            "resolvedDependencies": [source],
        },
        "runDetails": details,
    }


def test(*arguments: str) -> None:
    """Start the built images with runc and test them. Arguments go to pytest.

    A missing image or major version is a failure, and so is a minor version other than the latest known one.
    """
    images = {image.name + image.variant: image.local for image in selected()}
    variables = {f"PGHERD_TEST_IMAGE_{name.upper().replace('-', '_')}": local for name, local in images.items()}
    variables |= {f"PGHERD_TEST_{name}": settings()[name] for name in ("MAJORS", "PREVIEWS")}
    command = [sys.executable, "-m", "pytest", "tests/system/images", *arguments]
    run(*command, PGHERD_TEST_IMAGES=" ".join(images), **variables)


def test_clusters() -> None:
    """Restore, import and upgrade with each server of the built archives, on a Kubernetes of this machine."""
    for image in selected(("operator", "pooler", "postgres")):
        _require_build(image, NATIVE)
        # The drill loads the archives from where `make images` puts them.
        link = ROOT / f"build/images/{image}.tar"
        link.parent.mkdir(exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(image.file(NATIVE, "tar"))
    majors = sorted(settings()["MAJORS"].split(), key=int)
    run(sys.executable, "-m", "tests.system.server_drill", *majors, PGHERD_POSTGRES_IMAGE=Image("postgres").local)


def push(*names: str) -> None:
    """Push the images of all architectures under one tag each, signed, with bill of materials and provenance."""
    architectures = os.environ.get("RELEASE_ARCHITECTURES", "amd64 arm64").split()
    images = selected(names)
    for image in images:
        for architecture in architectures:
            _require_build(image, architecture)
    signer()
    for image in images:
        place = f"{registry()}/pgherd/{image.name}"
        tagged = f"{place}:{version()}{image.suffix}"
        parts = [f"{place}@{_push_one(image, one, f'{tagged}-{one}')}" for one in architectures]
        for architecture, part in zip(architectures, parts, strict=True):
            for kind, extension in (("cyclonedx", "cdx.json"), ("slsaprovenance1", "provenance.json")):
                cosign("attest", "--replace", "--type", kind, "--predicate", image.file(architecture, extension), part)
        digest = _push_index(tagged, parts)
        cosign("sign", "--recursive", f"{place}@{digest}")
        print(f"release: {tagged}@{digest}")


def _require_build(image: Image, architecture: str) -> None:
    """Raise ReleaseError unless the build is complete and of this commit. File names contain no version."""
    fix = f"Run: ARCHITECTURE={architecture} hack/release build-images {image}"
    files = [image.file(architecture, extension) for extension in ("tar", "cdx.json", "provenance.json")]
    if missing := [file.name for file in files if not file.exists()]:
        raise ReleaseError(f"{ARCHIVES} has no {', '.join(missing)}. {fix}")
    (source,) = json.loads(files[-1].read_text())["buildDefinition"]["resolvedDependencies"]
    if (built := source["digest"]["gitCommit"]) != read(*GIT, "rev-parse", "HEAD"):
        raise ReleaseError(f"{files[0]} was built from another commit, {built[:8]}. {fix}")


def _push_one(image: Image, architecture: str, name: str) -> str:
    digest, archive = image.file(architecture, "digest"), image.file(architecture, "tar")
    options = ("--quiet", "--format=oci", f"--digestfile={digest}", *if_plain_http("--dest-tls-verify=false"))
    run("skopeo", "copy", *options, f"docker-archive:{archive}", f"docker://{name}")
    return digest.read_text()


def _push_index(name: str, parts: list[str]) -> str:
    index, digest = f"localhost/pgherd-index-{secrets.token_hex(4)}", ARCHIVES / "index.digest"
    plain = if_plain_http("--tls-verify=false")
    read("buildah", "manifest", "create", index)
    try:
        for part in parts:
            read("buildah", "manifest", "add", *plain, index, f"docker://{part}")
        options = ("--quiet", "--all", "--format=oci", f"--digestfile={digest}", *plain)
        run("buildah", "manifest", "push", *options, index, f"docker://{name}")
    finally:
        read("buildah", "manifest", "rm", index)
    return digest.read_text()
