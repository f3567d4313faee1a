"""The images that pgherd asked for, which admission webhooks may rewrite.

Signature checks append a digest, and mirrors replace the registry. So a pod template records its images in an
annotation, and comparisons with the manifest use that record.
"""

from __future__ import annotations

from collections.abc import Mapping

from pgjobs.keys import REQUESTED_IMAGES


def images_record(images: Mapping[str, str]) -> str:
    return ",".join(f"{container}={image}" for container, image in sorted(images.items()))


def requested_images(annotations: Mapping[str, str]) -> dict[str, str]:
    """Map containers to images; empty for the pods of earlier releases and of the Zalando operator."""
    entries = (entry.partition("=") for entry in annotations.get(REQUESTED_IMAGES, "").split(","))
    return {container: image for container, _, image in entries if image}
