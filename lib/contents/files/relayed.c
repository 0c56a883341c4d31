/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the lists of contents to upload to a relay, and to fetch from it on demand. */
#include "files/relayed.h"

#include "files/pack_hooks.h"
#include "node/courier_hooks.h"

meshsync_status msy_relayed_open(struct msy_files_space *own)
{
    const meshsync_status status = msy_files_row_get(own, MSY_ROW_RELAYED, msy_bytes(NULL, 0));
    own->relayed.is_on = status == MESHSYNC_OK;
    msy_courier_hooks.changed(own->files->node, NULL); /* A read may have created the store. */
    own->relayed.has_offers = true;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

void msy_relayed_wake(struct msy_files_space *own)
{
    if (own->relayed.is_on) {
        msy_courier_hooks.changed(own->files->node, NULL);
    }
}

meshsync_status msy_relayed_offer(struct msy_files_space *own, const struct msy_content_root *root)
{
    struct msy_cstore_info info = {.is_complete = false};
    uint8_t key[MSY_ROOT_BYTES];
    const meshsync_status status =
        own->relayed.is_on ? msy_cstore_info(own->store, root, &info) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || !(info.is_complete || info.has_copies)) {
        return status;
    }
    own->relayed.has_offers = true;
    msy_relayed_wake(own);
    return msy_files_row_put(own, MSY_ROW_UNSENT, msy_root_write(root, key), msy_bytes(NULL, 0));
}

meshsync_status msy_relayed_withdraw(struct msy_files_space *own,
                                     const struct msy_content_root *root)
{
    uint8_t key[MSY_ROOT_BYTES];
    return own->relayed.is_on ? msy_files_row_delete(own, MSY_ROW_UNSENT, msy_root_write(root, key))
                              : MESHSYNC_OK;
}

bool msy_relayed_list(struct msy_buf *list, const struct msy_transfer_fetch *fetch)
{
    const struct msy_relayed_want *wants = (const void *)list->data;
    const struct msy_relayed_want want = {
        fetch->root,
        {fetch->first, fetch->count > 0 ? fetch->first + fetch->count : fetch->root.size}};
    for (size_t i = 0; i < list->len / sizeof want; i++) {
        if (wants[i].range.end == want.range.end && wants[i].range.first <= want.range.first &&
            msy_root_compare(&wants[i].root, &want.root) == 0) {
            return false;
        }
    }
    return msy_buf_append(list, &want, sizeof want) == MESHSYNC_OK;
}

void msy_relayed_ask(struct msy_files_space *own, const struct msy_transfer_fetch *fetch)
{
    msy_pack_hooks.ask(own, fetch);
    if (own->relayed.is_on && msy_relayed_list(&own->relayed.wants, fetch)) {
        msy_relayed_wake(own);
    }
}

void msy_relayed_note_fetched(struct msy_files_space *own, const struct msy_content_root *root)
{
    own->relayed.completed[own->relayed.completed_next++] = msy_get_be64(root->id);
}

bool msy_relayed_was_fetched(const struct msy_files_space *own, const struct msy_content_root *root)
{
    bool is_found = false;
    for (size_t i = 0; i <= UINT8_MAX && own->relayed.is_on && !is_found; i++) {
        is_found = own->relayed.completed[i] == msy_get_be64(root->id);
    }
    return is_found;
}
