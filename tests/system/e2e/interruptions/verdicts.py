"""The ways in which a cell fails. A test of a released version names the one that it expects."""


class CommitsDiscarded(AssertionError):
    """An acknowledged commit is gone, although it survived the fault, and the user agreed to no loss."""


class TwoWriters(AssertionError):
    """Two servers acknowledged writes at the same time."""


class WritesDoNotReturn(AssertionError):
    """Neither waiting nor the printed cures brought the writes back."""


class FalseStatus(AssertionError):
    """The status contradicts what the application sees."""


class NotRestorable(AssertionError):
    """The archive does not give back the data that the cluster ended with."""


class PhaseMissed(AssertionError):
    """The system was not in the cell's phase, so the cell has shown nothing."""
