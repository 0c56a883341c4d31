/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes envelopes and their prefaces. The input is read as an envelope, and then as the plaintext
 * of a valid one, which must fail once any byte of it is changed or it is cut short. */
#include <stdlib.h>

#include "archive/bundle_compress.h"
#include "archive/bundle_envelope.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static meshsync_node node;
static struct msy_envelope *envelope;

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static meshsync_status put(void *user, meshsync_bytes bytes)
{
    return msy_buf_append(user, bytes.data, bytes.len);
}

static meshsync_status get(void *user, uint64_t offset, void *out, size_t len)
{
    const meshsync_bytes *bytes = user;
    must(offset <= bytes->len && len <= bytes->len - offset);
    memcpy(out, bytes->data + offset, len);
    return MESHSYNC_OK;
}

static bool verifies(meshsync_bytes bytes)
{
    const meshsync_space space = {.node = &node};
    const struct msy_envelope_io io = {.read = get, .user = &bytes, .size = bytes.len};
    struct msy_parcel parcel;
    meshsync_bytes content;
    uint8_t type = 0;
    msy_parcel_init(&parcel, &space, envelope, NULL);
    must(msy_parcel_open(&parcel, io) == MESHSYNC_OK && msy_parcel_verify(&parcel) == MESHSYNC_OK);
    const bool verified = parcel.reading.state == MSY_ENVELOPE_VERIFIED;
    parcel.bundle.at = BUNDLE_HEADER_BYTES;
    while (msy_bundle_next(&parcel.bundle, &type, &content) == MESHSYNC_OK) {
        must(verified);
    }
    msy_parcel_fini(&parcel);
    return verified;
}

/* The input is the content of a COMPRESSED message, and then of one that is compressed. */
static void compresses(const uint8_t *data, size_t size)
{
    struct msy_buf buf;
    uint8_t type = 0;
    msy_buf_init(&buf, &node.alloc, (size_t)2 * MSY_MESSAGE_BYTES_MAX);
    must(msy_buf_append(&buf, data, size) == MESHSYNC_OK);
    (void)msy_bundle_decompress(&buf, &type);
    msy_buf_reset(&buf);
    must(msy_buf_append_u8(&buf, 1) == MESHSYNC_OK &&
         msy_buf_append_be32(&buf, (uint32_t)size) == MESHSYNC_OK &&
         msy_buf_append(&buf, data, size) == MESHSYNC_OK &&
         msy_bundle_compress(&buf, 1) == MESHSYNC_OK);
    type = buf.data[0];
    msy_buf_consume(&buf, 5);
    must(type == 1 || msy_bundle_decompress(&buf, &type) == MESHSYNC_OK);
    must(type == 1 && msy_bytes_equal(msy_buf_bytes(&buf), msy_bytes(data, size)));
    msy_buf_fini(&buf);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t zeros[32];
    struct msy_buf sealed;
    if (envelope == NULL) {
        msy_alloc_init(&node.alloc, NULL, NULL, 0);
        must(msy_crypto_init() == MESHSYNC_OK &&
             msy_identity_new(zeros, &node.identity, NULL) == MESHSYNC_OK &&
             msy_envelope_new(&node.alloc, node.identity, NULL, &envelope) == MESHSYNC_OK);
        node.entropy = msy_crypto_entropy();
    }
    compresses(data, size);
    (void)verifies(msy_bytes(data, size));
    msy_buf_init(&sealed, &node.alloc, UINT32_MAX);
    must(msy_envelope_begin(
             envelope, msy_bytes(msy_identity_public(node.identity), 32), node.entropy,
             (struct msy_envelope_io){.write = put, .user = &sealed}) == MESHSYNC_OK &&
         msy_envelope_write(envelope, msy_bytes(zeros, MESHSYNC_SPACE_ID_BYTES)) == MESHSYNC_OK &&
         msy_envelope_write(envelope, msy_bytes(data, size)) == MESHSYNC_OK &&
         msy_envelope_end(envelope) == MESHSYNC_OK);
    must(verifies(msy_buf_bytes(&sealed)) || size < 5 || data[0] != 0 ||
         msy_get_be32(data + 1) > size - 5);
    const size_t at = msy_crc32c(0, data, size) % sealed.len;
    must(!verifies(msy_bytes(sealed.data, at)));
    sealed.data[at] ^= (uint8_t)(1u << size % 8);
    must(!verifies(msy_buf_bytes(&sealed)));
    msy_buf_fini(&sealed);
    return 0;
}
