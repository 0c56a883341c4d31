/* SPDX-License-Identifier: Apache-2.0 */
/* Appends access records to a permission snapshot. Each step returns false if the record needs a
 * full evaluation. */
#include "access/permissions_append.h"

#include "access/permissions_data.h"
#include "base/dynamic_array.h"

struct append {
    struct msy_perms *perms;
    struct msy_records_source from;
    uint32_t number; /* Of `record`. */
    struct msy_records_entry *record;
};

/* Lists a key, unless it is listed already. Both arrays must have capacity for it. */
static bool append_key(uint8_t (*keys)[32], uint32_t *order, uint32_t *count, const uint8_t key[32])
{
    uint32_t rank = 0;
    if (msy_perms_rank(keys, order, *count, key, &rank)) {
        return false;
    }
    msy_array_open_gap(order, *count, rank, sizeof *order);
    order[rank] = *count;
    memcpy(keys[(*count)++], key, sizeof *keys);
    return true;
}

static bool append_device(struct msy_perms *perms, const uint8_t id[32], uint32_t *device)
{
    *device = perms->devices_count;
    perms->answers[*device] =
        (struct perms_device){.about_first = perms->about_count, .steady = true};
    return msy_array_grow(perms->alloc, &perms->devices, &perms->devices_cap, *device + 1,
                          sizeof *perms->devices) &&
           append_key(perms->devices, perms->device_order, &perms->devices_count, id) &&
           msy_perms_add_placeholder(perms, *device) == MESHSYNC_OK;
}

static bool append_place(const struct append *at, uint32_t number)
{
    return msy_perms_place(at->perms, at->from.txn, at->from.space, number) == MESHSYNC_OK;
}

static bool append_convert(const struct append *at)
{
    uint32_t author = 0;
    return msy_perms_find(at->perms, at->record->author, &author) != NULL &&
           msy_perms_convert(at->perms, at->from.txn, at->from.space, at->number) == MESHSYNC_OK &&
           !at->perms->dangling && append_place(at, at->number);
}

static bool append_evaluate(const struct append *at)
{
    msy_perms_set_input(at->perms, at->number + 1);
    return msy_rules_extend(at->perms->rules, &at->perms->input);
}

static bool append_invitation(const struct append *at)
{
    struct msy_perms *perms = at->perms;
    at->record->open_ms = at->record->time_ms;
    perms->tickets[perms->keys_count] =
        (struct perms_ticket){.uses = at->record->uses, .made = at->number + 1, .records = 1};
    return msy_perms_names_ticket(at->record->subject) &&
           msy_array_grow(perms->alloc, &perms->keys, &perms->keys_cap, perms->keys_count + 1,
                          sizeof *perms->keys) &&
           append_key(perms->keys, perms->key_order, &perms->keys_count, at->record->subject) &&
           append_convert(at) && append_evaluate(at);
}

static bool append_member(const struct append *at)
{
    struct msy_perms *perms = at->perms;
    struct perms_ticket *ticket = msy_perms_ticket(perms, at->record->subject);
    uint32_t device = 0;
    if (ticket == NULL || !append_device(perms, at->record->author, &device) ||
        !append_convert(at) || !append_evaluate(at)) {
        return false;
    }
    perms->answers[device].joined = at->number + 1;
    perms->answers[device].now = msy_rules_may(perms->rules, device, NULL);
    ticket->guests += 1;
    ticket->joined_ms =
        at->record->time_ms > ticket->joined_ms ? at->record->time_ms : ticket->joined_ms;
    return true;
}

/* ---- Decisions ---- */

struct append_search {
    const struct msy_records_entry *records;
    const struct msy_records_dot *dot;
};

static int append_order(const void *number, const void *sought)
{
    const struct append_search *search = sought;
    return msy_records_order(&search->records[*(const uint32_t *)number].dot, search->dot);
}

/* Finds the position of a dot among the decisions about a device. *rank is a guess on entry. */
static bool append_find(const struct msy_perms *perms, const struct perms_device *device,
                        const struct msy_records_dot *dot, uint32_t *rank)
{
    const struct append_search search = {perms->source.records, dot};
    const uint32_t *about = perms->about + device->about_first;
    return (*rank < device->about_count && append_order(&about[*rank], &search) == 0) ||
           msy_array_find(about, device->about_count, sizeof *about, &search, append_order, rank);
}

/* Checks that the decision supersedes exactly the earlier ones about its device, so that their
 * order never matters. Replaces its list by the flag. */
static bool append_supersede(const struct append *at, const struct perms_device *device)
{
    const struct msy_perms *perms = at->perms;
    struct msy_records_entry *record = at->record;
    bool *listed = msy_new_array(perms->alloc, device->about_count + 1u, sizeof *listed);
    bool all = listed != NULL && record->kills_count == device->about_count;
    for (uint32_t i = 0, rank = 0; i < record->kills_count && all; i++, rank++) {
        all = append_find(perms, device, &perms->source.kills[record->kills_first + i], &rank) &&
              !listed[rank] &&
              perms->source.records[perms->about[device->about_first + rank]].lsn < record->lsn;
        listed[rank] = true;
    }
    msy_free(perms->alloc, listed, (device->about_count + 1u) * sizeof *listed);
    record->kills_earlier = record->kills_count > 0;
    record->kills_first = record->kills_count = 0;
    return all;
}

/* Lists the decision with the others about its device, and counts the use of its ticket. */
static void append_about(const struct append *at, uint32_t subject)
{
    struct msy_perms *perms = at->perms;
    struct perms_device *device = &perms->answers[subject];
    struct perms_ticket *ticket = msy_perms_ticket(perms, at->record->invite);
    for (uint32_t i = 0; i < device->about_count && ticket != NULL; i++) {
        const uint8_t *used = perms->source.records[perms->about[device->about_first + i]].invite;
        ticket = memcmp(used, at->record->invite, sizeof at->record->invite) == 0 ? NULL : ticket;
    }
    if (ticket != NULL) {
        ticket->used += 1;
    }
    uint32_t rank = 0;
    (void)append_find(perms, device, &at->record->dot, &rank);
    msy_array_open_gap(perms->about, perms->about_count++, device->about_first + rank,
                       sizeof *perms->about);
    perms->about[device->about_first + rank] = at->number;
    device->about_count += 1;
    device->steady = device->steady && at->record->from_count == 0;
    for (uint32_t i = subject + 1; i < perms->devices_count; i++) {
        perms->answers[i].about_first += 1;
    }
}

static bool append_decision(const struct append *at)
{
    struct msy_perms *perms = at->perms;
    uint32_t subject = 0;
    if (msy_perms_find(perms, at->record->subject, &subject) == NULL &&
        !append_device(perms, at->record->subject, &subject)) {
        return false;
    }
    struct perms_device *device = &perms->answers[subject];
    const uint32_t chains = perms->chains_count;
    bool good = append_supersede(at, device) && append_convert(at) && !device->has_issued &&
                !device->rejoined;
    for (uint32_t i = chains; i < perms->chains_count && good; i++) {
        good = perms->chains[i].device == subject;
    }
    if (!good || (device->joined != 0 && !append_place(at, device->joined - 1)) ||
        !append_evaluate(at)) {
        return false;
    }
    append_about(at, subject);
    device->now = msy_rules_may(perms->rules, subject, NULL);
    if (!device->now.member) { /* Its grant may have approved a late join. */
        perms->sets_none_late = 0;
    }
    return true;
}

/* ---- Changes ---- */

static bool append_change(struct append *at, uint64_t lsn)
{
    struct msy_perms *perms = at->perms;
    struct msy_records *list = &perms->source;
    const struct msy_records before = *list;
    struct msy_record logged;
    /* A refused commit leaves its LSN to another change. Each record adds one device or key at
     * most, so those fit if the records do. */
    bool good = msy_history_record_raw(at->from.txn, lsn, &logged) == MESHSYNC_OK &&
                logged.space == at->from.space &&
                msy_records_append(list, &at->from, lsn) == MESHSYNC_OK &&
                list->records_count > before.records_count &&
                list->records_count <= perms->cap.records && list->tips_count <= perms->cap.tips;
    for (at->number = before.records_count; at->number < list->records_count && good;
         at->number++) {
        at->record = &list->records[at->number];
        switch (at->record->type) {
        case MSY_RULES_DECISION: good = append_decision(at); break;
        case MSY_RULES_INVITATION: good = append_invitation(at); break;
        case MSY_RULES_MEMBER: good = append_member(at); break;
        }
    }
    list->kills_count = before.kills_count;
    perms->sets_known &= perms->sets_none_late;
    if (!good) {
        msy_records_truncate(list, &before);
    }
    return good;
}

/* False if a repair or a rollback may have replaced the snapshot's records. */
static bool append_fits_log(const struct msy_perms *perms, struct msy_store_txn *txn)
{
    const struct msy_records_entry *newest = &perms->source.records[perms->newest];
    struct msy_record logged;
    return perms->repairs != UINT64_MAX && perms->repairs == msy_perms_repairs(txn) &&
           msy_history_record_raw(txn, newest->lsn, &logged) == MESHSYNC_OK &&
           msy_get_be64(logged.hash) == newest->dot.ref.hash_prefix;
}

bool msy_perms_advance(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                       struct msy_sig_cache *verified, const struct msy_access_recent *recent)
{
    struct msy_space_row_descriptor row;
    struct append at = {.perms = perms,
                        .from = {txn, space, row.id, perms->source.label, verified, NULL}};
    uint32_t next = 1;
    while (next < recent->count && recent->lsns[next - 1] != perms->source.lsn) {
        next += 1;
    }
    bool good = next < recent->count && !perms->dangling && perms->source.records_count > 0 &&
                append_fits_log(perms, txn) && msy_access_row(txn, space, &row) == MESHSYNC_OK;
    for (; next < recent->count && good; next++) {
        good = append_change(&at, recent->lsns[next]);
    }
    msy_wipe(&row, sizeof row);
    return good;
}

const uint8_t *msy_perms_next_affected(const struct msy_perms *before,
                                       const struct msy_perms *after, uint32_t *next)
{
    if (before == NULL || after->built_lsn > before->source.lsn ||
        after->source.lsn <= before->source.lsn || after->repairs != before->repairs) {
        return msy_perms_device(after, (*next)++);
    }
    while (before->source.records_count + *next < after->source.records_count) {
        const struct msy_records_entry *record =
            &after->source.records[before->source.records_count + (*next)++];
        if (record->type != MSY_RULES_INVITATION) {
            return record->type == MSY_RULES_DECISION ? record->subject : record->author;
        }
    }
    return NULL;
}
