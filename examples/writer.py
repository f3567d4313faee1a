"""The application of the tutorial: it inserts rows for 30 seconds, and reports pauses, errors and lost rows.

Usage: python examples/writer.py URI
"""

import sys
import time

import psycopg

SECONDS = 30
INTERVAL = 0.1


def insert(uri: str) -> tuple[object, ...]:
    """Commit one order on a new connection, and return its row."""
    with psycopg.connect(uri, autocommit=True) as connection:
        (row,) = connection.execute("INSERT INTO orders DEFAULT VALUES RETURNING id, placed")
        return row


def main(uri: str) -> None:
    """Write until the time is up and the last insert has succeeded. Then look for each acknowledged row."""
    acknowledged = set()
    errors = 0
    longest_pause = 0.0
    start = last_commit = time.monotonic()
    while last_commit < start + SECONDS:
        try:
            acknowledged.add(insert(uri))
        except psycopg.OperationalError as error:
            errors += 1
            print(str(error).splitlines()[0], file=sys.stderr)
            if time.monotonic() > last_commit + 2 * SECONDS:
                sys.exit("The database accepts no writes. To see why: pgherd status")
        else:
            longest_pause = max(longest_pause, time.monotonic() - last_commit)
            last_commit = time.monotonic()
        time.sleep(INTERVAL)

    with psycopg.connect(uri) as connection:
        lost = acknowledged - set(connection.execute("SELECT id, placed FROM orders"))
    print(f"commits: {len(acknowledged)}, errors: {errors}, longest pause: {longest_pause:.1f} s")
    if lost:
        sys.exit(f"{len(lost)} acknowledged rows are lost")
    print("every acknowledged row exists")


if __name__ == "__main__":
    main(sys.argv[1])
