"""The reconciliation loop, with its scheduling, status reporting and history."""
