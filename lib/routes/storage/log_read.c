/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the log until it is stable, and computes which changes a new node would get from it. */
#include "storage/log_read.h"

#include <stdlib.h>

#include "bucket/bucket.h"
#include "courier/receipt.h"
#include "log/log.h"
#include "storage/key_objects.h"
#include "storage/key_rules.h"
#include "storage/log_envelope.h"
#include "storage/log_summary.h"
#include "storage/marker.h"
#include "storage/storage_time.h"

enum {
    SCAN_ROUNDS_MAX = 32, /* Each further round needs another member's compaction. */
    SCAN_ROUNDS_SURE = 2,
    SCAN_OBJECTS_MAX = 150000
};

struct log_scan {
    struct msy_storage *storage;
    struct msy_log_reader reader;
    struct msy_known_envelope *known; /* The ledger's. */
    struct msy_log_reading *readings; /* One for each of them. */
    size_t count;
    bool has_marker;
    bool has_grown, has_lost; /* Since the previous listing. */
};

void msy_storage_log_rewind(struct msy_storage_ledger *ledger)
{
    struct msy_known_envelope *known = (void *)ledger->envelopes.data;
    for (size_t i = 0; i < ledger->envelopes.len / sizeof *known; i++) {
        known[i].flags &= MSY_KNOWN_APPLIED | MSY_KNOWN_DAMAGED;
    }
    msy_vector_reset(&ledger->held.news);
    msy_buf_reset(&ledger->acks);
    ledger->held.seals = 0;
    memset(ledger->at.requests, 0, sizeof ledger->at.requests);
}

/* ---- Listing ---- */

struct scan_listing {
    struct msy_buf *envelopes;
    bool has_summary;
};

static meshsync_status scan_listed(void *user, const char *name, uint64_t bytes)
{
    struct scan_listing *listing = user;
    struct msy_known_envelope known = {.flags = 0};
    const bool is_archived = (bytes & MSY_BUCKET_ARCHIVED) != 0;
    bytes &= ~MSY_BUCKET_ARCHIVED;
    /* With a wrong total, even an envelope that was applied is read again, and found damaged. */
    msy_put_be64(known.bytes, bytes + (is_archived ? 1 : 0));
    listing->has_summary |= strncmp(name, MSY_SUMMARY_ROOTS, strlen(MSY_SUMMARY_ROOTS)) == 0;
    msy_put_be64(known.head_bytes, bytes < MSY_LOG_PART_BYTES ? bytes : MSY_LOG_PART_BYTES);
    return msy_log_name_read(name, &known.name)
               ? msy_buf_append(listing->envelopes, &known, sizeof known)
               : MESHSYNC_OK;
}

static int scan_order(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct msy_log_name));
}

/* Sorts the objects, and leaves one entry for each envelope. */
static size_t scan_group(struct msy_known_envelope *all, size_t objects)
{
    size_t count = 0;
    if (objects > 0) {
        qsort(all, objects, sizeof *all, scan_order);
    }
    for (size_t i = 0; i < objects; i++) {
        struct msy_known_envelope next = all[i];
        if (count > 0 && all[count - 1].name.is_head == 0 &&
            memcmp(all[count - 1].name.id, next.name.id, sizeof next.name.id) == 0) {
            count -= 1;
            msy_put_be64(next.bytes, msy_get_be64(next.bytes) + msy_get_be64(all[count].bytes));
        }
        all[count++] = next;
    }
    return count;
}

/* Carries over what is known about the envelopes that are still there. */
static void scan_compare(struct log_scan *scan, const struct msy_buf *before)
{
    const struct msy_known_envelope *old = (const void *)before->data;
    size_t kept = 0;
    for (size_t i = 0; i < before->len / sizeof *old; i++) {
        struct msy_known_envelope *now =
            scan->count > 0 ? bsearch(&old[i], scan->known, scan->count, sizeof *old, scan_order)
                            : NULL;
        if (now != NULL && memcmp(now->bytes, old[i].bytes, sizeof now->bytes) == 0) {
            *now = old[i];
            kept += 1;
        } else if (old[i].name.is_head != 0) {
            scan->has_lost = true;
            if (now != NULL) {
                now->flags = old[i].flags | MSY_KNOWN_DAMAGED;
            }
        }
    }
    scan->has_grown = kept < scan->count;
}

static meshsync_status scan_list(struct log_scan *scan, meshsync_error *error)
{
    struct msy_storage *storage = scan->storage;
    struct msy_storage_ledger *ledger = &storage->state->ledger;
    struct msy_buf listed;
    struct scan_listing listing = {.envelopes = &listed};
    scan->has_lost = false;
    msy_buf_init(&listed, storage->alloc, SCAN_OBJECTS_MAX * sizeof *scan->known);
    meshsync_status status =
        msy_bucket_list_marked(&storage->backend, "log/", scan_listed, &listing, error);
    storage->state->has_summary = listing.has_summary;
    if (status != MESHSYNC_OK) {
        msy_buf_fini(&listed);
        return status;
    }
    scan->known = (void *)listed.data;
    scan->count = scan_group(scan->known, listed.len / sizeof *scan->known);
    listed.len = scan->count * sizeof *scan->known;
    scan_compare(scan, &ledger->envelopes);
    /* An unchanged log identifies the storage too, which saves an idle visit one request. */
    if (!scan->has_marker &&
        (scan->has_grown || scan->has_lost || scan->count == 0 || storage->state->uploads > 0 ||
         msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR))) {
        status = msy_storage_check_id(storage, NULL, error);
        scan->has_marker = true;
    }
    if (status != MESHSYNC_OK) {
        msy_buf_fini(&listed);
        return status;
    }
    msy_buf_fini(&ledger->envelopes);
    ledger->envelopes = listed;
    /* What the log holds is computed again if an envelope has vanished, or after a revocation,
     * because the envelopes of a revoked device no longer count. */
    if (scan->has_lost || memcmp(ledger->at.revoked, storage->state->view.revoked, 32) != 0) {
        scan->has_lost = true;
        msy_storage_log_rewind(ledger);
        memcpy(ledger->at.revoked, storage->state->view.revoked, 32);
    }
    return status;
}

/* ---- Counting ---- */

uint64_t msy_storage_log_acked(const struct msy_storage_ledger *ledger, const uint8_t device[32])
{
    const struct msy_erasure_ack *ack =
        msy_list_find(&ledger->acks, sizeof *ack, msy_bytes(device, 32));
    return ack != NULL ? msy_get_be64(ack->erasures) : 0;
}

static const uint8_t scan_nobody[32];

uint64_t msy_storage_log_swept(const struct msy_storage_ledger *ledger)
{
    return msy_storage_log_acked(ledger, scan_nobody);
}

/* A member that may compact the log passes on the acknowledgements of the others. */
static meshsync_status scan_count_acks(struct msy_storage_state *state, const uint8_t sender[32],
                                       meshsync_bytes acks)
{
    const struct msy_erasure_ack *all = (const void *)acks.data;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < acks.len / sizeof *all && status == MESHSYNC_OK; i++) {
        struct msy_erasure_ack *old =
            msy_list_find(&state->ledger.acks, sizeof *old, msy_bytes(all[i].device, 32));
        if ((!msy_relay_view_may(&state->view, all[i].device, 0) &&
             memcmp(all[i].device, scan_nobody, 32) != 0) ||
            (memcmp(all[i].device, sender, 32) != 0 &&
             !msy_relay_view_may(&state->view, sender, MSY_RELAY_REDACTS))) {
            continue;
        }
        if (old == NULL) {
            status = msy_buf_append(&state->ledger.acks, &all[i], sizeof *all);
        } else if (msy_get_be64(old->erasures) < msy_get_be64(all[i].erasures)) {
            *old = all[i];
        }
    }
    return status;
}

meshsync_status msy_storage_log_count(struct msy_storage *storage, const uint8_t sender[32],
                                      struct msy_log_note *note, bool *follows)
{
    struct msy_storage_state *state = storage->state;
    struct msy_storage_ledger *ledger = &state->ledger;
    const uint64_t requests = msy_note_requests(note->changes.tags);
    meshsync_status status =
        msy_ledger_extend(&ledger->held.news, state->view.log, &note->changes, follows);
    if (status != MESHSYNC_OK || !*follows) {
        return status;
    }
    if (note->changes.seals == state->view.seals) {
        ledger->held.seals = state->view.seals;
    }
    if (memcmp(sender, storage->space->node->id, 32) != 0) {
        state->heard_other = true;
    } else if (requests != 0) {
        msy_put_be64(ledger->at.requests, requests);
    }
    status = msy_note_track_tags(state->view.log, note->changes.tags, &ledger->wanted, NULL);
    return status == MESHSYNC_OK ? scan_count_acks(state, sender, note->acks) : status;
}

/* True if an envelope's changes count as being in the log, so that this node need not upload them.
 * New nodes accept redacted values only from a member that may erase. If this node may and the
 * sender may not, it therefore uploads those changes again. */
static bool scan_counts(const struct msy_storage *storage, const struct msy_log_reading *reading)
{
    const struct msy_storage_state *state = storage->state;
    return reading->result == MSY_TAKE_APPLIED &&
           (msy_keys_trusts(state, reading->sender) ||
            memcmp(reading->sender, storage->space->node->id, 32) == 0) &&
           (!reading->has_redactions || !storage->may_delete ||
            msy_relay_view_may(&state->view, reading->sender, MSY_RELAY_REDACTS));
}

/* A new envelope whose writer lacked this node's snapshots may have a tag that new nodes can
 * compute only from the envelopes that await their deletion. */
static void scan_spare_history(const struct log_scan *scan, size_t index)
{
    const bool spares = (scan->known[index].flags & MSY_KNOWN_APPLIED) == 0 &&
                        scan->storage->state->view.seals != 0 &&
                        scan->reader.note.changes.seals != scan->storage->state->view.seals;
    for (size_t i = 0; spares && i < scan->count; i++) {
        scan->known[i].flags &= (uint8_t)~MSY_KNOWN_REPLACED;
    }
}

static meshsync_status scan_count(struct log_scan *scan)
{
    struct msy_log_note *note = &scan->reader.note;
    meshsync_status status = MESHSYNC_OK;
    for (bool has_news = true; has_news && status == MESHSYNC_OK;) {
        has_news = false;
        for (size_t i = 0; i < scan->count && status == MESHSYNC_OK; i++) {
            struct msy_log_reading *reading = &scan->readings[i];
            bool follows = false;
            if (reading->note.len == 0) {
                continue;
            }
            status = msy_log_note_read(msy_buf_bytes(&reading->note), note);
            msy_put_be64(scan->known[i].erasures, note->changes.erasures);
            reading->is_plain = msy_log_note_is_plain(note);
            if (status == MESHSYNC_OK && reading->result == MSY_TAKE_APPLIED) {
                scan_spare_history(scan, i);
            }
            if (status == MESHSYNC_OK && scan_counts(scan->storage, reading)) {
                status = msy_storage_log_count(scan->storage, reading->sender, note, &follows);
            }
            reading->note.len = follows ? 0 : reading->note.len;
            has_news = has_news || follows;
        }
    }
    return status;
}

meshsync_status msy_storage_log_base(struct msy_storage *storage, size_t count,
                                     struct msy_vector *base, meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    const struct msy_known_envelope *known = (const void *)state->ledger.envelopes.data;
    struct msy_log_reader reader;
    struct msy_log_reading reading = {.has_redactions = false};
    meshsync_status status = MESHSYNC_OK;
    msy_log_reader_init(&reader, storage, error);
    msy_buf_init(&reading.note, storage->alloc, MSY_PARCEL_NOTE_BYTES_MAX);
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        bool follows = false;
        if ((known[i].flags & MSY_KNOWN_APPLIED) == 0 || known[i].name.is_head == 0) {
            continue;
        }
        status = msy_log_reader_peek(&reader, &known[i], &reading);
        /* An envelope with erasures may have redactions that new nodes refuse from its sender. */
        reading.has_redactions = reader.note.changes.erasures > 0;
        reading.result = MSY_TAKE_APPLIED;
        if (status == MESHSYNC_OK && reading.note.len > 0 && scan_counts(storage, &reading)) {
            status = msy_ledger_extend(base, state->view.log, &reader.note.changes, &follows);
        }
    }
    msy_buf_fini(&reading.note);
    msy_log_reader_fini(&reader);
    return status;
}

/* ---- Judging ---- */

static void scan_complain(const struct log_scan *scan, size_t index)
{
    const enum msy_log_result result = scan->readings[index].result;
    meshsync_error *out = &scan->storage->state->unusable;
    char name[MSY_LOG_NAME_BYTES];
    msy_log_name_write(&scan->known[index].name, name);
    /* E_REFUSED keeps a repair from deleting envelopes that are only locked. */
    if ((result == MSY_TAKE_LOCKED || result == MSY_TAKE_DAMAGED) &&
        scan->storage->state->archived_keys.status != MESHSYNC_OK) {
        (void)msy_fail(out, MESHSYNC_E_REFUSED,
                       "%.180s; or let a member push or sync, unless this device was revoked",
                       scan->storage->state->archived_keys.message);
    } else if (result == MSY_TAKE_LOCKED && scan->storage->state->damaged_keys[0] != '\0') {
        (void)msy_fail(out, MESHSYNC_E_REFUSED,
                       "the storage has no readable key for this device, and its object %s is "
                       "damaged; unless the device was revoked, start a repair of the storage on "
                       "an up-to-date member",
                       scan->storage->state->damaged_keys);
    } else if (result == MSY_TAKE_LOCKED) {
        (void)msy_fail(
            out, MESHSYNC_E_REFUSED, "%s",
            scan->storage->space->node->is_read_key
                ? "the storage has no key for this read key: it was revoked, or its creator must "
                  "sync with the storage"
            : scan->storage->state->view.joining
                ? "the storage has no key for this ticket: ask for a new one without a limit on "
                  "its uses, or join through a peer or relay"
            : msy_storage_needs_ticket(scan->storage)
                ? "the storage has no current key for this device, whose ticket closed before it "
                  "could write there; use a read key, which needs no writes, or join with a new "
                  "ticket on a new node"
                : "the storage has no current key for this device: it was revoked, or another "
                  "member must sync first, and confirm it if its ticket has closed");
    } else if (result == MSY_TAKE_FULL) {
        (void)msy_fail(out, scan->reader.full,
                       "this node has no space for the other members' changes; free disk space, or "
                       "raise the store's size limit");
    } else if (out->status == MESHSYNC_OK) {
        (void)msy_fail(out, MESHSYNC_E_STORE_CORRUPT,
                       "the storage's object %s %s; let an up-to-date member sync, and if that "
                       "does not help, start a repair of the storage there",
                       name,
                       result == MSY_TAKE_BASELESS  ? "needs an object that is missing"
                       : result == MSY_TAKE_REFUSED ? "has changes that this node cannot accept"
                                                    : "is damaged, or its key is missing");
    }
}

static void scan_judge(const struct log_scan *scan, size_t index)
{
    const struct msy_storage_state *state = scan->storage->state;
    const struct msy_log_reading *reading = &scan->readings[index];
    const struct msy_party *sender = msy_audience_find(&state->audience, reading->sender);
    uint8_t *flags = &scan->known[index].flags;
    if (reading->result == MSY_TAKE_APPLIED || reading->result == MSY_TAKE_ABANDONED ||
        (reading->result == MSY_TAKE_UNFINISHED && sender != NULL && sender->is_excluded &&
         msy_get_be64(scan->known[index].erasures) < scan->storage->erasures)) {
        *flags = MSY_KNOWN_APPLIED | MSY_KNOWN_SETTLED | (reading->is_plain ? MSY_KNOWN_PLAIN : 0) |
                 (reading->is_from_spare ? MSY_KNOWN_DAMAGED : 0);
    } else if (reading->result == MSY_TAKE_UNREAD || scan->known[index].name.is_head == 0) {
        return;
    } else if ((*flags & MSY_KNOWN_APPLIED) != 0) {
        *flags |= MSY_KNOWN_DAMAGED;
    } else {
        const bool is_ignored = /* Only a device without access may be. */
            state->view.member &&
            (sender != NULL ? sender->is_excluded : reading->result == MSY_TAKE_REFUSED);
        *flags &= (uint8_t) ~(MSY_KNOWN_SPENT | MSY_KNOWN_NEEDED);
        *flags |= !reading->may_have_news ? MSY_KNOWN_SPENT : is_ignored ? 0 : MSY_KNOWN_NEEDED;
        if (!is_ignored) {
            scan_complain(scan, index);
        }
    }
}

static meshsync_status scan_apply(struct log_scan *scan)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t received = UINT64_MAX; received != scan->storage->received;) {
        received = scan->storage->received;
        for (size_t i = 0; i < scan->count && status == MESHSYNC_OK; i++) {
            const enum msy_log_result result = scan->readings[i].result;
            if ((scan->known[i].flags & MSY_KNOWN_SETTLED) == 0 &&
                (result == MSY_TAKE_UNREAD || result == MSY_TAKE_BASELESS ||
                 result == MSY_TAKE_REFUSED)) {
                status = msy_log_reader_take(&scan->reader, &scan->known[i], &scan->readings[i]);
                scan->readings[i].result =
                    status == MESHSYNC_OK ? scan->readings[i].result : MSY_TAKE_UNREAD;
            }
        }
    }
    return status;
}

static meshsync_status scan_round(struct log_scan *scan, meshsync_error *error)
{
    struct msy_storage *storage = scan->storage;
    scan->readings = msy_new_array(storage->alloc, scan->count + 1, sizeof *scan->readings);
    if (scan->readings == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (size_t i = 0; i < scan->count; i++) {
        msy_buf_init(&scan->readings[i].note, storage->alloc, MSY_PARCEL_NOTE_BYTES_MAX);
    }
    msy_error_clear(&storage->state->unusable);
    const meshsync_status applied = scan_apply(scan); /* Keep what came before a failure. */
    meshsync_status status = msy_storage_look(storage, error);
    status = status == MESHSYNC_OK ? msy_keys_confirm_timely(storage, error) : status;
    status = status == MESHSYNC_OK ? scan_count(scan) : status;
    msy_relay_view_close(&storage->state->view);
    for (size_t i = 0; i < scan->count; i++) {
        /* Until the whole log is read, a sender may only seem to be no member. */
        if (status == MESHSYNC_OK && (applied == MESHSYNC_OK || scan->readings[i].note.len == 0)) {
            scan_judge(scan, i);
        }
        msy_buf_fini(&scan->readings[i].note);
    }
    msy_free(storage->alloc, scan->readings, (scan->count + 1) * sizeof *scan->readings);
    return status == MESHSYNC_OK ? applied : status;
}

/* A listing is no snapshot. During a compaction, it can miss both an envelope and its replacement.
 * The next listing then shows that older envelopes have vanished, so there are always two. */
static meshsync_status scan_run(struct log_scan *scan, meshsync_error *error)
{
    struct msy_storage_state *state = scan->storage->state;
    bool has_other_keys = false, was_whole = false;
    for (int round = 0; round < SCAN_ROUNDS_MAX; round++) {
        meshsync_status status = scan_list(scan, error);
        if (status == MESHSYNC_OK && round == 0 && !state->has_read) {
            status = msy_storage_time_read(scan->storage, error);
        }
        const bool is_fresh = state->ledger.held.news.count == 0;
        const bool is_steady = round > 0 && !scan->has_lost;
        if (status != MESHSYNC_OK ||
            (is_steady && was_whole && !scan->has_grown && !has_other_keys)) {
            return status;
        }
        /* A key is written before its envelopes, so it is listed after them. */
        has_other_keys = false;
        status = msy_keys_read(scan->storage, &has_other_keys, error);
        status = status == MESHSYNC_OK ? scan_round(scan, error) : status;
        if (is_fresh) { /* All senders were judged by the latest revocations. */
            memcpy(state->ledger.at.revoked, state->view.revoked, 32);
        }
        const bool is_whole = state->unusable.status == MESHSYNC_OK && scan->count > 0;
        const bool is_same = !scan->has_grown && !has_other_keys;
        /* A usable log is accepted after a few rounds even if it still grows, so that busy writers
         * cannot hold up a reader. An unusable one is reported only once it has stopped
         * changing. */
        if (status != MESHSYNC_OK ||
            (is_steady && (is_whole ? was_whole && (is_same || round > SCAN_ROUNDS_SURE)
                                    : is_same && round > SCAN_ROUNDS_SURE))) {
            return status;
        }
        was_whole = is_whole;
    }
    return msy_fail(error, MESHSYNC_E_BUSY, "the storage's log keeps changing; try again");
}

/* Reads the log, and sets *is_proven unless values arrived redacted without their erasure. */
static meshsync_status scan_and_prove(struct log_scan *scan, bool *is_proven, meshsync_error *error)
{
    static const uint8_t doubt = MSY_RELAY_DOUBT;
    meshsync_space *space = scan->storage->space;
    struct msy_relay_view *view = &scan->storage->state->view;
    uint8_t revoked[sizeof view->revoked];
    memcpy(revoked, view->revoked, sizeof revoked);
    const meshsync_status scanned = scan_run(scan, error);
    meshsync_status status = msy_relay_view_open(view, error);
    /* A device may have proven its redactions with changes that its revocation now excludes. */
    if (status == MESHSYNC_OK && memcmp(revoked, view->revoked, sizeof revoked) != 0 &&
        msy_store_has_excluded(view->log.txn)) {
        msy_relay_view_close(view);
        status = msy_relay_submit(space, MSY_REPLICA_RELAY, msy_bytes(&doubt, 1), error);
        status = status == MESHSYNC_OK ? msy_relay_view_open(view, error) : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_unproven_check(view->log.txn, space->id, UINT64_MAX);
        *is_proven = status == MESHSYNC_OK;
        status = status == MESHSYNC_E_BUSY ? MESHSYNC_OK : status;
    }
    msy_relay_view_close(view);
    return status == MESHSYNC_OK ? scanned : status;
}

meshsync_status msy_storage_log_read(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    struct log_scan scan = {.storage = storage};
    const uint64_t received = storage->received;
    bool is_proven = false;
    msy_relay_view_close(&state->view);
    msy_log_reader_init(&scan.reader, storage, error);
    meshsync_status status = scan_and_prove(&scan, &is_proven, error);
    if (status == MESHSYNC_OK && !is_proven && storage->received > received) {
        msy_storage_log_rewind(&state->ledger); /* An applied envelope may have the values. */
        status = scan_and_prove(&scan, &is_proven, error);
    }
    if (status == MESHSYNC_OK && !is_proven && state->unusable.status == MESHSYNC_OK) {
        (void)msy_fail(&state->unusable, MESHSYNC_E_STORE_CORRUPT,
                       "values arrived as erased without their erasure; withdraw the storage "
                       "credentials of revoked devices, and repair the storage on another member");
    }
    msy_log_reader_fini(&scan.reader);
    return status;
}
