"""Tests of the whole product: operator, pods, chart and images."""
