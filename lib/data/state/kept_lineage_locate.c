/* SPDX-License-Identifier: Apache-2.0 */
/* Finds tags, version tokens and times among the arranged commits of a compacted space. */
#include "state/kept_lineage.h"

#include "base/dynamic_array.h"
#include "clock/hlc.h"
#include "state/future_dated.h"
#include "state/state.h"

static void spot_raise(uint64_t *position, uint64_t to)
{
    *position = to > *position ? to : *position;
}

/* Returns the actor's nearest known change up to `key`, or from it on, or else NULL. */
static const struct msy_kept_commit *spot_nearest(const struct msy_kept *kept,
                                                  struct msy_kept_key key, bool later)
{
    const struct msy_kept_commit *commits = (void *)kept->commits.data;
    const uint32_t count = (uint32_t)(kept->commits.len / sizeof *commits);
    uint32_t at = 0;
    if (!msy_array_find(commits, count, sizeof *commits, &key, msy_kept_key_order, &at) && !later) {
        at = at > 0 ? at - 1 : count;
    }
    return at < count && msy_actor_equal(&commits[at].key.actor, &key.actor) ? &commits[at] : NULL;
}

static meshsync_status spot_tip(const struct msy_kept *kept, struct msy_tip tip,
                                struct msy_location *location)
{
    struct msy_epoch epoch = {.has_predecessor = true, .predecessor = tip};
    const struct msy_kept_commit *commit = NULL;
    meshsync_status status = msy_history_resolve_tip(kept->txn, kept->space, &epoch.predecessor);
    while (status == MESHSYNC_OK && commit == NULL && epoch.has_predecessor) {
        const struct msy_kept_key key = {epoch.predecessor.actor, epoch.predecessor.seq};
        commit = spot_nearest(kept, key, false);
        status = msy_history_epoch(kept->txn, kept->space, &key.actor, &epoch);
    }
    if (status != MESHSYNC_OK || commit == NULL) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    location->at.old_changes += commit->is_guessed;
    spot_raise(&location->at.first, commit->position);
    for (size_t i = 0; i < location->count; i++) {
        if (memcmp(location->bounds[i].device, epoch.device, sizeof epoch.device) == 0) {
            spot_raise(&location->bounds[i].lsn, commit->position);
        }
    }
    return MESHSYNC_OK;
}

/* Gets the position of a stored change. One that was not arranged follows all the others. */
static meshsync_status spot_stored(const struct msy_kept *kept, uint64_t lsn, uint64_t *position)
{
    struct msy_record record;
    struct msy_kept_commit stored = {.lsn = 0};
    meshsync_status status = msy_history_record_raw(kept->txn, lsn, &record);
    status = status == MESHSYNC_OK ? msy_kept_identify(kept, lsn, &record, &stored) : status;
    const struct msy_kept_commit *found = spot_nearest(kept, stored.key, true);
    *position = found != NULL && found->key.seq == stored.key.seq ? found->position : UINT64_MAX;
    return status;
}

static meshsync_status spot_tag(struct msy_kept *kept, const char *name, uint64_t named_lsn,
                                struct msy_location *location)
{
    struct msy_tag tag;
    struct msy_tip tip;
    msy_buf_reset(&kept->wanted);
    meshsync_status status = msy_tag_resolve(kept->txn, kept->space, name, &tag, NULL);
    if (status == MESHSYNC_OK && location->count == 0) {
        status = msy_kept_want(kept, tag.tips);
        status = status == MESHSYNC_OK ? msy_kept_want_earlier(kept) : status;
        location->at.kept = 1;
    }
    const struct msy_kept_key *keys = (void *)kept->wanted.data;
    for (size_t i = 0; i < kept->wanted.len / sizeof *keys; i++) {
        location->at.kept &= msy_kept_covered(kept, &keys[i], true) >= keys[i].seq;
    }
    while (status == MESHSYNC_OK && msy_decision_next_tip(&tag.tips, &tip)) {
        status = spot_tip(kept, tip, location);
    }
    return status == MESHSYNC_OK ? spot_stored(kept, named_lsn, &location->at.named) : status;
}

/* An unknown change lies before the actor's next known one, and not after the place that the log
 * gives for it. */
static uint64_t spot_token_end(const struct msy_kept *kept, struct msy_kept_key key, uint64_t lsn)
{
    const struct msy_kept_commit *commits = (void *)kept->commits.data;
    const size_t *order = (void *)kept->order.data;
    const struct msy_kept_commit *next = spot_nearest(kept, key, true);
    if (next != NULL && next->key.seq == key.seq) {
        return next->position;
    }
    uint64_t end = 0;
    size_t low = 0;
    lsn = lsn < kept->past ? kept->past - 1 : lsn;
    for (size_t high = kept->order.len / sizeof *order; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (commits[order[middle]].lsn <= lsn) {
            end = commits[order[middle]].position;
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return next != NULL && next->position <= end ? next->position - 1 : end;
}

static meshsync_status spot_token(const struct msy_kept *kept, const char *version, uint64_t lsn,
                                  struct msy_location *location)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    uint32_t count = 0;
    meshsync_status status =
        msy_resolve_read_token(version, tips, &count) ? MESHSYNC_OK : MESHSYNC_E_INVALID;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_kept_key key = {tips[i].actor, tips[i].seq};
        spot_raise(&location->at.last, spot_token_end(kept, key, lsn));
        status = spot_tip(kept, tips[i], location);
    }
    return status;
}

/* `lsn` is where the log places the time, or 0 if that part is compacted. This then searches as the
 * log does: back to the node's last own change up to that time. */
static meshsync_status spot_time(const struct msy_kept *kept, uint64_t ms, uint64_t lsn,
                                 meshsync_version_position *at)
{
    const struct msy_kept_commit *commits = (void *)kept->commits.data;
    const size_t *order = (void *)kept->order.data;
    size_t count = kept->order.len / sizeof *order;
    uint64_t present = 0;
    bool has_early = false;
    const meshsync_status status = msy_future_begins(kept->txn, &present);
    for (size_t i = count; i > 0; i--) {
        const struct msy_kept_commit *commit = &commits[order[i - 1]];
        if (lsn != 0 ? commit->lsn > lsn : msy_hlc_ms(commit->hlc) > ms) {
            count = has_early && commit->hlc > present ? count : i - 1;
        } else if (lsn != 0 || commit->is_local) {
            break;
        } else {
            has_early = true;
        }
    }
    at->first = count > 0 ? commits[order[count - 1]].position : 0;
    at->old_changes = count > 0 && commits[order[count - 1]].is_guessed;
    return status;
}

meshsync_status msy_kept_locate(struct msy_kept *kept, const char *version,
                                struct msy_location *location, meshsync_error *error)
{
    const bool is_tag = msy_resolve_is_tag(kept->txn, kept->space, version);
    struct msy_location in_log = {.count = 0};
    uint64_t ms = 0;
    meshsync_status status = msy_resolve_locate(kept->txn, kept->space, version, &in_log, error);
    for (size_t i = 0; i < location->count; i++) {
        location->bounds[i].lsn = 0;
    }
    if (!is_tag && msy_resolve_parse_time(version, &ms)) {
        const bool is_in_log = status == MESHSYNC_OK && kept->use == MSY_KEPT_QUERY &&
                               in_log.at.first + 1 >= kept->past;
        /* The records reach back before this node joined. */
        if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
            status = spot_time(kept, ms, is_in_log ? in_log.at.first : 0, &location->at);
        }
    } else if (status == MESHSYNC_OK) {
        status = is_tag ? spot_tag(kept, version, in_log.at.named, location)
                        : spot_token(kept, version, in_log.at.last, location);
    }
    spot_raise(&location->at.last, location->at.first);
    for (size_t i = 0; i < location->count && !is_tag; i++) {
        location->bounds[i].lsn = location->at.last;
    }
    return status;
}
