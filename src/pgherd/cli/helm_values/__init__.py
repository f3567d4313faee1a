"""The values of the Zalando operator's Helm chart, and their conversion to pgherd's chart."""
