"""Interfaces of the Zalando operator that existing tools depend on.

* ``http_api``: the operator's HTTP API
* ``ui_api``: the endpoints of its web UI
* ``plugin``: ``kubectl pg``
* ``chart``: the values of its Helm chart
* ``go_flags``: its command-line flags
"""
