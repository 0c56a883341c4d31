# SPDX-License-Identifier: Apache-2.0
"""The Kafka driver works with a real broker, also across kills and in pipeline.md. All of
this is one test, because the broker is slow to start."""

import kafka_cases
import kafka_limit_cases
import kill_suite
import pipeline
from adapters import KafkaTopics
from harness import Place, concurrently, main


def kills_and_pipeline(checks, place, kafka):
    """The suite's kill of the broker also hits the pipeline."""
    pipeline.run(checks, kafka, lambda: kill_suite.run(checks, KafkaTopics(place, kafka)))


def test(checks):
    with Place("kafka") as place:
        kafka = kafka_cases.broker(place).start()
        with Place("kafka-cases") as cases:
            concurrently(checks, kafka_cases.CASES + kafka_limit_cases.CASES, cases, kafka)
        concurrently(checks, [kills_and_pipeline], place, kafka)


main(test)
