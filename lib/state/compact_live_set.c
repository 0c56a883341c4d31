/* SPDX-License-Identifier: Apache-2.0 */
#include "state/compact_live_set.h"

#include <stdlib.h>

#include "access/membership.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/cut.h"

/*
 * Answer: be32 number of tips, for each actor 16, be64 seq, 8 bytes of the hash; be32 number of
 * actors for which an answer is owed, for each actor 16, be64 seq; be16 length and place where the
 * range begins; the same for its end, empty: behind everything; salt 16; 8 bytes for each dot.
 *
 * Place: u8 length of the collection's name, name, encoded path. Empty: the beginning.
 */
enum {
    LIVING_TIP_BYTES = 32,
    LIVING_OWED_BYTES = 24,
    LIVING_SALT_BYTES = 16,
    LIVING_DOT_BYTES = 8,
    /* Leaves that one call looks at, also those in which nothing lives: some milliseconds. */
    LIVING_LEAVES_MAX = 8192,
    /* Bytes about dead values that one call gives at most, but for the last path. */
    LIVING_DEAD_BYTES_MAX = 256 << 10,
    LIVING_NAMES = 1024 /* A power of two. */
};

struct living_place {
    meshsync_bytes name; /* Of the collection. */
    meshsync_bytes path;
};

/* Hash of the change behind an LSN. */
struct living_name {
    uint64_t lsn;
    uint8_t hash[32];
};

struct living_walk {
    struct msy_store_txn *txn;
    uint32_t space;
    struct living_place from, to;
    bool bounded; /* There is a `to`. */
    uint8_t salt[LIVING_SALT_BYTES];
    uint32_t leaves_left;
    bool enough; /* Set by visit: the range is to end behind this leaf. */
    meshsync_status (*visit)(struct living_walk *walk, meshsync_bytes key);
    struct msy_buf *stopped; /* Place of the first leaf that was not visited; empty: there is none
                                in the range. */
    struct msy_buf *out;
    size_t out_max;
    /* Of msy_living_compare(): */
    const uint64_t *dots; /* Ascending. */
    size_t dots_count;
    const struct msy_vector *theirs;
    struct msy_change_header header; /* Scratch. */
    struct msy_leaf leaf;            /* At hand. */
    struct living_name names[LIVING_NAMES];
};

static bool living_place_read(meshsync_bytes bytes, struct living_place *place)
{
    *place = (struct living_place){{NULL, 0}, {NULL, 0}};
    if (bytes.len == 0) {
        return true;
    }
    const size_t name_len = bytes.data[0];
    if (name_len > MESHSYNC_NAME_BYTES_MAX || name_len > bytes.len - 1 ||
        bytes.len - 1 - name_len > MESHSYNC_PATH_BYTES_MAX) {
        return false;
    }
    place->name = msy_bytes(bytes.data + 1, name_len);
    place->path = msy_bytes(bytes.data + 1 + name_len, bytes.len - 1 - name_len);
    return true;
}

static meshsync_status living_place_write(meshsync_bytes name, meshsync_bytes path,
                                          struct msy_buf *out)
{
    msy_buf_reset(out);
    meshsync_status status = msy_buf_append_u8(out, (uint8_t)name.len);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(out, name.data, name.len);
    }
    return status == MESHSYNC_OK ? msy_buf_append(out, path.data, path.len) : status;
}

/* The number that a dot has in answers with this salt. */
static meshsync_status living_dot(struct living_walk *walk, const struct msy_leaf_entry *entry,
                                  uint64_t *dot)
{
    struct living_name *name = &walk->names[entry->lsn & (LIVING_NAMES - 1)];
    uint8_t bytes[sizeof name->hash + 4];
    if (name->lsn != entry->lsn) {
        struct msy_record record;
        meshsync_status status =
            msy_control_record_at(walk->txn, walk->space, entry->lsn, &record, &walk->header);
        if (status != MESHSYNC_OK) {
            return status;
        }
        name->lsn = entry->lsn;
        memcpy(name->hash, record.hash, sizeof name->hash);
    }
    memcpy(bytes, name->hash, sizeof name->hash);
    msy_put_be32(bytes + sizeof name->hash, entry->index);
    *dot = msy_hash_short(walk->salt, msy_bytes(bytes, sizeof bytes));
    return MESHSYNC_OK;
}

/* The leaves of one collection. E_END: the walk is over. */
static meshsync_status living_collection(struct living_walk *walk, meshsync_bytes name,
                                         uint32_t number)
{
    uint8_t prefix[MSY_STATE_PREFIX_BYTES];
    uint8_t from[MSY_KEY_BYTES_MAX];
    const meshsync_bytes none = {NULL, 0};
    const bool first = msy_bytes_equal(name, walk->from.name);
    const bool last = walk->bounded && msy_bytes_equal(name, walk->to.name);
    bool over = false;
    msy_put_be32(prefix, walk->space);
    msy_put_be32(prefix + 4, number);
    struct msy_store_each row = {
        .txn = walk->txn,
        .table = MSY_TABLE_STATE,
        .prefix = msy_bytes(prefix, sizeof prefix),
        .from = msy_key_state(from, walk->space, number, first ? walk->from.path : none)};
    while (msy_store_each(&row)) {
        const meshsync_bytes path = {row.key.data + sizeof prefix, row.key.len - sizeof prefix};
        if (last && msy_bytes_compare(path, walk->to.path) >= 0) {
            over = true;
            row.status = MESHSYNC_E_END;
        } else if (walk->enough || walk->leaves_left == 0) {
            over = true;
            row.status = living_place_write(name, path, walk->stopped);
            row.status = row.status == MESHSYNC_OK ? MESHSYNC_E_END : row.status;
        } else {
            walk->leaves_left -= 1;
            row.status = msy_store_flag_leaf(walk->txn, row.key,
                                             msy_leaf_read(&walk->leaf, row.key, row.value));
            row.status = row.status == MESHSYNC_OK ? walk->visit(walk, row.key) : row.status;
        }
    }
    return row.status == MESHSYNC_OK && over ? MESHSYNC_E_END : row.status;
}

/* Visits the leaves in the range, in the order of the names of collections. */
static meshsync_status living_walk(struct living_walk *walk)
{
    uint8_t prefix[5];
    uint8_t from[5 + MESHSYNC_NAME_BYTES_MAX];
    msy_put_be32(prefix, walk->space);
    prefix[4] = MSY_NAME_ROW_COLLECTION;
    memcpy(from, prefix, sizeof prefix);
    if (walk->from.name.len > 0) {
        memcpy(from + sizeof prefix, walk->from.name.data, walk->from.name.len);
    }
    struct msy_store_each row = {.txn = walk->txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .from = msy_bytes(from, sizeof prefix + walk->from.name.len)};
    msy_buf_reset(walk->stopped);
    while (msy_store_each(&row)) {
        const meshsync_bytes name = {row.key.data + sizeof prefix, row.key.len - sizeof prefix};
        if (row.value.len != 4 || name.len > MESHSYNC_NAME_BYTES_MAX) {
            row.status = MESHSYNC_E_STORE_CORRUPT;
        } else if (walk->bounded && msy_bytes_compare(name, walk->to.name) > 0) {
            row.status = MESHSYNC_E_END;
        } else if (name.len > 0) {
            row.status = living_collection(walk, name, msy_get_be32(row.value.data));
        }
    }
    return row.status;
}

static struct living_walk *living_new(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_alloc *alloc)
{
    struct living_walk *walk = (struct living_walk *)msy_new(alloc, sizeof *walk);
    if (walk != NULL) {
        walk->txn = txn;
        walk->space = space;
        walk->leaves_left = LIVING_LEAVES_MAX;
        msy_leaf_init(&walk->leaf, alloc);
    }
    return walk;
}

static void living_free(struct living_walk *walk, struct msy_alloc *alloc)
{
    msy_leaf_fini(&walk->leaf);
    msy_free(alloc, walk, sizeof *walk);
}

meshsync_status msy_living_owed(struct msy_store_txn *txn, uint32_t space, struct msy_buf *owed)
{
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    meshsync_status status = msy_history_next_pending(txn, space, &actor, &seq);
    while (status == MESHSYNC_OK) {
        const size_t start = msy_buf_begin(owed);
        (void)msy_buf_append(owed, actor.id, sizeof actor.id);
        (void)msy_buf_append_be64(owed, seq);
        status = msy_buf_end(owed, start);
        if (status == MESHSYNC_OK) {
            status = msy_history_next_pending(txn, space, &actor, &seq);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* E_BUSY: something that lives may not be here yet, or not be shown: while the state is in doubt a
 * leaf may be gone. */
static meshsync_status living_complete(struct msy_store_txn *txn, uint32_t space)
{
    bool complete = false;
    meshsync_status status = msy_store_is_flagged(txn, space)
                                 ? MESHSYNC_E_BUSY
                                 : msy_history_complete(txn, space, &complete);
    return status == MESHSYNC_OK && !complete ? MESHSYNC_E_BUSY : status;
}

/* ---- The answer ---- */

static meshsync_status living_write_leaf(struct living_walk *walk, meshsync_bytes key)
{
    meshsync_status status = MESHSYNC_OK;
    (void)key;
    for (uint32_t i = 0; i < walk->leaf.entries_count && status == MESHSYNC_OK; i++) {
        uint64_t dot = 0;
        status = living_dot(walk, &walk->leaf.entries[i], &dot);
        if (status == MESHSYNC_OK) {
            status = msy_buf_append_be64(walk->out, dot);
        }
    }
    walk->enough = walk->out->len >= walk->out_max;
    return status;
}

static meshsync_status living_write_vector(struct msy_store_txn *txn, uint32_t space,
                                           struct msy_buf *answer)
{
    struct msy_vector vector;
    msy_vector_init(&vector, answer->alloc);
    meshsync_status status = msy_history_vector(txn, space, &vector);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_be32(answer, vector.count);
    }
    for (uint32_t i = 0; i < vector.count && status == MESHSYNC_OK; i++) {
        const size_t start = msy_buf_begin(answer);
        (void)msy_buf_append(answer, vector.tips[i].actor.id, sizeof vector.tips[i].actor.id);
        (void)msy_buf_append_be64(answer, vector.tips[i].seq);
        (void)msy_buf_append(answer, vector.tips[i].hash, 8);
        status = msy_buf_end(answer, start);
    }
    msy_vector_fini(&vector);
    return status;
}

/* Vector, debts and the place that was asked for. */
static meshsync_status living_write_head(struct msy_store_txn *txn, uint32_t space,
                                         meshsync_bytes ask, struct msy_buf *answer)
{
    meshsync_status status = living_write_vector(txn, space, answer);
    const size_t owed = answer->len;
    if (status == MESHSYNC_OK) {
        status = msy_buf_append_be32(answer, 0);
    }
    if (status == MESHSYNC_OK) {
        status = msy_living_owed(txn, space, answer);
    }
    if (status == MESHSYNC_OK) {
        msy_put_be32(answer->data + owed, (uint32_t)((answer->len - owed - 4) / LIVING_OWED_BYTES));
        status = msy_buf_append_be16(answer, (uint16_t)ask.len);
    }
    return status == MESHSYNC_OK ? msy_buf_append(answer, ask.data, ask.len) : status;
}

/* A salt that no third node knows, so that nobody can prepare dots that look alike. */
static meshsync_status living_salt(struct msy_store_txn *txn, uint32_t space,
                                   uint8_t salt[LIVING_SALT_BYTES])
{
    meshsync_bytes store_id;
    uint8_t number[4];
    msy_put_be32(number, space);
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), &store_id);
    if (status == MESHSYNC_OK) {
        const meshsync_bytes parts[] = {msy_key_name("meshsync living 1"), store_id,
                                        msy_bytes(number, sizeof number)};
        msy_hash(salt, LIVING_SALT_BYTES, parts, 3);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_living_write(struct msy_store_txn *txn, uint32_t space, meshsync_bytes ask,
                                 size_t bytes_max, struct msy_buf *answer)
{
    struct msy_buf stopped;
    struct msy_buf dots;
    struct living_place from;
    if (!living_place_read(ask, &from)) {
        return MESHSYNC_E_PROTOCOL;
    }
    struct living_walk *walk = living_new(txn, space, answer->alloc);
    if (walk == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_buf_init(&stopped, answer->alloc, MSY_LIVING_ASK_BYTES_MAX);
    msy_buf_init(&dots, answer->alloc, answer->max);
    walk->from = from;
    walk->visit = living_write_leaf;
    walk->stopped = &stopped;
    walk->out = &dots;
    walk->out_max = bytes_max;
    const size_t start = answer->len;
    meshsync_status status = living_complete(txn, space);
    if (status == MESHSYNC_OK) {
        status = living_write_head(txn, space, ask, answer);
    }
    if (status == MESHSYNC_OK) {
        status = living_salt(txn, space, walk->salt);
    }
    if (status == MESHSYNC_OK) {
        status = living_walk(walk);
    }
    if (status == MESHSYNC_OK) {
        (void)msy_buf_begin(answer);
        (void)msy_buf_append_be16(answer, (uint16_t)stopped.len);
        (void)msy_buf_append(answer, stopped.data, stopped.len);
        (void)msy_buf_append(answer, walk->salt, sizeof walk->salt);
        (void)msy_buf_append(answer, dots.data, dots.len);
        status = answer->failed;
    }
    answer->len = status == MESHSYNC_OK ? answer->len : start;
    msy_buf_fini(&dots);
    msy_buf_fini(&stopped);
    living_free(walk, answer->alloc);
    return status;
}

/* ---- What follows from it ---- */

struct living_answer {
    struct msy_vector theirs;
    meshsync_bytes owed;
    meshsync_bytes from, to;
    meshsync_bytes salt;
    meshsync_bytes dots;
};

/* Reads the vector. E_BUSY: one of its tips is not here. */
static meshsync_status living_read_vector(struct msy_store_txn *txn, uint32_t space,
                                          struct msy_cursor *cursor, struct msy_vector *theirs)
{
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    bool good = msy_cursor_be32(cursor, &count) && count > 0 &&
                count <= msy_cursor_left(cursor) / LIVING_TIP_BYTES;
    for (uint32_t i = 0; i < count && good && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = {.seq = 0};
        uint64_t lsn = 0;
        good = msy_cursor_copy(cursor, tip.actor.id, sizeof tip.actor.id) &&
               msy_cursor_be64(cursor, &tip.seq) && msy_cursor_copy(cursor, tip.hash, 8) &&
               tip.seq - 1 < MSY_SEQ_MAX;
        if (good) {
            status = msy_history_find(txn, space, &tip.actor, tip.seq, tip.hash, &lsn);
        }
        if (good && status == MESHSYNC_OK) {
            status = msy_vector_raise(theirs, &tip);
        }
    }
    if (!good) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_E_BUSY;
    }
    return status == MESHSYNC_OK ? msy_history_resolve_vector(txn, space, theirs) : status;
}

static meshsync_status living_read(struct msy_store_txn *txn, uint32_t space, meshsync_bytes bytes,
                                   struct living_answer *answer)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint16_t len = 0;
    msy_cursor_init(&cursor, bytes);
    meshsync_status status = living_read_vector(txn, space, &cursor, &answer->theirs);
    if (status != MESHSYNC_OK) {
        return status;
    }
    bool good = msy_cursor_be32(&cursor, &count) &&
                count <= msy_cursor_left(&cursor) / LIVING_OWED_BYTES &&
                msy_cursor_bytes(&cursor, (size_t)count * LIVING_OWED_BYTES, &answer->owed) &&
                msy_cursor_be16(&cursor, &len) && msy_cursor_bytes(&cursor, len, &answer->from) &&
                msy_cursor_be16(&cursor, &len) && msy_cursor_bytes(&cursor, len, &answer->to) &&
                msy_cursor_bytes(&cursor, LIVING_SALT_BYTES, &answer->salt);
    const size_t left = msy_cursor_left(&cursor);
    return good && left % LIVING_DOT_BYTES == 0 && msy_cursor_bytes(&cursor, left, &answer->dots)
               ? MESHSYNC_OK
               : MESHSYNC_E_PROTOCOL;
}

static int living_order(const void *a, const void *b)
{
    uint64_t left = 0;
    uint64_t right = 0;
    memcpy(&left, a, sizeof left);
    memcpy(&right, b, sizeof right);
    return left < right ? -1 : left > right;
}

/* Whether the peer had the change of an entry that does not live there any more. */
static meshsync_status living_covered(struct living_walk *walk, uint64_t lsn, bool *covers)
{
    struct msy_record record;
    meshsync_status status =
        msy_control_record_at(walk->txn, walk->space, lsn, &record, &walk->header);
    if (status == MESHSYNC_OK) {
        status = msy_control_header(&record, &walk->header);
    }
    struct msy_tip tip = {.actor = walk->header.actor, .seq = walk->header.seq};
    if (status == MESHSYNC_OK) {
        memcpy(tip.hash, record.hash, sizeof tip.hash);
        status = msy_history_resolve_tip(walk->txn, walk->space, &tip);
    }
    return status == MESHSYNC_OK ? msy_history_covers(walk->txn, walk->space, walk->theirs,
                                                      &tip.actor, tip.seq, covers)
                                 : status;
}

static meshsync_status living_compare_leaf(struct living_walk *walk, meshsync_bytes key)
{
    for (uint32_t i = 0; i < walk->leaf.entries_count; i++) {
        const struct msy_leaf_entry *entry = &walk->leaf.entries[i];
        uint64_t dot = 0;
        bool covers = false;
        meshsync_status status = living_dot(walk, entry, &dot);
        if (status == MESHSYNC_OK &&
            (walk->dots_count == 0 ||
             bsearch(&dot, walk->dots, walk->dots_count, sizeof dot, living_order) == NULL)) {
            status = living_covered(walk, entry->lsn, &covers);
        }
        if (status == MESHSYNC_OK && covers) {
            const size_t start = msy_buf_begin(walk->out);
            (void)msy_buf_append_be64(walk->out, entry->lsn);
            (void)msy_buf_append_be32(walk->out, entry->index);
            (void)msy_buf_append_be16(walk->out, (uint16_t)key.len);
            (void)msy_buf_append(walk->out, key.data, key.len);
            status = msy_buf_end(walk->out, start);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    walk->enough = walk->out->len >= walk->out_max;
    return MESHSYNC_OK;
}

static bool living_peer_owes(meshsync_bytes owed, const uint8_t *actor)
{
    bool found = false;
    for (size_t at = 0; at < owed.len && !found; at += LIVING_OWED_BYTES) {
        found = memcmp(owed.data + at, actor, sizeof(struct msy_actor)) == 0 ||
                msy_owing_is_whole(owed.data + at) || msy_owing_is_whole(actor);
    }
    return found;
}

/* Takes out of our debts those for which the peer has no answer. */
static meshsync_status living_vouch(struct msy_store_txn *txn, uint32_t space,
                                    const struct living_answer *answer,
                                    const struct msy_living_pass *pass)
{
    struct msy_buf *owed = pass->owed;
    size_t kept = 0;
    for (size_t at = 0; at < owed->len; at += LIVING_OWED_BYTES) {
        struct msy_actor actor;
        bool vouches = pass->anyway || !living_peer_owes(answer->owed, owed->data + at);
        memcpy(actor.id, owed->data + at, sizeof actor.id);
        meshsync_status status =
            vouches && !msy_owing_is_whole(actor.id)
                ? msy_history_covers(txn, space, &answer->theirs, &actor,
                                     msy_get_be64(owed->data + at + sizeof actor.id), &vouches)
                : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (vouches) {
            memmove(owed->data + kept, owed->data + at, LIVING_OWED_BYTES);
            kept += LIVING_OWED_BYTES;
        }
    }
    owed->len = kept;
    return MESHSYNC_OK;
}

/* In a space of version 2 a value is also missing where its change does not count, or one that
 * killed it does. E_BUSY: the peer lacks a record by which this node judges that. */
static meshsync_status living_judged_alike(struct msy_store_txn *txn, uint32_t space,
                                           const struct msy_vector *theirs)
{
    struct msy_space_row_descriptor row = {.version = 0};
    uint8_t key[5];
    meshsync_bytes value;
    uint64_t lacks = 0;
    meshsync_status status = msy_access_row(txn, space, &row);
    const bool judges = row.version >= 2;
    const bool joining = row.joining; /* Then what it wrote counts here alone. */
    msy_wipe(&row, sizeof row);
    if (status != MESHSYNC_OK || !judges) {
        return status;
    }
    status = msy_store_get(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_ACCESS),
                           &value);
    const uint64_t judged = status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data) : 0;
    if (status == MESHSYNC_OK) {
        status = msy_cut_first_lacking(txn, space, theirs, &lacks);
    }
    return status == MESHSYNC_E_NOT_FOUND ||
                   (status == MESHSYNC_OK && (joining || judged == 0 || lacks <= judged))
               ? MESHSYNC_E_BUSY
               : status;
}

static meshsync_status living_judge(struct living_walk *walk, const struct living_answer *answer,
                                    const struct msy_living_pass *pass)
{
    struct msy_alloc *alloc = pass->dead->alloc;
    const size_t count = answer->dots.len / LIVING_DOT_BYTES;
    uint64_t *dots = count > 0 ? (uint64_t *)msy_new_array(alloc, count, sizeof *dots) : NULL;
    if (count > 0 && dots == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (size_t i = 0; i < count; i++) {
        dots[i] = msy_get_be64(answer->dots.data + i * LIVING_DOT_BYTES);
    }
    if (count > 0) {
        qsort(dots, count, sizeof *dots, living_order);
    }
    memcpy(walk->salt, answer->salt.data, sizeof walk->salt);
    walk->dots = dots;
    walk->dots_count = count;
    walk->theirs = &answer->theirs;
    walk->visit = living_compare_leaf;
    walk->stopped = pass->ask;
    walk->out = pass->dead;
    walk->out_max = pass->dead->len + LIVING_DEAD_BYTES_MAX;
    meshsync_status status = living_walk(walk);
    if (status == MESHSYNC_OK && pass->ask->len == 0) {
        status = msy_buf_append(pass->ask, answer->to.data, answer->to.len);
    }
    msy_free(alloc, dots, count * sizeof *dots);
    return status;
}

meshsync_status msy_living_compare(struct msy_store_txn *txn, uint32_t space, meshsync_bytes bytes,
                                   const struct msy_living_pass *pass)
{
    struct living_answer answer = {.owed = {NULL, 0}};
    struct msy_alloc *alloc = pass->dead->alloc;
    msy_vector_init(&answer.theirs, alloc);
    struct living_walk *walk = living_new(txn, space, alloc);
    meshsync_status status = walk == NULL ? MESHSYNC_E_NO_MEMORY : living_complete(txn, space);
    if (status == MESHSYNC_OK) {
        status = living_read(txn, space, bytes, &answer);
    }
    if (status == MESHSYNC_OK) {
        walk->bounded = answer.to.len > 0;
        status = living_place_read(answer.from, &walk->from) &&
                         living_place_read(answer.to, &walk->to) &&
                         msy_bytes_equal(answer.from, msy_buf_bytes(pass->ask)) &&
                         (!walk->bounded || msy_bytes_compare(answer.from, answer.to) != 0)
                     ? MESHSYNC_OK
                     : MESHSYNC_E_PROTOCOL;
    }
    if (status == MESHSYNC_OK) {
        status = living_judged_alike(txn, space, &answer.theirs);
    }
    if (status == MESHSYNC_OK && answer.from.len == 0) {
        status = living_vouch(txn, space, &answer, pass);
    }
    if (status == MESHSYNC_OK) {
        status = living_judge(walk, &answer, pass);
    }
    if (walk != NULL) {
        living_free(walk, alloc);
    }
    msy_vector_fini(&answer.theirs);
    return status;
}
