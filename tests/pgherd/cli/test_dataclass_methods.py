"""Dataclasses behave the same when their methods are compiled at their first use."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
import copy, inspect, pickle, sys
from dataclasses import dataclass, field, replace
if sys.argv[1] == "deferred":
    from pgherd.cli.dataclass_methods import defer
    defer()

@dataclass(frozen=True, order=True)
class Role:
    "A role."
    name: str
    password: str = field(default="secret", repr=False, compare=False)

class Login(Role):
    def __init__(self, name):
        super().__init__(name.lower())

@dataclass(slots=True)
class Grant:
    roles: list = field(default_factory=list)

print(inspect.isfunction(vars(Role)["__eq__"]))
login, role = Login("B"), Role("a")
print(login, role, Grant([role]), role < Role("b"), len({role, replace(role, password="other")}), Grant.__hash__)
print(pickle.loads(pickle.dumps(login)) == copy.copy(login), inspect.signature(Role), Role.__init__.__qualname__)
for mistake in (lambda: setattr(login, "name", ""), lambda: delattr(role, "name"), Role):
    try:
        mistake()
    except Exception as error:
        print(repr(error))
print(inspect.isfunction(vars(Role)["__eq__"]), "__eq__" in vars(Login))
"""


def test_only_the_time_of_the_compilation_differs() -> None:
    plain, deferred = (
        subprocess.check_output([sys.executable, "-c", PROGRAM, how], text=True).splitlines()
        for how in ("plain", "deferred")
    )
    assert deferred[1:] == plain[1:]
    assert (plain[0], deferred[0]) == ("True", str(sys.version_info >= (3, 13)))
