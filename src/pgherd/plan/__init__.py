"""Computes a plan from the observed and the desired state. All functions are pure: no I/O and no clock.

==============================  ==============================================================================
``planner``                     the list of concerns, with their order and dependencies
``disturbance``                 the precedence of actions that disturb clients
``windows``, ``rollout_slots``  when such actions have to wait
``cluster``, ``context``        the input of every concern
``plan``, ``steps``             the data types of a plan
``apply``                       when a child object must be written
``takeover``                    adoption of a cluster from the Zalando operator
``releases``                    which pods, volumes and previous data a step lets go, and whether it may
==============================  ==============================================================================

Each folder has one subject, which its ``__init__`` states. ``docs/develop/architecture.md`` lists them.
"""
