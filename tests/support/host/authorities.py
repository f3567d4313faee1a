"""Lets Python read a public certificate authority when it needs one, instead of all of them for each TLS context.

Debian has the authorities twice: in one bundle, and in a folder that OpenSSL searches on demand. Parsing the bundle
takes 0.1 s. Importing aiohttp does that twice, and each connection to an API server once more.
"""

from __future__ import annotations

import os
import ssl
from pathlib import Path

_PATHS = ssl.get_default_verify_paths()


def _folder_has_the_bundle() -> bool:
    """False on other systems, and if the user has chosen another bundle."""
    if not _PATHS.cafile or not _PATHS.capath:
        return False
    folder = Path(_PATHS.capath).resolve()
    return Path(_PATHS.cafile).resolve() == folder / "ca-certificates.crt" and any(folder.glob("*.0"))


WITHOUT_BUNDLE = {"SSL_CERT_FILE": os.devnull} if _folder_has_the_bundle() else {}
"""Variables for a process of pgherd. Not for all processes, because some installers read only the bundle."""


def skip_bundle() -> None:
    """Use only the folder in this process."""
    if WITHOUT_BUNDLE:
        ssl.SSLContext.set_default_verify_paths = lambda context: context.load_verify_locations(capath=_PATHS.capath)
