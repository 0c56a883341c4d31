/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/supersede.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/path.h"
#include "replica/common.h"
#include "wire/msgpack_check.h"

enum {
    DEAD_SLOTS = 256,      /* Changes of many ops that are kept: a power of two. */
    DEAD_LARGE_OPS = 32,   /* From so many on a change is read only once, */
    DEAD_KEPT_OPS_MIN = 4, /* and from so many on while half of the slots are free. */
    /* Ops of them, at 24 bytes: for the change being built, and for the next one. */
    DEAD_KEPT_OPS_MAX = 1 << 20,
    DEAD_LEFT_OPS_MAX = 1 << 16,
    DEAD_WORD_BYTES = 16, /* Of a path's first part. */
    /* The checksum of a larger record takes longer than reading what is needed of it. A wrong name
     * does no harm: it kills nothing. */
    DEAD_CHECKED_BYTES_MAX = 4096,
    /* What a name adds to a change, at most, and what the change that it is of adds once. */
    DEAD_NAME_BYTES = 10,
    DEAD_REF_BYTES = 40
};

/* An op as far as its path's history needs it. */
struct dead_op {
    uint64_t path;   /* Keyed hash of the collection's name and the path. */
    uint64_t before; /* LSN that wrote the path before; 0: none, or this change's own. */
    uint32_t index;
    bool puts;   /* A value that no later op of the same change kills. */
    bool takes;  /* It took away all that it found; markers and increments leave values alone. */
    bool clears; /* And all below. */
};

struct dead_change {
    uint64_t lsn; /* 0: the slot is empty. */
    struct msy_ref ref;
    bool named;          /* It named all that was dead at its paths when it was committed here. */
    struct dead_op *ops; /* Owned; ascending by path and index. */
    uint32_t count;
};

struct msy_dead {
    struct msy_alloc *alloc;
    struct dead_op *ops; /* Scratch: of the change that was read last. */
    uint32_t ops_cap;
    struct dead_change kept[DEAD_SLOTS]; /* Open addressing, by LSN. */
    uint32_t kept_count, kept_ops;
};

/* ---- Reading changes ---- */

static void dead_forget(struct msy_dead *dead)
{
    for (uint32_t i = 0; i < DEAD_SLOTS && dead->kept_count > 0; i++) {
        struct dead_change *slot = &dead->kept[i];
        msy_free(dead->alloc, slot->ops, slot->count * sizeof *slot->ops);
        *slot = (struct dead_change){0};
    }
    dead->kept_count = 0;
    dead->kept_ops = 0;
}

void msy_dead_free(struct msy_dead *dead)
{
    if (dead == NULL) {
        return;
    }
    dead_forget(dead);
    msy_free(dead->alloc, dead->ops, dead->ops_cap * sizeof *dead->ops);
    msy_free(dead->alloc, dead, sizeof *dead);
}

/* Made when it is needed first: many replicas have one writer. */
static bool dead_room(struct msy_replica *replica)
{
    if (replica->dead == NULL) {
        replica->dead = (struct msy_dead *)msy_new(replica->alloc, sizeof *replica->dead);
        if (replica->dead != NULL) {
            replica->dead->alloc = replica->alloc;
        }
    }
    return replica->dead != NULL;
}

/* Of a path in a collection whose name has this hash. */
static uint64_t dead_path(const struct msy_replica *replica, uint64_t name, meshsync_bytes path)
{
    return msy_hash_short(replica->set.hash_key, path) ^ (name << 1 | name >> 63);
}

static uint64_t dead_hash(const struct msy_replica *replica, meshsync_bytes collection,
                          meshsync_bytes path)
{
    return dead_path(replica, msy_hash_short(replica->set.hash_key, collection), path);
}

static int dead_order(const void *a, const void *b)
{
    const struct dead_op *left = (const struct dead_op *)a;
    const struct dead_op *right = (const struct dead_op *)b;
    if (left->path != right->path) {
        return left->path < right->path ? -1 : 1;
    }
    return left->index < right->index ? -1 : (left->index > right->index ? 1 : 0);
}

/* Reads actor and number in the header, and goes on behind the signature. */
static bool dead_read_header(struct msy_cursor *cursor, struct msy_ref *ref)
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

/* Hashes the names of the collections, and goes on to the ops. */
static bool dead_read_tables(const struct msy_replica *replica, struct msy_cursor *cursor,
                             uint64_t *names, uint32_t *ops_count)
{
    meshsync_bytes part = {cursor->at, msy_cursor_left(cursor)};
    uint32_t count = 0;
    bool good = msy_change_names(part, cursor, &count);
    for (uint32_t i = 0; i < count && good; i++) {
        good = msy_mp_str(cursor, &part);
        names[i] = good ? msy_hash_short(replica->set.hash_key, part) : 0;
    }
    return good && msy_mp_raw(cursor, &part) && msy_mp_array(cursor, ops_count) &&
           *ops_count <= MSY_CHANGE_OPS_MAX;
}

/* Kills within the change take away what its earlier ops had put. */
static bool dead_read_kills(struct msy_cursor *cursor, struct dead_op *ops, uint32_t index)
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

static bool dead_read_op(const struct msy_replica *replica, struct msy_cursor *cursor,
                         const uint64_t *names, uint32_t index)
{
    meshsync_bytes path;
    meshsync_bytes payload;
    uint64_t collection = 0;
    uint64_t kind = 0;
    uint32_t parts = 0;
    if (msy_change_at_gone(cursor)) {
        replica->dead->ops[index] = (struct dead_op){.index = index};
        return msy_mp_uint(cursor, &collection);
    }
    if (!msy_mp_array(cursor, &parts) || !msy_mp_uint(cursor, &collection) ||
        collection >= MSY_CHANGE_COLLECTIONS_MAX || !msy_mp_uint(cursor, &kind) ||
        !msy_mp_bin(cursor, &path) || !msy_mp_raw(cursor, &payload)) {
        return false;
    }
    const bool adds = kind == MSY_OP_ADD || kind == MSY_OP_RESET;
    replica->dead->ops[index] =
        (struct dead_op){.path = dead_path(replica, names[collection], path),
                         .index = index,
                         .puts = kind != MSY_OP_ERASE && kind != MSY_OP_CLEAR && !adds,
                         .takes = kind != MSY_OP_MARKER && !adds,
                         .clears = kind == MSY_OP_CLEAR};
    return dead_read_kills(cursor, replica->dead->ops, index) &&
           (parts == MSY_OP_ELEMENTS || msy_mp_raw(cursor, &payload)); /* Its salts. */
}

/* Lists the ops of a record in dead->ops. The change was checked when it was accepted, so only what
 * is needed is read. E_STORE_CORRUPT. */
static meshsync_status dead_list(const struct msy_replica *replica, const struct msy_record *record,
                                 struct dead_change *found)
{
    struct msy_dead *dead = replica->dead;
    uint64_t names[MSY_CHANGE_COLLECTIONS_MAX] = {0};
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, record->change);
    if (!dead_read_header(&cursor, &found->ref) ||
        !dead_read_tables(replica, &cursor, names, &found->count)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (!msy_array_grow(dead->alloc, &dead->ops, &dead->ops_cap, found->count, sizeof *dead->ops)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < found->count; i++) {
        if (!dead_read_op(replica, &cursor, names, i)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
    }
    msy_cursor_init(&cursor, record->trailer);
    for (uint32_t i = 0; i < found->count; i++) {
        uint64_t before = 0;
        if (!msy_cursor_varint(&cursor, &before)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        dead->ops[i].before = before < found->lsn ? before : 0;
    }
    if (found->count > 1) {
        qsort(dead->ops, found->count, sizeof *dead->ops, dead_order);
    }
    found->ref.hash_prefix = msy_get_be64(record->hash);
    found->ops = dead->ops;
    return MESHSYNC_OK;
}

/* Where a change is kept, or could be: one slot is always empty. */
static struct dead_change *dead_slot(struct msy_dead *dead, uint64_t lsn)
{
    uint64_t at = lsn & (DEAD_SLOTS - 1);
    while (dead->kept[at].lsn != 0 && dead->kept[at].lsn != lsn) {
        at = (at + 1) & (DEAD_SLOTS - 1);
    }
    return &dead->kept[at];
}

/* Many paths of a large change are asked for one after another: it is read once for the change that
 * is being built. If there is no room for it, it is as if it were the first at its paths. */
static meshsync_status dead_keep(struct msy_dead *dead, struct dead_change *found)
{
    if (dead->kept_count + 1 >= DEAD_SLOTS || dead->kept_ops + found->count > DEAD_KEPT_OPS_MAX) {
        *found = (struct dead_change){.lsn = found->lsn};
        return MESHSYNC_OK;
    }
    struct dead_op *ops = (struct dead_op *)msy_new_array(dead->alloc, found->count, sizeof *ops);
    if (ops == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(ops, found->ops, found->count * sizeof *ops);
    found->ops = ops;
    *dead_slot(dead, found->lsn) = *found;
    dead->kept_count += 1;
    dead->kept_ops += found->count;
    return MESHSYNC_OK;
}

/* A change of this store whose ops name whatever they find. */
static bool dead_named(uint32_t flags)
{
    return (flags & (MSY_RECORD_LOCAL | MSY_RECORD_EXACT)) == MSY_RECORD_LOCAL;
}

/* The ops of the change at an LSN; lent until the next call. None when it is forgotten, or when
 * its record is damaged: a write does not fail for that, and peers have the change. */
static meshsync_status dead_read(struct msy_replica *replica, uint64_t lsn,
                                 struct dead_change *found)
{
    struct msy_dead *dead = replica->dead;
    const struct dead_change *slot = dead_slot(dead, lsn);
    struct msy_record record;
    if (slot->lsn == lsn) {
        *found = *slot;
        return MESHSYNC_OK;
    }
    *found = (struct dead_change){.lsn = lsn};
    meshsync_status status = msy_history_record_raw(replica->txn, lsn, &record);
    if (status != MESHSYNC_OK || msy_record_forgotten(&record)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    const bool sound = record.all.len > DEAD_CHECKED_BYTES_MAX || msy_record_sound(&record, lsn);
    status = sound ? dead_list(replica, &record, found) : MESHSYNC_E_STORE_CORRUPT;
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_store_suspect(replica->txn, lsn, status);
        *found = (struct dead_change){.lsn = lsn};
        return MESHSYNC_OK;
    }
    found->named = dead_named(record.flags);
    const bool room = dead->kept_count < DEAD_SLOTS / 2 && dead->kept_ops < DEAD_LEFT_OPS_MAX;
    const bool keeps = found->count >= (room ? DEAD_KEPT_OPS_MIN : DEAD_LARGE_OPS);
    return status == MESHSYNC_OK && keeps ? dead_keep(dead, found) : status;
}

/* ---- The way back ---- */

void msy_dead_begin(struct msy_commit *at, uint64_t ops, uint64_t bytes)
{
    struct msy_dead *dead = at->replica->dead;
    const uint64_t bytes_max = MESHSYNC_TXN_BYTES_MAX;
    if (dead != NULL &&
        (dead->kept_ops > DEAD_LEFT_OPS_MAX || dead->kept_count >= DEAD_SLOTS / 2)) {
        dead_forget(dead);
    }
    at->names_left.kills = MSY_CHANGE_KILLS_MAX / 2;
    at->names_left.ops = (uint32_t)ops; /* Of requests that were within their limits. */
    at->names_left.bytes = bytes < bytes_max ? (uint32_t)(bytes_max - bytes) : 0;
}

/* What is looked for at one path. */
struct dead_way {
    struct msy_commit *at;
    const struct msy_leaf *leaf;
    uint64_t path;   /* As in struct dead_op. */
    uint64_t newest; /* Later changes were not seen. */
    bool whole;      /* To the first op at the path, whoever made it, and whether it counts. */
};

/* The last LSN that a context names: what is older and not in it was dead when it was read. */
static uint64_t dead_newest(meshsync_bytes context)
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

/* Is there room for one more name? Each op that is still to come may have to name two changes of
 * which values live. */
static bool dead_fits(const struct msy_commit *at)
{
    const struct msy_change_builder *builder = &at->replica->builder;
    const struct msy_names_left *left = &at->names_left;
    const uint32_t coming = left->ops > builder->ops_count ? left->ops - builder->ops_count : 0;
    return left->kills > 0 && left->bytes >= DEAD_NAME_BYTES + DEAD_REF_BYTES &&
           builder->refs_count + 2 * coming < MSY_CHANGE_REFS_MAX;
}

static void dead_kill(struct msy_commit *at, const struct msy_ref *ref, uint32_t index)
{
    struct msy_change_builder *builder = &at->replica->builder;
    const uint32_t refs = builder->refs_count;
    if (dead_fits(at)) {
        msy_builder_kill(builder, ref, index);
        at->names_left.kills -= 1;
        at->names_left.bytes -= DEAD_NAME_BYTES;
        at->names_left.bytes -= builder->refs_count > refs ? DEAD_REF_BYTES : 0;
    }
}

/* Names what a change put at the path and is dead now. *lsn: who wrote the path before; 0: nobody,
 * or all that is older was named. What does not count was not seen, and names nothing. */
static meshsync_status dead_visit(const struct dead_way *way, const struct dead_change *change,
                                  uint64_t *lsn)
{
    const struct dead_op first = {.path = way->path};
    struct msy_commit *at = way->at;
    uint64_t before = 0;
    bool counts = true;
    bool done = false;
    uint32_t i = 0;
    meshsync_status status =
        msy_history_counts(at->replica->txn, at->space->number, change->lsn, &counts);
    if (status != MESHSYNC_OK) {
        return status;
    }
    counts = counts || way->whole;
    (void)msy_array_find(change->ops, change->count, sizeof *change->ops, &first, dead_order, &i);
    for (; i < change->count && change->ops[i].path == way->path; i++) {
        const struct dead_op *op = &change->ops[i];
        before = op->before > before ? op->before : before;
        done = done || (counts && change->named && op->takes);
        if (counts && op->puts && change->lsn <= way->newest &&
            msy_leaf_find(way->leaf, change->lsn, op->index) < 0) {
            dead_kill(at, &change->ref, op->index);
        }
    }
    *lsn = done && !way->whole ? 0 : before;
    return MESHSYNC_OK;
}

/* Who wrote the leaf before this change; 0: nobody, or this change has named what there is. */
static uint64_t dead_start(const struct msy_commit *at, const struct msy_ws_leaf *leaf)
{
    const struct msy_leaf *own = &leaf->leaf;
    if (own->last_lsn != at->lsn) {
        return own->last_lsn;
    }
    const bool put = own->entries_count > 0 && own->entries[own->entries_count - 1].lsn == at->lsn;
    return put ? 0 : leaf->lsn_before;
}

/* Did an op of this store that names whatever it finds write the path last? */
static meshsync_status dead_last_named(struct msy_replica *replica, const struct msy_leaf *leaf,
                                       uint64_t lsn, bool lives, bool *named)
{
    const struct msy_ref_slot *slot = &replica->refs[lsn & (MSY_REF_CACHE_SLOTS - 1)];
    struct msy_record record;
    struct msy_ref ref;
    meshsync_status status = MESHSYNC_OK;
    *named = false;
    if (leaf->has_counter) {
        return MESHSYNC_OK;
    }
    if (lives) { /* An op that kills it needs to know that anyway. */
        status = msy_replica_ref(replica, lsn, &ref);
    }
    if (status != MESHSYNC_OK || slot->lsn == lsn) {
        *named = dead_named(slot->flags);
        return status;
    }
    status = msy_history_record_raw(replica->txn, lsn, &record);
    *named = status == MESHSYNC_OK && dead_named(record.flags);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Was the path, or one above it, removed by others since the change at an LSN? The leaves below
 * do not tell. */
static meshsync_status dead_removed(struct msy_commit *at, meshsync_bytes path, uint64_t lsn,
                                    bool *removed)
{
    size_t len = msy_path_first_bytes(path);
    *removed = false;
    while (len < path.len && !*removed) {
        const meshsync_bytes above = msy_bytes(path.data, len);
        const struct dead_op first = {.path = dead_hash(at->replica, at->name, above)};
        struct msy_ws_leaf *leaf = NULL;
        struct dead_change change = {0};
        uint32_t i = 0;
        meshsync_status status = msy_writeset_leaf(&at->replica->set, at->space->number,
                                                   at->collection->number, above, &leaf);
        const uint64_t last = status == MESHSYNC_OK ? dead_start(at, leaf) : 0;
        if (last > lsn) {
            status = dead_read(at->replica, last, &change);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        (void)msy_array_find(change.ops, change.count, sizeof *change.ops, &first, dead_order, &i);
        *removed = last > lsn && !(change.named && i < change.count &&
                                   change.ops[i].path == first.path && change.ops[i].clears);
        len += msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
    }
    return MESHSYNC_OK;
}

/* Has nothing come to the path since this store wrote it? Where one device writes alone nothing
 * more is asked. */
static meshsync_status dead_none(struct msy_commit *at, const struct msy_leaf *leaf,
                                 meshsync_bytes path, uint64_t lsn, bool *none)
{
    const struct msy_leaf_entry *last =
        leaf->entries_count > 0 ? &leaf->entries[leaf->entries_count - 1] : NULL;
    const bool lives = last != NULL && last->lsn == lsn;
    bool removed = false;
    *none = false;
    if (lives && last->kind == MSY_OP_MARKER) {
        return MESHSYNC_OK;
    }
    bool counts = true;
    meshsync_status status = msy_history_counts(at->replica->txn, at->space->number, lsn, &counts);
    if (status != MESHSYNC_OK || !counts) {
        return status;
    }
    status = dead_last_named(at->replica, leaf, lsn, lives, none);
    if (status == MESHSYNC_OK && *none && !lives) {
        status = dead_removed(at, path, lsn, &removed);
    }
    *none = *none && !removed;
    return status;
}

/* Decisions about a device kill all earlier ones by name (access/rules.h), whoever made them. The
 * other records of the control collection name what lives. */
static bool dead_decides(meshsync_bytes path)
{
    uint8_t access[DEAD_WORD_BYTES];
    size_t len = 0;
    return msy_path_append(access, &len, sizeof access, msy_key_name("access")) && path.len > len &&
           memcmp(path.data, access, len) == 0;
}

meshsync_status msy_dead_name(struct msy_commit *at, const struct msy_ws_leaf *leaf,
                              meshsync_bytes path, meshsync_bytes context)
{
    struct msy_replica *replica = at->replica;
    const bool control = at->name.len == 0;
    uint64_t lsn = dead_start(at, leaf);
    bool none = false;
    if (lsn == 0 || (control && !dead_decides(path))) {
        return MESHSYNC_OK;
    }
    if (!dead_room(replica)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = control ? MESHSYNC_OK : dead_none(at, &leaf->leaf, path, lsn, &none);
    if (status != MESHSYNC_OK || none) {
        return status;
    }
    const struct dead_way way = {.at = at,
                                 .leaf = &leaf->leaf,
                                 .path = dead_hash(replica, at->name, path),
                                 .newest = dead_newest(context),
                                 .whole = control};
    for (uint32_t i = 0; lsn != 0 && (control || i < MSY_DEAD_OPS_MAX) && status == MESHSYNC_OK;
         i++) {
        struct dead_change change;
        status = dead_read(replica, lsn, &change);
        status = status == MESHSYNC_OK ? dead_visit(&way, &change, &lsn) : status;
    }
    return status;
}
