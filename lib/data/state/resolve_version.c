/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves a tag name, version token or time to a cut of this node's log. */
#include "state/resolve_version.h"

#include <string.h>

#include "access/membership.h"
#include "base/buf.h"
#include "base/date.h"
#include "base/error.h"
#include "leaf/control.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/future_dated.h"
#include "state/history_available.h"
#include "state/version_name.h"

enum { HLC_COUNTER_BITS = 16 };

/* A time below this value was probably given in seconds instead of milliseconds. As a Unix time,
 * the value means the year 1973 in milliseconds, but the year 5138 in seconds. */
#define RESOLVE_SECONDS_MAX UINT64_C(100000000000)

bool msy_resolve_parse_time(const char *text, uint64_t *ms)
{
    return msy_date_parse(text, ms);
}

/* ---- The creation of the space ---- */

/* The first change of a space. Both members are 0 until it has arrived. */
struct resolve_genesis {
    uint64_t lsn;
    uint64_t ms;
};

static meshsync_status resolve_genesis(struct msy_store_txn *txn, uint32_t space,
                                       struct resolve_genesis *genesis, meshsync_error *error)
{
    uint64_t hlc = 0;
    meshsync_status status = msy_access_genesis(txn, space, &genesis->lsn);
    if (status == MESHSYNC_OK && genesis->lsn != 0) {
        status = msy_control_timestamp(txn, genesis->lsn, &hlc);
    }
    genesis->ms = hlc >> HLC_COUNTER_BITS;
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}

static meshsync_status resolve_too_early(uint64_t ms, uint64_t created_ms, meshsync_error *error)
{
    char given[MSY_DATE_TEXT_BYTES];
    char created[MSY_DATE_TEXT_BYTES];
    return msy_fail(
        error, MESHSYNC_E_INVALID, "%s is before the space was created at %s: %s",
        msy_date_format(ms - ms % 1000, given), msy_date_format(created_ms, created),
        ms < RESOLVE_SECONDS_MAX
            ? "\"time:\" takes Unix milliseconds, not seconds"
            : "check the year and the zone (UTC if none is given), or choose a later time");
}

meshsync_status msy_resolve_check_bound(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                        bool strict, meshsync_error *error)
{
    struct resolve_genesis genesis;
    meshsync_status status = resolve_genesis(txn, space, &genesis, error);
    /* Do not treat a time on the first day of 1970 as a mistake. Callers use time:0 to mean "from
     * the start". */
    const bool suspect = strict || (ms > MSY_DAY_MS && ms < RESOLVE_SECONDS_MAX);
    return status == MESHSYNC_OK && suspect && ms + MSY_DAY_MS < genesis.ms
               ? resolve_too_early(ms, genesis.ms, error)
               : status;
}

/* ---- Positions in the log ---- */

/*
 * Corrects *lsn if the backward search for time `ms` entered compacted history. `reached` is the
 * LSN at which the search stopped. Compacted changes have no timestamps, so one of them may be
 * newer than `ms`. In that case, *lsn is moved to before the compaction watermark, so that the read
 * fails with E_FORGOTTEN.
 */
static meshsync_status resolve_clamp_to_watermarks(struct msy_store_txn *txn, uint32_t space,
                                                   uint64_t ms, uint64_t reached, uint64_t *lsn)
{
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        if (reached < watermark.past && watermark.past > 1 &&
            watermark.hlc >> HLC_COUNTER_BITS > ms && watermark.past - 2 < *lsn) {
            *lsn = watermark.past - 2;
        }
        status = msy_watermarks_next(txn, space, &collection, &watermark);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/*
 * Finds the LSN that corresponds to time `ms`, searching backwards from the end of the log. A
 * change with a timestamp after `ms` must also have arrived after `ms`. A remote change with an
 * earlier timestamp may still have arrived after `ms`. The search therefore stops only at a local
 * change with an earlier timestamp, or at compacted history. A future-dated change counts as early
 * if an early one follows it, so that it does not hide the changes of other devices.
 */
static meshsync_status resolve_time(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                    uint64_t *lsn)
{
    struct msy_change_header header;
    struct msy_watermark watermark;
    uint64_t last = 0;
    uint64_t present = 0;
    bool has_early = false;
    meshsync_status status = msy_history_last_lsn(txn, &last);
    *lsn = last;
    status = status == MESHSYNC_OK ? msy_future_begins(txn, &present) : status;
    if (status == MESHSYNC_OK) {
        status = msy_watermarks_read(txn, space, MSY_WATERMARKS_LOWEST, &watermark);
    }
    const uint32_t mark = msy_store_mark(txn);
    for (; last > 0 && status == MESHSYNC_OK; last--) {
        msy_store_release(txn, mark);
        struct msy_record record;
        meshsync_bytes header_bytes;
        meshsync_bytes body;
        const uint8_t *signature = NULL;
        status = msy_history_record_until(txn, &last, &record);
        if (status == MESHSYNC_E_END) {
            return resolve_clamp_to_watermarks(txn, space, ms, 0, lsn);
        }
        if (status == MESHSYNC_OK && last < watermark.past) {
            break;
        }
        if (status == MESHSYNC_OK && msy_change_parse_header(record.change, &header, &header_bytes,
                                                             &signature, &body) != MESHSYNC_OK) {
            status = msy_store_suspect(txn, last, MESHSYNC_E_STORE_CORRUPT);
        }
        if (status == MESHSYNC_OK && header.hlc >> HLC_COUNTER_BITS > ms) {
            *lsn = has_early && header.hlc > present ? *lsn : last - 1;
        } else if (status == MESHSYNC_OK && (record.flags & MSY_RECORD_LOCAL) != 0) {
            break;
        } else {
            has_early = true;
        }
    }
    return status == MESHSYNC_OK ? resolve_clamp_to_watermarks(txn, space, ms, last, lsn) : status;
}

/* Rejects a time before the space was created or before this node joined it. This node's log is
 * empty at such a time, so a read would wrongly suggest that the space had no data. */
static meshsync_status resolve_check(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                     uint64_t lsn, meshsync_error *error)
{
    struct msy_space_row_descriptor row = {.created_lsn = 0};
    struct resolve_genesis genesis;
    uint32_t number = space - 1;
    meshsync_status status = resolve_genesis(txn, space, &genesis, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (ms < genesis.ms) {
        /* The time is before the space's first change. If the space was compacted, the error
         * reports the oldest readable time. The time is accepted if it still maps to a change of
         * the space. That can happen when the founder's clock was ahead. */
        status = msy_horizon_check(txn, space, MSY_WATERMARKS_LOWEST, lsn, error);
        return status != MESHSYNC_OK || lsn >= genesis.lsn
                   ? status
                   : resolve_too_early(ms, genesis.ms, error);
    }
    status = msy_history_next_space(txn, &number, &row);
    const uint64_t created_lsn = row.created_lsn;
    msy_wipe(&row, sizeof row); /* The row may hold the secret of an invitation. */
    return status != MESHSYNC_OK || lsn >= created_lsn
               ? status
               : msy_fail(
                     error, MESHSYNC_E_NOT_FOUND,
                     "this node came to the space later than that time and has no history for it; "
                     "give a version token, or use a node that joined earlier");
}

static bool resolve_decode(const char *version, meshsync_token *token)
{
    size_t len = 0;
    const size_t text_len = strnlen(version, (size_t)2 * MESHSYNC_TOKEN_BYTES_MAX);
    const bool good =
        msy_base64url_decode(version, text_len, token->bytes, sizeof token->bytes, &len);
    token->len = (uint32_t)len;
    return good;
}

/* A local token gives its last change, which marks its position in its own store only. */
bool msy_resolve_read_token(const char *version, struct msy_tip *tips, uint32_t *count)
{
    meshsync_token token;
    struct msy_local_token local;
    if (!resolve_decode(version, &token)) {
        return false;
    }
    if (msy_local_token_read(&token, &local)) {
        tips[0] = local.last;
        *count = 1;
        return true;
    }
    return msy_token_read(&token, tips, count) == MESHSYNC_OK && *count > 0;
}

/* Raises *lsn to a position at which the stored changes are those up to the discarded change `tip`.
 * That change lay between its stored neighbours in the chain. Returns E_FORGOTTEN if another change
 * of the space is stored there, because the order of the two is no longer known. */
static meshsync_status resolve_discarded(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_tip *tip, uint64_t *lsn)
{
    struct msy_watermark watermark;
    struct msy_record record;
    uint64_t seq = tip->seq;
    uint64_t before = 0;
    uint64_t after = UINT64_MAX;
    meshsync_status status = msy_history_stored_until(txn, space, &tip->actor, &seq, &before);
    seq = tip->seq;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_END) {
        status = msy_history_stored_from(txn, space, &tip->actor, &seq, &after);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return status;
    }
    status = msy_watermark_read(txn, space, &watermark);
    after = watermark.past < after ? watermark.past : after;
    *lsn = before > *lsn ? before : *lsn;
    for (uint64_t at = *lsn + 1; at < after && status == MESHSYNC_OK; at++) {
        status = msy_history_record_from(txn, &at, &record);
        if (status == MESHSYNC_OK && at < after && record.space == space) {
            status = MESHSYNC_E_FORGOTTEN;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status resolve_token(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_tip *tips, uint32_t count, uint64_t *lsn,
                                     meshsync_error *error)
{
    bool discarded[MSY_TOKEN_TIPS_MAX] = {false};
    *lsn = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t at = 0;
        meshsync_status status =
            msy_history_find(txn, space, &tips[i].actor, tips[i].seq, NULL, &at);
        if (status == MESHSYNC_E_NOT_FOUND) {
            return msy_fail(error, status,
                            "the version includes a change that belongs to another space or has "
                            "not arrived yet; wait for the version first");
        }
        discarded[i] = status == MESHSYNC_E_FORGOTTEN;
        if (status != MESHSYNC_OK && !discarded[i]) {
            return msy_fail(error, status, "the version's changes cannot be read");
        }
        *lsn = at > *lsn ? at : *lsn;
    }
    for (uint32_t i = 0; i < count; i++) {
        const meshsync_status status =
            discarded[i] ? resolve_discarded(txn, space, &tips[i], lsn) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_FORGOTTEN
                       ? msy_horizon_check(txn, space, MSY_WATERMARKS_HIGHEST, 0, error)
                       : msy_fail(error, status, "the version's changes cannot be read");
        }
    }
    return MESHSYNC_OK;
}

/* Returns true if the text is "now" or starts with "time:". Also returns true for a date that
 * starts like 2026-07, with or without a time of day. */
static bool resolve_looks_like_time(const char *text)
{
    if (strcmp(text, "now") == 0 || strncmp(text, "time:", 5) == 0) {
        return true;
    }
    if (strspn(text, "0123456789") != 4 || text[4] != '-') {
        return false;
    }
    text += strspn(text, "0123456789-");
    return *text == '\0' || *text == 'T' || *text == ' ';
}

bool msy_resolve_is_reserved(const char *text)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint32_t count = 0;
    return resolve_looks_like_time(text) || msy_resolve_read_token(text, tips, &count);
}

bool msy_resolve_is_tag(struct msy_store_txn *txn, uint32_t space, const char *version)
{
    struct msy_tag tag;
    uint64_t ms = 0;
    /* Tags are named like 20260701. A node that lacks one must not read that day instead. */
    const bool is_bare_date = version[strspn(version, "0123456789-W")] == '\0';
    return version[0] != '\0' && !msy_resolve_is_reserved(version) &&
           (is_bare_date || !msy_date_parse(version, &ms) ||
            msy_tag_find(txn, space, msy_key_name(version), &tag) != MESHSYNC_E_NOT_FOUND);
}

static meshsync_status resolve_by_token(struct msy_store_txn *txn, uint32_t space,
                                        const char *version, uint64_t *lsn, meshsync_error *error)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint32_t count = 0;
    meshsync_token token;
    struct msy_local_token local;
    if (resolve_decode(version, &token) && msy_local_token_read(&token, &local)) {
        const meshsync_status status = msy_local_token_check(txn, space, &local, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return msy_resolve_read_token(version, tips, &count)
               ? resolve_token(txn, space, tips, count, lsn, error)
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "\"%.64s\" is not a version: give a tag name, a version token, a date "
                          "such as 2026-07-01T12:00Z, or time: and Unix milliseconds",
                          version);
}

/* Resolves a time or a version token to an LSN. */
static meshsync_status resolve_lsn(struct msy_store_txn *txn, uint32_t space, const char *version,
                                   uint64_t *lsn, meshsync_error *error)
{
    uint64_t ms = 0;
    if (!msy_date_parse(version, &ms)) {
        return resolve_by_token(txn, space, version, lsn, error);
    }
    meshsync_status status = resolve_time(txn, space, ms, lsn);
    return status == MESHSYNC_OK ? resolve_check(txn, space, ms, *lsn, error)
                                 : msy_fail(error, status, "cannot read the log for that time");
}

meshsync_status msy_resolve_version(struct msy_store_txn *txn, uint32_t space, const char *version,
                                    struct msy_cut *cut, meshsync_error *error)
{
    uint64_t lsn = 0;
    if (!msy_resolve_is_tag(txn, space, version)) {
        meshsync_status status = resolve_lsn(txn, space, version, &lsn, error);
        msy_cut_until(cut, lsn);
        return status == MESHSYNC_OK
                   ? msy_horizon_check(txn, space, MSY_WATERMARKS_LOWEST, cut->from, error)
                   : status;
    }
    return msy_tag_find_cut(txn, space, version, cut, error);
}

/* ---- Locating versions that need not be readable ---- */

static void locate_raise(uint64_t *lsn, uint64_t to)
{
    *lsn = to > *lsn ? to : *lsn;
}

/* Finds the last stored change that the device wrote up to a discarded one. *lsn is 0 if none. */
static meshsync_status locate_stored(struct msy_store_txn *txn, uint32_t space, struct msy_tip tip,
                                     uint64_t *lsn)
{
    for (;;) {
        struct msy_epoch epoch;
        meshsync_status status = msy_history_stored_until(txn, space, &tip.actor, &tip.seq, lsn);
        if (status != MESHSYNC_E_END) {
            return status;
        }
        *lsn = 0;
        status = msy_history_epoch(txn, space, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        }
        tip = epoch.predecessor;
    }
}

static meshsync_status locate_tag_tip(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_tip *tip, struct msy_location *location)
{
    struct msy_epoch epoch;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, &tip->actor, tip->seq, tip->hash, &lsn);
    status = status == MESHSYNC_E_FORGOTTEN ? locate_stored(txn, space, *tip, &lsn) : status;
    if (status != MESHSYNC_OK || lsn == 0) {
        return status;
    }
    locate_raise(&location->at.first, lsn);
    status = msy_history_epoch(txn, space, &tip->actor, &epoch);
    for (size_t i = 0; i < location->count && status == MESHSYNC_OK; i++) {
        if (memcmp(location->bounds[i].device, epoch.device, sizeof epoch.device) == 0) {
            locate_raise(&location->bounds[i].lsn, lsn);
        }
    }
    return status;
}

static meshsync_status locate_tag(struct msy_store_txn *txn, uint32_t space, const char *name,
                                  struct msy_location *location, meshsync_error *error)
{
    struct msy_tag tag;
    struct msy_tip tip;
    char target[sizeof tag.of];
    meshsync_status status = msy_tag_resolve(txn, space, name, &tag, error); /* Rejects cycles. */
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (const char *next = name; next[0] != '\0' && status == MESHSYNC_OK; next = target) {
        status = msy_tag_find(txn, space, msy_key_name(next), &tag);
        locate_raise(&location->at.named, tag.lsn);
        memcpy(target, tag.of, sizeof target);
    }
    while (status == MESHSYNC_OK && msy_decision_next_tip(&tag.tips, &tip)) {
        status = locate_tag_tip(txn, space, &tip, location);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "the changes of the tag \"%s\" cannot be read", name);
}

/* Finds the range in which a compacted token or time ended. */
static meshsync_status locate_compacted(struct msy_store_txn *txn, uint32_t space,
                                        const char *version, uint64_t past,
                                        meshsync_version_position *at)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    at->first = 0;
    if (!msy_resolve_read_token(version, tips, &count)) {
        at->last = past;
        return status;
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        uint64_t before = 0;
        uint64_t after = past;
        status = locate_stored(txn, space, tips[i], &before);
        if (status == MESHSYNC_OK) {
            status = msy_history_stored_from(txn, space, &tips[i].actor, &tips[i].seq, &after);
        }
        after = status == MESHSYNC_OK && after < past ? after : past;
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
        locate_raise(&at->first, before);
        locate_raise(&at->last, after > 0 ? after - 1 : 0);
    }
    return status;
}

static meshsync_status locate_lsn(struct msy_store_txn *txn, uint32_t space, const char *version,
                                  meshsync_version_position *at, meshsync_error *error)
{
    struct msy_watermark watermark;
    uint64_t ms = 0;
    const meshsync_status found = resolve_lsn(txn, space, version, &at->first, error);
    if (found != MESHSYNC_OK && found != MESHSYNC_E_FORGOTTEN) {
        return found;
    }
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    if (status == MESHSYNC_OK &&
        (found == MESHSYNC_E_FORGOTTEN ||
         (msy_date_parse(version, &ms) && at->first + 1 < watermark.past))) {
        status = locate_compacted(txn, space, version, watermark.past, at);
    }
    return status == MESHSYNC_OK ? status : msy_fail(error, status, "the log cannot be read");
}

meshsync_status msy_resolve_locate(struct msy_store_txn *txn, uint32_t space, const char *version,
                                   struct msy_location *location, meshsync_error *error)
{
    const bool is_tag = msy_resolve_is_tag(txn, space, version);
    for (size_t i = 0; i < location->count; i++) {
        location->bounds[i].lsn = 0;
    }
    const meshsync_status status = is_tag ? locate_tag(txn, space, version, location, error)
                                          : locate_lsn(txn, space, version, &location->at, error);
    locate_raise(&location->at.last, location->at.first);
    for (size_t i = 0; i < location->count && !is_tag; i++) {
        location->bounds[i].lsn = location->at.last;
    }
    return status;
}
