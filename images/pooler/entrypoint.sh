#!/bin/sh
# The name is the contract's: manifests call it.
PYTHONPATH=/usr/lib/pgherd exec python3 -B -m pgherd_pooler
