/* SPDX-License-Identifier: Apache-2.0 */
/* Reads keys and values for a sink, and writes them as JSON (docs/reference/drivers.md). */
#ifndef MESHNODE_CONNECT_SINK_VALUE_H
#define MESHNODE_CONNECT_SINK_VALUE_H

#include "commands/read_snapshot.h"
#include "reader/json_buffer.h"

enum {
    SINK_VALUE_BYTES_MAX = 4 << 20,  /* Of JSON. An event with two values must fit the window. */
    SINK_REPEAT_BYTES_MAX = 4 << 10, /* Repeating larger sets for each element is quadratic. */
    SINK_EMBED_DEPTH_MAX = 64        /* Common JSON parsers refuse 100 to 1,000 levels. */
};

struct sink_key {
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    size_t len;
};

/* Set reading.space, and the rest to zero. Errors are in reading.error. */
struct sink_values {
    struct reading reading;
    struct tables dropped; /* Earlier definitions of tables, which can decode their keys. */
    struct sink_key last;  /* The key of `current`. */
    struct json_buffer current;
    bool fresh;   /* `current` comes from the open snapshot. */
    bool large;   /* `last` is a map or set of more than SINK_REPEAT_BYTES_MAX. */
    bool inexact; /* The nested form of the last map loses a type, a name or an expiry time. */
};

/* Returns false if the name or the key is too long. */
bool sink_key_set(struct sink_key *key, const char *collection, meshsync_bytes bytes);
bool sink_key_equal(const struct sink_key *a, const struct sink_key *b);
/* Opens the snapshot, or advances it to the latest state. */
meshsync_status sink_values_renew(struct sink_values *values);
/* Frees everything, including the snapshot, so that the store can reuse its pages. */
void sink_values_release(struct sink_values *values);

/* The following functions need the snapshot. */
/* Returns the type of a collection, or 0 if it does not exist. */
int32_t sink_values_type(const struct sink_values *values, const char *collection);
meshsync_status sink_values_key(struct sink_values *values, const struct sink_key *key,
                                struct table_key *text);
/* Adds "current", "too_large" or, only if `again` says that the next event has the same key,
 * "continued". */
meshsync_status sink_values_current(struct sink_values *values, const struct sink_key *key,
                                    bool again, struct json_buffer *out);

/* Adds "value", and "type" if needed. */
void sink_add_value(struct json_buffer *out, const meshsync_value *value);
/* Adds a string or {"b64":...}. */
void sink_add_bytes(struct json_buffer *out, meshsync_bytes bytes);

#endif
