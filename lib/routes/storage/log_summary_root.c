/* SPDX-License-Identifier: Apache-2.0 */
/* Signs and verifies the root of a summary, and downloads the blocks that a reader asks for. */
#include "storage/log_summary.h"
#include "storage/state.h"

enum {
    ROOT_HASH_BYTES = 16,
    ROOT_LENGTHS_BYTES = 8,
    ROOT_SIGNER_BYTES = MSY_SIGN_PUBLIC_BYTES + ROOT_LENGTHS_BYTES, /* The end of a root. */
    ROOT_TAIL_BYTES = 1024 /* Usually holds all that follows the body. */
};

struct root_signed {
    char label[32];
    uint8_t hash[32];
};

static size_t root_blocks(size_t bytes)
{
    return (bytes + MSY_PACK_BLOCK_BYTES - 1) / MSY_PACK_BLOCK_BYTES;
}

static void root_hash_block(meshsync_bytes body, size_t block, uint8_t hash[ROOT_HASH_BYTES])
{
    const size_t first = block * MSY_PACK_BLOCK_BYTES;
    const meshsync_bytes part = {body.data + first,
                                 msy_files_min(body.len - first, MSY_PACK_BLOCK_BYTES)};
    msy_hash(hash, ROOT_HASH_BYTES, &part, 1);
}

/* The id names the state of the log, and the key under which nobody else can replace the root. */
static struct root_signed root_sum(const struct msy_summary_objects *objects, uint32_t number,
                                   const struct msy_summary_frame *frame)
{
    const meshsync_space *space = objects->packs->storage->space;
    const meshsync_bytes parts[] = {{space->id, sizeof space->id},
                                    {objects->roots.items[number].id, MSY_PACK_ID_BYTES},
                                    {frame->signer, ROOT_SIGNER_BYTES},
                                    frame->hashes,
                                    frame->head};
    struct root_signed sum = {.label = "meshsync summary 1"};
    msy_hash(sum.hash, sizeof sum.hash, parts, sizeof parts / sizeof *parts);
    return sum;
}

/* Returns false after the last key of the session. */
static bool root_prove(const struct msy_summary_objects *objects, size_t index,
                       const struct root_signed *sum, uint8_t proof[MSY_AEAD_KEY_BYTES])
{
    const struct msy_buf *list = &objects->packs->storage->state->ledger.keys;
    const struct msy_known_key *keys = (const void *)list->data;
    if (index >= list->len / sizeof *keys) {
        return false;
    }
    msy_derive_key(proof, keys[index].record.seed, "meshsync summary proof 1",
                   msy_bytes(sum->hash, sizeof sum->hash));
    return true;
}

bool msy_summary_frame_decode(meshsync_bytes root, struct msy_summary_frame *frame)
{
    struct msy_cursor in;
    if (root.len < MSY_SIGN_BYTES + ROOT_SIGNER_BYTES) {
        return false;
    }
    const uint8_t *lengths = root.data + root.len - ROOT_LENGTHS_BYTES;
    frame->signer = lengths - MSY_SIGN_PUBLIC_BYTES;
    frame->signature = frame->signer - MSY_SIGN_BYTES;
    msy_cursor_init(&in, msy_bytes(root.data, (size_t)(frame->signature - root.data)));
    return msy_cursor_bytes(&in, msy_get_be32(lengths), &frame->body) &&
           msy_cursor_bytes(&in, root_blocks(frame->body.len) * ROOT_HASH_BYTES, &frame->hashes) &&
           msy_cursor_bytes(&in, msy_get_be32(lengths + 4), &frame->head) &&
           msy_cursor_bytes(&in, msy_cursor_left(&in), &frame->proofs) &&
           frame->proofs.len % ROOT_HASH_BYTES == 0;
}

/* ---- Reading ---- */

static meshsync_status root_download(struct msy_summary_root *root, size_t first, size_t end)
{
    const meshsync_status status =
        msy_summary_get(root->objects, &root->objects->roots, root->number,
                        (struct msy_cstore_range){first, end}, &root->scratch);
    if (status == MESHSYNC_OK) {
        memcpy(root->bytes.data + first, root->scratch.data, end - first);
    }
    return status;
}

static meshsync_status root_extend_tail(struct msy_summary_root *root, size_t first)
{
    const size_t end = root->tail;
    if (first >= end) {
        return MESHSYNC_OK;
    }
    root->tail = first - first % MSY_PACK_BLOCK_BYTES;
    return root_download(root, root->tail, end);
}

static meshsync_status root_verify(struct msy_summary_root *root)
{
    const struct msy_summary_frame *frame = &root->frame;
    const struct root_signed sum = root_sum(root->objects, root->number, frame);
    uint8_t proof[MSY_AEAD_KEY_BYTES];
    root->proves_keys = true;
    for (size_t i = 0; root->proves_keys && root_prove(root->objects, i, &sum, proof); i++) {
        root->proves_keys = false;
        for (size_t at = 0; at < frame->proofs.len; at += ROOT_HASH_BYTES) {
            root->proves_keys |= msy_secret_equal(frame->proofs.data + at, proof, ROOT_HASH_BYTES);
        }
    }
    return msy_verify(frame->signature, msy_bytes(&sum, sizeof sum), frame->signer)
               ? MESHSYNC_OK
               : MESHSYNC_E_STORE_CORRUPT;
}

meshsync_status msy_summary_root_open(struct msy_summary_objects *objects, uint32_t number,
                                      bool is_whole, struct msy_summary_root *root)
{
    const size_t len = objects->roots.items[number].bytes;
    *root = (struct msy_summary_root){.objects = objects, .number = number, .tail = len};
    msy_buf_init(&root->bytes, objects->packs->alloc, (size_t)2 * MSY_SUMMARY_OBJECT_BYTES_MAX);
    root->loaded = root->scratch = root->bytes;
    if (len == 0 || len > MSY_SUMMARY_OBJECT_BYTES_MAX) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    meshsync_status status = msy_buf_reserve(&root->bytes, len);
    status = status == MESHSYNC_OK ? msy_buf_reserve(&root->loaded, root_blocks(len)) : status;
    if (status == MESHSYNC_OK) {
        memset(root->loaded.data, 0, root_blocks(len));
        status = root_extend_tail(root, is_whole ? 0 : len - msy_files_min(len, ROOT_TAIL_BYTES));
    }
    if (status == MESHSYNC_OK &&
        !msy_summary_frame_decode(msy_bytes(root->bytes.data, len), &root->frame)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const meshsync_bytes body = root->frame.body;
    status = status == MESHSYNC_OK ? root_extend_tail(root, body.len) : status;
    status = status == MESHSYNC_OK ? root_verify(root) : status;
    return status == MESHSYNC_OK && is_whole ? msy_summary_root_load(root, body.data, body.len)
                                             : status;
}

meshsync_status msy_summary_root_load(struct msy_summary_root *root, const void *part, size_t len)
{
    const struct msy_summary_frame *frame = &root->frame;
    const size_t offset = (size_t)((const uint8_t *)part - frame->body.data);
    MSY_ASSERT(offset <= frame->body.len && len <= frame->body.len - offset);
    for (size_t block = offset / MSY_PACK_BLOCK_BYTES; block < root_blocks(offset + len); block++) {
        const size_t first = block * MSY_PACK_BLOCK_BYTES;
        uint8_t hash[ROOT_HASH_BYTES];
        if (root->loaded.data[block] != 0) {
            continue;
        }
        const meshsync_status status =
            first < root->tail ? root_download(root, first, first + MSY_PACK_BLOCK_BYTES)
                               : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
        root_hash_block(frame->body, block, hash);
        if (memcmp(hash, frame->hashes.data + block * sizeof hash, sizeof hash) != 0) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        root->loaded.data[block] = 1;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_summary_root_check_signer(const struct msy_summary_root *root)
{
    const struct msy_packs *packs = root->objects->packs;
    struct msy_relay_view *view = &packs->storage->state->view;
    meshsync_status status = msy_relay_view_open(view, packs->error);
    if (status == MESHSYNC_OK && !msy_relay_view_may(view, root->frame.signer, MSY_RELAY_REDACTS)) {
        status = MESHSYNC_E_REFUSED;
    }
    msy_relay_view_close(view);
    return status;
}

void msy_summary_root_fini(struct msy_summary_root *root)
{
    if (root->objects != NULL) {
        msy_buf_fini(&root->bytes);
        msy_buf_fini(&root->loaded);
        msy_buf_fini(&root->scratch);
    }
    *root = (struct msy_summary_root){.objects = NULL};
}

/* ---- Writing ---- */

static meshsync_status root_seal(const struct msy_summary_objects *objects, uint32_t number,
                                 struct msy_buf *out, meshsync_bytes head)
{
    const struct msy_identity *identity = objects->packs->storage->state->identity;
    const size_t body_bytes = msy_buf_begin(out);
    uint8_t end[ROOT_SIGNER_BYTES], signature[MSY_SIGN_BYTES], hash[MSY_AEAD_KEY_BYTES];
    for (size_t i = 0; i < root_blocks(body_bytes); i++) {
        root_hash_block(msy_bytes(out->data, body_bytes), i, hash);
        (void)msy_buf_append(out, hash, ROOT_HASH_BYTES);
    }
    memcpy(end, msy_identity_public(identity), MSY_SIGN_PUBLIC_BYTES);
    msy_put_be32(end + MSY_SIGN_PUBLIC_BYTES, (uint32_t)body_bytes);
    msy_put_be32(end + MSY_SIGN_PUBLIC_BYTES + 4, (uint32_t)head.len);
    const struct msy_summary_frame frame = {
        .hashes = {out->data + body_bytes, out->len - body_bytes}, .head = head, .signer = end};
    const struct root_signed sum = root_sum(objects, number, &frame);
    (void)msy_buf_append(out, head.data, head.len);
    for (size_t i = 0; root_prove(objects, i, &sum, hash); i++) {
        (void)msy_buf_append(out, hash, ROOT_HASH_BYTES);
    }
    msy_identity_sign(identity, msy_bytes(&sum, sizeof sum), signature);
    (void)msy_buf_append(out, signature, sizeof signature);
    (void)msy_buf_append(out, end, sizeof end);
    return msy_buf_end(out, body_bytes);
}

meshsync_status msy_summary_root_put(struct msy_summary_objects *objects, struct msy_buf *body,
                                     meshsync_bytes head)
{
    struct msy_packs *packs = objects->packs;
    uint32_t number = 0;
    meshsync_status status = msy_summary_create(objects, &objects->roots, &number);
    status = status == MESHSYNC_OK ? msy_storage_identify(packs->storage, packs->error) : status;
    status = status == MESHSYNC_OK ? root_seal(objects, number, body, head) : status;
    if (status == MESHSYNC_OK) {
        status = msy_summary_put(objects, &objects->roots, number, msy_buf_bytes(body));
    }
    return msy_pack_jobs_finish(&packs->requests, status);
}
