/* SPDX-License-Identifier: Apache-2.0 */
/* meshnode-kafka reads a Kafka topic into a space, or writes a space's changes to one. */
#include "drivers/kafka/kafka.h"

int main(void)
{
    static struct kafka kafka;
    driver_start(&kafka.driver);
    kafka_connect(&kafka, kafka_configure(&kafka));
    kafka_read_limits(&kafka);
    if (kafka.driver.inspect) {
        kafka_inspect(&kafka);
    }
    if (kafka.driver.is_source) {
        kafka_source_run(&kafka);
    }
    if (kafka.driver.inspect) {
        driver_inspected(&kafka.driver);
    }
    kafka_sink_run(&kafka);
}
