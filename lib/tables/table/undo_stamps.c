/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undoes writes of rows that have stamps.
 *
 * Each remaining edit is replayed on what remains of the rows before it, which also brings back the
 * conflicts that an undone write had settled. The undo then writes one row, which sets only the
 * cells that must change. Concurrent edits of other cells therefore merge with it.
 */
#include "table/undo_stamps.h"

#include "base/dynamic_array.h"

void msy_undo_stamps_init(struct msy_undo_stamps *work, struct msy_undo_row *row,
                          struct msy_catalog *catalog, struct msy_view *view)
{
    work->row = row;
    work->at = (struct msy_table_view){view, NULL};
    msy_merged_init(&work->stored, catalog);
    msy_merged_init(&work->before, catalog);
    msy_merged_init(&work->result, catalog);
    msy_merged_init(&work->toggled, catalog);
    msy_buf_init(&work->payload, catalog->alloc, 2 * (size_t)MESHSYNC_VALUE_BYTES_MAX);
}

void msy_undo_stamps_fini(struct msy_undo_stamps *work)
{
    msy_merged_fini(&work->stored);
    msy_merged_fini(&work->before);
    msy_merged_fini(&work->result);
    msy_merged_fini(&work->toggled);
    msy_buf_fini(&work->payload);
}

/* ---- Merging and comparing ---- */

struct replay_siblings {
    struct msy_row_sibling *items;
    uint32_t count;
};

static bool replay_reserve(struct msy_undo_stamps *work, struct replay_siblings *list, size_t most)
{
    list->items = msy_arena_take(&work->row->arena, (most + 1) * sizeof *list->items);
    list->count = 0;
    return list->items != NULL;
}

static void replay_add(struct replay_siblings *list, const struct msy_undo_value *value,
                       bool reverted)
{
    const struct msy_sibling_order *op = &value->op;
    list->items[list->count++] =
        (struct msy_row_sibling){.payload = reverted ? value->reverted : value->payload,
                                 .lsn = value->lsn,
                                 .op = {op->hlc, op->actor, op->seq, op->index, 0}};
}

static meshsync_status replay_merge(struct msy_undo_stamps *work, struct msy_merged_row *row,
                                    struct replay_siblings list)
{
    row->form = work->form;
    row->path = work->row->path;
    return list.count > 0 ? msy_merged_read(row, work->at, msy_key_name(""), list.items, list.count)
                          : MESHSYNC_E_TYPE;
}

/* Chooses the form of the next merges. Returns E_TYPE for a mixture of rows and objects, and for
 * live objects that nobody has edited, which are restored as any other values are. A deleted one
 * returns with the stamp of its insert, so that it merges with concurrent edits. */
static meshsync_status replay_choose_form(struct msy_undo_stamps *work, struct msy_undo_values one,
                                          struct msy_undo_values other)
{
    uint32_t objects = 0;
    bool stamped = one.count == 0;
    for (uint32_t i = 0; i < one.count + other.count; i++) {
        const meshsync_bytes payload =
            (i < one.count ? one.items[i] : other.items[i - one.count]).payload;
        meshsync_value value;
        (void)msy_value_decode_timed(payload, &value);
        objects += msy_object_is(&value);
        stamped = stamped || msy_value_stamps(payload, &value).len > 0;
    }
    work->form = objects > 0 ? MSY_MERGED_OBJECTS : MSY_MERGED_ROWS;
    return objects == 0 || (objects == one.count + other.count && stamped) ? MESHSYNC_OK
                                                                           : MESHSYNC_E_TYPE;
}

/* Returns the column of `row` that corresponds to one of `of`. */
static const struct msy_merged_column *replay_column(const struct msy_merged_row *row,
                                                     const struct msy_merged_row *of, uint32_t at)
{
    return at < MSY_COLUMN_FIRST ? &row->columns[at] : msy_merged_find(row, of->columns[at].name);
}

static bool replay_has_values_of(struct msy_merged_row *row, const struct msy_merged_column *a,
                                 const struct msy_merged_column *b)
{
    bool found = true;
    for (uint32_t i = 0; i < b->count && found; i++) {
        found = false;
        for (uint32_t k = 0; k < a->count && !found; k++) {
            found = msy_merged_same(row, &a->versions[k].cell, &b->versions[i].cell);
        }
    }
    return found;
}

/* Returns true if two cells show the same value, and hide the same others. */
static bool replay_same(struct msy_merged_row *row, const struct msy_merged_column *a,
                        const struct msy_merged_column *b)
{
    return msy_merged_same(row, &msy_merged_visible(a)->cell, &msy_merged_visible(b)->cell) &&
           replay_has_values_of(row, a, b) && replay_has_values_of(row, b, a);
}

static meshsync_status replay_encode(struct msy_undo_stamps *work, meshsync_bytes *payload)
{
    const meshsync_status status = msy_merged_payload(&work->result, &work->payload);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_LIMIT ? MESHSYNC_E_TYPE : status;
    }
    const char *copy = msy_arena_text(&work->row->arena, msy_buf_bytes(&work->payload));
    if (copy == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *payload = msy_bytes(copy, work->payload.len);
    return MESHSYNC_OK;
}

/* ---- Replaying one edit ---- */

enum { REPLAY_REACHED = 1, REPLAY_COVERED = 2 };

/* Lists the latest versions that remain before a version. If there is none, it lists the undone
 * inserts, because an edited row stays whole. */
static meshsync_status replay_find_base(struct msy_undo_stamps *work, uint32_t at,
                                        struct replay_siblings *base)
{
    struct msy_undo_version *versions = work->row->versions;
    uint32_t open = 1, remaining = 0, inserts = 0, first = at + 1;
    versions[at].mark = REPLAY_REACHED;
    while (open > 0) {
        const struct msy_undo_version *version = &versions[--first];
        const bool reached = version->mark == REPLAY_REACHED;
        const bool passes = reached && (first == at || version->omitted);
        open -= reached ? 1 : 0;
        remaining += reached && !passes ? 1 : 0;
        inserts += passes && first != at && version->parents_count == 0 ? 1 : 0;
        for (uint32_t i = 0; version->mark != 0 && i < version->parents_count; i++) {
            uint8_t *mark = &versions[version->parents[i]].mark;
            open -= *mark == REPLAY_REACHED ? 1 : 0;
            *mark |= passes ? REPLAY_REACHED : REPLAY_COVERED;
            open += *mark == REPLAY_REACHED ? 1 : 0;
        }
    }
    const bool good = replay_reserve(work, base, remaining + inserts);
    for (uint32_t i = first; i <= at; i++) {
        const struct msy_undo_version *version = &versions[i];
        if (good && i < at && version->mark == REPLAY_REACHED &&
            (!version->omitted || (remaining == 0 && version->parents_count == 0))) {
            replay_add(base, &version->value, true);
        }
    }
    for (uint32_t i = first; i <= at; i++) {
        versions[i].mark = 0;
        for (uint32_t k = 0; k < versions[i].parents_count; k++) {
            versions[versions[i].parents[k]].mark = 0;
        }
    }
    return good ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

/* Sets in work->result the cells that the edit in work->stored has set. */
static meshsync_status replay_cells(struct msy_undo_stamps *work)
{
    struct msy_merged_row *result = &work->result;
    const struct msy_merged_row *stored = &work->stored;
    const struct msy_row_source *source = &stored->sources[0];
    const uint32_t own = source->numbers[source->stamps.count - 1];
    for (uint32_t i = MSY_COLUMN_FIRST; i < stored->columns_count; i++) {
        if (msy_merged_add(result, stored->columns[i].name, &stored->columns[i].type) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    for (uint32_t i = 0; i < result->columns_count; i++) {
        struct msy_merged_column *column = &result->columns[i];
        const struct msy_merged_column *edited = replay_column(stored, result, i);
        /* Rules can make a writer pass over a sibling. That holds where the undo has no effect. */
        if (msy_merged_visible(edited)->stamp == own ||
            (!replay_same(result, column, edited) &&
             replay_same(result, column, replay_column(&work->before, result, i)))) {
            column->count = 0;
            msy_merged_write(result, column, &msy_merged_visible(edited)->cell);
        }
    }
    /* The edit keeps its time, and thus its stamp. */
    result->floor = result->floor > source->stamps.floor ? result->floor : source->stamps.floor;
    return MESHSYNC_OK;
}

meshsync_status msy_undo_stamps_replay(struct msy_undo_stamps *work, uint32_t at)
{
    struct msy_undo_version *versions = work->row->versions, *version = &versions[at];
    struct replay_siblings own, parents, base;
    if (!replay_reserve(work, &own, 1) || !replay_reserve(work, &parents, version->parents_count)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    replay_add(&own, &version->value, false);
    for (uint32_t i = 0; i < version->parents_count; i++) {
        replay_add(&parents, &versions[version->parents[i]].value, false);
    }
    meshsync_status status = replay_choose_form(work, (struct msy_undo_values){&version->value, 1},
                                                (struct msy_undo_values){NULL, 0});
    status = status == MESHSYNC_OK ? replay_find_base(work, at, &base) : status;
    status = status == MESHSYNC_OK ? replay_merge(work, &work->stored, own) : status;
    status = status == MESHSYNC_OK ? replay_merge(work, &work->before, parents) : status;
    status = status == MESHSYNC_OK ? replay_merge(work, &work->result, base) : status;
    status = status == MESHSYNC_OK ? replay_cells(work) : status;
    return status == MESHSYNC_OK ? replay_encode(work, &version->value.reverted) : status;
}

/* ---- The undo's own write ---- */

static int combine_stamp_order(const void *a, const void *b)
{
    return msy_stamp_compare(a, b);
}

/* Gives a column of the result the versions that another row has in it. With `writes`, the undo
 * sets the visible value itself, so that it replaces the current one on every node. */
static meshsync_status combine_cell(struct msy_merged_row *result, uint32_t at,
                                    const struct msy_merged_row *from, bool writes)
{
    const struct msy_merged_column *source = replay_column(from, result, at);
    const meshsync_cell *visible = &msy_merged_visible(source)->cell;
    const bool stored = !writes && source->stored != NULL && at != MSY_COLUMN_EXPIRY;
    const struct msy_cell_version *versions =
        stored ? source->stored : source->versions + source->doubts;
    const uint32_t count = stored ? source->stored_count : source->count - source->doubts;
    struct msy_merged_column *column = &result->columns[at];
    column->versions = msy_arena_take(&result->arena, (count + 1) * sizeof(*column->versions));
    if (column->versions == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    column->count = 0;
    column->stored = NULL;
    for (uint32_t i = 0; i < count; i++) {
        struct msy_cell_version version = versions[i];
        if ((!writes || !msy_merged_same(result, &version.cell, visible)) &&
            msy_array_find(result->stamps, result->stamps_count, sizeof *result->stamps,
                           &from->stamps[version.stamp], combine_stamp_order, &version.stamp)) {
            column->versions[column->count++] = version;
        }
    }
    if (writes) {
        msy_merged_write(result, column, visible);
    }
    return MESHSYNC_OK;
}

static bool combine_has_stamp(const struct msy_merged_row *row,
                              const struct msy_merged_column *column,
                              const struct msy_undo_version *version)
{
    bool has = false;
    for (uint32_t i = 0; i < column->count && !has; i++) {
        const struct msy_stamp *stamp = &row->stamps[column->versions[i].stamp];
        has = stamp->seq == version->value.op.seq &&
              msy_actor_equal(&stamp->actor, &version->value.op.actor);
    }
    return has;
}

/* Returns false if no undone write has a part in a cell. An undo to a tag has no versions. It may
 * change any cell, as may one that puts a write back into effect or removes the row's creation. */
static bool combine_concerns(const struct msy_undo_stamps *work, uint32_t at)
{
    const struct msy_merged_column *now = replay_column(&work->stored, &work->result, at);
    const struct msy_merged_column *then = replay_column(&work->before, &work->result, at);
    bool concerns = work->row->count == 0 || work->row->toggles_delete ||
                    msy_stamp_is_unset(&work->stored.stamps[msy_merged_visible(now)->stamp]);
    for (uint32_t i = 0; i < work->row->count && !concerns; i++) {
        const struct msy_undo_version *version = &work->row->versions[i];
        bool suspect = version->omitted;
        if (version->affected && !suspect) { /* A row without stamps claims what it has copied. */
            meshsync_value value;
            (void)msy_value_decode_timed(version->value.reverted, &value);
            suspect = msy_value_stamps(version->value.reverted, &value).len == 0;
        }
        concerns = (version->toggled && !version->omitted) ||
                   (suspect && (combine_has_stamp(&work->stored, now, version) ||
                                combine_has_stamp(&work->before, then, version)));
    }
    return concerns;
}

/* Tells whether a cell that the undo does not concern loses a value. That is a deleted one, which
 * only an undone edit has kept. The reverse would bring back what an earlier undo has dropped. */
static bool combine_drops(const struct msy_undo_stamps *work, uint32_t at)
{
    const struct msy_merged_column *now = replay_column(&work->stored, &work->result, at);
    const struct msy_merged_column *then = replay_column(&work->before, &work->result, at);
    int order = 0;
    for (uint32_t i = now->count, k = then->count; order == 0 && i-- > now->doubts;) {
        order = k-- > then->doubts
                    ? msy_stamp_compare(&work->stored.stamps[now->versions[i].stamp],
                                        &work->before.stamps[then->versions[k].stamp])
                    : 1;
    }
    return order > 0;
}

/* Decides whether the undo changes a cell. The replay omits earlier undos, so it can also differ
 * where one of them has met a concurrent edit. Such a cell stays, unless this undo concerns it. */
static meshsync_status combine_changes(struct msy_undo_stamps *work, uint32_t at, bool *changes)
{
    struct msy_merged_row *result = &work->result;
    const struct msy_merged_column *now = replay_column(&work->stored, result, at);
    const struct msy_undo_version *versions = work->row->versions;
    bool restored = false;
    *changes = !replay_same(result, now, replay_column(&work->before, result, at));
    for (uint32_t i = 0; *changes && i < work->row->count && !restored; i++) {
        restored = versions[i].undoes && combine_has_stamp(&work->stored, now, &versions[i]);
    }
    if (!restored || work->row->toggles_delete) {
        return MESHSYNC_OK;
    }
    meshsync_status status = MESHSYNC_OK;
    *changes = false;
    for (uint32_t i = 0; i < work->row->count && !*changes && status == MESHSYNC_OK; i++) {
        struct msy_row_sibling own;
        struct replay_siblings list = {&own, 0};
        if (versions[i].toggled) {
            replay_add(&list, &versions[i].value, false);
            status = replay_merge(work, &work->toggled, list);
            *changes = status == MESHSYNC_OK &&
                       combine_has_stamp(&work->toggled, replay_column(&work->toggled, result, at),
                                         &versions[i]);
        }
    }
    return status;
}

meshsync_status msy_undo_stamps_combine(struct msy_undo_stamps *work, struct msy_undo_values live,
                                        struct msy_undo_values wanted, meshsync_bytes *payload)
{
    /* A row that comes back after a delete keeps the stamps that it had. */
    const struct msy_undo_values current = live.count > 0 ? live : wanted;
    struct msy_merged_row *result = &work->result;
    struct replay_siblings all;
    bool differs = live.count == 0;
    if (!replay_reserve(work, &all, (size_t)current.count + wanted.count)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < current.count; i++) {
        replay_add(&all, &current.items[i], false);
    }
    meshsync_status status = replay_choose_form(work, live, wanted);
    status = status == MESHSYNC_OK ? replay_merge(work, &work->stored, all) : status;
    for (uint32_t i = 0; i < wanted.count; i++) {
        bool returns = true;
        for (uint32_t k = 0; k < current.count; k++) {
            returns = returns && current.items[k].lsn != wanted.items[i].lsn;
        }
        replay_add(&all, &wanted.items[i], true);
        all.items[all.count - 1].returns = returns;
    }
    if (status == MESHSYNC_OK) {
        status = replay_merge(work, &work->before,
                              (struct replay_siblings){all.items + current.count, wanted.count});
    }
    /* This merge provides only the columns and the stamps. */
    status = status == MESHSYNC_OK ? replay_merge(work, result, all) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < result->columns_count; i++) {
        /* To set a cell that only loses a value would conflict with a concurrent edit of it. */
        const bool concerns = combine_concerns(work, i);
        const bool drops = !concerns && combine_drops(work, i);
        bool changes = false;
        status = concerns || drops ? combine_changes(work, i, &changes) : MESHSYNC_OK;
        differs = differs || changes;
        const struct msy_merged_row *from = changes || drops ? &work->before : &work->stored;
        status = status == MESHSYNC_OK ? combine_cell(result, i, from, changes && !drops) : status;
    }
    *payload = msy_bytes(NULL, 0);
    return status == MESHSYNC_OK && differs ? replay_encode(work, payload) : status;
}
