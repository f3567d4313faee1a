"""The environment of Patroni, which PostgreSQL, archive commands and callbacks inherit.

An allowlist keeps secrets and the user's own variables away from the server (spec instance 1.2).
"""

from __future__ import annotations

from pgherd_instance.config.environment import Environment
from pgherd_instance.config.machine import has_locale
from pgherd_instance.system.supervision import PATRONI_YML

PREFIXES = ("KUBERNETES_SERVICE", "KUBERNETES_PORT", "KUBERNETES_ROLE", "PGHERD_")
NAMES = (
    "POD_IP", "POD_NAMESPACE", "HOSTNAME", "PATH", "PGHOME", "LC_ALL", "ENABLE_PG_MON",  # as in Spilo
    "KUBECONFIG", "PYTHONPATH", "PYTHONUNBUFFERED", "TZ", "TMPDIR",  # for pods that run as plain processes
)  # fmt: skip
SERVICE = ("KUBERNETES_SERVICE", "KUBERNETES_PORT")


def patroni_environment(environment: Environment, bin_dir: str) -> dict[str, str]:
    """Return Patroni's environment, with ``LC_ALL`` set to an installed UTF-8 locale.

    With ``KUBECONFIG``, the service account's variables are removed, because Patroni would prefer them. The node may
    itself run in a pod of another Kubernetes cluster, whose API server must not be contacted.
    """
    given = environment.variables
    kept = {name: value for name, value in given.items() if name in NAMES or name.startswith(PREFIXES)}
    if given.get("KUBECONFIG"):
        kept = {name: value for name, value in kept.items() if not name.startswith(SERVICE)}
    locale = given.get("LC_ALL", "")
    kept["LC_ALL"] = locale if _is_utf8(locale) and has_locale(locale) else "C.UTF-8" if has_locale("C.UTF-8") else "C"
    paths = environment.paths
    search = [bin_dir, *([str(paths.user_programs)] if paths.root else []), given.get("PATH", "/usr/bin:/bin")]
    return {
        **kept,
        "PATH": ":".join(search),
        "HOME": str(paths.real(paths.home)),
        # Connections from inside the server that name no host (pg_cron, dblink) reach this server.
        "PGHOST": str(paths.sockets(environment.port)),
        "PYTHONUTF8": "1",
        "PYTHONWARNINGS": "ignore::FutureWarning",
        PATRONI_YML: str(paths.patroni_yml),
    }


def _is_utf8(locale: str) -> bool:
    return locale.lower().replace("-", "").endswith(".utf8")
