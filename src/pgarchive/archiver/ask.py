"""The archiver's client: ``ask.py SOCKET ENVIRONMENT push PATH | fetch NAME TARGET``.

PostgreSQL runs it once per WAL file. With ``python -I -S`` and only built-in modules, that takes 10 ms. If the archiver
does not respond, the client runs ``pgarchive`` with the variables in the directory ENVIRONMENT.

A push exits with 0 or 1. A fetch exits with 1 if the archive has no such file. If that is unknown, recovery must not
end early: 255 stops a server in targeted recovery, while a standby gets 1 and falls back to streaming.
"""

import _socket
import posix
import sys

LONGEST_ANSWER = 4096
PATIENCE = 900.0
"""Timeout in seconds, longer than any operation of the archiver."""


def is_restoring() -> bool:
    """True if the server in the current directory ends recovery when it finds no more WAL."""
    files = posix.listdir()
    return "recovery.signal" in files and "standby.signal" not in files


def ask(socket: str, question: str, seconds: float = PATIENCE) -> str:
    """Send a request. Return the response, or '' if there is none."""
    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    try:
        connection.settimeout(seconds)
        connection.connect(socket)
        connection.send(question.encode())
        return connection.recv(LONGEST_ANSWER).decode(errors="replace")
    except OSError:
        return ""


def main(socket: str, environment: str, verb: str, *arguments: str) -> int:
    """Return the exit status, or exec ``pgarchive`` if the archiver does not respond."""
    restoring = verb == "fetch" and is_restoring()
    if verb == "push":
        question = f"push {arguments[0].rpartition('/')[2]}"
    else:
        name, target = arguments
        place = target if target.startswith("/") else f"{posix.getcwd()}/{target}"
        question = f"{'restore' if restoring else 'fetch'} {name} {place}"
    answer = ask(socket, question)
    if not answer:
        command = [sys.executable, "-m", "pgarchive", "--environment", environment, f"wal-{verb}", *arguments]
        posix.execv(sys.executable, command)
    if answer[1:]:
        sys.stderr.write(f"pgarchive: {answer[1:]}\n")
    return 255 if answer[0] == "2" and restoring else int(answer[0] != "0")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
