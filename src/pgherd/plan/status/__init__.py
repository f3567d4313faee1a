"""The status of a cluster. ``derive`` assembles it from ``facts``, and the other modules derive its conditions."""
