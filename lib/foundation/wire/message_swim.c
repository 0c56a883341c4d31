/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the SWIM messages MEMBERS, SIGHT and TALLY. */
#include "wire/message_swim.h"

#include <string.h>

#include "wire/msgpack_check.h"

/* In a membership update, the byte after the device key holds the device's state and the number of
 * nodes that suspect the device. */
enum { UPDATE_ACCUSERS_SHIFT = 4, UPDATE_STATE_MASK = 15, UPDATE_BYTES_MAX = 80 };

/* --- encoding -------------------------------------------------------------------------------- */

static size_t update_pack(uint8_t out[UPDATE_BYTES_MAX], const struct msy_swim_update *update)
{
    size_t accusers = (size_t)update->accusers_count * MSY_SWIM_ACCUSER_BYTES;
    size_t at = MSY_DEVICE_BYTES;
    memcpy(out, update->device, MSY_DEVICE_BYTES);
    out[at++] =
        (uint8_t)((unsigned)update->accusers_count << UPDATE_ACCUSERS_SHIFT | update->state);
    at += msy_put_varint(out + at, update->incarnation);
    at += msy_put_varint(out + at, update->age_s);
    memcpy(out + at, update->accusers, accusers);
    return at + accusers;
}

meshsync_status msy_message_put_members(struct msy_buf *out, uint32_t patience_s,
                                        const struct msy_swim_update *updates, uint32_t count)
{
    uint8_t packed[UPDATE_BYTES_MAX];
    size_t start = msy_message_begin(out, MSY_MESSAGE_MEMBERS, 2);
    (void)msy_mp_put_uint(out, patience_s);
    (void)msy_mp_put_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        size_t len = update_pack(packed, &updates[i]);
        (void)msy_mp_put_bin(out, (meshsync_bytes){packed, len});
    }
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_sight(struct msy_buf *out, const struct msy_sight *sight)
{
    size_t start = msy_message_begin(out, MSY_MESSAGE_SIGHT, 3);
    (void)msy_mp_put_uint(out, sight->kind);
    (void)msy_mp_put_bin(out, (meshsync_bytes){sight->device, sizeof sight->device});
    (void)msy_mp_put_uint(out, sight->ms);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_tally(struct msy_buf *out, const struct msy_tally *tally)
{
    uint8_t packed[MSY_TALLY_BYTES];
    for (uint32_t i = 0; i < tally->count; i++) {
        msy_put_be32(packed + (size_t)4 * i, tally->bins[i]);
    }
    size_t start = msy_message_begin(out, MSY_MESSAGE_TALLY, 2);
    (void)msy_mp_put_uint(out, tally->reply ? 1 : 0);
    (void)msy_mp_put_bin(out, (meshsync_bytes){packed, (size_t)4 * tally->count});
    return msy_message_finish(out, start);
}

/* --- decoding -------------------------------------------------------------------------------- */

/* Reads the header of the array that holds the message's fields. Sets *more to the number of
 * unknown trailing elements to skip. */
static bool member_open(struct msy_cursor *cursor, meshsync_bytes content, uint32_t parts,
                        uint32_t *more)
{
    uint32_t have = 0;
    msy_cursor_init(cursor, content);
    bool good = msy_mp_array(cursor, &have) && have >= parts;
    *more = good ? have - parts : 0;
    return good;
}

static bool member_close(struct msy_cursor *cursor, uint32_t more)
{
    meshsync_bytes skipped;
    for (uint32_t i = 0; i < more && !cursor->failed; i++) {
        (void)msy_mp_raw(cursor, &skipped);
    }
    return !cursor->failed && msy_cursor_left(cursor) == 0;
}

static bool update_read(struct msy_cursor *cursor, struct msy_swim_update *update)
{
    struct msy_cursor at;
    meshsync_bytes packed;
    uint8_t head = 0;
    uint64_t age_s = 0;
    memset(update, 0, sizeof *update);
    if (!msy_mp_bin(cursor, &packed)) {
        return false;
    }
    msy_cursor_init(&at, packed);
    if (!msy_cursor_copy(&at, update->device, sizeof update->device) ||
        !msy_cursor_u8(&at, &head) || !msy_cursor_varint(&at, &update->incarnation) ||
        !msy_cursor_varint(&at, &age_s)) {
        return false;
    }
    update->state = head & UPDATE_STATE_MASK;
    update->accusers_count = (uint8_t)(head >> UPDATE_ACCUSERS_SHIFT);
    update->age_s = (uint32_t)age_s;
    return update->state >= MSY_SWIM_ALIVE && update->state <= MSY_SWIM_LEFT &&
           update->accusers_count <= MSY_SWIM_ACCUSERS_MAX && age_s <= UINT32_MAX &&
           update->incarnation >= 1 && update->incarnation <= MSY_SEQ_MAX &&
           msy_cursor_copy(&at, update->accusers,
                           (size_t)update->accusers_count * MSY_SWIM_ACCUSER_BYTES) &&
           msy_cursor_left(&at) == 0;
}

bool msy_message_get_members(meshsync_bytes content, struct msy_swim_updates *updates)
{
    struct msy_cursor cursor;
    struct msy_swim_update update;
    uint64_t patience_s = 0;
    uint32_t more = 0;
    memset(updates, 0, sizeof *updates);
    if (!member_open(&cursor, content, 2, &more) || !msy_mp_uint(&cursor, &patience_s) ||
        patience_s > UINT32_MAX || !msy_mp_array(&cursor, &updates->count) ||
        updates->count > MSY_MESSAGE_UPDATES_MAX) {
        return false;
    }
    updates->grace_s = (uint32_t)patience_s;
    updates->at = cursor;
    for (uint32_t i = 0; i < updates->count; i++) {
        if (!update_read(&cursor, &update)) {
            return false;
        }
    }
    return member_close(&cursor, more);
}

bool msy_swim_updates_next(struct msy_swim_updates *updates, struct msy_swim_update *update)
{
    if (updates->count == 0) {
        return false;
    }
    updates->count -= 1;
    return update_read(&updates->at, update);
}

bool msy_message_get_sight(meshsync_bytes content, struct msy_sight *sight)
{
    struct msy_cursor cursor;
    uint32_t more = 0;
    memset(sight, 0, sizeof *sight);
    return member_open(&cursor, content, 3, &more) && msy_mp_uint(&cursor, &sight->kind) &&
           sight->kind <= MSY_SIGHT_HEARD &&
           msy_mp_bin_copy(&cursor, sight->device, sizeof sight->device) &&
           msy_mp_uint(&cursor, &sight->ms) && member_close(&cursor, more);
}

bool msy_message_get_tally(meshsync_bytes content, struct msy_tally *tally)
{
    struct msy_cursor cursor;
    meshsync_bytes packed;
    uint64_t reply = 0;
    uint32_t more = 0;
    memset(tally, 0, sizeof *tally);
    if (!member_open(&cursor, content, 2, &more) || !msy_mp_uint(&cursor, &reply) || reply > 1 ||
        !msy_mp_bin(&cursor, &packed) || (packed.len != 4 && packed.len != MSY_TALLY_BYTES)) {
        return false;
    }
    tally->reply = reply == 1;
    tally->count = (uint32_t)(packed.len / 4);
    for (uint32_t i = 0; i < tally->count; i++) {
        tally->bins[i] = msy_get_be32(packed.data + (size_t)4 * i);
    }
    return member_close(&cursor, more);
}
