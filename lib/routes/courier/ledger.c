/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which envelopes count as held by the mailbox, and when it should be rewritten. */
#include "courier/ledger.h"

/* Growth of a mailbox, in bytes, below which an administrator does not rewrite it unless it is
 * nearly full. */
#define MSY_LEDGER_TAIL_BYTES_MIN (1u << 20)
/* Merging envelopes of a larger average size saves too little to upload them again. */
enum { LEDGER_MERGED_BYTES_MAX = 16 << 10 };

void msy_ledger_init(struct msy_ledger *ledger, struct msy_alloc *alloc)
{
    memset(ledger, 0, sizeof *ledger);
    msy_vector_init(&ledger->held, alloc);
    msy_vector_init(&ledger->former, alloc);
    msy_vector_init(&ledger->missing, alloc);
}

void msy_ledger_keep_secret(struct msy_ledger *ledger, const uint8_t key[32])
{
    bool known = ledger->secret.since != 0 && memcmp(ledger->secret.key, key, 32) == 0;
    for (size_t i = 0; i < ledger->earlier_count; i++) {
        known = known || memcmp(ledger->earlier[i], key, 32) == 0;
    }
    if (!known && ledger->earlier_count < MSY_LEDGER_EARLIER_MAX) {
        memcpy(ledger->earlier[ledger->earlier_count++], key, 32);
    }
}

void msy_ledger_retire_secret(struct msy_ledger *ledger)
{
    if (ledger->secret.since != 0) {
        ledger->secret.since = 0;
        msy_ledger_keep_secret(ledger, ledger->secret.key);
    }
    msy_wipe(&ledger->secret, sizeof ledger->secret);
    ledger->secret_is_shared = false;
}

void msy_ledger_fini(struct msy_ledger *ledger)
{
    msy_wipe(&ledger->secret, sizeof ledger->secret);
    msy_wipe(ledger->earlier, sizeof ledger->earlier);
    msy_vector_fini(&ledger->held);
    msy_vector_fini(&ledger->former);
    msy_vector_fini(&ledger->missing);
}

void msy_ledger_clear(struct msy_ledger *ledger)
{
    msy_vector_reset(&ledger->held);
    ledger->at.root = 0;
}

void msy_ledger_rewind(struct msy_ledger *ledger)
{
    const struct msy_ledger_numbers old = ledger->at;
    ledger->at = (struct msy_ledger_numbers){
        .faults = old.faults, .fault = old.fault, .fault_ms = old.fault_ms};
    msy_ledger_retire_secret(ledger);
    ledger->refused = ledger->omitted = ledger->secret_is_tentative = false;
    ledger->members_count = 0;
    ledger->last.sender = 0;
    memset(&ledger->requests, 0, sizeof ledger->requests);
    msy_vector_reset(&ledger->former);
    msy_vector_reset(&ledger->held);
    msy_vector_reset(&ledger->missing);
}

struct msy_ledger_member *msy_ledger_member(struct msy_ledger *ledger, const uint8_t device[32])
{
    for (uint32_t i = 0; i < ledger->members_count; i++) {
        if (memcmp(ledger->members[i].device, device, 32) == 0) {
            return &ledger->members[i];
        }
    }
    return NULL;
}

void msy_ledger_set_members(struct msy_ledger *ledger, const uint8_t *devices, uint32_t count)
{
    uint64_t next_read[MSY_LEDGER_MEMBERS_MAX];
    bool decompresses[MSY_LEDGER_MEMBERS_MAX];
    for (size_t i = 0; i < count; i++) {
        const struct msy_ledger_member *known = msy_ledger_member(ledger, devices + 32 * i);
        next_read[i] = known != NULL ? known->next_read : 0;
        decompresses[i] = known != NULL && known->decompresses;
        if (known == NULL && ledger->at.root != 0) { /* It cannot open what the mailbox holds. */
            const struct msy_vector spare = ledger->former;
            ledger->former = ledger->held;
            ledger->held = spare;
            msy_ledger_clear(ledger);
        }
    }
    for (size_t i = 0; i < count; i++) {
        memcpy(ledger->members[i].device, devices + 32 * i, 32);
        ledger->members[i].next_read = next_read[i];
        ledger->members[i].decompresses = decompresses[i];
    }
    ledger->members_count = count;
}

meshsync_status msy_ledger_log_has(struct msy_ledger_log log, const struct msy_vector *tips,
                                   bool *has)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < tips->count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &tips->tips[i];
        uint64_t lsn = 0;
        status = msy_history_find(log.txn, log.space, &tip->actor, tip->seq, tip->hash, &lsn);
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    }
    *has = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status ledger_covers(struct msy_ledger_log log, const struct msy_vector *vector,
                                     const struct msy_tip *tip, bool *covers)
{
    return msy_history_covers(log.txn, log.space, vector, &tip->actor, tip->seq, covers);
}

meshsync_status msy_ledger_lacks(const struct msy_vector *held, struct msy_ledger_log log,
                                 const struct msy_vector *tips, struct msy_vector *lacking)
{
    meshsync_status status = MESHSYNC_OK;
    msy_vector_reset(lacking);
    for (uint32_t i = 0; i < tips->count && status == MESHSYNC_OK; i++) {
        bool covers = false;
        status = ledger_covers(log, held, &tips->tips[i], &covers);
        if (status == MESHSYNC_OK && !covers) {
            status = msy_vector_raise(lacking, &tips->tips[i]);
        }
    }
    return status;
}

/* Raises `held` to a tip. A new epoch replaces the earlier ones, or the vector would grow with
 * every restart of a member. */
static meshsync_status ledger_raise(struct msy_vector *held, struct msy_ledger_log log,
                                    struct msy_tip *tip)
{
    const struct msy_vector one = {.tips = tip, .count = 1};
    bool covers = false;
    meshsync_status status = ledger_covers(log, held, tip, &covers);
    if (status != MESHSYNC_OK || covers) {
        return status;
    }
    uint32_t left = msy_vector_get(held, &tip->actor) == NULL ? held->count : 0;
    while (status == MESHSYNC_OK && left > 0) {
        const struct msy_tip old = held->tips[--left];
        status = ledger_covers(log, &one, &old, &covers);
        if (covers) {
            msy_vector_drop(held, &old.actor);
        }
    }
    return status == MESHSYNC_OK ? msy_vector_raise(held, tip) : status;
}

/* Records changes that did not arrive. If the replica has the base, the relay is not at fault: the
 * replica itself holds them back, as it does with future-dated ones. */
static meshsync_status ledger_miss(struct msy_ledger *ledger, struct msy_ledger_log log,
                                   const struct msy_ledger_item *item)
{
    const struct msy_vector *news = &item->note->news;
    meshsync_status status = MESHSYNC_OK;
    bool has_base = true;
    if (ledger->at.stuck == 0) {
        status = msy_ledger_log_has(log, &item->note->base, &has_base);
        ledger->at.stuck = item->seq;
    }
    if (status == MESHSYNC_OK && !has_base && ledger->at.broken == MSY_FAULT_NONE) {
        ledger->at.broken = MSY_FAULT_OMITTED;
    }
    for (uint32_t i = 0; i < news->count && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(&ledger->missing, &news->tips[i]);
    }
    return status;
}

uint64_t msy_ledger_first_kept(const struct msy_ledger *ledger, const uint8_t sender[32],
                               const struct msy_note *note)
{
    const uint64_t bytes = ledger->at.root_bytes + ledger->at.tail_bytes;
    const bool stays = ledger->last.seq == note->read &&
                       ledger->last.sender == msy_get_be64(sender) &&
                       ledger->last.erasures == note->erasures &&
                       bytes > MSY_LEDGER_TAIL_BYTES_MIN && ledger->last.bytes < bytes / 16;
    return note->read + (stays ? 0 : 1);
}

/* Starts again from a full envelope. A member that has more will send that again. */
static meshsync_status ledger_set_root(struct msy_ledger *ledger,
                                       const struct msy_ledger_item *item)
{
    struct msy_ledger_numbers *at = &ledger->at;
    const uint64_t kept = msy_ledger_first_kept(ledger, item->sender, item->note);
    at->root = item->seq;
    at->root_bytes = item->bytes;
    at->root_erasures = item->note->erasures;
    at->tail_bytes = 0;
    /* Keep the items that neither the sender nor this device has seen. */
    at->keep = at->unread > item->note->read || kept == item->note->read ? kept : item->seq;
    at->seals = ledger->root_seals = item->note->seals;
    at->tags = 0;
    at->stuck = 0;
    msy_vector_reset(&ledger->former);
    at->broken = MSY_FAULT_NONE;
    msy_vector_reset(&ledger->missing);
    return msy_vector_copy(&ledger->held, &item->note->news);
}

meshsync_status msy_ledger_extend(struct msy_vector *held, struct msy_ledger_log log,
                                  struct msy_note *note, bool *follows)
{
    meshsync_status status = msy_history_resolve_vector(log.txn, log.space, &note->news);
    if (status == MESHSYNC_OK) {
        status = msy_history_resolve_vector(log.txn, log.space, &note->base);
    }
    *follows = true;
    for (uint32_t i = 0; i < note->base.count && *follows && status == MESHSYNC_OK; i++) {
        status = ledger_covers(log, held, &note->base.tips[i], follows);
    }
    for (uint32_t i = 0; i < note->news.count && *follows && status == MESHSYNC_OK; i++) {
        status = ledger_raise(held, log, &note->news.tips[i]);
    }
    return status;
}

static meshsync_status ledger_merge(struct msy_ledger *ledger, struct msy_ledger_log log,
                                    const struct msy_ledger_item *item)
{
    bool follows = false;
    if (item->note->base.count > 0) {
        return msy_ledger_extend(&ledger->held, log, item->note, &follows);
    }
    const meshsync_status status =
        msy_history_resolve_vector(log.txn, log.space, &item->note->news);
    return status == MESHSYNC_OK ? ledger_set_root(ledger, item) : status;
}

meshsync_status msy_ledger_add(struct msy_ledger *ledger, struct msy_ledger_log log,
                               const struct msy_ledger_item *item, bool *replayed)
{
    const struct msy_note *note = item->note;
    struct msy_ledger_member *sender = msy_ledger_member(ledger, item->sender);
    bool has = false;
    *replayed = sender != NULL && (note->mailbox != msy_get_be64(ledger->place.id) ||
                                   note->read >= item->seq || note->read < sender->next_read);
    if (sender == NULL || *replayed) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_ledger_log_has(log, &note->news, &has);
    if (status == MESHSYNC_OK && !has) {
        status = ledger_miss(ledger, log, item);
    } else if (status == MESHSYNC_OK && item->for_all) {
        status = ledger_merge(ledger, log, item);
    } else if (note->base.count == 0 && note->read >= ledger->at.root && ledger->at.broken == 0) {
        ledger->at.broken = MSY_FAULT_ELSEWHERE; /* Its sender has even missed an admission. */
    }
    if (note->base.count > 0) {
        ledger->last.seq = item->seq;
        ledger->last.bytes = item->bytes;
        ledger->last.erasures = note->erasures;
        ledger->last.sender = msy_get_be64(item->sender);
    }
    sender->next_read = status == MESHSYNC_OK ? note->read + 1 : sender->next_read;
    return status;
}

meshsync_status msy_ledger_settle(struct msy_ledger *ledger, struct msy_ledger_log log,
                                  uint64_t first)
{
    bool has = false;
    ledger->at.unread = ledger->at.unread < first ? 0 : ledger->at.unread;
    if (ledger->at.root < first) {
        msy_ledger_clear(ledger);
    }
    const meshsync_status status = msy_ledger_log_has(log, &ledger->missing, &has);
    if (has && ledger->at.stuck != 0) { /* The changes have arrived in another way. */
        ledger->at.broken = ledger->at.broken == MSY_FAULT_OMITTED ? 0 : ledger->at.broken;
        ledger->at.stuck = 0;
        msy_vector_reset(&ledger->missing);
    }
    return status;
}

bool msy_ledger_outgrown(const struct msy_ledger *ledger, uint64_t erasures, uint64_t seals)
{
    const struct msy_ledger_numbers *at = &ledger->at;
    const bool shrinks =
        seals != ledger->root_seals || at->tail_bytes / LEDGER_MERGED_BYTES_MAX < ledger->envelopes;
    const bool doubled =
        shrinks && at->tail_bytes > at->root_bytes && at->tail_bytes > MSY_LEDGER_TAIL_BYTES_MIN;
    /* Compaction may have made the root smaller. */
    const bool stale =
        seals != 0 && seals != ledger->root_seals && at->root_bytes > at->quota_bytes / 8;
    const bool crowded = at->quota_bytes > 0 && at->stored_bytes > at->quota_bytes / 4 * 3 &&
                         (stale || at->tail_bytes > at->quota_bytes / 8);
    return erasures > at->root_erasures || (at->stuck == 0 && (doubled || crowded));
}
