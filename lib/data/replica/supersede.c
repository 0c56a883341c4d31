/* SPDX-License-Identifier: Apache-2.0 */
/* Searches a path's history in the log for values that are already superseded, and makes a new op
 * reference those values. */
#include "replica/supersede.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "replica/common.h"
#include "wire/msgpack_check.h"

/* When a write looks for superseded values, it reads at most this many earlier changes to its
 * path. */
#define MSY_SUPERSEDE_OPS_MAX 64

enum {
    SUPERSEDE_SLOTS = 256,      /* Slots for cached changes; must be a power of two. */
    SUPERSEDE_LARGE_OPS = 32,   /* A change with at least this many ops is cached. */
    SUPERSEDE_KEPT_OPS_MIN = 4, /* Lower threshold for caching, used while half of the slots are
                                   free. */
    /* Maximum numbers of cached ops, at 24 bytes each: those that one change may add, those that
     * stay for the next change, and those that stay if the cache is idle or memory is limited. */
    SUPERSEDE_ADDED_OPS_MAX = 1 << 20,
    SUPERSEDE_BUSY_OPS_MAX = 1 << 20,
    SUPERSEDE_LEFT_OPS_MAX = 1 << 16,
    SUPERSEDE_PART_BYTES = 16, /* Buffer size for the first component of a path. */
    /* Checksums are verified only for records up to this size. For a larger record, verification
     * would take longer than reading the needed fields. Undetected damage can at worst produce a
     * wrong reference, which supersedes nothing. */
    SUPERSEDE_CHECKED_BYTES_MAX = 4096,
    /* Maximum encoded size of one reference to a superseded dot (SUPERSEDE_KILL_BYTES). The first
     * reference to each change takes up to SUPERSEDE_REF_BYTES more. */
    SUPERSEDE_KILL_BYTES = 10,
    SUPERSEDE_REF_BYTES = 40
};

/* The fields of an op that are needed to scan a path's history backward. */
struct supersede_op {
    uint64_t path;   /* Keyed hash of the collection's name and the path. */
    uint64_t before; /* LSN of the previous change that wrote the path, or 0 if there is none. */
    uint32_t index;
    bool puts;       /* True if the op writes a value that no later op of its change supersedes. */
    bool supersedes; /* True if the op superseded all visible values. Markers and counter ops do
                        not. */
    bool clears;     /* True if the op also superseded all descendant paths. */
};

struct supersede_change {
    uint64_t lsn; /* 0 if the slot is empty. */
    struct msy_ref ref;
    bool complete; /* True if the change is local and references all older values at its paths. */
    struct supersede_op *ops; /* Sorted by path and index. Owned. */
    uint32_t count;
};

struct msy_supersede_cache {
    struct msy_alloc *alloc;
    struct supersede_op *ops; /* Scratch space: the ops of the change read last. */
    uint32_t ops_cap;
    struct supersede_change kept[SUPERSEDE_SLOTS]; /* Open-addressing hash table, keyed by LSN. */
    uint32_t kept_count, kept_ops;
    uint32_t added_ops; /* Cached for the change that is being built. */
    bool used;          /* True if a change was looked up since the last tick. */
};

/* ---- Reading changes ---- */

static void supersede_clear(struct msy_supersede_cache *cache)
{
    for (uint32_t i = 0; i < SUPERSEDE_SLOTS && cache->kept_count > 0; i++) {
        struct supersede_change *slot = &cache->kept[i];
        msy_free(cache->alloc, slot->ops, slot->count * sizeof *slot->ops);
        *slot = (struct supersede_change){0};
    }
    cache->kept_count = 0;
    cache->kept_ops = 0;
}

void msy_supersede_free(struct msy_supersede_cache *cache)
{
    if (cache == NULL) {
        return;
    }
    supersede_clear(cache);
    msy_free(cache->alloc, cache->ops, cache->ops_cap * sizeof *cache->ops);
    msy_free(cache->alloc, cache, sizeof *cache);
}

void msy_supersede_tick(struct msy_supersede_cache *cache)
{
    if (cache == NULL) {
        return;
    }
    if (!cache->used && cache->kept_ops > SUPERSEDE_LEFT_OPS_MAX) {
        supersede_clear(cache);
    }
    cache->used = false;
}

/* Allocates the cache on first use. A space with one writer never needs the cache. Returns false if
 * out of memory. */
static bool supersede_ensure_cache(struct msy_replica *replica)
{
    if (replica->supersede == NULL) {
        replica->supersede =
            (struct msy_supersede_cache *)msy_new(replica->alloc, sizeof *replica->supersede);
        if (replica->supersede != NULL) {
            replica->supersede->alloc = replica->alloc;
        }
    }
    return replica->supersede != NULL;
}

/* Hashes a path within the collection whose name has the hash `name`. */
static uint64_t supersede_path(const struct msy_replica *replica, uint64_t name,
                               meshsync_bytes path)
{
    return msy_hash_short(replica->set.hash_key, path) ^ (name << 1 | name >> 63);
}

static uint64_t supersede_hash(const struct msy_replica *replica, meshsync_bytes collection,
                               meshsync_bytes path)
{
    return supersede_path(replica, msy_hash_short(replica->set.hash_key, collection), path);
}

static int supersede_order(const void *a, const void *b)
{
    const struct supersede_op *left = (const struct supersede_op *)a;
    const struct supersede_op *right = (const struct supersede_op *)b;
    if (left->path != right->path) {
        return left->path < right->path ? -1 : 1;
    }
    return left->index < right->index ? -1 : (left->index > right->index ? 1 : 0);
}

/* Reads the actor and sequence number from the header, and advances past the signature. */
static bool supersede_read_header(struct msy_cursor *cursor, struct msy_ref *ref)
{
    enum { READ = 4 };
    meshsync_bytes part = {NULL, 0};
    uint32_t elements = 0;
    uint64_t version = 0;
    bool good = msy_mp_array(cursor, &elements) && msy_mp_uint(cursor, &version) &&
                msy_mp_bin(cursor, &part) &&
                msy_mp_bin_copy(cursor, ref->actor.id, sizeof ref->actor.id) &&
                msy_mp_uint(cursor, &ref->seq);
    for (uint32_t i = READ; i < elements && good; i++) {
        good = msy_mp_raw(cursor, &part);
    }
    return good && msy_mp_bin(cursor, &part);
}

/* Hashes the collection names and advances to the ops. */
static bool supersede_read_tables(const struct msy_replica *replica, struct msy_cursor *cursor,
                                  uint64_t *names, uint32_t *ops_count)
{
    meshsync_bytes part = {cursor->at, msy_cursor_left(cursor)};
    uint32_t count = 0;
    bool good = msy_change_collections(part, cursor, &count);
    for (uint32_t i = 0; i < count && good; i++) {
        good = msy_mp_str(cursor, &part);
        names[i] = good ? msy_hash_short(replica->set.hash_key, part) : 0;
    }
    return good && msy_mp_raw(cursor, &part) && msy_mp_array(cursor, ops_count) &&
           *ops_count <= MSY_CHANGE_OPS_MAX;
}

/* Reads the list of dots that an op supersedes. If one of the dots is an earlier op of the same
 * change, clears the `puts` flag of that earlier op. */
static bool supersede_read_kills(struct msy_cursor *cursor, struct supersede_op *ops,
                                 uint32_t index)
{
    uint32_t numbers = 0;
    bool good = msy_mp_array(cursor, &numbers);
    for (uint32_t i = 0; i + 1 < numbers && good; i += 2) {
        uint64_t ref = 0;
        uint64_t killed = 0;
        good = msy_mp_uint(cursor, &ref) && msy_mp_uint(cursor, &killed) &&
               (ref > 0 || killed < index);
        if (good && ref == 0) {
            ops[killed].puts = false;
        }
    }
    return good;
}

static bool supersede_read_op(const struct msy_replica *replica, struct msy_cursor *cursor,
                              const uint64_t *names, uint32_t index)
{
    meshsync_bytes path;
    meshsync_bytes payload;
    uint64_t collection = 0;
    uint64_t kind = 0;
    uint32_t parts = 0;
    if (msy_change_at_dropped(cursor)) {
        replica->supersede->ops[index] = (struct supersede_op){.index = index};
        return msy_mp_uint(cursor, &collection);
    }
    if (!msy_mp_array(cursor, &parts) || !msy_mp_uint(cursor, &collection) ||
        collection >= MSY_CHANGE_COLLECTIONS_MAX || !msy_mp_uint(cursor, &kind) ||
        !msy_mp_bin(cursor, &path) || !msy_mp_raw(cursor, &payload)) {
        return false;
    }
    const bool adds = kind == MSY_OP_ADD || kind == MSY_OP_RESET;
    replica->supersede->ops[index] =
        (struct supersede_op){.path = supersede_path(replica, names[collection], path),
                              .index = index,
                              .puts = kind != MSY_OP_ERASE && kind != MSY_OP_CLEAR && !adds,
                              .supersedes = kind != MSY_OP_MARKER && !adds,
                              .clears = kind == MSY_OP_CLEAR};
    return supersede_read_kills(cursor, replica->supersede->ops, index) &&
           (parts == MSY_OP_ELEMENTS || msy_mp_raw(cursor, &payload)); /* Skip the salts. */
}

/* Lists the ops of a record in the cache's scratch array. The change was validated when it was
 * accepted, so only the needed fields are read. Returns E_STORE_CORRUPT if they are malformed, and
 * E_LIMIT for a large change that does not fit in the cache. */
static meshsync_status supersede_list(const struct msy_replica *replica,
                                      const struct msy_record *record,
                                      struct supersede_change *found)
{
    struct msy_supersede_cache *cache = replica->supersede;
    uint64_t names[MSY_CHANGE_COLLECTIONS_MAX] = {0};
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, record->change);
    if (!supersede_read_header(&cursor, &found->ref) ||
        !supersede_read_tables(replica, &cursor, names, &found->count)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (found->count >= SUPERSEDE_LARGE_OPS &&
        (cache->kept_count + 1 >= SUPERSEDE_SLOTS ||
         cache->added_ops + found->count > SUPERSEDE_ADDED_OPS_MAX)) {
        return MESHSYNC_E_LIMIT;
    }
    if (!msy_array_grow(cache->alloc, &cache->ops, &cache->ops_cap, found->count,
                        sizeof *cache->ops)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < found->count; i++) {
        if (!supersede_read_op(replica, &cursor, names, i)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
    }
    msy_cursor_init(&cursor, record->trailer);
    for (uint32_t i = 0; i < found->count; i++) {
        uint64_t before = 0;
        if (!msy_cursor_varint(&cursor, &before)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        cache->ops[i].before = before < found->lsn ? before : 0;
    }
    if (found->count > 1) {
        qsort(cache->ops, found->count, sizeof *cache->ops, supersede_order);
    }
    found->ref.hash_prefix = msy_get_be64(record->hash);
    found->ops = cache->ops;
    return MESHSYNC_OK;
}

/* Returns the slot that holds a change, or the free slot for it. At least one slot is always
 * free. */
static struct supersede_change *supersede_slot(struct msy_supersede_cache *cache, uint64_t lsn)
{
    uint64_t at = lsn & (SUPERSEDE_SLOTS - 1);
    while (cache->kept[at].lsn != 0 && cache->kept[at].lsn != lsn) {
        at = (at + 1) & (SUPERSEDE_SLOTS - 1);
    }
    return &cache->kept[at];
}

/* Caches a large change, so that it is read only once even if many of its paths are looked up. */
static meshsync_status supersede_keep(struct msy_supersede_cache *cache,
                                      struct supersede_change *found)
{
    struct supersede_op *ops =
        (struct supersede_op *)msy_new_array(cache->alloc, found->count, sizeof *ops);
    if (ops == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(ops, found->ops, found->count * sizeof *ops);
    found->ops = ops;
    *supersede_slot(cache, found->lsn) = *found;
    cache->kept_count += 1;
    cache->kept_ops += found->count;
    cache->added_ops += found->count;
    return MESHSYNC_OK;
}

/* Returns true if the ops of a change reference all older values at their paths. This holds for a
 * local change, unless the requester listed the dots to supersede explicitly. */
static bool supersede_is_complete(uint32_t flags)
{
    return (flags & (MSY_RECORD_LOCAL | MSY_RECORD_EXACT)) == MSY_RECORD_LOCAL;
}

/* Gets the ops of the change at `lsn`, borrowed until the next call. A stub or a damaged record
 * yields no ops, so damage does not fail the write. So does a large change if the cache is full,
 * which ends the backward scan of the path's history. */
static meshsync_status supersede_read(struct msy_replica *replica, uint64_t lsn,
                                      struct supersede_change *found)
{
    struct msy_supersede_cache *cache = replica->supersede;
    const struct supersede_change *slot = supersede_slot(cache, lsn);
    struct msy_record record;
    cache->used = true;
    if (slot->lsn == lsn) {
        *found = *slot;
        return MESHSYNC_OK;
    }
    *found = (struct supersede_change){.lsn = lsn};
    meshsync_status status = msy_history_record_raw(replica->txn, lsn, &record);
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const bool sound =
        record.all.len > SUPERSEDE_CHECKED_BYTES_MAX || msy_record_checksum_ok(&record, lsn);
    status = sound ? supersede_list(replica, &record, found) : MESHSYNC_E_STORE_CORRUPT;
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_store_suspect(replica->txn, lsn, status);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_LIMIT) {
        *found = (struct supersede_change){.lsn = lsn};
        return MESHSYNC_OK;
    }
    found->complete = supersede_is_complete(record.flags);
    const bool has_space =
        cache->kept_count < SUPERSEDE_SLOTS / 2 && cache->kept_ops < SUPERSEDE_LEFT_OPS_MAX;
    const bool keeps = found->count >= (has_space ? SUPERSEDE_KEPT_OPS_MIN : SUPERSEDE_LARGE_OPS);
    return status == MESHSYNC_OK && keeps ? supersede_keep(cache, found) : status;
}

/* ---- Scanning a path's history ---- */

void msy_supersede_begin(struct msy_commit *at, uint64_t ops, uint64_t bytes)
{
    struct msy_supersede_cache *cache = at->replica->supersede;
    const uint64_t bytes_max = MESHSYNC_TXN_BYTES_MAX;
    if (cache != NULL) {
        const uint32_t ops_max =
            cache->alloc->bytes_max == 0 ? SUPERSEDE_BUSY_OPS_MAX : SUPERSEDE_LEFT_OPS_MAX;
        if (cache->kept_ops > ops_max || cache->kept_count >= SUPERSEDE_SLOTS / 2) {
            supersede_clear(cache);
        }
        cache->added_ops = 0;
    }
    at->kill_budget.kills = MSY_CHANGE_KILLS_MAX / 2;
    at->kill_budget.ops = (uint32_t)ops; /* The cast is safe, because requests limit their number of
                                            ops. */
    at->kill_budget.bytes = bytes < bytes_max ? (uint32_t)(bytes_max - bytes) : 0;
}

/* Parameters for the backward scan of one path's history. */
struct supersede_walk {
    struct msy_commit *at;
    const struct msy_leaf *leaf;
    uint64_t path;   /* Hash of the collection name and the path. */
    uint64_t newest; /* The writer has not seen changes after this LSN. */
    bool whole;      /* If true, scan the whole history, including local and excluded changes. */
};

/* Returns the newest LSN in a context, or UINT64_MAX for an empty context. An older value that is
 * not in the context was already superseded when the context was read. */
static uint64_t supersede_newest(meshsync_bytes context)
{
    struct msy_cursor cursor;
    meshsync_bytes head;
    uint64_t newest = 0;
    if (context.len == 0) {
        return UINT64_MAX;
    }
    msy_cursor_init(&cursor, context);
    bool good = msy_cursor_bytes(&cursor, MSY_CONTEXT_HEAD_BYTES, &head);
    while (good && msy_cursor_left(&cursor) > 0) {
        uint64_t lsn = 0;
        uint64_t index = 0;
        good = msy_cursor_varint(&cursor, &lsn) && msy_cursor_varint(&cursor, &index);
        newest = good && lsn > newest ? lsn : newest;
    }
    return newest;
}

/* Returns true if the change has room for one more reference. Two entries of the reference table
 * are reserved for each remaining op, which must be able to reference its live values. */
static bool supersede_fits(const struct msy_commit *at)
{
    const struct msy_change_builder *builder = &at->replica->builder;
    const struct msy_kill_budget *left = &at->kill_budget;
    const uint32_t coming = left->ops > builder->ops_count ? left->ops - builder->ops_count : 0;
    return left->kills > 0 && left->bytes >= SUPERSEDE_KILL_BYTES + SUPERSEDE_REF_BYTES &&
           builder->refs_count + 2 * coming < MSY_CHANGE_REFS_MAX;
}

bool msy_supersede_if_room(struct msy_commit *at, const struct msy_ref *ref, uint32_t index)
{
    struct msy_change_builder *builder = &at->replica->builder;
    const uint32_t refs = builder->refs_count;
    const bool fits = supersede_fits(at);
    if (fits) {
        msy_builder_kill(builder, ref, index);
        at->kill_budget.kills -= 1;
        at->kill_budget.bytes -= SUPERSEDE_KILL_BYTES;
        at->kill_budget.bytes -= builder->refs_count > refs ? SUPERSEDE_REF_BYTES : 0;
    }
    return fits;
}

/* Makes the new op reference each superseded value that `change` wrote at the path. Sets *lsn to
 * the next older change to visit, or to 0 if the backward scan is finished. An excluded change is
 * skipped, because its values were not visible and its references have no effect. */
static meshsync_status supersede_visit(const struct supersede_walk *walk,
                                       const struct supersede_change *change, uint64_t *lsn)
{
    const struct supersede_op first = {.path = walk->path};
    struct msy_commit *at = walk->at;
    uint64_t before = 0;
    bool counts = true;
    bool done = false;
    uint32_t i = 0;
    meshsync_status status =
        msy_history_authorized(at->replica->txn, at->space->number, change->lsn, &counts);
    if (status != MESHSYNC_OK) {
        return status;
    }
    counts = counts || walk->whole;
    (void)msy_array_find(change->ops, change->count, sizeof *change->ops, &first, supersede_order,
                         &i);
    for (; i < change->count && change->ops[i].path == walk->path; i++) {
        const struct supersede_op *op = &change->ops[i];
        before = op->before > before ? op->before : before;
        done = done || (counts && change->complete && op->supersedes);
        if (counts && op->puts && change->lsn <= walk->newest &&
            msy_leaf_find(walk->leaf, change->lsn, op->index) < 0) {
            (void)msy_supersede_if_room(at, &change->ref, op->index);
        }
    }
    *lsn = done && !walk->whole ? 0 : before;
    return MESHSYNC_OK;
}

/* Returns the LSN at which to start the backward scan of a leaf's history. This is the last write
 * to the leaf before the change being built. Returns 0 if there is no such write, or if the current
 * change has already scanned this history. */
static uint64_t supersede_start(const struct msy_commit *at, const struct msy_ws_leaf *leaf)
{
    const struct msy_leaf *own = &leaf->leaf;
    if (own->last_lsn != at->lsn) {
        return own->last_lsn;
    }
    const bool put = own->entries_count > 0 && own->entries[own->entries_count - 1].lsn == at->lsn;
    return put ? 0 : leaf->lsn_before;
}

/* Sets *named if the path was last written by a local op that references all older values. */
static meshsync_status supersede_last_complete(struct msy_replica *replica,
                                               const struct msy_leaf *leaf, uint64_t lsn, bool live,
                                               bool *named)
{
    const struct msy_ref_slot *slot = &replica->refs[lsn & (MSY_REF_CACHE_SLOTS - 1)];
    struct msy_record record;
    struct msy_ref ref;
    meshsync_status status = MESHSYNC_OK;
    *named = false;
    if (leaf->has_counter) {
        return MESHSYNC_OK;
    }
    if (live) { /* If the value is live, fill the reference cache now. Superseding the value needs
                   the same entry. */
        status = msy_replica_ref(replica, lsn, &ref);
    }
    if (status != MESHSYNC_OK || slot->lsn == lsn) {
        *named = supersede_is_complete(slot->flags);
        return status;
    }
    status = msy_history_record_head(replica->txn, lsn, &record);
    *named = status == MESHSYNC_OK && supersede_is_complete(record.flags);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Sets *removed if a peer may have deleted an ancestor of `path` after the change at `lsn`. The
 * leaf at `path` does not record such a range delete. */
static meshsync_status supersede_removed(struct msy_commit *at, meshsync_bytes path, uint64_t lsn,
                                         bool *removed)
{
    size_t len = msy_path_first_bytes(path);
    *removed = false;
    while (len < path.len && !*removed) {
        const meshsync_bytes above = msy_bytes(path.data, len);
        const struct supersede_op first = {.path = supersede_hash(at->replica, at->name, above)};
        struct msy_ws_leaf *leaf = NULL;
        struct supersede_change change = {0};
        uint32_t i = 0;
        meshsync_status status = msy_writeset_leaf(&at->replica->set, at->space->number,
                                                   at->collection->number, above, &leaf);
        const uint64_t last = status == MESHSYNC_OK ? supersede_start(at, leaf) : 0;
        if (last > lsn) {
            status = supersede_read(at->replica, last, &change);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        (void)msy_array_find(change.ops, change.count, sizeof *change.ops, &first, supersede_order,
                             &i);
        *removed = last > lsn && !(change.complete && i < change.count &&
                                   change.ops[i].path == first.path && change.ops[i].clears);
        len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
    }
    return MESHSYNC_OK;
}

/* Sets *none if no other node's change has affected the path since this node last wrote it. In that
 * case the path's history need not be scanned, which is the usual case for a single writer. */
static meshsync_status supersede_none(struct msy_commit *at, const struct msy_leaf *leaf,
                                      meshsync_bytes path, uint64_t lsn, bool *none)
{
    const struct msy_leaf_entry *last =
        leaf->entries_count > 0 ? &leaf->entries[leaf->entries_count - 1] : NULL;
    const bool live = last != NULL && last->lsn == lsn;
    bool removed = false;
    *none = false;
    if (live && last->kind == MSY_OP_MARKER) {
        return MESHSYNC_OK;
    }
    bool counts = true;
    meshsync_status status =
        msy_history_authorized(at->replica->txn, at->space->number, lsn, &counts);
    if (status != MESHSYNC_OK || !counts) {
        return status;
    }
    status = supersede_last_complete(at->replica, leaf, lsn, live, none);
    if (status == MESHSYNC_OK && *none && !live) {
        status = supersede_removed(at, path, lsn, &removed);
    }
    *none = *none && !removed;
    return status;
}

/* Moves *lsn past a change whose first op at the path is still live. That change has no
 * superseded value there, so its ops need not be read. */
static meshsync_status supersede_skip_live(struct msy_replica *replica, const struct msy_leaf *leaf,
                                           uint64_t *lsn)
{
    const struct msy_leaf_entry *last =
        leaf->entries_count > 0 ? &leaf->entries[leaf->entries_count - 1] : NULL;
    uint64_t previous = *lsn;
    if (last == NULL || last->lsn != *lsn ||
        supersede_slot(replica->supersede, *lsn)->lsn == *lsn) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_history_previous(replica->txn, *lsn, last->index, &previous);
    *lsn = status == MESHSYNC_OK && previous < *lsn ? previous : *lsn;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Returns true if `path` is the path of an access decision. A decision references all earlier
 * decisions about the same device, regardless of their authors (access/rules.h). Other control
 * records reference only live values. */
static bool supersede_is_decision(meshsync_bytes path)
{
    uint8_t access[SUPERSEDE_PART_BYTES];
    size_t len = 0;
    return msy_path_append(access, &len, sizeof access, msy_key_name("access")) && path.len > len &&
           memcmp(path.data, access, len) == 0;
}

/* Takes the earlier decisions from the permission snapshot. Each lists all before it, so reading
 * them from the log takes quadratic time. Returns false unless the snapshot has the last one, at
 * `lsn`. If they may not all fit, the log must supply the newest first. */
static bool supersede_known_decisions(struct msy_commit *at, const struct msy_leaf *leaf,
                                      meshsync_bytes path, uint64_t lsn)
{
    const struct msy_perms *perms = at->space->perms;
    const struct msy_records_entry *record = NULL;
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    const size_t first = msy_path_first_bytes(path);
    meshsync_bytes rest = msy_bytes(path.data + first, path.len - first), device;
    uint32_t count = 0;
    uint64_t last = 0;
    if (perms == NULL || at->space->perms_unsure || !msy_path_next(&rest, scratch, &device) ||
        rest.len != 0 || device.len != MESHSYNC_NODE_ID_BYTES) {
        return false;
    }
    for (; (record = msy_query_decision(perms, device.data, count)) != NULL; count++) {
        last = record->lsn > last ? record->lsn : last;
    }
    const struct msy_kill_budget *left = &at->kill_budget;
    if (last != lsn || count > left->kills ||
        count > left->bytes / (SUPERSEDE_KILL_BYTES + SUPERSEDE_REF_BYTES) ||
        at->replica->builder.refs_count + 2 * left->ops + count >= MSY_CHANGE_REFS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        record = msy_query_decision(perms, device.data, i);
        if (msy_leaf_find(leaf, record->lsn, record->dot.index) < 0) {
            (void)msy_supersede_if_room(at, &record->dot.ref, record->dot.index);
        }
    }
    return true;
}

meshsync_status msy_supersede_history(struct msy_commit *at, const struct msy_ws_leaf *leaf,
                                      meshsync_bytes path, meshsync_bytes context)
{
    struct msy_replica *replica = at->replica;
    const bool control = at->name.len == 0;
    uint64_t lsn = supersede_start(at, leaf);
    bool none = false;
    if (lsn == 0 || (control && !supersede_is_decision(path)) ||
        (control && context.len == 0 && supersede_known_decisions(at, &leaf->leaf, path, lsn))) {
        return MESHSYNC_OK;
    }
    if (!supersede_ensure_cache(replica)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status =
        control ? MESHSYNC_OK : supersede_none(at, &leaf->leaf, path, lsn, &none);
    if (status != MESHSYNC_OK || none) {
        return status;
    }
    const struct supersede_walk walk = {.at = at,
                                        .leaf = &leaf->leaf,
                                        .path = supersede_hash(replica, at->name, path),
                                        .newest = supersede_newest(context),
                                        .whole = control};
    const uint32_t mark = msy_store_mark(replica->txn);
    status = control ? MESHSYNC_OK : supersede_skip_live(replica, &leaf->leaf, &lsn);
    msy_store_release(replica->txn, mark);
    for (uint32_t i = 0;
         lsn != 0 && (control || i < MSY_SUPERSEDE_OPS_MAX) && status == MESHSYNC_OK; i++) {
        msy_store_release(replica->txn, mark);
        struct supersede_change change;
        status = supersede_read(replica, lsn, &change);
        status = status == MESHSYNC_OK ? supersede_visit(&walk, &change, &lsn) : status;
    }
    return status;
}
