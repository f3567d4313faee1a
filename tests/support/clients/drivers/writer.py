"""Sessions that write with libpq and always reconnect. Arguments: URI, number of sessions, rows per connection."""

import itertools
import os
import sys
import threading
import time

import psycopg

PAUSE = float(os.environ.get("WRITER_PAUSE", "0.5"))


def write(uri: str, session: int, rows: int) -> None:
    while True:
        try:
            with psycopg.connect(uri, autocommit=True) as connection:
                for _ in itertools.islice(itertools.count(), rows or None):
                    (row,) = connection.execute("INSERT INTO driven DEFAULT VALUES RETURNING id").fetchall()
                    os.write(1, f"{session} {row[0]}\n".encode())
                    time.sleep(PAUSE)
        except psycopg.Error as error:
            os.write(1, f"{session} error {' '.join(str(error).split())}\n".encode())
            time.sleep(PAUSE)


if __name__ == "__main__":
    for number in range(int(sys.argv[2])):
        threading.Thread(target=write, args=(sys.argv[1], number, int(sys.argv[3]))).start()
