/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and encodes access decision records and version 2 invitation records. */
#include "access/record_encoding.h"

#include <stdlib.h>

#include <meshsync/roles.h>

#include "access/membership.h"
#include "base/limits.h"
#include "wire/msgpack_check.h"

/* Maximum length of the list `parts` in an access decision. */
#define MSY_DECISION_PARTS_MAX 64
/* Maximum length of the list `labels` in an access decision. The list has no effect yet. */
#define MSY_DECISION_LABELS_MAX 16

enum {
    DECISION_LEVELS = 16,
    DECISION_LEVEL_OTHERS = 255,
    DECISION_PREFIX_BYTES = 8,
    DECISION_ELEMENTS = 11,
    DECISION_STOLEN_ELEMENTS = 13,
    DECISION_INVITE_ELEMENTS = 7
};

/* ---- Items ---- */

static bool decision_take_tip(struct msy_cursor *cursor, struct msy_tip *tip)
{
    uint32_t count = 0;
    memset(tip, 0, sizeof *tip);
    return msy_mp_array(cursor, &count) && count == 3 &&
           msy_mp_bin_copy(cursor, tip->actor.id, sizeof tip->actor.id) &&
           msy_mp_uint(cursor, &tip->seq) && tip->seq >= 1 && tip->seq <= MSY_SEQ_MAX &&
           msy_mp_bin_copy(cursor, tip->hash, DECISION_PREFIX_BYTES);
}

static bool decision_take_actions(struct msy_cursor *cursor, uint32_t *actions)
{
    uint64_t number = 0;
    bool good = msy_mp_uint(cursor, &number);
    *actions = (uint32_t)(number & MSY_ACTIONS_ALL);
    return good;
}

static bool decision_take_name(struct msy_cursor *cursor, meshsync_bytes *name)
{
    return msy_mp_str(cursor, name) && name->len <= MESHSYNC_NAME_BYTES_MAX;
}

static bool decision_take_part(struct msy_cursor *cursor, struct msy_decision_part *part)
{
    uint32_t count = 0;
    return msy_mp_array(cursor, &count) && count == 3 &&
           decision_take_name(cursor, &part->collection) && part->collection.len > 0 &&
           msy_mp_bin(cursor, &part->path) && part->path.len <= MESHSYNC_PATH_BYTES_MAX &&
           decision_take_actions(cursor, &part->actions);
}

static bool decision_take_label(struct msy_cursor *cursor, meshsync_bytes *label)
{
    return decision_take_name(cursor, label) && label->len > 0;
}

/* ---- Lists ---- */

static bool decision_begin(struct msy_cursor *cursor, uint32_t count_max,
                           struct msy_decision_list *list)
{
    if (!msy_mp_array(cursor, &list->count) || list->count > count_max) {
        return false;
    }
    list->items.data = cursor->at;
    return true;
}

static void decision_end(const struct msy_cursor *cursor, struct msy_decision_list *list)
{
    list->items.len = (size_t)(cursor->at - list->items.data);
}

/* Orders tips by actor, seq and hash prefix. */
static int decision_order(const void *a, const void *b)
{
    const struct msy_tip *left = (const struct msy_tip *)a;
    const struct msy_tip *right = (const struct msy_tip *)b;
    int order = msy_actor_compare(&left->actor, &right->actor);
    if (order == 0 && left->seq != right->seq) {
        order = left->seq < right->seq ? -1 : 1;
    }
    return order != 0 ? order : memcmp(left->hash, right->hash, DECISION_PREFIX_BYTES);
}

static bool decision_list_from(struct msy_cursor *cursor, struct msy_decision_list *list)
{
    struct msy_tip before;
    struct msy_tip tip;
    memset(&before, 0, sizeof before);
    bool good = decision_begin(cursor, MSY_DECISION_TIPS_MAX, list);
    for (uint32_t i = 0; i < list->count && good; i++) {
        good = decision_take_tip(cursor, &tip) && (i == 0 || decision_order(&before, &tip) < 0);
        before = tip;
    }
    decision_end(cursor, list);
    return good;
}

static bool decision_list_parts(struct msy_cursor *cursor, struct msy_decision_list *list)
{
    struct msy_decision_part part;
    bool good = decision_begin(cursor, MSY_DECISION_PARTS_MAX, list);
    for (uint32_t i = 0; i < list->count && good; i++) {
        good = decision_take_part(cursor, &part);
    }
    decision_end(cursor, list);
    return good;
}

static bool decision_list_labels(struct msy_cursor *cursor, struct msy_decision_list *list)
{
    meshsync_bytes label;
    bool good = decision_begin(cursor, MSY_DECISION_LABELS_MAX, list);
    for (uint32_t i = 0; i < list->count && good; i++) {
        good = decision_take_label(cursor, &label);
    }
    decision_end(cursor, list);
    return good;
}

/* Opens a cursor on the remaining items of a list. After reading an item, call decision_step() to
 * remove it from the list. */
static bool decision_items(const struct msy_decision_list *list, struct msy_cursor *cursor)
{
    msy_cursor_init(cursor, list->items);
    return list->count > 0;
}

static bool decision_step(struct msy_decision_list *list, const struct msy_cursor *cursor)
{
    size_t used = (size_t)(cursor->at - list->items.data);
    list->items = (meshsync_bytes){list->items.data + used, list->items.len - used};
    list->count -= 1;
    return true;
}

bool msy_decision_next_tip(struct msy_decision_list *from, struct msy_tip *tip)
{
    struct msy_cursor cursor;
    return decision_items(from, &cursor) && decision_take_tip(&cursor, tip) &&
           decision_step(from, &cursor);
}

bool msy_decision_next_part(struct msy_decision_list *parts, struct msy_decision_part *part)
{
    struct msy_cursor cursor;
    return decision_items(parts, &cursor) && decision_take_part(&cursor, part) &&
           decision_step(parts, &cursor);
}

bool msy_decision_next_label(struct msy_decision_list *labels, meshsync_bytes *label)
{
    struct msy_cursor cursor;
    return decision_items(labels, &cursor) && decision_take_label(&cursor, label) &&
           decision_step(labels, &cursor);
}

/* ---- Records ---- */

/* Returns the number of elements in the record, or 0 if it has another version. */
static uint32_t decision_take_version(struct msy_cursor *cursor, uint64_t version)
{
    uint32_t count = 0;
    uint64_t found = 0;
    return msy_mp_array(cursor, &count) && msy_mp_uint(cursor, &found) && found == version ? count
                                                                                           : 0;
}

static bool decision_take_bool(struct msy_cursor *cursor, bool *value)
{
    uint64_t number = 0;
    bool good = msy_mp_uint(cursor, &number) && number <= 1;
    *value = number == 1;
    return good;
}

static bool decision_take_level(struct msy_cursor *cursor, uint32_t *level)
{
    uint64_t number = 0;
    bool good = msy_mp_uint(cursor, &number) &&
                (number < DECISION_LEVELS || number == DECISION_LEVEL_OTHERS);
    *level = (uint32_t)number;
    return good;
}

/* Reads the last two elements of a stolen device's revocation. Earlier releases skip them, so a
 * record in which they are malformed is an ordinary revocation. */
static void decision_take_stolen(struct msy_cursor *cursor, struct msy_decision *decision)
{
    decision->stolen = msy_mp_bin(cursor, &decision->valid) && decision->valid.len % 32 == 0 &&
                       decision_list_from(cursor, &decision->seen);
}

bool msy_decision_read(meshsync_bytes array, struct msy_decision *decision)
{
    struct msy_cursor cursor;
    memset(decision, 0, sizeof *decision);
    msy_cursor_init(&cursor, array);
    uint64_t actions = 0;
    const uint32_t elements = decision_take_version(&cursor, 1);
    if (elements < DECISION_ELEMENTS) {
        return false;
    }
    decision->revokes = msy_mp_nil(&cursor);
    if (!decision->revokes && !msy_mp_uint(&cursor, &actions)) {
        return false;
    }
    decision->actions = (uint32_t)(actions & MSY_ACTIONS_ALL);
    decision->signer = (actions & MESHSYNC_ACTION_SIGN) != 0;
    if (!decision_take_level(&cursor, &decision->level) ||
        !decision_list_from(&cursor, &decision->from) ||
        !decision_list_parts(&cursor, &decision->parts) ||
        !msy_mp_uint(&cursor, &decision->until_ms) ||
        !decision_list_labels(&cursor, &decision->labels) ||
        !msy_mp_uint(&cursor, &decision->day_bytes)) {
        return false;
    }
    decision->has_invite = !msy_mp_nil(&cursor);
    const bool good = (!decision->has_invite ||
                       msy_mp_bin_copy(&cursor, decision->invite, sizeof decision->invite)) &&
                      decision_take_bool(&cursor, &decision->own) &&
                      decision_take_name(&cursor, &decision->name);
    if (good && decision->revokes && elements >= DECISION_STOLEN_ELEMENTS) {
        decision_take_stolen(&cursor, decision);
    }
    return good;
}

bool msy_access_read_member(meshsync_bytes array, uint8_t invite[32], uint8_t proof[64])
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t role = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 5 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_uint(&cursor, &role) && msy_mp_bin_copy(&cursor, invite, 32) &&
           msy_mp_bin_copy(&cursor, proof, 64);
}

bool msy_decision_read_invite(meshsync_bytes array, struct msy_decision_invite *invite)
{
    struct msy_cursor cursor;
    memset(invite, 0, sizeof *invite);
    msy_cursor_init(&cursor, array);
    return decision_take_version(&cursor, 2) >= DECISION_INVITE_ELEMENTS &&
           msy_mp_uint(&cursor, &invite->expires_ms) && msy_mp_uint(&cursor, &invite->uses) &&
           decision_take_actions(&cursor, &invite->actions) &&
           decision_list_parts(&cursor, &invite->parts) &&
           decision_list_labels(&cursor, &invite->labels) &&
           decision_take_bool(&cursor, &invite->own);
}

/* ---- Writing ---- */

static void decision_put_list(struct msy_buf *array, const struct msy_decision_list *list)
{
    (void)msy_mp_put_array(array, list->count);
    (void)msy_buf_append(array, list->items.data, list->items.len);
}

meshsync_status msy_decision_write(const struct msy_decision *decision, struct msy_buf *array)
{
    size_t start = msy_buf_begin(array);
    const uint32_t actions = decision->actions | (decision->signer ? MESHSYNC_ACTION_SIGN : 0U);
    (void)msy_mp_put_array(array, decision->stolen ? DECISION_STOLEN_ELEMENTS : DECISION_ELEMENTS);
    (void)msy_mp_put_uint(array, 1);
    (void)(decision->revokes ? msy_mp_put_nil(array) : msy_mp_put_uint(array, actions));
    (void)msy_mp_put_uint(array, decision->level);
    decision_put_list(array, &decision->from);
    decision_put_list(array, &decision->parts);
    (void)msy_mp_put_uint(array, decision->until_ms);
    decision_put_list(array, &decision->labels);
    (void)msy_mp_put_uint(array, decision->day_bytes);
    (void)(decision->has_invite
               ? msy_mp_put_bin(array, msy_bytes(decision->invite, sizeof decision->invite))
               : msy_mp_put_nil(array));
    (void)msy_mp_put_uint(array, decision->own ? 1 : 0);
    (void)msy_mp_put_str(array, decision->name);
    if (decision->stolen) {
        (void)msy_mp_put_bin(array, decision->valid);
        decision_put_list(array, &decision->seen);
    }
    return msy_buf_end(array, start);
}

meshsync_status msy_decision_write_invite(const struct msy_decision_invite *invite,
                                          struct msy_buf *array)
{
    size_t start = msy_buf_begin(array);
    (void)msy_mp_put_array(array, DECISION_INVITE_ELEMENTS);
    (void)msy_mp_put_uint(array, 2);
    (void)msy_mp_put_uint(array, invite->expires_ms);
    (void)msy_mp_put_uint(array, invite->uses);
    (void)msy_mp_put_uint(array, invite->actions);
    decision_put_list(array, &invite->parts);
    decision_put_list(array, &invite->labels);
    (void)msy_mp_put_uint(array, invite->own ? 1 : 0);
    return msy_buf_end(array, start);
}

meshsync_status msy_decision_tips(struct msy_tip *tips, uint32_t count, struct msy_buf *items,
                                  struct msy_decision_list *from)
{
    *from = (struct msy_decision_list){.count = 0};
    if (count > MSY_DECISION_TIPS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    if (count > 1) {
        qsort(tips, count, sizeof *tips, decision_order);
    }
    msy_buf_reset(items);
    size_t start = msy_buf_begin(items);
    uint32_t named = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (i > 0 && decision_order(&tips[i - 1], &tips[i]) == 0) {
            continue;
        }
        named += 1;
        (void)msy_mp_put_array(items, 3);
        (void)msy_mp_put_bin(items, msy_bytes(tips[i].actor.id, sizeof tips[i].actor.id));
        (void)msy_mp_put_uint(items, tips[i].seq);
        (void)msy_mp_put_bin(items, msy_bytes(tips[i].hash, DECISION_PREFIX_BYTES));
    }
    meshsync_status status = msy_buf_end(items, start);
    if (status == MESHSYNC_OK) {
        *from = (struct msy_decision_list){.items = msy_buf_bytes(items), .count = named};
    }
    return status;
}

struct msy_decision_list msy_decision_label(const char *label,
                                            uint8_t item[MSY_DECISION_LABEL_BYTES])
{
    const meshsync_bytes text = msy_bytes(label, strlen(label));
    const size_t head = text.len < 32 ? 1 : 2; /* MessagePack's fixstr or str 8. */
    if (text.len == 0) {
        return (struct msy_decision_list){.count = 0};
    }
    item[0] = (uint8_t)(head == 1 ? 0xa0 | text.len : 0xd9);
    item[1] = (uint8_t)text.len;
    memcpy(item + head, text.data, text.len);
    return (struct msy_decision_list){msy_bytes(item, head + text.len), 1};
}
