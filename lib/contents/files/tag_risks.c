/* SPDX-License-Identifier: Apache-2.0 */
/* Asks, for each file of a new tag, whether a content store keeps it. */
#include "files/tag_risks.h"

#include <stdio.h>

#include "base/path_encoding.h"
#include "files/api_call.h"
#include "files/pack_hooks.h"
#include "files/references.h"
#include "files/spaces.h"
#include "files/tag_scan.h"
#include "files/worker.h"

enum {
    /* Peers get this long to confirm another file, and more time to copy large files out of their
     * folders, or to send them. */
    RISKS_WAIT_MS = 8000,
    RISKS_BYTES_PER_MS = 20000,
    RISKS_WAIT_MS_MAX = 600000,
    RISKS_POLL_MS = 200 /* Also lets the tag reach the peers before the first question. */
};

struct risks_search {
    struct msy_content_call call;
    struct msy_tag_risks *risks;
    struct msy_files_space *own; /* Or NULL without a content store. */
    struct msy_reference_difference scan;
    struct msy_kept_tag kept; /* Loses its name once a file is not kept here. */
    struct msy_packs *packs;  /* NULL unless the space has a storage that answers. */
    bool is_untagged;         /* The tag is not written yet. */
    bool has_asked, has_given_up, has_tried_storage;
    size_t count;
    uint8_t roots[MSY_TAG_RISKS_BATCH][MSY_ROOT_BYTES];
    struct {
        char collection[MESHSYNC_NAME_BYTES_MAX + 1], key[MESHSYNC_PATH_BYTES_MAX + 1];
    } files[MSY_TAG_RISKS_BATCH];
};

/* True if the list names the file already. The first reason is the cause of any other. */
static bool risks_has(const struct msy_tag_risks *risks, const char *collection, const char *path)
{
    char raw[900];
    char item[sizeof raw];
    (void)snprintf(raw, sizeof raw, "), %.64s/%.800s (", collection, path);
    msy_text_escape(raw, item, sizeof item);
    const char *first = item + strlen("), ");
    return strncmp(risks->names, first, strlen(first)) == 0 || strstr(risks->names, item) != NULL;
}

void msy_tag_risks_add(struct msy_tag_risks *risks, const char *collection, const char *path,
                       const char *reason)
{
    char raw[900];
    char item[sizeof raw];
    if (risks == NULL || risks_has(risks, collection, path)) {
        return;
    }
    const size_t len = strlen(risks->names);
    (void)snprintf(raw, sizeof raw, "%s%.64s/%.512s (%.248s)", len > 0 ? ", " : "", collection,
                   path, reason);
    msy_text_escape(raw, item, sizeof item);
    risks->count++;
    if (len + strlen(item) < sizeof risks->names) {
        memcpy(risks->names + len, item, strlen(item) + 1);
        risks->named++;
    }
}

void msy_tag_risks_report(const struct msy_tag_risks *risks, meshsync_tag_result *result)
{
    char more[32] = "";
    if (risks->count > risks->named) {
        (void)snprintf(more, sizeof more, " and %llu more",
                       (unsigned long long)(risks->count - risks->named));
    }
    result->files_at_risk = risks->count;
    (void)snprintf(result->warning, sizeof result->warning, "%s%s", risks->names, more);
}

static bool risks_is_in_storage(struct risks_search *search, size_t index)
{
    const struct msy_cstore_progress progress = msy_content_call_work(&search->call);
    struct msy_content_root root;
    struct msy_cursor in;
    if (!search->has_tried_storage &&
        msy_pack_hooks.open(search->call.space, &progress, &search->packs, NULL) == MESHSYNC_OK &&
        msy_pack_hooks.refresh(search->packs) != MESHSYNC_OK) {
        msy_pack_hooks.close(search->packs);
        search->packs = NULL;
    }
    search->has_tried_storage = true;
    search->kept.name[0] = '\0';
    msy_cursor_init(&in, msy_bytes(search->roots[index], MSY_ROOT_BYTES));
    return search->packs != NULL && msy_root_read(&in, &root) &&
           msy_pack_hooks.have(search->packs, &root);
}

meshsync_status msy_tag_risks_await_copies(struct msy_content_call *call)
{
    static const struct msy_files_request request = {.op = MSY_FILES_SECURE,
                                                     .wait_ms = MSY_FILES_SLICE_MS};
    struct msy_files_state state = {.is_done = false};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_requests_call(call->space, &request, &state, sizeof state, NULL)) ==
               MESHSYNC_OK &&
           !state.is_done) {
        status = msy_content_call_tick(call);
    }
    return msy_files_ended(status);
}

/* Asks about the gathered files, and leaves those that are not kept. */
static meshsync_status risks_ask(struct risks_search *search, bool asks_peers, bool *has_sources)
{
    const struct msy_files_request request = {
        .op = MSY_FILES_KEPT,
        .flags = search->is_untagged ? MSY_FILES_UNTAGGED : 0,
        .number = asks_peers,
        .wait_ms = MSY_FILES_SLICE_MS,
        .data = msy_bytes(search->roots, search->count * MSY_ROOT_BYTES),
        .progress = msy_content_call_work(&search->call)};
    struct msy_files_kept kept = {.has_sources = 0};
    size_t left = 0;
    meshsync_status status =
        msy_requests_call(search->call.space, &request, &kept, sizeof kept, NULL);
    if (status == MESHSYNC_OK && memchr(kept.is_kept, MSY_FILES_COPYING, search->count) != NULL &&
        (status = msy_tag_risks_await_copies(&search->call)) == MESHSYNC_OK) {
        status = msy_requests_call(search->call.space, &request, &kept, sizeof kept, NULL);
    }
    for (size_t i = 0; i < search->count; i++) {
        if (kept.is_kept[i] != 1 && !risks_is_in_storage(search, i)) {
            memmove(search->roots[left], search->roots[i], MSY_ROOT_BYTES);
            memmove(&search->files[left++], &search->files[i], sizeof *search->files);
        }
    }
    search->count = left;
    *has_sources = kept.has_sources != 0;
    return status;
}

static uint64_t risks_patience_ms(const struct risks_search *search)
{
    struct msy_content_root root;
    struct msy_cursor in;
    uint64_t ms = RISKS_WAIT_MS;
    msy_cursor_init(&in, msy_bytes(search->roots, search->count * MSY_ROOT_BYTES));
    while (msy_root_read(&in, &root)) {
        ms += root.size / RISKS_BYTES_PER_MS;
    }
    return msy_files_min(ms, RISKS_WAIT_MS_MAX);
}

static meshsync_status risks_settle(struct risks_search *search)
{
    bool has_sources = false;
    meshsync_status status =
        search->count > 0 ? risks_ask(search, false, &has_sources) : MESHSYNC_OK;
    uint64_t moved_ms = msy_clock_mono_ms();
    for (int i = 0;
         status == MESHSYNC_OK && search->count > 0 && has_sources && !search->has_given_up; i++) {
        const size_t before = search->count;
        if (i > 0 || !search->has_asked) {
            (void)msy_progress_sleep(&search->call.space->node->progress, RISKS_POLL_MS);
        }
        search->has_asked = true;
        status = msy_content_call_tick(&search->call);
        status = status == MESHSYNC_OK ? risks_ask(search, true, &has_sources) : status;
        moved_ms = search->count < before ? msy_clock_mono_ms() : moved_ms;
        search->has_given_up = msy_clock_mono_ms() - moved_ms >= risks_patience_ms(search);
    }
    for (size_t i = 0; i < search->count; i++) {
        msy_tag_risks_add(search->risks, search->files[i].collection, search->files[i].key,
                          "no reachable node has confirmed a copy");
    }
    search->count = 0;
    return status;
}

static meshsync_status risks_visit(void *user, struct msy_view *view,
                                   const struct msy_cstore_place *place,
                                   const meshsync_entry *entry)
{
    struct risks_search *search = user;
    struct msy_reference reference;
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes path = place->path;
    meshsync_bytes key = msy_key_name("");
    uint32_t index = 0;
    meshsync_status status = MESHSYNC_OK;
    if (path.len <= sizeof scratch) {
        (void)msy_path_next(&path, scratch, &key);
    }
    while (status == MESHSYNC_OK &&
           (status = msy_references_next(view, entry, &index, &reference)) == MESHSYNC_OK) {
        const size_t at = search->count++;
        (void)msy_root_write(&reference.root, search->roots[at]);
        memcpy(search->files[at].collection, place->collection.data, place->collection.len);
        search->files[at].collection[place->collection.len] = 0;
        memcpy(search->files[at].key, key.data, key.len);
        search->files[at].key[key.len] = 0;
        if (search->own != NULL &&
            msy_cstore_recheck(search->own->store, &reference.root) != MESHSYNC_OK) {
            msy_tag_risks_add(search->risks, search->files[at].collection, search->files[at].key,
                              "a program has written to its stored copy");
            search->count--;
            search->kept.name[0] = '\0';
        }
        status = search->count == MSY_TAG_RISKS_BATCH ? risks_settle(search) : status;
    }
    return msy_files_ended(status);
}

/* Gets or sets search->kept. A failure only causes a whole check. */
static void risks_exchange_kept(struct risks_search *search, bool sets)
{
    const struct msy_kept_tag given = search->kept;
    const struct msy_files_request request = {.op = MSY_FILES_KEPT_TAG,
                                              .data = msy_bytes(&given, sets ? sizeof given : 0)};
    if (msy_requests_call(search->call.space, &request, &search->kept, sizeof given, NULL) !=
        MESHSYNC_OK) {
        memset(&search->kept, 0, sizeof search->kept);
    }
}

/* Skips the files of the kept tag, and makes the new tag the candidate to replace it. */
static meshsync_status risks_narrow(struct risks_search *search, const struct msy_view *view,
                                    const struct msy_tag *tag)
{
    struct msy_kept_tag *kept = &search->kept;
    struct msy_tag other;
    uint8_t id[MSY_TAG_ID_BYTES];
    risks_exchange_kept(search, false);
    bool is_known =
        msy_tag_resolve(view->txn, view->space, kept->name, &other, NULL) == MESHSYNC_OK;
    if (is_known) { /* Before version 3, an access decision changes what a tag shows. */
        is_known = msy_tag_scoped_id(view->txn, view->space, &other, id) == MESHSYNC_OK &&
                   memcmp(id, kept->id, sizeof id) == 0 &&
                   (other.lists_excluded || !msy_store_has_excluded(view->txn));
    }
    const meshsync_status status = msy_tag_scoped_id(view->txn, view->space, tag, kept->id);
    memcpy(kept->name, tag->name, sizeof kept->name);
    return status == MESHSYNC_OK ? msy_references_compare(&search->scan, view->txn, view->space,
                                                          tag, is_known ? &other : NULL)
                                 : status;
}

/* The same for the tag that the current state would get. */
static meshsync_status risks_narrow_current(struct risks_search *search,
                                            const struct msy_view *view)
{
    struct msy_tag draft = {.name = ""};
    struct msy_buf tips;
    struct msy_cursor in;
    uint64_t entries = 0;
    msy_buf_init(&tips, &search->call.space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    meshsync_status status = msy_cut_write(view->txn, view->space, UINT64_MAX, &tips);
    status = status == MESHSYNC_OK
                 ? msy_collections_digest(view->txn, view->space, draft.digest, &entries)
                 : status;
    msy_cursor_init(&in, msy_buf_bytes(&tips));
    if (status == MESHSYNC_OK && msy_cut_parse_tips(&in, &draft.tips)) {
        status = risks_narrow(search, view, &draft);
    }
    msy_buf_fini(&tips);
    return status;
}

static meshsync_status risks_scan(struct risks_search *search, meshsync_snapshot *snapshot,
                                  const char *version)
{
    struct msy_view *view = &snapshot->view;
    struct msy_tag tag;
    meshsync_status status = MESHSYNC_OK;
    msy_paths_reset(&search->scan.paths, true);
    if (version == NULL) {
        status = risks_narrow_current(search, view);
    } else if (msy_tag_resolve(view->txn, view->space, version, &tag, NULL) == MESHSYNC_OK) {
        status = risks_narrow(search, view, &tag);
    }
    while (status == MESHSYNC_OK &&
           (status = msy_content_call_tick(&search->call)) == MESHSYNC_OK) {
        msy_store_release(snapshot->txn, 0);
        status = msy_references_scan_difference(&search->scan, view, risks_visit, search);
    }
    return status;
}

static meshsync_status risks_find(meshsync_space *space, const char *version, uint64_t *draft_lsn,
                                  struct msy_tag_risks *risks)
{
    const bool is_untagged = draft_lsn != NULL;
    meshsync_snapshot *snapshot = NULL;
    struct risks_search *search = msy_new(&space->node->alloc, sizeof *search);
    if (search == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    search->risks = risks;
    search->is_untagged = search->has_asked = is_untagged;
    msy_paths_init(&search->scan.paths, &space->node->alloc);
    meshsync_status status =
        msy_content_call_begin(&search->call, (meshsync_space *)space->handle, NULL, 0);
    if (status == MESHSYNC_OK) { /* risks_ask() meets any failure again. */
        (void)msy_files_acquire(space, false, &search->own, NULL);
    }
    status = status == MESHSYNC_OK ? msy_references_open(space, version, &snapshot) : status;
    if (status == MESHSYNC_OK) {
        status = is_untagged ? msy_history_last_lsn(snapshot->txn, draft_lsn) : status;
        status = status == MESHSYNC_OK ? risks_scan(search, snapshot, version) : status;
        msy_snapshot_free(snapshot);
    } else if (is_untagged && (msy_references_unreadable(status) || status == MESHSYNC_E_INVALID)) {
        status = MESHSYNC_OK; /* Writing the tag names the cause. */
    } else if (msy_references_unreadable(status)) {
        msy_tag_risks_add(risks, "*", "*", "this node cannot read the tag");
        status = MESHSYNC_OK;
    }
    status = status == MESHSYNC_E_END ? risks_settle(search) : status;
    if (status == MESHSYNC_OK && !is_untagged) {
        risks_exchange_kept(search, true);
    }
    msy_paths_fini(&search->scan.paths);
    msy_pack_hooks.close(search->packs);
    msy_files_release(search->own);
    status = msy_content_call_end(&search->call, status, "tagging", NULL);
    msy_free(&space->node->alloc, search, sizeof *search);
    return status;
}

meshsync_status msy_tag_risks_secure(meshsync_space *space, const char *version, uint64_t *lsn,
                                     struct msy_tag_risks *risks)
{
    return risks_find(space, version, lsn, risks);
}

void msy_tag_risks_end_draft(meshsync_space *space, bool is_written)
{
    const struct msy_files_request request = {.op = MSY_FILES_KEPT_TAG,
                                              .number = is_written ? 1 : 2};
    struct msy_kept_tag unused;
    struct msy_content_call call;
    meshsync_status status = msy_content_call_begin(&call, space->handle, NULL, 0);
    if (status == MESHSYNC_OK) {
        status = msy_requests_call(space, &request, &unused, sizeof unused, NULL);
    }
    (void)msy_content_call_end(&call, status, "tagging", NULL); /* The draft also expires. */
}

meshsync_status msy_tag_risks_find(meshsync_space *space, const char *tag,
                                   struct msy_tag_risks *risks)
{
    return risks_find(space, tag, NULL, risks);
}
