"""``make bucket``: the bucket of ``docs/production.md``, for the pods of ``make kubernetes``."""

from __future__ import annotations

import contextlib
import signal
import sys
from urllib.parse import urlsplit

from tests.support.kube.api_client import Api
from tests.support.platform.kubernetes_platform import kubeconfig
from tests.support.stores.object_stores import S3_KEYS, Servers

NAME = "shop-backups"


def serve() -> None:
    """Listen on the control plane's address, which pods reach."""
    host = urlsplit(Api.of_kubeconfig(kubeconfig()).server).hostname
    with Servers(host, NAME) as servers:
        endpoint = servers.variables("s3", "")["AWS_ENDPOINT"]
        keys = " ".join(f"--from-literal {name}={value}" for name, value in S3_KEYS.items())
        sys.stdout.write(
            f"The bucket {NAME} exists until you press Ctrl-C. Create its Secret:\n\n"
            f"  kubectl create secret generic {NAME} {keys}\n\n"
            f"Add this line to spec.backup:\n\n"
            f"    endpoint: {endpoint}\n"
        )
        sys.stdout.flush()
        signal.pause()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with contextlib.suppress(KeyboardInterrupt):
        serve()
