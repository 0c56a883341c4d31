/* SPDX-License-Identifier: Apache-2.0 */
/* Selects the changes that an undo reverts, and lists the paths that they touched. */
#include <stdlib.h>

#include "base/branch_records.h"
#include "base/dynamic_array.h"
#include "base/error.h"
#include "base/internal_collections.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/history_available.h"
#include "undo/helpers.h"

/* Maximum number of paths that an undo lists individually. If more paths are affected, the undo
 * scans whole collections. */
#define MSY_UNDO_PATHS_MAX (1u << 18)

enum { SELECT_DEVICES = 256, SELECT_HLC_COUNTER_BITS = 16, SELECT_LOG_BYTES_MAX = 1 << 30 };

/* Cache entry for one actor. It records whether the actor matches the device filter, and which of
 * the actor's changes was selected last. */
struct select_device {
    struct msy_actor actor;
    bool known, is;
    uint32_t run; /* Index in undo->runs of the actor's last selected change, plus 1; 0 if there is
                     none. */
    uint64_t seq; /* Sequence number of the actor's last selected change. */
};

struct selector {
    struct msy_undo *undo;
    struct msy_store_txn *txn;
    const struct msy_undo_filter *choice;
    struct msy_watermark watermark;
    struct msy_change_header *header; /* Owned; too large for a stack frame. */
    struct select_device *devices;    /* Owned. Indexed by the last byte of the actor id. */
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    size_t prefix_len;
    bool overflows; /* True if there are too many paths to list individually. */
};

void msy_undo_init(struct msy_undo *undo, struct msy_alloc *alloc, uint32_t space)
{
    memset(undo, 0, sizeof *undo);
    undo->alloc = alloc;
    undo->space = space;
    undo->from = UINT64_MAX;
    undo->ops_max = MESHSYNC_TXN_OPS_MAX;
    msy_buf_init(&undo->flags, alloc, SELECT_LOG_BYTES_MAX);
    msy_buf_init(&undo->scopes, alloc, SELECT_LOG_BYTES_MAX);
    msy_buf_init(&undo->removals, alloc, SELECT_LOG_BYTES_MAX);
    msy_buf_init(&undo->keys, alloc, (size_t)MSY_UNDO_PATHS_MAX * MSY_KEY_BYTES_MAX);
}

void msy_undo_fini(struct msy_undo *undo)
{
    msy_buf_fini(&undo->flags);
    msy_free(undo->alloc, undo->pages, undo->pages_cap * sizeof *undo->pages);
    msy_buf_fini(&undo->scopes);
    msy_buf_fini(&undo->removals);
    msy_free(undo->alloc, undo->records, undo->records_cap * sizeof *undo->records);
    msy_free(undo->alloc, undo->targets.items, undo->targets.cap * sizeof *undo->targets.items);
    msy_free(undo->alloc, undo->runs.items, undo->runs.cap * sizeof *undo->runs.items);
    msy_buf_fini(&undo->keys);
    msy_free(undo->alloc, undo->places, undo->places_cap * sizeof *undo->places);
    undo->places = NULL;
    undo->places_cap = 0;
}

/* ---- Changes ---- */

/* Returns E_FORGOTTEN for a change before the compaction watermark, because the values that it
 * replaced may be gone. */
static meshsync_status select_put(const struct selector *at, uint64_t lsn)
{
    return lsn < at->watermark.past
               ? MESHSYNC_E_FORGOTTEN
               : msy_undo_mark(at->undo, lsn, MSY_UNDO_SELECTED | MSY_UNDO_AFFECTED);
}

static meshsync_status select_commits(struct selector *at, meshsync_error *error)
{
    const struct msy_undo_filter *choice = at->choice;
    for (uint32_t i = 0; i < choice->commits_count; i++) {
        uint64_t lsn = 0;
        meshsync_status status =
            msy_history_find(at->txn, at->undo->space, &choice->commits[i].actor,
                             choice->commits[i].seq, NULL, &lsn);
        status = status == MESHSYNC_OK ? select_put(at, lsn) : status;
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND
                       ? msy_fail(error, status,
                                  "this node does not have the commit: it belongs to another space "
                                  "or has not arrived; wait for its version first")
                       : status;
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status select_matches_device(struct selector *at, bool *is)
{
    const struct msy_actor *actor = &at->header->actor;
    struct select_device *device = &at->devices[actor->id[sizeof actor->id - 1] % SELECT_DEVICES];
    struct msy_epoch epoch;
    if (!device->known || !msy_actor_equal(&device->actor, actor)) {
        meshsync_status status = msy_history_epoch(at->txn, at->undo->space, actor, &epoch);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        *device = (struct select_device){
            .actor = *actor,
            .known = true,
            .is = memcmp(epoch.device, at->choice->device, sizeof epoch.device) == 0};
        for (size_t i = 0; i < at->choice->keys.len && !device->is; i += sizeof epoch.device) {
            device->is = memcmp(epoch.device, at->choice->keys.data + i, sizeof epoch.device) == 0;
        }
    }
    *is = device->is;
    return MESHSYNC_OK;
}

/* Returns E_FORGOTTEN if the chain of `tip` or an earlier chain of its device may have had a change
 * after LSN `stop` that is now discarded. */
static meshsync_status select_check_device(const struct selector *at, struct msy_tip tip,
                                           uint64_t stop)
{
    struct msy_epoch epoch = {.has_predecessor = true, .predecessor = tip};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && epoch.has_predecessor) {
        uint64_t seq = 0;
        uint64_t lsn = UINT64_MAX; /* Of the first stored change from the floor on. */
        tip = epoch.predecessor;
        status = msy_history_floor(at->txn, at->undo->space, &tip.actor, &seq);
        const bool discards = seq > 0;
        if (status == MESHSYNC_OK) {
            status = msy_history_stored_from(at->txn, at->undo->space, &tip.actor, &seq, &lsn);
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            return status;
        }
        if (lsn <= stop + 1 || discards) {
            return lsn <= stop + 1 ? MESHSYNC_OK : MESHSYNC_E_FORGOTTEN;
        }
        status = msy_history_epoch(at->txn, at->undo->space, &tip.actor, &epoch);
    }
    return status;
}

/* Returns E_FORGOTTEN if a stub after LSN `stop` matches the device filter. */
static meshsync_status select_check_stubs(struct selector *at, uint64_t stop)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->txn);
    for (uint64_t lsn = stop + 1; status == MESHSYNC_OK; lsn++) {
        msy_store_release(at->txn, mark);
        struct msy_record record;
        struct msy_tip tip;
        status = msy_stubs_next(at->txn, &lsn, at->watermark.past);
        if (status == MESHSYNC_OK) {
            status = msy_stubs_get(at->txn, lsn, &record);
        }
        bool is = status == MESHSYNC_OK && record.space == at->undo->space &&
                  (at->choice->cut == NULL || !msy_cut_has(at->choice->cut, lsn));
        if (is && at->choice->device != NULL) {
            msy_record_stub_tip(&record, &tip);
            at->header->actor = tip.actor;
            status = select_matches_device(at, &is);
        }
        status = status == MESHSYNC_OK && is ? MESHSYNC_E_FORGOTTEN : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns E_FORGOTTEN if the filter may match a discarded change after LSN `stop`. Such a change
 * has no timestamp. It also has no current value that undoing a load could remove. */
static meshsync_status select_check_discarded(struct selector *at, uint64_t stop)
{
    struct msy_vector tips;
    if (stop + 1 >= at->watermark.past || at->choice->load.len > 0 ||
        at->watermark.hlc >> SELECT_HLC_COUNTER_BITS < at->choice->since_ms) {
        return MESHSYNC_OK;
    }
    msy_vector_init(&tips, at->undo->alloc);
    meshsync_status status = msy_history_vector(at->txn, at->undo->space, &tips);
    for (uint32_t i = 0; i < tips.count && status == MESHSYNC_OK; i++) {
        bool is = true;
        at->header->actor = tips.tips[i].actor;
        status = at->choice->device != NULL ? select_matches_device(at, &is) : MESHSYNC_OK;
        status = status == MESHSYNC_OK && is ? select_check_device(at, tips.tips[i], stop) : status;
    }
    msy_vector_fini(&tips);
    return status == MESHSYNC_OK ? select_check_stubs(at, stop) : status;
}

/* Selects the change at an LSN if it matches the undo's filter. Returns E_END if no earlier change
 * can match. */
static meshsync_status select_change(struct selector *at, uint64_t lsn,
                                     const struct msy_record *record)
{
    const struct msy_undo_filter *choice = at->choice;
    bool is = true;
    if (lsn < at->watermark.past &&
        at->watermark.hlc >> SELECT_HLC_COUNTER_BITS < choice->since_ms) {
        return MESHSYNC_E_END;
    }
    if (record->space != at->undo->space) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_store_suspect(at->txn, lsn, msy_control_header(record, at->header));
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t ms = at->header->hlc >> SELECT_HLC_COUNTER_BITS;
    if (ms < choice->since_ms) {
        /* The change is too old. If it is local, every earlier change in the log arrived before it
         * was written and is also too old. The search then ends. */
        return (record->flags & MSY_RECORD_LOCAL) != 0 ? MESHSYNC_E_END : MESHSYNC_OK;
    }
    if (choice->load.len > 0) {
        meshsync_bytes id;
        if (!msy_note_find(at->header->meta, MSY_LOAD_NOTE, &id) ||
            !msy_bytes_equal(id, choice->load)) {
            return MESHSYNC_OK;
        }
    }
    if (choice->device != NULL) {
        status = select_matches_device(at, &is);
    }
    if (status == MESHSYNC_OK && is && ms < choice->until_ms) {
        status = select_put(at, lsn);
    }
    return status;
}

static meshsync_status select_changes(struct selector *at, meshsync_error *error)
{
    meshsync_status status = msy_history_last_lsn(at->txn, &at->undo->last);
    uint64_t last = at->undo->last;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (at->choice->commits != NULL) {
        return select_commits(at, error);
    }
    const struct msy_cut *cut = at->choice->cut;
    const uint64_t first = cut != NULL && cut->from > 1 ? cut->from : 1;
    const uint32_t mark = msy_store_mark(at->txn);
    while (last >= first && status == MESHSYNC_OK) {
        msy_store_release(at->txn, mark);
        struct msy_record record;
        status = msy_history_record_until(at->txn, &last, &record);
        last = status == MESHSYNC_E_END ? 0 : last;
        if (status == MESHSYNC_OK && (cut == NULL || !msy_cut_has(cut, last))) {
            status = select_change(at, last, &record);
        }
        status = status == MESHSYNC_OK ? msy_undo_poll(at->undo, 1) : status;
        last -= status == MESHSYNC_OK ? 1 : 0;
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status = select_check_discarded(at, last >= first ? last : first - 1);
    }
    if (status == MESHSYNC_OK && at->choice->load.len > 0 && at->undo->flags.len == 0) {
        return msy_fail(
            error, MESHSYNC_E_NOT_FOUND,
            "no commit of load %.*s matches: the load wrote nothing, belongs to another "
            "space, has not arrived or was compacted",
            (int)at->choice->load.len, (const char *)at->choice->load.data);
    }
    return status;
}

/* ---- Paths ---- */

static meshsync_status select_add_range(struct msy_undo *undo, meshsync_bytes key, bool below)
{
    if (!msy_array_grow(undo->alloc, &undo->places, &undo->places_cap, undo->places_count + 1,
                        sizeof *undo->places)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    undo->places[undo->places_count] = (struct msy_undo_place){
        .at = (uint32_t)undo->keys.len, .len = (uint16_t)key.len, .below = below};
    undo->places_count += 1;
    return msy_buf_append(&undo->keys, key.data, key.len);
}

/*
 * Lists the paths that one op affects. In a map, a write also replaces any values at ancestor
 * paths, and writing a value replaces all fields below it. If an earlier undo or delete had already
 * removed those entries, the change contains no ops for them. The ancestor and descendant paths are
 * listed anyway, because this undo may have to restore their entries.
 */
static meshsync_status select_path(struct selector *at, const struct msy_schema *schema,
                                   const struct msy_pathlog_decoded *decoded)
{
    struct msy_undo *undo = at->undo;
    const bool nested = schema->type == MESHSYNC_MAP && undo->records_count > 0;
    uint8_t key[MSY_KEY_BYTES_MAX];
    meshsync_status status = MESHSYNC_OK;
    for (size_t len = 0; len < decoded->path.len && status == MESHSYNC_OK && !at->overflows;) {
        const meshsync_bytes rest = {decoded->path.data + len, decoded->path.len - len};
        len += nested ? msy_path_first_bytes(rest) : rest.len;
        status = select_add_range(
            undo,
            msy_key_state(key, undo->space, schema->collection, msy_bytes(decoded->path.data, len)),
            len == decoded->path.len &&
                (decoded->kind == MSY_OP_CLEAR || (nested && decoded->kind == MSY_OP_VALUE)));
        at->overflows = undo->places_count >= MSY_UNDO_PATHS_MAX;
    }
    return status;
}

/* An undo of part of the data includes the marks of a branch's copy, so that a merge notices the
 * loss. The base of a branch goes back only with the whole space: reverting just a merge is a
 * decision of the target. */
static bool select_branch_record(const struct selector *at, meshsync_bytes path, bool by_undo)
{
    const struct msy_undo_filter *choice = at->choice;
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes part;
    if (!msy_path_next(&path, scratch, &part) ||
        (choice->collection.len > 0 && !msy_bytes_equal(part, choice->collection))) {
        return false;
    }
    return (choice->collection.len + at->prefix_len == 0 &&
            (choice->commits_count == 0 || by_undo)) ||
           (msy_path_next(&path, scratch, &part) &&
            msy_bytes_equal(part, msy_key_name(MSY_BRANCHES_COPY)));
}

/* meshsync_undo() has checked that a named collection can be undone. */
static bool select_collection(meshsync_bytes name, meshsync_bytes only)
{
    return only.len > 0 ? msy_bytes_equal(name, only)
                        : msy_collection_traits(name)->undoable == MSY_UNDOABLE_ALWAYS;
}

/* Lists the paths that one change touched. Sets *any to true if a path matches the collection and
 * prefix filters. */
static meshsync_status select_ops(struct selector *at, const struct msy_pathlog_change *change,
                                  bool *any)
{
    const meshsync_bytes only = at->choice->collection;
    uint32_t collection = UINT32_MAX;
    struct msy_schema schema = {.collection = 0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_pathlog_op *op = &change->ops[i];
        const meshsync_bytes name = change->collections[op->collection];
        struct msy_pathlog_decoded decoded;
        const bool is_record = msy_bytes_equal(name, msy_key_name(MSY_BRANCHES));
        if (name.len == 0 || !(is_record || select_collection(name, only))) {
            continue;
        }
        if (op->collection != collection) {
            status = msy_schema_find(at->txn, at->undo->space, name, &schema);
            schema.collection = status == MESHSYNC_OK ? schema.collection : 0;
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* Skip it: no
                                                                               schema. */
            collection = op->collection;
        }
        msy_pathlog_read(change, op, &decoded);
        if (schema.collection != 0 && is_record) {
            const bool by_undo = (msy_undo_flags(at->undo, change->lsn) & MSY_UNDO_RECORDED) != 0;
            status = select_branch_record(at, decoded.path, by_undo)
                         ? select_path(at, &schema, &decoded)
                         : status;
        } else if (schema.collection != 0 && decoded.path.len >= at->prefix_len &&
                   memcmp(decoded.path.data, at->prefix, at->prefix_len) == 0) {
            *any = true;
            status = select_path(at, &schema, &decoded);
        }
    }
    return status;
}

/* Adds a selected change to undo->runs, the ranges of changes that the undo record will list. */
static meshsync_status select_extend(struct selector *at, const struct msy_pathlog_change *change)
{
    struct msy_undo_dots *runs = &at->undo->runs;
    struct select_device *device =
        &at->devices[change->actor.id[sizeof change->actor.id - 1] % SELECT_DEVICES];
    meshsync_status status = MESHSYNC_OK;
    /* Start a new range unless the change directly follows the actor's last selected change. If the
     * store has forks, always start a new range, because sequence numbers are ambiguous. */
    if (device->run == 0 || device->seq + 1 != change->seq || msy_store_forked(at->txn) ||
        !msy_actor_equal(&device->actor, &change->actor)) {
        for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) {
            status = msy_undo_dots_add(at->undo->alloc, runs, change->lsn, 0);
        }
        *device = (struct select_device){.actor = change->actor, .run = runs->count};
    }
    if (status == MESHSYNC_OK) {
        device->seq = change->seq;
        runs->items[device->run - 1].lsn = change->lsn;
    }
    return status;
}

static meshsync_status select_ranges(struct selector *at)
{
    struct msy_undo *undo = at->undo;
    struct msy_pathlog back;
    msy_pathlog_init(&back, undo->alloc, at->txn, undo->space);
    meshsync_status status = msy_undo_load(undo, &back, at->watermark.past);
    const uint32_t mark = msy_store_mark(at->txn);
    for (size_t i = 0; i < undo->flags.len && status == MESHSYNC_OK; i++) {
        msy_store_release(at->txn, mark);
        const struct msy_undo_page *page =
            &undo->pages[undo->pages_count - 1 - i / MSY_UNDO_PAGE_LSNS];
        const uint64_t lsn = page->first_lsn + i % MSY_UNDO_PAGE_LSNS;
        const uint8_t flags = undo->flags.data[page->at + i % MSY_UNDO_PAGE_LSNS];
        struct msy_pathlog_change *change = NULL;
        bool any = (flags & MSY_UNDO_RECORDED) != 0 && at->choice->collection.len == 0 &&
                   at->prefix_len == 0;
        if ((flags & MSY_UNDO_AFFECTED) == 0) {
            continue;
        }
        status = msy_pathlog_change(&back, lsn, &change);
        status = status == MESHSYNC_OK ? select_ops(at, change, &any) : status;
        if (status == MESHSYNC_OK) {
            undo->ops += change->ops_count;
            status = msy_undo_poll(undo, change->ops_count);
        }
        if (status == MESHSYNC_OK && (flags & MSY_UNDO_SELECTED) != 0) {
            undo->report.changes += any ? 1 : 0;
            status = select_extend(at, change);
        }
    }
    msy_pathlog_fini(&back);
    return status;
}

/* Builds the control path of the undo record. The path is "undo", followed by the collection and
 * the prefix if either filter is set. If the path or the list of undone changes is too long, the
 * undo will write no record. */
static void select_record(struct msy_undo *undo, const struct msy_undo_filter *choice)
{
    const meshsync_bytes parts[] = {msy_key_name(MSY_UNDO_NOTE), choice->collection,
                                    choice->prefix};
    bool fits = undo->runs.count <= MSY_CHANGE_REFS_MAX;
    for (size_t i = 0; i < (parts[1].len + parts[2].len > 0 ? 3U : 1U) && fits; i++) {
        fits = msy_path_append(undo->path, &undo->path_len, sizeof undo->path, parts[i]);
    }
    undo->path_len = fits ? undo->path_len : 0;
}

/* Replaces the list of individual paths with one key range per matching collection. Each range
 * covers all keys that match the prefix filter. */
static meshsync_status select_whole_collections(struct selector *at)
{
    struct msy_undo *undo = at->undo;
    struct msy_schema schema;
    char after[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    undo->places_count = 0;
    msy_buf_reset(&undo->keys);
    for (;;) {
        uint8_t key[MSY_KEY_BYTES_MAX];
        meshsync_status status =
            msy_schema_next(at->txn, undo->space, msy_key_name(after), &schema);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        }
        const meshsync_bytes name = msy_key_name(schema.name);
        memcpy(after, schema.name, sizeof after);
        uint8_t marks[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes prefix = msy_bytes(at->prefix, at->prefix_len);
        const meshsync_bytes only = at->choice->collection;
        const bool is_record = msy_bytes_equal(name, msy_key_name(MSY_BRANCHES));
        if (schema.collection == 0 || !(is_record || select_collection(name, only))) {
            continue;
        }
        if (is_record) { /* See select_branch_record(). */
            undo->marks_only = only.len + prefix.len > 0;
            prefix = (meshsync_bytes){marks, 0};
        }
        if (is_record && only.len > 0) {
            (void)msy_path_append(marks, &prefix.len, sizeof marks, only);
        }
        status = select_add_range(undo, msy_key_state(key, undo->space, schema.collection, prefix),
                                  true);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

/* A path to sort. It holds a pointer to the key instead of an offset, because qsort() passes no
 * context to its comparator. */
struct select_sorted {
    meshsync_bytes key;
    bool below;
};

static int select_order(const void *a, const void *b)
{
    const struct select_sorted *left = (const struct select_sorted *)a;
    const struct select_sorted *right = (const struct select_sorted *)b;
    const int order = msy_bytes_compare(left->key, right->key);
    return order != 0 ? order : (int)right->below - (int)left->below;
}

/* Sorts the paths, and removes duplicates and paths that another range already covers. */
static meshsync_status select_sort(struct msy_undo *undo)
{
    const uint32_t count = undo->places_count;
    meshsync_bytes all_below = {NULL, 0};
    if (count < 2) {
        return MESHSYNC_OK;
    }
    struct select_sorted *sorted =
        (struct select_sorted *)msy_new_array(undo->alloc, count, sizeof *sorted);
    if (sorted == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct msy_undo_place *place = &undo->places[i];
        sorted[i] = (struct select_sorted){.key = {undo->keys.data + place->at, place->len},
                                           .below = place->below};
    }
    qsort(sorted, count, sizeof *sorted, select_order);
    undo->places_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const meshsync_bytes key = sorted[i].key;
        if ((i > 0 && msy_bytes_equal(key, sorted[i - 1].key)) ||
            (all_below.len > 0 && key.len >= all_below.len &&
             memcmp(key.data, all_below.data, all_below.len) == 0)) {
            continue;
        }
        all_below = sorted[i].below ? key : all_below;
        undo->places[undo->places_count] =
            (struct msy_undo_place){.at = (uint32_t)(key.data - undo->keys.data),
                                    .len = (uint16_t)key.len,
                                    .below = sorted[i].below};
        undo->places_count += 1;
    }
    msy_free(undo->alloc, sorted, count * sizeof *sorted);
    return MESHSYNC_OK;
}

/* Plans to restore a pinned tag, if the undo reverts to one and filters only by path. Returns
 * E_FORGOTTEN otherwise. */
static meshsync_status select_pinned(struct selector *at)
{
    const struct msy_undo_filter *choice = at->choice;
    struct msy_pinned_tag entry = {.state = MSY_PIN_FREE};
    const bool plain = choice->cut != NULL && choice->cut->tagged && choice->device == NULL &&
                       choice->load.len == 0 && choice->since_ms == 0 &&
                       choice->until_ms == UINT64_MAX;
    const meshsync_status status =
        plain ? msy_tag_table_lookup(at->txn, at->undo->space, choice->cut->tag, &entry)
              : MESHSYNC_OK;
    if (status != MESHSYNC_OK || entry.state != MSY_PIN_HELD) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    at->undo->pinned = choice->cut;
    at->undo->last = entry.bound;
    at->undo->from = UINT64_MAX;
    return select_whole_collections(at);
}

static meshsync_status select_run(struct selector *at, meshsync_error *error)
{
    const struct msy_undo_filter *choice = at->choice;
    struct msy_schema schema;
    if (choice->collection.len > 0) {
        meshsync_status status =
            msy_schema_find(at->txn, at->undo->space, choice->collection, &schema);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND
                       ? msy_fail_because(error, status, MESHSYNC_REASON_NO_TABLE,
                                          "there is no collection \"%.*s\"",
                                          (int)choice->collection.len,
                                          (const char *)choice->collection.data)
                       : status;
        }
    }
    if (choice->prefix.len > 0 &&
        !msy_path_append_prefix(at->prefix, &at->prefix_len, MESHSYNC_PATH_BYTES_MAX,
                                choice->prefix)) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "the prefix is longer than any key");
    }
    meshsync_status status = msy_watermark_read(at->txn, at->undo->space, &at->watermark);
    if (status == MESHSYNC_OK && choice->cut != NULL && choice->cut->tagged) {
        status = msy_cut_in_log(choice->cut, at->txn, at->undo->space, MSY_WATERMARKS_HIGHEST);
        if (status == MESHSYNC_E_FORGOTTEN && (status = select_pinned(at)) == MESHSYNC_OK) {
            return status;
        }
        status = status == MESHSYNC_E_FORGOTTEN && choice->cut->last > 0 ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK) {
        status = select_changes(at, error);
    }
    if (status == MESHSYNC_E_FORGOTTEN) {
        meshsync_error cause = {0};
        status = msy_horizon_check(at->txn, at->undo->space, MSY_WATERMARKS_HIGHEST, 0, &cause);
        return status == MESHSYNC_OK
                   ? status
                   : msy_fail(error, status, "%s%s", cause.message,
                              status == MESHSYNC_E_FORGOTTEN
                                  ? "; failing that, undo to a tag or rewrite the keys"
                                  : "");
    }
    if (status != MESHSYNC_OK || at->undo->flags.len == 0) {
        return status;
    }
    status = select_ranges(at);
    if (status == MESHSYNC_OK && at->overflows) {
        status = select_whole_collections(at);
    }
    select_record(at->undo, choice);
    return status == MESHSYNC_OK ? select_sort(at->undo) : status;
}

meshsync_status msy_undo_select(struct msy_undo *undo, struct msy_store_txn *txn,
                                const struct msy_undo_filter *choice, meshsync_error *error)
{
    struct selector at = {.undo = undo, .txn = txn, .choice = choice};
    at.header = (struct msy_change_header *)msy_new(undo->alloc, sizeof *at.header);
    at.devices =
        (struct select_device *)msy_new_array(undo->alloc, SELECT_DEVICES, sizeof *at.devices);
    meshsync_status status =
        at.header != NULL && at.devices != NULL ? select_run(&at, error) : MESHSYNC_E_NO_MEMORY;
    msy_free(undo->alloc, at.header, sizeof *at.header);
    msy_free(undo->alloc, at.devices, SELECT_DEVICES * sizeof *at.devices);
    return status;
}
