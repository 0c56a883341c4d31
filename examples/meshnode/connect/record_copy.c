/* SPDX-License-Identifier: Apache-2.0 */
/* Stores and recalls the local copy of a source's record. */
#include "connect/record_copy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static const char copy_key[] = "record";

bool record_copy_save(struct failover *own, bool final)
{
    struct connector *connector = own->connector;
    const struct record_value *value = &own->view.value;
    json_t *json = json_pack("[s,I,I,b,s?,I,b]", own->key, (json_int_t)connector->catch_up.since_ms,
                             (json_int_t)value->serial, final, final ? value->position : NULL,
                             (json_int_t)value->applied, value->partial);
    char *text = json != NULL ? json_dumps(json, JSON_COMPACT) : NULL;
    const bool good = text != NULL ? connector_save(connector, copy_key, text)
                                   : connector_retry(connector, "out of memory");
    free(text);
    json_decref(json);
    return good;
}

bool record_copy_drop(struct failover *own)
{
    own->kept_serial = 0;
    return connector_save(own->connector, copy_key, NULL);
}

bool record_copy_recall(struct failover *own)
{
    struct connector *connector = own->connector;
    struct record_value *value = &own->view.value;
    const char *key = "";
    char *text = NULL;
    json_t *position = NULL;
    json_int_t since_ms = 0, serial = 0, applied = 0;
    int final = 0, partial = 0;
    bool good = connector_load(connector, copy_key, &text);
    json_t *json = text != NULL ? json_loads(text, 0, NULL) : NULL;
    /* Messages whose commits were revoked, or went with an erased copy, have to be read again. */
    const bool applies = json_unpack(json, "[s,I,I,b,o,I,b]", &key, &since_ms, &serial, &final,
                                     &position, &applied, &partial) == 0 &&
                         strcmp(key, own->key) == 0 && !own->view.excluded &&
                         (connector->catch_up.cause != MESHSYNC_GAP_REJOINED ||
                          connector->catch_up.since_ms == (uint64_t)since_ms);
    own->kept_serial = applies && final != 0 ? (uint64_t)serial : 0;
    if (applies && (uint64_t)serial > value->serial) {
        record_value_fini(value);
        own->view.altered = true;
        if (final != 0 && connector->settings->nodes.count <= 1) {
            own->view.hlc = UINT64_MAX; /* No record under an earlier key is newer. */
            value->serial = (uint64_t)serial;
            value->applied = (uint64_t)applied;
            value->partial = partial != 0;
            good = !json_is_string(position) ||
                   (value->position = strdup(json_string_value(position))) != NULL ||
                   connector_retry(connector, "out of memory");
        }
    }
    json_decref(json);
    free(text);
    return good;
}

/* Returns false only if the space evidently had no records at that Unix time. */
static bool records_existed(const struct connector *connector, uint64_t at_ms)
{
    const time_t seconds = (time_t)(at_ms / 1000);
    meshsync_snapshot *snapshot = NULL;
    uint64_t keys = 0;
    struct tm utc;
    char version[48];
    const size_t len = gmtime_r(&seconds, &utc) != NULL ? strftime(version, 32, "%FT%T", &utc) : 0;
    (void)snprintf(version + len, sizeof version - len, ".%03uZ", (unsigned)(at_ms % 1000));
    const bool absent =
        meshsync_snapshot_open_at(connector->space, version, &snapshot, NULL) == MESHSYNC_OK &&
        meshsync_snapshot_count(snapshot, RECORD_COLLECTION, &keys, NULL) == MESHSYNC_E_NOT_FOUND;
    meshsync_snapshot_close(snapshot);
    return !absent;
}

bool record_may_be_lost(const struct connector *connector)
{
    meshsync_space_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_token erased = {.len = 0};
    if (connector->catch_up.cause == MESHSYNC_GAP_NONE ||
        connector->catch_up.cause == MESHSYNC_GAP_JOINED) {
        return false;
    }
    const bool known = meshsync_space_get_info(connector->space, &info, NULL) == MESHSYNC_OK &&
                       meshsync_snapshot_open(connector->space, &snapshot, NULL) == MESHSYNC_OK &&
                       meshsync_snapshot_erased(snapshot, &erased, NULL) == MESHSYNC_OK;
    meshsync_snapshot_close(snapshot);
    return !known || (info.readable_ms != 0 && erased.len != 0 &&
                      records_existed(connector, info.readable_ms));
}
