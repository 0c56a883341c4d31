/* SPDX-License-Identifier: Apache-2.0 */
/* Names, encrypts and batches blobs. */
#include "courier/blob_state.h"

#include <stdlib.h>

#include "files/policy.h"

void msy_blobs_free(struct msy_blobs *blobs)
{
    if (blobs != NULL) {
        msy_guarded_free(blobs->secret);
        msy_buf_fini(&blobs->base_chunks);
        msy_buf_fini(&blobs->suspects);
        msy_buf_fini(&blobs->renewal.listed);
        msy_tree_cursor_fini(&blobs->renewal.walk.tree);
        msy_free(&blobs->courier->node->alloc, blobs, sizeof *blobs);
    }
}

static void blob_derive(const struct msy_blobs *blobs, uint8_t secret, const char *label,
                        const struct msy_content_root *part, uint8_t *out)
{
    uint8_t root[MSY_ROOT_BYTES];
    msy_derive_key(out, blobs->secret + (size_t)secret * MSY_AEAD_KEY_BYTES, label,
                   msy_root_write(part, root));
}

void msy_blob_name(const struct msy_blobs *blobs, uint8_t secret,
                   const struct msy_content_root *part, uint8_t *name)
{
    blob_derive(blobs, secret, "meshsync blob name 1", part, name);
}

int msy_blob_mark_compare(const void *a, const void *b)
{
    return memcmp(a, b, MSY_BLOB_MARK_BYTES);
}

bool msy_blob_is_marked(const struct msy_buf *sorted_marks, const uint8_t *name)
{
    return sorted_marks->len > 0 &&
           bsearch(name, sorted_marks->data, sorted_marks->len / MSY_BLOB_MARK_BYTES,
                   MSY_BLOB_MARK_BYTES, msy_blob_mark_compare) != NULL;
}

meshsync_bytes msy_blob_seal(struct msy_blobs *blobs, const struct msy_content_root *part,
                             meshsync_bytes plain)
{
    uint8_t key[MSY_AEAD_KEY_BYTES];
    blob_derive(blobs, 0, "meshsync blob key 1", part, key);
    msy_aead_seal(blobs->buffer, plain, msy_bytes(part->id, sizeof part->id), key);
    msy_wipe(key, sizeof key);
    return msy_bytes(blobs->buffer, plain.len + MSY_AEAD_EXTRA_BYTES);
}

static bool blob_open(struct msy_blobs *blobs, uint8_t secret, const struct msy_content_root *part,
                      meshsync_bytes sealed, meshsync_bytes *plain)
{
    uint8_t key[MSY_AEAD_KEY_BYTES];
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    blobs->courier->in_bytes += sealed.len;
    if (sealed.len <= MSY_AEAD_EXTRA_BYTES || sealed.len > sizeof blobs->buffer) {
        return false;
    }
    blob_derive(blobs, secret, "meshsync blob key 1", part, key);
    const bool opens =
        msy_aead_open(blobs->buffer, sealed, msy_bytes(part->id, sizeof part->id), key);
    msy_wipe(key, sizeof key);
    *plain = msy_bytes(blobs->buffer, sealed.len - MSY_AEAD_EXTRA_BYTES);
    if (!opens || part->levels > 0) {
        return opens && msy_list_verify(part, *plain);
    }
    msy_chunks_hash(plain, 1, &hash); /* Any member could have sealed other bytes. */
    return plain->len == part->size && memcmp(hash, part->id, sizeof hash) == 0;
}

bool msy_blob_open(struct msy_blobs *blobs, const struct msy_content_root *part,
                   meshsync_bytes sealed, meshsync_bytes *plain)
{
    return blob_open(blobs, 0, part, sealed, plain);
}

bool msy_blob_open_item(struct msy_blobs *blobs, const struct msy_blob_item *blob,
                        meshsync_bytes sealed, meshsync_bytes *plain)
{
    return blob_open(blobs, blob->secret, &blob->item.root, sealed, plain);
}

bool msy_blobs_have_news(const struct msy_blobs *blobs)
{
    const struct msy_courier *courier = blobs->courier;
    /* Only the end of a step reports a problem. */
    const bool has_problem = !courier->complete || courier->staying ||
                             courier->ledger.at.stuck != 0 || blobs->has_oversized ||
                             blobs->refusal.status != MESHSYNC_OK;
    return has_problem || courier->check_in == NULL || courier->check_in(courier->user) ||
           msy_mailbox_state(courier->client)->last != courier->ledger.at.cursor ||
           msy_node_mono_ms(courier->node) >= courier->due_ms;
}

bool msy_blobs_turn_is_over(const struct msy_blobs *blobs, bool other_has_work)
{
    const uint64_t now_ms = msy_node_mono_ms(blobs->courier->node);
    return (msy_blobs_have_news(blobs) && now_ms >= blobs->turn_min_ms) ||
           (other_has_work && now_ms >= blobs->turn_max_ms);
}

bool msy_blobs_are_tight(const struct msy_blobs *blobs)
{
    const struct msy_mailbox_state *state = msy_mailbox_state(blobs->courier->client);
    return 2 * state->blob_bytes + state->envelope_bytes > state->quota_bytes / 4 * 3;
}

void msy_blobs_add(struct msy_blobs *blobs, const struct msy_blob_item *item)
{
    const struct msy_content_root *part = &item->item.root;
    msy_blob_name(blobs, item->secret, part,
                  blobs->names + (size_t)blobs->count * MSY_BLOB_NAME_BYTES);
    blobs->batch[blobs->count++] = *item;
    blobs->bytes += part->levels == 0 ? part->size : 0;
}

bool msy_blobs_have_room(const struct msy_blobs *blobs)
{
    return blobs->count + MSY_CONTENT_LEVELS_MAX < MSY_BLOBS_BATCH_MAX &&
           blobs->bytes < MSY_BLOBS_BATCH_BYTES_MAX;
}

meshsync_status msy_blobs_add_next(struct msy_blobs *blobs, struct msy_tree_cursor *tree,
                                   uint64_t *offset)
{
    struct msy_blob_item next = {.content = tree->root};
    meshsync_status status = MESHSYNC_OK;
    for (int level = tree->root.levels; level >= 0 && status == MESHSYNC_OK; level--) {
        status = msy_tree_find(tree, *offset, (uint8_t)level, &next.item);
        if (status == MESHSYNC_OK && next.item.offset == *offset) {
            msy_blobs_add(blobs, &next);
        }
    }
    *offset = next.item.offset + next.item.root.size * next.item.repeats;
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_blobs_take_turn(struct msy_blobs *blobs)
{
    msy_files_take_turn(blobs->own->files);
    return blobs->own->is_attached && !msy_progress_closing(&blobs->courier->node->progress)
               ? MESHSYNC_OK
               : MESHSYNC_E_CANCELLED;
}

meshsync_status msy_blobs_is_current(struct msy_blobs *blobs, const struct msy_cstore_info *info,
                                     bool *is_current)
{
    *is_current = info->is_live;
    return info->is_live || !info->is_used
               ? MESHSYNC_OK
               : msy_policy_is_tagged(blobs->own, &info->root, is_current);
}
