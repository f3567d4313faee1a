"""The operator's read-only HTTP server: kubelet probes, Prometheus metrics and the Zalando operator's API.

It is aiohttp's low-level server, which adds 0.6 MiB to a budget of 120 MiB for 1,000 clusters. Starlette with uvicorn
adds 7.7 MiB. Metrics are rendered in batches, so a scrape does not block reconciliation. Before answering ``"idle"``,
the operator lists the clusters again, because a watch event may be on its way.
"""
