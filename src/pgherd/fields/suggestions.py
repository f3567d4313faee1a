"""The name that was probably meant by a misspelled one.

A wrong suggestion costs more than none. So names are compared word by word: ``pooler_image`` is not a misspelled
``docker_image``, although most letters agree.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from difflib import SequenceMatcher

WORD = 0.66
"""Least similarity of two words with a typing error: ``tll`` and ``ttl`` have 0.67, ``role`` and ``label`` 0.44."""
WHOLE = 0.9
"""The same for names whose words are separated differently: ``max_conections`` and ``maxconnections``."""
WRONG_LETTERS = 2
"""Most letters that typing errors change in a word. Unrelated long words can share more, such as ``tion``."""
_SYNONYMS = {"retention": "retain"}
_WORDS = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|[0-9]+")


def nearest(name: str, candidates: Iterable[str]) -> str:
    """The candidate that is meant; empty if none is similar, or several are equally similar."""
    scores: dict[str, float] = {}
    for candidate in candidates:
        if candidate != name and (score := _similarity(name, candidate)):
            scores[candidate] = score
    best = max(scores.values(), default=0)
    found = [candidate for candidate, score in scores.items() if score == best]
    return found[0] if len(found) == 1 else ""


def _similarity(name: str, candidate: str) -> float:
    """0 for names that mean different things."""
    words, others = _words(name), _words(candidate)
    if "".join(words) == "".join(others):
        return 1
    if len(words) == len(others):
        ratios = [_word_ratio(one, other) for one, other in zip(words, others, strict=True)]
        return sum(ratios) / len(ratios) if min(ratios, default=0) >= WORD else 0
    whole = _ratio("".join(words), "".join(others))
    if whole >= WHOLE:
        return whole
    is_part = (len(words) > 1 and _is_part(words, others)) or others == [*words, "name"]
    return len(words) / len(others) * WORD if is_part else 0


def _is_part(words: Sequence[str], others: Sequence[str]) -> bool:
    """True for ``pooler_image`` and ``connection_pooler_image``: a word was left out at the beginning or the end."""
    return list(words) in (list(others[: len(words)]), list(others[-len(words) :]))


def _words(name: str) -> list[str]:
    return [word.lower() for word in _WORDS.findall(name)]


def _word_ratio(word: str, candidate: str) -> float:
    """0 unless the word is the candidate's synonym, abbreviation, extension or misspelling."""
    if candidate in (word, _SYNONYMS.get(word)):
        return 1
    matcher = SequenceMatcher(None, word, candidate)
    shared = sum(block.size for block in matcher.get_matching_blocks())
    shorter, longer = sorted((len(word), len(candidate)))
    return matcher.ratio() if shared == shorter or longer - shared <= WRONG_LETTERS else 0


def _ratio(one: str, other: str) -> float:
    return 1 if one == other else SequenceMatcher(None, one, other).ratio()
