/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that list and verify tags. */
#include <meshsync/version.h>

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "api/tag_publish.h"
#include "node/files_hooks.h"

_Static_assert(sizeof(meshsync_tag) == offsetof(meshsync_tag, clash) + sizeof(int32_t),
               "no padding at the end");

/* ---- Listing ---- */

static meshsync_status list_fill(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_tag *tag, meshsync_tag *full)
{
    const struct msy_leaf_entry record = {.lsn = tag->lsn};
    struct msy_sibling_order order;
    uint64_t at_ms = 0;
    memcpy(full->name, tag->name, sizeof full->name);
    memcpy(full->of, tag->of, sizeof full->of);
    memcpy(full->digest, tag->digest, sizeof full->digest);
    if (tag->note.len > 0) {
        memcpy(full->note, tag->note.data, tag->note.len);
    }
    full->clash = tag->clash ? 1 : 0;
    meshsync_status status = msy_control_order(txn, &record, &order);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_tip tip = {.actor = order.actor, .seq = order.seq};
    full->hlc = order.hlc;
    (void)msy_token_make(&tip, 1, &full->version); /* Cannot fail, because a token always has room
                                                      for one change. */
    status = msy_access_author(txn, space, tag->lsn, full->device, &at_ms);
    return status == MESHSYNC_OK ? msy_device_name(txn, space, full->device, full->device_name)
                                 : status;
}

meshsync_status meshsync_tag_next(meshsync_space *space, const char *after, meshsync_tag *tag,
                                  meshsync_error *error)
{
    meshsync_tag full;
    struct msy_tag found;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(after, "after", error);
    }
    if (status == MESHSYNC_OK && after[0] != '\0') {
        status = msy_check_name(after, "after", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(tag, "tag", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(space->node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    status = msy_tag_next(txn, msy_space_in(txn, space->number), msy_key_name(after), &found);
    if (status == MESHSYNC_OK) {
        status = list_fill(txn, msy_space_in(txn, space->number), &found, &full);
    }
    msy_node_end_read(txn);
    if (status == MESHSYNC_OK) {
        return msy_check_write_sized(tag, &full, sizeof full, "tag", error);
    }
    return status == MESHSYNC_E_END
               ? msy_fail(error, status, "there are no more tags")
               : msy_fail(error, status, "the tags of \"%s\" cannot be read", space->name);
}

/* ---- Verifying ---- */

static meshsync_status check_read(const meshsync_space *space, struct msy_store_txn *txn,
                                  const char *name, meshsync_tag_report *full,
                                  meshsync_error *error)
{
    struct msy_tag tag;
    struct msy_cut cut;
    meshsync_status status =
        msy_tag_resolve(txn, msy_space_in(txn, space->number), name, &tag, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(full->expected, tag.digest, sizeof full->expected);
    msy_cut_init(&cut, &space->node->alloc);
    status = msy_tag_cut(txn, msy_space_in(txn, space->number), &tag, &cut, error);
    if (status == MESHSYNC_OK) {
        status = msy_tag_digest(txn, msy_space_in(txn, space->number), &tag, &cut, full->digest,
                                &full->entries);
        if (status != MESHSYNC_OK) {
            (void)msy_fail(error, status, "the data at the tag \"%s\" cannot be read", name);
        }
    }
    msy_cut_fini(&cut);
    return status;
}

meshsync_status meshsync_tag_check(meshsync_space *space, const char *name,
                                   meshsync_tag_report *report, meshsync_error *error)
{
    meshsync_tag_report full;
    meshsync_error inner;
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(name, "tag name", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(report, "report", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_long_read(space->node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    memset(&full, 0, sizeof full);
    status = check_read(space, txn, name, &full, msy_check_inner(&inner));
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_check_forward(status, &inner, "checking the tag", error);
    }
    const bool matches = memcmp(full.digest, full.expected, sizeof full.digest) == 0;
    status = matches ? msy_files_hooks.check_tag(space, name, &full.files_missing, error) : status;
    status = status == MESHSYNC_OK
                 ? msy_check_write_sized(report, &full, sizeof full, "report", error)
                 : status;
    return status != MESHSYNC_OK || matches
               ? status
               : msy_fail(error, MESHSYNC_E_CONFLICT,
                          "the data at tag \"%s\" differs from what was tagged: values were erased "
                          "since, or the store is damaged; verify the space to find out",
                          name);
}
