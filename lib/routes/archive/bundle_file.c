/* SPDX-License-Identifier: Apache-2.0 */
/* Opens bundle files, and reads and writes their messages. */
#include "archive/bundle_file.h"

#include "archive/bundle_compress.h"
#include "archive/bundle_crypt.h"
#include "secure/crypto.h"
#include "wire/message.h"

void msy_bundle_init(struct msy_bundle *bundle, struct msy_alloc *alloc, meshsync_error *error)
{
    memset(bundle, 0, sizeof *bundle);
    bundle->file = (struct msy_file){.fd = -1,
                                     .label = "the bundle",
                                     .alloc = alloc,
                                     .header = bundle->header,
                                     .header_len = sizeof bundle->header};
    bundle->info.size = sizeof bundle->info;
    bundle->error = error;
    msy_buf_init(&bundle->buf, alloc, (size_t)2 * MSY_MESSAGE_BYTES_MAX);
    msy_vector_init(&bundle->vector, alloc);
    msy_buf_init(&bundle->wanted, alloc, SIZE_MAX / 2);
    bundle->alloc = alloc;
    msy_buf_init(&bundle->hashes, alloc, (size_t)MSY_CHANGE_OPS_MAX * MSY_CHANGE_HASH_BYTES);
}

void msy_bundle_fini(struct msy_bundle *bundle)
{
    msy_file_close(&bundle->file);
    msy_wipe(bundle->cipher.key, sizeof bundle->cipher.key);
    if (bundle->change != NULL) {
        msy_change_fini(bundle->change);
        msy_free(bundle->alloc, bundle->change, sizeof *bundle->change);
    }
    msy_free(bundle->alloc, bundle->origin, sizeof *bundle->origin);
    msy_buf_fini(&bundle->hashes);
    msy_buf_fini(&bundle->wanted);
    msy_buf_fini(&bundle->buf);
    msy_vector_fini(&bundle->vector);
}

meshsync_status msy_bundle_open(struct msy_bundle *bundle, const meshsync_node *node,
                                const char *path)
{
    const uint8_t *header = bundle->header;
    meshsync_error *error = bundle->error;
    meshsync_status status = msy_file_open(&bundle->file, path, error);
    status = status == MESHSYNC_OK ? msy_bundle_decrypt(bundle, node) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (memcmp(header, BUNDLE_MAGIC, BUNDLE_MAGIC_BYTES) != 0) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the file is not a bundle");
    }
    bundle->version = msy_get_be32(header + BUNDLE_AT_VERSION);
    bundle->file.has_tail =
        bundle->version == BUNDLE_VERSION_TAIL || bundle->version == BUNDLE_VERSION_COMPRESSED_TAIL;
    if (bundle->version != BUNDLE_VERSION && !bundle->file.has_tail &&
        bundle->version != BUNDLE_VERSION_IMAGES && bundle->version != BUNDLE_VERSION_COMPRESSED) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "the bundle has format %u, this release supports 1 to 6",
                        (unsigned)bundle->version);
    }
    uint64_t length = msy_get_be64(header + BUNDLE_AT_LENGTH);
    status = msy_file_verify(&bundle->file, length, node->options.path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(bundle->info.space, header + BUNDLE_AT_SPACE, sizeof bundle->info.space);
    memcpy(bundle->info.maker, header + BUNDLE_AT_MAKER, sizeof bundle->info.maker);
    bundle->at = BUNDLE_HEADER_BYTES;
    bundle->end = BUNDLE_HEADER_BYTES + length;
    bundle->info.bytes = bundle->end + MSY_HASH_BYTES;
    return MESHSYNC_OK;
}

meshsync_status msy_bundle_malformed(const struct msy_bundle *bundle)
{
    return msy_fail(bundle->error, MESHSYNC_E_PROTOCOL, "the bundle is malformed before byte %llu",
                    (unsigned long long)bundle->at);
}

static meshsync_status bundle_read(struct msy_bundle *bundle, uint8_t *out, size_t len)
{
    return bundle->read != NULL ? bundle->read(bundle, out, len)
                                : msy_file_read(&bundle->file, out, len, bundle->at, bundle->error);
}

meshsync_status msy_bundle_next(struct msy_bundle *bundle, uint8_t *type, meshsync_bytes *content)
{
    uint8_t head[MSY_MESSAGE_HEAD_BYTES];
    uint32_t len = 0;
    if (bundle->at == bundle->end) {
        return MESHSYNC_E_END;
    }
    if (bundle->end - bundle->at < sizeof head) {
        return msy_bundle_malformed(bundle);
    }
    meshsync_status status = bundle_read(bundle, head, sizeof head);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_message_head(head, type, &len);
    bundle->at += sizeof head;
    if (len > MSY_MESSAGE_BYTES_MAX || len > bundle->end - bundle->at) {
        return msy_bundle_malformed(bundle);
    }
    msy_buf_reset(&bundle->buf);
    status = msy_buf_reserve(&bundle->buf, len);
    if (status != MESHSYNC_OK) {
        return msy_fail(bundle->error, status, "out of memory");
    }
    status = bundle_read(bundle, bundle->buf.data, len);
    bundle->buf.len = len;
    bundle->at += len;
    if (status == MESHSYNC_OK && *type == BUNDLE_MESSAGE_COMPRESSED &&
        bundle->version >= BUNDLE_VERSION_COMPRESSED) {
        status = msy_bundle_decompress(&bundle->buf, type);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_PROTOCOL ? msy_bundle_malformed(bundle)
                                                 : msy_fail(bundle->error, status, "out of memory");
        }
    }
    *content = msy_buf_bytes(&bundle->buf);
    return status;
}

meshsync_status msy_bundle_flush(struct msy_bundle *bundle)
{
    meshsync_status status =
        bundle->level != 0 ? msy_bundle_compress(&bundle->buf, bundle->level) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return msy_fail(bundle->error, status, "cannot compress the changes: %s",
                        meshsync_strerror(status));
    }
    status = bundle->write != NULL ? bundle->write(bundle, msy_buf_bytes(&bundle->buf))
                                   : msy_file_write(&bundle->file, bundle->buf.data,
                                                    bundle->buf.len, bundle->at, bundle->error);
    bundle->at += bundle->buf.len;
    msy_buf_reset(&bundle->buf);
    return status;
}
