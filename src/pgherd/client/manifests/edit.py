"""An edit of a manifest by a command or the console, which a tool that applies files may take back.

Invariant: the user reads about such a tool before the question, with the change for its file. A command that waits for
the edit's effect ends as soon as the edit is gone, and names that cause.
"""

from __future__ import annotations

import textwrap
from collections.abc import Callable
from dataclasses import dataclass

from pgherd.client.manifests.apply import MANAGER, change
from pgherd.client.manifests.field_owners import Owners, dotted, patched
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.objects import Object
from pgherd.client.session import Session
from pgherd.client.views.overview import find
from pgherd.errors import PgherdError
from pgherd.facts.objects.merge_patch import merged
from pgherd.kube.resources import POSTGRESQLS


@dataclass(frozen=True)
class ManifestEdit:
    """A merge ``patch`` of the resource that the command has ``seen``.

    ``operation`` is an object without which the same change of a file would have another effect.
    """

    session: Session
    seen: Object
    patch: Object
    operation: Object | None = None

    @property
    def name(self) -> str:
        return str(self.seen["metadata"]["name"])

    @property
    def warning(self) -> str:
        """Names the tools that apply one of the fields, and the change for their file; empty if there are none."""
        if not self._changes(self.seen) or not (programs := self._programs(self.seen)):
            return ""
        problem = f"{programs} will undo this change or report a conflict; make it there too"
        return f"{problem}, in the file of {self.name}:\n{self._for_file()}"

    def announce(self, warn: Callable[[str], None]) -> None:
        if warning := self.warning:
            warn(warning)

    async def send_once(self) -> Object:
        """Patch the version that was seen, and return the result. Raises Conflict if there is a later one."""
        ref = POSTGRESQLS.whole().at(self.session.namespace, self.name)
        version = self.seen["metadata"]["resourceVersion"]
        return await self.session.kube.patch(ref, self.patch, version=version, manager=self.session.manager)

    async def send(self, *, as_seen: bool = False) -> None:
        """Patch the manifest. With ``as_seen``, raises PgherdError if it has changed since it was seen."""
        ref = POSTGRESQLS.at(self.session.namespace, self.name)
        if as_seen:
            await change(self.session.kube, ref, self.patch, self.seen, self.session.manager)
        else:
            await self.session.kube.patch(ref, self.patch, manager=self.session.manager)

    async def require(self) -> None:
        """Raise PgherdError if the edit was taken back. Call it after :meth:`send`, while waiting for the effect."""
        self.require_in(await find(self.session, self.name))

    def require_in(self, present: Object) -> None:
        """Like :meth:`require`, for a resource that was just read."""
        if self._changes(present):
            fields = ", ".join(sorted(map(dotted, patched(self._of_spec))))
            author = self._programs(present) or self._programs(self.seen) or "someone"
            problem = f"{author} has taken back the change of {fields} in postgresql {self.name}"
            raise PgherdError(f"{problem}. To fix: make the change in its file:\n{self._for_file()}")

    @property
    def _of_spec(self) -> Object:
        """Files do not have the annotations that commands set."""
        return {"spec": self.patch.get("spec") or {}}

    def _changes(self, resource: Object) -> bool:
        spec = {"spec": resource["spec"]}
        return bool(merged(spec, self._of_spec) != spec)

    def _programs(self, resource: Object) -> str:
        return Owners.of(resource, MANAGER).synchronizers(patched(self.patch))

    def _for_file(self) -> str:
        lines = textwrap.indent(dump(self._of_spec), "  ").splitlines()
        lines = [f"{line} # remove this field" if line.endswith(": null") else line for line in lines]
        if self.operation:
            lines.append("Before that, let the tool apply this operation:")
            lines += textwrap.indent(dump(self.operation), "  ").splitlines()
        return "\n".join(lines)
