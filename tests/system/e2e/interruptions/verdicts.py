"""The ways in which a cell fails. A test of an earlier version names the one that it expects."""


class CommitsDiscarded(AssertionError):
    """An acknowledged commit is gone, although it survived the fault, and the user agreed to no loss."""


class TwoWriters(AssertionError):
    """Two servers acknowledged writes at the same time."""


class WritesDoNotReturn(AssertionError):
    """Neither waiting nor the printed cures brought the writes back."""


class CureFails(AssertionError):
    """A command that the status prints is refused, or waits for what it should cure."""


class NeverEnds(AssertionError):
    """An operation or its command still runs, although the fault is over."""


class WrongOutcome(AssertionError):
    """A cancelled operation took effect, one that had to complete did not, or its result says the opposite."""


class Leftovers(AssertionError):
    """An operation that took no effect has left a job, a copy of the data, or objects in the database."""


class FalseStatus(AssertionError):
    """The status contradicts what the application sees."""


class NotRestorable(AssertionError):
    """The archive does not give back the data that the cluster ended with."""


class PhaseMissed(AssertionError):
    """The system was not in the cell's phase, so the cell has shown nothing."""
