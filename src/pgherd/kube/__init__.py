"""Kubernetes access: API client, informer caches, work queue and leader election.

Client:

* ``client.py``: ``Kube``, with all API verbs; ``reader.py``: the read-only verbs
* ``resources.py``: supported kinds; ``views.py``: response decoding; ``api_errors.py``: error responses
* ``connection.py``: the HTTP pool; ``call.py``: one request; ``budget.py``: the rate limit
* ``credentials.py``: authentication; ``official.py``: imports from the official client; ``identity.py``: requests on
  behalf of a console user; ``impersonation.py``: a kubeconfig's ``as``
* ``light_client.py``, ``plain_connection.py``, ``websocket.py``, ``kubeconfig.py``: for commands that start quickly
* ``execute.py``: commands in a container; ``attended_command.py``: kills such a command if its caller disconnects;
  ``receipt.py``: keeps its connection until all output has arrived; ``exec_pipe.py``: a pipe between two pods
* ``port_forward.py``: connections to a pod's port
* ``jobs.py``: requests to a database pod; ``conversation.py``: several on one connection
* ``adoption.py``: ownership of fields that the Zalando operator wrote; ``events.py``: the event recorder

Caches:

* ``caches.py``: all kinds; ``store.py``: the objects of one kind; ``informer.py``: keeps a store up to date
* ``significance.py``: changes that trigger a reconcile; ``optional.py``: kinds whose CRD may not be installed
* ``heartbeats.py``: nodes that are late to renew their Lease

Scheduling:

* ``queue.py``: the work queue
* ``election.py``: leader election; ``lock.py``: the leader record; ``fence.py``: the check before each write
"""
