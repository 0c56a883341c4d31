/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the settings of the topic and of a broker, and reports those that need attention. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "drivers/kafka/kafka.h"

enum { RETENTION_MS_MIN = 24 * 3600 * 1000 }; /* A shorter one does not cover a day's outage. */

static void limits_note(struct kafka_limits *limits, const char *name, const char *value)
{
    const struct {
        const char *name;
        int64_t *number;
    } numbers[] = {{"retention.ms", &limits->retention_ms},
                   {"retention.bytes", &limits->retention_bytes},
                   {"delete.retention.ms", &limits->tombstone_ms},
                   {"min.compaction.lag.ms", &limits->compaction_lag_ms},
                   {"max.message.bytes", &limits->message_bytes},
                   {"min.insync.replicas", &limits->replicas_min},
                   {"socket.request.max.bytes", &limits->request_bytes}};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        if (strcmp(name, numbers[i].name) == 0) {
            (void)scan_int(span_of(value), numbers[i].number);
        }
    }
    if (strcmp(name, "cleanup.policy") == 0) {
        limits->compacts = strstr(value, "compact") != NULL;
        limits->deletes = strstr(value, "delete") != NULL;
    } else if (strcmp(name, "unclean.leader.election.enable") == 0) {
        limits->unclean = strcmp(value, "true") == 0;
    }
}

static rd_kafka_resp_err_t limits_describe(struct kafka *kafka, rd_kafka_ResourceType_t type,
                                           const char *name)
{
    rd_kafka_queue_t *queue = rd_kafka_queue_new(kafka->client);
    rd_kafka_ConfigResource_t *wanted = rd_kafka_ConfigResource_new(type, name);
    rd_kafka_DescribeConfigs(kafka->client, &wanted, 1, NULL, queue);
    rd_kafka_event_t *event = rd_kafka_queue_poll(queue, kafka->timeout_ms);
    rd_kafka_resp_err_t error =
        event != NULL ? rd_kafka_event_error(event) : RD_KAFKA_RESP_ERR__TIMED_OUT;
    size_t count = 0;
    const rd_kafka_ConfigResource_t **found =
        error ? NULL : rd_kafka_DescribeConfigs_result_resources(event, &count);
    if (count > 0) {
        error = rd_kafka_ConfigResource_error(found[0]);
        const rd_kafka_ConfigEntry_t **entries = rd_kafka_ConfigResource_configs(found[0], &count);
        for (size_t i = 0; i < count; i++) {
            const char *value = rd_kafka_ConfigEntry_value(entries[i]);
            limits_note(&kafka->limits, rd_kafka_ConfigEntry_name(entries[i]),
                        value != NULL ? value : "");
        }
    }
    rd_kafka_event_destroy(event);
    rd_kafka_ConfigResource_destroy(wanted);
    rd_kafka_queue_destroy(queue);
    return error;
}

void kafka_read_limits(struct kafka *kafka)
{
    char leader[16];
    (void)snprintf(leader, sizeof leader, "%d", kafka->leader);
    kafka->limits.request_bytes = INT32_MAX;
    if (!kafka->driver.is_source) { /* Few logins may read this, and the default is ample. */
        (void)limits_describe(kafka, RD_KAFKA_RESOURCE_BROKER, leader);
    }
    kafka->limits.error = limits_describe(kafka, RD_KAFKA_RESOURCE_TOPIC, kafka->topic_name);
}

static void inspect_source(struct kafka *kafka)
{
    static const char longer[] = "raise it to cover the longest outage of the source";
    struct driver *driver = &kafka->driver;
    const struct kafka_limits *limits = &kafka->limits;
    if (limits->deletes && limits->retention_ms >= 0) {
        driver_finding(
            driver, limits->retention_ms < RETENTION_MS_MIN ? DRIVER_WARNING : DRIVER_NOTE,
            "retention.ms", longer, "Kafka deletes messages after %" PRId64 " ms, even unread ones",
            limits->retention_ms);
    }
    if (limits->deletes && limits->retention_bytes >= 0) {
        driver_finding(driver, DRIVER_WARNING, "retention.bytes", longer,
                       "Kafka deletes messages beyond %" PRId64 " bytes, even unread ones",
                       limits->retention_bytes);
    }
    if (limits->compacts && kafka_compaction_ms(kafka) < RETENTION_MS_MIN) {
        driver_finding(driver, DRIVER_WARNING, kafka_compaction_setting(kafka), longer,
                       "compaction may remove messages that the source needs after %" PRId64 " ms",
                       kafka_compaction_ms(kafka));
    }
    if (limits->message_bytes > kafka->receive_bytes) {
        driver_finding(
            driver, DRIVER_WARNING, "max.message.bytes", "raise kafka.receive.message.max.bytes",
            "a batch of more than %" PRId64 " bytes would stop the source", kafka->receive_bytes);
    }
    const char *group = driver_get(driver, "kafka.group.id", NULL);
    if (group != NULL) {
        driver_finding(driver, DRIVER_OVERWRITE, group, "use a group that no consumer uses",
                       "the source replaces this group's offsets");
    }
    if (kafka->partitions > 1 && !kafka->broker.keep_all &&
        strcmp(driver_get(driver, "envelope", ""), "debezium") == 0) {
        driver_finding(driver, DRIVER_WARNING, "partitions",
                       "use one partition if the table is ever truncated",
                       "partitions have no common order, so a TRUNCATE becomes a dead letter");
    }
}

static void inspect_sink(struct kafka *kafka)
{
    enum { MESSAGE_BYTES_USUAL = 1000000 };
    struct driver *driver = &kafka->driver;
    const struct kafka_limits *limits = &kafka->limits;
    const bool request = limits->request_bytes < limits->message_bytes;
    const int64_t bytes = request ? limits->request_bytes : limits->message_bytes;
    if (!limits->error) {
        driver_finding(driver, bytes < MESSAGE_BYTES_USUAL ? DRIVER_WARNING : DRIVER_NOTE,
                       request ? "socket.request.max.bytes" : "max.message.bytes",
                       "raise it if your values are larger",
                       "an event of more than %" PRId64 " bytes becomes a dead letter", bytes);
    }
    if (limits->replicas_min > kafka->replicas) {
        driver_finding(driver, DRIVER_WARNING, "min.insync.replicas", "lower it, or add replicas",
                       "it is %" PRId64 ", but a partition has %d in sync, so writes may wait",
                       limits->replicas_min, kafka->replicas);
    }
    if (limits->compacts && kafka->end_offsets_sum > 0) {
        driver_finding(driver, DRIVER_OVERWRITE, kafka->topic_name, NULL,
                       "compaction removes the earlier messages of each key that the sink sends");
    }
}

void kafka_inspect(struct kafka *kafka)
{
    struct driver *driver = &kafka->driver;
    broker_inspect(&kafka->broker, kafka->topic_name);
    if (kafka->limits.error) {
        driver_finding(driver, DRIVER_UNKNOWN, kafka->topic_name,
                       "grant DescribeConfigs on the topic", "cannot read the topic's settings: %s",
                       rd_kafka_err2str(kafka->limits.error));
    }
    if (kafka->limits.unclean) {
        driver_finding(driver, DRIVER_WARNING, "unclean.leader.election.enable", "set it to false",
                       "the failure of a broker can discard acknowledged messages");
    }
    (driver->is_source ? inspect_source : inspect_sink)(kafka);
    driver_flush(driver);
}
