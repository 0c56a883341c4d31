/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes version tokens, which identify a data version by its latest changes. Declared
 * in state/state.h. */
#include "state/state.h"

enum { TOKEN_VERSION = 1 };

meshsync_status msy_token_make(const struct msy_tip *tips, uint32_t count, meshsync_token *token)
{
    size_t len = 1;
    memset(token, 0, sizeof *token);
    if (count > MSY_TOKEN_TIPS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    if (count == 0) {
        return MESHSYNC_OK;
    }
    token->bytes[0] = TOKEN_VERSION;
    for (uint32_t i = 0; i < count; i++) {
        memcpy(token->bytes + len, tips[i].actor.id, sizeof tips[i].actor.id);
        len += sizeof tips[i].actor.id;
        len += msy_put_varint(token->bytes + len, tips[i].seq);
    }
    token->len = (uint32_t)len;
    return MESHSYNC_OK;
}

meshsync_status msy_token_read(const meshsync_token *token, struct msy_tip *tips, uint32_t *count)
{
    struct msy_cursor cursor;
    uint8_t version = 0;
    *count = 0;
    if (token->len == 0) {
        return MESHSYNC_OK;
    }
    if (token->len > MESHSYNC_TOKEN_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    msy_cursor_init(&cursor, msy_bytes(token->bytes, token->len));
    if (!msy_cursor_u8(&cursor, &version) || version != TOKEN_VERSION) {
        return MESHSYNC_E_INVALID;
    }
    while (msy_cursor_left(&cursor) > 0 && *count < MSY_TOKEN_TIPS_MAX) {
        struct msy_tip *tip = &tips[*count];
        memset(tip, 0, sizeof *tip);
        if (!msy_cursor_copy(&cursor, tip->actor.id, sizeof tip->actor.id) ||
            !msy_cursor_varint(&cursor, &tip->seq) || tip->seq == 0) {
            return MESHSYNC_E_INVALID;
        }
        *count += 1;
    }
    return msy_cursor_left(&cursor) == 0 && *count > 0 ? MESHSYNC_OK : MESHSYNC_E_INVALID;
}
