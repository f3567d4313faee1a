"""Kubernetes access: API client, informer caches, work queue and leader election.

Client:

* ``client.py``: ``Kube``, with all API verbs; ``reader.py``: the read-only verbs
* ``resources.py``: supported kinds; ``views.py``: response decoding; ``api_errors.py``: error responses
* ``connection.py``: requests; ``pool.py``: their connections, also through proxies; ``call.py``: one request;
  ``official.py``: imports from the official client
* ``budget.py``: the rate limit; ``throttling.py``: a command's wait after a 429
* ``kubeconfig.py``: files and contexts; ``api_server.py``: a ``cluster``; ``logins.py``, ``auth_provider.py``,
  ``impersonation.py``: a ``user``; ``credentials.py``: loads and renews all of these
* ``identity.py``: requests on behalf of a console user
* ``light_client.py``, ``plain_connection.py``, ``websocket.py``: for commands that start quickly
* ``execute.py``: commands in a container; ``attended_command.py``: kills such a command if its caller disconnects;
  ``exec_pipe.py``: a pipe between two pods
* ``port_forward.py``: connections to a pod's port
* ``jobs.py``: requests to a database pod; ``conversation.py``: several on one connection
* ``adoption.py``: ownership of fields that the Zalando operator wrote; ``events.py``: the event recorder

Caches:

* ``caches.py``: all kinds; ``store.py``: the objects of one kind; ``informer.py``: keeps a store up to date
* ``significance.py``: changes that trigger a reconcile; ``optional.py``: kinds whose CRD may not be installed
* ``heartbeats.py``: nodes that are late to renew their Lease

Scheduling:

* ``queue.py``: the work queue
* ``election.py``: leader election; ``lock.py``: the leader record; ``lease_guard.py``: the check before each write
"""
