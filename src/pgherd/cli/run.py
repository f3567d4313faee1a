"""``pgherd run``: the operator in the foreground."""

from __future__ import annotations

import gc
import os
from dataclasses import dataclass
from pathlib import Path

from pgherd.api.configuration.startup import log_form
from pgherd.cli.invocation import Invocation, run
from pgherd.client.waiting import attempts
from pgherd.controllers.configuration import ConfigurationSource, load_configuration
from pgherd.errors import Forbidden, PgherdError
from pgherd.kube.client import connect
from pgherd.logs import set_up
from pgherd.main import Options
from pgherd.main import run as operator

PAUSE = 0.2
DEFAULT_KUBECONFIG = Path.home() / ".kube/config"


@dataclass(frozen=True)
class RunOptions:
    """Options of ``run``. See :class:`pgherd.main.Options`."""

    debug: bool
    qps: float
    burst: int
    listen: str
    silence: float
    flags: frozenset[str]
    """Enabled flags of the Zalando operator (:mod:`pgherd.api.configuration.startup`)."""


def operate(invocation: Invocation, patience: float, options: RunOptions) -> None:
    """Run until a signal comes or leadership is lost."""
    gc.freeze()  # the imported modules stay, so no collection needs to visit them
    gc.set_threshold(5000)  # most objects of a pass are freed before the next collection
    set_up(debug=options.debug, as_json=log_form(os.environ))
    kubeconfig = str(invocation.chosen) if invocation.chosen else None
    if "outofcluster" in options.flags and not (
        kubeconfig or os.environ.get("KUBECONFIG") or DEFAULT_KUBECONFIG.is_file()
    ):
        raise PgherdError("-outofcluster: no kubeconfig found. Pass -kubeconfig, or set KUBECONFIG")
    environment = dict(os.environ)
    if invocation.namespace:
        environment.setdefault("OPERATOR_NAMESPACE", invocation.namespace)
    if patience:
        run(_await_configuration(invocation, environment, patience))
    start = Options(
        kubeconfig,
        invocation.context,
        environment,
        options.qps,
        options.burst,
        options.listen,
        options.silence,
        options.flags,
    )
    run(operator(start))


async def _await_configuration(invocation: Invocation, environment: dict[str, str], patience: float) -> None:
    """Wait until the configuration is readable. Raises the last error after ``patience`` seconds.

    This is for a control plane that starts at the same time. On Kubernetes, the pod is restarted instead.
    """
    async for _ in attempts(patience, PAUSE):
        try:
            kube = await connect(invocation.chosen, invocation.context)
            try:
                source = ConfigurationSource.from_environment(
                    environment, environment.get("OPERATOR_NAMESPACE") or kube.namespace
                )
                await load_configuration(kube, source)
            finally:
                await kube.close()
        except Forbidden:
            raise
        except PgherdError as error:
            failure = error
        else:
            return
    raise failure
