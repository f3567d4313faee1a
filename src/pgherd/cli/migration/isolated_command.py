"""Run a command in a network of its own, in which only one port answers. This needs Linux.

:mod:`pgherd.cli.migration.program` passes the text of this file to Python. Arguments: a socket's descriptor, the port,
and the command. The caller gets the listening socket through that descriptor, or else the reason as text.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import socket
import struct
import sys
from pathlib import Path

NEW_USER = 0x10000000
NEW_NETWORK = 0x40000000
SET_INTERFACE_FLAGS = 0x8914
UP = 1


def isolate() -> None:
    """Enter a new network namespace. Without privileges, also enter a user namespace with the same IDs."""
    user = os.getuid()
    group = os.getgid()
    library = ctypes.CDLL(None, use_errno=True)
    if library.unshare(NEW_NETWORK):
        if library.unshare(NEW_USER | NEW_NETWORK):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            Path("/proc/self", name).write_text(text)
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, SET_INTERFACE_FLAGS, struct.pack("16sH22x", b"lo", UP))


def main(descriptor: str, port: str, *command: str) -> int:
    with socket.socket(fileno=int(descriptor)) as caller:
        try:
            isolate()
            with socket.create_server(("127.0.0.1", int(port))) as listener:
                socket.send_fds(caller, [b"."], [listener.fileno()])
        except (OSError, AttributeError) as error:
            caller.sendall(str(error).encode())
            return 126
    if command:
        os.execvp(command[0], command)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
