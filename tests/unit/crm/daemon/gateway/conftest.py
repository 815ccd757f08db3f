"""A node with a real gateway, and a user's certificate, for all tests of a file."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from gateway_standin import Node


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("gateway")) as made:
        yield made


@pytest.fixture(scope="module")
def alice(node: Node) -> Path:
    return node.user("alice")
