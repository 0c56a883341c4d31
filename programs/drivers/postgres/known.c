/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records which state of each table its collection has, so that only changed tables are read, also
 * after a restart or a failover. The node keeps this record, and the position has its hash.
 */
#include <inttypes.h>
#include <string.h>

#include "drivers/postgres/source.h"

enum {
    KEPT_BYTES_MAX = 1000000, /* Below the protocol's limit. */
    WARNING_BYTES_MAX = 1500  /* 'meshnode connector check' lists the rest. */
};

json_t *pg_json(json_t *value)
{
    if (value == NULL) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
    return value;
}

json_t *pg_json_set(json_t *object, const char *key, json_t *value)
{
    return pg_json(json_object_set_new_nocheck(object, key, value) == 0 ? value : NULL);
}

json_t *pg_json_child(json_t *object, const char *key)
{
    json_t *child = json_object_get(object, key);
    return json_is_object(child) ? child : pg_json_set(object, key, json_object());
}

static int known_append(const char *data, size_t len, void *text)
{
    text_add(text, data, len);
    return 0;
}

static void known_dump(struct text *out, const json_t *value)
{
    if (json_dump_callback(value, known_append, out, JSON_COMPACT | JSON_SORT_KEYS) != 0) {
        driver_fail(DRIVER_RETRY, "out of memory");
    }
}

uint64_t pg_json_hash(const json_t *value)
{
    struct text text = {0};
    known_dump(&text, value);
    const uint64_t hash = pg_hash(text_span(&text));
    text_fini(&text);
    return hash;
}

json_t *pg_json_parse(struct span text)
{
    json_t *value = text.data != NULL ? json_loadb(text.data, text.len, 0, NULL) : NULL;
    if (json_is_object(value)) {
        return value;
    }
    json_decref(value);
    return pg_json(json_object());
}

void pg_known_load(struct pg_source *source)
{
    source->known = pg_json_parse(scan_member(source->driver->kept, "tables"));
    source->followed = pg_json_parse(scan_member(source->driver->kept, "excluded"));
    source->types = pg_json_parse(source->driver->tables);
    source->excluded = pg_json(json_object());
    source->doubted = pg_json(json_object());
    source->settled = pg_json(json_object());
    pg_orphans_load(source);
}

/* ---- Tables ---- */

static bool known_is(const json_t *value, const char *text)
{
    return span_is(span_of(json_string_value(value)), text);
}

void pg_known_accept(struct pg_source *source, struct pg_capture *capture)
{
    json_t *entry = pg_json_set(source->known, capture->id, json_object());
    json_t *parts = pg_json_child(entry, "parts");
    (void)pg_json_set(entry, "shape", json_sprintf("%" PRIx64, capture->shape));
    (void)pg_json_set(source->filled, text_str(&capture->collection), json_true());
    (void)pg_json_set(entry, "route", json_string(capture->route));
    (void)pg_json_set(entry, "attributes", json_string(capture->attributes));
    for (void *at = json_object_iter(capture->parts); at != NULL;
         at = json_object_iter_next(capture->parts, at)) {
        (void)pg_json_set(parts, json_object_iter_key(at),
                          json_incref(json_array_get(json_object_iter_value(at), 0)));
    }
    capture->status = PG_CURRENT;
    source->changed = true;
}

void pg_known_discard(struct pg_source *source, struct pg_capture *capture)
{
    (void)json_object_del(source->known, capture->id);
    source->changed = source->changed || capture->status != PG_STALE;
    source->lost_table = true;
    capture->status = PG_STALE;
}

bool pg_known_has_part(const struct pg_source *source, const struct pg_capture *capture,
                       const char *oid)
{
    const json_t *parts = json_object_get(json_object_get(source->known, capture->id), "parts");
    return json_is_string(json_object_get(parts, oid));
}

static bool known_is_empty(struct pg_source *source, const char *oid)
{
    PGresult *result = PQexecParams(source->sql, "SELECT pg_relation_size($1::oid) = 0", 1, NULL,
                                    &oid, NULL, NULL, 0);
    const bool empty = pg_succeeded(result) && pg_is_true(result, 0, 0);
    PQclear(result);
    return empty;
}

/* A known part without a stamp has rows in the collection, but perhaps not all. */
static enum pg_status known_compare_parts(struct pg_source *source, struct pg_capture *capture,
                                          json_t *parts)
{
    enum pg_status status = PG_CURRENT;
    for (void *at = json_object_iter(capture->parts); at != NULL;
         at = json_object_iter_next(capture->parts, at)) {
        const char *oid = json_object_iter_key(at);
        json_t *stamp = json_array_get(json_object_iter_value(at), 0);
        const json_t *origin = json_array_get(json_object_iter_value(at), 1);
        if (pg_known_has_part(source, capture, oid)) {
            if (!json_equal(stamp, json_object_get(parts, oid))) {
                return capture->partitioned ? PG_STALE : PG_REWRITTEN;
            }
        } else if (known_is(origin, "other")) {
            return PG_STALE;
        } else if (known_is(origin, "created") || known_is_empty(source, oid)) {
            (void)pg_json_set(parts, oid, json_incref(stamp));
        } else {
            (void)pg_json_set(parts, oid, json_null());
            status = PG_EXTENDED;
        }
    }
    return json_object_size(parts) == json_object_size(capture->parts) ? status : PG_STALE;
}

void pg_known_compare(struct pg_source *source, struct pg_capture *capture)
{
    json_t *entry = pg_json_child(source->known, capture->id);
    const json_t *route = json_object_get(entry, "route"); /* Release 0.4 kept none. */
    char shape[17];
    (void)snprintf(shape, sizeof shape, "%" PRIx64, capture->shape);
    capture->status = known_is(json_object_get(entry, "shape"), shape) &&
                              (route == NULL || known_is(route, capture->route))
                          ? known_compare_parts(source, capture, pg_json_child(entry, "parts"))
                          : PG_STALE;
    const bool only_file = capture->status == PG_REWRITTEN &&
                           known_is(json_object_get(entry, "attributes"), capture->attributes);
    /* VACUUM FULL looks like a time as an unlogged table, which a listed table cannot have had. */
    if (capture->status == PG_CURRENT || (only_file && capture->listed)) {
        pg_known_accept(source, capture);
    } else if (only_file) {
        source->loaded_lsn = pg_source_wal_end(source);
    } else if (capture->status != PG_EXTENDED) {
        pg_known_discard(source, capture);
    }
}

void pg_known_settle(struct pg_source *source)
{
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        if (at->status == PG_REWRITTEN && at->progress.truncated_by == at->changed_by) {
            pg_known_accept(source, at);
        } else if (at->status == PG_REWRITTEN) {
            pg_known_discard(source, at);
        }
    }
    source->loaded_lsn = 0;
}

/* ---- Output ---- */

/* Release 0.3 continues at a position only if `schema` is its fingerprint. */
static void known_summarize(struct pg_source *source)
{
    source->schema = source->fingerprint;
    source->partial = false;
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        if (at->status != PG_EXCLUDED &&
            (at->status != PG_CURRENT || pg_has_new_types(source, at))) {
            source->schema = 0;
        }
        if ((at->status == PG_STALE || at->status == PG_EXTENDED) && !at->progress.refused) {
            source->partial = true;
        }
    }
    source->known_hash = pg_json_hash(source->known);
}

static void known_keep(struct pg_source *source)
{
    struct text *out = &source->driver->out;
    const size_t start = out->len;
    text_add_str(out, ",\"keep\":{\"excluded\":");
    known_dump(out, source->followed);
    const size_t essential = out->len;
    text_add_str(out, ",\"tables\":");
    known_dump(out, source->known);
    text_add_str(out, ",\"filled\":");
    known_dump(out, source->filled);
    text_add_str(out, ",\"instance\":");
    text_add_str(out, pg_orphans_instance(source));
    out->len = out->len - start > KEPT_BYTES_MAX ? essential : out->len;
    text_add_str(out, "}");
    const uint64_t hash = pg_hash((struct span){out->data + start, out->len - start});
    out->len = hash == source->kept_hash ? start : out->len;
    source->kept_hash = hash;
}

void pg_source_commit(struct pg_source *source)
{
    const struct pg_position *at = &source->position;
    struct text *out = &source->driver->out;
    const bool more = source->refresh.in_piece;
    if (source->changed) {
        known_summarize(source);
    }
    text_printf(out,
                "{\"commit\":{\"lsn\":\"" PG_LSN "\",\"last\":\"" PG_LSN "\",\"time\":\"%" PRIu64
                "\",\"system\":\"%s\",\"schema\":\"%" PRIx64 "\",\"tables\":\"%" PRIx64 "\"}%s%s",
                PG_LSN_PARTS(at->lsn), PG_LSN_PARTS(at->last_lsn), at->last_time_us, source->system,
                source->torn ? 0 : source->schema, source->torn ? 0 : source->known_hash,
                source->partial || source->torn || more ? ",\"partial\":true" : "",
                more ? ",\"more\":true" : "");
    if (source->changed) {
        known_keep(source);
        source->unreported = true;
    }
    text_add_str(out, "}\n");
    source->sent_lsn = at->lsn;
    source->changed = source->torn || more; /* A later commit must end the partial state. */
    source->torn = source->refresh.in_piece = false;
}

/* Raises or withdraws a warning if its text has changed, and empties the text. */
static void known_warn(struct pg_source *source, uint64_t *warned, const char *id,
                       const char *remedy, struct text *text)
{
    const uint64_t hash = pg_hash(text_span(text));
    if (hash != *warned && text->len == 0) {
        driver_withdraw(source->driver, id);
    } else if (hash != *warned) {
        driver_warn(source->driver, id, remedy, "%.*s%s", WARNING_BYTES_MAX, text->data,
                    text->len > WARNING_BYTES_MAX ? "..." : "");
    }
    *warned = hash;
    text->len = 0;
}

void pg_source_warn(struct pg_source *source)
{
    struct text text = {0};
    if (source->unmatched.len > 0) {
        text_printf(&text, PG_UNMATCHED, text_str(&source->unmatched));
    }
    known_warn(source, &source->warned[0], "unmatched", PG_UNMATCHED_REMEDY, &text);
    if (source->renamed.len > 0) {
        text_printf(&text, "renamed or detached tables stay excluded: %s",
                    text_str(&source->renamed));
    }
    known_warn(source, &source->warned[1], "renamed",
               "add them to exclude_tables, or change the pattern that they once matched", &text);
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        const char *trouble =
            at->status == PG_UNFIT ? text_str(&at->trouble) : at->progress.failure;
        if (at->status != PG_EXCLUDED && *trouble != '\0') {
            text_add_str(&text, text.len > 0 ? ". Also, " : "");
            if (!at->misnamed &&
                json_object_get(source->filled, text_str(&at->collection)) != NULL) {
                text_printf(&text, "collection \"%s\" is stale: ", text_str(&at->collection));
            }
            text_add_str(&text, trouble);
        }
    }
    known_warn(source, &source->warned[2], "tables",
               "remove the cause, and the source reads these tables by itself", &text);
    if (source->orphans.len > 0) {
        text_printf(&text, PG_ORPHANS, text_str(&source->orphans));
    }
    known_warn(source, &source->warned[3], "stale", PG_ORPHANS_REMEDY, &text);
    if (source->exposed.len > 0) { /* Only an operator can settle this. */
        driver_warn(source->driver, "exposed",
                    "erase the copied rows if members must not read them, and discard this warning",
                    "an exclusion does not remove the rows already copied from %.*s",
                    WARNING_BYTES_MAX, text_str(&source->exposed));
        source->exposed.len = 0;
    }
    text_fini(&text);
    source->unreported = false;
}
