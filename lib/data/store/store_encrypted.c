/* SPDX-License-Identifier: Apache-2.0 */
/* Opens an encrypted store, derives its keys, and begins and ends its transactions. */
#include "store/encrypted.h"

#include <string.h>

#include "base/error.h"
#include "secure/aead.h"
#include "secure/crypto.h"
#include "store/lmdb_size_limit.h"

enum {
    ENCRYPTED_LAYOUT = 1,
    ENCRYPTED_ROOTS_BYTES = sizeof(struct msy_encrypted_roots) + MSY_AEAD_EXTRA_BYTES
};

/* The row MSY_ENCRYPTED_META_SALT. Its checksum tells damage from a wrong key. */
struct encrypted_salt {
    uint8_t layout;
    uint8_t salt[32];
    uint8_t check[MSY_STORE_SECRET_BYTES];
};

static meshsync_status encrypted_put(struct msy_store_txn *lmdb, const char *name,
                                     const void *value, size_t len)
{
    return msy_store_put(lmdb, MSY_TABLE_META, msy_key_name(name), msy_bytes(value, len),
                         MSY_PUT_ANY);
}

static meshsync_status encrypted_write_roots(const struct msy_encrypted_store *store,
                                             struct msy_store_txn *lmdb,
                                             const struct msy_encrypted_roots *roots)
{
    uint8_t row[ENCRYPTED_ROOTS_BYTES];
    msy_aead_seal(row, msy_bytes(roots, sizeof *roots), msy_key_name(MSY_ENCRYPTED_META_ROOTS),
                  store->keys->roots);
    ((struct msy_lmdb_txn *)lmdb)->room_bytes = UINT64_MAX; /* A full store can still delete. */
    return encrypted_put(lmdb, MSY_ENCRYPTED_META_ROOTS, row, sizeof row);
}

static meshsync_status encrypted_read_roots(struct msy_encrypted_txn *txn)
{
    const meshsync_bytes name = msy_key_name(MSY_ENCRYPTED_META_ROOTS);
    const uint64_t commit = txn->below->mode == MSY_TXN_READ ? msy_lmdb_txn_id(txn->below) : 0;
    meshsync_bytes row;
    if (commit != 0 && commit == txn->roots_commit) {
        return MESHSYNC_OK;
    }
    txn->roots_commit = 0;
    const meshsync_status status = msy_store_get(txn->below, MSY_TABLE_META, name, &row);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    if (row.len != ENCRYPTED_ROOTS_BYTES ||
        !msy_aead_open((uint8_t *)&txn->roots, row, name, txn->store->keys->roots)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    txn->roots_commit = commit;
    return MESHSYNC_OK;
}

/* ---- Transactions ---- */

static void encrypted_free_txn(struct msy_encrypted_txn *txn)
{
    while (txn->idle != NULL) {
        struct msy_encrypted_iter *iter = txn->idle;
        txn->idle = iter->next;
        msy_free(txn->store->alloc, iter, sizeof *iter);
    }
    msy_page_pins_fini(&txn->pins);
    msy_free(txn->store->alloc, txn, sizeof *txn);
}

static void encrypted_abort(struct msy_store_txn *base)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base;
    struct msy_encrypted_store *store = txn->store;
    msy_store_abort(txn->below);
    /* If a cursor is still open, leak the transaction, because the cursor refers to it. */
    MSY_ASSERT(txn->pins.paths == NULL);
    if (txn->pins.paths != NULL) {
        return;
    }
    if (txn->changed) {
        msy_page_pins_fini(&txn->dirty);
        txn->changed = false;
        txn->version = 0;
    }
    msy_page_pins_recycle(&txn->pins);
    (void)pthread_mutex_lock(&store->lock);
    const bool keeps = store->idle_count < MSY_LMDB_IDLE_MAX;
    if (keeps) {
        txn->next = store->idle;
        store->idle = txn;
        store->idle_count++;
    }
    (void)pthread_mutex_unlock(&store->lock);
    if (!keeps) {
        encrypted_free_txn(txn);
    }
}

/* Takes ownership of `below`, even on failure. */
static meshsync_status encrypted_wrap(struct msy_encrypted_store *store,
                                      struct msy_store_txn *below, struct msy_store_txn **out)
{
    (void)pthread_mutex_lock(&store->lock);
    struct msy_encrypted_txn *txn = store->idle;
    if (txn != NULL) {
        store->idle = txn->next;
        store->idle_count--;
    }
    (void)pthread_mutex_unlock(&store->lock);
    txn = txn != NULL ? txn : msy_new(store->alloc, sizeof *txn);
    if (txn == NULL) {
        msy_store_abort(below);
        return MESHSYNC_E_NO_MEMORY;
    }
    txn->store = store;
    txn->below = below;
    txn->head.pins = &txn->pins;
    txn->pins.cache = txn->dirty.cache = &store->cache;
    const meshsync_status status = encrypted_read_roots(txn);
    if (status != MESHSYNC_OK) {
        encrypted_abort(&txn->head);
        return status;
    }
    txn->written_page = msy_get_be64(txn->roots.last_page);
    *out = &txn->head;
    return MESHSYNC_OK;
}

static meshsync_status encrypted_begin(struct msy_store *base, enum msy_txn_mode mode,
                                       struct msy_store_txn **out)
{
    struct msy_encrypted_store *store = (struct msy_encrypted_store *)base;
    struct msy_store_txn *below = NULL;
    const meshsync_status status = msy_store_begin(store->below, mode, &below);
    return status == MESHSYNC_OK ? encrypted_wrap(store, below, out) : status;
}

static meshsync_status encrypted_share(struct msy_store_txn *base, struct msy_store_txn **out)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base;
    struct msy_store_txn *below = NULL;
    const meshsync_status status = msy_store_share(txn->below, &below);
    return status == MESHSYNC_OK ? encrypted_wrap(txn->store, below, out) : status;
}

static meshsync_status encrypted_commit(struct msy_store_txn *base)
{
    struct msy_encrypted_txn *txn = (struct msy_encrypted_txn *)base;
    meshsync_status status = txn->changed ? msy_encrypted_write_dirty(txn) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && txn->changed) {
        status = encrypted_write_roots(txn->store, txn->below, &txn->roots);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_commit(txn->below);
        txn->below = NULL;
    }
    encrypted_abort(base);
    return status;
}

static uint64_t encrypted_spare(struct msy_store_txn *base)
{
    const struct msy_encrypted_txn *txn = (const struct msy_encrypted_txn *)base;
    const uint64_t pending =
        (msy_get_be64(txn->roots.last_page) - txn->written_page) * MSY_BNODE_BYTES;
    const uint64_t spare = msy_lmdb_spare(txn->below);
    return spare > pending ? spare - pending : 0;
}

meshsync_status msy_encrypted_stats(struct msy_store_txn *txn, struct msy_store_stats *stats)
{
    const meshsync_status status = msy_lmdb_snapshot_stats(msy_encrypted_below(txn), stats);
    if (txn->pins != NULL) {
        for (int i = 0; i < MSY_TABLE_COUNT; i++) {
            stats->entries[i] =
                msy_get_be64(((struct msy_encrypted_txn *)txn)->roots.tables[i].entries);
        }
        stats->cached_bytes = txn->pins->cache->bytes;
        stats->pinned_bytes_peak = txn->pins->cache->pinned_bytes_peak;
    }
    return status;
}

static void encrypted_close(struct msy_store *base)
{
    struct msy_encrypted_store *store = (struct msy_encrypted_store *)base;
    while (store->idle != NULL) {
        struct msy_encrypted_txn *txn = store->idle;
        store->idle = txn->next;
        encrypted_free_txn(txn);
    }
    msy_page_cache_fini(&store->cache);
    msy_guarded_free(store->keys);
    (void)pthread_mutex_destroy(&store->lock);
    msy_free(store->alloc, store, sizeof *store);
}

/* The journaled store sends the operations on the file as a whole directly to LMDB. */
static const struct msy_store_ops encrypted_ops = {
    .close = encrypted_close,
    .begin = encrypted_begin,
    .commit = encrypted_commit,
    .abort = encrypted_abort,
    .get = msy_encrypted_get,
    .get_range = msy_encrypted_get_range,
    .reserve = msy_encrypted_reserve,
    .del = msy_encrypted_del,
    .iter_open = msy_encrypted_iter_open,
    .iter_close = msy_encrypted_iter_close,
    .move = msy_encrypted_move,
    .share = encrypted_share,
    .look = msy_encrypted_look,
    .checksum_ok = msy_encrypted_checksum_ok,
    .spare = encrypted_spare,
};

/* ---- Opening ---- */

static void encrypted_derive(uint8_t *out, const uint8_t *key, const char *label,
                             const struct encrypted_salt *salt)
{
    const meshsync_bytes parts[] = {msy_key_name(label), {salt->salt, sizeof salt->salt}};
    msy_hash_keyed(out, MSY_STORE_SECRET_BYTES, msy_bytes(key, MSY_STORE_SECRET_BYTES), parts, 2);
}

bool msy_encrypted_keys_of(meshsync_bytes row, const uint8_t *key, struct msy_encrypted_keys *keys)
{
    struct encrypted_salt salt;
    uint8_t check[sizeof salt.check];
    if (row.len != sizeof salt) {
        return false;
    }
    memcpy(&salt, row.data, sizeof salt);
    encrypted_derive(keys->pages, key, "meshsync store pages", &salt);
    encrypted_derive(keys->roots, key, "meshsync store roots", &salt);
    encrypted_derive(keys->journal, key, "meshsync store journal", &salt);
    encrypted_derive(check, key, "meshsync store check", &salt);
    return msy_secret_equal(check, salt.check, sizeof check);
}

static meshsync_status encrypted_create(const struct msy_encrypted_store *store,
                                        const struct encrypted_salt *salt)
{
    static const struct msy_encrypted_roots empty;
    struct msy_store_txn *txn = NULL;
    uint8_t format[4];
    uint8_t needs[4];
    msy_put_be32(format, MSY_SCHEMA_VERSION_MAX);
    msy_put_be32(needs, MSY_META_NEEDS_ENCRYPTED);
    const meshsync_status status = msy_store_begin(store->below, MSY_TXN_WRITE, &txn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_store_fail(txn, encrypted_put(txn, MSY_META_FORMAT, format, sizeof format));
    msy_store_fail(txn, encrypted_put(txn, MSY_META_NEEDS, needs, sizeof needs));
    msy_store_fail(txn, encrypted_put(txn, MSY_ENCRYPTED_META_SALT, salt, sizeof *salt));
    msy_store_fail(txn, encrypted_write_roots(store, txn, &empty));
    return msy_store_commit(txn);
}

/* Reads the salt. Leaves salt->layout 0 for a plain store. */
static meshsync_status encrypted_inspect(struct msy_store *lmdb, struct encrypted_salt *salt)
{
    struct msy_store_txn *txn = NULL;
    meshsync_bytes row;
    meshsync_status status = msy_store_begin(lmdb, MSY_TXN_READ, &txn);
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_ENCRYPTED_META_SALT), &row);
    }
    if (status == MESHSYNC_OK && row.len == sizeof *salt && row.data[0] == ENCRYPTED_LAYOUT) {
        memcpy(salt, row.data, sizeof *salt);
    } else if (status == MESHSYNC_OK) {
        status = MESHSYNC_E_STORE_VERSION;
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_ENCRYPTED_META_ROOTS), &row);
        status = status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    msy_store_abort(txn);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Returns E_SECRET unless a plain store may become an encrypted one. */
static meshsync_status encrypted_check_new(struct msy_store *lmdb, bool has_journal)
{
    struct msy_store_stats stats;
    meshsync_status status = has_journal ? MESHSYNC_E_SECRET : msy_store_get_stats(lmdb, &stats);
    for (int i = 0; i < MSY_TABLE_COUNT && status == MESHSYNC_OK; i++) {
        status = stats.entries[i] == 0 ? MESHSYNC_OK : MESHSYNC_E_SECRET;
    }
    return status == MESHSYNC_OK && lmdb->read_only ? MESHSYNC_E_NOT_FOUND : status;
}

static meshsync_status encrypted_unlock(struct msy_encrypted_store *store, const uint8_t *key,
                                        struct encrypted_salt *salt)
{
    const struct msy_entropy entropy = msy_crypto_entropy();
    store->keys = msy_guarded_new(sizeof *store->keys);
    if (store->keys == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (salt->layout == 0) {
        entropy.fill(entropy.user, salt->salt, sizeof salt->salt);
    }
    const bool fits = msy_encrypted_keys_of(msy_bytes(salt, sizeof *salt), key, store->keys);
    if (salt->layout != 0) {
        return fits ? MESHSYNC_OK : MESHSYNC_E_SECRET;
    }
    salt->layout = ENCRYPTED_LAYOUT;
    encrypted_derive(salt->check, key, "meshsync store check", salt);
    return encrypted_create(store, salt);
}

static meshsync_status encrypted_new(struct msy_store *lmdb,
                                     const struct msy_store_options *options,
                                     struct encrypted_salt *salt, struct msy_store **rows)
{
    struct msy_encrypted_store *store = msy_new(options->alloc, sizeof *store);
    if (store == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    store->head.ops = &encrypted_ops;
    store->head.read_only = lmdb->read_only;
    store->head.checksummed = true;
    store->head.encrypted = true;
    store->alloc = options->alloc;
    store->below = lmdb;
    store->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    meshsync_status status = msy_crypto_init();
    if (status == MESHSYNC_OK) {
        status = msy_page_cache_init(&store->cache, options->alloc, options->pinned_bytes_max);
    }
    status = status == MESHSYNC_OK ? encrypted_unlock(store, options->key, salt) : status;
    if (status == MESHSYNC_OK) {
        *rows = &store->head;
    } else {
        encrypted_close(&store->head);
    }
    return status;
}

meshsync_status msy_encrypted_open(struct msy_store *lmdb, const struct msy_store_options *options,
                                   bool has_journal, struct msy_store **rows, meshsync_error *error)
{
    struct encrypted_salt salt = {0};
    meshsync_status status = encrypted_inspect(lmdb, &salt);
    *rows = lmdb;
    if (status == MESHSYNC_OK && options->key == NULL) {
        status = salt.layout == 0 ? MESHSYNC_OK : MESHSYNC_E_SECRET;
    } else if (status == MESHSYNC_OK) {
        status = salt.layout == 0 ? encrypted_check_new(lmdb, has_journal) : MESHSYNC_OK;
        status = status == MESHSYNC_OK ? encrypted_new(lmdb, options, &salt, rows) : status;
    }
    if (status == MESHSYNC_OK) {
        return MESHSYNC_OK;
    }
    if (lmdb->suspect) { /* The next open must still check the log. */
        ((struct msy_lmdb_store *)lmdb)->unsure = true;
    }
    return status != MESHSYNC_E_SECRET
               ? msy_fail(error, status, "%s", meshsync_strerror(status))
               : msy_fail(error, status, "it is %s: restore the identity.key that belongs to it",
                          salt.layout == 0       ? "not encrypted, but should be"
                          : options->key == NULL ? "encrypted, and its key is missing"
                                                 : "encrypted with another key");
}
