/* SPDX-License-Identifier: Apache-2.0 */
/* Converts messages into operations. See docs/guides/connectors.md. Functions that return text
 * return NULL, or the reason for a dead letter. */
#ifndef DRIVERS_DECODE_DECODER_H
#define DRIVERS_DECODE_DECODER_H

#include "drivers/decode/schema.h"

enum envelope { ENVELOPE_NONE, ENVELOPE_CONNECT, ENVELOPE_DEBEZIUM };
enum key_format { KEY_FORMAT_AUTO, KEY_FORMAT_BYTES, KEY_FORMAT_JSON };

/* The key or the body of a message. */
struct decoder_part {
    bool bare; /* No schema has described it. */
    struct span raw;
    struct text bytes, json;
    struct text schema_text; /* Connect repeats the same schema in every message. */
    struct schema schema;
};

/* Set the first group, and give it static storage. */
struct decoder {
    struct text coded_columns; /* See debezium_coded_columns(). */
    struct driver *driver;
    const char *collection, *key_field, *placeholder;
    enum envelope envelope;
    enum key_format key_format;
    bool keep_all;
    const struct schema *(*find_schema)(uint32_t id); /* NULL without a registry. */

    struct decoder_part message_key, body;
    struct text id, key, old_key, scratch, reason;
    struct span archive; /* The member of that name, for a key that has the message's address. */
    bool unordered;      /* The message is from one of several partitions. */

    struct text row, placeholders, table;
    bool several_tables;
    /* A delete that may be the first half of a change of the key, and its place in the log. */
    struct text held_line, held_key, held_lsn;
    int64_t held_ms; /* When a commit was appended to held_line, or 0. */
};

/* Appends the lines for one line of a broker's driver to driver->out. */
void decoder_take(struct decoder *decoder, struct span line);

/* Gets the key from the fields of `row` if key_field is set, or else from the message's key. */
const char *decoder_key(struct decoder *decoder, struct span row, struct text *key);
/* Returns true if the message's key is a record that lacks the fields of key_field. */
bool decoder_key_is_other(struct decoder *decoder);
/* Appends an operation without its closing brace. `value` may be absent. */
const char *decoder_begin(struct decoder *decoder, const char *op, struct span key,
                          struct span value);
void decoder_delete(struct decoder *decoder, struct span key);

const char *debezium_take(struct decoder *decoder, struct span event);
/* Passes on a line that is not a message, or holds it back with a delete. */
void debezium_pass(struct decoder *decoder, struct span line);
/* Writes the lines that are held back, if any. */
void debezium_release(struct decoder *decoder);

#endif
