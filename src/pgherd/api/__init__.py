"""Models of the public API. Validation is strict and reports all errors at once.

====================  ==============================================================================
``manifest/``         the ``postgresql``, ``PostgresTeam`` and ``PostgresDatabase`` resources
``configuration/``    the operator's options, in both of their forms
``reference/``        documentation of fields and options, generated from the models
``conditions``        the values of the status
``crd``               the CustomResourceDefinitions, generated from the models
====================  ==============================================================================
"""

from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import default_configuration, overridden, parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.manifest.postgres_team import PostgresTeam, parse_postgres_team
from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql, schema_faults
from pgherd.api.types import KUBERNETES_VERSIONS, POSTGRES_VERSIONS

__all__ = [
    "KUBERNETES_VERSIONS",
    "POSTGRES_VERSIONS",
    "OperatorConfiguration",
    "Origin",
    "PostgresTeam",
    "Postgresql",
    "default_configuration",
    "overridden",
    "parse_configmap",
    "parse_operator_configuration",
    "parse_postgres_team",
    "parse_postgresql",
    "schema_faults",
]
