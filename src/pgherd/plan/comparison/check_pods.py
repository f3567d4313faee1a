"""Finds the pods of a template check, and reads their result."""

from __future__ import annotations

from dataclasses import dataclass

from pgherd.desired.context import Context
from pgherd.desired.template_check import CONTAINER, check_name
from pgherd.facts.objects.pods import ContainerStatus, Pod, troubles
from pgherd.facts.observed import Observed
from pgjobs.keys import CHECK_OMISSIONS

_NO_IMAGE = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")
_INTERRUPTED = (128, 137, 143)
"""Exit codes that say nothing about members: the image has no shell, or the container was killed."""


@dataclass(frozen=True)
class CheckPods:
    """``mounting`` tries extensions as image volumes. ``last`` uses init containers, and only its failure counts."""

    mounting: Pod | None = None
    last: Pod | None = None

    @staticmethod
    def of(observed: Observed, candidate: Context) -> CheckPods:
        """Return the pods that try the image and extensions of ``candidate``. Raises ManifestError."""
        mounting, last = (observed.child("Pod", check_name(candidate, image_volumes=way)) for way in (True, False))
        return CheckPods(
            mounting if isinstance(mounting, Pod) and mounting is not last else None,
            last if isinstance(last, Pod) else None,
        )

    @property
    def existing(self) -> list[Pod]:
        return [pod for pod in (self.mounting, self.last) if pod is not None]

    @property
    def passed(self) -> Pod | None:
        """Look at the container instead of the phase, because an injected sidecar may never exit."""
        for pod in self.existing:
            status = pod.container(CONTAINER)
            if status is not None and status.state.terminated is not None and not status.state.terminated.exit_code:
                return pod
        return None

    def refusal(self, *, strict: bool) -> str:
        """Return why members would not work; empty if that is not known. With ``strict``, any failure counts."""
        if self.last is None or not (failure(self.last) if strict else _refuses(self.last)):
            return ""
        return "; ".join(dict.fromkeys(filter(None, map(failure, self.existing))))


def warnings(pod: Pod) -> str:
    """Return what a pod that passed did not try, and what it found that stops no member."""
    status = pod.container(CONTAINER)
    ended = status.state.terminated if status is not None else None
    parts = (pod.metadata.annotations.get(CHECK_OMISSIONS, ""), " ".join(ended.message.split()) if ended else "")
    return "; ".join(filter(None, parts))


def failure(pod: Pod) -> str:
    """Return why the pod has failed or does not start; empty if no reason is known."""
    ended = (pod.status.message or "the pod failed") if pod.status.phase == "Failed" else ""
    found = "; ".join(troubles(pod)).removeprefix(f"container {CONTAINER}: ").removeprefix("ended with exit code 1: ")
    return found or ended


def is_same_refusal(earlier: str, later: str) -> bool:
    """True if both are failed pulls. A kubelet alternates between two messages, which would each raise an event."""
    return all(any(reason in text for reason in _NO_IMAGE) for text in (earlier, later))


def _refuses(pod: Pod) -> bool:
    statuses = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    return any(_has_failed(one) for one in statuses if one.name == CONTAINER or one.name.startswith("extension-"))


def _has_failed(status: ContainerStatus) -> bool:
    waiting, ended = status.state.waiting, status.state.terminated
    if waiting is not None:
        return waiting.reason in _NO_IMAGE
    return ended is not None and ended.exit_code not in (0, *_INTERRUPTED)
