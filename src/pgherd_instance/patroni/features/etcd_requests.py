"""Changes etcd for the operator, which has no access to it. Both requests need the password of the REST API.

* ``POST /release`` with ``leader`` and ``version`` ends the lock of a leader that the operator knows to be dead. If
  that member has started again, the lock has another version, and the answer is 409.
* ``POST /forget`` says that the cluster is being deleted. The last member that stops then removes the keys. A leader
  that still ran would write them again.
"""

from __future__ import annotations

import logging
from http import HTTPStatus
from typing import Any

from patroni.api import check_access
from patroni.exceptions import DCSError
from patroni.postgresql.misc import PostgresqlState

from pgherd_instance.dcs.etcd_keys import keys_of
from pgherd_instance.dcs.kubernetes_api import Api, ApiError
from pgherd_instance.system.patching import Original, add

logger = logging.getLogger(__name__)


def install() -> None:
    add("patroni.ha.Ha.is_deleted", False)
    add("patroni.api.RestApiHandler.do_POST_release", check_access(_answer_release))
    add("patroni.api.RestApiHandler.do_POST_forget", check_access(_answer_deletion))


def delete_keys_after_shutdown(shutdown: Original, ha: Any) -> None:
    shutdown(ha)
    if ha.is_deleted and not ha.state_handler.is_running():
        _delete_keys(ha.dcs, Api.of(ha.patroni.config))


def _answer_release(handler: Any) -> None:
    if (request := handler._read_json_content()) is None:
        return
    leader, version = request.get("leader"), request.get("version")
    if not (isinstance(leader, str) and isinstance(version, str)):
        handler.write_response(HTTPStatus.BAD_REQUEST, "leader and version must be strings")
        return
    try:
        handler.write_response(*_release(handler.server.patroni.dcs, leader, version))
    except DCSError as error:
        handler.write_response(HTTPStatus.SERVICE_UNAVAILABLE, str(error))


def _release(dcs: Any, leader: str, version: str) -> tuple[int, str]:
    """Raises DCSError."""
    keys = keys_of(dcs)
    if (lock := keys.get("leader")) is None:
        return HTTPStatus.OK, "the lock is free"
    if (lock.value, lock.version) != (leader, version) or leader == dcs._name or not keys.expire("leader", lock):
        return HTTPStatus.CONFLICT, "the lock has changed, or its holder is alive"
    logger.warning("released the leader lock of %s, which the operator reports as dead", leader)
    return HTTPStatus.OK, "released"


def _answer_deletion(handler: Any) -> None:
    if handler._read_json_content(body_is_optional=True) is not None:
        handler.server.patroni.ha.is_deleted = True
        handler.write_response(HTTPStatus.OK, "the last member that stops removes the keys")


def _delete_keys(dcs: Any, api: Api | None) -> None:
    """This member has published its stop before it reads. So of two that stop together, one sees both stopped."""
    try:
        dcs._client._kv_cache = None  # Read from etcd itself, through its quorum.
        dcs._ctl = True
        others = [member for member in dcs.get_cluster().members if member.name != dcs._name]
        if all(member.state == PostgresqlState.STOPPED for member in others):
            _withdraw_identifier(api)
            if not dcs.delete_cluster():
                raise DCSError("the request has failed")
            logger.info("removed the keys below %s from etcd", dcs.client_path(""))
    except DCSError as error:
        logger.warning("the keys below %s stay in etcd: %s", dcs.client_path(""), error)


def _withdraw_identifier(api: Api | None) -> None:
    """If the deletion is interrupted, the copy must not say that the empty store has a cluster."""
    try:
        if api is not None:
            api.patch(f"configmaps/{api.scope}-config", annotations={"initialize": None})
    except ApiError as error:
        logger.warning("cannot remove the system identifier from its copy: %s", error)
