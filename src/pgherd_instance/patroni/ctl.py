"""``python -m pgherd_instance.patroni.ctl``: the pod's ``patronictl``."""

from __future__ import annotations

from patroni.ctl import ctl

from pgherd_instance.system import old_authorities

if __name__ == "__main__":
    old_authorities.accept()
    ctl(prog_name="patronictl")
