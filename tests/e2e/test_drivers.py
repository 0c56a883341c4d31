# SPDX-License-Identifier: Apache-2.0
"""The build skips a driver whose client library is missing, and `config check` refuses Kafka and
format settings that are invalid or unsafe."""

import os
import subprocess

from support import ROOT, Place, command, main

REFUSED = {
    "sink": {
        "kafka.acks = 1": "guarantees", "kafka.topic.request.required.acks = 0": "guarantees",
        "kafka.enable.idempotence = false": "guarantees", "kafka.retries = 0": "guarantees",
        "kafka.max.in.flight.requests.per.connection = 6": "guarantees",
        "kafka.transactional.id = x": "guarantees", "kafka.partitioner = random": "guarantees",
        "kafka.acks_file = secret": "guarantees", "kafka.linger.ms_file = secret": "invalid value",
        "kafka.sasl.password = hunter2": "kafka.sasl.password_file",
        "kafka.ssl.ca.location = ca.pem": "security.protocol = ssl", "kafka.lingr.ms = 1": "lingr",
        "value = json": "format = raw", "format = avro": "cloudevents|raw",
        "timeout = 5m": "duration", "collection = c": "collection"},
    "source": {
        "": "'collections'", "format = raw\ncollections = a": "one collection",
        "collections = a, meshsync.connectors": "meshsync.",
        "collection = c\nkafka.isolation.level = read_uncommitted": "guarantees",
        "collection = c\nkafka.auto.offset.reset = latest": "'start'",
        "collection = c\nkafka.enable.auto.commit = true": "guarantees"}}


def settings(checks, place):
    def check(role, lines):
        text = f"[{role} k]\ndriver = kafka\nspace = s\nbrokers = a.invalid:1\ntopic = t\n{lines}\n"
        return command(place.path("node"), "config", "check", place.write("conf", text))

    place.write("secret", "hunter2")
    for role, cases in REFUSED.items():
        for lines, cause in cases.items():
            answer = check(role, lines)
            said = answer.out + answer.err
            checks.that(answer.code != 0 and cause in said and "hunter2" not in said, lines, answer)
    answer = check("sink", "kafka.acks = -1\nkafka.compression.type = lz4\ntimeout = 1min30s")
    checks.that(answer.code == 0, "harmless settings pass", answer)


def missing_library(checks, place):
    hiding = place.write("pkg-config", '#!/bin/sh\ncase "$*" in *rdkafka*) exit 1;; esac\n'
                                       'exec pkg-config "$@"\n')
    os.chmod(hiding, 0o755)

    def make(*words):
        return subprocess.run(["make", "-C", ROOT, f"O={place.folder}", f"PKG_CONFIG={hiding}",
                               *words], capture_output=True, text=True,
                              env={**os.environ, "MAKEFLAGS": ""})

    others = make("driver-list").stdout.split()
    checks.that(place.path("meshnode-exec") in others
                and place.path("meshnode-kafka") not in others, "only Kafka is left out", others)
    done = make("drivers", *(f"--assume-old={path}" for path in others))
    checks.that(done.returncode == 0 and "skipped meshnode-kafka" in done.stdout
                and "librdkafka-dev" in done.stdout, "the build names the package", done)
    done = make(place.path("meshnode-kafka"))
    checks.that(done.returncode != 0 and "librdkafka-dev" in done.stderr, "asking for it", done)


def test(checks):
    with Place("drivers") as place:
        settings(checks, place)
        missing_library(checks, place)


main(test)
