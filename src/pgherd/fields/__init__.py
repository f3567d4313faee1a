"""Information about fields and options that is available without the slow import of the models.

Two files hold it. They are generated from the models, and a test fails if one is out of date:

==================  ================================================================================
``fields.json``     schemas, names and defaults, from :mod:`pgherd.api.reference.fields`
``costs.json``      what a change costs, as the planner computes it
==================  ================================================================================

:mod:`pgherd.fields.paths` formats field paths and values for messages. :mod:`pgherd.fields.operation_kinds` describes
the actions of a ``PostgresOperation``.
"""
