/* SPDX-License-Identifier: Apache-2.0 */
/* The source: reads all partitions from the offsets that the node has stored. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "drivers/kafka/identity.h"

enum {
    BATCH_MESSAGES = 4096, /* Ends a batch of echoes, which produce no output. */
    /* Once its queue was full, librdkafka 2.0 sleeps for a second unless a request wakes it. So
     * the source starts a probe whenever it has taken about a quarter of the queue. */
    PROBE_BYTES = 8 << 20,
    MESSAGE_OVERHEAD_BYTES = 300,
    LOOK_BACK_OFFSETS = 16, /* The last offsets may be the markers of transactions. */
};

struct consumer {
    struct kafka *kafka;
    struct kafka_position position;
    bool moved;    /* The position is not yet committed. */
    bool reassign; /* The topic may have changed unnoticed. */
    struct text id;
    int latest; /* The partition that was read last, or -1. */
    int64_t lag;
    size_t taken_bytes;
    bool was_current, warned; /* In this run. */
    /* For a partition of which nothing was read: the latest message found before its position. */
    struct kafka_partition earlier[KAFKA_PARTITIONS_MAX];
    bool expected[KAFKA_PARTITIONS_MAX]; /* The last message read has yet to arrive again. */
};

/* Starts each partition at the last message read, if that remains, so as to compare it. If none
 * was read, it starts a little early, to find one for the next comparison. */
static void consumer_assign(struct consumer *consumer)
{
    struct kafka *kafka = consumer->kafka;
    struct kafka_position *position = &consumer->position;
    const int count = kafka->partitions;
    if (count > KAFKA_PARTITIONS_MAX) {
        driver_fail(DRIVER_FATAL, "topic %s has %d partitions, but a source reads at most %d",
                    kafka->topic_name, count, KAFKA_PARTITIONS_MAX);
    }
    if (count < position->count) {
        identity_fail(kafka, count);
    }
    rd_kafka_topic_partition_list_t *starts =
        kafka_offsets(kafka, count, RD_KAFKA_OFFSET_BEGINNING);
    rd_kafka_topic_partition_list_t *ends = kafka_offsets(kafka, count, RD_KAFKA_OFFSET_END);
    for (int i = 0; i < count; i++) {
        struct kafka_partition *partition = &position->partitions[i];
        const int64_t first = starts->elems[i].offset;
        const int64_t end = ends->elems[i].offset;
        if (i >= position->count) {
            partition->next = position->count > 0 ? 0 : kafka->start_now ? end : first;
            partition->last = -1;
            consumer->moved = true;
        }
        if (partition->next > end) {
            identity_fail(kafka, i);
        }
        if (partition->next < first) {
            driver_fail(DRIVER_FATAL,
                        "Kafka deleted offsets %" PRId64 " to %" PRId64 " of %s/%d before they "
                        "were read; to continue without them, " KAFKA_RESYNC,
                        partition->next, first - 1, kafka->topic_name, i, kafka->driver.name);
        }
        starts->elems[i].offset = partition->last >= first ? partition->last : partition->next;
        consumer->expected[i] = partition->last >= first && partition->checksum >= 0;
        if (partition->last < 0) {
            const int64_t back =
                partition->next > LOOK_BACK_OFFSETS ? partition->next - LOOK_BACK_OFFSETS : 0;
            starts->elems[i].offset = back > first ? back : first;
            consumer->earlier[i] = (struct kafka_partition){.last = back, .checksum = -1};
        }
    }
    position->count = count;
    consumer->reassign = false;
    const rd_kafka_resp_err_t error = rd_kafka_assign(kafka->client, starts);
    if (error) {
        kafka_fail(kafka, "read", rd_kafka_err2str(error));
    }
    rd_kafka_topic_partition_list_destroy(starts);
    rd_kafka_topic_partition_list_destroy(ends);
}

static int64_t consumer_unix_ms(void)
{
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Handles absent offsets. They look the same whether they held a transaction's marker, an outdated
 * value or a delete, so only the age of the backlog can show that nothing is lost. */
static void consumer_gap(struct consumer *consumer, int partition)
{
    struct kafka *kafka = consumer->kafka;
    const int64_t current_ms = consumer->position.current_ms;
    const int64_t margin_ms = consumer->was_current ? kafka->probe_ms + kafka->timeout_ms : 0;
    if (kafka->limits.compacts && current_ms > 0 && !consumer->warned &&
        consumer_unix_ms() - current_ms - margin_ms > kafka_compaction_ms(kafka)) {
        consumer->warned = true;
        driver_warn(&kafka->driver, "compaction",
                    kafka->broker.keep_all
                        ? "raise the topic's min.compaction.lag.ms"
                        : "raise the topic's delete.retention.ms, empty the collection, and resync",
                    "compaction may have removed unread %s of %s/%d from offset %" PRId64
                    " on: the source was behind for longer than %s",
                    kafka->broker.keep_all ? "messages" : "deletes", kafka->topic_name, partition,
                    consumer->position.partitions[partition].next, kafka_compaction_setting(kafka));
    }
}

/* Runs once a partition has no further message before its position. */
static void consumer_reached(struct consumer *consumer, int index)
{
    struct kafka *kafka = consumer->kafka;
    struct kafka_partition *partition = &consumer->position.partitions[index];
    if (partition->last < 0 && partition->next > 0) {
        partition->last = consumer->earlier[index].last;
        partition->checksum = consumer->earlier[index].checksum;
        consumer->latest = consumer->latest < 0 ? index : consumer->latest;
        consumer->moved = true;
    }
    /* This is no proof, because the topic may have had compaction at another time. */
    if (consumer->expected[index] && !kafka->limits.compacts && !kafka->limits.error) {
        driver_warn(&kafka->driver, "recreated",
                    "unless the topic was compacted, resync the source",
                    "%s/%d lacks the last message that was read, so the topic may have been "
                    "recreated, with unread messages before offset %" PRId64,
                    kafka->topic_name, index, partition->last);
    }
    consumer->expected[index] = false;
}

static void consumer_message(struct consumer *consumer, const rd_kafka_message_t *message)
{
    struct kafka *kafka = consumer->kafka;
    struct kafka_partition *partition = &consumer->position.partitions[message->partition];
    const uint32_t checksum = identity_compare(kafka, partition, message);
    if (message->offset < partition->next) {
        consumer->expected[message->partition] = false;
        consumer->earlier[message->partition] =
            (struct kafka_partition){.last = message->offset, .checksum = checksum};
        return;
    }
    consumer_reached(consumer, message->partition);
    if (message->offset > partition->next) {
        consumer_gap(consumer, message->partition);
    }
    struct text *id = &consumer->id;
    id->len = 0;
    text_add_str(id, kafka->topic_name);
    text_add_str(id, "/");
    text_add_int(id, message->partition);
    text_add_str(id, "/");
    text_add_int(id, message->offset);
    struct broker_input input = {.id = text_str(id),
                                 .time = rd_kafka_message_timestamp(message, NULL),
                                 .unordered = consumer->position.count > 1,
                                 .key = {message->key, message->key_len},
                                 .body = {message->payload, message->len}};
    rd_kafka_headers_t *headers = NULL;
    const rd_kafka_resp_err_t error = rd_kafka_message_headers(message, &headers);
    const char *name = NULL;
    const void *value = NULL;
    size_t len = 0;
    for (size_t i = 0; !error && !rd_kafka_header_get_all(headers, i, &name, &value, &len); i++) {
        broker_input_header(&input, span_of(name), (struct span){value, len});
    }
    if (error && error != RD_KAFKA_RESP_ERR__NOENT) {
        driver_reject(&kafka->driver, input.id, "the headers are malformed", input.body);
    } else {
        broker_decode(&kafka->broker, &input);
    }
    *partition = (struct kafka_partition){message->offset + 1, message->offset, checksum};
    consumer->moved = true;
    consumer->latest = message->partition;
    consumer->taken_bytes += message->len + MESSAGE_OVERHEAD_BYTES;
}

static void consumer_error(struct consumer *consumer, rd_kafka_event_t *event)
{
    const rd_kafka_resp_err_t error = rd_kafka_event_error(event);
    rd_kafka_topic_partition_t *where = rd_kafka_event_topic_partition(event);
    if (where != NULL && error == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
        /* Passes transaction markers and aborted messages, whose expiry would look like a loss. */
        struct kafka_partition *partition = &consumer->position.partitions[where->partition];
        if (where->offset > partition->next) {
            consumer_gap(consumer, where->partition);
            partition->next = where->offset;
            consumer->moved = true;
        }
        consumer_reached(consumer, where->partition);
        rd_kafka_topic_partition_destroy(where);
    } else if (where != NULL || rd_kafka_event_error_is_fatal(event)) {
        /* The library may skip a batch after an error. The next start checks the offsets. */
        kafka_fail(consumer->kafka, "read", rd_kafka_event_error_string(event));
    } else if (error == RD_KAFKA_RESP_ERR__BAD_MSG) {
        /* This is its code for an oversized response, which it would fetch again forever. */
        kafka_fail(consumer->kafka, "read",
                   "a batch is too large or malformed; raise kafka.receive.message.max.bytes");
    } else if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        consumer->reassign = true;
    } else if (error != RD_KAFKA_RESP_ERR__TRANSPORT) {
        driver_log("%s", rd_kafka_event_error_string(event));
    }
}

/* Converts one batch. Returns true if more may be waiting. */
static bool consumer_take(struct consumer *consumer)
{
    struct kafka *kafka = consumer->kafka;
    for (int i = 0; i < BATCH_MESSAGES && !consumer->reassign && !broker_batch_full(&kafka->broker);
         i++) {
        rd_kafka_event_t *event = rd_kafka_queue_poll(kafka->queue, 0);
        if (event == NULL) {
            return false;
        }
        if (rd_kafka_event_type(event) == RD_KAFKA_EVENT_FETCH) {
            consumer_message(consumer, rd_kafka_event_message_next(event));
        } else if (rd_kafka_event_type(event) == RD_KAFKA_EVENT_ERROR) {
            consumer_error(consumer, event);
        }
        rd_kafka_event_destroy(event);
    }
    return true;
}

static void consumer_commit(struct consumer *consumer)
{
    struct kafka *kafka = consumer->kafka;
    const int64_t begin_ms = driver_now_ms();
    uint64_t behind = kafka->end_offsets_sum;
    for (int i = 0; i < consumer->position.count; i++) {
        behind -= (uint64_t)consumer->position.partitions[i].next;
    }
    const int64_t lag = behind <= INT64_MAX ? (int64_t)behind : 0;
    if (kafka->limits.compacts && (lag == 0 || consumer->position.current_ms == 0)) {
        consumer->position.current_ms = consumer_unix_ms();
        consumer->was_current = true;
    }
    if (identity_update(kafka, &consumer->position, consumer->latest) || consumer->moved) {
        consumer->moved = false;
        text_add_str(&kafka->driver.out, "{\"commit\":");
        kafka_position_write(&consumer->position, kafka->topic_name, &kafka->driver.out);
        /* After a restart, the partitions interleave differently. */
        text_add_str(&kafka->driver.out, ",\"repeatable\":false}\n");
    }
    if (lag != consumer->lag) {
        consumer->lag = lag;
        driver_lag(&kafka->driver, lag);
    }
    driver_flush(&kafka->driver);
    /* Under back-pressure, nothing is fetched, so no error would reveal a recreated topic. */
    consumer->reassign |= driver_now_ms() - begin_ms > kafka->timeout_ms;
    if (consumer->taken_bytes >= PROBE_BYTES) {
        consumer->taken_bytes = 0;
        (void)sem_post(&kafka->probe_now);
    }
}

/* Reads once from each partition, which shows a missing right or a recreated topic. */
static _Noreturn void consumer_inspect(struct consumer *consumer)
{
    struct kafka *kafka = consumer->kafka;
    bool seen[KAFKA_PARTITIONS_MAX] = {false};
    for (int left = consumer->position.count; left > 0;) {
        rd_kafka_message_t *message = rd_kafka_consume_queue(kafka->queue, kafka->timeout_ms);
        if (message == NULL) {
            kafka_fail(kafka, "read", "no answer");
        }
        if (!message->err) {
            (void)identity_compare(kafka, &consumer->position.partitions[message->partition],
                                   message);
        } else if (message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF && message->rkt != NULL) {
            kafka_fail(kafka, "read", rd_kafka_message_errstr(message));
        }
        if (message->rkt != NULL && !seen[message->partition]) {
            seen[message->partition] = true;
            left--;
        }
        rd_kafka_message_destroy(message);
    }
    (void)identity_find(kafka, &consumer->position.anchor);
    driver_inspected(&kafka->driver);
}

void kafka_source_run(struct kafka *kafka)
{
    static struct consumer consumer;
    consumer.kafka = kafka;
    consumer.lag = consumer.latest = -1;
    if (kafka->driver.position.data != NULL &&
        !kafka_position_read(kafka->driver.position, kafka->topic_name, &consumer.position)) {
        driver_fail(DRIVER_FATAL,
                    "the stored position is not one of topic %s; to discard it, " KAFKA_RESYNC,
                    kafka->topic_name, kafka->driver.name);
    }
    consumer_assign(&consumer);
    if (kafka->driver.inspect) {
        consumer_inspect(&consumer);
    }
    identity_start(kafka, &consumer.position);
    consumer_commit(&consumer);
    driver_ready(&kafka->driver);
    for (;;) {
        if (consumer.reassign || kafka->partitions > consumer.position.count) {
            consumer_assign(&consumer);
        }
        const bool more = consumer_take(&consumer);
        consumer_commit(&consumer);
        for (struct span line; driver_next_line(&kafka->driver, &line);) {
            identity_acknowledge(scan_member(line, "ack"));
        }
        kafka_wait(kafka, more || consumer.reassign ? 0 : -1);
    }
}
