"""The operator's read-only HTTP server: kubelet probes and Prometheus metrics."""
