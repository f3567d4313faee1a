"""Requests to the operator: operations, approvals and personal logins."""
