"""Deleting a data directory."""

import pytest

from pgarchive.data_directory import CONTROL
from pgherd_instance.postgres.data_directory import delete_data
from pgherd_instance.system.errors import InstanceError


def test_the_data_behind_a_link_stays_complete(tmp_path):
    control, link = tmp_path / "elsewhere" / CONTROL, tmp_path / "data"
    control.parent.mkdir(parents=True)
    control.touch()
    link.symlink_to(tmp_path / "elsewhere")
    with pytest.raises(InstanceError, match="is a link"):
        delete_data(link)
    assert control.exists()
