"""The contexts of the specification's worked examples."""

from __future__ import annotations

from pgherd.desired.context import Context
from tests.pgherd.desired.contexts import EARLIER_POOLER, context
from tests.pgherd.desired.golden.files import load


def example_a() -> Context:
    return context(load("a", "input.yaml"))


def example_b() -> Context:
    return context(
        load("b", "input.yaml"),
        load("b", "configuration.yaml"),
        pod_configmap=load("b", "environment.yaml"),
        pod_secret_keys=("AWS_SECRET_ACCESS_KEY", "AWS_ACCESS_KEY_ID"),
        inherited=EARLIER_POOLER,
    )


def example_c() -> Context:
    return context(load("c", "input.yaml"), {"kubernetes_use_configmaps": False})


EXAMPLES = {"a": example_a, "b": example_b, "c": example_c}
