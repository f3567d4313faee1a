"""Translates the Zalando operator's Go-style flags into GNU-style options (spec api 3.8).

``-nodatabaseaccess``, ``--nodatabaseaccess=true`` and ``-kubeqps=5`` are all accepted, so an existing Deployment can
keep its arguments. :mod:`pgherd.api.configuration.startup` defines their meaning, but is too slow to import for every
command.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

SWITCHES = frozenset({"outofcluster", "nodatabaseaccess", "noteamsapi"})
VALUED = frozenset({"kubeconfig", "kubeqps", "kubeburst"})
TRUE = frozenset({"1", "t", "T", "TRUE", "true", "True"})
FALSE = frozenset({"0", "f", "F", "FALSE", "false", "False"})

_FLAG = re.compile(r"--?([a-z]+)(?:=(.*))?", re.DOTALL)


def unix_flags(words: Iterable[str]) -> list[str]:
    """The command line with those flags written with two dashes; a switch that is off is left out.

    Everything else, and everything after ``--``, stays as it is.
    """
    out: list[str] = []
    remaining = iter(words)
    for text in remaining:
        if text == "--":
            return [*out, text, *remaining]
        flag = _FLAG.fullmatch(text)
        name, value = (flag[1], flag[2]) if flag is not None else ("", None)
        if name in SWITCHES and value in TRUE | FALSE:
            out += [f"--{name}"] if value in TRUE else []
        elif name in SWITCHES | VALUED:
            out.append(f"--{text.lstrip('-')}")
        else:
            out.append(text)
    return out


def switches(words: Iterable[str]) -> frozenset[str]:
    """The switches that are on."""
    return frozenset(text.removeprefix("--") for text in unix_flags(words) if text.removeprefix("--") in SWITCHES)
