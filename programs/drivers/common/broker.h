/* SPDX-License-Identifier: Apache-2.0 */
/* The message formats `cloudevents` and `raw`, which the broker drivers share. See
 * docs/guides/connectors.md. */
#ifndef DRIVERS_BROKER_H
#define DRIVERS_BROKER_H

#include "drivers/common/driver.h"

enum broker_format { BROKER_CLOUDEVENTS, BROKER_RAW };
enum broker_value { BROKER_BYTES, BROKER_TEXT, BROKER_JSON };
/* A sink sets at most 8 headers. */
enum { BROKER_HEADERS_MAX = 8 };

struct broker {
    struct driver *driver;
    enum broker_format format;
    enum broker_value value;
    const char *collection;  /* Source: receives raw messages and other producers' events. */
    const char *collections; /* Source: the collections that meshsync's events may write. */
    bool keep_all;           /* Source: each message has its own key. */
    bool forwards;           /* Source: meshnode-decode converts the messages. */
    bool filter_logged;
    struct text key, unique, name, body, scratch, header_values[BROKER_HEADERS_MAX];
};

/* Reads the settings format, value, keep, collection and collections. Give `broker` static
 * storage. It may fork, so call it before any thread starts and before more input is read. */
void broker_configure(struct broker *broker, struct driver *driver);
/* Reports the findings that follow from the settings above. */
void broker_inspect(struct broker *broker, const char *topic);
/* Takes the next name from a list with commas, which may be NULL. */
bool broker_next_name(const char **list, struct span *name);
bool broker_is_decoder_setting(const char *key);
/* Returns true in a new process whose output meshnode-decode reads, if the settings need that. */
bool broker_start_decoder(struct driver *driver);

/* A message that a source received. */
struct broker_input {
    const char *id;   /* Unique upstream, such as "orders/0/41". Names a dead letter. */
    struct span key;  /* If absent or empty, the CloudEvent's subject or `id` is the key. */
    struct span body; /* Absent for a delete. Where a broker has no null, pass an empty body as
                         absent: a header then identifies a sink's empty value. */
    int64_t time;     /* When it was published, in any unit, or 0. A reread gives the same. */
    bool unordered;   /* It is from one of several partitions. */
    /* Set by broker_input_header(). */
    struct span specversion, type, source, subject, event_id, content_type, value_type, due_ms;
};

/* Call it for each header. It accepts the prefixes "ce_", "ce-" and none, in any case, and borrows
 * the value. */
void broker_input_header(struct broker_input *input, struct span name, struct span value);
/* Appends the message's operation or its dead letter to driver->out, or nothing for an echo. It
 * never flushes: call driver_commit() when no message is waiting or broker_batch_full(). */
void broker_decode(struct broker *broker, const struct broker_input *input);
bool broker_batch_full(const struct broker *broker);

/* A message for a sink to send. It is valid until the next call and while the line is. */
struct broker_output {
    char id[EVENT_ID_BYTES];
    struct span collection, key; /* Decoded bytes. Absent in resets and node events. */
    struct span message_key;     /* `key` if raw; otherwise the event's subject, or its type. */
    struct span body;            /* Absent for a raw delete. */
    bool deleted;
    const char *content_type; /* NULL without a body. */
    /* CloudEvents attributes, only if raw. Add the broker's prefix to each name. Values are UTF-8
     * without control characters. */
    struct {
        const char *name, *value;
    } headers[BROKER_HEADERS_MAX];
    size_t headers_count;
};

/* Converts an event. Returns false if there is nothing to send, or if it has sent a `reject`. In
 * both cases, acknowledge output->id in its turn. */
bool broker_encode(struct broker *broker, struct span line, struct broker_output *output);

#endif
