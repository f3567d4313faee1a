"""Chooses the release whose defaults apply to a values file.

Invariant: a note always names the release and its source, and says so if any part of it is assumed.
"""

from __future__ import annotations

from collections.abc import Mapping

from pgherd.errors import PgherdError
from pgherd.zalando.chart.installation import Installation
from pgherd.zalando.chart.releases import ASSUMED, RELEASES, Release, dotted, nearest_release, version_of

OPTION = "--zalando-version"
READ_INSTALLATION = "--configuration NAMESPACE/NAME"


def choose_release(
    option: str, installation: Installation | None, in_file: Mapping[str, str]
) -> tuple[Release, list[str]]:
    """Return the release and notes. ``in_file`` maps fields of the input to the versions that they name.

    The option wins over the installation, and that over the file. Raises PgherdError if the option is no version.
    """
    if option and (len(version_of(option)) < 2 or version_of(option) < (1,)):
        raise PgherdError(f'{OPTION}: "{option}" is no version. To fix: write one of {", ".join(map(str, RELEASES))}')
    installed = {installation.source: installation.version} if installation else {}
    named = {OPTION: option, **installed, **in_file}
    # A private build can have a tag such as 0.0.1, which says nothing about the chart.
    read = {source: version_of(text) for source, text in named.items()}
    versions = {source: version for source, version in read.items() if version >= (1,)}
    if not versions:
        return ASSUMED, [_assumption(installation)]
    # A range leaves the choice to a source that is more exact.
    source = OPTION if option else max(versions, key=lambda name: len(versions[name]))
    version = versions[source]
    release = nearest_release(version)
    is_exact = version == release.version
    notes = [
        f"used the defaults of the Zalando chart {release}, as {source} says"
        if is_exact
        else f"{source} names {dotted(version)}; assumed the defaults of the Zalando chart {release}"
    ]
    notes += [
        f"{other} names another release, {dotted(differing)}"
        for other, differing in versions.items()
        if version[: len(differing)] != differing and differing[: len(version)] != version
    ]
    if installation is None and not (is_exact and release.has_known_images):
        notes.append(f"the default images are assumed. To keep the installed ones, pass {READ_INSTALLATION}")
    return release, notes


def _assumption(installation: Installation | None) -> str:
    fix = f"{OPTION} VERSION" if installation else f"{READ_INSTALLATION} or {OPTION} VERSION"
    affected = "options that the installation omits" if installation else "images and versions"
    return (
        f"nothing names the release of the Zalando chart, so {ASSUMED} is assumed. With 1.x, the result has the wrong"
        f" {affected}, and can have the wrong kubernetes_use_configmaps. To fix: pass {fix}"
    )
