/* SPDX-License-Identifier: Apache-2.0 */
/* Combines a scan with the base. */
#include "workcopy/edits.h"

#include <inttypes.h>

#include "files/ignore.h"
#include "workcopy/report.h"

static void edits_note(struct msy_wc_call *call, uint64_t count, const char *first, const char *why)
{
    if (count == 1) {
        msy_wc_note(call, "a push leaves out %s: %s", first, why);
    } else if (count > 1) {
        msy_wc_note(call, "a push leaves out %s and %" PRIu64 " more: %s", first, count - 1, why);
    }
}

static meshsync_status edits_select(struct msy_wc_call *call, struct msy_wc_edits *edits,
                                    struct msy_wc_listing *selected)
{
    struct msy_wc_join join = {.listings = {&edits->scan.files, &edits->base, &edits->own}};
    bool matches = edits->only[0] == '\0';
    meshsync_status status = msy_wc_listing_read_file(call, MSY_WC_OWN_NAME, &edits->own);
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        const struct msy_wc_entry *found = join.at[0];
        const bool is_wanted = msy_wc_matches(edits->only, join.path);
        const bool is_pulled = msy_wc_is_selected(call->record.state.only, join.path);
        /* A file that the pull did not select is missing without having been deleted. */
        const bool is_known =
            is_pulled || (found != NULL && found->kind != MSY_CONTENT_DIRECTORY) ||
            msy_ignore_match(msy_buf_bytes(&edits->scan.ignore), msy_key_name(join.path), false);
        const struct msy_wc_entry *entry = is_wanted && is_known ? found : join.at[1];
        if (!is_pulled && entry != NULL && join.at[1] != NULL && edits->unseen[0] == '\0' &&
            !msy_wc_entry_equal(entry, join.at[1]) && !msy_wc_entry_equal(join.at[2], join.at[1])) {
            (void)msy_wc_show(join.path, edits->unseen);
        }
        matches = matches || (is_wanted && (found != NULL || join.at[1] != NULL));
        status = entry != NULL ? msy_wc_listing_add(call, selected, entry) : status;
    }
    if (status == MESHSYNC_OK && !matches) {
        return msy_fail(call->error, MESHSYNC_E_INVALID, "`only` matches no file in %s",
                        call->shown);
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, selected) : status;
}

/* The two sources may disagree on whether a path is a directory. */
static meshsync_status edits_reconcile(struct msy_wc_call *call,
                                       const struct msy_wc_listing *selected,
                                       struct msy_wc_listing *files)
{
    char shown[MSY_WC_SHOWN_BYTES];
    struct msy_wc_entry entry;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < selected->count; i++) {
        msy_wc_listing_at(selected, i, &entry);
        if (!msy_wc_listing_is_parent(selected, i)) {
            status = msy_wc_listing_add(call, files, &entry);
        } else if (entry.kind != MSY_CONTENT_DIRECTORY) {
            status = msy_fail(call->error, MESHSYNC_E_INVALID,
                              "%s in %s would be both a file and a directory; select all of it",
                              msy_wc_show(entry.path, shown), call->shown);
        }
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, files) : status;
}

meshsync_status msy_wc_edits_find(struct msy_wc_call *call, struct msy_wc_edits *edits)
{
    struct msy_wc_scan *scan = &edits->scan;
    struct msy_wc_listing selected = {.count = 0};
    char shown[MSY_WC_SHOWN_BYTES];
    struct msy_wc_entry entry;
    msy_wc_cache_open(&edits->cache, &call->record);
    scan->cache = &edits->cache;
    scan->base = &edits->base;
    meshsync_status status = msy_wc_scan(call, scan);
    if (status != MESHSYNC_OK) {
        msy_wc_cache_close(&edits->cache); /* Saving would drop the files that were not reached. */
        return status;
    }
    edits_note(call, scan->specials, scan->special, "a version holds no sockets, pipes or devices");
    edits_note(call, scan->nodes, scan->node, "a node's directory holds its secret key");
    if (scan->withheld.count > 0) {
        msy_wc_listing_at(&scan->withheld, 0, &entry);
        edits_note(call, scan->withheld.count, msy_wc_show(entry.path, shown),
                   "files that were ignored until a pull changed " MSY_WC_IGNORE_FILE
                   " need a push with `approve`");
    }
    edits->files.is_file = scan->files.is_file;
    if (edits->only[0] == '\0' && call->record.state.only[0] == '\0') {
        edits->files = scan->files;
        scan->files = (struct msy_wc_listing){.is_file = edits->files.is_file};
        return MESHSYNC_OK;
    }
    status = edits_select(call, edits, &selected);
    status = status == MESHSYNC_OK ? edits_reconcile(call, &selected, &edits->files) : status;
    msy_wc_listing_fini(&selected);
    return status;
}

meshsync_status msy_wc_edits_remember(struct msy_wc_call *call, const struct msy_wc_edits *edits)
{
    struct msy_wc_listing own = {.count = 0};
    struct msy_wc_join join = {.listings = {&edits->scan.files, &edits->own}};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_wc_join_next(&join)) {
        const struct msy_wc_entry *entry = join.at[!msy_wc_matches(edits->only, join.path)];
        if (entry != NULL && !msy_wc_is_selected(call->record.state.only, join.path)) {
            status = msy_wc_listing_add(call, &own, entry);
        }
    }
    status = status == MESHSYNC_OK ? msy_wc_listing_finish(call, &own) : status;
    if (status == MESHSYNC_OK && own.count + edits->own.count > 0) {
        status = msy_wc_listing_write_file(call, MSY_WC_OWN_NAME, &own);
    }
    msy_wc_listing_fini(&own);
    return status;
}

void msy_wc_edits_fini(struct msy_wc_edits *edits)
{
    msy_wc_listing_fini(&edits->own);
    msy_wc_cache_save(&edits->cache);
    msy_wc_cache_close(&edits->cache);
    msy_wc_scan_fini(&edits->scan);
    msy_wc_listing_fini(&edits->files);
    msy_wc_listing_fini(&edits->base);
}
