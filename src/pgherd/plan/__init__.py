"""Computes a plan from the observed and the desired state. All functions are pure: no I/O and no clock.

==============================  ==============================================================================
``planner``                     the list of concerns, with their order and dependencies
``disturbance``                 the precedence of actions that disturb clients
``windows``, ``rollout_slots``  when such actions have to wait
``cluster``, ``context``        the input of every concern
``plan``, ``steps``             the data types of a plan
``apply``                       when a child object must be written
``status/``                     the status and conditions of the resource
``takeover``                    adoption of a cluster from the Zalando operator
``members/``                    scaling, configuration and rolling updates; ``causes`` lists why pods restart
``operations/``                 switchovers, upgrades, restores and other ``PostgresOperation`` actions
``leadership/``                 switchover candidates, dead leaders, standby clusters
``databases/``                  Secrets, roles, databases and the objects in them
``volumes/``                    resizing, disk space and retained data
``children/``                   poolers, backup jobs, event streams and the service account
``deletion/``                   the finalizer and the tear-down
``comparison/``                 comparison of live and desired objects
==============================  ==============================================================================
"""
