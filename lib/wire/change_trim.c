/* SPDX-License-Identifier: Apache-2.0 */
/* Re-encodes a change with some ops dropped or redacted, preserving its Merkle root. */
#include "wire/change_trim.h"

#include <string.h>

#include "wire/change_merkle.h"
#include "wire/msgpack_check.h"

enum { TRIM_SALTS_BYTES = 2 * MSY_SALT_BYTES };

/* The state of re-encoding one change. Append errors are recorded in the output buffer and checked
 * once at the end. */
struct trim {
    const struct msy_hasher *hasher;
    const struct msy_change *change;
    const uint8_t *forms;
    bool salted;     /* True if each op stores its salts and the change's salt secret is omitted. */
    uint8_t *hashes; /* Op hashes. */
    uint8_t *salts;  /* Op salts, if they were derived from the change's salt secret. */
    uint32_t *refs;  /* New 1-based number of each referenced change, or 0 if no remaining op refers
                        to it. */
    struct msy_buf *out;
};

/* Appends the Merkle subtree hashes for a run of consecutive dropped ops, and starts the next
 * run. */
static void trim_run(struct msy_tree *run, uint32_t end, struct msy_buf *subtrees)
{
    (void)msy_buf_append(subtrees, run->nodes, (size_t)run->depth * MSY_CHANGE_HASH_BYTES);
    run->depth = 0;
    run->end = end;
}

static meshsync_status trim_subtrees(const struct trim *trim, struct msy_buf *subtrees)
{
    struct msy_cursor before;
    msy_cursor_init(&before, trim->change->subtrees);
    const size_t start = msy_buf_begin(subtrees);
    for (uint32_t i = 0; i < trim->change->collections_count; i++) {
        struct msy_tree run = {.depth = 0};
        struct msy_tree_walk walk = {
            .change = trim->change, .hashes = trim->hashes, .subtrees = &before, .collection = i};
        while (msy_tree_next(&walk)) {
            if (walk.index == UINT32_MAX || trim->forms[walk.index] == MSY_OP_DROPPED) {
                msy_tree_add(trim->hasher, &run, walk.node, walk.size);
            } else {
                trim_run(&run, walk.leaves, subtrees);
            }
        }
        trim_run(&run, 0, subtrees);
    }
    return msy_buf_end(subtrees, start);
}

/* Writes the table of referenced changes, omitting the entries that no remaining op uses. */
static void trim_refs(const struct trim *trim)
{
    const struct msy_change *change = trim->change;
    uint32_t count = 0;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        for (uint32_t k = 0; k < op->kills_count && trim->forms[i] != MSY_OP_DROPPED; k++) {
            trim->refs[change->kills[op->kills_first + k].ref] = 1;
        }
    }
    trim->refs[0] = 0; /* Ref 0 is the change itself. */
    for (uint32_t i = 1; i <= change->refs_count; i++) {
        count += trim->refs[i];
        trim->refs[i] *= count;
    }
    (void)msy_mp_put_array(trim->out, count);
    for (uint32_t i = 0; i < change->refs_count; i++) {
        const struct msy_ref *ref = &change->refs[i];
        if (trim->refs[i + 1] != 0) {
            (void)msy_mp_put_array(trim->out, 3);
            (void)msy_mp_put_bin(trim->out, msy_bytes(ref->actor.id, sizeof ref->actor.id));
            (void)msy_mp_put_uint(trim->out, ref->seq);
            (void)msy_mp_put_uint(trim->out, ref->hash_prefix);
        }
    }
}

static void trim_salts(const struct trim *trim, uint32_t index)
{
    const struct msy_op *op = &trim->change->ops[index];
    const uint8_t *salts = op->salts_at != 0 ? trim->change->bytes.data + op->salts_at
                                             : trim->salts + (size_t)index * TRIM_SALTS_BYTES;
    uint8_t blank[MSY_SALT_BYTES + MSY_CHANGE_HASH_BYTES];
    if (trim->forms[index] == op->form) {
        (void)msy_mp_put_bin(
            trim->out,
            msy_bytes(salts, op->form == MSY_OP_REDACTED ? sizeof blank : TRIM_SALTS_BYTES));
        return;
    }
    const meshsync_bytes payload[] = {{salts + MSY_SALT_BYTES, MSY_SALT_BYTES}, op->payload};
    memcpy(blank, salts, MSY_SALT_BYTES);
    trim->hasher->hash(blank + MSY_SALT_BYTES, MSY_CHANGE_HASH_BYTES, payload, 2);
    (void)msy_mp_put_bin(trim->out, msy_bytes(blank, sizeof blank));
}

static void trim_op(const struct trim *trim, uint32_t index)
{
    const struct msy_op *op = &trim->change->ops[index];
    const bool blank = trim->forms[index] == MSY_OP_REDACTED;
    struct msy_buf *out = trim->out;
    if (trim->forms[index] == MSY_OP_DROPPED) {
        (void)msy_mp_put_uint(out, op->collection);
        return;
    }
    (void)msy_mp_put_array(out, trim->salted ? MSY_OP_ELEMENTS + 1 : MSY_OP_ELEMENTS);
    (void)msy_mp_put_uint(out, op->collection);
    (void)msy_mp_put_uint(out, blank ? MSY_OP_ERASE : op->kind);
    (void)msy_mp_put_bin(out, op->path);
    (void)(blank ? msy_mp_put_nil(out) : msy_buf_append(out, op->payload.data, op->payload.len));
    (void)msy_mp_put_array(out, 2 * op->kills_count);
    for (uint32_t i = 0; i < op->kills_count; i++) {
        const struct msy_kill *kill = &trim->change->kills[op->kills_first + i];
        (void)msy_mp_put_uint(out, trim->refs[kill->ref]);
        (void)msy_mp_put_uint(out, kill->index);
    }
    if (trim->salted) {
        trim_salts(trim, index);
    }
}

static meshsync_status trim_write(const struct trim *trim, meshsync_bytes subtrees)
{
    const struct msy_change *change = trim->change;
    struct msy_buf *out = trim->out;
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, change->bytes.data, change->bytes.len - change->body_bytes.len);
    (void)msy_mp_put_array(out, MSY_BODY_ELEMENTS + 1);
    (void)msy_mp_put_uint(out, 1);
    (void)msy_mp_put_bin(out, subtrees);
    (void)msy_mp_put_bin(out, trim->salted ? msy_bytes(NULL, 0)
                                           : msy_bytes(change->secret, MSY_CHANGE_SECRET_BYTES));
    (void)msy_mp_put_array(out, change->bounds_count);
    for (uint32_t i = 0; i < change->bounds_count; i++) {
        (void)msy_mp_put_uint(out, change->bounds[i]);
    }
    (void)msy_mp_put_array(out, change->collections_count);
    for (uint32_t i = 0; i < change->collections_count; i++) {
        (void)msy_mp_put_str(out, change->collections[i]);
    }
    trim_refs(trim);
    (void)msy_mp_put_array(out, change->ops_count);
    for (uint32_t i = 0; i < change->ops_count; i++) {
        trim_op(trim, i);
    }
    return msy_buf_end(out, start);
}

static meshsync_status trim_all(const struct trim *trim, struct msy_buf *subtrees)
{
    const struct msy_change *change = trim->change;
    uint8_t root[MSY_CHANGE_HASH_BYTES];
    meshsync_status status = msy_change_op_hashes(trim->hasher, change, trim->hashes, root);
    if (status == MESHSYNC_OK && memcmp(root, change->header.root, sizeof root) != 0) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        status = trim_subtrees(trim, subtrees);
    }
    if (status == MESHSYNC_OK && trim->salted && change->secret != NULL) {
        msy_change_salts(trim->hasher, change, trim->salts);
    }
    return status == MESHSYNC_OK ? trim_write(trim, msy_buf_bytes(subtrees)) : status;
}

meshsync_status msy_change_trim(const struct msy_hasher *hasher, const struct msy_change *change,
                                const uint8_t *forms, struct msy_buf *out)
{
    const size_t refs_bytes = ((size_t)change->refs_count + 1) * sizeof(uint32_t);
    const size_t hashes_bytes = (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES;
    const size_t size = refs_bytes + hashes_bytes + (size_t)change->ops_count * TRIM_SALTS_BYTES;
    struct msy_buf subtrees;
    uint32_t *scratch = (uint32_t *)msy_new(change->alloc, size);
    if (scratch == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const struct trim trim = {.hasher = hasher,
                              .change = change,
                              .forms = forms,
                              .salted = change->secret == NULL ||
                                        memchr(forms, MSY_OP_REDACTED, change->ops_count) != NULL,
                              .refs = scratch,
                              .hashes = (uint8_t *)scratch + refs_bytes,
                              .salts = (uint8_t *)scratch + refs_bytes + hashes_bytes,
                              .out = out};
    msy_buf_init(&subtrees, change->alloc, hashes_bytes);
    meshsync_status status = trim_all(&trim, &subtrees);
    msy_buf_fini(&subtrees);
    msy_free(change->alloc, scratch, size);
    return status;
}
