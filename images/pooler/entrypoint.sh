#!/bin/sh
# Keep this file name: existing manifests refer to it.
# psql runs before each new server connection, so it bypasses Debian's slow wrapper in /usr/bin.
for programs in /usr/lib/postgresql/*/bin; do PATH=$programs:$PATH; done
PYTHONPATH=/usr/lib/pgherd exec python3 -B -m pgherd_pooler
