/* SPDX-License-Identifier: Apache-2.0 */
/* Re-encodes a change with some ops dropped or redacted, preserving its Merkle root. */
#include "wire/change_trim.h"

#include <string.h>

#include "wire/change_slice.h"
#include "wire/msgpack_check.h"

enum { TRIM_SALTS_BYTES = 2 * MSY_SALT_BYTES };

/* The state of re-encoding one change. Append errors are recorded in the output buffer and checked
 * at the end of each slice. */
struct msy_trimmer {
    const struct msy_hasher *hasher;
    const struct msy_change *change;
    const uint8_t *forms;
    bool salted;    /* True if each op stores its salts and the change's salt secret is omitted. */
    uint8_t *salts; /* Op salts, if they were derived from the change's salt secret. */
    uint32_t *refs; /* New 1-based number of each referenced change, or 0 if no remaining op refers
                        to it. */
    struct msy_buf *out;
    enum { TRIM_HASHES = 0, TRIM_SUBTREES, TRIM_OPS } stage;
    struct msy_hash_progress hashing; /* TRIM_SUBTREES uses its members for a second walk. */
    struct msy_buf hashes, subtrees;
    size_t scratch_bytes; /* Of `refs` and `salts` together. */
    uint32_t next;        /* The next op to write. */
};

/* Appends the Merkle subtree hashes for a run of consecutive dropped ops, and starts the next
 * run. */
static void trim_run(struct msy_tree *run, uint32_t end, struct msy_buf *subtrees)
{
    (void)msy_buf_append(subtrees, run->nodes, (size_t)run->depth * MSY_CHANGE_HASH_BYTES);
    run->depth = 0;
    run->end = end;
}

static meshsync_status trim_subtrees(struct msy_trimmer *trim)
{
    struct msy_tree_walk *walk = &trim->hashing.walk;
    struct msy_tree *run = &trim->hashing.tree;
    const size_t start = msy_buf_begin(&trim->subtrees);
    for (uint32_t i = 0; i < MSY_SLICE_OPS; i++) {
        if (!msy_tree_next(walk)) {
            trim_run(run, 0, &trim->subtrees);
            msy_tree_next_collection(walk);
            break;
        }
        if (walk->index == UINT32_MAX || trim->forms[walk->index] == MSY_OP_DROPPED) {
            msy_tree_add(trim->hasher, run, walk->node, walk->size);
        } else {
            trim_run(run, walk->leaves, &trim->subtrees);
        }
    }
    return msy_buf_end(&trim->subtrees, start);
}

/* Writes the table of referenced changes, omitting the entries that no remaining op uses. */
static void trim_refs(const struct msy_trimmer *trim)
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

static void trim_salts(const struct msy_trimmer *trim, uint32_t index)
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

static void trim_op(const struct msy_trimmer *trim, uint32_t index)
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

static meshsync_status trim_head(const struct msy_trimmer *trim, meshsync_bytes subtrees)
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
    return msy_buf_end(out, start);
}

static meshsync_status trim_ops(struct msy_trimmer *trim)
{
    const size_t start = msy_buf_begin(trim->out);
    for (const uint32_t end = msy_change_slice_end(trim->change, trim->next); trim->next < end;) {
        trim_op(trim, trim->next++);
    }
    return msy_buf_end(trim->out, start);
}

meshsync_status msy_trimmer_slice(struct msy_trimmer *trim)
{
    const struct msy_change *change = trim->change;
    struct msy_hash_progress *at = &trim->hashing;
    meshsync_status status = MESHSYNC_OK;
    if (trim->stage == TRIM_HASHES) {
        status = msy_change_hash_slice(trim->hasher, change, at, &trim->hashes);
        if (status == MESHSYNC_OK) {
            trim->stage = TRIM_SUBTREES;
            *at = (struct msy_hash_progress){
                .walk = {.change = change, .hashes = trim->hashes.data, .subtrees = &at->subtrees}};
            msy_cursor_init(&at->subtrees, change->subtrees);
        }
    } else if (at->walk.collection < change->collections_count) {
        status = trim_subtrees(trim);
    } else if (trim->stage == TRIM_SUBTREES) {
        if (trim->salted && change->secret != NULL) {
            msy_change_salts(trim->hasher, change, trim->salts);
        }
        trim->stage = TRIM_OPS;
        status = trim_head(trim, msy_buf_bytes(&trim->subtrees));
    } else {
        status = trim_ops(trim);
    }
    return status == MESHSYNC_OK && trim->next < change->ops_count ? MESHSYNC_E_BUSY : status;
}

struct msy_trimmer *msy_trimmer_new(const struct msy_hasher *hasher,
                                    const struct msy_change *change, const uint8_t *forms,
                                    struct msy_buf *out)
{
    const bool derives =
        change->secret != NULL && memchr(forms, MSY_OP_REDACTED, change->ops_count) != NULL;
    const size_t refs_bytes = ((size_t)change->refs_count + 1) * sizeof(uint32_t);
    const size_t size = refs_bytes + (derives ? (size_t)change->ops_count * TRIM_SALTS_BYTES : 0);
    struct msy_trimmer *trim = (struct msy_trimmer *)msy_new(change->alloc, sizeof *trim + size);
    if (trim != NULL) {
        *trim = (struct msy_trimmer){.hasher = hasher,
                                     .change = change,
                                     .forms = forms,
                                     .salted = derives || change->secret == NULL,
                                     .refs = (uint32_t *)(trim + 1),
                                     .salts = (uint8_t *)(trim + 1) + refs_bytes,
                                     .scratch_bytes = size,
                                     .out = out};
        msy_buf_init(&trim->hashes, change->alloc, MSY_CHANGE_BYTES_MAX);
        msy_buf_init(&trim->subtrees, change->alloc,
                     (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES);
    }
    return trim;
}

void msy_trimmer_free(struct msy_trimmer *trim)
{
    if (trim != NULL) {
        msy_buf_fini(&trim->hashes);
        msy_buf_fini(&trim->subtrees);
        msy_free(trim->change->alloc, trim, sizeof *trim + trim->scratch_bytes);
    }
}

meshsync_status msy_change_trim(const struct msy_hasher *hasher, const struct msy_change *change,
                                const uint8_t *forms, struct msy_buf *out)
{
    const size_t len = out->len;
    struct msy_trimmer *trim = msy_trimmer_new(hasher, change, forms, out);
    meshsync_status status = trim != NULL ? MESHSYNC_E_BUSY : MESHSYNC_E_NO_MEMORY;
    while (status == MESHSYNC_E_BUSY) {
        status = msy_trimmer_slice(trim);
    }
    msy_trimmer_free(trim);
    out->len = status == MESHSYNC_OK ? out->len : len;
    return status;
}
