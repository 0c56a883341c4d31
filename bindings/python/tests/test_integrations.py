# SPDX-License-Identifier: Apache-2.0
"""The fsspec, MLflow and OpenLineage integrations. Tests of missing packages are skipped."""

import json
import os
import subprocess
import sys
import tomllib

import pytest

import meshsync as ms

# MLflow sends telemetry unless that is disabled before the import. Its file store, which these
# tests use, must be enabled explicitly.
os.environ.update(MLFLOW_DISABLE_TELEMETRY="true", DO_NOT_TRACK="true",
                  MLFLOW_ALLOW_FILE_STORE="true")
PROJECT = os.path.join(os.path.dirname(__file__), "..", "..", "..", "pyproject.toml")


def entry_points(group):
    with open(PROJECT, "rb") as file:
        return tomllib.load(file)["project"]["entry-points"][group]


@pytest.fixture
def files(node):
    """The node's fsspec file system, looked up by its protocol name."""
    fsspec = pytest.importorskip("fsspec")
    for name, target in entry_points("fsspec.specs").items():
        fsspec.register_implementation(name, target.replace(":", "."), clobber=True)
    node.space("lab")
    return fsspec.filesystem("meshsync", node=node.path)


@pytest.mark.optional
def test_values_are_files(files, space):
    import fsspec

    url = "meshsync://lab/models/a/weights.bin"
    with fsspec.open(url, "wb", node=space.node.path) as file:
        file.write(b"12")
        file.write(b"34")
    assert space.table("models")["a/weights.bin"] == b"1234"
    with fsspec.open(url, "ab", node=space.node.path) as file:
        file.write(b"5")
    assert files.cat_file(url, 1, 4) == b"234" and files.cat(url) == b"12345"
    with files.open("lab/models/a/ü.txt", "w", encoding="utf-8") as file:
        file.write("wörds")
    assert files.read_text("lab/models/a/ü.txt", encoding="utf-8") == "wörds"
    space.table("models")["text"] = "a str"
    assert files.cat("lab/models/text") == b"a str"
    with pytest.raises(FileExistsError):
        files.pipe_file(url, b"", mode="create")
    before = files.ukey(url)
    files.pipe_file(url, b"54321")
    assert files.ukey(url) != before and files.size(url) == 5


@pytest.mark.optional
def test_folders_are_parts_of_keys(files, space):
    table = space.table("t")
    table.update({"a": b"1", "a/b": b"22", "a/c/d": b"", "a-": b"", "z//z": b"", "/": b"", "n": 5})
    space.counters("served").add("x")
    assert files.ls("", detail=False) == ["lab"]
    assert files.ls("meshsync://lab/", detail=False) == ["lab/t"]
    assert [(one["name"], one["type"], one["size"]) for one in files.ls("lab/t")] == [
        ("lab/t/a", "file", 1), ("lab/t/a-", "file", 0), ("lab/t/a", "directory", 0),
        ("lab/t/n", "other", None), ("lab/t/z", "directory", 0)]
    assert files.find("lab") == ["lab/t/a", "lab/t/a-", "lab/t/a/b", "lab/t/a/c/d", "lab/t/n"]
    assert files.glob("lab/t/a/*") == ["lab/t/a/b", "lab/t/a/c"]
    assert files.isdir("lab/t/a/c") and files.isfile("lab/t/a/b") and not files.exists("lab/t/x")
    files.cp("lab/t/a/c/", "lab/copy/", recursive=True)
    assert dict(space.table("copy")) == {"d": b""}
    files.mv("lab/t/a-", "lab/t/moved")
    files.rm("lab/t/a/c", recursive=True)
    assert "a-" not in table and "a/c/d" not in table and table["moved"] == b""
    with pytest.raises(IsADirectoryError):
        files.rm("lab/t")


@pytest.mark.optional
def test_files_say_what_is_wrong(files, space):
    files.pipe_file("lab/t/full", b"x" * (4 << 20))
    assert files.size("lab/t/full") == 4 << 20
    assert space.table("t")["full"] == b"x" * (4 << 20)  # A file that fits is one plain value.
    with pytest.raises(RuntimeError), files.open("lab/t/half", "wb") as file:
        file.write(b"half")
        raise RuntimeError
    assert not files.exists("lab/t/half")
    space.table("t")["number"] = 5
    space.sets("tags")["a"].add("b")
    for path, error, words in (
            ("lab/t/x", FileNotFoundError, "lab/t/x"), ("lab/x/x", FileNotFoundError, "lab/x/x"),
            ("x/t/x", FileNotFoundError, "no such space"), ("lab/t", IsADirectoryError, "folder"),
            ("lab/t/number", ms.WrongType, "neither bytes"), ("lab/tags/a", ms.WrongType, "set")):
        with pytest.raises(error, match=words):
            files.cat_file(path)
    for path, mode, error in (("lab/t", "wb", ms.Invalid), ("x/t/x", "wb", FileNotFoundError),
                              ("lab/t/x", "r+b", ms.Invalid)):
        with pytest.raises(error):
            files.open(path, mode)
    with pytest.raises(ms.Invalid, match="no node given"):
        type(files)().pipe("lab/t/x", b"")


@pytest.mark.optional
def test_files_of_a_transaction_come_together(files, space):
    before = space.version
    with files.transaction:
        files.pipe({"lab/new/a": b"1", "lab/newer/b": b"2"})
        assert files.exists("lab/new/a") and space.version == before
    assert files.cat(["lab/new/a", "lab/newer/b"]) == {"lab/new/a": b"1", "lab/newer/b": b"2"}
    assert space.version != before
    with pytest.raises(RuntimeError), files.transaction:
        files.pipe_file("lab/new/c", b"3")
        raise RuntimeError
    files.pipe_file("lab/new/d", b"4")
    assert list(space.table("new")) == ["a", "d"]


@pytest.mark.optional
def test_files_are_read_beside_the_writer(files, space):
    files.pipe_file("lab/t/a", b"shared")
    program = """
import sys
from meshsync.fs import MeshFileSystem
files = MeshFileSystem(sys.argv[1], read_only=True)
print(files.cat("lab/t/a"))
try:
    files.pipe_file("lab/t/a", b"")
except PermissionError as error:
    print(error)
"""
    done = subprocess.run([sys.executable, "-c", program, space.node.path], timeout=60, check=True,
                          stdout=subprocess.PIPE, text=True)
    assert done.stdout.splitlines()[0] == "b'shared'" and "reading only" in done.stdout


@pytest.fixture
def frozen(space):
    pytest.importorskip("numpy")
    rows = space.table("rows", {"delay": "f4", "late": bool})
    rows.update({f"{i}": {"delay": i, "late": i > 1} for i in range(3)})
    return space.snapshot().freeze("rows")


@pytest.mark.optional
def test_a_run_of_mlflow_names_its_rows(frozen, tmp_path):
    mlflow = pytest.importorskip("mlflow")
    from mlflow.data.dataset_source_registry import get_registered_sources, register_dataset_source

    from meshsync._mlflow import MeshDatasetSource

    assert entry_points("mlflow.dataset_source") == {
        "meshsync": f"{MeshDatasetSource.__module__}:{MeshDatasetSource.__name__}"}
    if MeshDatasetSource not in get_registered_sources():  # The package is not installed.
        register_dataset_source(MeshDatasetSource)
    mlflow.set_tracking_uri(f"file://{tmp_path}/runs")
    with mlflow.start_run() as run:
        mlflow.log_input(mlflow.data.from_numpy(frozen.matrix("f4"), source=frozen,
                                                digest=frozen.digest, name="rows"), "training")
    logged, = mlflow.get_run(run.info.run_id).inputs.dataset_inputs
    assert logged.dataset.digest == frozen.digest and logged.dataset.name == "rows"
    source = mlflow.data.get_source(logged)
    assert source.load()["delay"].tolist() == [0, 1, 2] and source.version == frozen.version
    ms.clean(os.path.dirname(frozen.path), keep=0)
    with pytest.raises(ms.NotFound, match="freeze table rows again"):
        source.load()
    with pytest.raises(ms.Invalid, match="lacks digest"):
        MeshDatasetSource.from_dict({"path": "", "table": "", "version": ""})


@pytest.mark.optional
def test_events_of_openlineage_have_digests(frozen, space, tmp_path):
    pytest.importorskip("openlineage.client")
    from openlineage.client import OpenLineageClient
    from openlineage.client.transport.file import FileConfig, FileTransport

    from meshsync import openlineage

    log = tmp_path / "events"
    client = OpenLineageClient(transport=FileTransport(FileConfig(str(log), append=True)))
    scores = space.table("scores")
    run = openlineage.emit(space, "train", [frozen], state="START", client=client)
    scores["a"] = 0.5
    openlineage.emit(space, "train", [space.table("rows")], [scores], run=run, client=client)
    with pytest.raises(ValueError, match="'run-1' is not a UUID"):
        openlineage.emit(space, "train", run="run-1", client=client)
    with pytest.raises(TypeError, match=r"pass \[space.table\('rows'\)\]"):
        openlineage.emit(space, "train", "rows", client=client)
    first, last = map(json.loads, log.read_text().splitlines())
    assert (first["eventType"], last["eventType"]) == ("START", "COMPLETE")
    assert first["run"]["runId"] == last["run"]["runId"] == run
    rows, = first["inputs"]
    assert (rows["namespace"], rows["name"]) == ("meshsync://lab", "rows")
    assert rows["facets"]["version"]["datasetVersion"] == frozen.digest
    assert [(one["name"], one["type"]) for one in rows["facets"]["schema"]["fields"]] == [
        ("delay", "f4"), ("late", "bool")]
    assert last["inputs"] == first["inputs"]  # A table and its export share a digest.
    before = last["outputs"][0]["facets"]["version"]["datasetVersion"]
    with space.snapshot() as old:
        scores["a"] = 0.6
        assert openlineage.digest(old["scores"]) == before != openlineage.digest(scores)
    with pytest.raises(ms.Invalid, match="COMPLETE"):
        openlineage.emit(space, "train", state="done", client=client)
