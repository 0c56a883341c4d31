/* SPDX-License-Identifier: Apache-2.0 */
/* The durable part of connector.h: saved values, requests to resync, and dead letters. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "connect/state.h"
#include "connect/supervisor.h"
#include "doctor/findings.h"

enum {
    STORE_REJECTING = 100,     /* Rejections in a row that suggest a wrong setting. */
    STORE_LOGGED_LETTERS = 100 /* Beyond this number of letters, only every hundredth is logged. */
};

static bool store_check(struct connector *connector, meshsync_status status,
                        const meshsync_error *error)
{
    return status == MESHSYNC_OK ||
           connector_retry(connector, "cannot use the connector's local state: %s", error->message);
}

const char *connector_key(const struct connector *connector, const char *name, char *key)
{
    (void)snprintf(key, STATE_KEY_BYTES, "value/%s/%s/%s", connector->settings->label,
                   connector->space_id, name);
    return key;
}

bool connector_load(struct connector *connector, const char *key, char **text)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char full[STATE_KEY_BYTES];
    return store_check(
        connector, state_get(connector->node, connector_key(connector, key, full), text, &error),
        &error);
}

bool connector_save(struct connector *connector, const char *key, const char *text)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char full[STATE_KEY_BYTES];
    if (connector->deferred != NULL) {
        return json_put(connector->deferred, connector_key(connector, key, full),
                        text != NULL ? json_string_nocheck(text) : json_null()) ||
               connector_retry(connector, "out of memory");
    }
    return connector_flush_letters(connector) &&
           store_check(
               connector,
               state_put(connector->node, connector_key(connector, key, full), text, &error),
               &error);
}

bool connector_save_all(struct connector *connector, json_t *entries)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const bool good =
        json_object_size(entries) == 0 ||
        (connector_flush_letters(connector) &&
         store_check(connector, state_put_all(connector->node, entries, &error), &error));
    (void)json_object_clear(entries);
    return good;
}

static const char *store_resync_key(const struct supervisor *own, char key[STATE_KEY_BYTES])
{
    (void)snprintf(key, STATE_KEY_BYTES, "resync/%s", own->connector.settings->label);
    return key;
}

static const char *store_binding_key(const struct supervisor *own, const char *space,
                                     char key[STATE_KEY_BYTES])
{
    const struct connector_settings *settings = own->connector.settings;
    (void)snprintf(key, STATE_KEY_BYTES, "space/%s/%s", settings->label, space);
    return key;
}

meshsync_status supervisor_store_resync(struct supervisor *own, meshsync_error *error)
{
    char key[STATE_KEY_BYTES];
    (void)pthread_mutex_lock(&own->store_lock);
    meshsync_status status = state_put(own->connector.node, store_resync_key(own, key), "1", error);
    own->resyncs += status == MESHSYNC_OK;
    status =
        status == MESHSYNC_OK
            ? state_put(own->connector.node,
                        store_binding_key(own, own->connector.settings->space, key), NULL, error)
            : status;
    (void)pthread_mutex_unlock(&own->store_lock);
    return status;
}

meshsync_status supervisor_bind_space(struct supervisor *own, const meshsync_space_info *info,
                                      meshsync_error *error)
{
    meshsync_node *node = own->connector.node;
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    char key[STATE_KEY_BYTES];
    char *bound = NULL;
    meshsync_hex_format(info->id, sizeof info->id, id);
    meshsync_status status = state_get(
        node, store_binding_key(own, connector_space_name(&own->connector), key), &bound, error);
    if (status == MESHSYNC_OK && (bound == NULL || strcmp(bound, id) != 0)) {
        const bool founded = meshsync_node_id(node, self) == MESHSYNC_OK &&
                             memcmp(self, info->founder, sizeof self) == 0;
        if (bound != NULL && !founded) {
            status = daemon_fail(error, MESHSYNC_E_STATE,
                                 "'%s' is now another space than the one that this connector used; "
                                 "to use it, run 'meshnode connector resync %s'",
                                 info->name, own->connector.settings->label);
        } else if (state_put(node, key, id, error) != MESHSYNC_OK) {
            /* A full store must not stop a sink. The next attempt stores the id. */
            connector_log(&own->connector, MESHSYNC_LOG_WARN,
                          "cannot store the id of the space yet: %s", error->message);
        }
    }
    free(bound);
    return status;
}

bool supervisor_load_resync(struct supervisor *own)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char key[STATE_KEY_BYTES];
    char *text = NULL;
    (void)pthread_mutex_lock(&own->store_lock);
    const meshsync_status status =
        state_get(own->connector.node, store_resync_key(own, key), &text, &error);
    own->resyncs_seen = own->resyncs;
    (void)pthread_mutex_unlock(&own->store_lock);
    own->connector.resync = text != NULL;
    free(text);
    return store_check(&own->connector, status, &error);
}

bool connector_resync(struct connector *connector, const char *reason)
{
    struct supervisor *own = connector->supervisor;
    meshsync_error error = {.status = MESHSYNC_OK};
    connector_log(connector, MESHSYNC_LOG_WARN, "resyncing: %s", reason);
    if (!store_check(connector, supervisor_store_resync(own, &error), &error)) {
        return false;
    }
    if (own->backoff_ms != 0) { /* Nothing has succeeded since the last resync or failure. */
        return connector_retry(connector, "%s", reason);
    }
    own->backoff_ms = (connector->settings->retry_min_ms + 1) / 2;
    own->outcome = own->outcome == OUTCOME_NONE ? OUTCOME_AGAIN : own->outcome;
    return false;
}

bool connector_resync_done(struct connector *connector)
{
    struct supervisor *own = connector->supervisor;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    char key[STATE_KEY_BYTES];
    (void)pthread_mutex_lock(&own->store_lock);
    if (connector->resync && own->resyncs == own->resyncs_seen) { /* A newer request stays. */
        status = state_put(connector->node, store_resync_key(own, key), NULL, &error);
    }
    (void)pthread_mutex_unlock(&own->store_lock);
    connector->resync = false;
    return store_check(connector, status, &error);
}

void supervisor_count_letters(struct supervisor *own)
{
    const struct connector *connector = &own->connector;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct letters list;
    (void)pthread_mutex_lock(&own->store_lock);
    if (letters_list(connector->node, connector->settings->label, &list, &error) == MESHSYNC_OK) {
        own->letters_count = list.count;
        own->letters_bytes = list.bytes;
    } else {
        connector_log(connector, MESHSYNC_LOG_WARN, "cannot count the dead letters: %s",
                      error.message);
    }
    (void)pthread_mutex_unlock(&own->store_lock);
    letters_fini(&list);
    connector_wake(&own->connector); /* A source may be waiting for fewer letters. */
}

bool connector_letters_full(const struct connector *connector)
{
    const struct supervisor *own = connector->supervisor;
    return own->letters_count + own->batch.added >= LETTERS_COUNT_MAX ||
           own->letters_bytes + own->batch.added_bytes >= LETTERS_BYTES_MAX;
}

bool connector_flush_letters(struct connector *connector)
{
    struct supervisor *own = connector->supervisor;
    struct letters_batch *batch = &own->batch;
    if (batch->bytes == 0 && batch->added == 0) {
        return true;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    (void)pthread_mutex_lock(&own->store_lock);
    const meshsync_status status = letters_flush(connector->node, batch, &error);
    if (status == MESHSYNC_OK) {
        own->letters_count += batch->added;
        own->letters_bytes += batch->added_bytes;
        batch->added = batch->added_bytes = 0;
    }
    (void)pthread_mutex_unlock(&own->store_lock);
    return store_check(connector, status, &error);
}

bool connector_outdate_letters(struct connector *connector, const char *collection,
                               const meshsync_bytes *key)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    return store_check(
        connector,
        letters_outdate(connector, &connector->supervisor->batch, collection, key, &error), &error);
}

bool connector_reject(struct connector *connector, const struct dead_letter *letter)
{
    struct supervisor *own = connector->supervisor;
    meshsync_error error = {.status = MESHSYNC_OK};
    char text[CONNECTOR_ERROR_BYTES];
    const size_t before = own->batch.added;
    const meshsync_status status = letters_add(connector, &own->batch, letter, &error);
    if (status == MESHSYNC_E_LIMIT) {
        return connector_fail(connector,
                              "message %.200s is too large for a dead letter, so it stays upstream "
                              "(%.200s); 'meshnode connector skip' keeps only its first 64 KiB",
                              letter->id, letter->reason);
    }
    const bool added = own->batch.added > before;
    const uint64_t count = own->letters_count + own->batch.added;
    /* An operator who sees the state "rejecting" must find its letters. */
    const bool due = own->batch.bytes >= LETTERS_BATCH_BYTES ||
                     (added && own->rejections + 1 == STORE_REJECTING);
    if (!store_check(connector, status, &error) || (due && !connector_flush_letters(connector))) {
        return false;
    }
    if (!added) { /* A replay does not count, so every restart gets further. */
        return connector_active(connector);
    }
    if (count < STORE_LOGGED_LETTERS || count % STORE_LOGGED_LETTERS == 0) {
        connector_log(connector, MESHSYNC_LOG_WARN, "dead letter %" PRIu64 ", id %.200s: %s", count,
                      letter->id, letter->reason);
    }
    (void)snprintf(text, sizeof text, "%" PRIu64 " rejections in a row; the last: %s",
                   ++own->rejections, letter->reason);
    if (own->rejections == connector->settings->rejections_max) {
        return connector_fail(connector, "max_rejections is reached with %s", text);
    }
    if (connector->settings->role == CONNECTOR_SINK && connector_letters_full(connector)) {
        return connector_fail(connector,
                              "its dead letters are full; run 'meshnode connector retry', or "
                              "discard them and restart the connector; the last reason: %s",
                              letter->reason);
    }
    if (own->rejections >= STORE_REJECTING) {
        supervisor_show(own, CONNECTOR_REJECTING, text);
    }
    return connector_active(connector);
}

bool connector_delivered(struct connector *connector, const struct dead_letter *letter)
{
    struct supervisor *own = connector->supervisor;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!connector_flush_letters(connector)) {
        return false;
    }
    (void)pthread_mutex_lock(&own->store_lock);
    size_t bytes = 0;
    const meshsync_status status = letters_delete(connector, letter, &bytes, &error);
    if (status == MESHSYNC_OK) {
        own->letters_count -= own->letters_count > 0;
        own->letters_bytes -= bytes < own->letters_bytes ? bytes : own->letters_bytes;
    }
    (void)pthread_mutex_unlock(&own->store_lock);
    return status == MESHSYNC_E_NOT_FOUND || store_check(connector, status, &error);
}

static void store_release_retry(struct supervisor *own)
{
    json_decref(own->retry.json);
    own->retry.json = NULL;
    owned_bytes_fini(&own->retry.key);
    own->retry.key = (struct owned_bytes){.memory = NULL};
}

void supervisor_drop_retries(struct supervisor *own)
{
    store_release_retry(own);
    letters_fini(&own->retry.list);
    own->retry.next = 0;
}

const struct dead_letter *connector_next_retry(struct connector *connector)
{
    struct supervisor *own = connector->supervisor;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    own->retry.space_id[0] = '\0';
    if ((own->requests & SUPERVISOR_RETRY) != 0) {
        own->requests &= ~(unsigned)SUPERVISOR_RETRY;
        supervisor_drop_retries(own);
        status =
            letters_list(connector->node, connector->settings->label, &own->retry.list, &error);
    }
    while (status == MESHSYNC_OK && own->retry.next < own->retry.list.count) {
        const struct letter_ref *ref = &own->retry.list.items[own->retry.next++];
        store_release_retry(own);
        status = letters_read(connector->node, ref, &own->retry.json, &error);
        const json_t *json = own->retry.json;
        const json_t *key = json_object_get(json, "key");
        const char *space_id = json_text_at(json, "space_id");
        if (connector->settings->many_spaces && json != NULL &&
            strcmp(space_id, connector->space_id) != 0) {
            (void)snprintf(own->retry.space_id, sizeof own->retry.space_id, "%s", space_id);
            own->retry.next--;
            break;
        }
        /* A letter with another time was rejected again since the request. */
        if (strcmp(space_id, connector->space_id) != 0 ||
            (uint64_t)json_integer_value(json_object_get(json, "time_ms")) != ref->time_us / 1000) {
            continue;
        }
        if (!json_is_null(key) && bytes_from_json(key, &own->retry.key) != NULL) {
            status = daemon_fail(&error, MESHSYNC_E_NO_MEMORY, "out of memory");
            break;
        }
        own->retry.letter = (struct dead_letter){
            .id = json_text_at(json, "id"),
            .reason = json_text_at(json, "reason"),
            .collection = json_string_value(json_object_get(json, "collection")),
            .key = own->retry.key.bytes,
            .message = meshsync_bytes_of(json_text_at(json, "message")),
            .outdated = json_is_true(json_object_get(json, "outdated")),
            .stored_as = ref->key,
            .time_us = ref->time_us};
        return &own->retry.letter;
    }
    (void)store_check(connector, status, &error);
    return NULL;
}
