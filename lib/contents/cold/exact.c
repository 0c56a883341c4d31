/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a small content without the rest of its blocks, which a shuffled reader would otherwise
 * download once for each content in them. That needs the nonce of the first block, from an earlier
 * load. The hashes of the content take the place of the blocks' tags. */
#include "base/entropy.h"
#include "cold/tier.h"
#include "secure/aead_part.h"

enum { EXACT_CACHE_ONE_IN = 6 }; /* 8 MiB of nonces, for 16 GiB of blocks. */

/* Objects have random numbers, so the sum identifies a block. A wrong nonce costs one request.
 * Without scattering, two objects whose first blocks collide would collide in all the others. */
static struct msy_cold_nonce *exact_entry(const struct msy_cold *cold, uint64_t id)
{
    struct msy_prng scatter;
    msy_prng_init(&scatter, id);
    return &cold->nonces[msy_prng_next(&scatter) % cold->nonces_count];
}

void msy_cold_exact_learn(struct msy_cold *cold, const struct msy_cold_slot *slot)
{
    if (slot->state != MSY_COLD_READY || slot->root.size == 0 || slot->invalid != 0) {
        return;
    }
    if (cold->nonces == NULL) {
        cold->nonces_count = cold->cache_bytes_max / EXACT_CACHE_ONE_IN / sizeof *cold->nonces;
        cold->nonces = msy_new(cold->alloc, cold->nonces_count * sizeof *cold->nonces);
    }
    for (size_t i = 0; cold->nonces != NULL && i < slot->count; i++) {
        const uint64_t id = slot->blocks.number + slot->blocks.first + i;
        struct msy_cold_nonce *entry = exact_entry(cold, id);
        entry->id = id;
        memcpy(entry->bytes, slot->blocks.data + i * MSY_COLD_STORED_BLOCK_BYTES,
               sizeof entry->bytes);
    }
}

const struct msy_cold_nonce *msy_cold_exact_nonce(const struct msy_cold *cold, uint64_t number,
                                                  uint64_t block)
{
    struct msy_cold_nonce *entry = cold->nonces != NULL ? exact_entry(cold, number + block) : NULL;
    return entry != NULL && entry->id == number + block ? entry : NULL;
}

static uint64_t exact_stored_offset(uint64_t offset)
{
    return offset + offset / MSY_COLD_BLOCK_BYTES * MSY_AEAD_EXTRA_BYTES + MSY_AEAD_NONCE_BYTES;
}

static bool exact_download(const struct msy_cold_slot *slot)
{
    const struct msy_cold_blocks *blocks = &slot->blocks;
    const uint64_t end = slot->offset + slot->root.size;
    const uint64_t first = exact_stored_offset(slot->offset);
    const size_t wanted = exact_stored_offset(end - 1) + 1 - first;
    uint8_t *to = blocks->data + (first - blocks->first * MSY_COLD_STORED_BLOCK_BYTES);
    char name[MSY_COLD_NAME_BYTES];
    size_t len = wanted;
    msy_cold_name(slot->space->keys->names, blocks->number, name);
    if (msy_cold_get(slot->space, name, first, to, &len, &(meshsync_error){0}) != MESHSYNC_OK ||
        len != wanted) {
        return false;
    }
    for (uint64_t at = slot->offset; at < end; at += len) {
        const size_t skip = at % MSY_COLD_BLOCK_BYTES;
        len = end - at;
        uint8_t *sealed = msy_cold_blocks_at(blocks, at, &len) - skip - MSY_AEAD_NONCE_BYTES;
        msy_aead_decrypt_part(sealed, skip, len, slot->space->keys->data);
    }
    return true;
}

static bool exact_is_authentic(const struct msy_cold_slot *slot)
{
    const size_t size = slot->root.size;
    uint8_t *bytes = msy_resize(slot->space->alloc, NULL, 0, size);
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    struct msy_cstore_tree tree;
    struct msy_tree_item chunk;
    size_t at = 0;
    msy_cstore_tree_init(&tree, slot->space->store, &slot->root);
    while (bytes != NULL && at < size &&
           msy_tree_find(&tree.cursor, at, 0, &chunk) == MESHSYNC_OK &&
           chunk.root.size <= size - at) {
        msy_cold_blocks_get(&slot->blocks, slot->offset + at, bytes, chunk.root.size);
        msy_chunks_hash(&(meshsync_bytes){bytes, chunk.root.size}, 1, &hash);
        if (memcmp(hash, chunk.root.id, sizeof hash) != 0) {
            break;
        }
        at += chunk.root.size;
    }
    msy_tree_cursor_fini(&tree.cursor);
    msy_free(slot->space->alloc, bytes, size);
    return at == size;
}

bool msy_cold_exact_load(const struct msy_cold_slot *slot)
{
    struct msy_cold *cold = slot->space->cold;
    msy_cold_lock(cold);
    const struct msy_cold_nonce *nonce =
        msy_cold_exact_nonce(cold, slot->blocks.number, slot->blocks.first);
    if (nonce != NULL) {
        memcpy(slot->blocks.data, nonce->bytes, sizeof nonce->bytes);
    }
    msy_cold_unlock(cold);
    return nonce != NULL && exact_download(slot) && exact_is_authentic(slot);
}
