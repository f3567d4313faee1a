"""Alias of ``python -m pgherd_pooler``, for a running localkube whose image table still has this name."""

import runpy

if __name__ == "__main__":
    runpy.run_module("pgherd_pooler", run_name="__main__")
