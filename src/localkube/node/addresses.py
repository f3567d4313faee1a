"""One loopback address for each pod and each service, remembered across restarts.

Addresses are allocated round-robin, so that a released one is not reused soon. A late connection then fails instead of
reaching the wrong member. But a Service that is created again gets its previous address: there is no DNS, so running
pods have that address in their variables.
"""

from __future__ import annotations

import ipaddress
import json
from pathlib import Path

from localkube import whole_files


class AddressesError(Exception):
    """No address, or not the one that was asked for."""


class Addresses:
    """``network`` is a part of 127.0.0.0/8; its first ten addresses are left to others (the API server)."""

    def __init__(self, network: str, path: Path) -> None:
        self._network = ipaddress.IPv4Network(network)
        if not self._network.is_loopback:
            raise AddressesError(f"{network} is not within 127.0.0.0/8")
        self._path = path
        self._owners: dict[str, str] = {}
        self._previous: dict[str, str] = {}
        """Released address → the owner that gets it back, unless another has taken it meanwhile."""
        self._next = 10
        if path.exists():
            saved = json.loads(path.read_text())
            self._owners, self._next = saved["owners"], saved["next"]
            self._previous = saved.get("previous", {})

    def take(self, owner: str, desired: str = "") -> str:
        """The owner's address; the same one again for the same owner.

        :raises AddressesError: ``desired`` is outside the range or someone else's, or none is left.
        """
        if desired:
            if ipaddress.IPv4Address(desired) not in self._network or self._owners.get(desired, owner) != owner:
                raise AddressesError(f"{desired} is not a free address of {self._network}")
            return self._give(desired, owner)
        for address, holder in self._owners.items():
            if holder == owner:
                return address
        for address, holder in reversed(self._previous.items()):
            if holder == owner:
                return self._give(address, owner)
        for _ in range(self._network.num_addresses):
            candidate = str(self._network[self._next])
            self._next = self._next + 1 if self._next + 2 < self._network.num_addresses else 10
            if candidate not in self._owners:
                return self._give(candidate, owner)
        raise AddressesError(f"every address of {self._network} is taken")

    def release(self, address: str, *, remember: bool = False) -> None:
        """With ``remember``, the same owner gets the address again if it is still free."""
        if (owner := self._owners.pop(address, None)) is not None:
            if remember:
                self._previous[address] = owner
            self._save()

    def release_owner(self, owner: str) -> None:
        for address in [address for address, holder in self._owners.items() if holder == owner]:
            self.release(address)

    def _give(self, address: str, owner: str) -> str:
        self._owners[address] = owner
        self._previous.pop(address, None)
        self._save()
        return address

    def _save(self) -> None:
        saved = {"owners": self._owners, "next": self._next, "previous": self._previous}
        whole_files.write(self._path, json.dumps(saved))
