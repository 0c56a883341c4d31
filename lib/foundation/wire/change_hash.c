/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the salts, op hashes and Merkle roots of changes (docs/internals/format.md, section
 * 3). */
#include <string.h>

#include "wire/change_ahead.h"
#include "wire/change_merkle.h"

enum { SALT_BYTES = MSY_SALT_BYTES, SKELETON_FIXED = 13, KILL_BYTES = MSY_OP_KILL_BYTES };
/* An op that supersedes more than CHUNK_KILLS_MAX ops needs a larger buffer, and is hashed after
 * the chunks. */
enum { CHUNK_OPS = MSY_CHUNK_OPS, CHUNK_KILLS_MAX = 4 };
/* The fixed part of an op's hash input: the skeleton, and the hashes of path and payload. */
enum { INPUT_FIXED = SKELETON_FIXED + 2 * MSY_CHANGE_HASH_BYTES };

static meshsync_bytes hash_text(const char *text)
{
    return (meshsync_bytes){(const uint8_t *)text, strlen(text)};
}

void msy_change_hash(const struct msy_hasher *hasher, meshsync_bytes header_bytes,
                     const uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES],
                     uint8_t hash[MSY_CHANGE_HASH_BYTES])
{
    const meshsync_bytes parts[] = {header_bytes, {signature, MSY_CHANGE_SIGNATURE_BYTES}};
    hasher->hash(hash, MSY_CHANGE_HASH_BYTES, parts, 2);
}

meshsync_status msy_change_signed_bytes(meshsync_bytes header_bytes, struct msy_buf *out)
{
    meshsync_bytes text = hash_text("meshsync change 1");
    meshsync_status status = msy_buf_append(out, text.data, text.len);
    return status == MESHSYNC_OK ? msy_buf_append(out, header_bytes.data, header_bytes.len)
                                 : status;
}

void msy_change_actor_id(const struct msy_hasher *hasher, const struct msy_change_header *header,
                         struct msy_actor *actor)
{
    uint8_t ordinal[8];
    uint8_t before[MESHSYNC_ACTOR_ID_BYTES + 8 + MSY_CHANGE_HASH_BYTES];
    msy_put_be64(ordinal, header->ordinal);
    memcpy(before, header->predecessor.actor.id, MESHSYNC_ACTOR_ID_BYTES);
    msy_put_be64(before + MESHSYNC_ACTOR_ID_BYTES, header->predecessor.seq);
    memcpy(before + MESHSYNC_ACTOR_ID_BYTES + 8, header->predecessor.hash, MSY_CHANGE_HASH_BYTES);
    const meshsync_bytes parts[] = {
        hash_text("meshsync actor 1"),
        {header->space, sizeof header->space},
        {header->device, sizeof header->device},
        {ordinal, sizeof ordinal},
        {header->tag, sizeof header->tag},
        {before, header->has_predecessor ? sizeof before : 0},
    };
    hasher->hash(actor->id, sizeof actor->id, parts, 6);
}

void msy_change_fork_line_id(const struct msy_hasher *hasher, const struct msy_tip *first,
                             struct msy_actor *id)
{
    uint8_t seq[8];
    msy_put_be64(seq, first->seq);
    const meshsync_bytes parts[] = {
        hash_text("meshsync branch 1"),
        {first->actor.id, sizeof first->actor.id},
        {seq, sizeof seq},
        {first->hash, sizeof first->hash},
    };
    hasher->hash(id->id, sizeof id->id, parts, 4);
}

/* Computes hashes four at a time. The results are complete after a flush. */
struct hash_batch {
    struct msy_short four[MSY_SHORTS];
    const struct msy_hasher *hasher;
    uint32_t count;
};

static void batch_init(struct hash_batch *batch, const struct msy_hasher *hasher)
{
    batch->hasher = hasher;
    batch->count = 0;
}

static void batch_flush(struct hash_batch *batch)
{
    if (batch->count > 0) {
        for (uint32_t i = 1; i < MSY_SHORTS; i++) {
            if (i >= batch->count) {
                batch->four[i].len = 0;
                batch->four[i].hash = NULL;
            }
        }
        batch->hasher->hash_four(batch->four);
    }
    batch->count = 0;
}

/* Queues a short prefix and a body for hashing. The body is borrowed until the next flush. */
__attribute__((always_inline)) static inline void
batch_add(struct hash_batch *batch, meshsync_bytes prefix, meshsync_bytes body, uint8_t *out)
{
    if (batch->hasher->hash_four == NULL) {
        const meshsync_bytes parts[] = {prefix, body};
        batch->hasher->hash(out, MSY_CHANGE_HASH_BYTES, parts, 2);
        return;
    }
    struct msy_short *next = &batch->four[batch->count++];
    const size_t fits = sizeof next->bytes - prefix.len;
    const size_t copied = body.len < fits ? body.len : fits;
    next->rest = body.data + copied;
    next->len = prefix.len + body.len;
    next->hash = out;
    memcpy(next->bytes, prefix.data, prefix.len);
    memcpy(next->bytes + prefix.len, body.data, copied);
    if (batch->count == MSY_SHORTS) {
        batch_flush(batch);
    }
}

/* Computes the Merkle root of CHUNK_OPS op hashes, level by level. */
static void merkle_chunk(const struct msy_hasher *hasher, const uint8_t *hashes, uint8_t *root)
{
    uint8_t nodes[CHUNK_OPS / 2][MSY_CHANGE_HASH_BYTES];
    struct hash_batch batch;
    const uint8_t *from = hashes;
    batch_init(&batch, hasher);
    for (size_t count = CHUNK_OPS / 2; count > 0; count /= 2) {
        /* Each level is computed in place, because each new hash overwrites a hash that has already
         * been read. */
        for (size_t i = 0; i < count; i++) {
            const meshsync_bytes pair = {from + 2 * i * MSY_CHANGE_HASH_BYTES,
                                         2 * MSY_CHANGE_HASH_BYTES};
            batch_add(&batch, hash_text("node"), pair, nodes[i]);
        }
        batch_flush(&batch);
        from = nodes[0];
    }
    memcpy(root, nodes[0], MSY_CHANGE_HASH_BYTES);
}

static void hash_put_kill(uint8_t *out, const struct msy_change *change,
                          const struct msy_kill *kill)
{
    const struct msy_actor *actor = &change->header.actor;
    uint64_t seq = change->header.seq;
    uint64_t prefix = 0;
    if (kill->ref > 0) {
        const struct msy_ref *ref = &change->refs[kill->ref - 1];
        actor = &ref->actor;
        seq = ref->seq;
        prefix = ref->hash_prefix;
    }
    memcpy(out, actor->id, MESHSYNC_ACTOR_ID_BYTES);
    msy_put_be64(out + 16, seq);
    msy_put_be64(out + 24, prefix);
    msy_put_be32(out + 32, kill->index);
}

/* Writes the unsalted hash input of ops[i] to `out`, and returns its length. This input consists of
 * the op's index, kind and collection, and the list of ops that it supersedes. `out` must be large
 * enough. `index` is the op's index in the whole change. */
static size_t hash_skeleton(const struct msy_change *change, uint32_t i, uint32_t index,
                            uint8_t *out)
{
    const struct msy_op *op = &change->ops[i];
    meshsync_bytes name = change->collections[op->collection];
    uint8_t *at = out;
    msy_put_be32(at, index);
    msy_put_be32(at + 4, op->form == MSY_OP_REDACTED ? MSY_OP_VALUE : op->kind);
    at[8] = (uint8_t)name.len;
    if (name.len > 0) {
        memcpy(at + 9, name.data, name.len);
    }
    at += 9 + name.len;
    msy_put_be32(at, op->kills_count);
    at += 4;
    for (uint32_t k = 0; k < op->kills_count; k++) {
        hash_put_kill(at, change, &change->kills[op->kills_first + k]);
        at += KILL_BYTES;
    }
    return (size_t)(at - out);
}

/* An op that is being hashed. */
struct hash_op {
    uint32_t i;
    uint8_t *input; /* Space for the skeleton and the salted hashes of the path and the payload. */
    uint8_t *salted;
    const uint8_t *salts;
};

/* Hashes ops, given their `i` and `input`. Paths and payloads are queued separately, because four
 * hashes take as long as the longest of them. */
static void hash_ops(const struct msy_hashing *job, struct hash_op *ops, uint32_t count)
{
    const struct msy_change *change = job->change;
    struct hash_batch batch;
    batch_init(&batch, job->hasher);
    for (struct hash_op *at = ops; at < ops + count; at++) {
        const struct msy_op *op = &change->ops[at->i];
        const uint32_t index = job->places == NULL ? at->i : job->places[at->i].index;
        at->salted = at->input + hash_skeleton(change, at->i, index, at->input);
        at->salts = op->salts_at != 0 ? change->bytes.data + op->salts_at
                                      : job->salts + (size_t)at->i * 2 * SALT_BYTES;
        batch_add(&batch, msy_bytes(at->salts, SALT_BYTES), op->path, at->salted);
    }
    for (const struct hash_op *at = ops; at < ops + count; at++) {
        const struct msy_op *op = &change->ops[at->i];
        uint8_t *hash = at->salted + MSY_CHANGE_HASH_BYTES;
        if (op->form == MSY_OP_REDACTED) {
            memcpy(hash, at->salts + SALT_BYTES, MSY_CHANGE_HASH_BYTES);
        } else {
            batch_add(&batch, msy_bytes(at->salts + SALT_BYTES, SALT_BYTES), op->payload, hash);
        }
    }
    batch_flush(&batch);
    for (const struct hash_op *at = ops; at < ops + count; at++) {
        const size_t len = (size_t)(at->salted - at->input) + 2 * MSY_CHANGE_HASH_BYTES;
        batch_add(&batch, hash_text("op"), msy_bytes(at->input, len),
                  job->hashes + (size_t)at->i * MSY_CHANGE_HASH_BYTES);
    }
    batch_flush(&batch);
}

/* Hashes the ops in [first, end). Skips ops that compaction has removed, and ops that supersede
 * more than CHUNK_KILLS_MAX ops. Returns true if all were hashed and are in collection 0. */
static bool hash_some(const struct msy_hashing *job, uint32_t first, uint32_t end)
{
    uint8_t inputs[MSY_SHORTS]
                  [INPUT_FIXED + MESHSYNC_NAME_BYTES_MAX + CHUNK_KILLS_MAX * KILL_BYTES];
    struct hash_op ops[MSY_SHORTS];
    uint32_t count = 0;
    bool all = true;
    for (uint32_t i = first; i < end; i++) {
        const struct msy_op *op = &job->change->ops[i];
        if (op->kills_count > CHUNK_KILLS_MAX || op->form == MSY_OP_DROPPED) {
            all = false;
            continue;
        }
        all = all && op->collection == 0;
        ops[count].i = i;
        ops[count].input = inputs[count];
        if (++count == MSY_SHORTS) {
            hash_ops(job, ops, count);
            count = 0;
        }
    }
    hash_ops(job, ops, count);
    return all;
}

void msy_hashing_chunk(void *user, uint32_t chunk)
{
    const struct msy_hashing *job = (const struct msy_hashing *)user;
    const struct msy_change *change = job->change;
    struct msy_chunk_root *root = &job->roots[chunk];
    uint32_t first = chunk * CHUNK_OPS;
    uint32_t end = change->ops_count - first > CHUNK_OPS ? first + CHUNK_OPS : change->ops_count;
    /* A draft has a count of 0, since more collections may follow. */
    root->known =
        hash_some(job, first, end) && end - first == CHUNK_OPS && change->collections_count <= 1;
    if (root->known) {
        merkle_chunk(job->hasher, job->hashes + (size_t)first * MSY_CHANGE_HASH_BYTES, root->hash);
    }
}

/* Hashes the ops that supersede more than CHUNK_KILLS_MAX ops, which hash_some() skips. */
static meshsync_status hash_rest(const struct msy_hashing *job, struct msy_buf *input)
{
    const struct msy_change *change = job->change;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        if (op->kills_count <= CHUNK_KILLS_MAX) {
            continue;
        }
        msy_buf_reset(input);
        meshsync_status status =
            msy_buf_reserve(input, INPUT_FIXED + change->collections[op->collection].len +
                                       (size_t)op->kills_count * KILL_BYTES);
        if (status != MESHSYNC_OK) {
            return status;
        }
        hash_ops(job, &(struct hash_op){.i = i, .input = input->data}, 1);
    }
    return MESHSYNC_OK;
}

/* Adds the op hashes of one collection to the Merkle tree `tree`. */
static void hash_collection(const struct msy_hashing *job, uint32_t collection,
                            struct msy_cursor *subtrees, struct msy_tree *tree)
{
    const struct msy_change *change = job->change;
    struct msy_tree_walk walk = {
        .change = change, .hashes = job->hashes, .subtrees = subtrees, .collection = collection};
    while (msy_tree_next(&walk)) {
        const bool begins = change->collections_count == 1 && walk.index % CHUNK_OPS == 0 &&
                            change->ops_count - walk.index >= CHUNK_OPS;
        if (begins && job->roots[walk.index / CHUNK_OPS].known) {
            walk.node = job->roots[walk.index / CHUNK_OPS].hash;
            walk.size = CHUNK_OPS;
            walk.next += CHUNK_OPS - 1;
            walk.leaves += CHUNK_OPS - 1;
        }
        msy_tree_add(job->hasher, tree, walk.node, walk.size);
    }
}

/* Computes the change's Merkle root. The hash input is the string "root", then each collection's
 * name, op count and root, then the commit boundaries. */
static meshsync_status hash_root(const struct msy_hashing *job, struct msy_buf *input,
                                 uint8_t *root)
{
    const struct msy_change *change = job->change;
    struct msy_cursor subtrees;
    msy_cursor_init(&subtrees, change->subtrees);
    msy_buf_reset(input);
    size_t start = msy_buf_begin(input);
    (void)msy_buf_append_be32(input, change->collections_count);
    for (uint32_t c = 0; c < change->collections_count; c++) {
        meshsync_bytes name = change->collections[c];
        struct msy_tree tree = {.depth = 0};
        hash_collection(job, c, &subtrees, &tree);
        (void)msy_buf_append_u8(input, (uint8_t)name.len);
        (void)msy_buf_append(input, name.data, name.len);
        (void)msy_buf_append_be32(input, tree.end);
        (void)msy_buf_append(input, msy_tree_root(job->hasher, &tree), MSY_CHANGE_HASH_BYTES);
    }
    (void)msy_buf_append_be32(input, change->bounds_count);
    for (uint32_t i = 0; i < change->bounds_count; i++) {
        (void)msy_buf_append_be32(input, change->bounds[i]);
    }
    meshsync_status status = msy_buf_end(input, start);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes parts[] = {hash_text("root"), msy_buf_bytes(input)};
    job->hasher->hash(root, MSY_CHANGE_HASH_BYTES, parts, 2);
    if (subtrees.failed || msy_cursor_left(&subtrees) != 0) {
        root[0] = (uint8_t)~change->header.root[0];
    }
    return MESHSYNC_OK;
}

static void hash_salts_key(const struct msy_hasher *hasher, const struct msy_change *change,
                           uint8_t key[32])
{
    const meshsync_bytes parts[] = {hash_text("meshsync salts 1"),
                                    {change->secret, MSY_CHANGE_SECRET_BYTES}};
    hasher->hash(key, 32, parts, 2);
}

void msy_change_salts(const struct msy_hasher *hasher, const struct msy_change *change,
                      uint8_t *salts)
{
    static const uint8_t nonce[12];
    uint8_t key[32];
    hash_salts_key(hasher, change, key);
    hasher->stream(salts, (size_t)change->ops_count * 2 * SALT_BYTES, key, nonce);
}

/* Finishes the full chunks of a draft, copies their results, and returns their number. */
static uint32_t hash_take_over(const struct msy_hashing *job, struct msy_ahead *ahead)
{
    const uint32_t chunks = ahead->ops_count / CHUNK_OPS;
    msy_job_finish(job->hasher->helper, &ahead->job, chunks);
    memcpy(job->hashes, ahead->hashing.hashes, (size_t)chunks * CHUNK_OPS * MSY_CHANGE_HASH_BYTES);
    memcpy(job->roots, ahead->hashing.roots, chunks * sizeof *job->roots);
    return chunks;
}

meshsync_status msy_change_op_hashes(const struct msy_hasher *hasher,
                                     const struct msy_change *change, uint8_t *hashes,
                                     uint8_t root[MSY_CHANGE_HASH_BYTES])
{
    return msy_hashing_complete(hasher, change, NULL, hashes, root);
}

meshsync_status msy_hashing_complete(const struct msy_hasher *hasher,
                                     const struct msy_change *change, struct msy_ahead *ahead,
                                     uint8_t *hashes, uint8_t root[MSY_CHANGE_HASH_BYTES])
{
    struct msy_buf salts;
    struct msy_buf input;
    uint32_t chunks = (change->ops_count + CHUNK_OPS - 1) / CHUNK_OPS;
    size_t salt_bytes = (size_t)change->ops_count * 2 * SALT_BYTES;
    msy_buf_init(&salts, change->alloc,
                 ((size_t)2 * SALT_BYTES + sizeof(struct msy_chunk_root)) * MSY_CHANGE_OPS_MAX);
    msy_buf_init(&input, change->alloc, (size_t)MSY_CHANGE_KILLS_MAX * KILL_BYTES + (1u << 20));
    meshsync_status status =
        msy_buf_reserve(&salts, salt_bytes + (size_t)chunks * sizeof(struct msy_chunk_root));
    if (status == MESHSYNC_OK) {
        struct msy_hashing job = {.hasher = hasher,
                                  .change = change,
                                  .salts = salts.data,
                                  .roots = (void *)(salts.data + salt_bytes)};
        struct msy_job rest = {.run = msy_hashing_chunk, .user = &job};
        job.hashes = hashes;
        if (ahead != NULL && change->ops_count <= ahead->draft.ops_count) {
            job.salts = ahead->hashing.salts;
        } else if (change->secret != NULL) {
            msy_change_salts(hasher, change, salts.data);
        }
        rest.taken = ahead != NULL ? hash_take_over(&job, ahead) : 0;
        if (chunks - rest.taken > 1) {
            msy_job_offer(hasher->helper, &rest, chunks);
        }
        msy_job_finish(hasher->helper, &rest, chunks);
        status = hash_rest(&job, &input);
        if (status == MESHSYNC_OK) {
            status = hash_root(&job, &input, root);
        }
    }
    msy_buf_fini(&input);
    msy_buf_fini(&salts);
    return status;
}

/* Computes the salts of the selected ops. Each block of the key stream holds the salts of two
 * ops. */
static void hash_some_salts(const struct msy_hashing *job, uint8_t *salts)
{
    static const uint8_t nonce[12];
    enum { PART_OPS = MSY_STREAM_PART_BYTES / (2 * SALT_BYTES) };
    uint8_t key[32];
    hash_salts_key(job->hasher, job->change, key);
    for (uint32_t i = 0; i < job->change->ops_count; i++) {
        uint8_t part[MSY_STREAM_PART_BYTES];
        uint32_t index = job->places[i].index;
        job->hasher->stream_part(part, index / PART_OPS, key, nonce);
        memcpy(salts + (size_t)i * 2 * SALT_BYTES, part + index % PART_OPS * 2 * SALT_BYTES,
               (size_t)2 * SALT_BYTES);
    }
}

meshsync_status msy_change_some_hashes(const struct msy_hasher *hasher,
                                       const struct msy_change *change,
                                       const struct msy_op_place *places, uint8_t *hashes)
{
    struct msy_buf salts;
    struct msy_buf input;
    msy_buf_init(&salts, change->alloc, (size_t)2 * SALT_BYTES * MSY_CHANGE_OPS_MAX);
    msy_buf_init(&input, change->alloc, (size_t)MSY_CHANGE_KILLS_MAX * KILL_BYTES + (1u << 20));
    meshsync_status status = msy_buf_reserve(&salts, (size_t)change->ops_count * 2 * SALT_BYTES);
    if (status == MESHSYNC_OK) {
        struct msy_hashing job = {
            .hasher = hasher, .change = change, .places = places, .salts = salts.data};
        job.hashes = hashes;
        if (change->secret != NULL) {
            hash_some_salts(&job, salts.data);
        }
        (void)hash_some(&job, 0, change->ops_count);
        status = hash_rest(&job, &input);
    }
    msy_buf_fini(&input);
    msy_buf_fini(&salts);
    return status;
}

meshsync_status msy_change_check(const struct msy_hasher *hasher, const struct msy_change *change,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES], struct msy_buf *hashes)
{
    uint8_t found[MSY_CHANGE_HASH_BYTES];
    msy_change_hash(hasher, change->header_bytes, change->signature, found);
    if (memcmp(found, hash, sizeof found) != 0) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    msy_buf_reset(hashes);
    meshsync_status status =
        msy_buf_reserve(hashes, (size_t)change->ops_count * MSY_CHANGE_HASH_BYTES);
    if (status == MESHSYNC_OK) {
        status = msy_change_op_hashes(hasher, change, hashes->data, found);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    return memcmp(found, change->header.root, sizeof found) == 0 ? MESHSYNC_OK
                                                                 : MESHSYNC_E_STORE_CORRUPT;
}

/* ---- One op apart from its change ---- */

void msy_op_put_salts(const struct msy_hasher *hasher, const struct msy_change *change,
                      uint32_t index, struct msy_buf *out)
{
    const struct msy_op *op = &change->ops[0];
    const struct msy_op_place place = {.index = index, .at = op->at};
    const struct msy_hashing job = {.hasher = hasher, .change = change, .places = &place};
    uint8_t salts[MSY_OP_SALTS_BYTES] = {0};
    if (op->salts_at == 0 && change->secret != NULL) {
        hash_some_salts(&job, salts);
    }
    (void)msy_buf_append(out, op->salts_at != 0 ? change->bytes.data + op->salts_at : salts,
                         op->form == MSY_OP_REDACTED ? MSY_OP_REDACTED_SALTS_BYTES : sizeof salts);
}

void msy_op_put_kills(const struct msy_change *change, struct msy_buf *out)
{
    for (uint32_t k = 0; k < change->ops[0].kills_count; k++) {
        uint8_t kill[KILL_BYTES];
        hash_put_kill(kill, change, &change->kills[change->ops[0].kills_first + k]);
        (void)msy_buf_append(out, kill, sizeof kill);
    }
}

void msy_op_redact(const struct msy_hasher *hasher, const struct msy_op_inputs *op,
                   uint8_t salts[MSY_OP_REDACTED_SALTS_BYTES])
{
    const meshsync_bytes payload[] = {{op->salts.data + SALT_BYTES, SALT_BYTES}, op->payload};
    memcpy(salts, op->salts.data, op->salts.len);
    if (op->salts.len == MSY_OP_SALTS_BYTES) {
        hasher->hash(salts + SALT_BYTES, MSY_CHANGE_HASH_BYTES, payload, 2);
    }
}

void msy_op_hash(const struct msy_hasher *hasher, const struct msy_op_inputs *op,
                 uint8_t hash[MSY_CHANGE_HASH_BYTES])
{
    uint8_t fixed[SKELETON_FIXED];
    uint8_t salts[MSY_OP_REDACTED_SALTS_BYTES];
    uint8_t path[MSY_CHANGE_HASH_BYTES];
    const meshsync_bytes salted[] = {{op->salts.data, SALT_BYTES}, op->path};
    msy_put_be32(fixed, op->index);
    msy_put_be32(fixed + 4, op->kind);
    fixed[8] = (uint8_t)op->collection.len;
    msy_put_be32(fixed + 9, (uint32_t)(op->kills.len / KILL_BYTES));
    hasher->hash(path, sizeof path, salted, 2);
    msy_op_redact(hasher, op, salts);
    const meshsync_bytes whole[] = {hash_text("op"),
                                    {fixed, 9},
                                    op->collection,
                                    {fixed + 9, 4},
                                    op->kills,
                                    {path, sizeof path},
                                    {salts + SALT_BYTES, MSY_CHANGE_HASH_BYTES}};
    hasher->hash(hash, MSY_CHANGE_HASH_BYTES, whole, sizeof whole / sizeof *whole);
}
