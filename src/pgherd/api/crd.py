"""The CustomResourceDefinitions, generated from the models.

They are structural, carry a description for every field, and accept what the Zalando operator's accept, except for the
differences listed in :mod:`pgherd.api.reference.differences`.

There are deliberately no CEL rules. A rule that is stricter than the Zalando operator's schema would refuse every write
to an object that is already stored with the old value, the removal of a finalizer included, on servers that do not
ratchet (before Kubernetes 1.30). The admission webhook and a condition report such errors instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from pgherd.api import operation
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.removed import with_removed_options
from pgherd.api.manifest import postgres_database
from pgherd.api.manifest.postgres_team import PostgresTeamSpec
from pgherd.api.manifest.spec import PostgresqlSpec
from pgherd.api.operation_spec import PostgresOperationSpec
from pgherd.api.schema import structural
from pgherd.api.types import GROUP
from pgherd.columns import POSTGRESQL_COLUMNS, UNPROCESSED
from pgherd.fields.operation_stages import StageName

LABELS = {"app.kubernetes.io/name": "postgres-operator"}
CATEGORIES = ("all",)

_CONDITION: dict[str, Any] = {
    "type": "object",
    "required": ["type", "status"],
    "properties": {
        "type": {"type": "string", "description": "Type of the condition, for example Ready."},
        "status": {"type": "string", "enum": ["True", "False", "Unknown"], "description": "Status of the condition."},
        "reason": {"type": "string", "description": "Machine-readable reason, in CamelCase."},
        "message": {"type": "string", "description": "Human-readable details, with the field and the fix."},
        "observedGeneration": {"type": "integer", "format": "int64", "description": "Generation that was observed."},
        "lastTransitionTime": {
            "type": "string",
            "format": "date-time",
            "description": "Time of the last status change.",
        },
    },
}
_STATUS: dict[str, Any] = {
    "observedGeneration": {"type": "integer", "format": "int64", "description": "The generation last handled."},
    "conditions": {
        "type": "array",
        "description": "Current conditions, one per type.",
        "items": _CONDITION,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
    },
}
_NOT_READ = {
    "type": "ConfigurationValid",
    "status": "Unknown",
    "reason": "NotRead",
    "message": "no operator has reported on this object. An operator reads only the one in its own namespace that its "
    "variable POSTGRES_OPERATOR_CONFIGURATION_OBJECT names. With Helm, put the options into the value configuration",
}
"""The API server's default. No operator can say this, because each may read only its own configuration."""
_DETAILS = {
    "type": "object",
    "description": "Facts of the message, for programs.",
    "x-kubernetes-preserve-unknown-fields": True,
}
_DETAILED_CONDITION = {**_CONDITION, "properties": {**_CONDITION["properties"], "details": _DETAILS}}
_TUNING = {
    "type": "array",
    "description": "The parameters that spec.postgresql.tuning derives.",
    "items": {
        "type": "object",
        "properties": {
            "name": {"type": "string", "description": "Name of the parameter."},
            "value": {"type": "string", "description": "Its derived value."},
            "reason": {"type": "string", "description": "The rule, and the size that it was applied to."},
        },
    },
}
_TENANTS = {
    "type": "array",
    "description": "The databases of PostgresDatabase objects, including those whose object was deleted.",
    "items": {
        "type": "object",
        "properties": {
            "namespace": {"type": "string", "description": "Namespace of the object."},
            "name": {"type": "string", "description": "Name of the object."},
            "database": {"type": "string", "description": "Name of its database."},
            "state": {"type": "string", "description": "Served, Held, Released or Missing."},
            "message": {"type": "string", "description": "The cause of that state, or an error."},
            "definition": {"type": "string", "description": "UID of the CRD under which the object was last seen."},
            "keepsLogin": {"type": "boolean", "description": "True if only an explicit spec.removal ends the login."},
            "from": {"type": "string", "description": "For a branch: its template, or empty."},
            "expires": {"type": "string", "description": "For a branch: the time at which it is dropped."},
        },
    },
}
_TEMPLATES = {
    "type": "array",
    "description": "The entries of spec.templates, and removed ones until they are dropped.",
    "items": {
        "type": "object",
        "properties": {
            "name": {"type": "string", "description": "Name of the template."},
            "source": {"type": "string", "description": "Its source, as NAMESPACE/CLUSTER/DATABASE."},
            "refreshed": {"type": "string", "description": "Time of its data. Absent until the first refresh ends."},
            "refreshing": {"type": "string", "description": "Time at which the running refresh began."},
            "request": {"type": "string", "description": "The last request by annotation that it has met."},
            "size": {"type": "integer", "format": "int64", "description": "Its size in bytes."},
            "branches": {"type": "integer", "description": "Number of its branches."},
            "spares": {"type": "integer", "description": "Number of prepared copies."},
            "thin": {"type": "boolean", "description": "True if copies share their blocks with the template."},
            "fullBecause": {"type": "string", "description": "Why they do not."},
            "waitsFor": {"type": "string", "description": "Why a refresh that is due has not begun."},
            "problem": {"type": "string", "description": "Why it cannot be refreshed, with the fix."},
            "copyProblem": {"type": "string", "description": "Why it cannot be copied or dropped, with the fix."},
            "failures": {"type": "integer", "description": "Number of failed refreshes in a row."},
            "retryAt": {"type": "string", "description": "Time of the next attempt after a failure."},
            "attempt": {"type": "string", "description": "Digest of the failed inputs. Others are tried at once."},
            "orphans": {
                "type": "array",
                "items": {"type": "string"},
                "description": "Directories of copies that a crash has interrupted.",
            },
        },
    },
}
_SEEN_CONFIGURATION = {
    "type": "object",
    "description": "The operator's configuration that this status is based on.",
    "properties": {
        "kind": {"type": "string", "description": "OperatorConfiguration or ConfigMap."},
        "namespace": {"type": "string", "description": "Namespace of that object."},
        "name": {"type": "string", "description": "Name of that object."},
        "version": {"type": "string", "description": "A text that changes with each of its edits."},
        "rejected": {"type": "boolean", "description": "True if it is invalid, so an earlier version is in effect."},
    },
}
_TEXTS = {"type": "array", "items": {"type": "string"}}
_TIME = {"type": "string", "format": "date-time"}
_USE = {
    "type": "object",
    "properties": {
        "usedBytes": {"type": "integer", "format": "int64", "description": "In steps of 5 % of the request."},
        "requestedBytes": {"type": "integer", "format": "int64", "description": "The member's request."},
    },
}
_AUDIT = {
    "type": "object",
    "description": "The facts of pgherd get --audit.",
    "properties": {
        "versions": {**_TEXTS, "description": "Minor versions that the members run."},
        "images": {**_TEXTS, "description": "Images that the members run."},
        "lastBackup": {**_TIME, "description": "End of the newest base backup."},
        "lastProof": {**_TIME, "description": "End of the last successful restore test."},
        "nextExpiry": {
            "type": "object",
            "description": "The certificate, key or password that expires first.",
            "properties": {
                "kind": {"type": "string", "description": "Certificate, Key or Password."},
                "subject": {"type": "string", "description": "Its role; empty if it is the cluster's."},
                "at": {**_TIME, "description": "Time of the expiry."},
            },
        },
        "undeclaredSuperusers": {**_TEXTS, "description": "Superusers that are not declared as such."},
        "disk": {**_USE, "description": "The fullest data volume."},
        "walDisk": {**_USE, "description": "The fullest WAL volume."},
        "memory": {**_USE, "description": "The member that uses most of its memory request."},
        "unknown": {**_TEXTS, "description": "The fields above that could not be read completely."},
    },
}
_NOT_SEEN = {
    "reason": "WaitingForCluster",
    "message": "no operator has reported on this object. One must watch both its namespace and its cluster's",
}


def _status(**more: Any) -> dict[str, Any]:
    return {
        "type": "object",
        "description": "Written by the operator only.",
        "properties": {**more, **_STATUS},
        "x-kubernetes-preserve-unknown-fields": True,
    }


def _object(
    key: str, schema: dict[str, Any], description: str, status: dict[str, Any], version: str = f"{GROUP}/v1"
) -> dict[str, Any]:
    """The schema of a whole resource; ``key`` is ``spec`` or ``configuration``, ``version`` its ``apiVersion``."""
    return {
        "type": "object",
        "required": ["metadata", key],
        "properties": {
            "apiVersion": {"type": "string", "description": version},
            "kind": {"type": "string", "description": "Kind of the resource."},
            "metadata": {"type": "object"},
            key: {**schema, "description": description},
            "status": status,
        },
    }


def _columns(*columns: tuple[str, str, str]) -> list[dict[str, Any]]:
    return [{"name": name, "type": kind, "jsonPath": path} for name, kind, path in columns]


def _definition(
    names: dict[str, Any], schema: dict[str, Any], columns: list[dict[str, Any]], api_version: str = f"{GROUP}/v1"
) -> dict[str, Any]:
    group, _, name = api_version.partition("/")
    version: dict[str, Any] = {
        "name": name,
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "schema": {"openAPIV3Schema": schema},
    }
    if columns:
        version["additionalPrinterColumns"] = columns
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{names['plural']}.{group}", "labels": dict(LABELS)},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version]},
    }


def _names(kind: str, plural: str, short: str, categories: Sequence[str]) -> dict[str, Any]:
    return {
        "kind": kind,
        "listKind": f"{kind}List",
        "plural": plural,
        "singular": kind.lower(),
        "shortNames": [short],
        **({"categories": list(categories)} if categories else {}),
    }


def postgresql_crd(categories: Sequence[str] = CATEGORIES) -> dict[str, Any]:
    """``postgresqls.acid.zalan.do``; the kind is all lower case."""
    summary = {"type": "string", "description": "Summary: Creating, Updating, Running, or the kind of failure."}
    status = _status(
        PostgresClusterStatus=summary,
        rolledOutGeneration={"type": "integer", "format": "int64", "description": "The generation last rolled out."},
        observedConfiguration=_SEEN_CONFIGURATION,
        readyMembers={"type": "integer", "description": "Number of healthy members."},
        members={"type": "integer", "description": "Number of database pods, for the scale subresource."},
        selector={"type": "string", "description": "Label selector of the database pods, for autoscalers."},
        primary={"type": "string", "description": "Pod of the primary or standby leader; empty if there is none."},
        runningVersion={"type": "string", "description": "Major version that runs; empty if no server answers."},
        dataVolumes={
            "type": "array",
            "items": {"type": "string"},
            "description": "PersistentVolumes that were last known to hold the data.",
        },
        tuning=_TUNING,
        templates=_TEMPLATES,
        tenants=_TENANTS,
        audit=_AUDIT,
        lastChange={
            "type": "object",
            "description": "The last change of the manifest. Problems that began with it name its fields.",
            "properties": {
                "fields": {"type": "array", "items": {"type": "string"}, "description": "The edited fields."},
                "began": {"type": "string", "description": "Time at which the operator saw the change."},
                "completed": {"type": "string", "description": "End of its rollout; empty until then."},
                "digests": {"type": "string", "description": "A digest of each field as it was last rolled out."},
            },
        },
    )
    status["properties"]["conditions"] = {**_STATUS["conditions"], "items": _DETAILED_CONDITION}
    # The summary is not required, because the default must lack it: Argo CD takes an unknown word for a failure.
    status["default"] = dict(UNPROCESSED)
    schema = _object("spec", structural(PostgresqlSpec), "Desired state of one PostgreSQL cluster.", status)
    names = _names("postgresql", "postgresqls", "pg", categories)
    definition = _definition(names, schema, _columns(*POSTGRESQL_COLUMNS))
    definition["spec"]["versions"][0]["subresources"]["scale"] = {
        "specReplicasPath": ".spec.numberOfInstances",
        "statusReplicasPath": ".status.members",
        "labelSelectorPath": ".status.selector",
    }
    return definition


def operator_configuration_crd(categories: Sequence[str] = CATEGORIES) -> dict[str, Any]:
    """``operatorconfigurations.acid.zalan.do``."""
    columns = _columns(
        ("Image", "string", ".configuration.docker_image"),
        ("Cluster-Label", "string", ".configuration.kubernetes.cluster_name_label"),
        ("Service-Account", "string", ".configuration.kubernetes.pod_service_account_name"),
        ("Min-Instances", "integer", ".configuration.min_instances"),
        ("Age", "date", ".metadata.creationTimestamp"),
        ("State", "string", '.status.conditions[?(@.type=="ConfigurationValid")].reason'),
    )
    status = _status() | {"default": {"conditions": [_NOT_READ]}}
    options = with_removed_options(structural(OperatorConfiguration))
    schema = _object("configuration", options, "Settings of the operator.", status)
    names = _names("OperatorConfiguration", "operatorconfigurations", "opconfig", categories)
    return _definition(names, schema, columns)


def postgres_team_crd(categories: Sequence[str] = CATEGORIES) -> dict[str, Any]:
    """``postgresteams.acid.zalan.do``."""
    schema = _object("spec", structural(PostgresTeamSpec), "Teams and members besides the Teams API's.", _status())
    return _definition(_names("PostgresTeam", "postgresteams", "pgteam", categories), schema, [])


def postgres_operation_crd() -> dict[str, Any]:
    """``postgresoperations.pgherd.io``. It has no category, so ``kubectl get all`` does not list it."""
    version = f"{operation.GROUP}/{operation.VERSION}"
    text, timestamp = {"type": "string"}, {"type": "string", "format": "date-time"}
    step = {
        "name": {**text, "description": "Identifier of the step, which is the same in all releases."},
        "state": {**text, "description": "Running, Succeeded or Failed."},
        "message": {**text, "description": "What the step does."},
        "startTime": {**timestamp, "description": "Time at which the step started."},
        "completionTime": {**timestamp, "description": "Time at which the step finished."},
        "before": {
            "type": "object",
            "description": "State before the step. The step is complete once this state has changed.",
            "additionalProperties": text,
        },
    }
    status = {
        "type": "object",
        "description": "Written by the operator only.",
        "properties": {
            "phase": {**text, "description": "Pending, Running, Succeeded or Failed."},
            "stage": {**text, "description": f"The stage that it has reached: {', '.join(StageName)}."},
            "message": {**text, "description": "Progress or result."},
            "startTime": {**timestamp, "description": "Time at which the operation started."},
            "progressTime": {**timestamp, "description": "Time of the last progress, to within a minute."},
            "progressMark": {**text, "description": "Digest of that progress, with which the next is compared."},
            "completionTime": {**timestamp, "description": "Time at which the operation finished."},
            "preconditions": {
                "type": "array",
                "description": "Arguments that the operator checks before it acts.",
                "items": text,
            },
            "steps": {
                "type": "array",
                "description": "Steps in the order in which they started.",
                "items": {"type": "object", "required": ["name"], "properties": step},
            },
        },
    }
    columns = _columns(
        ("Cluster", "string", ".spec.cluster"),
        ("Action", "string", ".spec.action"),
        ("Phase", "string", ".status.phase"),
        ("Stage", "string", ".status.stage"),
        ("Message", "string", ".status.message"),
        ("Age", "date", ".metadata.creationTimestamp"),
    )
    description = "A one-time operation on a PostgreSQL cluster."
    schema = _object("spec", structural(PostgresOperationSpec), description, status, version)
    return _definition(_names(operation.KIND, operation.PLURAL, "pgop", ()), schema, columns, version)


def postgres_database_crd() -> dict[str, Any]:
    """``postgresdatabases.pgherd.io``. With its default status, no tool takes an unseen object for healthy."""
    status = _status(
        cluster={"type": "string", "description": "The cluster that the object names, as NAMESPACE/NAME."},
        servedBy={"type": "string", "description": "The cluster with which the object was last ready."},
        database={"type": "string", "description": "Its database there."},
        secret={"type": "string", "description": "The Secret with its login."},
        expires={"type": "string", "description": "For a branch: the time at which it is dropped."},
    )
    waiting = [
        {"type": "Ready", "status": "False", **_NOT_SEEN},
        {"type": "Reconciling", "status": "True", **_NOT_SEEN},
    ]
    status["default"] = {**UNPROCESSED, "conditions": waiting}
    ready = '.status.conditions[?(@.type=="Ready")]'
    columns = _columns(
        ("Cluster", "string", ".status.cluster"),
        ("Database", "string", ".status.database"),
        ("Secret", "string", ".status.secret"),
        ("Ready", "string", f"{ready}.status"),
        ("Reason", "string", f"{ready}.reason"),
        ("Message", "string", f"{ready}.message"),
    )
    columns[-1]["priority"] = 1
    version, description = postgres_database.API_VERSION, "A database, a login and a Secret for one application."
    schema = _object("spec", structural(postgres_database.PostgresDatabaseSpec), description, status, version)
    return _definition(_names(postgres_database.KIND, postgres_database.PLURAL, "pgdb", ()), schema, columns, version)


def crds(categories: Sequence[str] = CATEGORIES) -> list[dict[str, Any]]:
    """All manifests, ready to apply. ``categories`` is the option ``crd_categories``."""
    return [
        postgresql_crd(categories),
        operator_configuration_crd(categories),
        postgres_team_crd(categories),
        postgres_operation_crd(),
        postgres_database_crd(),
    ]
