# SPDX-License-Identifier: Apache-2.0
"""The decoder works with the real Debezium, and with Apicurio Registry, which serves the API of
Confluent's Schema Registry."""

import glob
import subprocess

from debezium_capture import capture
from format_cases import CASES
from harness import Place, Server, concurrently, jars, main


class Apicurio(Server):
    VERSION = "2.3.1.Final"

    def argv(self):
        [archive] = glob.glob(jars("apicurio", (
            "<dependencies><dependency><groupId>io.apicurio</groupId><artifactId>"
            f"apicurio-registry-app</artifactId><version>{self.VERSION}</version><type>tar.gz"
            "</type><classifier>all</classifier><exclusions><exclusion><groupId>*</groupId>"
            "<artifactId>*</artifactId></exclusion></exclusions></dependency></dependencies>")))
        subprocess.run(["tar", "-xzf", archive, "-C", self.folder], check=True)
        return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m",
                f"-Djava.io.tmpdir={self.folder}", "-Dquarkus.http.host=127.0.0.1",
                f"-Dquarkus.http.port={self.port}", "-jar",
                f"apicurio-registry-app-{self.VERSION}-runner.jar"]


def test(checks):
    with Place("real-formats") as place:
        url = f"http://{Apicurio(place).start().address}/apis/ccompat/v6"
        concurrently(checks, CASES, place, url, capture(place), workers=1)


main(test)
