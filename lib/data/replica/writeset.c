/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the write set: a hash table of the leaves that a batch touches, and the batched
 * updates of the digests. */
#include "replica/writeset.h"

#include "base/dynamic_array.h"
#include "base/error.h"
#include "replica/writeset_sort.h"
#include "state/state.h"
#include "store/prefetch.h"

enum { WRITESET_SLOTS_MIN = 1024 };
/* A slot holds a leaf's position plus 1 in these bits, and a part of its hash in the others. A
 * search thus rarely touches another leaf. */
enum { WRITESET_POSITION_MASK = 2 * MSY_WS_POOL_ROWS * MSY_WS_POOL_LEAVES - 1 };
_Static_assert((WRITESET_POSITION_MASK & (WRITESET_POSITION_MASK + 1)) == 0, "not a bit mask");
/* A large batch exceeds the cache, so each pointer is fetched this many leaves before its use. */
enum { WRITESET_LEAD = 4 };
/* After this many missing keys in ascending order, the next ones are probably missing too. */
enum { WRITESET_RUN_MIN = 8 };
/* At most WRITESET_DOTS_MAX digest updates are queued, one per dot. The helper thread sums them in
 * chunks. An offer of more chunks may cost a system call. */
enum { WRITESET_DOTS_MAX = 16384, WRITESET_CHUNK_DOTS = 64, WRITESET_OFFER_DOTS = 256 };

static void writeset_sum_chunk(void *user, uint32_t chunk);

/* Empties the queue of digest updates, once the helper thread has left it. */
static void writeset_drop_dots(struct msy_writeset *set)
{
    msy_job_finish(set->helper, &set->summing, 0);
    set->summing = (struct msy_job){.run = writeset_sum_chunk, .user = set, .patient = true};
    set->dots_count = 0;
}

void msy_writeset_init(struct msy_writeset *set, struct msy_alloc *alloc,
                       const uint8_t hash_key[16])
{
    static const uint8_t nonce[12];
    uint8_t seed[32] = {0};
    memset(set, 0, sizeof *set);
    set->alloc = alloc;
    memcpy(set->hash_key, hash_key, sizeof set->hash_key);
    memcpy(seed, hash_key, sizeof set->hash_key);
    msy_stream((uint8_t *)set->hash_words, sizeof set->hash_words, seed, nonce);
    msy_arena_init(&set->arena, alloc);
    msy_preserver_init(&set->preserver, alloc);
    msy_buf_init(&set->scratch, alloc, (size_t)MESHSYNC_VALUE_BYTES_MAX * 4);
}

void msy_writeset_fini(struct msy_writeset *set)
{
    writeset_drop_dots(set);
    for (uint32_t row = 0; row < set->pool_rows; row++) {
        for (uint32_t i = 0; i < MSY_WS_POOL_LEAVES; i++) {
            if (set->pool[row][i].leaf.alloc != NULL) {
                msy_leaf_fini(&set->pool[row][i].leaf);
            }
        }
        msy_free(set->alloc, set->pool[row], MSY_WS_POOL_LEAVES * sizeof **set->pool);
    }
    msy_free(set->alloc, set->slots, set->slots_cap * sizeof *set->slots);
    msy_free(set->alloc, set->marked, set->marked_cap * sizeof *set->marked);
    msy_free(set->alloc, set->digests, set->digests_cap * sizeof *set->digests);
    msy_free(set->alloc, set->dots, set->dots_cap * sizeof *set->dots);
    msy_free(set->alloc, set->parts, set->parts_cap * sizeof *set->parts);
    msy_arena_fini(&set->arena);
    msy_preserver_fini(&set->preserver);
    msy_buf_fini(&set->scratch);
}

static struct msy_ws_leaf *writeset_at(const struct msy_writeset *set, uint32_t i)
{
    return &set->pool[i / MSY_WS_POOL_LEAVES][i % MSY_WS_POOL_LEAVES];
}

void msy_writeset_drop_leaves(struct msy_writeset *set)
{
    /* The table is sized for the largest batch, and most batches are small. */
    if (set->linked > set->slots_cap / 32) {
        memset(set->slots, 0, set->slots_cap * sizeof *set->slots);
    } else {
        for (uint32_t i = 0; i < set->linked; i++) {
            set->slots[writeset_at(set, i)->slot] = 0;
        }
    }
    set->count = 0;
    set->linked = 0;
    set->marked_count = 0;
    set->missing_count = 0;
    set->gap.verified = false;
}

void msy_writeset_begin(struct msy_writeset *set, struct msy_store_txn *txn)
{
    set->txn = txn;
    msy_writeset_drop_leaves(set);
    set->digests_count = 0;
    writeset_drop_dots(set);
    msy_arena_reset(&set->arena);
}

__extension__ typedef unsigned __int128 writeset_wide;

static inline writeset_wide writeset_product(const uint8_t *a, const uint8_t *b,
                                             const uint64_t *key)
{
    uint64_t left = 0;
    uint64_t right = 0;
    memcpy(&left, a, sizeof left);
    memcpy(&right, b, sizeof right);
    return (writeset_wide)(left + key[0]) * (right + key[1]);
}

/* Peers choose the keys, so the hash is secret. Keys of up to 64 bytes use NH, the universal hash
 * of UMAC, which is several times cheaper than SipHash. A last product mixes its halves. */
static inline uint64_t writeset_hash(const struct msy_writeset *set, meshsync_bytes key)
{
    if (key.len < 8 || key.len > 64) {
        return msy_hash_short(set->hash_key, key);
    }
    const uint64_t *words = set->hash_words;
    const uint8_t *end = key.data + key.len;
    writeset_wide sum = writeset_product(key.len < 16 ? key.data : end - 16, end - 8, words + 6);
    for (size_t at = 0; at + 16 < key.len; at += 16) {
        sum += writeset_product(key.data + at, key.data + at + 8, words + at / 8);
    }
    sum = (writeset_wide)(((uint64_t)sum + key.len * words[8]) ^ words[9]) *
          ((uint64_t)(sum >> 64) ^ words[10]);
    return (uint64_t)sum ^ (uint64_t)(sum >> 64);
}

static uint32_t writeset_tag(uint64_t hash)
{
    return (uint32_t)(hash >> 32) & ~(uint32_t)WRITESET_POSITION_MASK;
}

static void writeset_link(struct msy_writeset *set, struct msy_ws_leaf *leaf)
{
    uint32_t mask = set->slots_cap - 1;
    uint32_t at = (uint32_t)leaf->key_hash & mask;
    while (set->slots[at] != 0) {
        at = (at + 1) & mask;
    }
    set->slots[at] = writeset_tag(leaf->key_hash) | (leaf->position + 1);
    leaf->slot = at;
}

static meshsync_status writeset_grow_slots(struct msy_writeset *set)
{
    if ((set->count + 1) * 2 <= set->slots_cap) {
        return MESHSYNC_OK;
    }
    uint32_t cap = set->slots_cap == 0 ? WRITESET_SLOTS_MIN : set->slots_cap * 2;
    uint32_t *slots = (uint32_t *)msy_new_array(set->alloc, cap, sizeof *slots);
    if (slots == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_free(set->alloc, set->slots, set->slots_cap * sizeof *set->slots);
    set->slots = slots;
    set->slots_cap = cap;
    for (uint32_t i = 0; i < set->linked; i++) {
        writeset_link(set, writeset_at(set, i));
    }
    return MESHSYNC_OK;
}

__attribute__((always_inline)) static inline void writeset_fetch(const void *data, size_t len)
{
    __builtin_prefetch(data);
    __builtin_prefetch((const uint8_t *)data + len / 2);
    __builtin_prefetch((const uint8_t *)data + len - 1);
}

/* Takes the next leaf from the pool. The leaf's arrays are reused across batches. */
static struct msy_ws_leaf *writeset_new_leaf(struct msy_writeset *set)
{
    uint32_t row = set->count / MSY_WS_POOL_LEAVES;
    if (row >= MSY_WS_POOL_ROWS || !msy_array_grow(set->alloc, &set->marked, &set->marked_cap,
                                                   set->count + 1, sizeof *set->marked)) {
        return NULL;
    }
    if (row == set->pool_rows) {
        set->pool[row] =
            (struct msy_ws_leaf *)msy_new_array(set->alloc, MSY_WS_POOL_LEAVES, sizeof **set->pool);
        if (set->pool[row] == NULL) {
            return NULL;
        }
        set->pool_rows += 1;
    }
    struct msy_ws_leaf *leaf = writeset_at(set, set->count);
    if (set->count % MSY_WS_POOL_LEAVES + 2 * WRITESET_LEAD < MSY_WS_POOL_LEAVES) {
        writeset_fetch(&leaf[(size_t)2 * WRITESET_LEAD], sizeof *leaf);
        __builtin_prefetch(leaf[WRITESET_LEAD].leaf.entries);
    }
    if (leaf->leaf.alloc == NULL) {
        msy_leaf_init(&leaf->leaf, set->alloc);
    }
    msy_leaf_reset(&leaf->leaf);
    leaf->marked = false;
    leaf->existed = false;
    leaf->own_lsn = 0;
    leaf->in_sum = false;
    leaf->below = false;
    return leaf;
}

meshsync_bytes msy_writeset_keep(struct msy_writeset *set, meshsync_bytes bytes)
{
    uint8_t *copy = (uint8_t *)msy_arena_take(&set->arena, bytes.len == 0 ? 1 : bytes.len);
    if (copy != NULL && bytes.len > 0) {
        memcpy(copy, bytes.data, bytes.len);
    }
    return msy_bytes(copy, bytes.len);
}

static meshsync_bytes writeset_key(const struct msy_ws_leaf *leaf)
{
    return msy_bytes(leaf->key, leaf->key_len);
}

/* Returns true if the key sorts after all leaves, which were added in key order. */
static bool writeset_extends(const struct msy_writeset *set, meshsync_bytes key)
{
    return set->count == 0 ||
           (set->ascending &&
            msy_bytes_compare(key, writeset_key(writeset_at(set, set->count - 1))) > 0);
}

/* Looks a key up in the hash table. Leaves enter the table only now, so that a batch of sorted keys
 * needs no hashing. */
static struct msy_ws_leaf *writeset_search(struct msy_writeset *set, meshsync_bytes key,
                                           uint64_t *hash)
{
    for (; set->linked < set->count; set->linked++) {
        struct msy_ws_leaf *leaf = writeset_at(set, set->linked);
        leaf->key_hash = writeset_hash(set, writeset_key(leaf));
        writeset_link(set, leaf);
    }
    *hash = writeset_hash(set, key);
    uint32_t mask = set->slots_cap - 1;
    for (uint32_t at = (uint32_t)*hash & mask; set->slots[at] != 0; at = (at + 1) & mask) {
        struct msy_ws_leaf *leaf = writeset_at(set, (set->slots[at] & WRITESET_POSITION_MASK) - 1);
        if ((set->slots[at] ^ writeset_tag(*hash)) <= WRITESET_POSITION_MASK &&
            msy_bytes_equal(writeset_key(leaf), key)) {
            return leaf;
        }
    }
    return NULL;
}

/* A commit visits its keys twice in the same order, to check and then to apply them. Returns the
 * leaf if it is the next one of such a pass, or the first. */
static struct msy_ws_leaf *writeset_expected(const struct msy_writeset *set, meshsync_bytes key)
{
    struct msy_ws_leaf *leaf = writeset_at(set, set->next < set->count ? set->next : 0);
    return msy_bytes_equal(writeset_key(leaf), key) ? leaf : NULL;
}

static meshsync_status writeset_look_ahead(struct msy_writeset *set, meshsync_bytes key,
                                           meshsync_bytes *value)
{
    struct msy_store_gap *gap = &set->gap;
    const struct msy_store_row *before = &gap->beside.before, *after = &gap->beside.after;
    const meshsync_status status = msy_store_look_ahead(set->txn, MSY_TABLE_STATE, key, value, gap);
    if (status == MESHSYNC_E_NOT_FOUND && !gap->verified) {
        /* A damaged key at either end of the gap could hide rows. */
        gap->verified = (before->key.data == NULL || msy_leaf_intact(before->key, before->value)) &&
                        (after->key.data == NULL || msy_leaf_intact(after->key, after->value));
        return gap->verified ? status
                             : msy_store_flag_leaf(set->txn, key, MESHSYNC_E_STORE_CORRUPT);
    }
    return status;
}

static bool writeset_is_appending(const struct msy_writeset *set)
{
    return set->ascending && set->missing_count >= WRITESET_RUN_MIN;
}

void msy_writeset_prefetch(struct msy_writeset *set, uint32_t space, uint32_t collection,
                           const meshsync_bytes *paths, size_t count)
{
    uint8_t bytes[4 * MSY_KEY_BYTES_MAX];
    meshsync_bytes keys[MSY_STORE_PREFETCH_KEYS_MAX];
    size_t made = 0;
    if (count < 2 || writeset_is_appending(set)) {
        return;
    }
    for (size_t at = 0; made < count && paths[made].len <= MESHSYNC_PATH_BYTES_MAX &&
                        sizeof bytes - at >= MSY_KEY_BYTES_MAX;
         made++) {
        keys[made] = msy_key_state(bytes + at, space, collection, paths[made]);
        at += keys[made].len;
        if (set->linked > 0) {
            __builtin_prefetch(&set->slots[writeset_hash(set, keys[made]) & (set->slots_cap - 1)]);
        }
    }
    msy_store_prefetch_keys(set->txn, keys, made);
}

static meshsync_status writeset_read(struct msy_writeset *set, struct msy_ws_leaf *leaf)
{
    const meshsync_bytes key = writeset_key(leaf);
    meshsync_bytes value;
    meshsync_status status = writeset_is_appending(set)
                                 ? writeset_look_ahead(set, key, &value)
                                 : msy_store_get(set->txn, MSY_TABLE_STATE, key, &value);
    set->missing_count = status == MESHSYNC_E_NOT_FOUND ? set->missing_count + 1 : 0;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    value = msy_writeset_keep(set, value);
    leaf->existed = true;
    status = value.data == NULL ? MESHSYNC_E_NO_MEMORY : msy_leaf_read(&leaf->leaf, key, value);
    return msy_store_flag_leaf(set->txn, key, status);
}

/* If the leaf has a counter, computes the digest element for the counter's totals and saves it in
 * leaf->total. */
static void writeset_note_total(const struct msy_writeset *set, struct msy_ws_leaf *leaf)
{
    leaf->in_sum = leaf->leaf.has_counter && set->totals(set->user, leaf->space);
    if (leaf->in_sum) {
        msy_sums_counter_key(msy_bytes(leaf->key, leaf->key_len), &leaf->leaf, leaf->total);
    }
}

meshsync_status msy_writeset_leaf_key(struct msy_writeset *set, meshsync_bytes key,
                                      struct msy_ws_leaf **out)
{
    const bool extends = writeset_extends(set, key);
    uint64_t hash = 0;
    *out = extends ? NULL : writeset_expected(set, key);
    *out = extends || *out != NULL ? *out : writeset_search(set, key, &hash);
    if (*out != NULL) {
        set->next = (*out)->position + 1;
        return MESHSYNC_OK;
    }
    meshsync_status status = writeset_grow_slots(set);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_ws_leaf *leaf = writeset_new_leaf(set);
    meshsync_bytes kept = msy_writeset_keep(set, key);
    if (leaf == NULL || kept.data == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    leaf->key = kept.data;
    leaf->key_len = (uint32_t)key.len;
    leaf->key_hash = hash;
    leaf->position = set->count;
    leaf->space = msy_get_be32(key.data);
    set->ascending = extends;
    status = writeset_read(set, leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    writeset_note_total(set, leaf);
    set->next = ++set->count;
    if (!extends) {
        writeset_link(set, leaf);
        set->linked = set->count;
    }
    *out = leaf;
    return MESHSYNC_OK;
}

meshsync_status msy_writeset_leaf(struct msy_writeset *set, uint32_t space, uint32_t collection,
                                  meshsync_bytes path, struct msy_ws_leaf **leaf)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    if (path.len > MESHSYNC_PATH_BYTES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    return msy_writeset_leaf_key(set, msy_key_state(key, space, collection, path), leaf);
}

void msy_writeset_mark(struct msy_writeset *set, struct msy_ws_leaf *leaf)
{
    if (!leaf->marked) {
        leaf->marked = true;
        set->marked[set->marked_count++] = (struct msy_ws_rank){.leaf = leaf};
    }
}

meshsync_status msy_writeset_digest(struct msy_writeset *set, uint32_t space, uint32_t collection,
                                    struct msy_ws_digest **out)
{
    for (uint32_t i = 0; i < set->digests_count; i++) {
        if (set->digests[i].space == space && set->digests[i].collection == collection) {
            *out = &set->digests[i];
            return MESHSYNC_OK;
        }
    }
    if (!msy_array_grow(set->alloc, &set->digests, &set->digests_cap, set->digests_count + 1,
                        sizeof *set->digests)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_ws_digest *digest = &set->digests[set->digests_count];
    memset(digest, 0, sizeof *digest);
    digest->space = space;
    digest->collection = collection;
    meshsync_status status =
        msy_sums_count(set->txn, space, collection, &digest->entries, &digest->deltas_count);
    if (status != MESHSYNC_OK) {
        return status;
    }
    set->digests_count += 1;
    *out = digest;
    return MESHSYNC_OK;
}

/* ---- Sums ---- */

/* Sums those dots of a full chunk that belong to the same digest as its first. */
static void writeset_sum_chunk(void *user, uint32_t chunk)
{
    const struct msy_writeset *set = (const struct msy_writeset *)user;
    const struct msy_ws_dot *first = &set->dots[(size_t)chunk * WRITESET_CHUNK_DOTS];
    struct msy_lthash *part = &set->parts[chunk];
    struct msy_lthash_element elements[WRITESET_CHUNK_DOTS]; /* Removals fill it from its end. */
    size_t added = 0;
    size_t removals = WRITESET_CHUNK_DOTS;
    for (const struct msy_ws_dot *dot = first; dot < first + WRITESET_CHUNK_DOTS; dot++) {
        if (dot->digest == first->digest) {
            elements[dot->add ? added++ : --removals] = dot->element;
        }
    }
    memset(part, 0, sizeof *part);
    msy_lthash_update(part, elements, added, 1);
    msy_lthash_update(part, elements + removals, WRITESET_CHUNK_DOTS - removals, -1);
}

static void writeset_sum_offer(struct msy_writeset *set)
{
    msy_job_offer(set->helper, &set->summing, set->dots_count / WRITESET_CHUNK_DOTS);
}

/* Adds all queued dots to the sums of their digests. */
static void writeset_sum_finish(struct msy_writeset *set)
{
    const uint32_t chunks = set->dots_count / WRITESET_CHUNK_DOTS;
    for (uint32_t i = 0; i < set->dots_count; i++) {
        const struct msy_ws_dot *dot = &set->dots[i];
        if (i / WRITESET_CHUNK_DOTS == chunks ||
            dot->digest != set->dots[i - i % WRITESET_CHUNK_DOTS].digest) {
            set->digests[dot->digest].summed = true;
            msy_lthash_update(&set->digests[dot->digest].sum, &dot->element, 1, dot->add ? 1 : -1);
        }
    }
    msy_job_finish(set->helper, &set->summing, chunks);
    for (size_t chunk = 0; chunk < chunks; chunk++) {
        struct msy_ws_digest *digest = &set->digests[set->dots[chunk * WRITESET_CHUNK_DOTS].digest];
        digest->summed = true;
        msy_lthash_merge(&digest->sum, &set->parts[chunk]);
    }
    writeset_drop_dots(set);
}

/* Makes space in a full queue. */
static bool writeset_grow_dots(struct msy_writeset *set)
{
    if (set->dots_count >= WRITESET_DOTS_MAX) {
        writeset_sum_finish(set);
        return true;
    }
    const uint32_t cap = set->dots_cap == 0 ? MSY_SUMS_DELTAS_MAX : 2 * set->dots_cap;
    msy_job_finish(set->helper, &set->summing, 0); /* The arrays may move. */
    return msy_array_grow(set->alloc, &set->parts, &set->parts_cap, cap / WRITESET_CHUNK_DOTS,
                          sizeof *set->parts) &&
           msy_array_grow(set->alloc, &set->dots, &set->dots_cap, cap, sizeof *set->dots);
}

meshsync_status msy_writeset_dot(struct msy_writeset *set, const struct msy_ws_digest *digest,
                                 const uint8_t key[32], const uint8_t nonce[12], bool add)
{
    if (set->dots_count == set->dots_cap && !writeset_grow_dots(set)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_ws_dot *dot = &set->dots[set->dots_count];
    memcpy(dot->element.key, key, sizeof dot->element.key);
    memcpy(dot->element.nonce, nonce, sizeof dot->element.nonce);
    dot->digest = (uint32_t)(digest - set->digests);
    dot->add = add;
    set->dots_count += 1;
    if (set->dots_count % WRITESET_OFFER_DOTS == 1) {
        writeset_sum_offer(set);
    }
    return MESHSYNC_OK;
}

/* ---- Writing leaves ---- */

struct msy_ws_leaf *msy_writeset_cached(struct msy_writeset *set, meshsync_bytes key)
{
    uint64_t hash = 0;
    return writeset_extends(set, key) ? NULL : writeset_search(set, key, &hash);
}

meshsync_status msy_writeset_put(struct msy_writeset *set, meshsync_bytes key,
                                 const struct msy_leaf *leaf)
{
    msy_buf_reset(&set->scratch);
    meshsync_status status = msy_leaf_write(leaf, key, &set->scratch);
    status = status == MESHSYNC_OK ? msy_preserve(&set->preserver, set->txn, key, leaf) : status;
    if (status == MESHSYNC_OK) {
        status = msy_text_mark_put(set->txn, key, msy_buf_bytes(&set->scratch));
    }
    return status;
}

/* Updates the digest for a changed counter, by replacing the element for its old totals with the
 * element for its new totals. One update covers all increments in the batch. */
static meshsync_status writeset_move_total(struct msy_writeset *set, struct msy_ws_leaf *leaf)
{
    static const uint8_t nonce[12];
    struct msy_ws_digest *digest = NULL;
    uint8_t before[sizeof leaf->total];
    const bool was = leaf->in_sum;
    memcpy(before, leaf->total, sizeof before);
    writeset_note_total(set, leaf);
    if (was == leaf->in_sum && (!was || memcmp(before, leaf->total, sizeof before) == 0)) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_writeset_digest(set, leaf->space, msy_get_be32(leaf->key + 4), &digest);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (was && digest->entries == 0) { /* An empty digest cannot contain the counter's old
                                          element. */
        return MESHSYNC_E_STORE_CORRUPT;
    }
    digest->dirty = true;
    digest->entries = digest->entries - (was ? 1 : 0) + (leaf->in_sum ? 1 : 0);
    status = was ? msy_writeset_dot(set, digest, before, nonce, false) : MESHSYNC_OK;
    return status == MESHSYNC_OK && leaf->in_sum
               ? msy_writeset_dot(set, digest, leaf->total, nonce, true)
               : status;
}

static meshsync_status writeset_move_totals(struct msy_writeset *set)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < set->marked_count && status == MESHSYNC_OK; i++) {
        struct msy_ws_leaf *leaf = set->marked[i].leaf;
        if (leaf->in_sum || leaf->leaf.has_counter) {
            status = writeset_move_total(set, leaf);
        }
    }
    return status;
}

/* Fetches a leaf, the key and entry of a nearer one, and the payload of the nearest. */
__attribute__((always_inline)) static inline void
writeset_fetch_ahead(const struct msy_ws_rank *next)
{
    const struct msy_ws_leaf *nearer = next[(size_t)2 * WRITESET_LEAD].leaf;
    const struct msy_leaf *nearest = &next[WRITESET_LEAD].leaf->leaf;
    writeset_fetch(next[(size_t)3 * WRITESET_LEAD].leaf, sizeof *nearer);
    writeset_fetch(nearer->key, nearer->key_len);
    if (nearer->leaf.entries_count > 0) {
        writeset_fetch(nearer->leaf.entries, sizeof *nearer->leaf.entries);
    }
    if (nearest->entries_count > 0 && nearest->entries->payload.len > 0) {
        writeset_fetch(nearest->entries->payload.data, nearest->entries->payload.len);
    }
}

static bool writeset_is_sorted(const struct msy_writeset *set)
{
    bool sorted = true;
    for (uint32_t i = 1; i < set->marked_count && sorted; i++) {
        sorted =
            set->ascending && set->marked[i - 1].leaf->position < set->marked[i].leaf->position;
    }
    return sorted;
}

static meshsync_status writeset_write_leaves(struct msy_writeset *set)
{
    const uint32_t count = set->marked_count;
    const struct msy_ws_rank *sorted = set->marked;
    if (!writeset_is_sorted(set)) {
        if (!msy_array_grow(set->alloc, &set->marked, &set->marked_cap, 2 * count,
                            sizeof *set->marked)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        sorted = msy_writeset_sort(set->marked, count);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct msy_ws_leaf *leaf = sorted[i].leaf;
        if (i + 3 * WRITESET_LEAD < count) {
            writeset_fetch_ahead(&sorted[i]);
        }
        const meshsync_status status = msy_writeset_put(set, writeset_key(leaf), &leaf->leaf);
        if (status != MESHSYNC_OK) {
            set->marked_count = count - i;
            memmove(set->marked, sorted + i, set->marked_count * sizeof *sorted);
            return status;
        }
        leaf->marked = false;
    }
    set->marked_count = 0;
    return MESHSYNC_OK;
}

meshsync_status msy_writeset_flush_leaves(struct msy_writeset *set)
{
    meshsync_status status = writeset_move_totals(set);
    return status == MESHSYNC_OK ? writeset_write_leaves(set) : status;
}

meshsync_status msy_writeset_make_room(struct msy_writeset *set)
{
    if (set->count + MSY_CHANGE_OPS_MAX < MSY_WS_POOL_ROWS * MSY_WS_POOL_LEAVES) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_writeset_flush_leaves(set);
    msy_writeset_drop_leaves(set);
    return status;
}

/* ---- Digests ---- */

/* Returns true if the batch has few enough digest updates to store them as a list of deltas.
 * Appending deltas avoids rewriting the stored digests. */
static bool writeset_notes(const struct msy_writeset *set)
{
    uint32_t counts[MSY_SUMS_DELTAS_MAX] = {0};
    if (set->dots_count > MSY_SUMS_DELTAS_MAX || set->digests_count > MSY_SUMS_DELTAS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < set->dots_count; i++) {
        counts[set->dots[i].digest] += 1;
    }
    for (uint32_t i = 0; i < set->digests_count; i++) {
        const bool emptied = counts[i] > 0 && set->digests[i].entries == 0; /* Its rows can go. */
        if (set->digests[i].summed || emptied ||
            set->digests[i].deltas_count + counts[i] > MSY_SUMS_DELTAS_MAX) {
            return false;
        }
    }
    return true;
}

static meshsync_status writeset_note(struct msy_writeset *set, uint32_t i)
{
    const struct msy_ws_digest *digest = &set->digests[i];
    uint8_t notes[MSY_SUMS_DELTAS_MAX * MSY_SUMS_DELTA_BYTES];
    size_t len = 0;
    for (uint32_t k = 0; k < set->dots_count; k++) {
        const struct msy_ws_dot *dot = &set->dots[k];
        if (dot->digest == i) {
            memcpy(notes + len, dot->element.key, sizeof dot->element.key);
            memcpy(notes + len + sizeof dot->element.key, dot->element.nonce,
                   sizeof dot->element.nonce);
            notes[len + MSY_SUMS_DELTA_BYTES - 1] = dot->add ? 1 : 0;
            len += MSY_SUMS_DELTA_BYTES;
        }
    }
    return msy_sums_add_deltas(set->txn, digest->space, digest->collection, digest->entries,
                               msy_bytes(notes, len));
}

static meshsync_status writeset_put_sum(struct msy_writeset *set,
                                        const struct msy_ws_digest *digest)
{
    struct msy_lthash sum;
    uint64_t before = 0;
    meshsync_status status =
        msy_sums_read(set->txn, digest->space, digest->collection, &before, &sum);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    msy_lthash_merge(&sum, &digest->sum);
    return msy_sums_write(set->txn, digest->space, digest->collection, digest->entries, &sum);
}

meshsync_status msy_writeset_flush(struct msy_writeset *set)
{
    meshsync_status status = writeset_move_totals(set);
    const bool notes = writeset_notes(set);
    if (status != MESHSYNC_OK) {
        return status;
    }
    writeset_sum_offer(set);
    status = writeset_write_leaves(set);
    if (!notes) {
        writeset_sum_finish(set);
    }
    for (uint32_t i = 0; i < set->digests_count && status == MESHSYNC_OK; i++) {
        struct msy_ws_digest *digest = &set->digests[i];
        if (digest->dirty) {
            status = notes ? writeset_note(set, i) : writeset_put_sum(set, digest);
            digest->dirty = status != MESHSYNC_OK;
        }
    }
    set->dots_count = 0;
    set->digests_count = 0; /* The digests have been stored, and are reread when next needed. */
    return status;
}
