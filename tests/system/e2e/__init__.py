"""End-to-end tests. This is a package, so that fixtures of package scope end with it."""
