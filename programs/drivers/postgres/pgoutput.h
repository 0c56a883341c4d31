/* SPDX-License-Identifier: Apache-2.0 */
/* Parses what a PostgreSQL server sends: the replication stream with version 1 of the pgoutput
 * protocol, and rows in the text format of COPY. Results borrow from the input. */
#ifndef DRIVERS_POSTGRES_PGOUTPUT_H
#define DRIVERS_POSTGRES_PGOUTPUT_H

#include "drivers/common/text.h"

enum { PG_COLUMNS_MAX = 1600 /* The server's own limit. */ };

struct pg_value {
    struct span text; /* Absent for NULL and for an unchanged value. */
    bool unchanged;   /* A TOAST value that the server did not send. */
};

struct pg_tuple {
    size_t count; /* 0 if the message has no such tuple. */
    struct pg_value values[PG_COLUMNS_MAX];
};

enum pg_message_kind {
    PG_KEEPALIVE = 'k',
    PG_BEGIN = 'B',
    PG_COMMIT = 'C',
    PG_RELATION = 'R',
    PG_INSERT = 'I',
    PG_UPDATE = 'U',
    PG_DELETE = 'D',
    PG_TRUNCATE = 'T',
    PG_ORIGIN = 'O',
    PG_TYPE = 'Y'
};

struct pg_message {
    int kind;
    /* The start of the commit record for PG_BEGIN, and its end for PG_COMMIT. For PG_KEEPALIVE,
     * the point up to which the server has decoded. */
    uint64_t lsn;
    uint64_t time_us; /* Of the commit. */
    bool wants_reply;
    uint32_t xid; /* Of PG_BEGIN. */
    uint32_t relation;
    struct span schema, name; /* Of PG_RELATION, zero-terminated. */
    struct span truncated;
    struct pg_tuple before, after; /* For PG_RELATION, `after` has the names of the columns. */
    uint32_t types[PG_COLUMNS_MAX];
};

/* Both return false for malformed input. pg_parse_copy() removes the escapes in place. */
bool pg_parse_message(struct span bytes, struct pg_message *message);
bool pg_parse_copy(char *line, size_t len, struct pg_tuple *tuple);
/* Sets `relation` to the next table of a PG_TRUNCATE. Returns false after the last. */
bool pg_next_truncated(struct pg_message *message);

#endif
