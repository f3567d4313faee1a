"""Patroni's warning about a permission that the chart does not grant."""

from __future__ import annotations

import inspect
import logging

import pytest
from patroni.dcs import kubernetes

from pgherd_instance.patroni.features.api_servers import is_worth_logging

WARNING = "endpoint in the 'default' namespace. Disabling 'bypass_api_service'."


def test_only_a_user_who_asked_for_the_bypass_is_warned(monkeypatch: pytest.MonkeyPatch) -> None:
    assert WARNING in inspect.getsource(kubernetes)
    warning, other = (logging.makeLogRecord({"msg": text}) for text in (WARNING, "Failed to get the endpoint"))
    monkeypatch.delenv("KUBERNETES_BYPASS_API_SERVICE", raising=False)
    assert (is_worth_logging(warning), is_worth_logging(other)) == (False, True)
    monkeypatch.setenv("KUBERNETES_BYPASS_API_SERVICE", "true")
    assert is_worth_logging(warning)
