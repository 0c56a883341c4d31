# SPDX-License-Identifier: Apache-2.0
"""Spark reads every cell of a published table, and load() reads what Spark writes."""

import importlib.metadata
import os
import subprocess
import sys
from datetime import UTC, datetime

import pytest
from cluster_kit import (
    EARLY,
    FORMATS,
    PUBLISHED,
    assert_same_table,
    every_type,
    exact,
    numbers,
    rows_of,
)
from pyspark.sql import SparkSession
from web_tools import installed

import meshsync as ms

pytest_plugins = ["cluster_kit"]
each_format = pytest.mark.parametrize("format", FORMATS)
POM = """<project><modelVersion>4.0.0</modelVersion>
<groupId>test</groupId><artifactId>jars</artifactId><version>1</version>
<dependencies><dependency><groupId>io.delta</groupId><artifactId>delta-spark_{}_2.13</artifactId>
<version>{}</version></dependency></dependencies></project>"""


def delta_jars():
    """Maven fetches them, because Spark's own resolver would ignore the machine's mirror."""
    pom = POM.format(importlib.metadata.version("pyspark").rpartition(".")[0],
                     importlib.metadata.version("delta-spark"))

    def install(folder):
        for old in folder.glob("*.jar"):
            old.unlink()
        (folder / "pom.xml").write_text(pom)
        subprocess.run(["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=.",
                        "-DincludeGroupIds=io.delta,io.unitycatalog"], cwd=folder, check=True)
    return ":".join(map(str, installed("delta-jars", pom, install).glob("*.jar")))


@pytest.fixture(scope="module")
def spark(tmp_path_factory):
    os.environ.update(SPARK_LOCAL_IP="127.0.0.1", PYSPARK_PYTHON=sys.executable)
    session = SparkSession.builder.master("local[1]").config(map={
        "spark.driver.extraClassPath": delta_jars(), "spark.driver.host": "127.0.0.1",
        "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1",  # It starts faster.
        # Spark's Snappy library picks the wrong binary on a glibc machine that also has musl.
        "spark.sql.parquet.compression.codec": "zstd",
        "spark.ui.enabled": "false", "spark.sql.session.timeZone": "UTC",
        "spark.sql.shuffle.partitions": "2", "spark.databricks.delta.snapshotPartitions": "1",
        "spark.sql.warehouse.dir": str(tmp_path_factory.mktemp("warehouse")),
        "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
        "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    }).getOrCreate()
    yield session
    session.stop()


def read(spark, format, site, **options):
    return spark.read.format(format).options(**options).load(site.url).toArrow().to_pylist()


@each_format
def test_spark_reads_every_cell(space, spark, directory, format):
    every_type(space).publish(directory.url, format, tag="v1")
    assert exact(read(spark, format, directory)) == exact(PUBLISHED)


@each_format
def test_spark_reads_an_empty_table_and_then_its_replacement(space, spark, directory, format):
    table = numbers(space, "v0", 0, 0)
    table.publish(directory.url, format, tag="v0")
    assert read(spark, format, directory) == []
    space.table("numbers", {"y": "str"})
    numbers(space, "v1", 1000, 1).publish(directory.url, format, tag="v1", replace=True)
    directory.put(f".meshsync-{'0' * 32}.tmp", b"left by a killed publisher")
    assert read(spark, format, directory) == [{**row, "y": None} for row in rows_of(1000, 1)]
    if format == "delta":
        assert read(spark, format, directory, versionAsOf=0) == []


def test_a_delta_table_that_spark_copied_keeps_its_types(space, spark, directory, tmp_path):
    table = every_type(space)
    table.publish(directory.url, "delta", tag="v1")
    spark.read.format("delta").load(directory.url).write.format("delta").option(
        "delta.columnMapping.mode", "name").save(str(tmp_path / "copy"))
    space.table("back").load(tmp_path / "copy")
    assert_same_table(space.table("back"), table)


@each_format
def test_partitioned_results_come_back(space, spark, directory, format):
    spark.sql("""SELECT id, id % 2 AS odd, IF(id % 3 = 0, NULL, 'a/b: c') AS site, id / 4 AS x,
                        IF(id = 0, TIMESTAMP '0001-01-02 00:00:00.000001', timestamp_seconds(id))
                        AS at, array(id, NULL) AS items FROM range(0, 100, 1, 3)"""
              ).write.format(format).partitionBy("odd", "site").save(directory.url)
    results = space.create_table("results", directory.url, key="id", schema={"at": "time"})
    assert dict(results) == {at: {
        "odd": at % 2, "site": "a/b: c" if at % 3 else None, "x": at / 4, "items": [at, None],
        "at": datetime.fromtimestamp(at, UTC) if at else EARLY} for at in range(100)}


def test_a_column_that_spark_added_is_noticed(space, spark, directory):
    table = numbers(space, "v1", 3, 1)
    table.publish(directory.url, "delta", tag="v1")
    spark.sql(f"ALTER TABLE delta.`{directory.url}` ADD COLUMNS (y STRING)")
    with pytest.raises(ms.Exists, match="changed the columns"):
        table.publish(directory.url, "delta", tag="v1")
    table.publish(directory.url, "delta", tag="v1", replace=True)
    assert read(spark, "delta", directory) == rows_of(3, 1)


def test_deletion_vectors(space, spark, directory):
    table = numbers(space, "v1", 100, 1)
    table.publish(directory.url, "delta", tag="v1")
    spark.sql(f"ALTER TABLE delta.`{directory.url}` SET TBLPROPERTIES "
              "('delta.enableDeletionVectors' = true)")
    spark.sql(f"DELETE FROM delta.`{directory.url}` WHERE id >= 90")
    assert any(name.startswith("deletion_vector") for name in directory.files())
    assert space.table("back").load(directory.url) == 90
    assert list(space.table("back")) == list(range(90))
    with pytest.raises(ms.Exists, match="did not write"):
        table.publish(directory.url, "delta", tag="v1")
