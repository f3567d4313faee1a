"""Patches that work around a defect. Each can go when the defect is fixed."""
