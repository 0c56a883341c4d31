/* SPDX-License-Identifier: Apache-2.0 */
#include "state/terms.h"

#include "secure/crypto.h"
#include "wire/msgpack_check.h"

enum { TERMS_VERSION = 1, TERMS_ELEMENTS = 5 };

/* [1, recovery key or nil, sealed, old keys, random] */
meshsync_status msy_terms_write(const uint8_t *recovery,
                                const uint8_t random[MSY_TERMS_RANDOM_BYTES], struct msy_buf *out)
{
    meshsync_status status = msy_mp_put_array(out, TERMS_ELEMENTS);
    if (status == MESHSYNC_OK) {
        status = msy_mp_put_uint(out, TERMS_VERSION);
    }
    if (status == MESHSYNC_OK) {
        status = recovery == NULL ? msy_mp_put_nil(out)
                                  : msy_mp_put_bin(out, msy_bytes(recovery, MSY_SIGN_PUBLIC_BYTES));
    }
    for (uint32_t i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = msy_mp_put_uint(out, 0);
    }
    return status == MESHSYNC_OK ? msy_mp_put_bin(out, msy_bytes(random, MSY_TERMS_RANDOM_BYTES))
                                 : status;
}

void msy_terms_nonce(meshsync_bytes bytes, uint8_t nonce[MSY_TERMS_NONCE_BYTES])
{
    static const char words[] = "meshsync terms 1";
    const meshsync_bytes parts[] = {{(const uint8_t *)words, sizeof words - 1}, bytes};
    msy_hash(nonce, MSY_TERMS_NONCE_BYTES, parts, 2);
}

bool msy_terms_read(meshsync_bytes bytes, struct msy_terms *terms)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    memset(terms, 0, sizeof *terms);
    msy_cursor_init(&cursor, bytes);
    if (!msy_mp_array(&cursor, &count) || count < TERMS_ELEMENTS ||
        !msy_mp_uint(&cursor, &version) || version != TERMS_VERSION) {
        return false;
    }
    terms->has_recovery = !msy_mp_nil(&cursor);
    return !terms->has_recovery ||
           msy_mp_bin_copy(&cursor, terms->recovery, sizeof terms->recovery);
}
