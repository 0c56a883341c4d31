/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the union of the ops of two trimmed forms of a change, preserving its Merkle root. */
#include "wire/change_merge.h"

#include <string.h>

#include "wire/change_merkle.h"
#include "wire/msgpack_check.h"

enum { MERGE_SALTS_BYTES = 2 * MSY_SALT_BYTES };

struct merge_side {
    const struct msy_change *change;
    uint8_t *salts; /* Derived from the secret, if the change has one. */
    uint32_t *refs; /* New 1-based number of each referenced change, or 0 if it is unused. */
    struct msy_cursor subtrees;
    struct msy_tree_walk walk;
};

bool msy_change_adds_ops(const struct msy_change *change, const struct msy_change *other)
{
    for (uint32_t i = 0; i < change->ops_count && i < other->ops_count; i++) {
        if (change->ops[i].form == MSY_OP_DROPPED && other->ops[i].form != MSY_OP_DROPPED) {
            return true;
        }
    }
    return false;
}

/* Returns the side that supplies an op. */
static struct merge_side *merge_source(struct merge_side sides[2], uint32_t index)
{
    return &sides[sides[0].change->ops[index].form == MSY_OP_DROPPED ? 1 : 0];
}

/* Appends the hash of the `size` dropped ops that end at leaf `end`. The parent of such a subtree
 * has an op on one side, so that side stores exactly this hash. */
static bool merge_subtree(struct merge_side sides[2], uint32_t end, uint32_t size,
                          struct msy_buf *out)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct msy_tree_walk *walk = &sides[i].walk;
        while (walk->leaves < end && msy_tree_next(walk)) {
        }
        if (walk->leaves == end && walk->size == size && walk->index == UINT32_MAX) {
            return msy_buf_append(out, walk->node, MSY_CHANGE_HASH_BYTES) == MESHSYNC_OK;
        }
    }
    return false;
}

/* Appends the hashes of a run of `count` dropped ops that begins at leaf `start`. */
static bool merge_run(struct merge_side sides[2], uint32_t start, uint32_t count,
                      struct msy_buf *out)
{
    bool good = true;
    while (count > 0 && good) {
        uint32_t size = 1;
        while (size * 2 <= count && (start & size) == 0) {
            size *= 2;
        }
        start += size;
        count -= size;
        good = merge_subtree(sides, start, size, out);
    }
    return good;
}

static bool merge_subtrees(struct merge_side sides[2], struct msy_buf *out)
{
    const struct msy_change *change = sides[0].change;
    bool good = true;
    for (uint32_t collection = 0; collection < change->collections_count && good; collection++) {
        uint32_t leaves = 0;
        uint32_t dropped = 0;
        for (uint32_t i = 0; i < 2; i++) {
            /* The hashes of the ops that are present are not read. */
            sides[i].walk = (struct msy_tree_walk){.change = sides[i].change,
                                                   .hashes = sides[i].salts,
                                                   .subtrees = &sides[i].subtrees,
                                                   .collection = collection};
        }
        for (uint32_t i = 0; i < change->ops_count && good; i++) {
            if (change->ops[i].collection == collection) {
                const bool kept = merge_source(sides, i)->change->ops[i].form != MSY_OP_DROPPED;
                good = !kept || merge_run(sides, leaves - dropped, dropped, out);
                dropped = kept ? 0 : dropped + 1;
                leaves += 1;
            }
        }
        good = good && merge_run(sides, leaves - dropped, dropped, out);
        while (msy_tree_next(&sides[0].walk) || msy_tree_next(&sides[1].walk)) {
        }
    }
    return good;
}

/* Writes the referenced changes of both sides, omitting those that no chosen op uses. */
static void merge_refs(struct merge_side sides[2], struct msy_buf *out)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < sides[0].change->ops_count; i++) {
        const struct merge_side *side = merge_source(sides, i);
        const struct msy_op *op = &side->change->ops[i];
        for (uint32_t k = 0; k < op->kills_count; k++) {
            side->refs[side->change->kills[op->kills_first + k].ref] = 1;
        }
    }
    for (uint32_t s = 0; s < 2; s++) {
        sides[s].refs[0] = 0; /* Ref 0 is the change itself. */
        for (uint32_t i = 1; i <= sides[s].change->refs_count; i++) {
            count += sides[s].refs[i];
            sides[s].refs[i] *= count;
        }
    }
    (void)msy_mp_put_array(out, count);
    for (uint32_t s = 0; s < 2; s++) {
        for (uint32_t i = 0; i < sides[s].change->refs_count; i++) {
            const struct msy_ref *ref = &sides[s].change->refs[i];
            if (sides[s].refs[i + 1] != 0) {
                (void)msy_mp_put_array(out, 3);
                (void)msy_mp_put_bin(out, msy_bytes(ref->actor.id, sizeof ref->actor.id));
                (void)msy_mp_put_uint(out, ref->seq);
                (void)msy_mp_put_uint(out, ref->hash_prefix);
            }
        }
    }
}

static void merge_op(const struct merge_side *side, uint32_t index, bool salted,
                     struct msy_buf *out)
{
    const struct msy_change *change = side->change;
    const struct msy_op *op = &change->ops[index];
    if (op->form == MSY_OP_DROPPED) {
        (void)msy_mp_put_uint(out, op->collection);
        return;
    }
    (void)msy_mp_put_array(out, salted ? MSY_OP_ELEMENTS + 1 : MSY_OP_ELEMENTS);
    (void)msy_mp_put_uint(out, op->collection);
    (void)msy_mp_put_uint(out, op->kind);
    (void)msy_mp_put_bin(out, op->path);
    (void)msy_buf_append(out, op->payload.data, op->payload.len);
    (void)msy_mp_put_array(out, 2 * op->kills_count);
    for (uint32_t i = 0; i < op->kills_count; i++) {
        const struct msy_kill *kill = &change->kills[op->kills_first + i];
        (void)msy_mp_put_uint(out, side->refs[kill->ref]);
        (void)msy_mp_put_uint(out, kill->index);
    }
    if (salted) {
        const uint8_t *salts = op->salts_at != 0 ? change->bytes.data + op->salts_at
                                                 : side->salts + (size_t)index * MERGE_SALTS_BYTES;
        (void)msy_mp_put_bin(out, msy_bytes(salts, op->form == MSY_OP_REDACTED
                                                       ? MSY_SALT_BYTES + MSY_CHANGE_HASH_BYTES
                                                       : MERGE_SALTS_BYTES));
    }
}

static meshsync_status merge_write(struct merge_side sides[2], meshsync_bytes subtrees,
                                   struct msy_buf *out)
{
    const struct msy_change *change = sides[0].change;
    /* A side without the secret has been redacted, so the result must not reveal it either. */
    const bool salted = change->secret == NULL || sides[1].change->secret == NULL;
    const bool whole = !salted && subtrees.len == 0;
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, change->bytes.data, change->bytes.len - change->body_bytes.len);
    (void)msy_mp_put_array(out, whole ? MSY_BODY_ELEMENTS : MSY_BODY_ELEMENTS + 1);
    (void)msy_mp_put_uint(out, whole ? 0 : 1);
    if (!whole) {
        (void)msy_mp_put_bin(out, subtrees);
    }
    (void)msy_mp_put_bin(out, msy_bytes(change->secret, salted ? 0 : MSY_CHANGE_SECRET_BYTES));
    (void)msy_mp_put_array(out, change->bounds_count);
    for (uint32_t i = 0; i < change->bounds_count; i++) {
        (void)msy_mp_put_uint(out, change->bounds[i]);
    }
    (void)msy_mp_put_array(out, change->collections_count);
    for (uint32_t i = 0; i < change->collections_count; i++) {
        (void)msy_mp_put_str(out, change->collections[i]);
    }
    merge_refs(sides, out);
    (void)msy_mp_put_array(out, change->ops_count);
    for (uint32_t i = 0; i < change->ops_count; i++) {
        merge_op(merge_source(sides, i), i, salted, out);
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_change_merge(const struct msy_hasher *hasher, const struct msy_change *first,
                                 const struct msy_change *second, struct msy_buf *out)
{
    const size_t refs_count = (size_t)first->refs_count + second->refs_count + 2;
    const size_t salts_bytes = (size_t)first->ops_count * MERGE_SALTS_BYTES;
    const size_t size = refs_count * sizeof(uint32_t) + 2 * salts_bytes;
    struct msy_buf subtrees;
    if (first->ops_count != second->ops_count) {
        return MESHSYNC_E_PROTOCOL;
    }
    uint32_t *scratch = (uint32_t *)msy_new(first->alloc, size);
    if (scratch == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    uint8_t *salts = (uint8_t *)(scratch + refs_count);
    struct merge_side sides[2] = {
        {.change = first, .salts = salts, .refs = scratch},
        {.change = second, .salts = salts + salts_bytes, .refs = scratch + first->refs_count + 1}};
    for (uint32_t i = 0; i < 2; i++) {
        msy_cursor_init(&sides[i].subtrees, sides[i].change->subtrees);
        if (sides[i].change->secret != NULL) {
            msy_change_salts(hasher, sides[i].change, sides[i].salts);
        }
    }
    msy_buf_init(&subtrees, first->alloc, (size_t)first->ops_count * MSY_CHANGE_HASH_BYTES);
    (void)msy_buf_begin(&subtrees);
    meshsync_status status = MESHSYNC_E_PROTOCOL;
    if (merge_subtrees(sides, &subtrees)) {
        status = merge_write(sides, msy_buf_bytes(&subtrees), out);
    } else if (subtrees.failed != MESHSYNC_OK) {
        status = subtrees.failed;
    }
    msy_buf_fini(&subtrees);
    msy_free(first->alloc, scratch, size);
    return status;
}
