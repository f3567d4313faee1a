"""Grafana dashboards of the chart: ``fleet.py``, ``cluster.py`` and ``operators.py``, made of parts from ``panels.py``.

`make manifests` writes them to charts/pgherd/monitoring/dashboards.
"""
