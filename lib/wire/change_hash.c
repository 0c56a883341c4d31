/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the salts, op hashes and Merkle roots of changes (docs/internals/format.md, section
 * 3). */
#include <string.h>

#include "wire/change.h"
#include "wire/change_merkle.h"

enum { SALT_BYTES = MSY_SALT_BYTES, SKELETON_FIXED = 13, KILL_BYTES = MSY_OP_KILL_BYTES };
/* Ops are hashed in chunks, so that a helper thread can take some of the work. The chunk size is a
 * power of two, which makes each full chunk a Merkle subtree. An op that supersedes more than
 * CHUNK_KILLS_MAX ops needs a larger buffer, and is hashed after the chunks. */
enum { CHUNK_OPS = 64, CHUNK_KILLS_MAX = 4, CHUNK_ROW_BYTES = MSY_CHANGE_HASH_BYTES + 1 };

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

/* Computes hashes of short messages four at a time. The results are complete after a flush. */
struct hash_batch {
    const struct msy_hasher *hasher;
    struct msy_short four[MSY_SHORTS];
    uint8_t *to[MSY_SHORTS];
    uint32_t count;
};

static void batch_flush(struct hash_batch *batch)
{
    const meshsync_bytes only = {batch->four[0].bytes, batch->four[0].len};
    if (batch->count == 1) {
        batch->hasher->hash(batch->to[0], MSY_CHANGE_HASH_BYTES, &only, 1);
    } else if (batch->count > 1) {
        for (uint32_t i = batch->count; i < MSY_SHORTS; i++) {
            batch->four[i].len = 0;
        }
        batch->hasher->hash_four(batch->four);
        for (uint32_t i = 0; i < batch->count; i++) {
            memcpy(batch->to[i], batch->four[i].hash, MSY_CHANGE_HASH_BYTES);
        }
    }
    batch->count = 0;
}

/* Queues `parts` for hashing. `out` is valid after the next flush. */
static void batch_add(struct hash_batch *batch, const meshsync_bytes *parts, size_t parts_count,
                      uint8_t *out)
{
    struct msy_short *next = &batch->four[batch->count];
    size_t len = 0;
    for (size_t i = 0; i < parts_count; i++) {
        len += parts[i].len;
    }
    if (batch->hasher->hash_four == NULL || len > sizeof next->bytes) {
        batch->hasher->hash(out, MSY_CHANGE_HASH_BYTES, parts, parts_count);
        return;
    }
    next->len = 0;
    for (size_t i = 0; i < parts_count; i++) {
        if (parts[i].len > 0) {
            memcpy(next->bytes + next->len, parts[i].data, parts[i].len);
            next->len += parts[i].len;
        }
    }
    batch->to[batch->count] = out;
    batch->count += 1;
    if (batch->count == MSY_SHORTS) {
        batch_flush(batch);
    }
}

/* Computes the Merkle root of CHUNK_OPS op hashes, level by level. */
static void merkle_chunk(const struct msy_hasher *hasher, const uint8_t *hashes, uint8_t *root)
{
    uint8_t nodes[CHUNK_OPS / 2][MSY_CHANGE_HASH_BYTES];
    struct hash_batch batch = {.hasher = hasher};
    const uint8_t *from = hashes;
    for (size_t count = CHUNK_OPS / 2; count > 0; count /= 2) {
        /* Each level is computed in place, because each new hash overwrites a hash that has already
         * been read. */
        for (size_t i = 0; i < count; i++) {
            const meshsync_bytes parts[] = {
                hash_text("node"),
                {from + 2 * i * MSY_CHANGE_HASH_BYTES, 2 * MSY_CHANGE_HASH_BYTES}};
            batch_add(&batch, parts, 2, nodes[i]);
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

/* The state of hashing one change. */
struct hash_job {
    const struct msy_hasher *hasher;
    const struct msy_change *change;
    const struct msy_op_place *places; /* Positions of the parsed ops, or NULL if all were
                                          parsed. */
    const uint8_t *salts;              /* Two salts per op. */
    uint8_t *hashes;                   /* One hash per op. */
    uint8_t *rows; /* One row per chunk of ops: a flag byte (1 if all its ops are hashed), then the
                      chunk's Merkle root. */
};

/* The salted hashes of an op's path and payload. */
struct hash_parts {
    uint8_t path[MSY_CHANGE_HASH_BYTES];
    uint8_t payload[MSY_CHANGE_HASH_BYTES];
};

static void hash_parts(const struct hash_job *job, struct hash_batch *batch, uint32_t i,
                       struct hash_parts *parts)
{
    const struct msy_op *op = &job->change->ops[i];
    const uint8_t *salts = op->salts_at != 0 ? job->change->bytes.data + op->salts_at
                                             : job->salts + (size_t)i * 2 * SALT_BYTES;
    const meshsync_bytes path[] = {{salts, SALT_BYTES}, op->path};
    const meshsync_bytes payload[] = {{salts + SALT_BYTES, SALT_BYTES}, op->payload};
    batch_add(batch, path, 2, parts->path);
    if (op->form == MSY_OP_REDACTED) {
        memcpy(parts->payload, salts + SALT_BYTES, sizeof parts->payload);
    } else {
        batch_add(batch, payload, 2, parts->payload);
    }
}

static void hash_op(const struct hash_job *job, struct hash_batch *batch, uint32_t i,
                    const struct hash_parts *parts, uint8_t *skeleton)
{
    uint32_t index = job->places == NULL ? i : job->places[i].index;
    size_t len = hash_skeleton(job->change, i, index, skeleton);
    const meshsync_bytes whole[] = {hash_text("op"),
                                    {skeleton, len},
                                    {parts->path, sizeof parts->path},
                                    {parts->payload, sizeof parts->payload}};
    batch_add(batch, whole, 4, job->hashes + (size_t)i * MSY_CHANGE_HASH_BYTES);
}

/* Hashes the ops in [first, end), which must fit in one batch. Skips ops that compaction has
 * removed, and ops that supersede more than CHUNK_KILLS_MAX ops. Returns false if any op was
 * skipped. */
static bool hash_some(const struct hash_job *job, uint32_t first, uint32_t end)
{
    uint8_t skeleton[SKELETON_FIXED + MESHSYNC_NAME_BYTES_MAX + CHUNK_KILLS_MAX * KILL_BYTES];
    struct hash_parts parts[MSY_SHORTS];
    struct hash_batch batch = {.hasher = job->hasher};
    bool all = true;
    for (uint32_t i = first; i < end; i++) {
        if (job->change->ops[i].form != MSY_OP_DROPPED) {
            hash_parts(job, &batch, i, &parts[i - first]);
        }
    }
    batch_flush(&batch);
    for (uint32_t i = first; i < end; i++) {
        const struct msy_op *op = &job->change->ops[i];
        if (op->kills_count > CHUNK_KILLS_MAX || op->form == MSY_OP_DROPPED) {
            all = false;
            continue;
        }
        hash_op(job, &batch, i, &parts[i - first], skeleton);
    }
    batch_flush(&batch);
    return all;
}

static void hash_chunk(void *user, uint32_t chunk)
{
    const struct hash_job *job = (const struct hash_job *)user;
    const struct msy_change *change = job->change;
    uint8_t *row = job->rows + (size_t)chunk * CHUNK_ROW_BYTES;
    uint32_t first = chunk * CHUNK_OPS;
    uint32_t end = change->ops_count - first > CHUNK_OPS ? first + CHUNK_OPS : change->ops_count;
    row[0] = 1;
    for (uint32_t i = first; i < end; i += MSY_SHORTS) {
        if (!hash_some(job, i, end - i > MSY_SHORTS ? i + MSY_SHORTS : end)) {
            row[0] = 0;
        }
    }
    if (row[0] == 1 && end - first == CHUNK_OPS && change->collections_count == 1) {
        merkle_chunk(job->hasher, job->hashes + (size_t)first * MSY_CHANGE_HASH_BYTES, row + 1);
    }
}

/* Hashes the ops that supersede more than CHUNK_KILLS_MAX ops, which hash_some() skips. */
static meshsync_status hash_rest(const struct hash_job *job, struct msy_buf *input)
{
    const struct msy_change *change = job->change;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        if (op->kills_count <= CHUNK_KILLS_MAX) {
            continue;
        }
        msy_buf_reset(input);
        meshsync_status status =
            msy_buf_reserve(input, SKELETON_FIXED + change->collections[op->collection].len +
                                       (size_t)op->kills_count * KILL_BYTES);
        if (status != MESHSYNC_OK) {
            return status;
        }
        struct hash_parts parts;
        struct hash_batch batch = {.hasher = job->hasher};
        hash_parts(job, &batch, i, &parts);
        batch_flush(&batch);
        hash_op(job, &batch, i, &parts, input->data);
        batch_flush(&batch);
    }
    return MESHSYNC_OK;
}

/* Adds the op hashes of one collection to the Merkle tree `tree`. */
static void hash_collection(const struct hash_job *job, uint32_t collection,
                            struct msy_cursor *subtrees, struct msy_tree *tree)
{
    const struct msy_change *change = job->change;
    struct msy_tree_walk walk = {
        .change = change, .hashes = job->hashes, .subtrees = subtrees, .collection = collection};
    while (msy_tree_next(&walk)) {
        const bool begins = change->collections_count == 1 && walk.index % CHUNK_OPS == 0 &&
                            change->ops_count - walk.index >= CHUNK_OPS;
        const uint8_t *row =
            begins ? job->rows + (size_t)(walk.index / CHUNK_OPS) * CHUNK_ROW_BYTES : NULL;
        if (begins && row[0] == 1) {
            walk.node = row + 1;
            walk.size = CHUNK_OPS;
            walk.next += CHUNK_OPS - 1;
            walk.leaves += CHUNK_OPS - 1;
        }
        msy_tree_add(job->hasher, tree, walk.node, walk.size);
    }
}

/* Computes the change's Merkle root. The hash input is the string "root", then each collection's
 * name, op count and root, then the commit boundaries. */
static meshsync_status hash_root(const struct hash_job *job, struct msy_buf *input, uint8_t *root)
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

meshsync_status msy_change_op_hashes(const struct msy_hasher *hasher,
                                     const struct msy_change *change, uint8_t *hashes,
                                     uint8_t root[MSY_CHANGE_HASH_BYTES])
{
    struct msy_buf salts;
    struct msy_buf input;
    uint32_t chunks = (change->ops_count + CHUNK_OPS - 1) / CHUNK_OPS;
    size_t salt_bytes = (size_t)change->ops_count * 2 * SALT_BYTES;
    msy_buf_init(&salts, change->alloc,
                 ((size_t)2 * SALT_BYTES + CHUNK_ROW_BYTES) * MSY_CHANGE_OPS_MAX);
    msy_buf_init(&input, change->alloc, (size_t)MSY_CHANGE_KILLS_MAX * KILL_BYTES + (1u << 20));
    meshsync_status status = msy_buf_reserve(&salts, salt_bytes + (size_t)chunks * CHUNK_ROW_BYTES);
    if (status == MESHSYNC_OK) {
        struct hash_job job = {.hasher = hasher,
                               .change = change,
                               .salts = salts.data,
                               .rows = salts.data + salt_bytes};
        job.hashes = hashes;
        if (change->secret != NULL) {
            msy_change_salts(hasher, change, salts.data);
        }
        msy_helper_start(hasher->helper, hash_chunk, &job, chunks);
        msy_helper_finish(hasher->helper);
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
static void hash_some_salts(const struct hash_job *job, uint8_t *salts)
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
        struct hash_job job = {
            .hasher = hasher, .change = change, .places = places, .salts = salts.data};
        job.hashes = hashes;
        if (change->secret != NULL) {
            hash_some_salts(&job, salts.data);
        }
        for (uint32_t i = 0; i < change->ops_count; i += MSY_SHORTS) {
            uint32_t left = change->ops_count - i;
            (void)hash_some(&job, i, left > MSY_SHORTS ? i + MSY_SHORTS : change->ops_count);
        }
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
    const struct hash_job job = {.hasher = hasher, .change = change, .places = &place};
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
