"""The fixture for pytest. Activate it with `pytest_plugins = ["millstream.pytest_plugin"]` in conftest.py or in a test module."""

from collections.abc import Iterator

import pytest

from .testing import node


def _millstream_node(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The endpoint of a new node. During the test, `Client()` connects to it, and ignores the variables for any other cluster."""
    with node() as endpoint:
        for name in ("USER", "PASSWORD", "PASSWORD_FILE", "TLS_CA", "TLS_CERT", "TLS_KEY"):
            monkeypatch.delenv(f"MILLSTREAM_{name}", raising=False)
        monkeypatch.setenv("MILLSTREAM_ENDPOINTS", endpoint)
        yield endpoint


millstream_node = pytest.fixture(_millstream_node, name="millstream_node")
