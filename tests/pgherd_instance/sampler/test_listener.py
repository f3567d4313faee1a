"""The port of the sampler's metrics."""

from __future__ import annotations

import contextlib
import socket
import threading

import pytest
import urllib3

from pgherd_instance.sampler.listener import serve
from tests.support.host.addresses import own_address
from tests.support.host.polling import eventually


def test_metrics_are_served_once_the_port_is_free(caplog):
    address = own_address()
    with socket.create_server((address, 0)) as occupant:
        port = occupant.getsockname()[1]
        threading.Thread(target=serve, args=(address, str(port), lambda: b"pg_up 1\n"), daemon=True).start()
        eventually(lambda: "Address already in use" in caplog.text, "the log names the cause")

    def scrape():
        with contextlib.suppress(urllib3.exceptions.HTTPError):
            return urllib3.request("GET", f"http://{address}:{port}/metrics", retries=False).data

    assert eventually(scrape, "the metrics are served") == b"pg_up 1\n"


@pytest.mark.parametrize("port", ["metrics", "70000"])
def test_a_value_that_is_no_port_is_named(caplog, port):
    serve(own_address(), port, bytes)
    assert f"PGHERD_METRICS_PORT={port} is no port" in caplog.text
