"""One source and one receiver for all tests of this folder."""

from __future__ import annotations

import pytest

from tests.support.servers.masking_pair import running_pair


@pytest.fixture(scope="package", params=[18, pytest.param(15, marks=pytest.mark.long)])
def servers(request):
    with running_pair(source=request.param) as running:
        yield running


@pytest.fixture
def pair(servers):
    """Both databases are empty. Afterwards, the source has no role or session of the copy."""
    servers.source.renew()
    servers.target.renew()
    yield servers
    assert servers.source.ask("SELECT rolname FROM pg_roles WHERE rolname ~ '^pgherd_'") == []
