"""Encoding and locale of a new cluster (spec instance 1.5, 1.24).

Spilo's default is ``en_US.UTF-8``. If the machine lacks it, the fallbacks are the C library's C.UTF-8, the builtin
provider's C.UTF-8 (PostgreSQL 17 and later), and locale C with encoding UTF8. An explicitly requested locale is never
replaced, because it determines the sort order: a warning is logged and initdb fails. Replicas are not affected, because
they copy the primary.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from pgherd_instance.config.environment import Environment
from pgherd_instance.config.machine import Machine
from pgherd_instance.config.merge import Option, initdb_options, option_name

C_UTF8 = "C.UTF-8"
# Patroni aborts the bootstrap if it finds one of these options.
REFUSED = frozenset({"pgdata", "nosync", "pwfile", "sync-only", "version"})
LOCALE_OPTIONS = frozenset({"locale", "lc-collate", "lc-ctype"})


def candidates(environment: Environment) -> list[str]:
    """Return the locales to look for on the machine."""
    return [C_UTF8, environment.initdb_locale, *_asked(_user_options(environment))]


def initdb(environment: Environment, machine: Machine, major: int) -> tuple[list[Option], list[str]]:
    """Return (initdb options, warnings for the log)."""
    user = _user_options(environment)
    desired = _locale(environment, machine, major)
    generated: list[Option] = [{"encoding": "UTF8"}, *desired, "data-checksums"]
    asked = [*_asked(user), *([environment.initdb_locale] if environment.initdb_locale_given else [])]
    notes = [
        f"initdb: the locale {name} is not installed, so a new cluster cannot use it; install it"
        for name in asked
        if name not in machine.locales
    ]
    if {"locale": environment.initdb_locale} not in desired and not any(option_name(o) == "locale" for o in user):
        chosen = ", ".join(f"{key}={value}" for option in desired for key, value in option.items())
        notes.append(f"initdb: the locale {environment.initdb_locale} is not installed; a new cluster gets {chosen}")
    refused = [option_name(option) for option in user if option_name(option) in REFUSED]
    if refused:
        notes.append(f"initdb: {', '.join(refused)}: Patroni sets these options itself; ignored")
    user = [option for option in user if option_name(option) not in REFUSED]
    if not user:
        return generated, notes
    return (initdb_options(generated, user) if environment.initdb_merge else list(user)), notes


def _locale(environment: Environment, machine: Machine, major: int) -> list[dict[str, str]]:
    if environment.initdb_locale in machine.locales or environment.initdb_locale_given:
        return [{"locale": environment.initdb_locale}]
    if C_UTF8 in machine.locales:
        return [{"locale": C_UTF8}]
    if major >= 17:
        return [{"locale-provider": "builtin"}, {"builtin-locale": C_UTF8}, {"locale": "C"}]
    return [{"locale": "C"}]


def _user_options(environment: Environment) -> Sequence[Option]:
    bootstrap: Any = environment.user.get("bootstrap") or {}
    options: Any = bootstrap.get("initdb") or []
    return [{key: value} for key, value in options.items()] if isinstance(options, dict) else options


def _asked(user: Sequence[Option]) -> list[str]:
    return [str(value) for o in user if not isinstance(o, str) for key, value in o.items() if key in LOCALE_OPTIONS]
