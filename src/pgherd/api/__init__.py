"""Models of the public API. Validation is strict and reports all errors at once.

====================  ==============================================================================
``manifest/``         the ``postgresql``, ``PostgresTeam`` and ``PostgresDatabase`` resources
``configuration/``    the operator's options, in both of their forms
``reference/``        documentation of fields and options, generated from the models
``conditions``        the values of the status
``crd``               the CustomResourceDefinitions, generated from the models
====================  ==============================================================================

This file imports nothing, because a command that needs only a constant must not build every model.
"""
