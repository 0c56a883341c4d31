# SPDX-License-Identifier: Apache-2.0
"""The file system passes the test suite that fsspec provides for its implementations."""

import pytest

import meshsync as ms

abstract = pytest.importorskip("fsspec.tests.abstract")


class Fixtures(abstract.AbstractFixtures):
    @pytest.fixture(scope="class")
    @classmethod
    def fs(cls, tmp_path_factory):
        from meshsync.fs import MeshFileSystem

        with ms.open(tmp_path_factory.mktemp("node"), network=False) as node:
            node.space("lab")
            yield MeshFileSystem(node.path, network=False)

    @pytest.fixture
    def fs_path(self):
        return "lab/files"

    @pytest.fixture
    def supports_empty_directories(self):
        return False


class TestCopy(abstract.AbstractCopyTests, Fixtures):
    pass


class TestGet(abstract.AbstractGetTests, Fixtures):
    pass


class TestPut(abstract.AbstractPutTests, Fixtures):
    pass


class TestOpen(abstract.AbstractOpenTests, Fixtures):
    pass


class TestPipe(abstract.AbstractPipeTests, Fixtures):
    pass
