"""The operator's options, their defaults, and their two forms: CRD and ConfigMap."""
