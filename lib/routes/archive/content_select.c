/* SPDX-License-Identifier: Apache-2.0 */
/* Scans the state and the tags for the contents of a bundle. */
#include "archive/content_select.h"

#include <stdlib.h>

#include "archive/bundle_tags.h"
#include "base/path_encoding.h"
#include "files/ignored.h"
#include "files/references.h"
#include "files/rules.h"
#include "files/series.h"
#include "node/other_members.h"

/* Maximum number of references that are selected for one bundle. Each takes 56 bytes of memory. */
#define MSY_BUNDLE_CONTENTS_MAX (1u << 25)

enum { SELECTION_STALL_MS = 3000 };

static const struct msy_content_root selection_no_base;

void msy_selection_init(struct msy_selection *selection)
{
    struct msy_alloc *alloc = &selection->space->node->alloc;
    const struct msy_files_archive *archive = selection->archive;
    const bool has_files = archive->has_contents && selection->store != NULL;
    selection->fetches =
        has_files && archive->has_storage && msy_requests_have_owner(selection->space->node);
    selection->checks = has_files && !selection->fetches;
    selection->is_alone = selection->checks && !msy_other_members_exist(selection->space);
    msy_buf_init(&selection->items, alloc, MSY_BUNDLE_CONTENTS_MAX * sizeof(struct msy_selected));
    msy_buf_init(&selection->bases, alloc, MSY_BUNDLE_CONTENTS_MAX * sizeof selection_no_base);
    msy_buf_init(&selection->ignored, alloc, MESHSYNC_VALUE_BYTES_MAX);
    msy_buf_init(&selection->rules, alloc, MSY_RULES_BYTES_MAX);
}

void msy_selection_fini(struct msy_selection *selection)
{
    msy_buf_fini(&selection->items);
    msy_buf_fini(&selection->bases);
    msy_buf_fini(&selection->ignored);
    msy_buf_fini(&selection->rules);
}

meshsync_status msy_selection_add(struct msy_selection *selection,
                                  const struct msy_content_root *root,
                                  const struct msy_content_root *base)
{
    struct msy_selected item = {.order = selection->added++};
    meshsync_status status = MESHSYNC_OK;
    (void)msy_root_write(root, item.root);
    if (base->size != 0) {
        status = msy_buf_append(&selection->bases, base, sizeof *base);
        item.base = (uint32_t)(selection->bases.len / sizeof *base);
    }
    return status == MESHSYNC_OK ? msy_buf_append(&selection->items, &item, sizeof item) : status;
}

bool msy_selection_at(const struct msy_selection *selection, size_t index,
                      struct msy_content_root *root, struct msy_content_root *base)
{
    const struct msy_selected *items = (const void *)selection->items.data;
    const struct msy_content_root *bases = (const void *)selection->bases.data;
    struct msy_cursor in;
    if (index >= selection->items.len / sizeof *items) {
        return false;
    }
    *base = items[index].base != 0 ? bases[items[index].base - 1] : selection_no_base;
    msy_cursor_init(&in, msy_bytes(items[index].root, MSY_ROOT_BYTES));
    return msy_root_read(&in, root);
}

static int selection_by_order(const void *a, const void *b)
{
    const struct msy_selected *left = a;
    const struct msy_selected *right = b;
    return (left->order > right->order) - (left->order < right->order);
}

static int selection_by_root(const void *a, const void *b)
{
    const int order = memcmp(a, b, MSY_ROOT_BYTES);
    return order != 0 ? order : selection_by_order(a, b);
}

static void selection_drop_duplicates(struct msy_selection *selection)
{
    struct msy_selected *items = (void *)selection->items.data;
    const size_t count = selection->items.len / sizeof *items;
    size_t kept = 1;
    if (count == 0) {
        return;
    }
    qsort(items, count, sizeof *items, selection_by_root);
    for (size_t i = 1; i < count; i++) {
        if (memcmp(items[i].root, items[kept - 1].root, MSY_ROOT_BYTES) != 0) {
            items[kept++] = items[i];
        }
        items[kept - 1].is_due |= items[i].is_due;
    }
    qsort(items, kept, sizeof *items, selection_by_order);
    selection->items.len = kept * sizeof *items;
}

static meshsync_status selection_is_missing(const struct msy_selection *selection,
                                            const struct msy_cstore_place *place,
                                            const struct msy_content_root *root, bool *is_missing)
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    struct msy_cstore_info info = {.is_complete = false};
    meshsync_bytes path = place->path;
    meshsync_bytes key;
    const meshsync_status status =
        selection->store != NULL ? msy_cstore_info(selection->store, root, &info) : MESHSYNC_OK;
    *is_missing =
        !info.is_complete && path.len <= sizeof scratch && msy_path_next(&path, scratch, &key) &&
        (info.is_pinned ||
         (!msy_ignored_has(msy_buf_bytes(&selection->ignored), place->collection, key) &&
          msy_rules_match(msy_buf_bytes(&selection->rules), place->collection, key, root->size)
                  .want == MESHSYNC_WANT_ALL));
    return status;
}

/* A value whose change is unknown counts as new. */
static bool selection_is_new(const struct msy_vector *theirs, struct msy_view *view, uint32_t index)
{
    meshsync_sibling sibling;
    struct msy_actor actor;
    bool covers = false;
    if (theirs->count == 0 || msy_view_sibling(view, index, &sibling, NULL) != MESHSYNC_OK ||
        sibling.seq == 0) {
        return true;
    }
    memcpy(actor.id, sibling.actor, sizeof actor.id);
    return msy_history_covers(view->txn, view->space, theirs, &actor, sibling.seq, &covers) !=
               MESHSYNC_OK ||
           !covers;
}

/* Why an archive answers for a content that this node lacks. */
enum selection_duty {
    SELECTION_NONE,
    SELECTION_IF_OWN, /* Only if this node has written it. */
    SELECTION_ALWAYS
};

static meshsync_status selection_find_duty(const struct msy_selection *selection,
                                           struct msy_cstore_info *info, enum selection_duty *duty)
{
    struct msy_files_archive *archive = selection->archive;
    const bool is_kept = (info->flags & MSY_CSTORE_KEEP) != 0;
    bool is_pushed = false;
    *duty = SELECTION_NONE;
    msy_elsewhere_correct(archive, info);
    if (info->is_complete || msy_elsewhere_in_storage(archive, &info->root)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = archive->is_backup && info->is_live
                                       ? msy_working_files_lists(archive, &info->root, &is_pushed)
                                       : MESHSYNC_OK;
    if ((is_kept && info->is_live) || archive->has_storage ||
        (archive->elsewhere != NULL && (archive->elsewhere->has_storage || info->has_extents))) {
        *duty = SELECTION_ALWAYS;
    } else if (is_kept || is_pushed || (info->is_live && selection->is_alone)) {
        *duty = SELECTION_IF_OWN;
    }
    return status;
}

static int32_t selection_tick(void *archive, const meshsync_content_progress *progress)
{
    (void)progress;
    return msy_files_archive_tick(archive) != MESHSYNC_OK;
}

/* A file that is merely on its way must not fail the archive of a busy node. */
static meshsync_status selection_fetch(struct msy_files_archive *archive,
                                       const struct msy_reference *reference, bool *has_arrived)
{
    const meshsync_content_options options = {.size = sizeof options,
                                              .stall_ms = SELECTION_STALL_MS,
                                              .progress = selection_tick,
                                              .user = archive};
    meshsync_reference encoded;
    meshsync_error failure;
    struct msy_content_call encoding = {.space = archive->space};
    meshsync_status status = msy_content_encode(&encoding, reference, &encoded);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_content_fetch(archive->space->handle, &encoded.value, 1, &options, &failure);
    if (status != MESHSYNC_OK && archive->has_storage) {
        archive->fetch_failure = failure;
    }
    *has_arrived = status == MESHSYNC_OK;
    return status == MESHSYNC_E_CANCELLED ? status : MESHSYNC_OK;
}

/* Fails if this node lacks a file that it is meant to keep, and that is current or its own. Its own
 * file also counts if no member can have taken it over. A backup has asked the storage and the cold
 * tier, and also answers for the current version that this node has pushed. */
static meshsync_status selection_check(const struct msy_selection *selection, struct msy_view *view,
                                       uint32_t index, const struct msy_cstore_place *place,
                                       const struct msy_reference *reference)
{
    struct msy_files_archive *archive = selection->archive;
    struct msy_cstore *store = selection->store;
    struct msy_cstore_info info;
    meshsync_sibling sibling;
    if (!selection->checks) {
        return MESHSYNC_OK;
    }
    enum selection_duty duty = SELECTION_NONE;
    meshsync_status status = msy_cstore_info(store, &reference->root, &info);
    status = status == MESHSYNC_OK ? selection_find_duty(selection, &info, &duty) : status;
    if (status != MESHSYNC_OK || duty == SELECTION_NONE ||
        reference->root.size <= MSY_CONTENT_INLINE_BYTES_MAX) {
        return status;
    }
    status = msy_view_sibling(view, index, &sibling, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool is_own = memcmp(sibling.device, archive->node->id, sizeof sibling.device) == 0;
    /* msy_selection_note_missing() reports a file that was replaced since the state was read. */
    if ((!is_own && duty == SELECTION_IF_OWN) ||
        (selection->state != NULL && info.was_replaced && !info.is_live)) {
        return status;
    }
    status = msy_working_files_find(archive, &store, &info);
    if (status != MESHSYNC_OK || info.is_complete ||
        msy_files_archive_spares(archive, &info, place)) {
        return status;
    }
    bool has_arrived = false;
    /* A fetch would count the tier that has not answered. */
    const bool asks =
        (!selection->is_alone || archive->has_storage) &&
        (archive->elsewhere == NULL || archive->elsewhere->has_listed_tier || !info.has_extents);
    status = !asks ? status : selection_fetch(archive, reference, &has_arrived);
    return status == MESHSYNC_OK && !has_arrived ? msy_files_archive_lost(archive, place) : status;
}

/* Finds out whether the current state has a reference to a content at a place. */
static meshsync_status selection_is_current(const struct msy_selection *selection,
                                            const struct msy_cstore_place *place,
                                            const struct msy_content_root *root, bool *is_current)
{
    meshsync_snapshot *now = NULL;
    struct msy_reference reference;
    meshsync_entry entry;
    uint32_t index = 0;
    *is_current = false;
    meshsync_status status = msy_references_open(selection->space, NULL, &now);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_view_schema(&now->view, place->collection, NULL);
    if (status == MESHSYNC_OK) {
        status = msy_view_exact(&now->view, place->collection, place->path, &entry, NULL);
    }
    while (status == MESHSYNC_OK && !*is_current &&
           (status = msy_references_next(&now->view, &entry, &index, &reference)) == MESHSYNC_OK) {
        *is_current = msy_root_compare(&reference.root, root) == 0;
    }
    msy_snapshot_free(now);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : msy_files_ended(status);
}

/* Marks the last item. A file that was replaced before this look is no longer live. If it was also
 * collected, the index knows as little of it as of a new one, so only the state can tell. */
static meshsync_status selection_mark_due(struct msy_selection *selection,
                                          const struct msy_cstore_place *place,
                                          const struct msy_content_root *root)
{
    struct msy_selected *items = (void *)selection->items.data;
    struct msy_cstore_info info;
    if (selection->state == NULL || !(selection->checks || selection->fetches)) {
        return MESHSYNC_OK;
    }
    bool is_current = true;
    meshsync_status status = msy_cstore_info(selection->store, root, &info);
    if (status == MESHSYNC_OK && !info.is_used && !info.is_complete) {
        status = selection_is_current(selection, place, root, &is_current);
    }
    items[selection->items.len / sizeof *items - 1].is_due =
        status == MESHSYNC_OK &&
        (!is_current || info.has_copies || (info.flags & MSY_CSTORE_KEEP) != 0 || info.is_pinned ||
         selection->fetches || (info.was_replaced && !info.is_live));
    return status;
}

meshsync_status msy_selection_note_missing(const struct msy_selection *selection, size_t index,
                                           const struct msy_content_root *root)
{
    const struct msy_selected *items = (const void *)selection->items.data;
    struct msy_files_archive *archive = selection->archive;
    struct msy_cstore_use use = {.replaced_ms = 0};
    struct msy_cstore_info info;
    if (!items[index].is_due) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_cstore_info(selection->store, root, &info);
    status = status == MESHSYNC_OK ? msy_cstore_use_next(selection->store, root, &use) : status;
    if (msy_files_ended(status) != MESHSYNC_OK) {
        return status;
    }
    if (status != MESHSYNC_OK || !info.is_live) {
        msy_files_archive_add_changed(archive, status == MESHSYNC_OK ? &use.place : NULL);
        return MESHSYNC_OK;
    }
    /* The edit of a folder's file may not be committed yet. */
    return msy_files_archive_spares(archive, &info, &use.place)
               ? MESHSYNC_OK
               : msy_files_archive_check_lacking(archive, selection->store, &info);
}

static meshsync_status selection_visit(void *user, struct msy_view *view,
                                       const struct msy_cstore_place *place,
                                       const meshsync_entry *entry)
{
    struct msy_selection *selection = user;
    struct msy_reference reference;
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        bool selects = false;
        if (selection->theirs != NULL) {
            selects = selection_is_new(selection->theirs, view, index - 1);
            status =
                selects ? selection_check(selection, view, index - 1, place, &reference) : status;
        } else {
            status = selection_is_missing(selection, place, &reference.root, &selects);
        }
        status = status == MESHSYNC_OK && selects
                     ? msy_selection_add(selection, &reference.root, &selection_no_base)
                     : status;
        status = status == MESHSYNC_OK && selects
                     ? selection_mark_due(selection, place, &reference.root)
                     : status;
    }
    return msy_files_ended(status);
}

static meshsync_status selection_scan(struct msy_selection *selection, const char *tag)
{
    struct msy_reference_scan scan = {.key_len = 0};
    meshsync_snapshot *snapshot = selection->state;
    meshsync_status status = snapshot == NULL
                                 ? msy_references_start(selection->space, tag, &scan, &snapshot)
                                 : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return tag != NULL && msy_references_unreadable(status) ? MESHSYNC_OK : status;
    }
    const uint32_t mark = msy_store_mark(snapshot->txn);
    while (status == MESHSYNC_OK &&
           (status = msy_files_archive_tick(selection->archive)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, mark);
        status = msy_references_scan(&scan, &snapshot->view, selection_visit, selection);
    }
    if (selection->state == NULL) {
        msy_snapshot_free(snapshot);
    }
    selection->state = NULL;
    selection_drop_duplicates(selection);
    return msy_files_ended(status);
}

/* Advances `name` to the next tag, and finds out whether it can add anything. */
static meshsync_status selection_next_tag(const struct msy_selection *selection,
                                          char name[MESHSYNC_NAME_BYTES_MAX + 1], bool *matters)
{
    struct msy_store_txn *txn = NULL;
    struct msy_tag tag;
    meshsync_status status = msy_node_begin_read(selection->space->node, &txn, NULL);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, selection->space->number);
    status = msy_tag_next(txn, number, msy_key_name(name), &tag);
    *matters = status == MESHSYNC_OK && tag.of[0] == '\0';
    if (status == MESHSYNC_OK) {
        memcpy(name, tag.name, sizeof tag.name);
    }
    if (*matters && selection->theirs != NULL) {
        status = msy_bundle_lacks_tag(txn, number, &tag, selection->theirs, matters);
    }
    msy_node_end_read(txn);
    return status;
}

static meshsync_status selection_scan_all(struct msy_selection *selection)
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    bool matters = false;
    meshsync_status status = selection_scan(selection, NULL);
    /* A space that shows no sign of files does not pay for reading all its tags. */
    while (status == MESHSYNC_OK && (selection->store != NULL || selection->added > 0) &&
           (status = selection_next_tag(selection, name, &matters)) == MESHSYNC_OK) {
        status = matters ? selection_scan(selection, name) : MESHSYNC_OK;
    }
    return msy_files_ended(status);
}

meshsync_status msy_selection_add_new(struct msy_selection *selection, meshsync_snapshot *state,
                                      const struct msy_vector *theirs)
{
    if (state != NULL) {
        msy_references_show_all(state);
    }
    selection->state = state;
    selection->theirs = theirs;
    return selection_scan_all(selection);
}

meshsync_status msy_selection_check_all(struct msy_files_archive *archive, struct msy_cstore *store)
{
    static const struct msy_vector nothing;
    struct msy_selection selection = {.archive = archive, .space = archive->space, .store = store};
    struct msy_cstore_info info = {.flags = 0};
    msy_selection_init(&selection);
    enum selection_duty duty = SELECTION_NONE;
    meshsync_status status = selection.checks ? MESHSYNC_OK : MESHSYNC_E_END;
    while (status == MESHSYNC_OK && duty == SELECTION_NONE &&
           (status = msy_cstore_next(store, &info)) == MESHSYNC_OK) {
        status = selection_find_duty(&selection, &info, &duty);
    }
    /* Only the references tell who wrote an absent content. */
    status = status == MESHSYNC_OK ? msy_selection_add_new(&selection, NULL, &nothing) : status;
    msy_selection_fini(&selection);
    return msy_files_ended(status);
}

static meshsync_status selection_add_queue(struct msy_selection *selection, uint8_t priority,
                                           bool is_large)
{
    struct msy_cstore_queued queued = {.position = 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_queue_next(selection->store, priority, is_large, &queued)) ==
               MESHSYNC_OK) {
        struct msy_cstore_info base;
        const bool has_base =
            queued.base.levels > 0 &&
            msy_cstore_info(selection->store, &queued.base, &base) == MESHSYNC_OK &&
            base.is_complete;
        struct msy_transfer_guess guess = {.count = 0};
        if (!has_base && queued.root.levels > 0) {
            msy_series_guess(selection->store, &selection->space->node->alloc, &queued.root,
                             &guess);
        }
        status =
            msy_selection_add(selection, &queued.root, has_base ? &queued.base : &guess.bases[0]);
    }
    return msy_files_ended(status);
}

meshsync_status msy_selection_add_missing(struct msy_selection *selection)
{
    meshsync_status status = MESHSYNC_OK;
    if (selection->store != NULL) {
        struct msy_files_space own = {.store = selection->store, .row = selection->rules};
        status = msy_files_row_get(&own, MSY_ROW_RULES, msy_bytes(NULL, 0));
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        selection->rules = own.row;
        status = status == MESHSYNC_OK ? msy_ignored_read(selection->store, &selection->ignored)
                                       : status;
    }
    for (uint32_t i = 0;
         selection->store != NULL && i < 2 * MSY_CSTORE_PRIORITIES && status == MESHSYNC_OK; i++) {
        status = selection_add_queue(selection, (uint8_t)(i / 2), i % 2 == 1);
    }
    return status == MESHSYNC_OK ? selection_scan_all(selection) : status;
}
