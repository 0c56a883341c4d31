/* SPDX-License-Identifier: Apache-2.0 */
/* Stores each dead letter under "letter/ROLE/NAME/" and a hash of its id and message.
 * base/dead_letter.h defines the value. */
#include "connect/letters.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "base/dead_letter.h"
#include "connect/state.h"
#include "doctor/findings.h"
#include "values/values.h"

enum { LETTER_TEXT_BYTES = 2048 };

/* A source's id does not identify its message: a driver may send none, and a stream that is created
 * again repeats them. Without a letter, this gives the prefix of the keys. */
static void letters_key(const char *label, const struct dead_letter *letter,
                        char key[STATE_KEY_BYTES])
{
    uint8_t hash[16];
    char hex[2 * sizeof hash + 1] = "";
    if (letter != NULL) {
        crypto_generichash_state state;
        (void)crypto_generichash_init(&state, NULL, 0, sizeof hash);
        (void)crypto_generichash_update(&state, (const uint8_t *)letter->id, strlen(letter->id));
        if (letter->message.len > 0) {
            (void)crypto_generichash_update(&state, (const uint8_t *)"", 1);
            (void)crypto_generichash_update(&state, letter->message.data, letter->message.len);
        }
        (void)crypto_generichash_final(&state, hash, sizeof hash);
        (void)sodium_bin2hex(hex, sizeof hex, hash, sizeof hash);
    }
    (void)snprintf(key, STATE_KEY_BYTES, MSY_LETTERS "%s%s%s", label != NULL ? label : "",
                   label != NULL ? "/" : "", hex);
}

static meshsync_status letters_index(void *user, const char *key, meshsync_bytes value)
{
    struct letters *list = user;
    if (list->count == list->capacity) {
        const size_t capacity = 2 * list->capacity + 16;
        struct letter_ref *items = realloc(list->items, capacity * sizeof *items);
        if (items == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        list->items = items;
        list->capacity = capacity;
    }
    struct letter_ref *ref = &list->items[list->count];
    *ref = (struct letter_ref){.time_us = msy_letter_time_us(value), .bytes = value.len};
    ref->key = strdup(key);
    if (ref->key == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    list->count++;
    list->bytes += value.len;
    return MESHSYNC_OK;
}

static int letters_compare(const void *one, const void *other)
{
    const struct letter_ref *a = one;
    const struct letter_ref *b = other;
    return (a->time_us > b->time_us) - (a->time_us < b->time_us);
}

meshsync_status letters_list(meshsync_node *node, const char *label, struct letters *list,
                             meshsync_error *error)
{
    char prefix[STATE_KEY_BYTES];
    letters_key(label, NULL, prefix);
    *list = (struct letters){.count = 0};
    const meshsync_status status = state_scan(node, prefix, letters_index, list, error);
    if (list->count > 1) {
        qsort(list->items, list->count, sizeof *list->items, letters_compare);
    }
    return status;
}

void letters_fini(struct letters *list)
{
    for (size_t i = 0; i < list->count; i++) {
        free(list->items[i].key);
    }
    free(list->items);
    *list = (struct letters){.count = 0};
}

static json_t *letters_json(meshsync_bytes value)
{
    const struct msy_json_span json = msy_letter_json(value);
    return json_loadb(json.at, json.len, JSON_ALLOW_NUL, NULL);
}

meshsync_status letters_read(meshsync_node *node, const struct letter_ref *ref, json_t **letter,
                             meshsync_error *error)
{
    char *text = NULL;
    meshsync_status status = state_get(node, ref->key, &text, error);
    *letter = text != NULL ? letters_json(meshsync_bytes_of(text)) : NULL;
    if (text != NULL && *letter == NULL) {
        status = daemon_fail(error, MESHSYNC_E_NO_MEMORY, "cannot decode a dead letter");
    }
    free(text);
    return status;
}

/* Returns a string of bounded length, with '?' for each byte that is not UTF-8. */
static json_t *letters_text(const char *text)
{
    char copy[LETTER_TEXT_BYTES];
    const size_t len = strnlen(text, sizeof copy);
    memcpy(copy, text, len);
    for (size_t at = 0; (at += msy_utf8_prefix(copy + at, len - at)) < len;) {
        copy[at] = '?';
    }
    return json_stringn(copy, len);
}

/* Returns at most `most` bytes. Text stays text if the cut splits a character. */
static json_t *letters_bytes(meshsync_bytes bytes, size_t most)
{
    if (bytes.len > most) {
        const size_t text_len = msy_utf8_prefix(bytes.data, most);
        bytes.len = text_len + 4 > most ? text_len : most;
    }
    return bytes.data != NULL ? json_of_bytes(bytes) : json_null();
}

static char *letters_encode(const struct connector *connector, const struct dead_letter *letter,
                            size_t most)
{
    const uint64_t now_us = local_now_us();
    json_t *object = json_object();
    const bool good =
        json_put(object, "connector", json_string(connector->settings->label)) &&
        json_put(object, "space_id", json_string(connector->space_id)) &&
        json_put(object, "id", letters_text(letter->id)) &&
        json_put(object, "time_ms", json_of_u64(now_us / 1000)) &&
        json_put(object, "reason", letters_text(letter->reason)) &&
        json_put(object, "collection",
                 letter->collection != NULL ? letters_text(letter->collection) : json_null()) &&
        json_put(object, "key",
                 letter->collection != NULL ? letters_bytes(letter->key, LETTER_EXCERPT_BYTES)
                                            : json_null()) &&
        json_put(object, "message", letters_bytes(letter->message, most)) &&
        json_put(object, "truncated", json_boolean(letter->message.len > most));
    char *json = good ? json_dumps(object, JSON_COMPACT) : NULL;
    char *text = NULL;
    if (json != NULL &&
        asprintf(&text, "%0*" PRIu64 "%s", MSY_LETTER_TIME_DIGITS, now_us, json) < 0) {
        text = NULL;
    }
    free(json);
    json_decref(object);
    return text;
}

static meshsync_status letters_need(bool good, meshsync_error *error)
{
    return good ? MESHSYNC_OK : daemon_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

void letters_batch_fini(struct letters_batch *batch)
{
    json_decref(batch->texts);
    json_decref(batch->index);
    *batch = (struct letters_batch){.bytes = 0};
}

meshsync_status letters_flush(meshsync_node *node, struct letters_batch *batch,
                              meshsync_error *error)
{
    const meshsync_status status =
        batch->bytes > 0 ? state_put_all(node, batch->texts, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        (void)json_object_clear(batch->texts);
        batch->bytes = 0;
    }
    return status;
}

static meshsync_status batch_get(meshsync_node *node, const struct letters_batch *batch,
                                 const char *key, char **text, meshsync_error *error)
{
    const char *queued = json_string_value(json_object_get(batch->texts, key));
    *text = queued != NULL ? strdup(queued) : NULL;
    return queued != NULL ? letters_need(*text != NULL, error) : state_get(node, key, text, error);
}

/* Takes ownership of `text`. */
static meshsync_status batch_put(struct letters_batch *batch, const char *key, json_t *text,
                                 meshsync_error *error)
{
    batch->texts = batch->texts != NULL ? batch->texts : json_object();
    batch->bytes += json_string_length(text);
    return letters_need(json_object_set_new(batch->texts, key, text) == 0, error);
}

/* Returns the object at `name`, which is created if necessary, or NULL. */
static json_t *index_child(json_t *parent, const char *name)
{
    if (json_object_get(parent, name) == NULL) {
        (void)json_object_set_new(parent, name, json_object());
    }
    return json_object_get(parent, name);
}

static meshsync_status index_add(void *user, const char *stored, meshsync_bytes value)
{
    struct letters_batch *batch = user;
    json_t *letter = letters_json(value);
    const char *collection = json_text_at(letter, "collection");
    char *key = json_dumps(json_object_get(letter, "key"), JSON_ENCODE_ANY);
    const bool good =
        key != NULL && (collection[0] == '\0' ||
                        json_object_set_new(index_child(index_child(batch->index, collection), key),
                                            stored, json_true()) == 0);
    free(key);
    json_decref(letter);
    return good ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

meshsync_status letters_add(const struct connector *connector, struct letters_batch *batch,
                            const struct dead_letter *letter, meshsync_error *error)
{
    char key[STATE_KEY_BYTES];
    char *earlier = NULL;
    char *text = letters_encode(connector, letter, LETTER_BYTES_MAX);
    if (text != NULL && strlen(text) > LETTER_BYTES_MAX) {
        free(text);
        if (letter->whole) {
            return daemon_fail(error, MESHSYNC_E_LIMIT, "a message does not fit a dead letter");
        }
        text = letters_encode(connector, letter, LETTER_EXCERPT_BYTES);
    }
    if (text == NULL) {
        return letters_need(false, error);
    }
    letters_key(connector->settings->label, letter, key);
    meshsync_status status = batch_get(connector->node, batch, key, &earlier, error);
    status =
        status == MESHSYNC_OK ? batch_put(batch, key, json_string_nocheck(text), error) : status;
    if (status == MESHSYNC_OK && earlier == NULL) {
        batch->added++;
        batch->added_bytes += strlen(text);
    }
    /* The index keeps deleted letters, so it is rebuilt from time to time. */
    if (batch->index != NULL && (++batch->indexed > LETTERS_COUNT_MAX ||
                                 index_add(batch, key, meshsync_bytes_of(text)) != MESHSYNC_OK)) {
        json_decref(batch->index);
        batch->index = NULL;
    }
    free(earlier);
    free(text);
    return status;
}

/* Marks the letters in a part of the index, and empties that part. */
static meshsync_status index_outdate(meshsync_node *node, struct letters_batch *batch, json_t *part,
                                     meshsync_error *error)
{
    static const char mark[] = ",\"outdated\":true}";
    meshsync_status status = MESHSYNC_OK;
    for (void *at = json_object_iter(part); at != NULL && status == MESHSYNC_OK;
         at = json_object_iter_next(part, at)) {
        const char *key = json_object_iter_key(at);
        json_t *child = json_object_iter_value(at);
        char *text = NULL;
        status = json_is_object(child) ? index_outdate(node, batch, child, error)
                                       : batch_get(node, batch, key, &text, error);
        if (text != NULL && strstr(text, mark) == NULL) {
            status = batch_put(batch, key,
                               json_sprintf("%.*s%s", (int)strlen(text) - 1, text, mark), error);
        }
        free(text);
        if (status == MESHSYNC_OK && batch->bytes >= LETTERS_BATCH_BYTES) {
            status = letters_flush(node, batch, error);
        }
    }
    (void)json_object_clear(part);
    return status;
}

meshsync_status letters_outdate(const struct connector *connector, struct letters_batch *batch,
                                const char *collection, const meshsync_bytes *key,
                                meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    if (batch->index == NULL) {
        char prefix[STATE_KEY_BYTES];
        letters_key(connector->settings->label, NULL, prefix);
        batch->index = json_object();
        batch->indexed = 0;
        status = letters_flush(connector->node, batch, error);
        status = status == MESHSYNC_OK
                     ? state_scan(connector->node, prefix, index_add, batch, error)
                     : status;
    }
    json_t *part = collection != NULL ? json_object_get(batch->index, collection) : batch->index;
    if (status == MESHSYNC_OK && part != NULL && key != NULL) {
        json_t *json = letters_bytes(*key, LETTER_EXCERPT_BYTES);
        char *name = json_dumps(json, JSON_ENCODE_ANY);
        status = letters_need(name != NULL, error);
        part = json_object_get(part, name);
        free(name);
        json_decref(json);
    }
    return status == MESHSYNC_OK ? index_outdate(connector->node, batch, part, error) : status;
}

meshsync_status letters_delete(const struct connector *connector, const struct dead_letter *letter,
                               size_t *bytes, meshsync_error *error)
{
    char derived[STATE_KEY_BYTES];
    char *text = NULL;
    letters_key(connector->settings->label, letter, derived);
    const char *key = letter->stored_as != NULL ? letter->stored_as : derived;
    meshsync_status status = state_get(connector->node, key, &text, error);
    *bytes = text != NULL ? strlen(text) : 0;
    if (status == MESHSYNC_OK) {
        status = text != NULL ? state_put(connector->node, key, NULL, error) : MESHSYNC_E_NOT_FOUND;
    }
    free(text);
    return status;
}

struct letters_range {
    char prefix[STATE_KEY_BYTES];
    uint64_t until_us;
};

static meshsync_status letters_keeps(void *user, const char *key, meshsync_bytes value)
{
    const struct letters_range *range = user;
    const bool own = strncmp(key, range->prefix, strlen(range->prefix)) == 0;
    return own && msy_letter_time_us(value) <= range->until_us ? MESHSYNC_E_NOT_FOUND : MESHSYNC_OK;
}

meshsync_status letters_purge(meshsync_node *node, const char *label, uint64_t until_us,
                              meshsync_error *error)
{
    struct letters_range range = {.until_us = until_us};
    letters_key(label, NULL, range.prefix);
    return state_purge(node, letters_keeps, &range, error);
}
