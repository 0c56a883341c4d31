/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The sink: produces events, and acknowledges them in order as their delivery reports arrive.
 *
 * A broker refuses whole batches, so only an event that was alone in flight can become a dead
 * letter. After any other refusal, the sink halves its window and goes back to the first refused
 * event. It also repeats the later ones, so that each key's newest value comes last.
 */
#include <stdio.h>
#include <string.h>

#include "drivers/kafka/kafka.h"

enum {
    WINDOW_BYTES = 8 << 20,        /* Half of what the node sends ahead. */
    LARGE_BYTES = 900000,          /* An event near the broker's default limit is sent alone. */
    REQUEST_OVERHEAD_BYTES = 2048, /* The headers of a request, a batch and a message. */
};

enum event_state { EVENT_OPEN, EVENT_REFUSED, EVENT_DELIVERED, EVENT_REJECTED };

/* The node bounds the total size of unacknowledged events. */
struct event {
    struct event *next;
    enum event_state state;
    int reports; /* The delivery reports to wait for. */
    size_t len;
    char id[EVENT_ID_BYTES];
    char line[];
};

struct producer {
    struct kafka *kafka;
    struct event *first, *last, *unsent;
    struct event *alone; /* The event in flight, if no other was in flight with it. */
    size_t window_bytes, flight_bytes, refused_bytes;
};

static void producer_add(struct producer *producer, struct span line)
{
    struct event *event = malloc(sizeof *event + line.len);
    if (event == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    *event = (struct event){.len = line.len};
    memcpy(event->line, line.data, line.len);
    *(producer->last != NULL ? &producer->last->next : &producer->first) = event;
    producer->last = event;
    producer->unsent = producer->unsent != NULL ? producer->unsent : event;
}

static bool producer_too_large(rd_kafka_resp_err_t error)
{
    return error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
           error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE;
}

static void producer_reject(struct producer *producer, struct event *event,
                            rd_kafka_resp_err_t error)
{
    driver_reject(&producer->kafka->driver, event->id,
                  producer_too_large(error)
                      ? "the message is too large for Kafka; raise the topic's max.message.bytes"
                      : rd_kafka_err2str(error),
                  span_of(NULL));
    event->state = EVENT_REJECTED;
}

static rd_kafka_resp_err_t producer_produce(struct kafka *kafka, struct event *event,
                                            const struct broker_output *output, int partition)
{
    char names[BROKER_HEADERS_MAX][32];
    /* The library's pointers are not const, but it only copies. */
    rd_kafka_vu_t fields[7 + BROKER_HEADERS_MAX] = {
        {RD_KAFKA_VTYPE_RKT, {.rkt = kafka->topic}},
        {RD_KAFKA_VTYPE_PARTITION, {.i32 = partition}},
        {RD_KAFKA_VTYPE_MSGFLAGS, {.i = RD_KAFKA_MSG_F_COPY}},
        {RD_KAFKA_VTYPE_OPAQUE, {.ptr = event}},
        {RD_KAFKA_VTYPE_KEY,
         {.mem = {(void *)(uintptr_t)output->message_key.data, output->message_key.len}}},
        {RD_KAFKA_VTYPE_VALUE, {.mem = {(void *)(uintptr_t)output->body.data, output->body.len}}},
        {RD_KAFKA_VTYPE_HEADER, {.header = {"content-type", output->content_type, -1}}},
    };
    size_t count = output->content_type != NULL ? 7 : 6;
    for (size_t i = 0; i < output->headers_count; i++) {
        (void)stpcpy(stpcpy(names[i], "ce_"), output->headers[i].name);
        fields[count++] = (rd_kafka_vu_t){RD_KAFKA_VTYPE_HEADER,
                                          {.header = {names[i], output->headers[i].value, -1}}};
    }
    rd_kafka_error_t *error = rd_kafka_produceva(kafka->client, fields, count);
    const rd_kafka_resp_err_t code = rd_kafka_error_code(error);
    rd_kafka_error_destroy(error);
    return code;
}

/* Returns false if the library's queue is full. */
static bool producer_send(struct producer *producer, struct event *event)
{
    struct kafka *kafka = producer->kafka;
    struct broker_output output;
    const size_t before = kafka->driver.out.len;
    const bool wanted =
        broker_encode(&kafka->broker, (struct span){event->line, event->len}, &output);
    memcpy(event->id, output.id, sizeof event->id);
    if (!wanted) {
        event->state = kafka->driver.out.len > before ? EVENT_REJECTED : EVENT_DELIVERED;
        return true;
    }
    /* A broker answers a larger request only by closing the connection. */
    if (output.body.len + output.message_key.len + REQUEST_OVERHEAD_BYTES >
        (size_t)kafka->limits.request_bytes) {
        driver_reject(&kafka->driver, event->id,
                      "the message is too large for Kafka; raise socket.request.max.bytes and "
                      "max.message.bytes, and restart the connector",
                      span_of(NULL));
        event->state = EVENT_REJECTED;
        return true;
    }
    /* Partitions have no common order, so each one needs the bounds of a reset. */
    const bool everywhere =
        output.key.data == NULL && (span_is(output.message_key, "meshsync.reset") ||
                                    span_is(output.message_key, "meshsync.reset.end"));
    event->state = EVENT_OPEN;
    for (int i = 0; i < (everywhere ? kafka->partitions : 1); i++) {
        const rd_kafka_resp_err_t error =
            producer_produce(kafka, event, &output, everywhere ? i : RD_KAFKA_PARTITION_UA);
        if (i == 0 && error == RD_KAFKA_RESP_ERR__QUEUE_FULL && producer->flight_bytes > 0) {
            return false;
        }
        if (i == 0 && producer_too_large(error)) {
            producer_reject(producer, event, error);
            return true;
        }
        if (error) {
            kafka_fail(kafka, "write", rd_kafka_err2str(error));
        }
        event->reports++;
    }
    producer->alone = producer->flight_bytes == 0 ? event : NULL;
    producer->flight_bytes += event->len;
    return true;
}

static void producer_send_all(struct producer *producer)
{
    if (producer->refused_bytes > 0) {
        if (producer->flight_bytes > 0) {
            return;
        }
        producer->window_bytes =
            (producer->refused_bytes < producer->window_bytes ? producer->refused_bytes
                                                              : producer->window_bytes) /
            2;
        producer->refused_bytes = 0;
        producer->unsent = producer->first;
    }
    for (struct event *event; (event = producer->unsent) != NULL; producer->unsent = event->next) {
        if (producer->flight_bytes > 0 &&
            (producer->flight_bytes + event->len > producer->window_bytes ||
             producer->flight_bytes + event->len >
                 (size_t)producer->kafka->limits.request_bytes / 2 ||
             event->len > LARGE_BYTES ||
             (producer->alone != NULL && producer->alone->len > LARGE_BYTES))) {
            return;
        }
        if (event->state != EVENT_REJECTED && !producer_send(producer, event)) {
            return;
        }
    }
}

static void producer_report(struct producer *producer, struct event *event,
                            rd_kafka_resp_err_t error)
{
    if (error && !producer_too_large(error) && error != RD_KAFKA_RESP_ERR_INVALID_RECORD) {
        kafka_fail(producer->kafka, "write", rd_kafka_err2str(error));
    }
    if (error && event->state == EVENT_OPEN && event == producer->alone) {
        producer_reject(producer, event, error);
        /* A size limit still applies to later batches. */
        producer->window_bytes = producer_too_large(error) ? producer->window_bytes : WINDOW_BYTES;
    } else if (error && event->state == EVENT_OPEN) {
        event->state = EVENT_REFUSED;
        producer->refused_bytes += event->len;
    }
    if (--event->reports == 0) {
        producer->flight_bytes -= event->len;
        event->state = event->state == EVENT_OPEN ? EVENT_DELIVERED : event->state;
    }
}

static void producer_acknowledge(struct producer *producer)
{
    char id[EVENT_ID_BYTES] = "";
    for (struct event *event; (event = producer->first) != NULL && event != producer->unsent &&
                              event->reports == 0 && event->state >= EVENT_DELIVERED;) {
        if (event->state == EVENT_DELIVERED) {
            memcpy(id, event->id, sizeof id);
        }
        producer->first = event->next;
        producer->last = producer->last != event ? producer->last : NULL;
        free(event);
    }
    if (id[0] != '\0') {
        driver_ack(&producer->kafka->driver, id);
    }
}

void kafka_sink_run(struct kafka *kafka)
{
    struct producer producer = {.kafka = kafka, .window_bytes = WINDOW_BYTES};
    driver_ready(&kafka->driver);
    for (;;) {
        for (struct span line; driver_next_line(&kafka->driver, &line);) {
            if (!driver_is_flush(line)) {
                producer_add(&producer, line);
            }
        }
        for (rd_kafka_event_t *news; (news = rd_kafka_queue_poll(kafka->queue, 0)) != NULL;) {
            if (rd_kafka_event_type(news) == RD_KAFKA_EVENT_ERROR &&
                rd_kafka_event_error_is_fatal(news)) {
                kafka_fail(kafka, "write", rd_kafka_event_error_string(news));
            }
            for (const rd_kafka_message_t *report;
                 (report = rd_kafka_event_message_next(news)) != NULL;) {
                producer_report(&producer, report->_private, report->err);
            }
            rd_kafka_event_destroy(news);
        }
        producer_acknowledge(&producer);
        producer_send_all(&producer);
        producer_acknowledge(&producer); /* Events for which there was nothing to send. */
        kafka_wait(kafka, -1);
    }
}
