"""A private server recovers a copy at its first attempt."""

from __future__ import annotations

import os
import shutil

import pytest

from pgherd_instance.postgres.replay import replay
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import VolumeLayout
from tests.pgarchive.databases import restore_command, source
from tests.pgarchive.servers import MAJOR
from tests.pgherd_instance.postgres.private_programs import programs_of
from tests.support.servers.postgresql_server import binaries

pytestmark = pytest.mark.system


def test_neither_fs_group_nor_more_prepared_transactions_stop_a_recovery(tmp_path):
    programs = programs_of(binaries(MAJOR), tmp_path)
    with source(MAJOR) as original:
        layout, settings = VolumeLayout(original.database.data), {"restore_command": restore_command(original.root)}
        shutil.copytree(layout.data, layout.staging)
        with original.database.running(**original.archiving, max_prepared_transactions="5") as connection:
            connection.execute("BEGIN; CREATE TABLE pending (); PREPARE TRANSACTION 'pending'")

        layout.staging.chmod(0o2770)
        with pytest.raises(InstanceError):
            replay(layout.staging, programs, settings, os.environ)
        layout.make_private()
        replay(layout.staging, programs, settings, os.environ)
        assert len(os.listdir(layout.staging / "pg_twophase")) == 1
