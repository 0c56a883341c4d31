/* SPDX-License-Identifier: Apache-2.0 */
#include "state/moment.h"

#include <string.h>

#include "base/buf.h"
#include "base/error.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/access.h"
#include "state/control.h"
#include "state/since.h"
#include "state/state.h"

enum { MOMENT_TIPS_MAX = 10, HLC_COUNTER_BITS = 16 };

/* ---- Dates ---- */

/* Reads exactly this many digits. */
static bool moment_digits(const char **at, int count, int64_t *number)
{
    *number = 0;
    for (int i = 0; i < count; i++) {
        if (**at < '0' || **at > '9') {
            return false;
        }
        *number = *number * 10 + (**at - '0');
        *at += 1;
    }
    return true;
}

static bool moment_take(const char **at, char wanted)
{
    bool there = **at == wanted;
    *at += there ? 1 : 0;
    return there;
}

/* Days from 1970-01-01 on, by the rules of today's calendar. */
static int64_t moment_days(int64_t year, int64_t month, int64_t day)
{
    const int64_t from_march = (month + 9) % 12; /* So that the day of leap years comes last. */
    const int64_t years = month <= 2 ? year - 1 : year;
    return years * 365 + years / 4 - years / 100 + years / 400 + (from_march * 306 + 5) / 10 + day -
           1 - 719468;
}

static bool moment_day(const char **at, int64_t *days)
{
    int64_t year = 0;
    int64_t month = 0;
    int64_t day = 0;
    if (!moment_digits(at, 4, &year) || !moment_take(at, '-') || !moment_digits(at, 2, &month) ||
        !moment_take(at, '-') || !moment_digits(at, 2, &day) || year < 1970 || month < 1 ||
        month > 12 || day < 1) {
        return false;
    }
    *days = moment_days(year, month, day);
    return *days < (month == 12 ? moment_days(year + 1, 1, 1) : moment_days(year, month + 1, 1));
}

static bool moment_clock(const char **at, int64_t *ms)
{
    int64_t hour = 0;
    int64_t minute = 0;
    int64_t second = 0;
    if (!moment_digits(at, 2, &hour) || !moment_take(at, ':') || !moment_digits(at, 2, &minute) ||
        (moment_take(at, ':') && !moment_digits(at, 2, &second)) || hour > 23 || minute > 59 ||
        second > 60) {
        return false;
    }
    *ms = ((hour * 60 + minute) * 60 + second) * 1000;
    if (moment_take(at, '.')) {
        int64_t unit = 100;
        if (**at < '0' || **at > '9') {
            return false;
        }
        for (; **at >= '0' && **at <= '9'; *at += 1) {
            *ms += (**at - '0') * unit;
            unit /= 10;
        }
    }
    return true;
}

/* Z, UTC, +HH:MM, +HHMM or +HH, perhaps after a space; or nothing, which means UTC. */
static bool moment_zone(const char **at, int64_t *ms)
{
    int64_t hours = 0;
    int64_t minutes = 0;
    *ms = 0;
    if (**at == '\0') {
        return true;
    }
    (void)moment_take(at, ' ');
    if (moment_take(at, 'Z') || moment_take(at, 'z')) {
        return true;
    }
    if (strncmp(*at, "UTC", 3) == 0) {
        *at += 3;
        return true;
    }
    const bool west = **at == '-';
    if (!(moment_take(at, '+') || moment_take(at, '-')) || !moment_digits(at, 2, &hours)) {
        return false;
    }
    if ((moment_take(at, ':') || **at != '\0') && !moment_digits(at, 2, &minutes)) {
        return false;
    }
    *ms = (hours * 60 + minutes) * 60 * 1000 * (west ? -1 : 1);
    return hours <= 23 && minutes <= 59;
}

bool msy_moment_date(const char *text, uint64_t *ms)
{
    int64_t days = 0;
    int64_t clock_ms = 0;
    int64_t zone_ms = 0;
    if (!moment_day(&text, &days)) {
        return false;
    }
    if (*text != '\0' && (!(moment_take(&text, 'T') || moment_take(&text, ' ')) ||
                          !moment_clock(&text, &clock_ms) || !moment_zone(&text, &zone_ms))) {
        return false;
    }
    const int64_t all = days * 24 * 60 * 60 * 1000 + clock_ms - zone_ms;
    *ms = all < 0 ? 0 : (uint64_t)all;
    return *text == '\0';
}

bool msy_moment_time(const char *text, uint64_t *ms)
{
    static const char head[] = "time:";
    *ms = 0;
    if (msy_moment_date(text, ms)) {
        return true;
    }
    *ms = 0;
    if (strncmp(text, head, sizeof head - 1) != 0 || text[sizeof head - 1] == '\0') {
        return false;
    }
    for (text += sizeof head - 1; *text >= '0' && *text <= '9'; text++) {
        if (*ms > (UINT64_MAX >> HLC_COUNTER_BITS) / 10) {
            return false;
        }
        *ms = *ms * 10 + (uint64_t)(*text - '0');
    }
    return *text == '\0';
}

/* ---- Places in the log ---- */

/* The way back has passed floors down to an LSN. Names before them may be of after the time. */
static meshsync_status moment_below(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                    uint64_t reached, uint64_t *lsn)
{
    struct msy_floor floor = {.lsn = 0};
    meshsync_status status = msy_floor_read(txn, space, &floor);
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        if (reached < floor.past && floor.past > 1 && floor.hlc >> HLC_COUNTER_BITS > ms &&
            floor.past - 2 < *lsn) {
            *lsn = floor.past - 2;
        }
        status = msy_floors_next(txn, space, &collection, &floor);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* A change that was stamped later came later. Stamps of other devices may be older than their
 * arrival, so only changes of this node say that all before them was here at their time; the way
 * back from the end of the log ends there. Or where changes may be forgotten: of these the latest
 * stamp is known. */
static meshsync_status moment_before(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                     uint64_t *lsn)
{
    struct msy_change_header header;
    struct msy_floor floor;
    uint64_t last = 0;
    meshsync_status status = msy_history_last_lsn(txn, &last);
    *lsn = last;
    if (status == MESHSYNC_OK) {
        status = msy_floors_read(txn, space, MSY_FLOORS_ANY, &floor);
    }
    for (; last > 0 && status == MESHSYNC_OK; last--) {
        struct msy_record record;
        meshsync_bytes header_bytes;
        meshsync_bytes body;
        const uint8_t *signature = NULL;
        status = msy_history_record_raw(txn, last, &record);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = MESHSYNC_OK; /* Of a space that was erased. */
            continue;
        }
        if (status == MESHSYNC_OK && last < floor.past) {
            break;
        }
        if (status == MESHSYNC_OK && msy_record_forgotten(&record)) {
            continue; /* Nobody knows when it was made. */
        }
        if (status == MESHSYNC_OK && msy_change_parse_header(record.change, &header, &header_bytes,
                                                             &signature, &body) != MESHSYNC_OK) {
            status = msy_store_suspect(txn, last, MESHSYNC_E_STORE_CORRUPT);
        }
        if (status == MESHSYNC_OK && header.hlc >> HLC_COUNTER_BITS > ms) {
            *lsn = last - 1;
        } else if (status == MESHSYNC_OK && (record.flags & MSY_RECORD_LOCAL) != 0) {
            break;
        }
    }
    return status == MESHSYNC_OK ? moment_below(txn, space, ms, last, lsn) : status;
}

/* Refuses a time at which the space existed, but had not come to this node: that nothing is in the
 * log says nothing about what was there. */
static meshsync_status moment_late(struct msy_store_txn *txn, uint32_t space, uint64_t ms,
                                   uint64_t lsn, meshsync_error *error)
{
    struct msy_space_row_descriptor row = {.created_lsn = 0};
    uint32_t number = space - 1;
    uint64_t genesis = 0;
    uint64_t hlc = 0;
    meshsync_status status = msy_history_next_space(txn, &number, &row);
    const uint64_t created_lsn = row.created_lsn;
    msy_wipe(&row, sizeof row); /* It may hold the secret of an invitation. */
    if (status != MESHSYNC_OK || lsn >= created_lsn) {
        return status;
    }
    status = msy_access_genesis(txn, space, &genesis);
    if (status != MESHSYNC_OK || genesis == 0) {
        return status;
    }
    status = msy_control_stamp(txn, genesis, &hlc);
    return status != MESHSYNC_OK || hlc >> HLC_COUNTER_BITS > ms
               ? status
               : msy_fail(error, MESHSYNC_E_NOT_FOUND,
                          "this node came to the space later and does not know what was there at "
                          "that time: give a version token, or ask a node that was there");
}

static bool moment_read_token(const char *version, struct msy_tip tips[MOMENT_TIPS_MAX],
                              uint32_t *count)
{
    meshsync_token token;
    size_t len = 0;
    const size_t text_len = strnlen(version, (size_t)2 * MESHSYNC_TOKEN_BYTES_MAX);
    const bool good =
        msy_base64url_decode(version, text_len, token.bytes, sizeof token.bytes, &len);
    token.len = (uint32_t)len;
    return good && msy_token_read(&token, tips, count) == MESHSYNC_OK && *count > 0;
}

static meshsync_status moment_token(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_tip *tips, uint32_t count, uint64_t *lsn,
                                    meshsync_error *error)
{
    *lsn = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t at = 0;
        meshsync_status status =
            msy_history_find(txn, space, &tips[i].actor, tips[i].seq, NULL, &at);
        if (status == MESHSYNC_E_NOT_FOUND) {
            return msy_fail(error, status,
                            "the version names a change that this node does not have: it is of "
                            "another space, or has not arrived yet; wait for the version first");
        }
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status, "the version's changes cannot be read");
        }
        *lsn = at > *lsn ? at : *lsn;
    }
    return MESHSYNC_OK;
}

/* "now", "time:...", and what begins as 2026-07 does and ends there or goes on with a clock. */
static bool moment_resembles(const char *text)
{
    int64_t year = 0;
    if (strcmp(text, "now") == 0 || strncmp(text, "time:", 5) == 0) {
        return true;
    }
    if (!moment_digits(&text, 4, &year) || !moment_take(&text, '-')) {
        return false;
    }
    text += strspn(text, "0123456789-");
    return *text == '\0' || *text == 'T' || *text == ' ';
}

bool msy_moment_taken(const char *text)
{
    struct msy_tip tips[MOMENT_TIPS_MAX];
    uint32_t count = 0;
    return moment_resembles(text) || moment_read_token(text, tips, &count);
}

static meshsync_status moment_by_token(struct msy_store_txn *txn, uint32_t space,
                                       const char *version, uint64_t *lsn, meshsync_error *error)
{
    struct msy_tip tips[MOMENT_TIPS_MAX];
    uint32_t count = 0;
    return moment_read_token(version, tips, &count)
               ? moment_token(txn, space, tips, count, lsn, error)
               : msy_fail(
                     error, MESHSYNC_E_INVALID,
                     "\"%.64s\" is no version: give the name of a tag, a version token, a date "
                     "such as 2026-07-01T12:00Z, or time: and Unix milliseconds",
                     version);
}

/* Of the forms that name a place in this node's log. */
static meshsync_status moment_place(struct msy_store_txn *txn, uint32_t space, const char *version,
                                    uint64_t *lsn, meshsync_error *error)
{
    uint64_t ms = 0;
    if (!msy_moment_time(version, &ms)) {
        return moment_by_token(txn, space, version, lsn, error);
    }
    meshsync_status status = moment_before(txn, space, ms, lsn);
    return status == MESHSYNC_OK ? moment_late(txn, space, ms, *lsn, error)
                                 : msy_fail(error, status, "the log cannot be read back to then");
}

meshsync_status msy_moment_find(struct msy_store_txn *txn, uint32_t space, const char *version,
                                struct msy_cut *cut, meshsync_error *error)
{
    uint64_t lsn = 0;
    if (version[0] == '\0' || msy_moment_taken(version)) {
        meshsync_status status = moment_place(txn, space, version, &lsn, error);
        msy_cut_until(cut, lsn);
        return status == MESHSYNC_OK ? msy_since_check(txn, space, MSY_FLOORS_ANY, cut->from, error)
                                     : status;
    }
    return msy_tag_find_cut(txn, space, version, cut, error);
}
