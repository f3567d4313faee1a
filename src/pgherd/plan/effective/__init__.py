"""Decides which parts of an edit the members may get. Start with :mod:`pgherd.plan.effective.checks`."""
