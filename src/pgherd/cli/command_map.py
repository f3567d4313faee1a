"""The list of commands in ``pgherd --help``, by task.

A line says when to choose its command instead of a neighbour, and fits a terminal of 80 columns. The command's
docstring has the full description. Plain ``pgherd`` shows only the first group.
"""

from __future__ import annotations

GROUPS = {
    "Start here": {
        "up": "Start a local setup with a first cluster, for evaluation.",
        "create": "Create a cluster, or print its manifest.",
        "get": "List clusters.",
        "status": "Show a cluster's health, members and addresses.",
        "psql": "Open psql in a cluster.",
        "connect": "Print connection settings, and open a tunnel if needed.",
        "plan": "Preview what a change would do, and what clients notice.",
        "apply": "Validate, preview and apply manifests.",
        "logs": "Print the logs of a cluster's members.",
        "console": "Open the web console.",
    },
    "Change a cluster": {
        "set": "Change fields of the manifest, such as a parameter.",
        "scale": "Change the number of members.",
        "upgrade": "Upgrade to a new major version of PostgreSQL, or roll back.",
        "move": "Move to new volumes: smaller, or of another storage class.",
        "now": "Run pending changes without waiting for a maintenance window.",
        "wait": "Wait until all changes are in effect.",
        "hibernate": "Stop all pods of a cluster, and keep its data.",
        "wake": "Start a hibernated cluster.",
        "delete": "Delete a cluster, or the volumes or archive that it left.",
    },
    "Find a problem": {
        "slow": "Why is the database slow, now or at an earlier time?",
        "sessions": "Who is connected, and what are they running?",
        "advise": "What needs care soon: vacuum, slots, sequences or indexes?",
        "why": "Why did the last changes happen, and why does one wait?",
        "history": "What has changed, when, and did writes pause?",
        "doctor": "Does this machine or Kubernetes lack what pgherd needs?",
        "report": "Write a support bundle, to ask someone else.",
    },
    "Back up and get data back": {
        "backup": "Take a base backup now.",
        "backups": "List the backups, and the times that can be restored.",
        "restore": "Get a whole cluster back as it was: as a new one, or in place.",
        "clone": "Look at earlier data in a temporary copy, which expires.",
        "recover": "Copy one table or database from such a clone into the cluster.",
    },
    "Move data in and out": {
        "dump": "Save a database in a local file.",
        "load": "Load a local dump into a database.",
        "import": "Move databases here from any running PostgreSQL.",
        "export": "Move databases from here to any other PostgreSQL.",
        "masking": "Check the rules that hide personal data in copies.",
    },
    "Change a schema": {
        "rehearse": "Try a migration on a clone, and see what it would block.",
        "migrate": "Run a migration, and limit how long clients wait for it.",
    },
    "Manage logins and sessions": {
        "password": "Print the password of a role.",
        "login": "Get a personal login for one hour.",
        "rotate": "Change passwords now.",
        "cancel": "Cancel the running statement of a session.",
        "terminate": "Disconnect a session.",
    },
    "Manage members and standby clusters": {
        "switchover": "Make a replica or standby cluster the primary. Loses no data.",
        "failover": "Promote a member when there is no primary. May lose data.",
        "restart": "Restart PostgreSQL, replicas first.",
        "reload": "Reload the configuration of PostgreSQL.",
        "rebuild": "Copy a replica's data from the primary again.",
        "pause": "Turn automatic failover off.",
        "resume": "Turn automatic failover on again.",
        "promote": "Let a standby cluster accept writes.",
        "demote": "Turn a cluster into a standby of another cluster.",
    },
    "Write manifests": {
        "validate": "Find mistakes in manifests, offline.",
        "explain": "Describe a field or option, and the impact of changing it.",
        "render": "Print the Kubernetes objects that a manifest leads to.",
        "schema": "Print the JSON Schema of a resource, or of a command's output.",
    },
    "Install and run pgherd": {
        "run": "Run the operator.",
        "config": "Show or convert the operator's configuration.",
        "crd": "Print the CustomResourceDefinitions.",
        "helm-values": "Convert the Zalando operator's Helm values.",
        "version": "Print the versions of pgherd and Kubernetes.",
        "down": "Stop the local setup, and keep its data.",
        "local": "Inspect or reset the local setup.",
    },
}
GROUP_OF = {name: group for group, commands in GROUPS.items() for name in commands}
