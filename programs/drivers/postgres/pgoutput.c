/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the parsers of the replication stream and of COPY rows. */
#include "drivers/postgres/pgoutput.h"

#include <string.h>

struct cursor {
    struct span rest;
    bool failed;
};

static struct span take(struct cursor *in, size_t len)
{
    if (in->failed || len > in->rest.len) {
        in->failed = true;
        return (struct span){NULL, 0};
    }
    const struct span taken = {in->rest.data, len};
    in->rest = (struct span){taken.data + len, in->rest.len - len};
    return taken;
}

static uint64_t take_number(struct cursor *in, size_t len)
{
    const struct span bytes = take(in, len);
    uint64_t number = 0;
    for (size_t i = 0; i < bytes.len; i++) {
        number = number << 8 | (uint8_t)bytes.data[i];
    }
    return number;
}

static struct span take_string(struct cursor *in)
{
    const struct span string = take(in, strnlen(in->rest.data, in->rest.len));
    (void)take(in, 1);
    return string;
}

static size_t take_count(struct cursor *in)
{
    const size_t count = take_number(in, 2);
    in->failed = in->failed || count > PG_COLUMNS_MAX;
    return in->failed ? 0 : count;
}

static void take_tuple(struct cursor *in, struct pg_tuple *tuple)
{
    tuple->count = take_count(in);
    for (size_t i = 0; i < tuple->count && !in->failed; i++) {
        const uint64_t form = take_number(in, 1);
        tuple->values[i] = (struct pg_value){.unchanged = form == 'u'};
        if (form == 't') {
            tuple->values[i].text = take(in, take_number(in, 4));
        } else if (form != 'u' && form != 'n') {
            in->failed = true;
        }
    }
}

static void take_relation(struct cursor *in, struct pg_message *message)
{
    message->relation = (uint32_t)take_number(in, 4);
    message->schema = take_string(in);
    message->name = take_string(in);
    (void)take(in, 1); /* The replica identity. */
    message->after.count = take_count(in);
    for (size_t i = 0; i < message->after.count && !in->failed; i++) {
        (void)take(in, 1); /* Flags. */
        message->after.values[i] = (struct pg_value){.text = take_string(in)};
        message->types[i] = (uint32_t)take_number(in, 4);
        (void)take(in, 4); /* The type modifier. */
    }
}

static void take_change(struct cursor *in, struct pg_message *message)
{
    message->relation = (uint32_t)take_number(in, 4);
    uint64_t tag = take_number(in, 1);
    if (message->kind != PG_INSERT && (tag == 'K' || tag == 'O')) {
        take_tuple(in, &message->before);
        if (message->kind == PG_DELETE) {
            return;
        }
        tag = take_number(in, 1);
    }
    in->failed = in->failed || tag != 'N' || message->kind == PG_DELETE;
    take_tuple(in, &message->after);
}

static void take_truncate(struct cursor *in, struct pg_message *message)
{
    const size_t count = take_number(in, 4);
    (void)take(in, 1); /* Options. */
    message->truncated = take(in, 4 * count);
}

bool pg_next_truncated(struct pg_message *message)
{
    struct cursor in = {message->truncated, false};
    message->relation = (uint32_t)take_number(&in, 4);
    message->truncated = in.rest;
    return !in.failed;
}

bool pg_parse_message(struct span bytes, struct pg_message *message)
{
    struct cursor in = {bytes, false};
    const uint64_t envelope = take_number(&in, 1);
    message->before.count = message->after.count = 0;
    message->lsn = take_number(&in, 8);
    (void)take(&in, envelope == 'w' ? 16 : 8); /* The end of the WAL, and the server's clock. */
    if (envelope != 'w') {
        message->kind = PG_KEEPALIVE;
        message->wants_reply = take_number(&in, 1) != 0;
        return envelope == PG_KEEPALIVE && !in.failed;
    }
    message->kind = (int)take_number(&in, 1);
    switch (message->kind) {
    case PG_BEGIN:
        message->lsn = take_number(&in, 8);
        message->time_us = take_number(&in, 8);
        message->xid = (uint32_t)take_number(&in, 4);
        break;
    case PG_COMMIT:
        (void)take(&in, 9); /* Flags, and the LSN that PG_BEGIN had. */
        message->lsn = take_number(&in, 8);
        message->time_us = take_number(&in, 8);
        break;
    case PG_RELATION: take_relation(&in, message); break;
    case PG_INSERT:
    case PG_UPDATE:
    case PG_DELETE: take_change(&in, message); break;
    case PG_TRUNCATE: take_truncate(&in, message); break;
    case PG_ORIGIN:
    case PG_TYPE: return true; /* Their contents are not needed. */
    default: return false;
    }
    return !in.failed && in.rest.len == 0;
}

/* COPY TO never writes octal or hexadecimal escapes. */
static struct span copy_field(char *field, size_t len)
{
    static const char letters[] = "bfnrtv";
    char *to = memchr(field, '\\', len);
    if (to == NULL) {
        return (struct span){field, len};
    }
    if (len == 2 && to == field && field[1] == 'N') {
        return (struct span){NULL, 0};
    }
    for (const char *from = to; from < field + len; from++, to++) {
        const bool escaped = *from == '\\' && from + 1 < field + len;
        from += escaped;
        const char *letter = escaped ? memchr(letters, *from, sizeof letters - 1) : NULL;
        *to = *(letter != NULL ? &"\b\f\n\r\t\v"[letter - letters] : from);
    }
    return (struct span){field, (size_t)(to - field)};
}

bool pg_parse_copy(char *line, size_t len, struct pg_tuple *tuple)
{
    if (len == 0 || line[len - 1] != '\n') {
        return false;
    }
    char *const end = line + len - 1;
    for (tuple->count = 0; line <= end && tuple->count < PG_COLUMNS_MAX; tuple->count++) {
        char *stop = memchr(line, '\t', (size_t)(end - line));
        stop = stop != NULL ? stop : end;
        tuple->values[tuple->count] =
            (struct pg_value){.text = copy_field(line, (size_t)(stop - line))};
        line = stop + 1;
    }
    return line > end;
}
