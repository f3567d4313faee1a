"""The exception with which admission answers an object that it does not accept."""

from __future__ import annotations

from pgherd.facts.objects.tenants import Answer, TenantReason


class Refusal(Exception):
    def __init__(self, reason: TenantReason, problem: str, fix: str = "") -> None:
        self.answer = Answer(reason, f"{problem}. To fix: {fix}" if fix else problem)
