/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the files of a transaction together, and deletions behind earlier files. A transaction is
 * identified by the timestamp of its values, so the route by which they came does not matter. */
#include "folder/order.h"

#include <stdio.h>

#include "base/dynamic_array.h"
#include "files/series.h"
#include "folder/live.h"
#include "folder/past.h"
#include "folder/pointer.h"
#include "folder/successor.h"

enum {
    ORDER_BLOCKED_MAX = 8192, /* Incomplete transactions in memory. All later ones wait too. */
    ORDER_CHANGING_PUTS = 3,  /* A file with this many versions in a row keeps changing. */
    ORDER_CHECKPOINT_BYTES_MIN = 16 << 10, /* A smaller file that keeps changing is a status. */
    ORDER_SAMPLES = 8,        /* Awaited files with which deleted directories are compared, */
    ORDER_SAMPLED_MAX = 1024, /* out of this many. */
    ORDER_FRAGMENT_SHARE = 8, /* A fragment lacks a file of this many times its size. */
    ORDER_HISTORY_CHANGES = 16
};

/* These numbers are stored. */
enum order_state {
    ORDER_PUT = 0,
    ORDER_LOSERS = 1, /* The winner is free, but its conflict copies wait. */
    ORDER_DELETE = 2
};

struct order_gate {
    enum order_state state;
    uint64_t hlc; /* Of the winner. For a deletion, the first value of `horizon`. */
    /* A deletion waits for the transactions in this range, which its first poll sets. A file that
     * is older than the deleted one cannot be its successor. */
    uint64_t born, horizon;
};

struct order_poll {
    struct msy_folder *folder;
    struct msy_folder_entry *entry;
    struct order_blocked {
        uint64_t hlc;
        bool is_firm;    /* It lacks a file that does not keep changing, */
        bool has_winner; /* and that is more than a conflict copy. */
    } * blocked;
    uint32_t count, cap;
    uint64_t oldest, newest; /* Of those with `has_winner`. */
    uint64_t spare_bytes;
    struct msy_pointer_targets targets;
    struct order_sample {
        uint64_t size;
        char path[256];
    } * samples; /* NULL, or ORDER_SAMPLES of them. */
    bool has_deletions, has_opened, is_outdated;
};

/* ---- Gates ---- */

static void order_code(struct msy_row_codec *codec, struct order_gate *gate)
{
    gate->state = (enum order_state)msy_row_number(codec, gate->state);
    gate->hlc = msy_row_number(codec, gate->hlc);
    gate->born = msy_row_number(codec, gate->born);
    gate->horizon = msy_row_number(codec, gate->horizon);
}

static struct order_gate order_decode(struct msy_folder *folder, meshsync_bytes value)
{
    struct msy_row_codec codec = msy_row_decoder(&folder->rows, value);
    struct order_gate gate = {.hlc = 0};
    order_code(&codec, &gate);
    return gate;
}

static bool order_get(struct msy_folder *folder, meshsync_bytes key, struct order_gate *gate)
{
    meshsync_bytes value;
    const bool exists = msy_rows_get(&folder->rows, MSY_ROW_GATE, key, &value);
    *gate = exists ? order_decode(folder, value) : (struct order_gate){.hlc = 0};
    return exists;
}

static void order_put(struct msy_folder *folder, meshsync_bytes key, struct order_gate gate)
{
    struct msy_row_codec codec = msy_row_encoder(&folder->rows);
    order_code(&codec, &gate);
    msy_rows_put(&folder->rows, MSY_ROW_GATE, key, msy_buf_bytes(&folder->rows.value));
}

/* ---- What the history says about a key ---- */

/* The bytes of a log or a database may be gone whenever a peer asks for them. So may those of an
 * overwritten checkpoint, but its first version to arrive is worth the wait. */
static bool order_keeps_changing(struct msy_folder *folder, const struct msy_folder_entry *entry)
{
    const struct msy_folder_record *record = &entry->record;
    const uint64_t size = entry->facts.versions_count > 0
                              ? entry->facts.versions[0].content.root.size
                              : record->subject.size;
    return msy_past_read(folder, record->key, ORDER_CHANGING_PUTS).puts >= ORDER_CHANGING_PUTS &&
           (record->copies_count > 0 || size < ORDER_CHECKPOINT_BYTES_MIN ||
            msy_live_is_growing_name(record->path));
}

uint32_t msy_order_series(const char *path, bool keeps_name)
{
    return msy_series_id(msy_key_name(path), 0,
                         keeps_name ? (size_t)(msy_file_name(path) - path) : strlen(path));
}

/* Notes that a file was deleted or replaced before it could be installed. */
static void order_skip(struct msy_folder *folder, const struct msy_folder_entry *entry,
                       uint64_t hlc)
{
    const struct msy_folder_record *record = &entry->record;
    const uint32_t series =
        msy_order_series(record->path, msy_folder_deleted_parent(folder, record->path)[0] != 0);
    const struct msy_folder_arrival *last = &folder->arrivals[series % MSY_FOLDER_SERIES];
    uint8_t key[16];
    msy_put_be64(key, hlc);
    msy_put_be64(key + 8, last->series == series ? last->hlc : 0);
    if (!order_keeps_changing(folder, entry)) {
        msy_rows_put(&folder->rows, MSY_ROW_SKIPPED, msy_bytes(key, sizeof key), msy_key_name(""));
    }
}

void msy_order_note(struct msy_folder *folder, const struct msy_folder_entry *entry,
                    bool needs_work)
{
    const struct msy_folder_record *record = &entry->record;
    const bool is_live = entry->facts.versions_count > 0;
    const struct order_gate gate = {.state = is_live ? ORDER_PUT : ORDER_DELETE,
                                    .hlc = is_live ? entry->facts.versions[0].hlc : 0};
    struct order_gate before = {.hlc = 0};
    const bool existed = folder->has_gates && order_get(folder, record->key, &before);
    if (existed && before.state == ORDER_PUT && before.hlc != gate.hlc) {
        order_skip(folder, entry, before.hlc);
    }
    if (needs_work && (is_live ? msy_folder_is_wanted(folder, entry) : record->copies_count > 0) &&
        strcmp(record->path, MSY_FOLDER_IGNORE_FILE) != 0) {
        if (is_live || before.state != ORDER_DELETE) {
            order_put(folder, record->key, gate);
        }
        folder->has_gates = true;
        folder->has_new_contents = true;
    } else if (existed) {
        msy_rows_delete(&folder->rows, MSY_ROW_GATE, record->key);
    }
}

/* ---- Incomplete transactions ---- */

static int order_compare(const void *item, const void *key)
{
    const uint64_t hlc = ((const struct order_blocked *)item)->hlc;
    return (hlc > *(const uint64_t *)key) - (hlc < *(const uint64_t *)key);
}

/* Returns the transaction's entry, or zeros. *at gets its position. */
static struct order_blocked order_find(const struct order_poll *poll, uint64_t hlc, uint32_t *at)
{
    return msy_array_find(poll->blocked, poll->count, sizeof *poll->blocked, &hlc, order_compare,
                          at)
               ? poll->blocked[*at]
           : *at == ORDER_BLOCKED_MAX ? (struct order_blocked){hlc, true, true}
                                      : (struct order_blocked){0, false, false};
}

static void order_block(struct order_poll *poll, struct order_blocked added)
{
    uint32_t at = 0;
    const struct order_blocked known = order_find(poll, added.hlc, &at);
    if (known.hlc == 0) {
        poll->count -= poll->count == ORDER_BLOCKED_MAX;
        if (!msy_array_grow(poll->folder->alloc, &poll->blocked, &poll->cap, poll->count + 1,
                            sizeof added)) {
            (void)msy_rows_check(&poll->folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
            return;
        }
        msy_array_open_gap(poll->blocked, poll->count++, at, sizeof added);
    }
    added.is_firm |= known.is_firm;
    added.has_winner |= known.has_winner;
    if (at < poll->count) {
        poll->blocked[at] = added;
    }
    poll->newest = added.has_winner && added.hlc > poll->newest ? added.hlc : poll->newest;
}

/* Reads a key. Returns false if this node does not wait for its bytes. */
static bool order_read(struct order_poll *poll, meshsync_bytes key)
{
    struct msy_folder_entry *entry = poll->entry;
    msy_folder_record_get(&poll->folder->rows, key, &entry->record);
    msy_folder_read_versions(poll->folder, entry);
    return entry->facts.versions_count > 0 &&
           (entry->record.note != MESHSYNC_FOLDER_PROBLEM || entry->record.wait == MSY_WAIT_OPEN) &&
           !msy_folder_is_ignored(poll->folder, entry->record.path,
                                  entry->facts.versions[0].content.kind == MSY_CONTENT_DIRECTORY) &&
           msy_folder_is_wanted(poll->folder, entry);
}

/* True if the key that was read has changed since the feed was. Other keys may have too. */
static bool order_is_outdated(struct order_poll *poll, const struct order_gate *gate)
{
    const struct msy_folder_facts *facts = &poll->entry->facts;
    return facts->versions_count == 0 || facts->versions[0].hlc != gate->hlc;
}

static void order_survey_key(struct order_poll *poll, meshsync_bytes key,
                             const struct order_gate *gate)
{
    struct msy_folder *folder = poll->folder;
    const struct msy_folder_facts *facts = &poll->entry->facts;
    const bool is_awaited = order_read(poll, key);
    if (order_is_outdated(poll, gate)) {
        poll->is_outdated |= !order_keeps_changing(folder, poll->entry);
        order_block(poll, (struct order_blocked){.hlc = gate->hlc});
        order_block(poll,
                    (struct order_blocked){.hlc = facts->versions_count > 0 ? facts->versions[0].hlc
                                                                            : gate->hlc});
        msy_order_note(folder, poll->entry, true);
    }
    for (int32_t i = 0; is_awaited && i < facts->versions_count; i++) {
        const struct msy_folder_version *version = &facts->versions[i];
        const struct msy_content_root *root = &version->content.root;
        if (version->data != NULL || msy_folder_fetch(folder, root)) {
            continue;
        }
        const bool is_firm = !order_keeps_changing(folder, poll->entry);
        order_block(poll, (struct order_blocked){version->hlc, is_firm, is_firm && i == 0});
        if (is_firm && i == 0 && version->hlc < poll->oldest) {
            poll->oldest = version->hlc;
            (void)snprintf(folder->awaited, sizeof folder->awaited, "%s", poll->entry->record.path);
        }
        folder->lacks_space |=
            root->size - msy_folder_content_info(folder, root).present_bytes > poll->spare_bytes;
    }
}

static void order_survey(struct order_poll *poll)
{
    struct msy_folder *folder = poll->folder;
    for (struct msy_row row = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &row);) {
        const struct order_gate gate = order_decode(folder, row.value);
        uint32_t at = 0;
        poll->has_deletions |= gate.state == ORDER_DELETE;
        if (gate.state != ORDER_DELETE && !order_find(poll, gate.hlc, &at).has_winner) {
            order_survey_key(poll, row.key, &gate);
        }
    }
}

/* ---- Opening gates ---- */

static bool order_is_blocked(struct order_poll *poll, int32_t index)
{
    const struct msy_folder_entry *entry = poll->entry;
    uint32_t at = 0;
    const struct order_blocked found = order_find(poll, entry->facts.versions[index].hlc, &at);
    /* Files that are overwritten together stay together, however often that happens. */
    return found.is_firm ||
           (found.hlc != 0 &&
            !msy_pointer_is_likely(entry->record.path,
                                   entry->facts.versions[index].content.root.size) &&
            order_keeps_changing(poll->folder, entry));
}

static void order_open_put(struct order_poll *poll, meshsync_bytes key, struct order_gate gate)
{
    struct msy_folder *folder = poll->folder;
    const struct msy_folder_entry *entry = poll->entry;
    const bool is_awaited = order_read(poll, key);
    bool has_losers = false;
    if (order_is_outdated(poll, &gate) || (is_awaited && order_is_blocked(poll, 0))) {
        return;
    }
    for (int32_t i = 1; is_awaited && i < entry->facts.versions_count; i++) {
        has_losers |= order_is_blocked(poll, i);
    }
    if (has_losers && gate.state == ORDER_LOSERS) {
        return;
    }
    if (has_losers) {
        gate.state = ORDER_LOSERS;
        order_put(folder, key, gate);
    } else {
        msy_rows_delete(&folder->rows, MSY_ROW_GATE, key);
    }
    for (int keeps_name = 0; keeps_name <= 1 && is_awaited && poll->has_deletions; keeps_name++) {
        const uint32_t series = msy_order_series(entry->record.path, keeps_name);
        folder->arrivals[series % MSY_FOLDER_SERIES] =
            (struct msy_folder_arrival){series, gate.hlc};
    }
    msy_folder_enqueue(folder, entry->facts.versions_count > 1 ? MSY_ROW_FIRST : MSY_ROW_CHANGED,
                       &entry->record, 0);
    poll->has_opened = true;
}

static void order_open_puts(struct order_poll *poll)
{
    struct msy_folder *folder = poll->folder;
    const uint32_t count = poll->count;
    /* A large transfer must be able to pass through a content store on a smaller disk. */
    if (folder->lacks_space && folder->progress.totals.pending > MSY_FOLDER_GROUP_FILES_MAX &&
        !poll->has_deletions) {
        poll->count = 0;
    }
    for (struct msy_row row = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &row);) {
        const struct order_gate gate = order_decode(folder, row.value);
        uint32_t at = 0;
        if (gate.state != ORDER_DELETE && !order_find(poll, gate.hlc, &at).is_firm) {
            order_open_put(poll, row.key, gate);
        }
    }
    poll->count = count;
}

/* A deletion that waited for a skipped file waits for that file's successors instead, unless one
 * has arrived since the wait began. */
static bool order_inherits(struct msy_folder *folder, const struct order_gate *gate)
{
    for (struct msy_row row = {.kind = MSY_ROW_SKIPPED};
         msy_rows_next(&folder->rows, &row) && msy_get_be64(row.bytes) <= gate->horizon;) {
        if (msy_get_be64(row.bytes + 8) < gate->hlc) {
            return true;
        }
    }
    return false;
}

static bool order_deletion_waits(struct order_poll *poll, meshsync_bytes key,
                                 struct order_gate gate)
{
    struct msy_folder *folder = poll->folder;
    uint32_t at = 0;
    if (gate.horizon == 0) {
        gate.born = msy_past_read(folder, key, ORDER_HISTORY_CHANGES).put_hlc;
        gate.hlc = poll->newest;
    }
    if (gate.horizon == 0 || order_inherits(folder, &gate)) {
        gate.horizon = poll->newest;
        order_put(folder, key, gate);
    }
    (void)order_find(poll, gate.born, &at);
    while (at < poll->count && !poll->blocked[at].has_winner) {
        at++;
    }
    return msy_pointer_is_target(&poll->targets, key) ||
           (at < poll->count ? poll->blocked[at].hlc <= gate.horizon : at == ORDER_BLOCKED_MAX);
}

/* Picks large awaited files of different series. */
static void order_take_samples(struct order_poll *poll)
{
    const struct msy_folder_entry *entry = poll->entry;
    uint32_t count = 0;
    poll->samples = msy_new(poll->folder->alloc, ORDER_SAMPLES * sizeof *poll->samples);
    if (poll->samples == NULL) {
        (void)msy_rows_check(&poll->folder->rows, MESHSYNC_E_NO_MEMORY, NULL);
        return;
    }
    for (struct msy_row row = {.kind = MSY_ROW_GATE};
         count < ORDER_SAMPLED_MAX && msy_folder_next(poll->folder, &row);) {
        const bool is_put = order_decode(poll->folder, row.value).state == ORDER_PUT;
        count += is_put;
        if (is_put && order_read(poll, row.key)) {
            const char *path = entry->record.path;
            const uint64_t size = entry->facts.versions[0].content.root.size;
            struct order_sample *sample =
                &poll->samples[msy_order_series(path, false) % ORDER_SAMPLES];
            if (size > sample->size && strlen(path) < sizeof sample->path &&
                strchr(path, '/') != NULL) {
                sample->size = size;
                memcpy(sample->path, path, strlen(path) + 1);
            }
        }
    }
}

/* True if only the small files of a deleted directory are here: it never got a far larger file,
 * whose namesake is awaited in a directory beside it. */
static bool order_is_fragment(struct order_poll *poll, meshsync_bytes prefix, uint64_t bytes)
{
    struct msy_rows *rows = &poll->folder->rows;
    const char *directory = msy_rows_text(rows, msy_bytes(prefix.data, prefix.len - 1));
    const size_t len = (size_t)(msy_file_name(directory) - directory);
    for (size_t i = 0; i < ORDER_SAMPLES && poll->samples != NULL; i++) {
        const struct order_sample *sample = &poll->samples[i];
        const char *rest =
            strncmp(sample->path, directory, len) == 0 ? strchr(sample->path + len, '/') : NULL;
        struct msy_folder_record record;
        if (rest != NULL && bytes < sample->size / ORDER_FRAGMENT_SHARE &&
            msy_folder_record_at(rows, msy_rows_join(rows, directory, rest + 1), &record) == NULL &&
            (msy_entry_is_temporary(directory) ||
             msy_past_read(poll->folder, record.key, ORDER_HISTORY_CHANGES).put_hlc != 0)) {
            return true;
        }
    }
    return false;
}

/* True if any deletion in a deleted directory waits, and the directory is worth keeping. */
static bool order_directory_waits(struct order_poll *poll, meshsync_bytes prefix)
{
    uint64_t bytes = 0;
    bool waits = false;
    bool is_target = false;
    for (struct msy_row row = {.kind = MSY_ROW_GATE, .prefix = prefix};
         msy_folder_next(poll->folder, &row);) {
        const struct order_gate gate = order_decode(poll->folder, row.value);
        struct msy_folder_record record;
        msy_folder_record_get(&poll->folder->rows, row.key, &record);
        bytes += record.copies_count > 0 ? record.copies[0].content.root.size : 0;
        is_target |= msy_pointer_is_target(&poll->targets, row.key);
        waits |= gate.state == ORDER_DELETE && order_deletion_waits(poll, row.key, gate);
    }
    return waits && (is_target || !order_is_fragment(poll, prefix, bytes));
}

static void order_open_deletions(struct order_poll *poll)
{
    struct msy_folder *folder = poll->folder;
    uint8_t directory[MSY_ROW_KEY_BYTES];
    size_t len = 0;
    bool waits = false;
    bool has_opened = false;
    if (poll->newest != 0) {
        msy_pointer_find_targets(folder, &poll->targets);
        order_take_samples(poll);
    }
    for (struct msy_row row = {.kind = MSY_ROW_GATE}; msy_folder_next(folder, &row);) {
        const struct order_gate gate = order_decode(folder, row.value);
        struct msy_folder_record record;
        if (gate.state != ORDER_DELETE) {
            continue;
        }
        if (poll->newest != 0 && (len == 0 || memcmp(row.bytes, directory, len) != 0)) {
            len = strlen(msy_folder_deleted_parent(folder, (const char *)row.bytes));
            len += len > 0;
            waits =
                len > 0
                    ? order_directory_waits(poll, msy_bytes(memcpy(directory, row.bytes, len), len))
                    : order_deletion_waits(poll, row.key, gate);
        }
        msy_folder_record_get(&folder->rows, row.key, &record);
        if (waits && record.copies_count > 0) {
            folder->has_waiting_deletions = true;
        } else {
            msy_rows_delete(&folder->rows, row.kind, row.key);
            msy_folder_enqueue(folder, MSY_ROW_REMOVED, &record, 0);
            has_opened = true;
        }
    }
    /* A new file that still does not fit on the disk stops the deletions of its batch. */
    if (has_opened) {
        msy_folder_enqueue_index(folder, MSY_ROW_PROBLEM, true);
    }
}

void msy_order_poll(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct order_poll poll = {.folder = folder, .entry = entry, .oldest = UINT64_MAX};
    struct msy_cstore_totals totals;
    poll.spare_bytes = msy_cstore_totals(folder->contents, &totals) == MESHSYNC_OK
                           ? totals.spare_bytes
                           : UINT64_MAX;
    folder->lacks_space = false;
    folder->has_waiting_deletions = false;
    order_survey(&poll);
    if (!poll.is_outdated) {
        order_open_puts(&poll);
        if (poll.has_deletions) {
            order_open_deletions(&poll);
        }
        folder->has_opened = poll.has_opened || msy_rows_any(&folder->rows, MSY_ROW_SKIPPED);
        msy_folder_clear(folder, MSY_ROW_SKIPPED);
    }
    folder->has_new_contents |= poll.is_outdated;
    folder->has_gates = msy_rows_any(&folder->rows, MSY_ROW_GATE);
    folder->has_opened |= !folder->has_gates;
    msy_free(folder->alloc, poll.samples, ORDER_SAMPLES * sizeof *poll.samples);
    msy_free(folder->alloc, poll.blocked, poll.cap * sizeof *poll.blocked);
}

/* ---- The effect on one key ---- */

static bool order_is_on_disk(const struct msy_folder_facts *facts, int32_t index)
{
    for (int32_t i = 0; i < facts->files_count; i++) {
        if (facts->files[i].is_present &&
            msy_folder_content_equal(&facts->files[i].now, &facts->versions[index].content)) {
            return true;
        }
    }
    return false;
}

const char *msy_order_withhold(struct msy_folder *folder, struct msy_folder_entry *entry)
{
    struct msy_folder_facts *facts = &entry->facts;
    struct order_gate gate;
    const char *reason = NULL;
    bool has_files = false;
    if (!folder->has_gates) {
        return NULL;
    }
    const bool is_gated = order_get(folder, entry->record.key, &gate);
    for (int32_t i = 0; i < facts->files_count; i++) {
        /* Compaction also takes a version out of the history. */
        struct msy_folder_file *file = &facts->files[i];
        file->is_erased =
            file->is_erased && msy_past_read(folder, entry->record.key, UINT64_MAX).has_erasure;
        has_files |= file->is_present && !file->is_erased;
    }
    if (facts->versions_count == 0) {
        return is_gated && has_files ? "is deleted once earlier files have arrived" : NULL;
    }
    for (int32_t i = facts->versions_count - 1; i >= 0; i--) {
        struct msy_folder_version *version = &facts->versions[i];
        if (!version->is_available || version->local == NULL || order_is_on_disk(facts, i)) {
            continue;
        }
        if (msy_pointer_withhold(folder, entry, i)) {
            reason = MSY_POINTER_WAIT_TEXT;
        } else if (is_gated && (i > 0 || gate.state != ORDER_LOSERS)) {
            reason = "waits for related files";
            version->is_available = false;
        }
    }
    return reason;
}

void msy_order_explain(struct msy_folder *folder)
{
    const struct msy_folder_totals *totals = &folder->progress.totals;
    const bool waits = folder->has_waiting_deletions;
    (void)msy_fail(&folder->reason, MESHSYNC_E_TIMEOUT,
                   "files that have yet to arrive: %llu (%llu bytes)%s%s%s",
                   (unsigned long long)totals->pending, (unsigned long long)totals->pending_bytes,
                   waits ? "; deletions wait for " : "", waits ? folder->awaited : "",
                   folder->lacks_space ? "; the disk is full: free space, or give up files with "
                                         "'meshnode folder release'"
                   : waits ? "; if it never comes, give it up with 'meshnode folder release'"
                           : "");
}
