"""Talking to Kubernetes: one connection, caches that stay true, a queue per cluster, one leader.

Reading and writing
    * ``client.py``: ``Kube``, the verbs; ``execute.py``: commands in a container; ``attended_command.py``: the program
      there that ends a command whose caller is gone; ``exec_pipe.py``: from one pod into another; ``port_forward.py``:
      connections to a port of a pod
    * ``resources.py``: the kinds; ``views.py``: how an answer is decoded; ``api_errors.py``: how a refusal becomes an
      error
    * ``connection.py``: HTTP; ``credentials.py``: where the server is and who we are; ``budget.py``: requests per
      second; ``official.py``: what is taken from the official client
    * ``reader.py``: the verbs that only read; ``call.py``: one request, whichever connection sends it
    * ``plain_connection.py``: a small connection for read-only commands; ``kubeconfig.py``: where it finds the server
    * ``identity.py``: calls in the name of a person of the console
    * ``adoption.py``: fields that the reference operator wrote
    * ``events.py``: events on a resource

Following
    * ``caches.py``: all kinds; ``store.py``: the objects of one kind; ``informer.py``: how a store is kept true
    * ``significance.py``: which changes matter; ``optional.py``: kinds that exist once somebody installs them

Working
    * ``queue.py``: which cluster is next
    * ``election.py``: who leads; ``lock.py``: where that is written down; ``fence.py``: what each write
      asks first
"""
