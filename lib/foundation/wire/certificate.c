/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, parses, signs and verifies the certificates of signed snapshots. */
#include "wire/certificate.h"

#include "base/dynamic_array.h"

#define CERT_DOMAIN "meshsync snapshot 1"

enum { CERT_DOMAIN_BYTES = sizeof CERT_DOMAIN - 1, CERT_SEQ_AT = 16, CERT_PREFIX_AT = 24 };

void msy_tip_pack(uint8_t out[MSY_CERT_TIP_BYTES], const struct msy_tip *tip)
{
    memcpy(out, tip->actor.id, sizeof tip->actor.id);
    msy_put_be64(out + CERT_SEQ_AT, tip->seq);
    memcpy(out + CERT_PREFIX_AT, tip->hash, MSY_TIP_PREFIX_BYTES);
}

struct msy_tip msy_tip_unpack(const uint8_t in[MSY_CERT_TIP_BYTES])
{
    struct msy_tip tip = {.seq = msy_get_be64(in + CERT_SEQ_AT)};
    memcpy(tip.actor.id, in, sizeof tip.actor.id);
    memcpy(tip.hash, in + CERT_PREFIX_AT, MSY_TIP_PREFIX_BYTES);
    return tip;
}

struct msy_tip msy_cert_tip(const struct msy_cert *cert, uint32_t index)
{
    return msy_tip_unpack(cert->tips.data + (size_t)index * MSY_CERT_TIP_BYTES);
}

struct msy_cert_range msy_cert_range(const struct msy_cert *cert, uint32_t index)
{
    const uint8_t *at = cert->excluded.data + (size_t)index * MSY_CERT_RANGE_BYTES;
    return (struct msy_cert_range){msy_tip_unpack(at), msy_get_be64(at + MSY_CERT_TIP_BYTES)};
}

static int cert_order(const void *item, const void *key)
{
    return memcmp(item, key, CERT_PREFIX_AT);
}

uint32_t msy_cert_find_range(const struct msy_cert *cert, const struct msy_actor *actor,
                             uint64_t seq)
{
    uint8_t key[MSY_CERT_TIP_BYTES];
    uint32_t at = 0;
    msy_tip_pack(key, &(struct msy_tip){.actor = *actor, .seq = seq});
    (void)msy_array_find(cert->excluded.data, msy_cert_ranges_count(cert), MSY_CERT_RANGE_BYTES,
                         key, cert_order, &at);
    return at;
}

meshsync_status msy_cert_put_tip(struct msy_buf *tips, const struct msy_tip *tip)
{
    uint8_t entry[MSY_CERT_TIP_BYTES];
    msy_tip_pack(entry, tip);
    return msy_buf_append(tips, entry, sizeof entry);
}

meshsync_status msy_cert_put_range(struct msy_buf *excluded, const struct msy_cert_range *range)
{
    uint8_t entry[MSY_CERT_RANGE_BYTES];
    msy_tip_pack(entry, &range->last);
    msy_put_be64(entry + MSY_CERT_TIP_BYTES, range->first);
    return msy_buf_append(excluded, entry, sizeof entry);
}

/* Checks that the entries name changes in strictly ascending order, and that no range is empty. */
static bool cert_entries_valid(meshsync_bytes list, size_t entry_bytes)
{
    for (size_t at = 0; at < list.len; at += entry_bytes) {
        const uint8_t *entry = list.data + at;
        const uint64_t seq = msy_get_be64(entry + CERT_SEQ_AT);
        if (seq - 1 >= MSY_SEQ_MAX ||
            (at > 0 && memcmp(entry - entry_bytes, entry, MSY_CERT_TIP_BYTES) >= 0) ||
            (entry_bytes == MSY_CERT_RANGE_BYTES &&
             msy_get_be64(entry + MSY_CERT_TIP_BYTES) - 1 >= seq)) {
            return false;
        }
    }
    return true;
}

meshsync_status msy_cert_read(struct msy_cursor *cursor, struct msy_cert *cert)
{
    const uint8_t *start = cursor->at;
    uint8_t version = 0;
    uint8_t flags = 0;
    uint32_t tips = 0;
    uint32_t ranges = 0;
    *cert = (struct msy_cert){0};
    (void)msy_cursor_u8(cursor, &version);
    if (!msy_cursor_u8(cursor, &flags) || version == 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (version > MSY_CERT_VERSION || (flags & ~MSY_CERT_FORCED) != 0) {
        return MESHSYNC_E_UNSUPPORTED;
    }
    cert->flags = flags;
    (void)msy_cursor_copy(cursor, cert->space, sizeof cert->space);
    (void)msy_cursor_copy(cursor, cert->signer, sizeof cert->signer);
    (void)msy_cursor_be64(cursor, &cert->hlc);
    (void)msy_cursor_be64(cursor, &cert->image_bytes);
    (void)msy_cursor_copy(cursor, cert->digest, sizeof cert->digest);
    (void)msy_cursor_be32(cursor, &tips);
    (void)msy_cursor_be32(cursor, &ranges);
    if (tips == 0 || tips > MSY_CUT_TIPS_MAX || ranges > MSY_CERT_RANGES_MAX ||
        !msy_cursor_bytes(cursor, (size_t)tips * MSY_CERT_TIP_BYTES, &cert->tips) ||
        !msy_cursor_bytes(cursor, (size_t)ranges * MSY_CERT_RANGE_BYTES, &cert->excluded) ||
        msy_cursor_take(cursor, MSY_CHANGE_SIGNATURE_BYTES) == NULL ||
        !cert_entries_valid(cert->tips, MSY_CERT_TIP_BYTES) ||
        !cert_entries_valid(cert->excluded, MSY_CERT_RANGE_BYTES)) {
        return MESHSYNC_E_PROTOCOL;
    }
    cert->bytes = msy_bytes(start, (size_t)(cursor->at - start));
    return MESHSYNC_OK;
}

meshsync_status msy_cert_parse(meshsync_bytes bytes, struct msy_cert *cert)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, bytes);
    const meshsync_status status = msy_cert_read(&cursor, cert);
    return status == MESHSYNC_OK && msy_cursor_left(&cursor) > 0 ? MESHSYNC_E_PROTOCOL : status;
}

/* Builds the message that the signature covers. The caller frees `message`, even on failure. */
static meshsync_status cert_message(meshsync_bytes bytes, struct msy_alloc *alloc,
                                    struct msy_buf *message)
{
    msy_buf_init(message, alloc, CERT_DOMAIN_BYTES + MSY_CERT_BYTES_MAX);
    const size_t start = msy_buf_begin(message);
    (void)msy_buf_append(message, CERT_DOMAIN, CERT_DOMAIN_BYTES);
    (void)msy_buf_append(message, bytes.data, bytes.len - MSY_CHANGE_SIGNATURE_BYTES);
    return msy_buf_end(message, start);
}

meshsync_status msy_cert_write(const struct msy_cert *cert, msy_sign_fn sign, void *user,
                               struct msy_buf *out)
{
    static const uint8_t unsigned_yet[MSY_CHANGE_SIGNATURE_BYTES];
    struct msy_cert written;
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, MSY_CERT_VERSION);
    (void)msy_buf_append_u8(out, (uint8_t)cert->flags);
    (void)msy_buf_append(out, cert->space, sizeof cert->space);
    (void)msy_buf_append(out, cert->signer, sizeof cert->signer);
    (void)msy_buf_append_be64(out, cert->hlc);
    (void)msy_buf_append_be64(out, cert->image_bytes);
    (void)msy_buf_append(out, cert->digest, sizeof cert->digest);
    (void)msy_buf_append_be32(out, msy_cert_tips_count(cert));
    (void)msy_buf_append_be32(out, msy_cert_ranges_count(cert));
    (void)msy_buf_append(out, cert->tips.data, cert->tips.len);
    (void)msy_buf_append(out, cert->excluded.data, cert->excluded.len);
    (void)msy_buf_append(out, unsigned_yet, sizeof unsigned_yet);
    meshsync_status status = msy_buf_end(out, start);
    if (status == MESHSYNC_OK &&
        msy_cert_parse(msy_bytes(out->data + start, out->len - start), &written) != MESHSYNC_OK) {
        status = MESHSYNC_E_INVALID;
    }
    if (status == MESHSYNC_OK && sign != NULL) {
        struct msy_buf message;
        status = cert_message(written.bytes, out->alloc, &message);
        if (status == MESHSYNC_OK) {
            sign(user, msy_buf_bytes(&message), out->data + out->len - sizeof unsigned_yet);
        }
        msy_buf_fini(&message);
    }
    out->len = status == MESHSYNC_OK ? out->len : start;
    return status;
}

meshsync_status msy_cert_verify(const struct msy_cert *cert, msy_verify_fn verify,
                                struct msy_alloc *alloc)
{
    struct msy_buf message;
    meshsync_status status = cert_message(cert->bytes, alloc, &message);
    if (status == MESHSYNC_OK &&
        !verify(cert->bytes.data + cert->bytes.len - MSY_CHANGE_SIGNATURE_BYTES,
                msy_buf_bytes(&message), cert->signer)) {
        status = MESHSYNC_E_PROTOCOL;
    }
    msy_buf_fini(&message);
    return status;
}

void msy_cert_id(const struct msy_hasher *hasher, const struct msy_cert *cert,
                 uint8_t id[MSY_CERT_ID_BYTES])
{
    const meshsync_bytes parts[] = {msy_bytes(CERT_DOMAIN, CERT_DOMAIN_BYTES), cert->bytes};
    hasher->hash(id, MSY_CERT_ID_BYTES, parts, 2);
}
