"""The Secrets with the passwords of roles."""
