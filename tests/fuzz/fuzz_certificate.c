/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the parser of certificates. It must stay within its input, accept only what the encoder
 * would write, and leave lists that a binary search can use. */
#include "fuzz/kit.h"
#include "secure/crypto.h"
#include "wire/certificate.h"

static void check(const struct msy_cert *cert, struct msy_alloc *alloc)
{
    struct msy_buf tips, excluded, again;
    struct msy_cert copy = *cert;
    msy_buf_init(&tips, alloc, MSY_CERT_BYTES_MAX);
    msy_buf_init(&excluded, alloc, MSY_CERT_BYTES_MAX);
    msy_buf_init(&again, alloc, MSY_CERT_BYTES_MAX);
    for (uint32_t i = 0; i < msy_cert_tips_count(cert); i++) {
        const struct msy_tip tip = msy_cert_tip(cert, i);
        kit_must(tip.seq >= 1 && tip.seq <= MSY_SEQ_MAX);
        kit_must(msy_cert_put_tip(&tips, &tip) == MESHSYNC_OK);
    }
    for (uint32_t i = 0; i < msy_cert_ranges_count(cert); i++) {
        const struct msy_cert_range range = msy_cert_range(cert, i);
        kit_must(range.first >= 1 && range.first <= range.last.seq);
        kit_must(msy_cert_find_range(cert, &range.last.actor, range.last.seq) <= i);
        kit_must(msy_cert_find_range(cert, &range.last.actor, range.last.seq + 1) > i);
        kit_must(msy_cert_put_range(&excluded, &range) == MESHSYNC_OK);
    }
    copy.tips = msy_buf_bytes(&tips);
    copy.excluded = msy_buf_bytes(&excluded);
    kit_must(msy_cert_write(&copy, NULL, NULL, &again) == MESHSYNC_OK);
    kit_must(again.len == cert->bytes.len &&
             memcmp(again.data, cert->bytes.data, again.len - MSY_CHANGE_SIGNATURE_BYTES) == 0);
    const meshsync_status status = msy_cert_verify(cert, msy_verify, alloc);
    kit_must(status == MESHSYNC_OK || status == MESHSYNC_E_PROTOCOL);
    msy_buf_fini(&tips);
    msy_buf_fini(&excluded);
    msy_buf_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    struct msy_cursor cursor;
    struct msy_cert cert;
    meshsync_status status;
    kit_must(msy_crypto_init() == MESHSYNC_OK);
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_cursor_init(&cursor, msy_bytes(data, size));
    while ((status = msy_cert_read(&cursor, &cert)) == MESHSYNC_OK) {
        check(&cert, &alloc);
    }
    kit_must(status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_UNSUPPORTED);
    return 0;
}
