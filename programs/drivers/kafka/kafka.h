/* SPDX-License-Identifier: Apache-2.0 */
/* The connection to one Kafka topic, which the source and the sink share. */
#ifndef DRIVERS_KAFKA_H
#define DRIVERS_KAFKA_H

#include <librdkafka/rdkafka.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "drivers/common/broker.h"

/* The server's settings when the driver started. */
struct kafka_limits {
    rd_kafka_resp_err_t error; /* Why the topic's settings are unknown. */
    bool compacts, deletes, unclean;
    int64_t retention_ms, retention_bytes, tombstone_ms, compaction_lag_ms;
    int64_t message_bytes, request_bytes, replicas_min;
};

struct kafka {
    struct driver driver;
    struct broker broker;
    const char *brokers, *topic_name;
    int timeout_ms, probe_ms;
    bool start_now;
    int64_t receive_bytes;
    struct kafka_limits limits;
    rd_kafka_t *client;
    rd_kafka_conf_t *second; /* The settings for a source's second client. */
    rd_kafka_topic_t *topic;
    rd_kafka_queue_t *queue; /* Messages, delivery reports and errors. */
    int wake_fd;
    /* A thread probes the partitions' leaders, because the library would retry silently forever. */
    sem_t probe_now;
    atomic_int partitions;
    atomic_int leader, replicas; /* Of the partition with the fewest replicas in sync. */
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
void kafka_fail(struct kafka *kafka, const char *action, const char *reason)
    __attribute__((noreturn));

void kafka_read_limits(struct kafka *kafka);
/* Reports the findings of 'connector check', apart from those about a source's position. */
void kafka_inspect(struct kafka *kafka);

/* How long compaction spares the messages that a source needs: all for an archive, or deletes. */
static inline int64_t kafka_compaction_ms(const struct kafka *kafka)
{
    return kafka->broker.keep_all ? kafka->limits.compaction_lag_ms : kafka->limits.tombstone_ms;
}

static inline const char *kafka_compaction_setting(const struct kafka *kafka)
{
    return kafka->broker.keep_all ? "min.compaction.lag.ms" : "delete.retention.ms";
}

_Noreturn void kafka_source_run(struct kafka *kafka);
_Noreturn void kafka_sink_run(struct kafka *kafka);

#endif
