/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the commits whose messages a source has read twice, and subtracts their increments. */
#include "connect/record_repeats.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    REPEATS_COMMITS_MAX = 1 << 22, /* Of one branch, which then takes 64 MiB. */
    REPEATS_KEYS_MAX = 65536,      /* No transaction could correct more. */
    REPEATS_ID_BYTES = 6,          /* Every JSON reader keeps such a number exact. */
    REPEATS_HEX_BYTES = 2 * MESHSYNC_PATH_BYTES_MAX + 1
};

struct repeats_commit {
    uint64_t lsn, mark;
};

/* The commits that lead to one sibling, newest first. */
struct repeats_branch {
    struct repeats_commit *commits;
    size_t count, capacity;
    uint64_t next; /* The id of the commit before them. */
};

struct repeats {
    struct failover *own;
    const struct record_value *late; /* The last lost record. */
    struct repeats_branch kept, lost;
    uint64_t resumed_id; /* The next value of record_resumed.id. */
    json_t *sums;   /* "KEY COLLECTION" to encoded path to sum. Keys and paths are hexadecimal. */
    bool uncertain; /* A delete or an undo may have removed some of the increments already. */
};

static uint64_t repeats_number(const uint8_t *bytes)
{
    uint64_t number = 1; /* Keeps the result above the reserved values. */
    for (size_t i = 0; i < REPEATS_ID_BYTES; i++) {
        number = number << 8 | bytes[i];
    }
    return number;
}

uint64_t record_mark(const char *position, size_t len)
{
    uint8_t hash[crypto_generichash_BYTES_MIN];
    (void)crypto_generichash(hash, sizeof hash, (const uint8_t *)position, len, NULL, 0);
    return repeats_number(hash);
}

struct record_count record_count_next(struct record_count last, uint64_t mark)
{
    uint8_t id[REPEATS_ID_BYTES];
    if (mark == 0) {
        return (struct record_count){
            .id = last.id, .cancelled = last.cancelled, .resumed = last.resumed};
    }
    randombytes_buf(id, sizeof id);
    return (struct record_count){repeats_number(id), last.cancelled, last.id, mark, last.resumed};
}

void record_note_resumed(struct failover *own)
{
    const meshsync_catch_up *state = &own->connector->catch_up;
    struct record_value *value = &own->view.value;
    if (state->cause > MESHSYNC_GAP_JOINED && value->count.resumed.gap_ms != state->since_ms) {
        value->count.resumed = (struct record_resumed){
            state->since_ms, value->count.id,
            value->count.id != 0 && value->written_ms < state->since_ms ? value->written_ms : 0,
            value->serial};
    }
}

void record_report_lost(struct failover *own, const struct record_value *kept,
                        const struct record_value *lost, bool exact)
{
    own->reported = true;
    own->reported_lsn = own->view.last_lsn > own->view_lsn ? own->view.last_lsn : own->view_lsn;
    record_report_overlap(own->connector, kept, lost, exact);
}

static meshsync_status repeats_no_memory(struct repeats *at)
{
    return daemon_fail(&at->own->error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

static meshsync_status repeats_extend(struct repeats *at, struct repeats_branch *branch,
                                      const struct record_count *count, uint64_t lsn)
{
    if (count->id == 0 || count->id != branch->next) {
        return MESHSYNC_OK;
    }
    if (branch->count == REPEATS_COMMITS_MAX) {
        return MESHSYNC_E_END;
    }
    if (branch->count == branch->capacity) {
        const size_t capacity = branch->capacity == 0 ? 16 : 2 * branch->capacity;
        struct repeats_commit *grown = realloc(branch->commits, capacity * sizeof *grown);
        if (grown == NULL) {
            return repeats_no_memory(at);
        }
        branch->commits = grown;
        branch->capacity = capacity;
    }
    branch->commits[branch->count++] = (struct repeats_commit){lsn, count->mark};
    branch->next = count->mark != 0 ? count->parent : branch->next;
    return MESHSYNC_OK;
}

/* Commits before a branch's first increment may belong to either branch. */
static void repeats_trim(struct repeats_branch *branch)
{
    while (branch->count > 0 && branch->commits[branch->count - 1].mark == 0) {
        branch->count--;
    }
}

/* Lost commits can arrive in several parts, each of which continues the last cancelled one. */
static bool repeats_continue(const struct repeats *at)
{
    return at->lost.next != 0 && at->lost.next == at->own->view.value.count.cancelled;
}

/* Follows both branches back to their fork. Returns E_END if the history does not reach it. */
static meshsync_status repeats_find_fork(struct repeats *at)
{
    struct failover *own = at->own;
    const meshsync_bytes key = meshsync_bytes_of(own->key);
    meshsync_history *history = NULL;
    meshsync_status status = meshsync_history_open(
        own->connector->space, RECORD_COLLECTION, &(meshsync_path){&key, 1}, &history, &own->error);
    while (status == MESHSYNC_OK && at->kept.next != at->lost.next && !repeats_continue(at)) {
        meshsync_history_change change = {.size = sizeof change};
        struct record_value value = {.serial = 0};
        status = meshsync_history_next(history, &change, &own->error);
        if (status == MESHSYNC_OK) {
            status = record_change_value(own->connector, &change, &value, &own->error);
        }
        const struct record_count count = value.count;
        record_value_fini(&value);
        status = status == MESHSYNC_OK ? repeats_extend(at, &at->kept, &count, change.lsn) : status;
        status = status == MESHSYNC_OK ? repeats_extend(at, &at->lost, &count, change.lsn) : status;
    }
    meshsync_history_close(history);
    repeats_trim(&at->kept);
    repeats_trim(&at->lost);
    return status;
}

static bool repeats_same_position(const struct record_value *a, const struct record_value *b)
{
    return a->position != NULL && b->position != NULL && a->applied == b->applied &&
           strcmp(a->position, b->position) == 0;
}

/* Lists as `lost` this node's own commits from where it resumed up to the lost position. They have
 * the same increments, and need no history of the lost ones. Returns E_END if there are none. */
static meshsync_status repeats_find_own(struct repeats *at)
{
    struct failover *own = at->own;
    const struct record_resumed *resumed = &own->view.value.count.resumed;
    const meshsync_bytes key = meshsync_bytes_of(own->key);
    meshsync_history *history = NULL;
    bool found = false;
    if (resumed->id == RECORD_MARK_UNKNOWN || at->late->written_ms >= resumed->gap_ms ||
        at->late->written_ms < resumed->written_ms) {
        return MESHSYNC_E_END; /* These commits went missing on another occasion. */
    }
    meshsync_status status = meshsync_history_open(
        own->connector->space, RECORD_COLLECTION, &(meshsync_path){&key, 1}, &history, &own->error);
    for (uint64_t next = own->view.value.count.id; status == MESHSYNC_OK && next != resumed->id;) {
        meshsync_history_change change = {.size = sizeof change};
        struct record_value value = {.serial = 0};
        status = meshsync_history_next(history, &change, &own->error);
        if (status == MESHSYNC_OK) {
            status = record_change_value(own->connector, &change, &value, &own->error);
        }
        if (status == MESHSYNC_OK && next != 0 && value.count.id == next) {
            if (!found && repeats_same_position(&value, at->late)) {
                found = true;
                at->resumed_id = next;
            }
            at->lost.next = next;
            if (found && value.count.mark != RECORD_MARK_CORRECTION) {
                status = value.count.mark == RECORD_MARK_UNKNOWN
                             ? MESHSYNC_E_END
                             : repeats_extend(at, &at->lost, &value.count, change.lsn);
            }
            next = value.count.mark != 0 ? value.count.parent : next;
        }
        record_value_fini(&value);
    }
    meshsync_history_close(history);
    at->lost.next = own->view.value.count.cancelled; /* An earlier part makes resets uncertain. */
    return status == MESHSYNC_OK && !found ? MESHSYNC_E_END : status;
}

/* An upstream system that has discarded the lost messages has not sent them twice. */
static bool repeats_are_proven(const struct repeats *at)
{
    uint64_t first = 0;
    for (size_t i = 0; i < at->lost.count; i++) {
        first = at->lost.commits[i].mark;
        if (first == RECORD_MARK_CORRECTION) { /* It concerns a third branch. */
            return false;
        }
    }
    return repeats_continue(at) || (first != RECORD_MARK_UNKNOWN && at->kept.count > 0 &&
                                    first == at->kept.commits[at->kept.count - 1].mark);
}

/* Accounts for an increment of a lost commit, or for any later delete. */
static meshsync_status repeats_note(struct repeats *at, const meshsync_event *event, bool lost)
{
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    char path[REPEATS_HEX_BYTES];
    char name[sizeof path + MESHSYNC_NAME_BYTES_MAX + 1];
    size_t len = 0;
    if (meshsync_entry_part(event->key, 0, key, &len) != MESHSYNC_OK) {
        return MESHSYNC_E_END;
    }
    meshsync_hex_format(key, len, path);
    (void)snprintf(name, sizeof name, "%s %s", path, event->collection);
    meshsync_hex_format(event->key.data, event->key.len, path);
    json_t *sums = json_object_get(at->sums, name);
    if (event->type == MESHSYNC_EVENT_ADD) {
        if (sums == NULL && json_object_set_new(at->sums, name, sums = json_object()) != 0) {
            return repeats_no_memory(at);
        }
        const uint64_t sum = (uint64_t)json_integer_value(json_object_get(sums, path)) -
                             (uint64_t)event->value.integer;
        if (json_object_set_new(sums, path, json_integer((json_int_t)sum)) != 0) {
            return repeats_no_memory(at);
        }
        return json_object_size(at->sums) + json_object_size(sums) > REPEATS_KEYS_MAX
                   ? MESHSYNC_E_END
                   : MESHSYNC_OK;
    }
    /* A lost reset may cover increments that an earlier correction has subtracted. */
    at->uncertain |= lost && event->type != MESHSYNC_EVENT_DELETE && repeats_continue(at);
    for (void *item = json_object_iter(sums); item != NULL;
         item = json_object_iter_next(sums, item)) {
        if (strncmp(json_object_iter_key(item), path, strlen(path)) != 0) {
            continue;
        }
        at->uncertain |= !lost;
        (void)json_integer_set(json_object_iter_value(item), 0);
    }
    return MESHSYNC_OK;
}

/* Fills `sums`. Returns E_END unless the feed has all lost commits. */
static meshsync_status repeats_sum(struct repeats *at)
{
    struct failover *own = at->own;
    const meshsync_feed_options options = {.size = sizeof options, .rules = MESHSYNC_RULES_IGNORE};
    meshsync_feed *feed = NULL;
    meshsync_event event = {.size = sizeof event};
    size_t left = at->lost.count;
    uint64_t lsn = 0;
    const uint64_t gap_ms = own->view.value.count.resumed.gap_ms;
    meshsync_status status =
        meshsync_feed_open(own->connector->space, &options, &feed, &own->error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(feed, 0, &event, &own->error)) == MESHSYNC_OK) {
        if (event.collection != NULL && left > 0 && event.lsn == at->lost.commits[left - 1].lsn) {
            lsn = at->lost.commits[--left].lsn;
        }
        const bool deletes = event.type == MESHSYNC_EVENT_DELETE ||
                             event.type == MESHSYNC_EVENT_CLEAR ||
                             event.type == MESHSYNC_EVENT_RESET;
        /* An undo or a delete from before the loss has removed only one of the two copies. */
        const bool earlier =
            event.lsn != lsn && at->late->written_ms < gap_ms && event.hlc >> 16 < gap_ms;
        if (lsn != 0 && event.collection != NULL && !earlier &&
            (deletes || (event.type == MESHSYNC_EVENT_ADD && event.lsn == lsn))) {
            status = repeats_note(at, &event, event.lsn == lsn);
        }
    }
    meshsync_feed_close(feed);
    return status != MESHSYNC_E_TIMEOUT ? status : left == 0 ? MESHSYNC_OK : MESHSYNC_E_END;
}

static meshsync_status repeats_add(meshsync_txn *txn, const char *collection, const char *hex,
                                   int64_t delta, meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    uint8_t decoded[2 * MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    const meshsync_bytes key = {encoded, strlen(hex) / 2};
    uint32_t count = 0;
    const meshsync_status status = meshsync_hex_parse(hex, encoded, key.len, error);
    if (status != MESHSYNC_OK || delta == 0) {
        return status;
    }
    for (size_t used = 0, len = 0;
         count < MESHSYNC_PATH_PARTS_MAX &&
         meshsync_entry_part(key, count, decoded + used, &len) == MESHSYNC_OK;
         used += len) {
        parts[count++] = (meshsync_bytes){decoded + used, len};
    }
    return meshsync_txn_add(txn, collection, &(meshsync_path){parts, count}, delta, error);
}

/* One commit subtracts the sums and ends the overlap, so a crash cannot repeat the correction. */
static meshsync_status repeats_subtract(struct repeats *at)
{
    struct failover *own = at->own;
    struct record_value value = own->view.value;
    const meshsync_lineage lineage = {.size = sizeof lineage,
                                      .why = "messages were counted twice",
                                      .job = own->connector->settings->label};
    meshsync_txn *txn = NULL;
    memcpy(value.owner, own->self, sizeof value.owner);
    value.serial = record_serial_next(value.serial);
    value.count = record_count_next(value.count, RECORD_MARK_CORRECTION);
    value.count.cancelled = at->late->count.id;
    value.count.resumed.id = at->resumed_id;
    meshsync_status status = meshsync_txn_begin(own->connector->space, &txn, &own->error);
    status = status == MESHSYNC_OK ? meshsync_txn_explain(txn, &lineage, &own->error) : status;
    for (void *key = json_object_iter(at->sums); key != NULL;
         key = json_object_iter_next(at->sums, key)) {
        const char *name = json_object_iter_key(key);
        json_t *sums = json_object_iter_value(key);
        for (void *item = json_object_iter(sums); status == MESHSYNC_OK && item != NULL;
             item = json_object_iter_next(sums, item)) {
            status = repeats_add(txn, name + strcspn(name, " ") + 1, json_object_iter_key(item),
                                 json_integer_value(json_object_iter_value(item)), &own->error);
        }
    }
    if (status == MESHSYNC_OK) {
        status = record_stage(txn, own->key, &value, &own->view, &own->error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    return meshsync_txn_commit(txn, NULL, NULL, &own->error);
}

/* Turns the errors that another attempt would meet too into E_END. */
static meshsync_status repeats_finish(struct repeats *at, meshsync_status status)
{
    free(at->kept.commits);
    free(at->lost.commits);
    json_decref(at->sums);
    return status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_LIMIT ||
                   status == MESHSYNC_E_TYPE || status == MESHSYNC_E_NOT_FOUND ||
                   status == MESHSYNC_E_REFUSED
               ? MESHSYNC_E_END
               : status;
}

/* Makes an exact correction from this node's own commits, or returns E_END. */
static meshsync_status repeats_cancel_own(struct failover *own, const struct record_value *late)
{
    struct repeats at = {.own = own, .late = late, .sums = json_object()};
    meshsync_status status = repeats_find_own(&at);
    status = status == MESHSYNC_OK ? repeats_sum(&at) : status;
    if (status == MESHSYNC_OK) {
        status = at.uncertain ? MESHSYNC_E_END : repeats_subtract(&at);
    }
    return repeats_finish(&at, status);
}

/* Whether a lost record adds no increments to those that this node knows. */
static bool repeats_are_known(const struct record_count *kept, const struct record_count *lost)
{
    return lost->id != 0 && (lost->id == kept->cancelled || lost->id == kept->resumed.id);
}

meshsync_status record_cancel_late(struct failover *own, const struct record_view *late)
{
    const bool known =
        !late->overlap && repeats_are_known(&own->view.value.count, &late->value.count);
    const meshsync_status status =
        known || late->overlap ? MESHSYNC_E_END : repeats_cancel_own(own, &late->value);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        record_report_lost(own, &own->view.value, &late->value, known || status == MESHSYNC_OK);
    }
    return status;
}

/* Makes the correction from the history of the lost commits. */
static meshsync_status repeats_cancel_lost(struct failover *own)
{
    struct record_view *view = &own->view;
    struct repeats at = {.own = own,
                         .late = &view->other,
                         .resumed_id = RECORD_MARK_UNKNOWN,
                         .kept.next = view->value.count.id,
                         .lost.next = view->other.count.id,
                         .sums = json_object()};
    /* Release 0.3 writes no links, so their absence proves nothing. */
    const bool linked = view->others == 1 && at.lost.next != 0 && !own->connector->resync;
    meshsync_status status = linked ? repeats_find_fork(&at) : MESHSYNC_E_END;
    bool exact = status == MESHSYNC_OK && at.lost.count == 0;
    if (status == MESHSYNC_OK && !exact && repeats_are_proven(&at)) {
        status = repeats_sum(&at);
        status = status == MESHSYNC_OK ? repeats_subtract(&at) : status;
        exact = status == MESHSYNC_OK && !at.uncertain;
    } else if (status == MESHSYNC_OK) {
        /* No increment has been repeated yet, and none is if the lost commits set the position. */
        if (!exact && at.kept.count == 0 && !repeats_continue(&at) &&
            view->value.position != NULL) {
            const struct record_value kept = view->value;
            view->value = view->other;
            view->value.serial = kept.serial;
            view->other = kept;
            exact = true;
        }
        status = MESHSYNC_E_END;
    }
    status = repeats_finish(&at, status);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        exact = exact || (linked && repeats_are_known(&view->value.count, &view->other.count));
        record_report_lost(own, &view->value, &view->other, exact);
    }
    return status;
}

meshsync_status record_cancel_repeats(struct failover *own)
{
    const struct record_view *view = &own->view;
    const meshsync_status status = view->others == 1 && !own->connector->resync
                                       ? repeats_cancel_own(own, &view->other)
                                       : MESHSYNC_E_END;
    if (status == MESHSYNC_E_END) {
        return repeats_cancel_lost(own);
    }
    if (status == MESHSYNC_OK) {
        record_report_lost(own, &view->value, &view->other, true);
    }
    return status;
}
