"""Warnings about a valid manifest: parts that are skipped, corrected or risky (spec api 2.7).

All such warnings originate here, so ``pgherd validate``, the condition ``ConfigurationValid`` and events use the same
text.
"""
