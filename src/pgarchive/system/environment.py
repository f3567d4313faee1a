"""Directories with one file per variable, as the program ``envdir`` reads them (spec instance 1.11)."""

from __future__ import annotations

import os
from pathlib import Path

from pgarchive.errors import ConfigurationError


def read(directory: Path) -> dict[str, str]:
    """Read each file's first line as a variable, skipping empty ones. Raises ConfigurationError."""
    try:
        files = [file for file in directory.iterdir() if file.is_file() and "=" not in file.name]
        lines = {file.name: file.read_text().partition("\n")[0].rstrip() for file in files}
    except OSError as error:
        if not directory.exists():
            raise ConfigurationError(str(directory), "does not exist", "there is no archive") from None
        raise ConfigurationError(
            str(directory), f"cannot be read: {error.strerror}", "it holds one file per variable"
        ) from None
    return {name: line for name, line in lines.items() if line}


def enter(directory: Path) -> dict[str, str]:
    """Read the variables and export them to ``os.environ``.

    Libraries read some of them from there, such as the proxy address. Raises ConfigurationError.
    """
    variables = read(directory)
    os.environ.update(variables)
    return variables
