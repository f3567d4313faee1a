"""The annotations through which this member reports to the operator.

Invariant: the last value of each one reaches the pod. It is stored until the API server has taken it, and meanwhile the
supervisor runs ``publish-findings``. Otherwise, one lost request could hide the end of a job from its operation.
"""

from __future__ import annotations

import contextlib
import json
import logging
from collections.abc import Mapping
from pathlib import Path
from urllib.parse import quote, unquote

from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.system import lock, supervision, whole_files

logger = logging.getLogger(__name__)

SUFFIX = ".pending"


def publish(api: Api, name: str, value: Mapping[str, object] | None) -> bool:
    """Set an annotation, or remove it if ``value`` is empty. Return False if it has not arrived yet."""
    text = json.dumps(value) if value else ""
    if not supervision.patroni_file().exists():
        return _send(api, name, text)  # the pod is starting, and has no supervisor yet
    file = _marker().with_name(quote(name, safe="") + SUFFIX)
    with contextlib.ExitStack() as stack:
        # A full disk must not stop the report.
        with contextlib.suppress(OSError):
            stack.enter_context(_in_order())
            file.unlink(missing_ok=True)
            _marker().touch()
            whole_files.write(file, text)
        if has_arrived := _send(api, name, text):
            with contextlib.suppress(OSError):
                _forget(file)
        return has_arrived


def publish_stored(api: Api | None) -> bool:
    """Repeat the annotations that have not arrived. Return True once the pod has all."""
    with _in_order():
        for file in _pending():
            if api is not None and not _send(api, unquote(file.stem), file.read_text()):
                return False
            file.unlink()
        _marker().unlink(missing_ok=True)
    return True


def _send(api: Api, name: str, text: str) -> bool:
    try:
        api.patch(f"pods/{api.member}", annotations={name: text or None})
    except ApiError as error:
        logger.warning("cannot annotate the pod with %s: %s", name, error)
        return False
    return True


def _forget(file: Path) -> None:
    file.unlink(missing_ok=True)
    if not _pending():
        _marker().unlink(missing_ok=True)


def _in_order() -> contextlib.AbstractContextManager[None]:
    """Keep a stored value from replacing a newer one that another process publishes."""
    return lock.locked(_marker().with_name("publishing"))


def _pending() -> list[Path]:
    return sorted(_marker().parent.glob(f"*{SUFFIX}"))


def _marker() -> Path:
    return supervision.unpublished_annotations(supervision.patroni_file())
