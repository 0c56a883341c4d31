/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the versions of an old schema from the log, and picks the one that a row was written
 * with. */
#include "table/old_schemas.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "table/cell_convert.h"
#include "table/path_writes.h"

/* Older versions count as lost. Each version added a column, so real tables have far fewer. */
enum { OLD_VERSIONS_MAX = 1024 };
/* Maximum number of times that an undo of an undo is followed back to the original row. */
enum { OLD_UNDOS_MAX = 64 };

void msy_old_schemas_init(struct msy_old_schemas *old, struct msy_alloc *alloc, bool of_fields)
{
    *old = (struct msy_old_schemas){.of_fields = of_fields};
    msy_arena_init(&old->arena, alloc);
}

void msy_old_schemas_fini(struct msy_old_schemas *old)
{
    for (uint32_t i = 0; i < old->count; i++) {
        msy_causal_past_fini(&old->versions[i].past, old->arena.alloc);
    }
    msy_free(old->arena.alloc, old->versions, old->cap * sizeof *old->versions);
    msy_arena_fini(&old->arena);
}

/* ---- Reading the versions ---- */

/* Positions the cursor at the first column of {"columns": [[name, type], ...]}. */
static uint32_t old_open_python(meshsync_bytes payload, struct msy_cursor *cursor)
{
    struct msy_msgpack_head head;
    meshsync_value value;
    meshsync_bytes name;
    uint32_t count = 0;
    (void)msy_value_decode_timed(payload, &value);
    msy_cursor_init(cursor, value.bytes);
    return value.type == MESHSYNC_VALUE_MSGPACK && msy_mp_read(cursor, &head) &&
                   head.type == MSY_MP_MAP && msy_mp_str(cursor, &name) &&
                   msy_bytes_equal(name, msy_key_name("columns")) && msy_mp_array(cursor, &count) &&
                   count <= MESHSYNC_FIELDS_MAX
               ? count
               : 0;
}

meshsync_status msy_old_schemas_parse(struct msy_old_schemas *old, meshsync_bytes payload,
                                      struct msy_old_version *version)
{
    struct msy_cursor cursor;
    struct msy_schema schema;
    uint32_t count = 0;
    if (!old->of_fields) {
        count = old_open_python(payload, &cursor);
    } else if (msy_schema_parse(payload, &schema)) {
        count = schema.fields_count;
        msy_cursor_init(&cursor, schema.fields);
    }
    meshsync_column *columns =
        (meshsync_column *)msy_arena_take(&old->arena, count * sizeof *columns);
    if (columns == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        char text[MESHSYNC_TYPE_TEXT_BYTES_MAX] = "";
        meshsync_bytes name;
        meshsync_bytes type;
        uint32_t pair = 2;
        if ((!old->of_fields && !msy_mp_array(&cursor, &pair)) || pair != 2 ||
            !msy_mp_str(&cursor, &name) || !msy_mp_str(&cursor, &type)) {
            return MESHSYNC_OK; /* The value is not a schema. */
        }
        columns[i].name = msy_arena_text(&old->arena, name);
        if (columns[i].name == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        if (type.len > 0 && type.len < sizeof text) {
            memcpy(text, type.data, type.len);
        }
        if (meshsync_type_parse(text, &columns[i].type, NULL) != MESHSYNC_OK) {
            columns[i].type = msy_type_of(MESHSYNC_KIND_NULL);
        }
    }
    version->columns = columns;
    version->columns_count = count;
    return MESHSYNC_OK;
}

/* Leaves the change's header in view->header. Returns E_NOT_FOUND for a compacted change. */
static meshsync_status old_author(struct msy_view *view, uint64_t lsn,
                                  struct msy_old_author *author)
{
    struct msy_record record;
    meshsync_status status = msy_history_record_head(view->txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_record_is_stub(&record) ? MESHSYNC_E_NOT_FOUND
                                             : msy_control_header(&record, &view->header);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    author->lsn = lsn;
    author->order = (struct msy_sibling_order){
        .hlc = view->header.hlc, .actor = view->header.actor, .seq = view->header.seq};
    return msy_history_epoch(view->txn, view->space, &author->order.actor, &author->epoch);
}

static struct msy_old_version *old_find(const struct msy_old_schemas *old,
                                        const struct msy_actor *actor, uint64_t seq, uint32_t index)
{
    for (uint32_t i = 0; i < old->count; i++) {
        const struct msy_sibling_order *order = &old->versions[i].author.order;
        if (order->seq == seq && order->index == index && msy_actor_equal(&order->actor, actor)) {
            return &old->versions[i];
        }
    }
    return NULL;
}

struct old_walk {
    struct msy_old_schemas *old;
    struct msy_view *view;
};

static meshsync_status old_add(void *user, const struct msy_pathlog_change *change, uint32_t index,
                               struct msy_pathlog_decoded *op)
{
    const struct old_walk *walk = (const struct old_walk *)user;
    struct msy_old_schemas *old = walk->old;
    struct msy_old_version version = {.authorized = change->authorized, .past.lsn = change->lsn};
    if (old_find(old, &change->actor, change->seq, index) != NULL) {
        return MESHSYNC_OK;
    }
    if (old->count == OLD_VERSIONS_MAX) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = old_author(walk->view, change->lsn, &version.author);
    version.author.order.index = index;
    if (status == MESHSYNC_OK && op->kind == MSY_OP_VALUE) {
        status = msy_old_schemas_parse(old, op->payload, &version);
    }
    if (status == MESHSYNC_OK && !msy_array_grow(old->arena.alloc, &old->versions, &old->cap,
                                                 old->count + 1, sizeof *old->versions)) {
        status = MESHSYNC_E_NO_MEMORY;
    }
    if (status == MESHSYNC_OK) {
        old->versions[old->count++] = version;
    }
    return status;
}

/* Notes what a version implies about the compacted versions that it replaced. Release 0.2 only
 * appended columns to the version that it saw, but an undo or a concurrent version breaks that. */
static meshsync_status old_note_losses(void *user, const struct msy_pathlog_change *change,
                                       uint32_t index, struct msy_pathlog_decoded *op)
{
    const struct old_walk *walk = (const struct old_walk *)user;
    struct msy_old_version *version = old_find(walk->old, &change->actor, change->seq, index);
    struct msy_old_author author;
    struct msy_epoch first = {.ordinal = 0};
    meshsync_bytes note;
    if (version == NULL) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = old_author(walk->view, change->lsn, &author);
    const bool undoes = op->kind != MSY_OP_VALUE || msy_undo_note(walk->view->header.meta, &note);
    for (uint32_t i = 0; i < op->kills_count && status == MESHSYNC_OK; i++) {
        struct msy_ref ref;
        struct msy_epoch epoch;
        uint32_t killed = 0;
        msy_pathlog_next_kill(change, op, &ref, &killed);
        if (old_find(walk->old, &ref.actor, ref.seq, killed) != NULL) {
            continue;
        }
        status = msy_history_epoch(walk->view->txn, walk->view->space, &ref.actor, &epoch);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        first = first.ordinal == 0 ? epoch : first;
        version->extends_lost = true;
        version->hides_lost = version->hides_lost || undoes ||
                              memcmp(first.device, epoch.device, sizeof epoch.device) != 0;
    }
    return status;
}

static int old_latest_first(const void *a, const void *b)
{
    return msy_sibling_compare(&((const struct msy_old_version *)b)->author.order,
                               &((const struct msy_old_version *)a)->author.order);
}

static bool old_agree(const meshsync_column *a, const meshsync_column *b, size_t count)
{
    for (size_t i = 0; i < count && a != b; i++) {
        if (strcmp(a[i].name, b[i].name) != 0 || !msy_type_equal(&a[i].type, &b[i].type)) {
            return false;
        }
    }
    return true;
}

static const struct msy_old_version *old_longest(const struct msy_old_schemas *old)
{
    const struct msy_old_version *longest = old->versions;
    for (uint32_t i = 0; i < old->count; i++) {
        longest =
            old->versions[i].columns_count > longest->columns_count ? &old->versions[i] : longest;
    }
    for (uint32_t i = 0; i < old->count; i++) {
        const struct msy_old_version *version = &old->versions[i];
        if (version->hides_lost ||
            !old_agree(version->columns, longest->columns, version->columns_count)) {
            return NULL;
        }
    }
    return old->count > 0 ? longest : NULL;
}

meshsync_status msy_old_schemas_load(struct msy_old_schemas *old, struct msy_view *view,
                                     meshsync_bytes path, const struct msy_leaf *leaf)
{
    struct old_walk state = {old, view};
    struct msy_path_writes walk = {.view = view,
                                   .collection =
                                       msy_key_name(old->of_fields ? "" : MSY_OLD_SCHEMAS_TABLE),
                                   .path = path,
                                   .user = &state,
                                   .searches = old->of_fields};
    meshsync_status status = MESHSYNC_OK;
    if (leaf->last_lsn <= old->last_lsn) {
        return MESHSYNC_OK;
    }
    old->longest = NULL;
    old->asked_lsn = UINT64_MAX;
    /* A schema record is compacted only if it has no columns, so nothing is lost with it. */
    for (int pass = 0; pass < (old->of_fields ? 1 : 2); pass++) {
        walk.visit = pass == 0 ? old_add : old_note_losses;
        /* Compaction may have cut the history between the live values, so start from each. */
        for (uint32_t i = 0; i <= leaf->entries_count && status == MESHSYNC_OK; i++) {
            const uint64_t lsn = i == 0 ? leaf->last_lsn : leaf->entries[i - 1].lsn;
            status = i == 0 || lsn != leaf->last_lsn ? msy_path_writes_walk(&walk, lsn) : status;
        }
    }
    if (old->count > 1) {
        qsort(old->versions, old->count, sizeof *old->versions, old_latest_first);
    }
    if (status == MESHSYNC_OK) {
        old->longest = old_longest(old);
        old->last_lsn = leaf->last_lsn;
    }
    return status;
}

/* ---- The versions that an author can have used ---- */

struct old_original {
    struct msy_view *view;
    uint64_t lsn;
};

/* An op that restores a value references the original first. */
static meshsync_status old_restored_from(void *user, const struct msy_pathlog_change *change,
                                         uint32_t index, struct msy_pathlog_decoded *op)
{
    struct old_original *original = (struct old_original *)user;
    struct msy_ref ref;
    meshsync_status status = MESHSYNC_OK;
    uint64_t lsn = 0;
    if (change->lsn != original->lsn || op->kind != MSY_OP_VALUE || op->kills_count == 0) {
        return change->lsn == original->lsn ? MESHSYNC_OK : MESHSYNC_E_END;
    }
    msy_pathlog_next_kill(change, op, &ref, &index);
    status = msy_history_find(original->view->txn, original->view->space, &ref.actor, ref.seq, NULL,
                              &lsn);
    const bool gone = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN;
    original->lsn = status == MESHSYNC_OK ? lsn : 0;
    return status == MESHSYNC_OK || gone ? MESHSYNC_E_END : status;
}

/* Finds the author of a row, looking through undos. author->lsn is 0 if the author is unknown. */
static meshsync_status old_row_author(struct msy_view *view, const struct msy_old_row *row,
                                      struct msy_old_author *author)
{
    struct old_original original = {view, row->lsn};
    const struct msy_path_writes walk = {
        view, row->collection, row->path, old_restored_from, &original, false};
    meshsync_status status = MESHSYNC_OK;
    meshsync_bytes note;
    for (uint32_t i = 0; i < OLD_UNDOS_MAX && original.lsn != 0 && status == MESHSYNC_OK; i++) {
        status = old_author(view, original.lsn, author);
        if (status == MESHSYNC_OK && !msy_undo_note(view->header.meta, &note)) {
            return MESHSYNC_OK;
        }
        status = status == MESHSYNC_OK ? msy_path_writes_walk(&walk, original.lsn) : status;
    }
    author->lsn = 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status old_seen_by(struct msy_old_version *version, struct msy_view *view,
                                   const struct msy_old_author *author, enum msy_seen *seen)
{
    const struct msy_tip tip = {.actor = author->order.actor, .seq = author->order.seq};
    *seen = MSY_SEEN_NO;
    return author->order.hlc < version->author.order.hlc
               ? MESHSYNC_OK
               : msy_causal_past_seen(&version->past, view, &tip, author->lsn, seen);
}

/* Sets *before if the author's device had the version before the author's process started. */
static meshsync_status old_seen_at_start(struct msy_old_version *version, struct msy_view *view,
                                         const struct msy_old_author *author, bool *before)
{
    enum msy_seen seen = MSY_SEEN_NO;
    const meshsync_status status =
        author->epoch.has_predecessor
            ? msy_causal_past_seen(&version->past, view, &author->epoch.predecessor, author->lsn,
                                   &seen)
            : MESHSYNC_OK;
    *before = seen == MSY_SEEN_YES;
    return status;
}

/* A handle keeps the version that was the latest when the process opened it. A version is therefore
 * impossible if the author had not seen it, or had a later one before it could open it. */
static meshsync_status old_check_possible(struct msy_old_schemas *old, struct msy_view *view,
                                          uint32_t at, const struct msy_old_author *author)
{
    struct msy_old_version *version = &old->versions[at];
    enum msy_seen seen = MSY_SEEN_NO;
    meshsync_status status = old_seen_by(version, view, author, &seen);
    version->possible = seen != MSY_SEEN_NO;
    for (uint32_t i = at; i > 0 && version->possible && status == MESHSYNC_OK; i--) {
        struct msy_old_version *later = &old->versions[i - 1];
        bool hidden = false;
        if (later->columns_count == 0) {
            break; /* A removal can uncover an older concurrent version. */
        }
        status = old_seen_at_start(later, view, author, &hidden);
        if (status == MESHSYNC_OK && !hidden &&
            memcmp(later->author.epoch.device, author->epoch.device, MESHSYNC_NODE_ID_BYTES) == 0) {
            /* A version that a device saw is a prefix of the one that the device writes next. */
            hidden = version->columns_count >= later->columns_count &&
                     later->author.lsn < author->lsn && !later->extends_lost;
            status = old_seen_by(version, view, &later->author, &seen);
            hidden = seen == MSY_SEEN_NO || (seen == MSY_SEEN_MAYBE && hidden);
        }
        version->possible = !hidden || !later->authorized;
    }
    return status;
}

static meshsync_status old_ask(struct msy_old_schemas *old, struct msy_view *view,
                               const struct msy_old_row *row)
{
    struct msy_old_author author = {.lsn = 0};
    if (old->asked_lsn == row->lsn && old->asked_count == row->cells.count) {
        return MESHSYNC_OK;
    }
    old->asked_lsn = UINT64_MAX;
    old->lost_possible = false;
    meshsync_status status = old_row_author(view, row, &author);
    for (uint32_t i = 0; i < old->count && status == MESHSYNC_OK; i++) {
        struct msy_old_version *version = &old->versions[i];
        bool after = false;
        /* A row of a pinned tag may have lost its author, but cannot be newer than the tag. */
        version->possible = view->rewind == NULL || view->rewind->pinned == NULL ||
                            version->author.lsn <= view->rewind->pinned->bound;
        if (author.lsn != 0) {
            status = old_check_possible(old, view, i, &author);
        }
        if (status == MESHSYNC_OK && author.lsn != 0 && version->hides_lost) {
            status = old_seen_at_start(version, view, &author, &after);
            after = after || (msy_actor_equal(&author.order.actor, &version->author.order.actor) &&
                              author.lsn >= version->author.lsn &&
                              row->cells.count == version->columns_count);
        }
        old->lost_possible = old->lost_possible || (version->hides_lost && !after);
    }
    /* The rows of one undo may have different authors, so that answer is not reused. */
    if (status == MESHSYNC_OK && author.lsn == row->lsn && row->lsn != 0) {
        old->asked_lsn = row->lsn;
        old->asked_count = row->cells.count;
    }
    return status;
}

/* ---- Choosing ---- */

meshsync_status msy_old_cell(meshsync_cell *cell, const meshsync_type *type,
                             struct msy_arena *arena, meshsync_error *error)
{
    if (type->kind == MESHSYNC_KIND_NULL) {
        return msy_cell_infer(cell, arena, error);
    }
    if (type->kind == MESHSYNC_KIND_TIME && cell->type.kind == MESHSYNC_KIND_I8 &&
        msy_type_is_scalar(&cell->type)) {
        cell->type.kind = MESHSYNC_KIND_TIME;
    }
    return msy_cell_convert(cell, type, arena, cell, error);
}

/* Marks the versions that can have produced the row. A Python row has exactly the columns of its
 * version. If `loosely` is set, longer versions and other types are accepted too. */
static meshsync_status old_mark_fits(struct msy_old_schemas *old, const struct msy_old_row *row,
                                     bool loosely)
{
    for (uint32_t i = 0; i < old->count; i++) {
        struct msy_old_version *version = &old->versions[i];
        const bool prefix = loosely || old->of_fields || version->extends_lost;
        version->fits = version->columns_count == row->cells.count ||
                        (prefix && version->columns_count > row->cells.count);
        version->fits = version->fits && version->columns_count > 0;
        for (size_t k = 0; k < row->cells.count && version->fits && !loosely; k++) {
            meshsync_cell cell = row->cells.items[k];
            const meshsync_status status =
                msy_old_cell(&cell, &version->columns[k].type, row->arena, NULL);
            if (status == MESHSYNC_E_NO_MEMORY) {
                return status;
            }
            version->fits = status == MESHSYNC_OK;
        }
    }
    return MESHSYNC_OK;
}

/* Gets the columns on which all marked versions agree. */
static meshsync_status old_unanimous(const struct msy_old_schemas *old, size_t count,
                                     bool possible_only, const meshsync_column **columns)
{
    *columns = NULL;
    for (uint32_t i = 0; i < old->count; i++) {
        const struct msy_old_version *version = &old->versions[i];
        /* A version that stands for its compacted prefix may be newer than the row. */
        const bool stands_in = version->extends_lost && version->columns_count > count;
        if (!version->fits || (possible_only && !version->possible && !stands_in)) {
            continue;
        }
        if (*columns != NULL && !old_agree(*columns, version->columns, count)) {
            return MESHSYNC_E_CONFLICT;
        }
        *columns = version->columns;
    }
    return *columns != NULL ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* Returns E_CONFLICT for a row that is older than the first version, if compaction may have removed
 * an earlier schema together with the undo that removed it. */
static meshsync_status old_check_age(struct msy_old_schemas *old, struct msy_view *view,
                                     const struct msy_old_row *row)
{
    struct msy_old_author author = {.lsn = 0};
    if (old->of_fields || old->count == 0 || row->lsn == old->dated_lsn ||
        !msy_store_has_compacted(view->txn)) {
        return MESHSYNC_OK;
    }
    const struct msy_old_version *first = &old->versions[old->count - 1];
    if (first->extends_lost && row->cells.count < first->columns_count) {
        return MESHSYNC_OK; /* The row belongs to the shorter version that was extended. */
    }
    const meshsync_status status = old_row_author(view, row, &author);
    if (status == MESHSYNC_OK && author.lsn != 0 && author.order.hlc < first->author.order.hlc) {
        return MESHSYNC_E_CONFLICT;
    }
    old->dated_lsn = status == MESHSYNC_OK ? author.lsn : 0;
    return status;
}

meshsync_status msy_old_schemas_choose(struct msy_old_schemas *old, struct msy_view *view,
                                       const struct msy_old_row *row,
                                       const meshsync_column **columns)
{
    const size_t count = row->cells.count;
    meshsync_status status = old_check_age(old, view, row);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (old->longest != NULL) {
        *columns = old->longest->columns;
        return count <= old->longest->columns_count && *columns != NULL ? MESHSYNC_OK
                                                                        : MESHSYNC_E_NOT_FOUND;
    }
    status = old_ask(old, view, row);
    if (status != MESHSYNC_OK || old->lost_possible) {
        return status == MESHSYNC_OK ? MESHSYNC_E_CONFLICT : status;
    }
    status = MESHSYNC_E_NOT_FOUND;
    for (int pass = 0; pass < 2 && status == MESHSYNC_E_NOT_FOUND; pass++) {
        status = old_mark_fits(old, row, pass == 1);
        status = status == MESHSYNC_OK ? old_unanimous(old, count, true, columns) : status;
    }
    /* A list that was written before any schema was still read as a row. */
    return status == MESHSYNC_E_NOT_FOUND ? old_unanimous(old, count, false, columns) : status;
}
