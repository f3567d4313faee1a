"""``pgherd create`` refuses the names with which a cluster would fail later."""

import pytest

from pgherd.cli.changes import create
from pgherd.client.manifests.new_manifest import Choices
from pgherd.errors import ManifestError


@pytest.mark.parametrize(("name", "fix"), [("PhotoLib", "use --database photolib"), ("pg_app", "another --database")])
def test_a_database_needs_roles_and_secrets(name, fix):
    with pytest.raises(ManifestError, match=fix):
        create.show("acid-photo", "", Choices(database=name))
