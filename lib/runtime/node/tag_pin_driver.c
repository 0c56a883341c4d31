/* SPDX-License-Identifier: Apache-2.0 */
/* Reads tags from the history, and hands their rows to the writer thread in small pages. */
#include "node/tag_pin_driver.h"

#include "node/compact_driver.h"

/* A page takes the writer about a millisecond. A read transaction lasts for several pages, because
 * it keeps the large changes that it has indexed. */
enum { PIN_PAGE_BYTES = 16 << 10, PIN_PAGE_PATHS = 16384, PIN_PAGES_PER_READ = 128 };

struct pin_run {
    meshsync_node *node;
    uint32_t first; /* First number of the space. */
    struct msy_pinned_tag entry;
    struct msy_pinned_tag neighbour; /* The tag before it, which is newer. */
    struct msy_tag_extent neighbour_cut;
    struct msy_tag_paths *paths;
    struct msy_tag_index index;
    struct msy_pathlog indexed; /* Keeps the indexes of large changes from tag to tag. */
    struct msy_tag tag;
    struct msy_cut cut;
    struct msy_tag_position position;
    struct msy_buf rows, event;
};

static meshsync_status pin_send(struct pin_run *run, bool last, meshsync_error *error)
{
    uint8_t next[MSY_TAG_POSITION_BYTES_MAX];
    struct msy_answer answer;
    struct msy_tag_page page = {.type = last ? MSY_PAGE_LAST : MSY_PAGE_MORE,
                                .base = MSY_BASE_OWN,
                                .serial = run->entry.serial,
                                .next = msy_tag_position_pack(&run->position, next),
                                .rows = msy_buf_bytes(&run->rows)};
    memcpy(page.tag, run->entry.id, sizeof page.tag);
    msy_buf_reset(&run->event);
    if (msy_tag_page_write(&page, &run->event) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    const struct msy_replica_event event = {
        .type = MSY_REPLICA_TAG, .space = run->first, .bytes = msy_buf_bytes(&run->event)};
    const meshsync_status status = msy_compact_step(run->node, &event, &answer, error);
    if (status == MESHSYNC_OK && run->rows.len > 0) {
        msy_tag_index_imported(&run->index, &run->entry, answer.space != 0);
    }
    return status;
}

/* Finds the paths at which the tag may differ from what has been pinned of it. */
static meshsync_status pin_narrow(struct pin_run *run, struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tag_source *source)
{
    struct msy_tag_pair pair = {txn, space, run->entry, .rows_max = UINT64_MAX};
    meshsync_status status = msy_tag_table_lookup(txn, space, run->neighbour.id, &pair.held);
    msy_paths_reset(run->paths, false);
    msy_paths_add_between(run->paths, msy_extent_of_cut(space, &run->cut), run->neighbour_cut);
    if (pair.held.state != MSY_PIN_HELD) {
        status = status == MESHSYNC_OK
                     ? msy_paths_since_pin(run->paths, source, &run->tag, &run->entry)
                     : status;
    } else if (run->position.begun) { /* The index has moved on. */
        msy_paths_add_between(run->paths, msy_extent_of_pin(space, &run->entry),
                              msy_extent_of_pin(space, &pair.held));
    } else {
        msy_paths_add_pins(run->paths, &pair, &run->index);
    }
    return status == MESHSYNC_OK ? msy_paths_collect(run->paths, txn, UINT64_MAX) : status;
}

/* Opens the tag's history and what has been pinned of it. */
static meshsync_status pin_open(struct pin_run *run, struct msy_store_txn *txn, uint32_t space,
                                struct msy_tag_export *of)
{
    meshsync_status status = msy_tag_by_id(txn, space, run->entry.id, &run->tag);
    status = status == MESHSYNC_OK ? msy_tag_log_cut(txn, space, &run->tag, &run->cut) : status;
    if (status == MESHSYNC_OK) {
        status = msy_source_open(&run->node->alloc, txn, space, &of->tag);
    }
    if (status == MESHSYNC_OK) {
        status = msy_source_open(&run->node->alloc, txn, space, &of->base);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_pathlog_swap(&run->indexed, &of->tag->rewind.pathlog);
    status = msy_source_use_history(of->tag, &run->cut);
    status = status == MESHSYNC_OK ? pin_narrow(run, txn, space, of->tag) : status;
    msy_source_use_paths(of->base, run->paths);
    msy_source_use_pin(of->base, &run->entry);
    return status;
}

/* Sends some pages of the current tag. Returns E_END once the replica must see to the rest. */
static meshsync_status pin_pages(struct pin_run *run, struct msy_store_txn *txn, uint32_t space,
                                 meshsync_error *error)
{
    struct msy_tag_export of = {.paths_max = PIN_PAGE_PATHS, .bytes = PIN_PAGE_BYTES};
    meshsync_status read = pin_open(run, txn, space, &of);
    meshsync_status sent = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(txn);
    for (uint32_t i = 0; i < PIN_PAGES_PER_READ && read == MESHSYNC_OK && sent == MESHSYNC_OK;
         i++) {
        msy_store_release(txn, mark);
        msy_buf_reset(&run->rows);
        read = msy_tag_export(&of, &run->position, &run->rows);
        if (read == MESHSYNC_OK || read == MESHSYNC_E_END) {
            sent = pin_send(run, read == MESHSYNC_E_END, error);
        }
    }
    if (read == MESHSYNC_OK || read == MESHSYNC_E_END) {
        msy_pathlog_swap(&run->indexed, &of.tag->rewind.pathlog);
    }
    run->neighbour_cut = read == MESHSYNC_OK
                             ? run->neighbour_cut
                             : msy_extent_of_cut(read == MESHSYNC_E_END ? space : 0, &run->cut);
    msy_source_close(of.tag);
    msy_source_close(of.base);
    return sent != MESHSYNC_OK || read == MESHSYNC_OK ? sent : MESHSYNC_E_END;
}

/* Continues with the newest COMPUTING entry before run->neighbour, or returns E_END. */
static meshsync_status pin_step(struct pin_run *run, struct msy_store_txn *txn,
                                meshsync_error *error)
{
    const uint32_t space = msy_space_in(txn, run->first);
    meshsync_bytes table;
    (void)msy_tag_table_get(txn, space, &table); /* The replica reports a damaged table. */
    struct msy_pinned_tag next = {.state = MSY_PIN_FREE};
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        if (entry.state == MSY_PIN_COMPUTING && msy_pin_is_older(&entry, &run->neighbour) &&
            !msy_pin_is_older(&entry, &next)) {
            next = entry;
        }
    }
    if (next.state == MSY_PIN_FREE) {
        return MESHSYNC_E_END;
    }
    if (next.number != run->entry.number || next.serial != run->entry.serial) {
        memset(&run->position, 0, sizeof run->position);
    }
    run->entry = next;
    const meshsync_status status = pin_pages(run, txn, space, error);
    run->neighbour = status == MESHSYNC_E_END ? next : run->neighbour;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status pin_series(meshsync_space *space, meshsync_error *error)
{
    struct pin_run run = {
        .node = space->node, .first = space->number, .neighbour = {.bound = UINT64_MAX}};
    meshsync_status status = MESHSYNC_OK;
    run.paths = (struct msy_tag_paths *)msy_new(&run.node->alloc, sizeof *run.paths);
    if (run.paths == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    msy_paths_init(run.paths, &run.node->alloc);
    msy_tag_index_init(&run.index, &run.node->alloc);
    msy_pathlog_init(&run.indexed, &run.node->alloc, NULL, 0);
    msy_cut_init(&run.cut, &run.node->alloc);
    msy_buf_init(&run.rows, &run.node->alloc, SIZE_MAX / 2);
    msy_buf_init(&run.event, &run.node->alloc, SIZE_MAX / 2);
    while (status == MESHSYNC_OK) {
        struct msy_store_txn *txn = NULL;
        status = msy_node_begin_read(run.node, &txn, error);
        if (status == MESHSYNC_OK) {
            status = pin_step(&run, txn, error);
            msy_node_end_read(txn);
        }
    }
    msy_paths_fini(run.paths);
    msy_free(&run.node->alloc, run.paths, sizeof *run.paths);
    msy_tag_index_reset(&run.index);
    msy_pathlog_fini(&run.indexed);
    msy_cut_fini(&run.cut);
    msy_buf_fini(&run.rows);
    msy_buf_fini(&run.event);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_node_pin_tags(meshsync_space *space, uint32_t *computing, meshsync_error *error)
{
    const uint32_t before = *computing;
    struct msy_store_txn *txn = NULL;
    meshsync_bytes table;
    const meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_tag_table_get(txn, msy_space_in(txn, space->number), &table); /* As in pin_step(). */
    uint32_t count = 0;
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        count += msy_tag_table_at(table, i).state == MSY_PIN_COMPUTING ? 1 : 0;
    }
    msy_node_end_read(txn);
    *computing = count > before ? count : 0;
    return count > before || count == 0 ? MESHSYNC_OK : pin_series(space, error);
}
