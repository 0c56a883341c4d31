/* SPDX-License-Identifier: Apache-2.0 */
/* Searches the changes that arrive after a loss of history for commits of this source. */
#include "connect/record_hidden.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "connect/record_repeats.h"

enum {
    HIDDEN_STEPS_MAX = 1024, /* Fewer changes are searched again, which saves a write. */
    HIDDEN_TRANSIT_MS = 21 * 24 * 3600 * 1000 /* A bundle may still be on its way for so long. */
};

static const char hidden_key[] = "searched";

/* The local note of how far the search has come. */
struct hidden_note {
    json_int_t gap_ms, lsn, readable_ms;
    int wrote; /* The source has committed since the loss. */
    int told;  /* An alarm has reported lost commits, or all members have sent theirs. */
    int done;  /* No more of them are expected. */
};

struct hidden_search {
    struct failover *own;
    struct hidden_note note;
    bool changed;             /* The note is worth storing. */
    bool compacted;           /* Compaction may have hidden repeated increments. */
    uint64_t lsn;             /* Of the newest lost commit, or 0. */
    struct record_view found; /* Its record, as far as that is known. */
};

static bool hidden_applies(const struct connector *connector)
{
    return connector->settings->role == CONNECTOR_SOURCE && connector->settings->nodes.count <= 1 &&
           connector->catch_up.cause > MESHSYNC_GAP_JOINED;
}

bool record_note_log_end(struct failover *own)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    if (!hidden_applies(own->connector)) {
        return true;
    }
    meshsync_status status =
        meshsync_history_open(own->connector->space, NULL, NULL, &history, &own->error);
    status = status == MESHSYNC_OK ? meshsync_history_next(history, &change, &own->error) : status;
    meshsync_history_close(history);
    own->view_lsn = change.lsn;
    return status == MESHSYNC_E_END || failover_check(own, status);
}

/* Reads the record in a lost commit. If that is erased, the lineage still has the position. */
static meshsync_status hidden_read(struct hidden_search *search,
                                   const meshsync_history_change *commit, const char *id)
{
    struct failover *own = search->own;
    const struct connector_settings *settings = own->connector->settings;
    struct record_value *value = &search->found.value;
    char name[RECORD_KEY_BYTES];
    (void)snprintf(name, sizeof name, "%s/%.16s", settings->label, id);
    const meshsync_bytes key = meshsync_bytes_of(settings->nodes.count > 0 ? own->key : name);
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change, .lsn = UINT64_MAX};
    meshsync_status status = meshsync_history_open(
        own->connector->space, RECORD_COLLECTION, &(meshsync_path){&key, 1}, &history, &own->error);
    while (status == MESHSYNC_OK && change.lsn > commit->lsn) {
        status = meshsync_history_next(history, &change, &own->error);
    }
    if (status == MESHSYNC_OK && change.lsn == commit->lsn) {
        status = record_change_value(own->connector, &change, value, &own->error);
    }
    meshsync_history_close(history);
    search->lsn = commit->lsn;
    value->written_ms = commit->hlc >> 16;
    if (value->serial == 0 && commit->lineage->run != NULL &&
        (value->position = strdup(commit->lineage->run)) == NULL) {
        return daemon_fail(&own->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status hidden_scan(struct hidden_search *search)
{
    struct failover *own = search->own;
    const struct connector *connector = own->connector;
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    char id[RECORD_ID_BYTES];
    size_t steps = 0;
    meshsync_status status =
        meshsync_history_open(connector->space, NULL, NULL, &history, &own->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, &own->error)) == MESHSYNC_OK &&
           change.lsn > (uint64_t)search->note.lsn) {
        search->changed |= ++steps > HIDDEN_STEPS_MAX;
        if (change.excluded != 0 || change.lineage == NULL || change.lineage->job == NULL ||
            strcmp(change.lineage->job, connector->settings->label) != 0) {
            continue;
        }
        meshsync_hex_format(change.device, sizeof change.device, id);
        if (change.local != 0) {
            search->changed |= search->note.wrote == 0;
            search->note.wrote = 1;
        } else if (search->lsn == 0 && record_same_origin(connector, own->self, id)) {
            status = hidden_read(search, &change, id);
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static bool hidden_find(struct hidden_search *search)
{
    struct failover *own = search->own;
    struct connector *connector = own->connector;
    struct hidden_note *note = &search->note;
    const struct record_count *count = &own->view.value.count;
    const uint64_t gap_ms = connector->catch_up.since_ms;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_catch_up state = {.size = sizeof state};
    char *text = NULL;
    bool good =
        connector_load(connector, hidden_key, &text) &&
        failover_check(own, meshsync_space_catch_up_get(connector->space, &state, &own->error)) &&
        failover_check(own, meshsync_space_get_info(connector->space, &info, &own->error));
    json_t *json = text != NULL ? json_loads(text, 0, NULL) : NULL;
    if (json_unpack(json, "[I,I,I,b,b,b]", &note->gap_ms, &note->lsn, &note->readable_ms,
                    &note->wrote, &note->told, &note->done) != 0 ||
        (uint64_t)note->gap_ms != gap_ms) {
        *note = (struct hidden_note){.gap_ms = (json_int_t)gap_ms};
        search->changed = true;
    } else if (good && note->done == 0) {
        const bool counted = count->resumed.gap_ms == gap_ms && count->id != count->resumed.id;
        good = failover_check(own, hidden_scan(search));
        note->wrote |= counted;
        search->compacted =
            counted && note->told == 0 && (uint64_t)note->readable_ms != info.readable_ms;
        note->done = state.unheard[0] == '\0' && local_now_us() / 1000 > gap_ms + HIDDEN_TRANSIT_MS;
        search->changed |= note->done != 0 || (uint64_t)note->readable_ms != info.readable_ms;
    }
    if (note->told == 0 && state.unheard[0] == '\0') {
        note->told = 1;
        search->changed = true;
    }
    note->lsn = (json_int_t)own->view_lsn;
    note->readable_ms = (json_int_t)info.readable_ms;
    json_decref(json);
    free(text);
    return good;
}

static bool hidden_save(const struct hidden_search *search)
{
    struct connector *connector = search->own->connector;
    const struct hidden_note *note = &search->note;
    if (!search->changed) {
        return true;
    }
    json_t *json = json_pack("[I,I,I,b,b,b]", note->gap_ms, note->lsn, note->readable_ms,
                             note->wrote, note->told, note->done);
    char *text = json != NULL ? json_dumps(json, JSON_COMPACT) : NULL;
    const bool good = text != NULL ? connector_save(connector, hidden_key, text)
                                   : connector_retry(connector, "out of memory");
    free(text);
    json_decref(json);
    return good;
}

bool record_watch_hidden(struct failover *own)
{
    struct hidden_search search = {.own = own};
    if (!hidden_applies(own->connector)) {
        return true;
    }
    /* A correction must not race with commits, so the next attempt makes it. */
    const bool good = record_note_log_end(own) && hidden_find(&search) && search.lsn == 0 &&
                      !search.compacted && hidden_save(&search);
    record_view_fini(&search.found);
    return good;
}

/* Whether the source has repeated the commits that were found, and has not dealt with them. */
static bool hidden_is_news(const struct hidden_search *search)
{
    const struct failover *own = search->own;
    const struct record_value *lost = &search->found.value;
    return search->lsn > own->reported_lsn && (search->note.wrote != 0 || lost->serial == 0) &&
           (lost->count.id == 0 || lost->count.id != own->view.value.count.cancelled);
}

bool record_settle_hidden(struct failover *own, bool *dirty)
{
    struct connector *connector = own->connector;
    struct record_value *value = &own->view.value;
    struct hidden_search search = {.own = own};
    meshsync_status status = MESHSYNC_E_END;
    if (!hidden_applies(connector)) {
        return true;
    }
    bool good = hidden_find(&search) && search.lsn <= own->view_lsn;
    if (good && !connector->resync && hidden_is_news(&search)) {
        /* The history must not prefer the lost record for its serial. */
        const uint64_t serial = search.found.value.serial;
        value->serial = serial > value->serial ? serial : value->serial;
        *dirty = true;
        if (strcmp(connector->settings->driver, "postgres") == 0) {
            good = connector_resync(connector, "lost commits of the source have arrived");
        } else if (value->written_ms < connector->catch_up.since_ms) {
            record_report_lost(own, value, &search.found.value,
                               false); /* Its own record is gone. */
        } else {
            status = record_cancel_late(own, &search.found);
            good = status == MESHSYNC_E_END ||
                   (status != MESHSYNC_E_CONFLICT && failover_check(own, status));
        }
    } else if (good && search.compacted && search.lsn == 0 && !own->reported) {
        record_report_doubt(connector);
    }
    if (search.lsn != 0 || search.compacted || own->reported) {
        search.note.told = 1;
        search.changed = true;
    }
    record_view_fini(&search.found);
    return good && hidden_save(&search) && status != MESHSYNC_OK; /* That outdates the view. */
}
