/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes a held image for a download: its pins with the changes that they name, then the EXTRA
 * rows, which are found in the index of the log. */
#include "state/image_read.h"

#include "clock/hlc.h"
#include "leaf/control.h"
#include "state/erasure_list.h"
#include "state/excluded_rows.h"
#include "state/policy_record.h"
#include "wire/msgpack_check.h"

/* One call looks at no more than this many changes, which takes a few milliseconds. */
enum { READ_CHANGES_MAX = 2048 };

struct image_reader {
    struct msy_pins pins;
    struct msy_image_position position; /* Of the last row or change that was looked at. */
    uint64_t newest_ms;                 /* The image's greatest timestamp. */
    bool planned;                       /* The next two members are set. */
    bool retains;                       /* A policy or an excluded edit retains history. */
    uint64_t erasure_lsn;               /* The newest erasure outside the cut, or 0. */
    struct msy_policy policy;           /* The one that was looked up last. */
    struct msy_change_header header;
    struct msy_alloc *alloc;
};

static meshsync_status read_find_slot(struct image_reader *reader, const uint8_t *digest)
{
    struct msy_slot slot;
    meshsync_status status;
    while ((status = msy_pins_next_slot(&reader->pins, &slot)) == MESHSYNC_OK) {
        if (slot.state == MSY_SLOT_HELD &&
            memcmp(slot.cert.digest, digest, sizeof slot.cert.digest) == 0) {
            reader->newest_ms = msy_hlc_ms(slot.cert.hlc);
            return MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

static meshsync_status read_pin(const struct image_reader *reader, struct msy_image_row *row)
{
    const struct msy_pins *pins = &reader->pins;
    const struct msy_tip *tip = &row->change.tip;
    struct msy_record record;
    uint64_t lsn = 0;
    meshsync_status status =
        msy_pins_next(pins, msy_bytes(reader->position.key, reader->position.len), row);
    if (status != MESHSYNC_OK || row->type != MSY_IMAGE_CHANGE) {
        return status;
    }
    status = msy_history_find(pins->txn, pins->space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_follow(pins->txn, pins->space, lsn, &record);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN
                   ? MESHSYNC_E_STORE_CORRUPT
                   : status;
    }
    row->body = record.change;
    return memcmp(record.hash, tip->hash, sizeof tip->hash) == 0
               ? MESHSYNC_OK
               : msy_store_suspect(pins->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
}

/* ---- EXTRA rows ---- */

static meshsync_status read_plan_erasure(struct image_reader *reader)
{
    const struct msy_pins *pins = &reader->pins;
    struct msy_erased erased = {.done = false};
    meshsync_status status = msy_erased_init(&erased, reader->alloc, pins->txn, pins->space);
    while (status == MESHSYNC_OK && reader->erasure_lsn == 0 && erased.next != 0) {
        const uint64_t lsn = erased.next;
        struct msy_record record;
        bool covers = true;
        status = msy_history_follow(pins->txn, pins->space, lsn, &record);
        status = status == MESHSYNC_OK ? msy_control_header(&record, &reader->header) : status;
        if (status == MESHSYNC_OK) {
            struct msy_tip tip = {.actor = reader->header.actor, .seq = reader->header.seq};
            memcpy(tip.hash, record.hash, sizeof tip.hash);
            status = msy_pins_covers(pins, &tip, &covers);
        }
        reader->erasure_lsn = covers ? 0 : lsn;
        status = status == MESHSYNC_OK && covers ? msy_erased_next(&erased) : status;
    }
    msy_erased_fini(&erased);
    return status;
}

static meshsync_status read_plan(struct image_reader *reader)
{
    struct msy_policy policy = {.name = ""};
    uint32_t collection = 0;
    meshsync_status status =
        msy_excluded_keeps(reader->pins.txn, reader->pins.space, NULL, &reader->retains);
    while (status == MESHSYNC_OK && !reader->retains) {
        status =
            msy_policy_next_history(reader->pins.txn, reader->pins.space, &policy, &collection);
        reader->retains = status == MESHSYNC_OK && policy.history_ms != MESHSYNC_HISTORY_LIVE;
    }
    reader->planned = true;
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? read_plan_erasure(reader) : status;
}

/* Finds the first key of a table that consists of `prefix` and a packed tip greater than `after`.
 * Replaces `least` with that tip if it is less. */
static meshsync_status read_seek(const struct image_reader *reader, enum msy_table table,
                                 meshsync_bytes prefix, const uint8_t *after, uint8_t *least)
{
    uint8_t from[MSY_STRAY_KEY_BYTES + 1] = {0};
    struct msy_store_each row = {.txn = reader->pins.txn, .table = table, .prefix = prefix};
    memcpy(from, prefix.data, prefix.len);
    memcpy(from + prefix.len, after, MSY_CERT_TIP_BYTES);
    row.from = msy_bytes(from, prefix.len + MSY_CERT_TIP_BYTES + 1);
    while (msy_store_each(&row)) {
        const uint8_t *tip = row.key.data + prefix.len;
        row.status = row.key.len + 1 == row.from.len ? MESHSYNC_E_END : MESHSYNC_E_STORE_CORRUPT;
        if (row.status == MESHSYNC_E_END && memcmp(tip, least, MSY_CERT_TIP_BYTES) < 0) {
            memcpy(least, tip, MSY_CERT_TIP_BYTES);
        }
    }
    return row.status;
}

/* Moves the position to the next stored change. Returns E_END if there is none. */
static meshsync_status read_next_change(struct image_reader *reader, struct msy_tip *tip)
{
    uint8_t *after = reader->position.key + 1;
    uint8_t least[MSY_CERT_TIP_BYTES];
    uint8_t prefix[5];
    msy_put_be32(prefix, reader->pins.space);
    prefix[4] = MSY_NAME_ROW_STRAY;
    memset(least, 0xff, sizeof least);
    meshsync_status status =
        read_seek(reader, MSY_TABLE_BY_ACTOR, msy_bytes(prefix, 4), after, least);
    if (status == MESHSYNC_OK && msy_store_forked(reader->pins.txn)) {
        status = read_seek(reader, MSY_TABLE_NAMES, msy_bytes(prefix, 5), after, least);
    }
    *tip = msy_tip_unpack(least);
    memcpy(after, least, sizeof least);
    return status == MESHSYNC_OK && tip->seq == UINT64_MAX ? MESHSYNC_E_END : status;
}

/* Sets *retained if the change writes to a collection whose policy retains it. */
static meshsync_status read_retained(struct image_reader *reader, meshsync_bytes body,
                                     bool *retained)
{
    struct msy_policy *policy = &reader->policy;
    const uint64_t written_ms = msy_hlc_ms(reader->header.hlc);
    const uint64_t age_ms = reader->newest_ms > written_ms ? reader->newest_ms - written_ms : 0;
    struct msy_cursor names;
    meshsync_bytes name;
    uint32_t count = 0;
    (void)msy_change_collections(body, &names, &count);
    for (uint32_t i = 0; i < count && !*retained && msy_mp_str(&names, &name); i++) {
        if (name.len <= MESHSYNC_NAME_BYTES_MAX &&
            !msy_bytes_equal(name, msy_key_name(policy->name))) {
            const meshsync_status status =
                msy_policy_find(reader->pins.txn, reader->pins.space, name, policy);
            if (status == MESHSYNC_E_NOT_FOUND) {
                *policy = (struct msy_policy){.name = ""};
                memcpy(policy->name, name.data, name.len);
            } else if (status != MESHSYNC_OK) {
                return status;
            }
        }
        *retained = policy->history_ms != 0 && policy->history_ms != MESHSYNC_HISTORY_LIVE &&
                    policy->history_ms >= age_ms;
    }
    return MESHSYNC_OK;
}

/* Sets row->body if the change belongs in an EXTRA row. */
static meshsync_status read_extra_body(struct image_reader *reader, const struct msy_tip *tip,
                                       bool covered, struct msy_image_row *row)
{
    const struct msy_pins *pins = &reader->pins;
    struct msy_record record;
    meshsync_bytes header;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint64_t lsn = 0;
    bool wanted = !covered;
    meshsync_status status =
        msy_history_find(pins->txn, pins->space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status != MESHSYNC_OK || (!covered && lsn > reader->erasure_lsn)) {
        return status;
    }
    status = msy_history_record_raw(pins->txn, lsn, &record);
    if (status != MESHSYNC_OK || msy_record_lacks_ops(&record)) {
        return status;
    }
    if (msy_change_parse_header(record.change, &reader->header, &header, &signature, &body) !=
        MESHSYNC_OK) {
        return msy_store_suspect(pins->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    status = covered ? msy_excluded_keeps(pins->txn, pins->space, tip, &wanted) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? read_retained(reader, body, &wanted) : status;
    /* The index also lists a branch of a fork under its local id. */
    if (status == MESHSYNC_OK && wanted && msy_actor_equal(&reader->header.actor, &tip->actor)) {
        row->body = record.change;
        status = msy_record_checksum_ok(&record, lsn)
                     ? MESHSYNC_OK
                     : msy_store_suspect(pins->txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    return status;
}

/* Moves the position past the changes of an actor that the cut is sure to cover. */
static meshsync_status read_skip_covered(struct image_reader *reader, const struct msy_tip *tip)
{
    struct msy_image_epoch epoch;
    const meshsync_status status = msy_pins_get_epoch(&reader->pins, &tip->actor, &epoch);
    if (status == MESHSYNC_OK && epoch.last.seq > tip->seq && !msy_store_forked(reader->pins.txn)) {
        msy_tip_pack(reader->position.key + 1, &epoch.last);
    }
    return status;
}

/* Looks at the next stored change. The row has no body if the change is not wanted. */
static meshsync_status read_extra(struct image_reader *reader, struct msy_image_row *row)
{
    struct msy_image_position *position = &reader->position;
    struct msy_image_change pinned;
    struct msy_tip tip;
    bool covered = false;
    meshsync_status status = reader->planned ? MESHSYNC_OK : read_plan(reader);
    if (status != MESHSYNC_OK || (!reader->retains && reader->erasure_lsn == 0)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    if (position->len != MSY_IMAGE_KEY_BYTES_MAX || position->key[0] != MSY_IMAGE_EXTRA) {
        *position = (struct msy_image_position){MSY_IMAGE_KEY_BYTES_MAX, {MSY_IMAGE_EXTRA}};
    }
    *row = (struct msy_image_row){.key = msy_bytes(position->key, position->len)};
    status = read_next_change(reader, &tip);
    status = status == MESHSYNC_OK ? msy_pins_covers(&reader->pins, &tip, &covered) : status;
    if (status != MESHSYNC_OK || (covered && !reader->retains)) {
        return status == MESHSYNC_OK ? read_skip_covered(reader, &tip) : status;
    }
    status = covered ? msy_pins_get_change(&reader->pins, &tip, &pinned) : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = read_extra_body(reader, &tip, covered, row);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* ---- A piece of a download ---- */

static meshsync_status read_row(struct image_reader *reader, struct msy_image_row *row)
{
    static const uint8_t end = MSY_IMAGE_END;
    const uint8_t type = reader->position.len > 0 ? reader->position.key[0] : 0;
    meshsync_status status = type < MSY_IMAGE_EXTRA ? read_pin(reader, row) : MESHSYNC_E_END;
    if (status == MESHSYNC_E_END && type < MSY_IMAGE_END) {
        status = read_extra(reader, row);
    }
    if (status == MESHSYNC_E_END) {
        *row = (struct msy_image_row){.key = msy_bytes(&end, 1)};
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        memmove(reader->position.key, row->key.data, row->key.len);
        reader->position.len = (uint8_t)row->key.len;
    }
    return status;
}

/* Appends rows, and moves *position to the last of them. */
static meshsync_status read_rows(struct image_reader *reader, struct msy_image_position *position,
                                 size_t budget_bytes, struct msy_buf *out)
{
    enum { LENGTHS_BYTES_MAX = 8 };
    const size_t start = out->len;
    for (uint32_t left = READ_CHANGES_MAX; left > 0; left--) {
        struct msy_image_row row;
        meshsync_status status = read_row(reader, &row);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (row.key.data[0] == MSY_IMAGE_EXTRA && row.body.len == 0 && left > 1) {
            continue;
        }
        const size_t bytes = LENGTHS_BYTES_MAX + row.key.len + row.value.len + row.body.len;
        if (out->len > start && out->len - start + bytes > budget_bytes) {
            break;
        }
        status = msy_image_row_write(&row, out);
        *position = reader->position;
        if (status != MESHSYNC_OK || msy_image_at_end(position)) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_image_read(struct msy_store_txn *txn, uint32_t space,
                               const uint8_t digest[MSY_IMAGE_DIGEST_BYTES],
                               struct msy_image_position *position, size_t budget_bytes,
                               struct msy_buf *out)
{
    const struct msy_image_position from = *position;
    const size_t start = out->len;
    if (position->len > MSY_IMAGE_KEY_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    struct image_reader *reader = (struct image_reader *)msy_new(out->alloc, sizeof *reader);
    if (reader == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    reader->pins = (struct msy_pins){txn, space, 0};
    reader->position = from;
    reader->alloc = out->alloc;
    meshsync_status status = read_find_slot(reader, digest);
    status = status == MESHSYNC_OK ? read_rows(reader, position, budget_bytes, out) : status;
    msy_free(out->alloc, reader, sizeof *reader);
    if (status != MESHSYNC_OK) {
        *position = from;
        out->len = start;
    }
    return status;
}
