"""Static files: scripts, styles and fonts.

Their URL contains a digest of their content, so browsers can cache them until another version of pgherd changes them.
"""

from __future__ import annotations

import hashlib
from pathlib import Path

from starlette.responses import Response
from starlette.staticfiles import StaticFiles
from starlette.types import Scope

STATIC = Path(__file__).parent / "static"


def _digest(directory: Path) -> str:
    """Hash the names and contents of all files in a directory."""
    digest = hashlib.sha256()
    for path in sorted(path for path in directory.rglob("*") if path.is_file()):
        content = path.read_bytes()
        digest.update(f"{path.relative_to(directory)} {len(content)}\n".encode() + content)
    return digest.hexdigest()[:12]


ADDRESS = f"/static/{_digest(STATIC)}"


class Assets(StaticFiles):
    """Files below :data:`ADDRESS`, cached by browsers for a year without revalidation."""

    async def get_response(self, path: str, scope: Scope) -> Response:
        """A file; HTTPException where there is none."""
        response = await super().get_response(path, scope)
        response.headers["Cache-Control"] = "public, max-age=31536000, immutable"
        return response
