#!/bin/sh
# Keep this file name: manifests and users know it from Spilo.

# If a manifest sets its own command, this is PID 1. Python would then drop a stop signal in its first tenth of a
# second, before it blocks signals. The image's own entry point already uses tini.
if [ "$$" -eq 1 ]; then
    exec /usr/bin/tini -- /bin/sh "$0" "$@"
fi
# The same image takes logical backups. The operator sets a provider only in those pods.
if [ -n "${LOGICAL_BACKUP_PROVIDER:-}" ]; then
    exec /opt/pgherd/bin/python -m pgherd_instance logical-backup
fi
exec /opt/pgherd/bin/python -m pgherd_instance
