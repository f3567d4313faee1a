"""Commits with psycopg 3, and finds out the outcome if the answer is lost. Needs ../lost_commit.sql.

Try it: python lost_commit.py CONNECTION_STRING "INSERT INTO orders VALUES (1)"
"""

import sys
import time
from typing import Any

import psycopg


class OutcomeUnknownError(Exception):
    """The transaction may have been committed. Do not repeat it. Call ``outcome`` later with ``args[0]``."""


def commit(connection: psycopg.Connection[Any], conninfo: str) -> None:
    """Commit the transaction. If this raises a ``psycopg.Error``, it was not committed."""
    [(token,)] = connection.execute("SELECT lost_commit.token()")
    try:
        connection.commit()
    except psycopg.Error as error:
        verdict = outcome(conninfo, token) if token else "aborted"
        if verdict == "aborted":
            raise
        if verdict != "committed":
            raise OutcomeUnknownError(token) from error


def outcome(conninfo: str, token: str, seconds: float = 60) -> str:
    """Return "committed", "aborted" or "unknown". Waits for a new primary and for the end of the transaction."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            with psycopg.connect(conninfo, autocommit=True) as connection:
                [(verdict,)] = connection.execute("SELECT lost_commit.outcome(%s)", [token])
            if verdict != "in progress":
                return str(verdict)
        except psycopg.Error as error:
            print(f"asking again: {error}", file=sys.stderr)
        time.sleep(0.2)
    return "unknown"


if __name__ == "__main__":
    with psycopg.connect(sys.argv[1]) as session:
        session.execute(sys.argv[2].encode())
        try:
            commit(session, sys.argv[1])
            print("committed")
        except psycopg.Error:
            print("aborted")
        except OutcomeUnknownError:
            print("unknown")
