"""Only a cached configuration without a source would make Patroni ignore ``spec.standby``."""

from __future__ import annotations

import pytest

from pgherd_instance.supervisor import stored_role
from pgherd_instance.system import cached_configuration


@pytest.mark.parametrize(
    ("cached", "is_writable"),
    [
        ('{"ttl": 30}', True),
        ('{"ttl": 30, "standby_cluster": {"host": "acid-b"}}', False),
        (None, False),
        ("{}", False),
        ("{", False),
        ("[1]", False),
    ],
)
def test_the_role_on_a_volume(tmp_path, cached, is_writable):
    if cached is not None:
        (tmp_path / cached_configuration.FILE).write_text(cached)
    assert stored_role.is_of_writable_cluster(tmp_path) is is_writable
