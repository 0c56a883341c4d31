/* SPDX-License-Identifier: Apache-2.0 */
/* The connection to one Kafka topic, which the source and the sink share. */
#ifndef DRIVERS_KAFKA_H
#define DRIVERS_KAFKA_H

#include <librdkafka/rdkafka.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "drivers/common/broker.h"

struct kafka {
    struct driver driver;
    struct broker broker;
    const char *brokers, *topic_name;
    int timeout_ms, probe_ms;
    bool start_now;
    rd_kafka_t *client;
    rd_kafka_topic_t *topic;
    rd_kafka_queue_t *queue; /* Messages, delivery reports and errors. */
    int wake_fd;
    /* A thread probes the partitions' leaders, because the library would retry silently forever. */
    sem_t probe_now;
    atomic_int partitions;
    _Atomic uint64_t end_offsets_sum;
};

/* Validates the settings. */
rd_kafka_conf_t *kafka_configure(struct kafka *kafka);
/* Returns once the topic is reachable. From then on, the process ends when it is not. */
void kafka_connect(struct kafka *kafka, rd_kafka_conf_t *conf);
/* Returns the first or end offsets of `count` partitions, in a list that the caller destroys. */
rd_kafka_topic_partition_list_t *kafka_offsets(struct kafka *kafka, int count, int64_t which);
/* Flushes the output, and waits for the queue, a probe or input. Exits at the end of the input. */
void kafka_wait(struct kafka *kafka, int timeout_ms);
_Noreturn void kafka_fail(struct kafka *kafka, const char *action, const char *reason);

_Noreturn void kafka_source_run(struct kafka *kafka);
_Noreturn void kafka_sink_run(struct kafka *kafka);

#endif
