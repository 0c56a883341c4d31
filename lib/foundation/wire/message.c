/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the core session messages and the handshake greeting. */
#include "wire/message.h"

#include <string.h>

#include "wire/msgpack_check.h"

/* Status codes are negative, so a BYE message carries the absolute value. */
enum { MESSAGE_REASON_MAX = 65535 };

void msy_message_head(const uint8_t *head, uint8_t *type, uint32_t *len)
{
    *type = head[0];
    *len = msy_get_be32(head + 1);
}

/* --- encoding -------------------------------------------------------------------------------- */

void msy_message_end(struct msy_buf *out, size_t start)
{
    msy_put_be32(out->data + start + 1, (uint32_t)(out->len - start - MSY_MESSAGE_HEAD_BYTES));
}

static size_t message_begin(struct msy_buf *out, enum msy_message_type type)
{
    const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {(uint8_t)type, 0, 0, 0, 0};
    size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, head, sizeof head);
    return start;
}

size_t msy_message_begin(struct msy_buf *out, enum msy_message_type type, uint32_t parts)
{
    size_t start = message_begin(out, type);
    (void)msy_mp_put_array(out, parts);
    return start;
}

meshsync_status msy_message_finish(struct msy_buf *out, size_t start)
{
    meshsync_status status = msy_buf_end(out, start);
    if (status == MESHSYNC_OK) {
        msy_message_end(out, start);
    }
    return status;
}

static void message_put_bin(struct msy_buf *out, const void *data, size_t len)
{
    (void)msy_mp_put_bin(out, (meshsync_bytes){data, len});
}

meshsync_status msy_message_put_numbers(struct msy_buf *out, enum msy_message_type type,
                                        const uint64_t *numbers, uint32_t count)
{
    size_t start = msy_message_begin(out, type, count);
    for (uint32_t i = 0; i < count; i++) {
        (void)msy_mp_put_uint(out, numbers[i]);
    }
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_spaces(struct msy_buf *out, const uint8_t *ids, uint32_t count)
{
    size_t start = msy_message_begin(out, MSY_MESSAGE_SPACES, 1);
    message_put_bin(out, ids, (size_t)count * MSY_BLIND_BYTES);
    return msy_message_finish(out, start);
}

static void message_put_opt(struct msy_buf *out, const uint8_t *data, size_t len)
{
    if (data == NULL) {
        (void)msy_mp_put_nil(out);
    } else {
        message_put_bin(out, data, len);
    }
}

meshsync_status msy_message_put_open(struct msy_buf *out, const struct msy_open *open)
{
    size_t start = msy_message_begin(out, MSY_MESSAGE_OPEN, open->reason != 0 ? 6 : 5);
    (void)msy_mp_put_uint(out, open->channel);
    message_put_bin(out, open->id, MSY_BLIND_BYTES);
    (void)msy_mp_put_uint(out, open->grant ? (open->disputes ? 2 : 1) : 0);
    message_put_opt(out, open->invite, 32);
    message_put_opt(out, open->invite == NULL ? NULL : open->proof, 64);
    if (open->reason != 0) {
        (void)msy_mp_put_uint(out, open->reason);
    }
    return msy_message_finish(out, start);
}

static void message_put_tip(struct msy_buf *out, const struct msy_tip *tip)
{
    (void)msy_mp_put_array(out, 3);
    message_put_bin(out, tip->actor.id, sizeof tip->actor.id);
    (void)msy_mp_put_uint(out, tip->seq);
    message_put_bin(out, tip->hash, MSY_TIP_PREFIX_BYTES);
}

meshsync_status msy_message_put_tips(struct msy_buf *out, enum msy_message_type type,
                                     uint64_t channel, uint64_t number, const struct msy_tip *tips,
                                     uint32_t count)
{
    size_t start = msy_message_begin(out, type, 3);
    (void)msy_mp_put_uint(out, channel);
    (void)msy_mp_put_uint(out, number);
    (void)msy_mp_put_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        message_put_tip(out, &tips[i]);
    }
    return msy_message_finish(out, start);
}

meshsync_status msy_message_add_number(struct msy_buf *out, size_t start, uint64_t number)
{
    const meshsync_status status = msy_mp_put_uint(out, number);
    if (status == MESHSYNC_OK) {
        out->data[start + MSY_MESSAGE_HEAD_BYTES] += 1; /* The head of a fixarray. */
        msy_message_end(out, start);
    }
    return status;
}

meshsync_status msy_message_put_hashes(struct msy_buf *out, enum msy_message_type type,
                                       uint64_t channel, const uint8_t (*hashes)[32],
                                       uint32_t count)
{
    size_t start = msy_message_begin(out, type, count + 1);
    (void)msy_mp_put_uint(out, channel);
    for (uint32_t i = 0; i < count; i++) {
        message_put_bin(out, hashes[i], sizeof hashes[i]);
    }
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_clock(struct msy_buf *out, uint64_t channel,
                                      const uint8_t digest[MSY_CLOCK_BYTES])
{
    size_t start = msy_message_begin(out, MSY_MESSAGE_CLOCK, 2);
    (void)msy_mp_put_uint(out, channel);
    message_put_bin(out, digest, MSY_CLOCK_BYTES);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_begin_addresses(struct msy_buf *out, uint32_t count)
{
    size_t start = msy_message_begin(out, MSY_MESSAGE_ADDRESSES, 1);
    (void)msy_mp_put_array(out, count);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_begin_near(struct msy_buf *out, const struct msy_near_message *near)
{
    const uint64_t numbers[3] = {near->kind, near->word, near->hops};
    size_t start = msy_message_begin(out, MSY_MESSAGE_NEAR, 4);
    for (uint32_t i = 0; i < 3; i++) {
        (void)msy_mp_put_uint(out, numbers[i]);
    }
    (void)msy_mp_put_array(out, near->addresses.count);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_address(struct msy_buf *out, const uint8_t device[MSY_DEVICE_BYTES],
                                        const char *text)
{
    size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, 2);
    message_put_bin(out, device, MSY_DEVICE_BYTES);
    (void)msy_mp_put_str(out, (meshsync_bytes){(const uint8_t *)text, strlen(text)});
    return msy_buf_end(out, start);
}

meshsync_status msy_message_put_bye(struct msy_buf *out, meshsync_status reason, const char *text)
{
    size_t len = strlen(text);
    if (len > MSY_MESSAGE_TEXT_MAX) {
        len = 0;
    }
    size_t start = msy_message_begin(out, MSY_MESSAGE_BYE, 2);
    (void)msy_mp_put_uint(out, (uint64_t)(-(int64_t)reason));
    (void)msy_mp_put_str(out, (meshsync_bytes){(const uint8_t *)text, len});
    return msy_message_finish(out, start);
}

meshsync_status msy_message_begin_packed(struct msy_buf *out, uint32_t channel)
{
    size_t start = message_begin(out, MSY_MESSAGE_PACKED);
    (void)msy_buf_append_be32(out, channel);
    return msy_message_finish(out, start);
}

static meshsync_status message_begin_changes(struct msy_buf *out, enum msy_message_type type,
                                             uint32_t channel, uint32_t flags)
{
    size_t start = message_begin(out, type);
    (void)msy_buf_append_u8(out, (uint8_t)flags);
    (void)msy_buf_append_be32(out, channel);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_begin_changes(struct msy_buf *out, uint32_t channel, uint32_t flags)
{
    return message_begin_changes(out, MSY_MESSAGE_CHANGES, channel, flags);
}

meshsync_status msy_message_begin_mended(struct msy_buf *out, uint32_t channel)
{
    return message_begin_changes(out, MSY_MESSAGE_MENDED, channel, 0);
}

meshsync_status msy_message_put_change(struct msy_buf *out, size_t start, meshsync_bytes change)
{
    size_t before = msy_buf_begin(out);
    (void)msy_buf_append_be32(out, (uint32_t)change.len);
    (void)msy_buf_append(out, change.data, change.len);
    meshsync_status status = msy_buf_end(out, before);
    if (status == MESHSYNC_OK) {
        msy_message_end(out, start);
    }
    return status;
}

/* Writes the sender's device key and instance id. In the short form of the handshake greeting, the
 * parts that the receiver can derive are omitted. */
static void greeting_put_sender(struct msy_buf *out, const struct msy_greeting *greeting)
{
    if (greeting->brief) {
        (void)msy_mp_put_uint(out, greeting->device[MSY_DEVICE_BYTES - 1] >> 7);
        message_put_bin(out, greeting->instance, MSY_INSTANCE_SHORT_BYTES);
    } else {
        message_put_bin(out, greeting->device, sizeof greeting->device);
        message_put_bin(out, greeting->instance, MSY_INSTANCE_BYTES);
    }
}

meshsync_status msy_greeting_put(struct msy_buf *out, const struct msy_greeting *greeting)
{
    size_t start = msy_buf_begin(out);
    (void)msy_mp_put_array(out, 5);
    (void)msy_mp_put_uint(out, greeting->version_min);
    (void)msy_mp_put_uint(out, greeting->version_max);
    (void)msy_mp_put_uint(out, greeting->features);
    greeting_put_sender(out, greeting);
    return msy_buf_end(out, start);
}

/* --- decoding -------------------------------------------------------------------------------- */

/* Reads the header of the array that holds a message's fields. A later protocol version may append
 * elements, which message_close() skips. */
static bool message_open(struct msy_cursor *cursor, meshsync_bytes content, uint32_t least,
                         uint32_t *count)
{
    msy_cursor_init(cursor, content);
    return msy_mp_array(cursor, count) && *count >= least;
}

static bool message_close(struct msy_cursor *cursor, uint32_t more)
{
    meshsync_bytes skipped;
    for (uint32_t i = 0; i < more && !cursor->failed; i++) {
        (void)msy_mp_raw(cursor, &skipped);
    }
    return !cursor->failed && msy_cursor_left(cursor) == 0;
}

static bool message_fixed(struct msy_cursor *cursor, size_t len, const uint8_t **out)
{
    meshsync_bytes bytes;
    *out = NULL;
    if (!msy_mp_bin(cursor, &bytes) || bytes.len != len) {
        return false;
    }
    *out = bytes.data;
    return true;
}

bool msy_message_get_numbers(meshsync_bytes content, uint64_t *numbers, uint32_t count)
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    if (!message_open(&cursor, content, count, &have)) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!msy_mp_uint(&cursor, &numbers[i])) {
            return false;
        }
    }
    return message_close(&cursor, have - count);
}

bool msy_message_get_spaces(meshsync_bytes content, const uint8_t **ids, uint32_t *count)
{
    struct msy_cursor cursor;
    meshsync_bytes bytes;
    uint32_t have = 0;
    if (!message_open(&cursor, content, 1, &have) || !msy_mp_bin(&cursor, &bytes) ||
        bytes.len % MSY_BLIND_BYTES != 0 ||
        bytes.len / MSY_BLIND_BYTES > 2 * MSY_SESSION_SPACES_MAX) {
        return false;
    }
    *ids = bytes.data;
    *count = (uint32_t)(bytes.len / MSY_BLIND_BYTES);
    for (size_t at = MSY_BLIND_BYTES; at < bytes.len; at += MSY_BLIND_BYTES) {
        if (memcmp(bytes.data + at - MSY_BLIND_BYTES, bytes.data + at, MSY_BLIND_BYTES) >= 0) {
            return false;
        }
    }
    return message_close(&cursor, have - 1);
}

bool msy_message_get_open(meshsync_bytes content, struct msy_open *open)
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    uint64_t grant = 0;
    memset(open, 0, sizeof *open);
    if (!message_open(&cursor, content, 5, &have) || !msy_mp_uint(&cursor, &open->channel) ||
        !message_fixed(&cursor, MSY_BLIND_BYTES, &open->id) || !msy_mp_uint(&cursor, &grant) ||
        grant > 2) {
        return false;
    }
    open->grant = grant != 0;
    open->disputes = grant == 2;
    if (msy_mp_nil(&cursor)) {
        if (!msy_mp_nil(&cursor)) {
            return false;
        }
    } else if (!message_fixed(&cursor, 32, &open->invite) ||
               !message_fixed(&cursor, 64, &open->proof)) {
        return false;
    }
    /* The optional sixth element is the reason for refusing to open the space. A value that is not
     * a valid reason is skipped, because a later release may use the element differently. */
    struct msy_cursor extra = cursor;
    uint64_t reason = 0;
    if (have > 5 && !open->grant && msy_mp_uint(&extra, &reason) && reason <= UINT8_MAX) {
        open->reason = (uint8_t)reason;
    }
    return message_close(&cursor, have - 5);
}

static bool message_tip(struct msy_cursor *cursor, struct msy_tip *tip)
{
    uint32_t parts = 0;
    memset(tip, 0, sizeof *tip);
    return msy_mp_array(cursor, &parts) && parts == 3 &&
           msy_mp_bin_copy(cursor, tip->actor.id, sizeof tip->actor.id) &&
           msy_mp_uint(cursor, &tip->seq) && tip->seq >= 1 && tip->seq <= MSY_SEQ_MAX &&
           msy_mp_bin_copy(cursor, tip->hash, MSY_TIP_PREFIX_BYTES);
}

bool msy_message_get_tips(meshsync_bytes content, struct msy_tips *tips)
{
    struct msy_cursor cursor;
    struct msy_tip tip;
    struct msy_actor before = {{0}};
    uint32_t have = 0;
    memset(tips, 0, sizeof *tips);
    if (!message_open(&cursor, content, 3, &have) || !msy_mp_uint(&cursor, &tips->channel) ||
        !msy_mp_uint(&cursor, &tips->number) || !msy_mp_array(&cursor, &tips->count) ||
        tips->count > MSY_MESSAGE_TIPS_MAX) {
        return false;
    }
    tips->at = cursor;
    for (uint32_t i = 0; i < tips->count; i++) {
        if (!message_tip(&cursor, &tip) || (i > 0 && msy_actor_compare(&before, &tip.actor) >= 0)) {
            return false;
        }
        before = tip.actor;
    }
    struct msy_cursor last = cursor;
    if (have > 3 && !msy_mp_uint(&last, &tips->flags)) {
        tips->flags = 0;
    }
    return message_close(&cursor, have - 3);
}

bool msy_tips_next(struct msy_tips *tips, struct msy_tip *tip)
{
    if (tips->count == 0) {
        return false;
    }
    tips->count -= 1;
    return message_tip(&tips->at, tip);
}

bool msy_message_get_hashes(meshsync_bytes content, uint64_t *channel, uint8_t (*hashes)[32],
                            uint32_t count)
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    if (!message_open(&cursor, content, count + 1, &have) || !msy_mp_uint(&cursor, channel)) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!msy_mp_bin_copy(&cursor, hashes[i], sizeof hashes[i])) {
            return false;
        }
    }
    return message_close(&cursor, have - count - 1);
}

bool msy_message_get_clock(meshsync_bytes content, uint64_t *channel,
                           uint8_t digest[MSY_CLOCK_BYTES])
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    return message_open(&cursor, content, 2, &have) && msy_mp_uint(&cursor, channel) &&
           msy_mp_bin_copy(&cursor, digest, MSY_CLOCK_BYTES) && message_close(&cursor, have - 2);
}

/* Reads an address. Only printable ASCII is allowed, because the address is displayed and passed to
 * the resolver. */
static bool message_address(struct msy_cursor *cursor, const uint8_t **device, meshsync_bytes *text)
{
    uint32_t parts = 0;
    if (!msy_mp_array(cursor, &parts) || parts != 2 ||
        !message_fixed(cursor, MSY_DEVICE_BYTES, device) || !msy_mp_str(cursor, text) ||
        text->len == 0 || text->len >= MSY_ADDRESS_BYTES_MAX) {
        return false;
    }
    for (size_t i = 0; i < text->len; i++) {
        if (text->data[i] <= ' ' || text->data[i] > '~') {
            return false;
        }
    }
    return true;
}

/* Reads an array of addresses and checks all of them. */
static bool message_addresses(struct msy_cursor *cursor, struct msy_addresses *addresses)
{
    const uint8_t *device = NULL;
    meshsync_bytes text;
    if (!msy_mp_array(cursor, &addresses->count) || addresses->count > MSY_MESSAGE_ENTRIES_MAX) {
        return false;
    }
    addresses->at = *cursor;
    for (uint32_t i = 0; i < addresses->count; i++) {
        if (!message_address(cursor, &device, &text)) {
            return false;
        }
    }
    return true;
}

bool msy_message_get_addresses(meshsync_bytes content, struct msy_addresses *addresses)
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    memset(addresses, 0, sizeof *addresses);
    return message_open(&cursor, content, 1, &have) && message_addresses(&cursor, addresses) &&
           message_close(&cursor, have - 1);
}

bool msy_message_get_near(meshsync_bytes content, struct msy_near_message *near)
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    memset(near, 0, sizeof *near);
    return message_open(&cursor, content, 4, &have) && msy_mp_uint(&cursor, &near->kind) &&
           msy_mp_uint(&cursor, &near->word) && msy_mp_uint(&cursor, &near->hops) &&
           message_addresses(&cursor, &near->addresses) && message_close(&cursor, have - 4);
}

bool msy_addresses_next(struct msy_addresses *addresses, const uint8_t **device,
                        meshsync_bytes *text)
{
    if (addresses->count == 0) {
        return false;
    }
    addresses->count -= 1;
    return message_address(&addresses->at, device, text);
}

bool msy_message_get_bye(meshsync_bytes content, meshsync_status *reason, meshsync_bytes *text)
{
    struct msy_cursor cursor;
    uint64_t number = 0;
    uint32_t have = 0;
    if (!message_open(&cursor, content, 2, &have) || !msy_mp_uint(&cursor, &number) ||
        number > MESSAGE_REASON_MAX || !msy_mp_str(&cursor, text) ||
        text->len > MSY_MESSAGE_TEXT_MAX) {
        return false;
    }
    *reason = -(meshsync_status)number;
    return message_close(&cursor, have - 2);
}

bool msy_changes_next(struct msy_cursor *list, meshsync_bytes *change)
{
    uint32_t len = 0;
    return msy_cursor_left(list) > 0 && msy_cursor_be32(list, &len) && len > 0 &&
           len <= MSY_CHANGE_BYTES_MAX && msy_cursor_bytes(list, len, change);
}

bool msy_message_get_changes(meshsync_bytes content, uint32_t *channel, uint32_t *flags,
                             meshsync_bytes *list)
{
    struct msy_cursor cursor;
    meshsync_bytes change;
    uint8_t flags_byte = 0;
    msy_cursor_init(&cursor, content);
    if (!msy_cursor_u8(&cursor, &flags_byte) || !msy_cursor_be32(&cursor, channel) ||
        msy_cursor_left(&cursor) == 0) {
        return false;
    }
    *flags = flags_byte;
    *list = (meshsync_bytes){cursor.at, msy_cursor_left(&cursor)};
    while (msy_cursor_left(&cursor) > 0) {
        if (!msy_changes_next(&cursor, &change)) {
            return false;
        }
    }
    return !cursor.failed;
}

bool msy_message_get_mended(meshsync_bytes content, uint32_t *channel, meshsync_bytes *change)
{
    struct msy_cursor cursor;
    uint8_t flags = 0;
    *change = (meshsync_bytes){NULL, 0};
    msy_cursor_init(&cursor, content);
    if (!msy_cursor_u8(&cursor, &flags) || !msy_cursor_be32(&cursor, channel)) {
        return false;
    }
    return msy_cursor_left(&cursor) == 0 ||
           (msy_changes_next(&cursor, change) && msy_cursor_left(&cursor) == 0);
}

static bool greeting_get_sender(struct msy_cursor *cursor, struct msy_greeting *greeting)
{
    uint64_t sign = 0;
    /* In the short form of the greeting, the next element is only the sign bit of the device key.
     * In the full form, it is the whole key. */
    greeting->brief = msy_cursor_left(cursor) > 0 && cursor->at[0] <= 1;
    if (!greeting->brief) {
        return msy_mp_bin_copy(cursor, greeting->device, sizeof greeting->device) &&
               msy_mp_bin_copy(cursor, greeting->instance, sizeof greeting->instance);
    }
    memset(greeting->device, 0, sizeof greeting->device);
    memset(greeting->instance, 0, sizeof greeting->instance);
    (void)msy_mp_uint(cursor, &sign);
    greeting->device[MSY_DEVICE_BYTES - 1] = (uint8_t)(sign << 7);
    return msy_mp_bin_copy(cursor, greeting->instance, MSY_INSTANCE_SHORT_BYTES);
}

bool msy_greeting_get(meshsync_bytes payload, struct msy_greeting *greeting)
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    return message_open(&cursor, payload, 5, &have) &&
           msy_mp_uint(&cursor, &greeting->version_min) &&
           msy_mp_uint(&cursor, &greeting->version_max) &&
           greeting->version_min <= greeting->version_max &&
           msy_mp_uint(&cursor, &greeting->features) && greeting_get_sender(&cursor, greeting) &&
           message_close(&cursor, have - 5);
}
