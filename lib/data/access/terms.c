/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes, parses and hashes the terms of a space (the settings that are fixed at its creation). */
#include "access/terms.h"

#include "secure/crypto.h"
#include "secure/ticket_format.h"
#include "wire/msgpack_check.h"

enum { TERMS_VERSION = 1, TERMS_ELEMENTS = 5 };
enum {
    TERMS_TOTALS = 1,
    TERMS_LENIENT = 2,
    TERMS_LABEL = 4,
    TERMS_SPACE_V3 = 8,
    TERMS_SPACE_V4 = 16
};

/* Encodes [1, recovery key or nil, sealed, old keys, random, compactable, flags], with the label as
 * an eighth element if there is one. */
meshsync_status msy_terms_write(const struct msy_terms *terms,
                                const uint8_t random[MSY_TERMS_RANDOM_BYTES], struct msy_buf *out)
{
    const meshsync_bytes label = msy_bytes(terms->label, strlen(terms->label));
    const size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, TERMS_ELEMENTS + (label.len > 0 ? 3 : 2));
    (void)msy_mp_put_uint(out, TERMS_VERSION);
    (void)(terms->has_recovery
               ? msy_mp_put_bin(out, msy_bytes(terms->recovery, sizeof terms->recovery))
               : msy_mp_put_nil(out));
    (void)msy_mp_put_uint(out, 0);
    (void)msy_mp_put_uint(out, 0);
    (void)msy_mp_put_bin(out, msy_bytes(random, MSY_TERMS_RANDOM_BYTES));
    (void)msy_mp_put_uint(out, terms->compactable ? 1 : 0);
    (void)msy_mp_put_uint(
        out, (terms->totals ? TERMS_TOTALS : 0U) | (terms->lenient ? TERMS_LENIENT : 0U) |
                 (terms->version3 ? TERMS_SPACE_V3 : 0U) | (terms->version4 ? TERMS_SPACE_V4 : 0U) |
                 (label.len > 0 ? TERMS_LABEL : 0U));
    if (label.len > 0) {
        (void)msy_mp_put_str(out, label);
    }
    return msy_buf_end(out, start);
}

void msy_terms_nonce(meshsync_bytes bytes, uint8_t nonce[MSY_TERMS_NONCE_BYTES])
{
    static const char label[] = "meshsync terms 1";
    const meshsync_bytes parts[] = {{(const uint8_t *)label, sizeof label - 1}, bytes};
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
    if (terms->has_recovery && !msy_mp_bin_copy(&cursor, terms->recovery, sizeof terms->recovery)) {
        return false;
    }
    meshsync_bytes skipped;
    uint64_t compactable = 0;
    uint64_t flags = 0;
    for (uint32_t i = 2; i < TERMS_ELEMENTS; i++) {
        (void)msy_mp_raw(&cursor, &skipped); /* Skip an element. An error here also fails the reads
                                                below. */
    }
    terms->compactable =
        count > TERMS_ELEMENTS && msy_mp_uint(&cursor, &compactable) && compactable == 1;
    const bool flagged = count > TERMS_ELEMENTS + 1 && msy_mp_uint(&cursor, &flags);
    terms->totals = flagged && (flags & TERMS_TOTALS) != 0;
    terms->lenient = flagged && (flags & TERMS_LENIENT) != 0;
    terms->version3 = flagged && (flags & TERMS_SPACE_V3) != 0;
    terms->version4 = flagged && (flags & TERMS_SPACE_V4) != 0;
    if (flagged && (flags & TERMS_LABEL) != 0) {
        meshsync_bytes label;
        if (count <= TERMS_ELEMENTS + 2 || !msy_mp_str(&cursor, &label) ||
            !msy_label_valid(label)) {
            label = msy_bytes("?", 1); /* Keep the space closed: the API cannot grant this. */
        }
        memcpy(terms->label, label.data, label.len);
    }
    return true;
}
