"""A program with daemon threads keeps its status, output and exit handlers, and skips the interpreter's teardown."""

from __future__ import annotations

import subprocess
import sys

import pytest

PROGRAM = """
import atexit, os, sys, threading
from pgherd_instance.system import program

class Witness:
    def __del__(self, write=os.write):
        write(2, b"teardown")

def main():
    if sys.argv[1] != "alone":
        threading.Thread(target=threading.Event().wait, daemon=True).start()
    atexit.register(print, "handler")
    print("output")
    return sys.exit(3) if sys.argv[1] == "stopped" else 3

witness = Witness()
program.run(main)
"""


@pytest.mark.parametrize(("mode", "teardown"), [("thread", ""), ("stopped", ""), ("alone", "teardown")])
def test_the_end_of_a_program(mode: str, teardown: str) -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM, mode], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (3, "output\nhandler\n", teardown)
