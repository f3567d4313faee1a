"""Turns an error into one message and an exit code.

====  ===================================================================
0     success
1     rejected or failed; without a message, the output pipe was closed (``| head``)
2     steps are pending (``plan``)
3     the API server or Patroni is unreachable; a retry may help
64    usage error
70    a bug in pgherd; ``PGHERD_DEBUG=1`` shows the traceback
124   a wait has timed out
130   interrupted
====  ===================================================================

A command that runs another program (``psql``) exits with that program's code.
"""

from __future__ import annotations

import errno
import os
import sys
from collections.abc import Callable, Iterator

from pgherd.cli.output import shown
from pgherd.errors import PgherdError, TimedOut, Unreachable

FAILED, NO_ANSWER, USAGE, INTERNAL, TIMED_OUT, INTERRUPTED = 1, 3, 64, 70, 124, 130


def guarded(command: Callable[[], object]) -> int:
    """Run a command and return its exit code."""
    try:
        command()
    except SystemExit as end:
        return _code(end)
    except KeyboardInterrupt:
        return INTERRUPTED
    except Exception as error:
        if os.environ.get("PGHERD_DEBUG"):
            raise
        expected = [leaf for leaf in _leaves(error) if isinstance(leaf, PgherdError)]
        for first_expected in expected[:1]:
            return _tell(str(first_expected), _code_of(first_expected))
        first = next(_leaves(error))
        if isinstance(first, OSError) and first.errno in (errno.ENOSPC, errno.EDQUOT):
            return _tell(f"cannot write {first.filename or 'the output'}: {first.strerror}", FAILED)
        described = f"{type(first).__name__}: {first}".rstrip(": ")
        return _tell(f"internal error: {described}; PGHERD_DEBUG=1 shows the traceback. Please report it", INTERNAL)
    return 0


def _code_of(error: PgherdError) -> int:
    if isinstance(error, TimedOut):
        return TIMED_OUT
    return NO_ANSWER if isinstance(error, Unreachable) else FAILED


def _code(end: SystemExit) -> int:
    if isinstance(end.code, str):
        return _tell(end.code, FAILED)
    return int(end.code or 0)


def _tell(message: str, code: int) -> int:
    sys.stderr.write(f"pgherd: {shown(message)}\n")
    return code


def _leaves(error: BaseException) -> Iterator[BaseException]:
    """Flatten nested exception groups, in order."""
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from _leaves(inner)
    else:
        yield error
