/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which sources close a gap in a space's history. */
#include "access/catch_up.h"

#include "access/last_change.h"
#include "access/membership.h"
#include "access/storage_record.h"
#include "secure/crypto.h"
#include "secure/succession.h"

static bool gap_has_heard(const struct msy_history_gap *gap, const uint8_t *device)
{
    bool found = false;
    for (uint32_t i = 0; i < gap->heard_count && !found; i++) {
        found = memcmp(gap->heard[i], device, sizeof gap->heard[i]) == 0;
    }
    return found;
}

static meshsync_status gap_self(const struct msy_gap_space *space, uint8_t self[32])
{
    meshsync_bytes owner = {NULL, 0};
    const meshsync_status status =
        msy_store_get(space->txn, MSY_TABLE_META, msy_key_name(MSY_META_IDENTITY), &owner);
    if (status == MESHSYNC_OK && owner.len == 32) {
        memcpy(self, owner.data, owner.len);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Advances `device` to the next member that has neither reported nor departed, or returns E_END. */
static meshsync_status gap_find_member(const struct msy_gap_space *space,
                                       const struct msy_last_changes *changes,
                                       const struct msy_history_gap *gap, uint8_t device[32])
{
    uint8_t self[32] = {0};
    meshsync_status status = gap_self(space, self);
    while (status == MESHSYNC_OK &&
           (status = msy_access_next(space->txn, space->number, device)) == MESHSYNC_OK) {
        struct msy_access access = {.member = false};
        if (memcmp(device, self, sizeof self) != 0 && !gap_has_heard(gap, device)) {
            status = msy_perms_cache_may(space->perms, space->txn, space->number, device, &access);
        }
        if (status == MESHSYNC_OK && access.member && access.why != MSY_ACCESS_RECOVERY &&
            !access.read_key) {
            struct msy_last_change last;
            status = msy_last_change_of(changes, device, &last);
            if (!last.departed) { /* A departure follows everything that the device had. */
                break;
            }
        }
    }
    return status;
}

/* Returns OK if the space has a relay or a storage, and E_END if not. */
static meshsync_status gap_find_relay(const struct msy_gap_space *space, const char **name)
{
    struct msy_relay_place place = {.address = ""};
    struct msy_storage_place storage = {.url = ""};
    struct msy_perms *perms = NULL;
    uint32_t first = 0;
    bool recorded = false;
    meshsync_status status = msy_space_first(space->txn, space->number, &first);
    if (status == MESHSYNC_OK) {
        status = msy_perms_cache_get(space->perms, space->txn, space->number, &perms);
    }
    if (status == MESHSYNC_OK) {
        status = msy_relay_place_of(space->txn, first, perms, &place, &recorded);
    }
    status =
        status == MESHSYNC_OK ? msy_storage_url_of(space->txn, first, perms, &storage) : status;
    *name = place.address[0] == '\0' && storage.url[0] != '\0' ? "the storage" : "the relay";
    return status == MESHSYNC_OK && place.address[0] == '\0' && storage.url[0] == '\0'
               ? MESHSYNC_E_END
               : status;
}

/* Replaces a key with the first one of its device. */
static meshsync_status gap_first_key(const struct msy_gap_space *space, uint8_t key[32])
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && i < MSY_SUCCESSION_LINKS_MAX; i++) {
        status = msy_access_previous(space->txn, space->number, key);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Lists the first keys of this device and of those that have written since the gap opened. A change
 * follows all that its author had, so it serves as a report that crosses hubs and relays. */
static meshsync_status gap_list_writers(const struct msy_gap_space *space, uint64_t since_ms,
                                        struct msy_buf *keys)
{
    struct msy_vector vector;
    uint8_t key[32] = {0};
    msy_vector_init(&vector, space->perms->alloc);
    meshsync_status status = gap_self(space, key);
    status = status == MESHSYNC_OK ? gap_first_key(space, key) : status;
    status = status == MESHSYNC_OK ? msy_buf_append(keys, key, sizeof key) : status;
    if (status == MESHSYNC_OK) {
        status = msy_history_vector(space->txn, space->number, &vector);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && i < vector.count; i++) {
        const struct msy_tip *tip = &vector.tips[i];
        uint64_t lsn = 0, at_ms = 0;
        status = msy_history_find(space->txn, space->number, &tip->actor, tip->seq, NULL, &lsn);
        if (status == MESHSYNC_OK) {
            status = msy_access_author(space->txn, space->number, lsn, key, &at_ms);
        }
        if (status == MESHSYNC_OK && at_ms > since_ms) {
            status = gap_first_key(space, key);
            status = status == MESHSYNC_OK ? msy_buf_append(keys, key, sizeof key) : status;
        } else if (status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_NOT_FOUND ||
                   status == MESHSYNC_E_STORE_CORRUPT) {
            status = MESHSYNC_OK; /* Such a change is no report. */
        }
    }
    msy_vector_fini(&vector);
    return status;
}

meshsync_status msy_gap_find_unheard(const struct msy_gap_space *space,
                                     const struct msy_history_gap *gap, meshsync_catch_up *state)
{
    static const char member[] = "device ";
    const char *relay = NULL;
    struct msy_buf keys;
    uint8_t device[32] = {0};
    uint8_t first[sizeof device];
    if (!msy_gap_is_loss(gap)) {
        return MESHSYNC_OK;
    }
    msy_buf_init(&keys, space->perms->alloc, UINT32_MAX); /* Smaller than the version vector. */
    struct msy_last_changes changes;
    meshsync_status status =
        msy_last_changes_init(&changes, space->perms->alloc, space->txn, space->number);
    status = status == MESHSYNC_OK ? gap_list_writers(space, msy_get_be64(gap->since_ms), &keys)
                                   : status;
    for (bool wrote = true; status == MESHSYNC_OK && wrote;) {
        status = gap_find_member(space, &changes, gap, device);
        memcpy(first, device, sizeof first);
        status = status == MESHSYNC_OK ? gap_first_key(space, first) : status;
        wrote = false;
        for (size_t at = 0; at < keys.len && !wrote; at += sizeof first) {
            wrote = memcmp(keys.data + at, first, sizeof first) == 0;
        }
    }
    msy_buf_fini(&keys);
    msy_last_changes_fini(&changes);
    if (status != MESHSYNC_E_END) {
        memcpy(state->unheard, member, sizeof member);
        msy_hex_encode(state->unheard + strlen(member), device, MSY_GAP_DEVICE_BYTES);
    } else if ((gap->flags & MSY_GAP_MAILBOX_READ) == 0 &&
               (status = gap_find_relay(space, &relay)) != MESHSYNC_E_END) {
        memcpy(state->unheard, relay, strlen(relay) + 1);
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

/* Closes the gap if no source is left that could have more. Damaged records leave it open. */
static meshsync_status gap_settle(const struct msy_gap_space *space, struct msy_history_gap *gap,
                                  uint8_t route)
{
    if (!msy_gap_is_open(gap) || (gap->flags & MSY_GAP_HAS_DATA) == 0 ||
        (gap->flags & MSY_GAP_BEHIND) != 0) {
        return MESHSYNC_OK;
    }
    uint8_t device[32] = {0};
    struct msy_last_changes changes;
    meshsync_status status =
        msy_last_changes_init(&changes, space->perms->alloc, space->txn, space->number);
    status = status == MESHSYNC_OK ? gap_find_member(space, &changes, gap, device) : status;
    msy_last_changes_fini(&changes);
    if (status == MESHSYNC_E_END && (gap->flags & MSY_GAP_MAILBOX_LOST) == 0) {
        const char *name = NULL;
        status = gap_find_relay(space, &name);
    }
    gap->route = status == MESHSYNC_E_END ? route : gap->route;
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

meshsync_status msy_gap_get(const struct msy_gap_space *space, struct msy_history_gap *gap)
{
    uint64_t genesis = 1;
    *gap = (struct msy_history_gap){.flags = MSY_GAP_HAS_DATA};
    if (space->row->detached) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_gap_read(space->txn, space->row->id, gap);
    /* Earlier releases and simulations join without a row. */
    if (status == MESHSYNC_OK && gap->cause == MESHSYNC_GAP_NONE && space->row->joining) {
        status = msy_access_genesis(space->txn, space->number, &genesis);
    }
    if (genesis == 0) {
        *gap = (struct msy_history_gap){.cause = MESHSYNC_GAP_JOINED};
    }
    return status == MESHSYNC_OK ? gap_settle(space, gap, MESHSYNC_ROUTE_ALONE) : status;
}

meshsync_status msy_gap_open(const struct msy_gap_space *space, meshsync_gap cause,
                             uint64_t unix_ms, bool keeps_data)
{
    struct msy_history_gap gap;
    if (cause == MESHSYNC_GAP_NONE || space->row->detached) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        keeps_data ? msy_gap_get(space, &gap) : msy_gap_read(space->txn, space->row->id, &gap);
    const uint8_t flags = keeps_data ? gap.flags & MSY_GAP_HAS_DATA : 0;
    if (!keeps_data && gap.cause != MESHSYNC_GAP_NONE) { /* An earlier copy was erased. */
        cause = MESHSYNC_GAP_REJOINED;
    }
    gap = (struct msy_history_gap){.cause = (uint8_t)cause, .flags = flags};
    msy_put_be64(gap.since_ms, unix_ms);
    status = status == MESHSYNC_OK ? gap_settle(space, &gap, MESHSYNC_ROUTE_ALONE) : status;
    return status == MESHSYNC_OK ? msy_gap_write(space->txn, space->row->id, &gap) : status;
}

meshsync_status msy_gap_open_all(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                 meshsync_gap cause, uint64_t unix_ms)
{
    struct msy_perms_cache perms;
    struct msy_space_row_descriptor row;
    struct msy_gap_space space = {&perms, txn, 0, &row};
    meshsync_status status = MESHSYNC_OK;
    msy_perms_cache_init(&perms, alloc, NULL);
    while (status == MESHSYNC_OK &&
           (status = msy_history_next_space(txn, &space.number, &row)) == MESHSYNC_OK) {
        status = msy_gap_open(&space, cause, unix_ms, true);
    }
    msy_perms_cache_fini(&perms);
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Accounts for a source whose data has arrived. */
static void gap_count(struct msy_history_gap *gap, const struct msy_gap_report *report)
{
    const bool relayed = msy_gap_is_relayed(report);
    const bool needs_no_date =
        gap->cause == MESHSYNC_GAP_JOINED || (relayed && (gap->flags & MSY_GAP_MAILBOX_LOST) == 0);
    gap->flags |= MSY_GAP_HAS_DATA;
    if (msy_gap_is_open(gap) && (report->source == MSY_SOURCE_COMPLETE ||
                                 (report->source == MSY_SOURCE_UNDATED && needs_no_date))) {
        gap->route = report->route;
    }
    if (relayed) {
        gap->flags |= MSY_GAP_MAILBOX_READ;
    } else if (report->source != MSY_SOURCE_UNDATED && report->route != MESHSYNC_ROUTE_ASSUMED &&
               (msy_gap_is_open(gap) || msy_gap_is_loss(gap)) &&
               gap->heard_count < MSY_GAP_HEARD_MAX && !gap_has_heard(gap, report->device)) {
        memcpy(gap->heard[gap->heard_count++], report->device, sizeof report->device);
        gap->flags &= (uint8_t)~MSY_GAP_BEHIND;
    }
}

meshsync_status msy_gap_apply(const struct msy_gap_space *space,
                              const struct msy_gap_report *report, struct msy_history_gap *gap,
                              bool *changed)
{
    uint64_t genesis = 0;
    meshsync_status status = msy_gap_read(space->txn, space->row->id, gap);
    *changed = false;
    if (report->source == MSY_SOURCE_AHEAD) {
        *changed = status == MESHSYNC_OK && gap->route == MESHSYNC_ROUTE_ALONE;
        if (*changed) {
            gap->route = MESHSYNC_ROUTE_NONE;
            gap->flags |= MSY_GAP_BEHIND;
        }
        return status;
    }
    if (status != MESHSYNC_OK || !(msy_gap_is_open(gap) || msy_gap_is_loss(gap)) ||
        space->row->detached) {
        return status;
    }
    const struct msy_history_gap before = *gap;
    if (msy_gap_is_open(gap) && msy_gap_is_relayed(report) &&
        report->source == MSY_SOURCE_INCOMPLETE) {
        gap->flags |= MSY_GAP_MAILBOX_LOST;
    }
    status = msy_access_genesis(space->txn, space->number, &genesis);
    /* Only through bundles can a device get all data and never learn of its admission. */
    if (status == MESHSYNC_OK && genesis != 0 &&
        !(space->row->joining && report->route == MESHSYNC_ROUTE_PEER)) {
        gap_count(gap, report);
        status = gap_settle(space, gap, report->route);
    }
    if (status == MESHSYNC_OK && report->route == MESHSYNC_ROUTE_ASSUMED && !msy_gap_is_open(gap)) {
        meshsync_catch_up state = {.unheard = ""}; /* The route records the user's waiver. */
        status = msy_gap_find_unheard(space, gap, &state);
        const bool waives = state.unheard[0] != '\0' || gap->route == MESHSYNC_ROUTE_ALONE;
        gap->route = waives ? report->route : gap->route;
    }
    *changed = status == MESHSYNC_OK && memcmp(&before, gap, sizeof before) != 0;
    return status;
}
