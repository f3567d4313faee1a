"""When the supervisor's helpers are due."""

from __future__ import annotations

import pytest

from pgarchive.restore.restore import MARK
from pgherd_instance.supervisor.helper_processes import UnfinishedRestore
from pgherd_instance.system import lock
from pgherd_instance.system.volume import REPLAYING, VolumeLayout


@pytest.mark.parametrize("marker", [MARK, REPLAYING])
def test_an_unfinished_restore_is_deleted_only_after_its_time_and_without_a_job(tmp_path, marker):
    layout = VolumeLayout(tmp_path / "data")
    layout.new.mkdir()
    expired, recent = UnfinishedRestore(layout, seconds=0), UnfinishedRestore(layout)
    assert not expired(), "the new data of an upgrade is not its business"
    (layout.new / marker).touch()
    with lock.held(layout.directory):
        assert not expired()
    assert expired() == ["pgherd_instance", "delete-restore"]
    assert not recent()
