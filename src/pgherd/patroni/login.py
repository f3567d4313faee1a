"""Credentials for the Patroni requests that restart, switch over or reconfigure.

pgherd's image accepts these at ``localhost``, or with a password derived from the superuser's. Both sides already
know that one, so nothing new is stored, and the derived password cannot log in to the database. The server side is
``src/pgherd_instance/config/configuration.py``. Other images ignore the password by default.
"""

from __future__ import annotations

import hashlib
import hmac

from pgherd.facts.secret import Secret

USER = "pgherd"
PURPOSE = b"Patroni's REST API"


def api_password(superuser: Secret) -> Secret:
    """Derive the API password from the superuser password that the pod started with."""
    return Secret(hmac.new(superuser.reveal().encode(), PURPOSE, hashlib.sha256).hexdigest())
