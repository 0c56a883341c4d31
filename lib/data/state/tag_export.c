/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the rows in which a tag differs from a base. Declared in state/tag_source.h. */
#include "state/tag_source.h"

#include "state/tag_first.h"
#include "state/tag_index.h"

/* A reply compares at most this many paths, which takes a few milliseconds. */
enum { SERVE_PATHS_MAX = 8192, SERVE_INDEX_ROWS = 16 * SERVE_PATHS_MAX };
/* Each reply reads the changes between two unpinned tags again, so they must be few. */
enum { SERVE_OPS_MAX = 16384 };
/* An export for this node, which may block commits, ends after indexing this much of the log. */
enum { EXPORT_READ_BYTES_MAX = 256 << 10 };

static bool export_same(const struct msy_tag_source *a, const struct msy_tag_source *b)
{
    bool same = a->items_count == b->items_count;
    for (uint32_t i = 0; i < a->items_count && same; i++) {
        same = memcmp(a->items[i].id, b->items[i].id, MSY_ITEM_ID_BYTES) == 0;
    }
    return same;
}

static bool export_is_split(const struct msy_tag_position *position)
{
    static const uint8_t whole[MSY_ITEM_ID_BYTES];
    return position->path_len > 0 && memcmp(position->id, whole, sizeof whole) != 0;
}

/* Appends the tag's items at the position, after position->id. */
static meshsync_status export_items(const struct msy_tag_export *of,
                                    struct msy_tag_position *position, struct msy_buf *out)
{
    static const uint8_t nothing[1] = {MSY_ITEM_EMPTY};
    const struct msy_item empty = {.bytes = {nothing, sizeof nothing}};
    const struct msy_item *items = of->tag->items_count > 0 ? of->tag->items : &empty;
    const uint32_t count = of->tag->items_count > 0 ? of->tag->items_count : 1;
    const bool split = export_is_split(position);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_tag_row row;
        if (split && memcmp(items[i].id, position->id, sizeof position->id) <= 0) {
            continue;
        }
        status = msy_source_row(of->tag, position, &items[i], &row);
        status = status == MESHSYNC_OK ? msy_tag_row_write(&row, out) : status;
        if (status == MESHSYNC_OK && !of->for_peer) {
            status = msy_buf_append(out, row.item.id, sizeof row.item.id);
        }
        if (of->for_peer && out->len >= of->bytes && i + 1 < count) {
            memcpy(position->id, items[i].id, sizeof position->id);
            return status;
        }
    }
    memset(position->id, 0, sizeof position->id);
    return status;
}

static meshsync_status export_path(const struct msy_tag_export *of,
                                   struct msy_tag_position *position, struct msy_buf *out)
{
    const struct msy_tag_paths *paths = msy_source_paths(of->base);
    if (paths != NULL && paths->skipped) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_source_load(of->tag, position);
    if (status != MESHSYNC_OK || export_is_split(position)) {
        return status == MESHSYNC_OK ? export_items(of, position, out) : status;
    }
    status = msy_source_load(of->base, position);
    /* A peer can remove a neighbour's later ops by itself, but finding them would be slow. */
    const bool spells_out = paths != NULL && (of->base->pinned || of->base->cut != NULL);
    if (status == MESHSYNC_OK && of->for_peer && !spells_out) {
        status = msy_source_keep_inside(of->base);
    }
    return status == MESHSYNC_OK && !export_same(of->tag, of->base)
               ? export_items(of, position, out)
               : status;
}

meshsync_status msy_tag_export(const struct msy_tag_export *of, struct msy_tag_position *position,
                               struct msy_buf *out)
{
    meshsync_status status = MESHSYNC_OK;
    const struct msy_pathlog *log = &of->tag->rewind.pathlog;
    const uint64_t read_max = of->for_peer ? UINT64_MAX : log->bytes_read + EXPORT_READ_BYTES_MAX;
    const uint32_t mark = msy_store_mark(log->txn);
    for (uint32_t i = 0; i < of->paths_max && log->bytes_read < read_max && out->len < of->bytes &&
                         status == MESHSYNC_OK;
         i++) {
        msy_store_release(log->txn, mark);
        if (!export_is_split(position)) {
            memset(position->id, 0, sizeof position->id);
            status = msy_source_next(of->base, of->tag, position);
        }
        status = status == MESHSYNC_OK ? export_path(of, position, out) : status;
    }
    return status;
}

/* ---- Serving a peer ---- */

struct export_server {
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_tag tags[2]; /* The tag and its base. */
    struct msy_pinned_tag held[2];
    struct msy_cut cuts[2];
    struct msy_tag_source *sources[2];
    struct msy_tag_paths paths;
    struct msy_tag_position position;
};

/* Opens the tag with this id. Returns E_BUSY if it may be readable soon, and else E_FORGOTTEN. */
static meshsync_status export_open_tag(struct export_server *at, int which, const uint8_t *id)
{
    struct msy_pinned_tag entry;
    meshsync_status status = msy_tag_table_lookup(at->txn, at->space, id, &entry);
    if (status == MESHSYNC_OK) {
        status = msy_tag_by_id(at->txn, at->space, id, &at->tags[which]);
    }
    if (status != MESHSYNC_OK || entry.state == MSY_PIN_PROVING || entry.state == MSY_PIN_WANTED) {
        return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_BUSY : status;
    }
    if (entry.state == MSY_PIN_HELD) {
        at->held[which] = entry;
        msy_source_use_pin(at->sources[which], &entry);
        return MESHSYNC_OK;
    }
    status = msy_tag_log_cut(at->txn, at->space, &at->tags[which], &at->cuts[which]);
    return status == MESHSYNC_OK ? msy_source_use_history(at->sources[which], &at->cuts[which])
           : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN
                                            : status;
}

/* Opens the base. If this node lacks the base tag, the reply restarts the download without it. */
static meshsync_status export_open_base(struct export_server *at, struct msy_tag_page *page)
{
    struct msy_tag_source *base = at->sources[1];
    meshsync_status status =
        page->base == MSY_BASE_TAG ? export_open_tag(at, 1, page->base_tag) : MESHSYNC_OK;
    if (status == MESHSYNC_E_BUSY || status == MESHSYNC_E_FORGOTTEN) {
        page->after.len = 0;
        page->base = MSY_BASE_NOW;
        base->cut = NULL;
        status = MESHSYNC_OK;
    }
    base->bound = page->base == MSY_BASE_NOW ? UINT64_MAX : base->bound;
    return status == MESHSYNC_OK ? msy_source_use_tag(base, &at->tags[0]) : status;
}

/* Limits the comparison to the paths at which the tag can differ from the base. */
static meshsync_status export_narrow(struct export_server *at, enum msy_page_base kind)
{
    const struct msy_tag_source *tag = at->sources[0];
    struct msy_tag_source *base = at->sources[1];
    msy_paths_reset(&at->paths, false);
    meshsync_status status = MESHSYNC_OK;
    /* The current ops above a pinned tag's bound are outside its cut, and need no row. */
    if (tag->pinned && kind == MSY_BASE_NOW) {
        msy_paths_add_rows(&at->paths, at->space, MSY_NAME_ROW_TAG_ITEM, tag->number, MSY_NO_TAG);
    } else if (tag->pinned && base->pinned && base->bound >= tag->bound) {
        const struct msy_tag_pair pair = {at->txn, at->space, at->held[0], at->held[1],
                                          SERVE_INDEX_ROWS};
        msy_paths_add_held(&at->paths, &pair);
    } else if (kind == MSY_BASE_NOW) {
        status = msy_paths_since_pin(&at->paths, tag, &at->tags[0], NULL);
    } else {
        msy_paths_add_between(&at->paths, msy_extent_of_source(tag), msy_extent_of_source(base));
    }
    status = status == MESHSYNC_OK ? msy_paths_collect(&at->paths, at->txn, SERVE_OPS_MAX) : status;
    msy_source_use_paths(base, &at->paths);
    return status;
}

static meshsync_status export_reply(struct export_server *at, struct msy_tag_page *page,
                                    size_t bytes, struct msy_buf *out)
{
    const struct msy_tag_export of = {at->sources[0], at->sources[1], true, SERVE_PATHS_MAX, bytes};
    uint8_t next[MSY_TAG_POSITION_BYTES_MAX];
    meshsync_status status = export_open_tag(at, 0, page->tag);
    status = status == MESHSYNC_OK ? export_open_base(at, page) : status;
    status = status == MESHSYNC_OK ? export_narrow(at, page->base) : status;
    if (status == MESHSYNC_OK && msy_tag_position_parse(page->after, &at->position)) {
        status = msy_tag_export(&of, &at->position, out);
    }
    page->type = status == MESHSYNC_OK       ? MSY_PAGE_MORE
                 : status == MESHSYNC_E_END  ? MSY_PAGE_LAST
                 : status == MESHSYNC_E_BUSY ? MSY_PAGE_LATER
                                             : MSY_PAGE_UNAVAILABLE;
    if (page->type > MSY_PAGE_LAST) {
        return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
    }
    const size_t rows_len = out->len;
    const meshsync_bytes packed = msy_tag_position_pack(&at->position, next);
    status = msy_buf_append(out, packed.data, packed.len);
    page->rows = msy_bytes(out->data, rows_len);
    page->next = msy_bytes(packed.len > 0 ? out->data + rows_len : NULL, packed.len);
    return status;
}

meshsync_status msy_tag_serve(struct msy_store_txn *txn, uint32_t space, struct msy_tag_page *page,
                              size_t bytes, struct msy_buf *out)
{
    struct export_server *at = (struct export_server *)msy_new(out->alloc, sizeof *at);
    meshsync_status status = MESHSYNC_OK;
    if (at == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->txn = txn;
    at->space = space;
    msy_paths_init(&at->paths, out->alloc);
    page->next = msy_bytes(NULL, 0);
    msy_buf_reset(out);
    for (int i = 0; i < 2; i++) {
        msy_cut_init(&at->cuts[i], out->alloc);
        status = status == MESHSYNC_OK ? msy_source_open(out->alloc, txn, space, &at->sources[i])
                                       : status;
    }
    status = status == MESHSYNC_OK ? export_reply(at, page, bytes, out) : status;
    for (int i = 0; i < 2; i++) {
        msy_source_close(at->sources[i]);
        msy_cut_fini(&at->cuts[i]);
    }
    msy_paths_fini(&at->paths);
    msy_free(out->alloc, at, sizeof *at);
    return status;
}
