/* SPDX-License-Identifier: Apache-2.0 */
/* Evaluates the changes of a space against a permission snapshot. */
#include "replica/access_scan.h"

#include "access/permissions_append.h"
#include "base/dynamic_array.h"
#include "base/error.h"
#include "replica/access_required_rights.h"
#include "replica/common.h"

enum { SCAN_EDITS = MSY_ACTION_WRITE | MSY_ACTION_DELETE };
/* Looking up a change or an epoch takes about as long as parsing this many bytes. */
enum { SCAN_LOOKUP_BYTES = 2048 };

void msy_access_scan_init(struct msy_access_scan *scan, struct msy_replica *replica,
                          struct msy_space_state *space)
{
    *scan = (struct msy_access_scan){.replica = replica, .space = space, .budget_bytes = INT64_MAX};
    msy_vector_init(&scan->vector, replica->alloc);
}

void msy_access_scan_fini(struct msy_access_scan *scan)
{
    struct msy_alloc *alloc = scan->replica->alloc;
    msy_free(alloc, scan->devices, scan->devices_cap * sizeof *scan->devices);
    msy_free(alloc, scan->marks, scan->marks_cap * sizeof *scan->marks);
    msy_vector_fini(&scan->vector);
}

/* Charges a lookup to the budget. Returns false if the scan must pause instead. */
static bool scan_spend(struct msy_access_scan *scan)
{
    scan->budget_bytes -= SCAN_LOOKUP_BYTES;
    return scan->budget_bytes >= 0;
}

meshsync_error *msy_access_scan_alarm(const struct msy_access_scan *scan)
{
    struct msy_replica_effect *effect = msy_replica_effect(scan->replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return NULL;
    }
    effect->space = scan->space->number;
    return &effect->error;
}

/* ---- Evaluating one change ---- */

/* Returns the rights that the author of `change` needs, or 0 if the change is always authorized. */
static uint32_t scan_needs(const struct msy_change *change)
{
    uint32_t needs = 0;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        const bool takes = (op->kind == MSY_OP_ERASE && op->form == MSY_OP_INTACT) ||
                           op->kind == MSY_OP_CLEAR || op->kind == MSY_OP_RESET;
        if (op->form != MSY_OP_DROPPED) {
            needs |= msy_powers_needed(change->collections[op->collection], op->path, takes);
        }
    }
    return needs;
}

/* Returns true if the changes of `device` are provisionally treated as authorized. This happens
 * only while this node is joining. It applies to this node's own device and to any device that this
 * node invited. */
static bool scan_is_provisional(const struct msy_access_scan *scan, const uint8_t device[32])
{
    return scan->joining && !msy_perms_now(scan->after, device).member &&
           (memcmp(device, msy_identity_public(scan->replica->identity), 32) == 0 ||
            msy_guests_has(scan->after, MSY_GUESTS_EXPECTED, device));
}

meshsync_status msy_access_scan_mark(struct msy_access_scan *scan, uint64_t lsn, bool authorized)
{
    if (!msy_array_grow(scan->replica->alloc, &scan->marks, &scan->marks_cap, scan->marks_count + 1,
                        sizeof *scan->marks)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    scan->marks[scan->marks_count++] = (struct msy_exclusion){.lsn = lsn, .authorized = authorized};
    return MESHSYNC_OK;
}

meshsync_status msy_access_scan_is_sealed(const struct msy_access_scan *scan, uint64_t lsn,
                                          struct msy_tip *tip, bool *sealed)
{
    struct msy_ref ref;
    *sealed = false;
    const meshsync_status status = msy_replica_ref(scan->replica, lsn, &ref);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *tip = (struct msy_tip){.actor = ref.actor, .seq = ref.seq};
    msy_put_be64(tip->hash, ref.hash_prefix);
    return msy_pins_sealed(scan->replica->txn, scan->space->number, tip, sealed);
}

/* Evaluates whether the change at `lsn` is authorized. If the result differs from the stored
 * result, queues an update. */
static meshsync_status scan_evaluate(struct msy_access_scan *scan, uint64_t lsn,
                                     struct msy_rules_answer answer)
{
    struct msy_replica *replica = scan->replica;
    struct msy_record record;
    const uint32_t powers = msy_powers_granted(scan->after, answer);
    bool counts = powers == MSY_POWERS_ALL;
    bool counted = true;
    bool sealed = false;
    struct msy_tip tip;
    meshsync_status status =
        msy_history_authorized(replica->txn, scan->space->number, lsn, &counted);
    if (status == MESHSYNC_OK && !counts) {
        status = msy_access_scan_is_sealed(scan, lsn, &tip, &sealed);
        status = status == MESHSYNC_OK ? msy_history_record(replica->txn, lsn, &record) : status;
        if (status == MESHSYNC_OK && msy_record_is_stub(&record)) {
            bool *noted = sealed ? &scan->overtaken : &scan->lost;
            *noted = *noted || (powers & SCAN_EDITS) != SCAN_EDITS;
            return MESHSYNC_OK;
        }
        if (status == MESHSYNC_OK) {
            scan->budget_bytes -= (int64_t)record.change.len;
            status = msy_change_parse(&replica->change, record.change, NULL);
        }
        if (status == MESHSYNC_OK) {
            const uint32_t needs = scan_needs(&replica->change);
            counts = (powers & needs) == needs;
            const bool lacks =
                msy_record_lacks_ops(&record) && (!counts || (powers & SCAN_EDITS) == 0);
            scan->lost = scan->lost || (counted && lacks && !sealed);
            scan->overtaken = scan->overtaken || (sealed && (lacks || !counts));
        }
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) { /* Everything is re-evaluated after the repair. */
        scan->unreadable = true;
        return MESHSYNC_OK;
    }
    counts = counts || sealed;
    return status != MESHSYNC_OK || counts == counted ? status
                                                      : msy_access_scan_mark(scan, lsn, counts);
}

/* ---- Existing changes ---- */

static int scan_order_devices(const void *a, const void *b)
{
    return memcmp(a, b, 32);
}

meshsync_status msy_access_scan_add_device(struct msy_access_scan *scan, const uint8_t device[32])
{
    uint32_t at = 0;
    if (msy_array_find(scan->devices, scan->devices_count, sizeof *scan->devices, device,
                       scan_order_devices, &at)) {
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(scan->replica->alloc, &scan->devices, &scan->devices_cap,
                        scan->devices_count + 1, sizeof *scan->devices)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(scan->devices, scan->devices_count++, at, sizeof *scan->devices);
    memcpy(scan->devices[at], device, sizeof *scan->devices);
    return MESHSYNC_OK;
}

/* Lists the devices whose permissions differ between the two snapshots. The newer snapshot contains
 * every device of the older snapshot. */
static meshsync_status scan_compare(struct msy_access_scan *scan)
{
    const uint8_t *device = NULL;
    uint32_t next = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (device = msy_perms_next_affected(scan->before, scan->after, &next)) != NULL) {
        if (scan->before == NULL || !msy_perms_same(scan->before, scan->after, device) ||
            (scan->space->perms_forked && !msy_perms_steady(scan->after, device))) {
            status = msy_access_scan_add_device(scan, device);
        }
    }
    return status;
}

/* Evaluates the changes of `chain` whose sequence numbers are greater than `behind` and at most
 * `last`. The device must have the same permissions throughout this range. */
static meshsync_status scan_range(struct msy_access_scan *scan, const uint8_t device[32],
                                  const struct msy_actor *chain, uint64_t behind, uint64_t last)
{
    const struct msy_rules_answer now = msy_perms_at(scan->after, device, chain, last);
    const uint32_t powers = msy_powers_granted(scan->after, now);
    meshsync_status status = MESHSYNC_OK;
    if (powers == MSY_POWERS_ALL && !msy_store_has_excluded(scan->replica->txn)) {
        return MESHSYNC_OK; /* Every change in the range was authorized and still is, so skip the
                               range. */
    }
    if (scan->before != NULL && !scan->space->perms_forked) { /* After a fork, the snapshots' chains
                                                                 are not comparable. */
        const struct msy_rules_answer then = msy_perms_at(scan->before, device, chain, last);
        if (then.member == now.member && msy_powers_granted(scan->before, then) == powers) {
            return MESHSYNC_OK;
        }
    }
    const bool overtaken = scan->overtaken;
    uint64_t next = scan->seq_next != 0 ? scan->seq_next : behind + 1;
    const uint32_t mark = msy_store_mark(scan->replica->txn);
    while (next <= last && status == MESHSYNC_OK && scan_spend(scan)) {
        msy_store_release(scan->replica->txn, mark);
        uint64_t seq = next;
        uint64_t lsn = 0;
        status = msy_history_find(scan->replica->txn, scan->space->number, chain, seq, NULL, &lsn);
        if (status == MESHSYNC_E_FORGOTTEN) { /* Only sealed changes are discarded. */
            scan->overtaken = scan->overtaken || (powers & SCAN_EDITS) != SCAN_EDITS;
            status =
                msy_history_stored_from(scan->replica->txn, scan->space->number, chain, &seq, &lsn);
        }
        if (status == MESHSYNC_OK && seq <= last) {
            status = scan_evaluate(scan, lsn, now);
        }
        next = seq + 1;
    }
    status = status == MESHSYNC_OK && next <= last ? MESHSYNC_E_BUSY : status;
    scan->seq_next = status == MESHSYNC_E_BUSY ? next : 0;
    /* Without the earlier permissions, a reader's discarded records look like discarded writes. */
    scan->overtaken = scan->before == NULL && now.member ? overtaken : scan->overtaken;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_access_scan_alarm_overtaken(const struct msy_access_scan *scan,
                                                const uint8_t device[32])
{
    meshsync_error *error = msy_access_scan_alarm(scan);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(
        error, MESHSYNC_E_REFUSED,
        "a snapshot of \"%s\" sealed writes of %016llx that an access decision excludes, "
        "so they stay: undo them by device or, once compacted, undo to a tag or rewrite the keys",
        scan->space->row.name, (unsigned long long)msy_get_be64(device));
    return MESHSYNC_OK;
}

/* Re-evaluates the authorization of the changes of `device`, from `tip` backward through the
 * device's epochs. */
static meshsync_status scan_walk(struct msy_access_scan *scan, const uint8_t device[32],
                                 struct msy_tip tip)
{
    struct msy_epoch epoch;
    meshsync_status status = MESHSYNC_OK;
    for (;;) {
        scan->tip = tip;
        if (!scan_spend(scan)) {
            return MESHSYNC_E_BUSY;
        }
        status = msy_history_epoch(scan->replica->txn, scan->space->number, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || memcmp(epoch.device, device, sizeof epoch.device) != 0) {
            return status;
        }
        while (tip.seq >= epoch.first_seq && status == MESHSYNC_OK) {
            uint64_t behind = epoch.first_seq - 1;
            uint64_t cut = msy_perms_cutoff(scan->after, device, &tip.actor, tip.seq);
            behind = cut > behind ? cut : behind;
            if (scan->before != NULL) {
                cut = msy_perms_cutoff(scan->before, device, &tip.actor, tip.seq);
                behind = cut > behind ? cut : behind;
            }
            scan->tip = tip;
            status = scan_range(scan, device, &tip.actor, behind, tip.seq);
            tip.seq = behind;
        }
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            return status;
        }
        tip = epoch.predecessor;
    }
}

/* Returns true if this node has only now learned that a snapshot seals a device's changes up to
 * `tip` against a decision. A new copy has no earlier permissions, so the current copy is asked. */
static bool scan_is_news(const struct msy_access_scan *scan, const struct msy_tip *tip)
{
    struct msy_store_txn *txn = scan->replica->txn;
    const struct msy_space_state *current =
        scan->space->hidden ? msy_replica_current(scan->replica, scan->space->first) : NULL;
    bool sealed = false;
    if (scan->before != NULL || current == NULL || current->row.joining) {
        return scan->before != NULL;
    }
    return msy_pins_sealed(txn, current->number, tip, &sealed) == MESHSYNC_OK && !sealed;
}

/* Returns true if the only devices whose permissions differ were strangers before this batch. Their
 * earlier changes would be excluded, so they have none if nothing is excluded. Those in this
 * batch are left to msy_access_scan_new(). A join thus does not read every actor's first change. */
static bool scan_finds_only_newcomers(const struct msy_access_scan *scan)
{
    bool only = scan->before != NULL && !scan->space->row.joining && !scan->space->hidden &&
                !scan->space->perms_forked && !msy_store_has_excluded(scan->replica->txn);
    for (uint32_t i = 0; i < scan->devices_count && only; i++) {
        struct msy_access access;
        msy_perms_why(scan->before, scan->devices[i], &access);
        only =
            access.why == MSY_ACCESS_STRANGER && msy_perms_steady(scan->before, scan->devices[i]);
    }
    return only;
}

meshsync_status msy_access_scan_old(struct msy_access_scan *scan)
{
    struct msy_store_txn *txn = scan->replica->txn;
    struct msy_epoch epoch;
    uint32_t at = 0;
    meshsync_status status = scan->vector.count == 0 ? scan_compare(scan) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && scan->vector.count == 0 && scan->devices_count > 0 &&
        !scan_finds_only_newcomers(scan)) {
        status = msy_history_vector(txn, scan->space->number, &scan->vector);
    }
    while (scan->vector_next < scan->vector.count && status == MESHSYNC_OK) {
        const struct msy_tip *last = &scan->vector.tips[scan->vector_next];
        status = msy_history_epoch(txn, scan->space->number, &last->actor, &epoch);
        if (status == MESHSYNC_OK &&
            msy_array_find(scan->devices, scan->devices_count, sizeof *scan->devices, epoch.device,
                           scan_order_devices, &at) &&
            !scan_is_provisional(scan, epoch.device)) {
            status = scan_walk(scan, epoch.device, scan->tip.seq != 0 ? scan->tip : *last);
            if (status == MESHSYNC_OK && scan->overtaken && !scan->repeated &&
                scan_is_news(scan, last)) {
                status = msy_access_scan_alarm_overtaken(scan, epoch.device);
            }
        }
        if (status == MESHSYNC_OK) {
            scan->vector_next += 1;
            scan->tip.seq = 0;
            scan->overtaken = false;
        }
    }
    return status;
}

/* ---- New changes ---- */

meshsync_status msy_access_scan_new(struct msy_access_scan *scan)
{
    struct msy_replica *replica = scan->replica;
    meshsync_status status = MESHSYNC_OK;
    while (scan->new_next < scan->space->unevaluated_count && status == MESHSYNC_OK) {
        if (!scan_spend(scan)) {
            return MESHSYNC_E_BUSY;
        }
        const uint64_t lsn = scan->space->unevaluated[scan->new_next++];
        uint8_t device[32];
        struct msy_record record;
        struct msy_tip tip;
        status = msy_history_follow(replica->txn, scan->space->number, lsn, &record);
        if (status == MESHSYNC_E_FORGOTTEN) {
            status = MESHSYNC_OK;
            continue;
        }
        if (status == MESHSYNC_OK) {
            status = msy_control_header(&record, &replica->scratch_header);
        }
        if (status == MESHSYNC_E_STORE_CORRUPT) {
            scan->unreadable = true;
            status = MESHSYNC_OK;
            continue;
        }
        if (status != MESHSYNC_OK) {
            continue;
        }
        tip.actor = replica->scratch_header.actor;
        tip.seq = replica->scratch_header.seq;
        memcpy(tip.hash, record.hash, sizeof tip.hash);
        status = msy_replica_device(replica, scan->space->number, &tip.actor, device);
        if (status == MESHSYNC_OK) {
            status = msy_history_resolve_tip(replica->txn, scan->space->number, &tip);
        }
        if (status == MESHSYNC_OK && !scan_is_provisional(scan, device)) {
            status =
                scan_evaluate(scan, lsn, msy_perms_at(scan->after, device, &tip.actor, tip.seq));
        }
    }
    return status;
}
