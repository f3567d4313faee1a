"""Deleting a data directory."""

import pytest

from pgarchive.data_directory import CONTROL
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.system.errors import InstanceError


def test_the_data_behind_a_link_stays_complete(tmp_path):
    control, link = tmp_path / "elsewhere" / CONTROL, tmp_path / "data_new"
    control.parent.mkdir(parents=True)
    control.touch()
    link.symlink_to(tmp_path / "elsewhere")
    with pytest.raises(InstanceError, match="is a link"):
        delete_scratch(link)
    assert control.exists()


def test_a_shared_tablespace_is_deleted_with_its_last_user(tmp_path):
    """A copy has the original's link if the tablespace was created while it was copied."""
    tables = tmp_path / "space" / "PG_18_202506291"
    tables.mkdir(parents=True)
    for data in (tmp_path / "data", tmp_path / "data_new"):
        (data / "pg_tblspc").mkdir(parents=True)
        (data / "pg_tblspc" / "16384").symlink_to(tables.parent)
        (data / "PG_VERSION").write_text("18\n")
    delete_scratch(tmp_path / "data_new")
    assert tables.exists()
    delete_scratch(tmp_path / "data")
    assert not tables.exists()


@pytest.mark.parametrize("name", ["data", "data_7301", "data_spare_7301", "data_fallback"])
def test_data_that_has_served_is_no_scratch(tmp_path, name):
    control = tmp_path / name / CONTROL
    control.parent.mkdir(parents=True)
    control.touch()
    with pytest.raises(InstanceError, match="holds data"):
        delete_scratch(tmp_path / name)
    assert control.exists()
