/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, allocates, frees and writes the pages of an encrypted store. A link names a page's number
 * and version, and both are authenticated, so a page can be neither moved nor replayed. */
#include "store/encrypted.h"

#include <string.h>

#include "secure/aead.h"
#include "secure/crypto.h"
#include "store/lmdb_size_limit.h"

enum {
    PAGES_ROW_BYTES = MSY_BNODE_BYTES + MSY_AEAD_EXTRA_BYTES,
    PAGES_DISK_BYTES = 4096 + 64, /* With its entry in LMDB's tree. */
    PAGES_DIRTY_SHARE = 8         /* Dirty pages may take this fraction of the limit on pins. */
};

static size_t pages_min(size_t a, size_t b)
{
    return a < b ? a : b;
}

static uint64_t pages_for(size_t len)
{
    return (len + MSY_BNODE_BYTES - 1) / MSY_BNODE_BYTES;
}

/* Writes a link, which is also the page's associated data. Returns the key of the page's row. */
static meshsync_bytes pages_link(uint8_t *link, uint64_t number, uint64_t version)
{
    msy_put_be64(link, number);
    msy_put_be64(link + 8, version);
    return msy_bytes(link, 8);
}

/* ---- Reading ---- */

static meshsync_status pages_decrypt(struct msy_encrypted_txn *txn, const struct msy_page_id *id,
                                     uint8_t *out)
{
    uint8_t link[MSY_BNODE_LINK_BYTES];
    meshsync_bytes row = {NULL, 0};
    const meshsync_bytes key = pages_link(link, id->number, id->version);
    const meshsync_status status = txn->below->ops->get(txn->below, MSY_ENCRYPTED_PAGES, key, &row);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        msy_store_fail(&txn->head, txn->below->failed);
        return status;
    }
    /* Both buffers are likely to be outside the processor's cache. */
    for (size_t at = 0; row.len == PAGES_ROW_BYTES && at < MSY_BNODE_BYTES; at += 64) {
        __builtin_prefetch(row.data + at);
        __builtin_prefetch(out + at, 1);
    }
    return row.len == PAGES_ROW_BYTES &&
                   msy_aead_open(out, row, msy_bytes(link, sizeof link), txn->store->keys->pages)
               ? MESHSYNC_OK
               : MESHSYNC_E_STORE_CORRUPT;
}

static meshsync_status pages_load(struct msy_encrypted_txn *txn, const struct msy_page_id *id,
                                  bool is_node, struct msy_cached_page **out);

/* Reads bytes that may span pages. Partly used pages are cached, for the adjacent ranges. */
static meshsync_status pages_fill(struct msy_encrypted_txn *txn, struct msy_cached_page *page)
{
    struct msy_page_id one = {page->id.number, page->id.version, 0, MSY_BNODE_BYTES};
    meshsync_status status = MESHSYNC_OK;
    size_t at = page->id.at;
    for (size_t done = 0; done < page->id.len && status == MESHSYNC_OK; one.number++) {
        const size_t len = pages_min(MSY_BNODE_BYTES - at, page->id.len - done);
        struct msy_cached_page *part = NULL;
        status = len == MSY_BNODE_BYTES ? pages_decrypt(txn, &one, page->bytes + done)
                                        : pages_load(txn, &one, false, &part);
        if (part != NULL) {
            memcpy(page->bytes + done, part->bytes + at, len);
            msy_page_cache_drop(&txn->store->cache, part);
        }
        done += len;
        at = 0;
    }
    return status;
}

static struct msy_cached_page *pages_dirty(const struct msy_encrypted_txn *txn,
                                           const struct msy_page_id *id)
{
    return id->version == txn->version ? msy_page_pins_find(&txn->dirty, id) : NULL;
}

static meshsync_status pages_load(struct msy_encrypted_txn *txn, const struct msy_page_id *id,
                                  bool is_node, struct msy_cached_page **out)
{
    struct msy_page_cache *cache = &txn->store->cache;
    *out = pages_dirty(txn, id);
    if (*out != NULL) {
        (void)atomic_fetch_add(&(*out)->refs, 1);
        return MESHSYNC_OK;
    }
    *out = msy_page_cache_find(cache, id);
    if (*out != NULL) {
        return MESHSYNC_OK;
    }
    struct msy_cached_page *page = msy_page_cache_new(cache, id);
    const meshsync_status status = page != NULL ? pages_fill(txn, page) : MESHSYNC_E_NO_MEMORY;
    if (status != MESHSYNC_OK) {
        msy_page_cache_drop(cache, page);
        return status;
    }
    page->is_node = is_node && msy_bnode_valid(page->bytes);
    msy_page_cache_add(cache, page);
    *out = page;
    return MESHSYNC_OK;
}

static meshsync_status pages_pin(struct msy_encrypted_txn *txn, const struct msy_page_id *id,
                                 bool is_node, struct msy_cached_page **page)
{
    *page = msy_page_pins_find(txn->head.pins, id);
    if (*page != NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = pages_load(txn, id, is_node, page);
    return status == MESHSYNC_OK ? msy_page_pins_add(txn->head.pins, *page) : status;
}

static bool pages_is_child(const uint8_t *parent, const struct msy_cached_page *page)
{
    return page->is_node &&
           (parent == NULL || msy_bnode_level(page->bytes) + 1 == msy_bnode_level(parent));
}

meshsync_status msy_encrypted_load_node(struct msy_encrypted_txn *txn, const uint8_t *parent,
                                        const uint8_t *link, struct msy_cached_page **page)
{
    const struct msy_page_id id = msy_encrypted_id(link, MSY_BNODE_BYTES);
    const meshsync_status status = pages_load(txn, &id, true, page);
    if (status == MESHSYNC_OK && !pages_is_child(parent, *page)) {
        msy_page_cache_drop(&txn->store->cache, *page);
        *page = NULL;
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return status;
}

meshsync_status msy_encrypted_pin_node(struct msy_encrypted_txn *txn, const uint8_t *parent,
                                       const uint8_t *link, struct msy_cached_page **page)
{
    const struct msy_page_id id = msy_encrypted_id(link, MSY_BNODE_BYTES);
    const meshsync_status status = pages_pin(txn, &id, true, page);
    return status == MESHSYNC_OK && !pages_is_child(parent, *page) ? MESHSYNC_E_STORE_CORRUPT
                                                                   : status;
}

meshsync_status msy_encrypted_pin_bytes(struct msy_encrypted_txn *txn, const struct msy_page_id *id,
                                        struct msy_cached_page **page)
{
    return pages_pin(txn, id, false, page);
}

/* ---- Changing ---- */

static meshsync_status pages_new_dirty(struct msy_encrypted_txn *txn, uint64_t number, size_t len,
                                       uint8_t *link, struct msy_cached_page **page)
{
    const struct msy_page_id id = {number, txn->version, 0, (uint32_t)len};
    (void)pages_link(link, number, txn->version);
    *page = msy_page_cache_new(&txn->store->cache, &id);
    return *page != NULL ? msy_page_pins_add(&txn->dirty, *page) : MESHSYNC_E_NO_MEMORY;
}

meshsync_status msy_encrypted_touch(struct msy_encrypted_txn *txn, const uint8_t *parent,
                                    uint8_t *link, struct msy_cached_page **page)
{
    const struct msy_page_id id = msy_encrypted_id(link, MSY_BNODE_BYTES);
    struct msy_cached_page *old = NULL;
    *page = pages_dirty(txn, &id);
    if (*page != NULL) {
        return pages_is_child(parent, *page) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    }
    meshsync_status status = msy_encrypted_load_node(txn, parent, link, &old);
    if (status == MESHSYNC_OK) {
        status = pages_new_dirty(txn, id.number, MSY_BNODE_BYTES, link, page);
    }
    if (status == MESHSYNC_OK) {
        memcpy((*page)->bytes, old->bytes, MSY_BNODE_BYTES);
        (*page)->is_node = true;
    }
    msy_page_cache_drop(&txn->store->cache, old);
    return status;
}

/* Numbers are never reused, because LMDB already reuses the space of deleted rows. */
meshsync_status msy_encrypted_allocate(struct msy_encrypted_txn *txn, size_t len, uint8_t *link,
                                       struct msy_cached_page **page)
{
    const uint64_t last = msy_get_be64(txn->roots.last_page);
    msy_put_be64(txn->roots.last_page, last + pages_for(len));
    return pages_new_dirty(txn, last + 1, len, link, page);
}

meshsync_status msy_encrypted_free(struct msy_encrypted_txn *txn, const struct msy_page_id *id)
{
    struct msy_cached_page *dirty = pages_dirty(txn, id);
    const uint64_t count = id->number <= txn->written_page ? pages_for(id->len) : 0;
    meshsync_status status = MESHSYNC_OK;
    if (dirty != NULL) {
        dirty->freed = true;
    }
    for (uint64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        uint8_t link[MSY_BNODE_LINK_BYTES];
        status =
            msy_store_del(txn->below, MSY_ENCRYPTED_PAGES, pages_link(link, id->number + i, 0));
        /* A damaged value can still be replaced. */
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status;
}

static meshsync_status pages_write(struct msy_encrypted_txn *txn,
                                   const struct msy_cached_page *page)
{
    const enum msy_put_mode mode =
        page->id.number > txn->written_page ? MSY_PUT_APPEND : MSY_PUT_ANY;
    for (size_t at = 0; at < page->id.len; at += MSY_BNODE_BYTES) {
        uint8_t link[MSY_BNODE_LINK_BYTES];
        uint8_t *row = NULL;
        const uint8_t *plain = page->bytes + at;
        const size_t len = page->id.len - at;
        const meshsync_bytes key =
            pages_link(link, page->id.number + at / MSY_BNODE_BYTES, txn->version);
        const meshsync_status status =
            msy_store_reserve(txn->below, MSY_ENCRYPTED_PAGES, key, PAGES_ROW_BYTES, mode, &row);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_INVALID ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        if (len <
            MSY_BNODE_BYTES) { /* LMDB's dirty pages are private memory, not the file's map. */
            memset(row, 0, PAGES_ROW_BYTES);
            plain = memcpy(row + MSY_AEAD_NONCE_BYTES, plain, len);
        }
        msy_aead_seal(row, msy_bytes(plain, MSY_BNODE_BYTES), msy_bytes(link, sizeof link),
                      txn->store->keys->pages);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_encrypted_write_dirty(struct msy_encrypted_txn *txn)
{
    struct msy_lmdb_txn *lmdb = (struct msy_lmdb_txn *)txn->below;
    const uint64_t room_after = lmdb->room_bytes == UINT64_MAX ? UINT64_MAX : 0;
    meshsync_status status = MESHSYNC_OK;
    lmdb->room_bytes = UINT64_MAX; /* The room was checked when the rows were put. */
    for (uint32_t i = 0; i < txn->dirty.count && status == MESHSYNC_OK; i++) {
        struct msy_cached_page *page = txn->dirty.items[i].page;
        if (!page->freed) {
            status = pages_write(txn, page);
            msy_page_cache_add(&txn->store->cache, page);
        }
    }
    lmdb->room_bytes = room_after;
    msy_page_pins_fini(&txn->dirty);
    txn->version = 0;
    txn->written_page = msy_get_be64(txn->roots.last_page);
    msy_store_fail(&txn->head, status);
    return status;
}

meshsync_status msy_encrypted_check_room(struct msy_encrypted_txn *txn, size_t value_len)
{
    struct msy_lmdb_txn *lmdb = (struct msy_lmdb_txn *)txn->below;
    const uint64_t pending = msy_get_be64(txn->roots.last_page) - txn->written_page;
    const uint64_t own = (pages_for(value_len) + 1) * PAGES_DISK_BYTES;
    uint64_t need = own + pending * PAGES_DISK_BYTES;
    if (need <= lmdb->room_bytes) {
        return MESHSYNC_OK;
    }
    lmdb->head.uses_reserve = txn->head.uses_reserve;
    meshsync_status status = msy_lmdb_check_room(lmdb, need);
    if (status != MESHSYNC_OK && lmdb->head.failed == MESHSYNC_OK && pending > 0) {
        need = own; /* Some of the new pages may be free again. Writing them gives the true size. */
        status = msy_encrypted_write_dirty(txn);
        status = status == MESHSYNC_OK ? msy_lmdb_check_room(lmdb, need) : status;
    }
    lmdb->room_bytes += status == MESHSYNC_OK ? need : 0;
    msy_store_fail(&txn->head, lmdb->head.failed);
    return status;
}

meshsync_status msy_encrypted_prepare(struct msy_encrypted_txn *txn)
{
    const uint64_t bytes_max = txn->store->cache.pinned_bytes_max / PAGES_DIRTY_SHARE;
    const meshsync_status status =
        msy_page_pins_bytes(&txn->dirty) > bytes_max ? msy_encrypted_write_dirty(txn) : MESHSYNC_OK;
    /* A counter would repeat after an abort or a restore. */
    while (txn->version == 0) {
        const struct msy_entropy entropy = msy_crypto_entropy();
        entropy.fill(entropy.user, &txn->version, sizeof txn->version);
    }
    txn->changed = true;
    return status;
}
