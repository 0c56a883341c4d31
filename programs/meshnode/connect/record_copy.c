/* SPDX-License-Identifier: Apache-2.0 */
/* Stores and recalls the local copy of a source's record. */
#include "connect/record_copy.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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

/* Sets `may_be_lost` if the space has had records and a compaction, which leaves no trace of a
 * deleted or erased one. The name of a dropped collection is permanent. */
static bool record_find_doubt(struct failover *own)
{
    meshsync_space *space = own->connector->space;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_erasable records = {.size = sizeof records};
    meshsync_status status = meshsync_space_get_info(space, &info, &own->error);
    while (status == MESHSYNC_OK && strcmp(records.name, RECORD_COLLECTION) != 0) {
        status = meshsync_erasable_next(space, &records, &own->error);
    }
    own->may_be_lost = status == MESHSYNC_OK && info.readable_ms != 0;
    return status == MESHSYNC_E_END || failover_check(own, status);
}

bool record_check_gap(struct failover *own)
{
    struct connector *connector = own->connector;
    const meshsync_catch_up *state = &connector->catch_up;
    char gap[24];
    char *checked = NULL;
    if (state->cause == MESHSYNC_GAP_NONE || state->cause == MESHSYNC_GAP_JOINED) {
        return true;
    }
    (void)snprintf(gap, sizeof gap, "%" PRIu64, state->since_ms);
    bool good = connector_load(connector, "checked", &checked);
    /* Once per gap suffices, as the local copy covers later removals. */
    if (good && (checked == NULL || strcmp(checked, gap) != 0)) {
        good = record_find_doubt(own) &&
               (own->may_be_lost || connector_save(connector, "checked", gap));
    }
    free(checked);
    return good;
}
