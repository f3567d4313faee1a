"""Names the fields in which the desired pod template differs from the stored one, to explain a rolling update.

The names come from the templates themselves, so a new field needs no entry here. The API server adds defaults to what
it stores. A field that only the stored template has counts as removed, unless it has such a default. Values are not
named: environment variables may hold credentials.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pgherd.plan.comparison.zalando_template import amounts, without_dcs

Fields = Mapping[str, Any]

IGNORED_VARIABLES = frozenset({"PGVERSION", "STANDBY_HOST", "STANDBY_PORT", "STANDBY_PRIMARY_SLOT_NAME"})
"""They reach a running cluster in another way (:mod:`pgherd.plan.comparison.template`)."""
_CONFIGURATION = "SPILO_CONFIGURATION"
_CONTAINERS = ("containers", "initContainers")
_DEFAULTS: Fields = {
    "apiVersion": "v1",
    "defaultMode": 420,
    "divisor": "0",
    "dnsPolicy": "ClusterFirst",
    "enableServiceLinks": True,
    "failureThreshold": 3,
    "nodeAffinityPolicy": "Honor",
    "nodeTaintsPolicy": "Ignore",
    "periodSeconds": 10,
    "protocol": "TCP",
    "restartPolicy": "Always",
    "schedulerName": "default-scheduler",
    "scheme": "HTTP",
    "successThreshold": 1,
    "terminationGracePeriodSeconds": 30,
    "terminationMessagePath": "/dev/termination-log",
    "terminationMessagePolicy": "File",
    "timeoutSeconds": 1,
}
_COPIED = frozenset({"imagePullPolicy", "serviceAccount"})
"""The server derives these from other fields."""


def template_changes(stored: Fields, desired: Fields, *, lazy: bool) -> tuple[str, ...]:
    """Return the changed fields, such as ``schedulerName`` and ``container postgres: env LANG``.

    ``lazy`` is the option ``enable_lazy_spilo_upgrade``: then images do not count.
    """
    return tuple(dict.fromkeys(_changes(stored, desired, lazy=lazy)))


def _changes(stored: Fields, desired: Fields, *, lazy: bool) -> Iterator[str]:
    labels = ((template.get("metadata") or {}).get("labels") or {} for template in (stored, desired))
    if next(labels) != next(labels):
        yield "labels of the pod template"
    before, after = stored.get("spec") or {}, desired.get("spec") or {}
    for name in _changed_keys(before, after, without=_CONTAINERS):
        yield from _items(name, before.get(name), after.get(name))
    for kind in _CONTAINERS:
        previous, new = ({one["name"]: one for one in spec.get(kind) or ()} for spec in (before, after))
        for name in dict.fromkeys((*previous, *new)):
            if name not in new or name not in previous:
                yield f"container {name} {'added' if name in new else 'removed'}"
            else:
                yield from (f"container {name}: {what}" for what in _container(previous[name], new[name], lazy=lazy))


def _items(name: str, before: Any, after: Any) -> Iterator[str]:
    """Name the changed field. For a list of named items, also name the items that changed."""
    lists = [items if isinstance(items, list) else [] for items in (before, after)]
    if not all(isinstance(one, Mapping) and "name" in one for items in lists for one in items) or not any(lists):
        yield name
        return
    previous, new = ({one["name"]: one for one in items} for items in lists)
    changed = [one for one in dict.fromkeys((*previous, *new)) if _differ(previous.get(one), new.get(one))]
    yield f"{name} ({', '.join(changed)})" if changed else name


def _container(before: Fields, after: Fields, *, lazy: bool) -> Iterator[str]:
    others = ("env", "name", "resources", *(["image"] if lazy else []))
    yield from _changed_keys(before, after, without=others)
    if _amounts(before) != _amounts(after):
        yield "resources"
    previous, new = ({entry["name"]: entry for entry in one.get("env") or ()} for one in (before, after))
    for name in sorted({*previous, *new} - IGNORED_VARIABLES):
        if name not in previous or name not in new or _differ(_variable(previous[name]), _variable(new[name])):
            yield f"env {name}"


def _amounts(container: Fields) -> Fields:
    return {kind: amounts(half) for kind, half in (container.get("resources") or {}).items() if half}


def _variable(entry: Fields) -> Any:
    return without_dcs(entry["value"]) if entry["name"] == _CONFIGURATION and entry.get("value") else entry


def _changed_keys(before: Fields, after: Fields, *, without: Sequence[str] = ()) -> Iterator[str]:
    for key in sorted({*before, *after} - set(without)):
        if key not in after:
            if not _is_default(key, before[key]):
                yield key
        elif _differ(before.get(key), after[key]):
            yield key


def _differ(before: Any, after: Any) -> bool:
    """True if the values differ, ignoring the order of lists."""
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        return any(_changed_keys(before, after))
    if isinstance(before, list | tuple) and isinstance(after, list | tuple):
        left = list(before)
        for item in after:
            same = next((index for index, one in enumerate(left) if not _differ(one, item)), None)
            if same is None:
                return True
            del left[same]
        return bool(left)
    return bool(before != after) and not (_is_empty(before) and _is_empty(after))


def _is_default(key: str, value: Any) -> bool:
    return key in _COPIED or _is_empty(value) or _DEFAULTS.get(key) == value


def _is_empty(value: Any) -> bool:
    return value in (None, "", [], {})
