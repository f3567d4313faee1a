"""``kubectl pgherd`` installed by the real krew from the output of ``make krew``."""

from __future__ import annotations

import asyncio
import functools
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import aiohttp
import pytest

from tests.pgherd.api.scripts import program
from tests.pgherd.cli.servers import ROOT, Server, run
from tests.support.host.addresses import free_port
from tests.support.host.fetched import from_go
from tests.support.kube.api_client import PATIENCE

pytestmark = [pytest.mark.long, pytest.mark.timeout(3600)]

KREW = "sigs.k8s.io/krew/cmd/{}@v0.4.3"


@dataclass(frozen=True)
class Release:
    """The output of ``hack/krew``, served at the addresses in its manifest.

    ``programs`` lists the folders with ``kubectl``, ``kubectl krew`` and krew's manifest validator.
    """

    folder: Path
    programs: str

    @property
    def manifest(self) -> Path:
        return self.folder / "pgherd.yaml"


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Release]:
    krew, judge, kubectl = (
        from_go(KREW.format("krew")),
        from_go(KREW.format("validate-krew-manifest")),
        program("kubectl"),
    )
    folder, programs = tmp_path_factory.mktemp("release"), tmp_path_factory.mktemp("programs")
    (programs / "kubectl-krew").symlink_to(krew / "krew")
    serve = functools.partial(SimpleHTTPRequestHandler, directory=str(folder))
    with ThreadingHTTPServer(("127.0.0.1", 0), serve) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"http://127.0.0.1:{server.server_port}"
        subprocess.run([sys.executable, ROOT / "hack/krew", "--into", folder, "--release", address], check=True)
        yield Release(folder, os.pathsep.join(map(str, (programs, judge, kubectl.parent, os.environ["PATH"]))))
        server.shutdown()


async def test_krew_accepts_the_manifest_and_its_archive(release: Release) -> None:
    """The check of krew's index downloads the archive, installs it and requires a license."""
    environment = {**os.environ, "PATH": release.programs}
    done = await run("validate-krew-manifest", "-manifest", str(release.manifest), environment=environment)
    assert done.code == 0, done.err
    assert "all 1 spec.platforms installed fine" in done.err


async def test_installed_plugin_has_commands_and_console(release: Release, server: Server, tmp_path: Path) -> None:
    """Installed as docs/changes.md says."""
    root = tmp_path / "krew"
    environment = {**os.environ, "KREW_ROOT": str(root), "PATH": f"{root / 'bin'}{os.pathsep}{release.programs}"}
    environment |= {"PGHERD_HOME": str(server.home), "KUBECONFIG": str(server.kubeconfig)}
    (archive,) = release.folder.glob("*.tar.gz")
    install = ["kubectl", "krew", "install", "--manifest", str(release.manifest), "--archive", str(archive)]
    done = await run(*install, environment=environment)
    assert done.code == 0, done.err

    first = str(ROOT / "examples/first.yaml")
    done = await run("kubectl", "pgherd", "apply", "--yes", "-f", first, environment=environment)
    assert done.code == 0, done.out + done.err
    done = await run("kubectl", "pgherd", "get", environment=environment)
    assert "acid-minimal-cluster" in done.out, done.out + done.err

    for words in (["crd"], ["schema", "postgresql"], ["doctor", "--no-machine"]):
        done = await run("kubectl", "pgherd", *words, environment=environment)
        assert done.out == (await server.pgherd(*words)).out != "", done.err

    port = str(free_port("127.0.0.1"))
    console = await asyncio.create_subprocess_exec(
        *("kubectl", "pgherd", "console", "--no-browser", "--port", port),
        stdout=asyncio.subprocess.PIPE,
        env=environment,
    )
    try:
        assert console.stdout is not None
        line = await asyncio.wait_for(console.stdout.readline(), PATIENCE)
        link = line.decode().partition("pgherd console: ")[2].strip()
        assert link, line
        jar = aiohttp.CookieJar(unsafe=True)  # the link's cookie is for an address without a name
        async with aiohttp.ClientSession(cookie_jar=jar) as visitor, visitor.get(link) as page:
            assert page.status == 200
            assert "acid-minimal-cluster" in await page.text()
    finally:
        console.terminate()
        await console.wait()
