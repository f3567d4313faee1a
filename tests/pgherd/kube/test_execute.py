"""The mark at the end of a command's output is found wherever the connection splits it."""

from __future__ import annotations

from itertools import combinations

from pgherd.kube.execute import Receipt

OUTPUT = b"the end-\nends with end"


def test_every_split_gives_the_same_output() -> None:
    for first, second in combinations(range(len(OUTPUT + Receipt().mark)), 2):
        receipt = Receipt(1)
        sent = OUTPUT + receipt.mark
        received = receipt.unmarked(1, sent[:first]) + receipt.unmarked(1, sent[first:second])
        was_due = receipt.is_due
        assert received + receipt.unmarked(1, sent[second:]) == OUTPUT
        assert (was_due, receipt.is_due) == (False, True)


def test_an_answer_is_not_withheld() -> None:
    assert Receipt(1).unmarked(1, b"end\n") == b"end\n"


def test_one_output_may_overtake_the_other() -> None:
    receipt = Receipt(1, 2)
    receipt.unmarked(2, receipt.mark)
    assert not receipt.is_due
