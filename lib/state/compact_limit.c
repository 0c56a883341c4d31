/* SPDX-License-Identifier: Apache-2.0 */
#include "state/compact_limit.h"

#include <string.h>

#include "access/access.h"
#include "access/device_name.h"
#include "base/error.h"
#include "leaf/control.h"
#include "log/log.h"
#include "state/tag.h"

enum { KEEP_HLC_COUNTER_BITS = 16 };

/* ---- Records in a row ---- */

struct keep_found {
    uint64_t lsn; /* 0: there is none. */
    uint64_t ms;  /* Its stamp; 0: of a name, which has none. */
};

static meshsync_status keep_read(struct msy_store_txn *txn, const struct msy_store_each *row,
                                 uint64_t *lsn, struct msy_record *record)
{
    if (row->key.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *lsn = msy_get_be64(row->key.data);
    return msy_store_suspect(txn, *lsn, msy_record_read(row->value, record));
}

static meshsync_status keep_stamp(struct msy_store_txn *txn, uint64_t lsn,
                                  const struct msy_record *record, uint64_t *ms)
{
    struct msy_change_header header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    *ms = 0;
    if (msy_record_forgotten(record)) {
        return MESHSYNC_OK;
    }
    if (msy_change_parse_header(record->change, &header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return msy_store_suspect(txn, lsn, MESHSYNC_E_STORE_CORRUPT);
    }
    *ms = header.hlc >> KEEP_HLC_COUNTER_BITS;
    return MESHSYNC_OK;
}

/* The first whole change of any space, from an LSN on and before another, with a later stamp. */
static meshsync_status keep_find_later(struct msy_store_txn *txn, uint64_t first, uint64_t until,
                                       uint64_t ms, struct keep_found *found)
{
    uint8_t from[8];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_LOG, .from = msy_key_log(from, first)};
    *found = (struct keep_found){0};
    while (msy_store_each(&row)) {
        struct msy_record record;
        struct keep_found one = {0};
        row.status = keep_read(txn, &row, &one.lsn, &record);
        if (row.status == MESHSYNC_OK && one.lsn >= until) {
            row.status = MESHSYNC_E_END;
        } else if (row.status == MESHSYNC_OK) {
            row.status = keep_stamp(txn, one.lsn, &record, &one.ms);
        }
        if (row.status == MESHSYNC_OK && one.ms > ms) {
            *found = one;
            row.status = MESHSYNC_E_END;
        }
    }
    return row.status == MESHSYNC_E_END ? MESHSYNC_OK : row.status;
}

/* The first change of a space, or its name, from an LSN on and before another. */
static meshsync_status keep_find_in(struct msy_store_txn *txn, uint32_t space, uint64_t first,
                                    uint64_t until, struct keep_found *found)
{
    meshsync_status status = MESHSYNC_OK;
    *found = (struct keep_found){0};
    for (uint64_t lsn = first; status == MESHSYNC_OK && found->lsn == 0 && lsn < until; lsn++) {
        struct msy_record record;
        status = msy_history_record_from(txn, &lsn, &record);
        if (status == MESHSYNC_OK && lsn < until && record.space == space) {
            found->lsn = lsn;
            status = keep_stamp(txn, lsn, &record, &found->ms);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_keep_count(struct msy_store_txn *txn, uint32_t space, uint64_t from,
                               uint64_t until, uint64_t *count)
{
    uint8_t key[8];
    struct msy_store_each row = {
        .txn = txn, .table = MSY_TABLE_LOG, .from = msy_key_log(key, from)};
    *count = 0;
    while (msy_store_each(&row)) {
        struct msy_record record;
        uint64_t lsn = 0;
        row.status = keep_read(txn, &row, &lsn, &record);
        if (row.status == MESHSYNC_OK && lsn >= until) {
            row.status = MESHSYNC_E_END;
        } else if (row.status == MESHSYNC_OK && record.space == space) {
            *count += msy_record_forgotten(&record) ? 0 : 1;
        }
    }
    return row.status == MESHSYNC_E_END ? MESHSYNC_OK : row.status;
}

/* ---- Who needs what ---- */

struct keep_look {
    struct msy_store_txn *txn;
    struct msy_alloc *alloc;
    uint32_t space;
    const struct msy_keep_wish *wish;
    struct msy_floor floor;
    uint64_t last; /* LSN of the last change. */
    struct msy_keep *keep;
};

static void keep_hold(struct msy_keep *keep, int32_t held_by, uint64_t lsn, uint64_t ms)
{
    memset(keep, 0, sizeof *keep);
    keep->held_by = held_by;
    keep->lsn = lsn;
    keep->held_ms = ms;
}

/* A tag whose version is forgotten already holds nothing, and nor does one that nobody can read. */
static meshsync_status keep_tag(struct keep_look *look, const struct msy_tag *tag)
{
    struct msy_cut cut;
    uint64_t hlc = 0;
    uint64_t missing = 0;
    if (tag->clash || tag->of[0] != '\0') {
        return MESHSYNC_OK;
    }
    msy_cut_init(&cut, look->alloc);
    meshsync_status status = msy_cut_find(&cut, look->txn, look->space, &tag->tips, &missing);
    /* Of a tag whose changes are not all here nobody knows yet what it needs. */
    uint64_t from = missing > 0 ? look->floor.lsn : cut.from;
    msy_cut_fini(&cut);
    if (status == MESHSYNC_E_FORGOTTEN) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK || from < look->floor.lsn || from >= look->keep->lsn) {
        return status;
    }
    status = msy_control_stamp(look->txn, tag->lsn, &hlc);
    keep_hold(look->keep, MESHSYNC_HELD_BY_TAG, from, hlc >> KEEP_HLC_COUNTER_BITS);
    memcpy(look->keep->name, tag->name, sizeof look->keep->name);
    return status;
}

static meshsync_status keep_tags(struct keep_look *look)
{
    struct msy_tag tag = {.name = ""};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        char after[sizeof tag.name];
        memcpy(after, tag.name, sizeof after);
        status = msy_tag_next(look->txn, look->space, msy_key_name(after), &tag);
        if (status == MESHSYNC_OK) {
            status = keep_tag(look, &tag);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* A peer had all that was here up to the LSN in its row. What came then was stamped about when it
 * was here last. If some of that is forgotten, the peer was away for too long already. The row of a
 * peer in session may be old where others write all the time: it lacks only the last changes. */
static meshsync_status keep_peer(struct keep_look *look, meshsync_bytes key, meshsync_bytes value)
{
    const struct msy_keep_wish *wish = look->wish;
    if (key.len != MSY_PEER_KEY_BYTES || value.len < MSY_PEER_BASE_BYTES) {
        return MESHSYNC_OK; /* A damaged row tells nothing. */
    }
    const uint8_t *device = key.data + 4;
    if (wish->judge != NULL && !msy_judge_now(wish->judge, device).member) {
        return MESHSYNC_OK; /* It gets nothing any more. */
    }
    const uint64_t until = look->keep->lsn;
    uint64_t from = msy_get_be64(value.data) + 1;
    struct keep_found lacks;
    const uint64_t lag =
        from < until && wish->lag != NULL ? wish->lag(wish->user, device) : UINT64_MAX;
    if (lag <= look->last && look->last + 1 - lag > from) {
        from = look->last + 1 - lag;
    }
    meshsync_status status = keep_find_in(look->txn, look->space, from, until, &lacks);
    if (status != MESHSYNC_OK || lacks.lsn == 0 || lacks.lsn < look->floor.lsn ||
        lacks.ms + MSY_KEEP_PEER_MS < wish->now_ms) {
        return status;
    }
    /* Who waits 14 days for an administrator waits in vain. */
    const bool rules =
        wish->judge != NULL && msy_judge_now(wish->judge, device).level < MSY_FOLD_LEVELS;
    keep_hold(look->keep, rules ? MESHSYNC_HELD_BY_ADMINISTRATOR : MESHSYNC_HELD_BY_PEER, lacks.lsn,
              lacks.ms);
    memcpy(look->keep->device, device, sizeof look->keep->device);
    return msy_device_name(look->txn, look->space, device, look->keep->name);
}

static meshsync_status keep_peers(struct keep_look *look)
{
    uint8_t prefix[4];
    msy_put_be32(prefix, look->space);
    struct msy_store_each row = {
        .txn = look->txn, .table = MSY_TABLE_PEERS, .prefix = msy_bytes(prefix, sizeof prefix)};
    while (msy_store_each(&row)) {
        row.status = keep_peer(look, row.key, row.value);
    }
    return row.status;
}

/* Versions by time are places in the whole log, so changes of other spaces count, too. */
static meshsync_status keep_history(struct keep_look *look)
{
    const struct msy_keep_wish *wish = look->wish;
    struct keep_found found = {.lsn = 0};
    struct msy_floor floor;
    if (wish->keep_ms == 0) {
        return MESHSYNC_OK;
    }
    const uint64_t since_ms = wish->now_ms > wish->keep_ms ? wish->now_ms - wish->keep_ms : 1;
    meshsync_status status = msy_floors_read(look->txn, look->space, wish->collection, &floor);
    if (status == MESHSYNC_OK) {
        status = keep_find_later(look->txn, floor.lsn, look->keep->lsn, since_ms, &found);
    }
    if (status == MESHSYNC_OK && found.lsn != 0) {
        keep_hold(look->keep, MESHSYNC_HELD_BY_HISTORY, found.lsn, since_ms);
    }
    return status;
}

meshsync_status msy_keep_limit(struct msy_store_txn *txn, struct msy_alloc *alloc, uint32_t space,
                               const struct msy_keep_wish *wish, struct msy_keep *keep,
                               meshsync_error *error)
{
    struct keep_look look = {
        .txn = txn, .alloc = alloc, .space = space, .wish = wish, .keep = keep};
    const char *what = "the log";
    memset(keep, 0, sizeof *keep);
    meshsync_status status = msy_floor_read(txn, space, &look.floor);
    if (status == MESHSYNC_OK) {
        status = msy_history_last_lsn(txn, &look.last);
    }
    keep->lsn = look.last + 1;
    if (status == MESHSYNC_OK) {
        what = "a tag";
        status = keep_tags(&look);
    }
    if (status == MESHSYNC_OK) {
        what = "what peers have";
        status = keep_peers(&look);
    }
    if (status == MESHSYNC_OK) {
        what = "the log";
        status = keep_history(&look);
    }
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, status, "%s cannot be read: %s", what, meshsync_strerror(status));
}

meshsync_status msy_keep_final(const struct msy_checkpoints *in, const struct msy_judge *judge,
                               const uint8_t self[MESHSYNC_NODE_ID_BYTES], struct msy_keep *keep)
{
    struct msy_final final = {.until = UINT64_MAX};
    struct msy_floor floor;
    uint64_t hlc = 0;
    meshsync_status status = msy_floor_read(in->txn, in->space, &floor);
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_final(in, judge, self, &final);
    }
    if (status != MESHSYNC_OK || final.until >= keep->lsn) {
        return status;
    }
    uint64_t first = final.until > floor.lsn ? final.until : floor.lsn;
    status = msy_checkpoint_weigh(in, keep->lsn, 1, &first);
    if (status != MESHSYNC_OK || first == 0) {
        keep->lsn = final.until; /* Records alone wait, which nobody forgets. */
        return status;
    }
    status = msy_control_stamp(in->txn, first, &hlc);
    keep_hold(keep, MESHSYNC_HELD_BY_ADMINISTRATOR, final.until, hlc >> KEEP_HLC_COUNTER_BITS);
    memcpy(keep->device, final.device, sizeof keep->device);
    return status == MESHSYNC_OK ? msy_device_name(in->txn, in->space, final.device, keep->name)
                                 : status;
}

meshsync_status msy_keep_since(struct msy_store_txn *txn, uint32_t space, uint64_t *ms)
{
    struct msy_floor floor;
    meshsync_status status = msy_floor_read(txn, space, &floor);
    *ms = floor.past == 0 ? 0 : floor.hlc >> KEEP_HLC_COUNTER_BITS;
    return status;
}
