"""Asks members to change keys in etcd."""

from __future__ import annotations

import asyncio
import logging
from http import HTTPStatus

from pgherd.errors import PatroniError, Unreachable
from pgherd.patroni.client import Members
from pgherd.plan.store_steps import DeleteWithKeys, ReleaseInEtcd

logger = logging.getLogger(__name__)

TIMEOUT = 3.0


async def release(patroni: Members, step: ReleaseInEtcd) -> bool:
    """Return True if the lock is free, and False if it has changed or all members run Spilo.

    All members are asked at once, because some may be on the leader's node. Raises the last error if none can tell.
    """
    failure: PatroniError | Unreachable = Unreachable(f"no member runs that could {step.describe()}")
    unable = 0
    requests = [
        asyncio.create_task(patroni.at(address, TIMEOUT).release(step.lock.holder, step.lock.etcd_version))
        for address in step.addresses
    ]
    try:
        for request in asyncio.as_completed(requests):
            try:
                await request
            except (PatroniError, Unreachable) as error:
                code = error.code if isinstance(error, PatroniError) else None
                unable += code == HTTPStatus.NOT_IMPLEMENTED
                if code == HTTPStatus.CONFLICT or unable == len(requests):
                    return False
                failure = error
            else:
                return True
    finally:
        for task in requests:
            task.cancel()
        await asyncio.gather(*requests, return_exceptions=True)
    raise failure


async def delete_keys(patroni: Members, step: DeleteWithKeys) -> None:
    """Only log a failure, which must not block the deletion. No other cluster will find the keys that stay."""
    try:
        await patroni.at(step.address, TIMEOUT).delete_keys()
    except (PatroniError, Unreachable) as error:
        logger.info("%s/%s: the cluster's keys may stay in etcd: %s", step.namespace, step.name, error)
