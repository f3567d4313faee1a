"""``python -m pgherd_instance.patroni PATRONI_YML``.

Patroni starts PostgreSQL through a new interpreter, which imports this module again. So all imports are deferred.
"""

from __future__ import annotations

import sys
from importlib import import_module


def patches(*, with_etcd: bool) -> list[str]:
    """Return the modules of the series. Those named ``etcd_…`` apply only if the DCS is etcd."""
    from pkgutil import iter_modules

    kinds = ("features", "slots", "fixes", "timing")
    folders = [import_module(f"pgherd_instance.patroni.{kind}") for kind in kinds]
    names = [module.name for folder in folders for module in iter_modules(folder.__path__, f"{folder.__name__}.")]
    return ["pgherd_instance.patroni.startup_time", *(name for name in names if with_etcd or ".etcd_" not in name)]


def install(*, with_etcd: bool) -> None:
    """Patch Patroni before it reads its configuration. Raises InstanceError for another version of it."""
    from pgherd_instance.system import old_authorities, patroni_version

    patroni_version.require()
    old_authorities.accept()
    import patroni.postgresql  # noqa: F401 - it and patroni.ha import each other, and only this order works

    from pgherd_instance.patroni import hooks

    for patch in map(import_module, patches(with_etcd=with_etcd)):
        if hasattr(patch, "install"):
            patch.install()
    hooks.install(with_etcd=with_etcd)


def main() -> int:
    """Run Patroni with our patches."""
    from pgarchive.system import allocator
    from pgherd_instance.system import imports

    with imports.fast():
        from patroni.__main__ import main as patroni

        from pgherd_instance.config.dcs import uses_etcd
        from pgherd_instance.postgres import connection

        install(with_etcd=uses_etcd(connection.patroni()))
    allocator.trim()
    return int(patroni() or 0)


if __name__ == "__main__":
    sys.exit(main())
