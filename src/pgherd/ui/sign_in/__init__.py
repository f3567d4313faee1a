"""Sign-in for the shared console. The OpenID Connect issuer authenticates; the API server authorises."""
