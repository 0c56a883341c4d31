/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the archive of pinned tags: copies a tag into it, completes its items, and removes the
 * items of released tags. */
#include "replica/common.h"
#include "replica/tag_job.h"

enum { COPY_INDEX_ROWS = 8 * MSY_TAG_UNIT_PATHS }; /* Rows that one unit reads for an index. */

/* ---- The job ---- */

meshsync_status msy_tag_job(struct msy_replica *replica, struct msy_tag_job **out)
{
    struct msy_alloc *alloc = replica->alloc;
    struct msy_tag_job *job = replica->tagging;
    if (job == NULL && (job = (struct msy_tag_job *)msy_new(alloc, sizeof *job)) != NULL) {
        struct msy_buf *bufs[] = {&job->table,   &job->rows,   &job->item,
                                  &job->scratch, &job->change, &job->offer.ids};
        for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
            msy_buf_init(bufs[i], alloc, SIZE_MAX / 2); /* A path has any number of siblings. */
        }
        job->replica = replica;
        struct msy_tag_task *tasks[] = {&job->own, &job->fetched, &job->carried};
        for (size_t i = 0; i < sizeof tasks / sizeof tasks[0]; i++) {
            msy_paths_init(&tasks[i]->paths, alloc);
            msy_tag_index_init(&tasks[i]->index, alloc);
            msy_tag_sums_init(&tasks[i]->sums, alloc);
            msy_writers_init(&tasks[i]->writers, alloc);
        }
        msy_cut_search_init(&job->own.search.at, alloc);
        msy_cut_search_init(&job->carried.search.at, alloc);
        msy_cut_search_init(&job->search.at, alloc);
        msy_pathlog_init(&job->pathlog, alloc, NULL, 0);
        job->pathlog.copy = &job->change;
        msy_pathlog_init(&job->indexed, alloc, NULL, 0);
        msy_loader_init(&job->loader, alloc);
        msy_change_init(&job->parsed, alloc);
        msy_vector_init(&job->vector, alloc);
        replica->tagging = job;
    }
    *out = job;
    return job != NULL ? msy_writeset_flush_leaves(&replica->set) : MESHSYNC_E_NO_MEMORY;
}

void msy_tag_job_free(struct msy_replica *replica)
{
    struct msy_tag_job *job = replica->tagging;
    if (job == NULL) {
        return;
    }
    struct msy_buf *bufs[] = {&job->table,   &job->rows,   &job->item,
                              &job->scratch, &job->change, &job->offer.ids};
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        msy_buf_fini(bufs[i]);
    }
    struct msy_tag_task *tasks[] = {&job->own, &job->fetched, &job->carried};
    for (size_t i = 0; i < sizeof tasks / sizeof tasks[0]; i++) {
        msy_tag_task_close(tasks[i]);
        msy_tag_index_reset(&tasks[i]->index);
        msy_paths_fini(&tasks[i]->paths);
        msy_writers_fini(&tasks[i]->writers);
        msy_buf_fini(&tasks[i]->sums.collections);
    }
    msy_cut_search_fini(&job->own.search.at);
    msy_cut_search_fini(&job->carried.search.at);
    msy_cut_search_fini(&job->search.at);
    msy_pathlog_fini(&job->pathlog);
    msy_pathlog_fini(&job->indexed);
    msy_loader_fini(&job->loader);
    msy_change_fini(&job->parsed);
    msy_vector_fini(&job->vector);
    msy_free(replica->alloc, job->known, job->known_cap * sizeof *job->known);
    msy_free(replica->alloc, job, sizeof *job);
    replica->tagging = NULL;
}

meshsync_status msy_tag_job_change(struct msy_tag_job *job, uint32_t space, uint64_t lsn,
                                   struct msy_pathlog_change **change)
{
    job->pathlog.txn = job->replica->txn;
    job->pathlog.space = space; /* No two spaces share an LSN, so the cache stays valid. */
    return msy_pathlog_live(&job->pathlog, lsn, change);
}

meshsync_status msy_tag_job_put_table(struct msy_tag_job *job, struct msy_space_state *space)
{
    job->replica->worked = true;
    job->replica->set.preserver.space = 0;
    space->tags.announce = true;
    return msy_tag_table_put(job->replica->txn, space->number, &job->table);
}

meshsync_status msy_tag_job_put_entry(struct msy_tag_job *job, struct msy_space_state *space,
                                      const struct msy_pinned_tag *entry)
{
    meshsync_status status = msy_tag_table_copy(job->replica->txn, space->number, &job->table);
    status = status == MESHSYNC_OK ? msy_tag_table_set(&job->table, entry) : status;
    return status == MESHSYNC_OK ? msy_tag_job_put_table(job, space) : status;
}

/* ---- Importing rows ---- */

meshsync_status msy_tag_job_choose(struct msy_tag_job *job, struct msy_space_state *space,
                                   const struct msy_pinned_tag *entry, bool leads)
{
    bool restarts = false;
    job->set.len = 0;
    msy_tag_set_add(&job->set, entry->number);
    const meshsync_status status =
        leads ? msy_tag_table_copy(job->replica->txn, space->number, &job->table) : MESHSYNC_OK;
    const meshsync_bytes table = msy_buf_bytes(&job->table);
    for (uint32_t i = 0; leads && i < msy_tag_table_count(table); i++) {
        struct msy_pinned_tag other = msy_tag_table_at(table, i);
        const bool computes = !msy_pin_is_fetched(entry->state) && other.state == entry->state;
        const bool fetches = msy_pin_is_fetched(entry->state) && msy_pin_is_fetched(other.state);
        if ((!computes && !fetches) || !msy_pin_is_older(&other, entry)) {
            continue;
        }
        msy_tag_set_add(&job->set, i);
        if (computes) { /* Any thread that has begun this tag must start again. */
            other.serial += MSY_TAG_SERIAL_STEP;
            (void)msy_tag_table_set(&job->table, &other); /* Replacing an entry cannot fail. */
            restarts = true;
        }
    }
    return restarts ? msy_tag_job_put_table(job, space) : status;
}

/* Advances *key to the next row at its path that lists a tag in job->set, or returns E_END. */
static meshsync_status copy_next_listed(const struct msy_tag_job *job, struct msy_archive_key *key,
                                        size_t shared)
{
    const struct msy_archive_key from = *key;
    struct msy_store_each each = {.txn = job->replica->txn,
                                  .table = MSY_TABLE_NAMES,
                                  .prefix = {from.bytes, shared},
                                  .from = {from.bytes, from.len}};
    bool found = false;
    while (msy_store_each(&each)) {
        struct msy_archive_row row;
        each.status = msy_archive_row_read(each.key, each.value, &row);
        for (size_t i = 0; each.status == MESHSYNC_OK && i < row.bits.len; i++) {
            if (row.first + i < job->set.len &&
                (row.bits.data[i] & job->set.bits[row.first + i]) != 0) {
                found = true;
                key->len = each.key.len;
                memcpy(key->bytes, each.key.data, key->len);
                each.status = MESHSYNC_E_END;
            }
        }
    }
    return each.status == MESHSYNC_OK && !found ? MESHSYNC_E_END : each.status;
}

/* Removes the tags in job->set from all rows at a path. */
static meshsync_status copy_clear_path(struct msy_tag_job *job, meshsync_bytes state)
{
    struct msy_archive_edit edit = {.remove = &job->set};
    struct msy_archive_key key;
    msy_archive_at(&key, MSY_NAME_ROW_TAG_ITEM, state, NULL);
    const size_t shared = key.len;
    meshsync_status status;
    while ((status = copy_next_listed(job, &key, shared)) == MESHSYNC_OK &&
           (status = msy_archive_edit(job->replica->txn, &key, &edit, &job->scratch)) ==
               MESHSYNC_OK) {
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Returns E_NOT_FOUND unless the current leaf has an entry up to `bound`. */
static meshsync_status copy_find_entry(struct msy_tag_job *job, meshsync_bytes state,
                                       uint64_t bound)
{
    struct msy_leaf leaf;
    meshsync_bytes value;
    msy_leaf_init(&leaf, job->replica->alloc);
    meshsync_status status = msy_store_get(job->replica->txn, MSY_TABLE_STATE, state, &value);
    status = status == MESHSYNC_OK ? msy_leaf_read(&leaf, state, value) : status;
    if (status == MESHSYNC_OK && (leaf.entries_count == 0 || leaf.entries[0].lsn > bound)) {
        status = MESHSYNC_E_NOT_FOUND;
    }
    msy_leaf_fini(&leaf);
    return status;
}

static meshsync_status copy_import_row(struct msy_tag_job *job, struct msy_space_state *space,
                                       enum msy_archive_area area, struct msy_tag_row *row,
                                       uint64_t bound, bool first)
{
    struct msy_collection_state *collection = NULL;
    struct msy_archive_edit edit = {.add = &job->set, .item = row->item.bytes};
    struct msy_archive_key key;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_status status =
        msy_replica_collection(job->replica, space, row->collection, true, &collection);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes state = msy_key_state(bytes, space->number, collection->number, row->path);
    if (area == MSY_NAME_ROW_TAG_STAGED) {
        msy_item_identify(&msy_hasher_default, row->collection, row->path, &row->item);
    }
    if (area == MSY_NAME_ROW_TAG_ITEM && first) {
        status = copy_clear_path(job, state);
        if (status == MESHSYNC_OK && row->item.type == MSY_ITEM_EMPTY &&
            (status = copy_find_entry(job, state, bound)) == MESHSYNC_E_NOT_FOUND) {
            return MESHSYNC_OK; /* The mark would hide nothing. */
        }
    } else if (area == MSY_NAME_ROW_TAG_STAGED && row->item.type == MSY_ITEM_ERASED) {
        msy_buf_reset(&job->item);
        status = msy_item_put_erased(&msy_hasher_default, &row->item, &job->item);
        if (status == MESHSYNC_OK) {
            job->item.data[0] = MSY_ITEM_CLAIMED;
        }
        edit.item = msy_buf_bytes(&job->item);
    }
    msy_archive_at(&key, area, state, row->item.id);
    return status == MESHSYNC_OK ? msy_archive_edit(job->replica->txn, &key, &edit, &job->scratch)
                                 : status;
}

meshsync_status msy_tag_import(struct msy_tag_job *job, struct msy_space_state *space,
                               enum msy_archive_area area, uint64_t bound, meshsync_bytes rows)
{
    struct msy_tag_row row = {.path = {NULL, 0}};
    struct msy_cursor cursor;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, rows);
    while (status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0) {
        const meshsync_bytes collection = row.collection;
        const meshsync_bytes path = row.path;
        if (!msy_tag_row_read(&cursor, &row) ||
            (area == MSY_NAME_ROW_TAG_ITEM &&
             !msy_cursor_copy(&cursor, row.item.id, sizeof row.item.id))) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        job->replica->worked = true;
        status = copy_import_row(job, space, area, &row, bound,
                                 !msy_bytes_equal(path, row.path) ||
                                     !msy_bytes_equal(collection, row.collection));
    }
    return status;
}

/* ---- Tasks ---- */

void msy_tag_task_close(struct msy_tag_task *task)
{
    msy_source_close(task->source);
    task->source = NULL;
}

void msy_tag_task_widen(struct msy_tag_task *task)
{
    struct msy_alloc *alloc = task->sums.collections.alloc;
    memset(&task->position, 0, sizeof task->position);
    memset(&task->sum, 0, sizeof task->sum);
    msy_paths_reset(&task->paths, true);
    msy_buf_fini(&task->sums.collections);
    msy_tag_sums_init(&task->sums, alloc);
    msy_writers_fini(&task->writers);
    task->neighbour.space = 0;
}

/* Forgets the neighbour, and the progress that relies on it, unless it is still pinned. */
static meshsync_status copy_check_neighbour(struct msy_store_txn *txn, struct msy_tag_task *task,
                                            uint32_t space)
{
    const struct msy_tag_neighbour *neighbour = &task->neighbour;
    struct msy_pinned_tag now;
    meshsync_status status = msy_tag_table_lookup(txn, space, neighbour->entry.id, &now);
    bool holds = neighbour->space == space && now.state == MSY_PIN_HELD &&
                 now.number == neighbour->entry.number && now.serial == neighbour->entry.serial;
    if (holds && neighbour->source.pinned && neighbour->source.space != space) {
        status = msy_tag_table_lookup(txn, neighbour->source.space, neighbour->entry.id, &now);
        holds = now.state == MSY_PIN_HELD && now.number == neighbour->source.number &&
                now.bound == neighbour->source.last;
    }
    if (!holds) {
        task->neighbour.space = 0;
        task->space = 0;
    }
    return status;
}

/* Starts the task again if the tag from which it took its paths is no longer pinned. */
static meshsync_status copy_check_anchor(struct msy_store_txn *txn, struct msy_tag_task *task)
{
    const struct msy_pinned_tag *anchor = &task->paths.anchor;
    struct msy_pinned_tag now;
    if (task->space == 0 || anchor->state != MSY_PIN_HELD) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_tag_table_lookup(txn, task->space, anchor->id, &now);
    if (now.state != MSY_PIN_HELD || now.number != anchor->number || now.serial != anchor->serial) {
        task->space = 0;
    }
    return status;
}

meshsync_status msy_tag_task_enter(struct msy_tag_job *job, struct msy_tag_task *task,
                                   uint32_t from, const struct msy_space_state *space,
                                   const struct msy_pinned_tag *entry)
{
    const meshsync_status status =
        task->neighbour.space != 0 ? copy_check_neighbour(job->replica->txn, task, space->number)
                                   : copy_check_anchor(job->replica->txn, task);
    if (task->space != space->number || task->entry.number != entry->number ||
        task->entry.serial != entry->serial) {
        if (task->planned || task->neighbour.space == 0) { /* Unfinished work has used the sums. */
            msy_tag_task_widen(task);
        }
        task->planned = false;
        task->leads = true;
        task->checked = entry->state == MSY_PIN_COMPUTING;
        memset(&task->position, 0, sizeof task->position);
        memset(&task->sum, 0, sizeof task->sum);
        msy_tag_task_close(task);
        task->repeats = false;
        task->proven = 0;
        task->search.at.stage = MSY_SEARCH_EPOCHS;
        task->search.restarts = 0;
        task->search.paused = false;
    }
    task->space = space->number;
    task->entry = *entry;
    return status == MESHSYNC_OK ? msy_tag_by_id(job->replica->txn, from, entry->id, &task->tag)
                                 : status;
}

/* Chooses the paths at which staged rows over their base may differ from the neighbour. The digest
 * reveals any path that is missing. */
static meshsync_status copy_plan_fetched(struct msy_replica *replica, struct msy_tag_task *task,
                                         const struct msy_tag_source *source)
{
    const struct msy_pinned_tag *neighbour = &task->neighbour.entry;
    struct msy_tag other = {.lsn = 0};
    uint64_t first = 0;
    bool any = false;
    meshsync_status status = msy_tag_by_id(replica->txn, task->space, neighbour->id, &other);
    if (status == MESHSYNC_OK) {
        const struct msy_decision_list tips[] = {task->tag.tips, other.tips};
        status = msy_cut_first_extra(replica->txn, replica->alloc, task->space, tips, &first, &any);
    }
    msy_paths_reset(&task->paths, status != MESHSYNC_OK || task->sums.is_partial);
    msy_paths_add_rows(&task->paths, task->space, MSY_NAME_ROW_TAG_STAGED, 0, MSY_NO_TAG);
    msy_paths_add_between(&task->paths, msy_extent_of_source(source),
                          msy_extent_of_pin(task->space, neighbour));
    msy_paths_add_log(&task->paths, task->space,
                      first <= task->entry.bound ? first : task->entry.bound + 1,
                      task->entry.bound);
    const struct msy_tag_pair pair = {replica->txn, task->space, task->entry, *neighbour, 0};
    task->is_indexed = source->pinned && source->number == neighbour->number &&
                       msy_tag_index_add(&task->index, &pair, &task->paths);
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Chooses the paths at which a tag from this node's own data may differ from the neighbour. */
static meshsync_status copy_plan_computed(struct msy_store_txn *txn, struct msy_tag_task *task,
                                          const struct msy_tag_source *source)
{
    const struct msy_tag_neighbour *neighbour = &task->neighbour;
    const struct msy_tag_extent extent = msy_extent_of_source(source);
    struct msy_tag_pair pair = {txn, extent.space, .rows_max = COPY_INDEX_ROWS};
    meshsync_status status = MESHSYNC_OK;
    msy_paths_reset(&task->paths, !task->checked && task->sums.is_partial);
    task->paths.is_guess = !task->checked;
    if (extent.pinned && neighbour->source.pinned && extent.space == neighbour->source.space) {
        meshsync_bytes table;
        status = msy_tag_table_get(txn, extent.space, &table);
        pair.tag = msy_tag_table_at(table, extent.number);
        pair.held = msy_tag_table_at(table, neighbour->source.number);
        msy_paths_add_pins(&task->paths, &pair, NULL);
    } else {
        msy_paths_add_between(&task->paths, extent, neighbour->source);
    }
    pair = (struct msy_tag_pair){txn, task->space, task->entry, neighbour->entry, 0};
    msy_paths_add_pins(&task->paths, &pair, &task->index);
    if (status == MESHSYNC_OK && extent.pinned &&
        (status = msy_paths_collect_some(&task->paths, txn, MSY_TAG_UNIT_PATHS)) ==
            MESHSYNC_E_BUSY) {
        /* By the next unit, an op may have moved from the log to a row that no index has. */
        msy_paths_add_rows(&task->paths, extent.space, MSY_NAME_ROW_TAG_ITEM, extent.number,
                           neighbour->source.number);
    }
    return status;
}

/* Chooses the paths at which a tag without a neighbour may differ from the current state. */
static meshsync_status copy_plan_first(struct msy_store_txn *txn, struct msy_tag_task *task,
                                       const struct msy_tag_source *source)
{
    if (source->rewind.pathlog.space != task->space || (!task->checked && !source->staged)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_paths_since_pin(&task->paths, source, &task->tag, &task->entry);
    task->is_indexed = true;
    return status == MESHSYNC_OK && source->staged && !task->paths.all
               ? msy_tag_sums_of_state(txn, task->space, &task->sum, &task->sums)
               : status;
}

/* Finds the paths that the task must visit. Returns E_BUSY if that takes more units. */
static meshsync_status copy_plan(struct msy_replica *replica, struct msy_tag_task *task,
                                 const struct msy_tag_source *source)
{
    const struct msy_tag_neighbour *neighbour = &task->neighbour;
    const bool is_trusted = !task->planned && task->checked; /* It then leaves no sums. */
    meshsync_status status = MESHSYNC_OK;
    msy_tag_index_build(&task->index, replica->txn, COPY_INDEX_ROWS);
    if (!task->planned) {
        status = neighbour->space == 0 ? copy_plan_first(replica->txn, task, source)
                 : source->staged      ? copy_plan_fetched(replica, task, source)
                                       : copy_plan_computed(replica->txn, task, source);
    }
    task->planned = true;
    const bool was_narrow = neighbour->space != 0 || !task->paths.all;
    if (status == MESHSYNC_OK) {
        status = msy_paths_collect_some(&task->paths, replica->txn, MSY_TAG_UNIT_PATHS);
    }
    if (task->paths.all && was_narrow) {
        msy_tag_task_widen(task);
    }
    task->sums.is_partial = task->sums.is_partial || is_trusted;
    return status;
}

static meshsync_status copy_check(struct msy_tag_task *task, struct msy_tag_source *source,
                                  struct msy_tag_source *neighbour)
{
    const struct msy_tag_sum *sum = &task->sum;
    const uint8_t *expected = task->tag.digest;
    const meshsync_status status =
        msy_tag_sums_some(source, task->paths.all ? NULL : neighbour, &task->position,
                          MSY_TAG_UNIT_PATHS, &task->sum, &task->sums);
    if (status != MESHSYNC_E_END) {
        return status;
    }
    memset(&task->position, 0, sizeof task->position);
    /* The author had the erased values, unless it tagged an old version after the erasure. */
    task->checked =
        !sum->unproven && (memcmp(sum->digests[1], expected, sizeof *sum->digests) == 0 ||
                           memcmp(sum->digests[0], expected, sizeof *sum->digests) == 0);
    if (task->paths.all) {
        return task->checked ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
    }
    if (task->checked && source->staged && !task->is_indexed) {
        msy_paths_add_rows(&task->paths, task->space, MSY_NAME_ROW_TAG_ITEM, task->entry.number,
                           source->number);
    } else if (!task->checked) { /* A gap in the history, or an older peer, may hide paths. */
        msy_tag_task_widen(task);
    }
    return MESHSYNC_OK;
}

/* Checks the next paths, or writes their rows to job->rows. */
static meshsync_status copy_read(struct msy_tag_job *job, struct msy_tag_task *task,
                                 struct msy_tag_source *source)
{
    struct msy_replica *replica = job->replica;
    struct msy_tag_export of = {source, NULL, false, MSY_TAG_UNIT_PATHS, MSY_TAG_UNIT_BYTES};
    meshsync_status status = copy_plan(replica, task, source);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    status = msy_source_open(replica->alloc, replica->txn, task->space, &of.base);
    if (status == MESHSYNC_OK) {
        msy_source_use_paths(of.base, &task->paths);
        if (task->checked || task->neighbour.space != 0) {
            msy_source_use_pin(of.base, task->checked ? &task->entry : &task->neighbour.entry);
        } else {
            of.base->bound = UINT64_MAX;
            of.base->has_counters = true;
        }
        status = task->checked ? msy_tag_export(&of, &task->position, &job->rows)
                               : copy_check(task, source, of.base);
    }
    msy_source_close(of.base);
    return status;
}

/* Indexing the compacted history reads all of it, so the tags of a series pass the index on. */
static void copy_pass_writers(struct msy_writers *to, struct msy_writers *from)
{
    msy_writers_fini(to);
    *to = *from;
    msy_writers_init(from, to->alloc);
}

meshsync_status msy_tag_task_unit(struct msy_tag_job *job, struct msy_tag_task *task,
                                  struct msy_space_state *space, struct msy_tag_source *source)
{
    const struct msy_tag_extent extent = msy_extent_of_source(source);
    msy_buf_reset(&job->rows);
    msy_pathlog_swap(&job->indexed, &source->rewind.pathlog);
    if (source == task->source && source->cut != NULL && task->writers.horizon != 0 &&
        memcmp(&task->writers_basis, &task->search.basis, sizeof task->writers_basis) == 0) {
        copy_pass_writers(&source->rewind.writers, &task->writers);
    }
    meshsync_status status = msy_source_use_tag(source, &task->tag);
    status = status == MESHSYNC_OK ? copy_read(job, task, source) : status;
    task->repeats = status == MESHSYNC_E_BUSY;
    status = task->repeats ? MESHSYNC_OK : status;
    /* The next tag to compute probably needs the same changes. */
    if (status == MESHSYNC_OK || (status == MESHSYNC_E_END && !source->staged)) {
        msy_pathlog_swap(&job->indexed, &source->rewind.pathlog);
    } else {
        msy_pathlog_reset(&job->indexed);
    }
    if (source == task->source && status == MESHSYNC_E_END && source->rewind.writers.horizon != 0) {
        copy_pass_writers(&task->writers, &source->rewind.writers);
        task->writers_basis = task->search.basis;
    }
    if (source == task->source) {
        msy_source_suspend(source);
    } else {
        msy_source_close(source);
    }
    if ((status == MESHSYNC_OK || status == MESHSYNC_E_END) && job->rows.len > 0) {
        meshsync_status written = msy_tag_job_choose(job, space, &task->entry, task->leads);
        if (written == MESHSYNC_OK) {
            written = msy_tag_import(job, space, MSY_NAME_ROW_TAG_ITEM, task->entry.bound,
                                     msy_buf_bytes(&job->rows));
        }
        msy_tag_index_imported(&task->index, &task->entry, task->leads && written == MESHSYNC_OK);
        status = written == MESHSYNC_OK ? status : written;
    }
    if (status == MESHSYNC_E_END) {
        task->neighbour = (struct msy_tag_neighbour){space->number, task->entry, extent};
        task->planned = false;
        msy_paths_reset(&task->paths, true);
    }
    task->space = status == MESHSYNC_OK ? task->space : 0;
    return status;
}

/* ---- Completing items ---- */

/* Encodes the op of a STORED item in job->item. Returns E_BUSY while its change is being loaded. */
static meshsync_status copy_encode(struct msy_tag_job *job, const struct msy_tag_row *row)
{
    const struct msy_change *change = &job->loader.change;
    const uint32_t index = row->item.op.index;
    struct msy_record record;
    meshsync_status status =
        msy_loader_slice(&job->loader, job->replica->txn, row->item.lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_op *op =
        job->loader.parsed && index < change->ops_count ? &change->ops[index] : NULL;
    if (op == NULL || op->form == MSY_OP_DROPPED || !msy_bytes_equal(op->path, row->path) ||
        !msy_bytes_equal(change->collections[op->collection], row->collection)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const struct msy_op_place place = {.index = index, .at = op->at};
    msy_buf_reset(&job->item);
    status = msy_change_parse_some(&job->parsed, change->bytes, &place, 1);
    if (status == MESHSYNC_OK) {
        status = msy_item_put_op(&msy_hasher_default, &job->parsed, record.hash, index, &job->item);
    }
    if (status != MESHSYNC_OK || msy_record_has_checksum(&record)) {
        return status;
    }
    struct msy_item item; /* Without a checksum, only the op's hash reveals damage. */
    if (msy_item_parse(msy_buf_bytes(&job->item), &item)) {
        msy_item_identify(&msy_hasher_default, row->collection, row->path, &item);
    }
    return memcmp(item.id, row->item.id, sizeof item.id) == 0
               ? MESHSYNC_OK
               : msy_store_suspect(job->replica->txn, row->item.lsn, MESHSYNC_E_STORE_CORRUPT);
}

static meshsync_status copy_complete(struct msy_tag_job *job, uint32_t space,
                                     const struct msy_archive_key *key)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_archive_row stored;
    struct msy_tag_row row;
    const meshsync_bytes name = msy_bytes(key->bytes, key->len);
    meshsync_bytes value;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, name, &value);
    status = status == MESHSYNC_OK ? msy_archive_row_read(name, value, &stored) : status;
    status = status == MESHSYNC_OK ? msy_archive_row_item(&stored, &row.item) : status;
    if (status != MESHSYNC_OK || row.item.type != MSY_ITEM_STORED) {
        /* The row was released, or is beyond saving. */
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                    : status;
    }
    row.path = stored.path;
    status = msy_control_name(txn, space, stored.collection, &row.collection);
    status = status == MESHSYNC_OK ? copy_encode(job, &row) : status;
    struct msy_archive_edit edit = {.item = msy_buf_bytes(&job->item), .replace = true};
    return status == MESHSYNC_OK            ? msy_archive_edit(txn, key, &edit, &job->scratch)
           : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT
                                            : status;
}

meshsync_status msy_tag_complete_some(struct msy_tag_job *job, uint32_t space)
{
    struct msy_store_txn *txn = job->replica->txn;
    uint8_t queued[MSY_TAG_QUEUE_KEY_BYTES];
    uint8_t prefix[5];
    struct msy_archive_key key = {.len = 0};
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES, .prefix = {prefix, 5}};
    msy_put_be32(prefix, space);
    prefix[4] = MSY_NAME_ROW_TAG_QUEUE;
    if (job->queued_space == space) { /* Do not step over the rows that were just deleted. */
        row.from = msy_bytes(job->queued, sizeof job->queued);
    }
    while (msy_store_each(&row)) {
        row.status = MESHSYNC_E_STORE_CORRUPT;
        if (row.key.len == sizeof queued && row.value.len < sizeof key.bytes) {
            key.len = row.value.len;
            memcpy(key.bytes, row.value.data, key.len);
            memcpy(queued, row.key.data, sizeof queued);
            row.status = MESHSYNC_E_END;
        }
    }
    job->queued_space = key.len > 0 ? space : 0;
    if (row.status != MESHSYNC_OK || key.len == 0) {
        msy_pathlog_reset(&job->pathlog);
        if (job->loader.check.lsn != 0) { /* Free the copy of the last change. */
            msy_loader_fini(&job->loader);
            msy_loader_init(&job->loader, job->replica->alloc);
        }
        return row.status == MESHSYNC_OK && row.from.len == 0 ? MESHSYNC_E_END : row.status;
    }
    memcpy(job->queued, queued, sizeof queued);
    job->replica->worked = true;
    const meshsync_status status = copy_complete(job, space, &key);
    return status == MESHSYNC_OK
               ? msy_store_del(txn, MSY_TABLE_NAMES, msy_bytes(queued, sizeof queued))
           : status == MESHSYNC_E_BUSY ? MESHSYNC_OK
                                       : status;
}

/* ---- Releasing ---- */

meshsync_status msy_tag_release_some(struct msy_tag_job *job, struct msy_space_state *space)
{
    struct msy_store_txn *txn = job->replica->txn;
    struct msy_archive_edit edit = {.remove = &job->released};
    meshsync_bytes value;
    meshsync_status status = msy_tag_table_copy(txn, space->number, &job->table);
    const meshsync_bytes table = msy_buf_bytes(&job->table);
    if (job->release_space != space->number) {
        uint8_t number[4];
        msy_put_be32(number, space->number);
        msy_archive_below(&job->release_row, MSY_NAME_ROW_TAG_ITEM, msy_bytes(number, 4));
        job->released.len = 0;
        for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
            if (msy_tag_table_at(table, i).state == MSY_PIN_RELEASING) {
                msy_tag_set_add(&job->released, i);
            }
        }
    }
    job->release_space = job->released.len > 0 ? space->number : 0;
    if (status != MESHSYNC_OK || job->released.len == 0) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    job->replica->worked = true;
    size_t bytes = 0;
    for (uint32_t i = 0;
         i < MSY_TAG_UNIT_ROWS && bytes < MSY_TAG_UNIT_BYTES && status == MESHSYNC_OK; i++) {
        status = msy_archive_next(txn, &job->release_row, 5, &value);
        if (status == MESHSYNC_OK) {
            bytes += value.len;
            status = msy_archive_edit(txn, &job->release_row, &edit, &job->scratch);
            status = status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
        }
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    job->release_space = 0;
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        if (msy_tag_set_has(&job->released, i)) { /* Replacing an entry cannot fail. */
            (void)msy_tag_table_set(&job->table, &(struct msy_pinned_tag){.number = i});
        }
    }
    return msy_tag_job_put_table(job, space);
}
