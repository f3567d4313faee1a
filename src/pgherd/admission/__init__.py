"""The optional validating admission webhook (spec lifecycle W-19).

* ``review``: decides on one request (pure)
* ``certificate``: issues and renews the certificate that all operators share
* ``webhook``: the server, and the registration of its certificate
"""
