/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the causal graph of a suffix of the log and answers happened-before queries on it. */
#include "undo/causality.h"

#include "base/dynamic_array.h"
#include "leaf/control.h"

enum { CAUSALITY_NONE = -1 };

void msy_causality_fini(struct msy_causality *seen)
{
    struct msy_alloc *alloc = seen->alloc;
    for (uint32_t i = 0; i < MSY_CAUSALITY_LINES; i++) {
        msy_free(alloc, seen->lines[i].seen, seen->count * sizeof *seen->lines[i].seen);
        seen->lines[i].seen = NULL;
    }
    msy_free(alloc, seen->first, ((size_t)seen->count + 1) * sizeof *seen->first);
    msy_free(alloc, seen->line, seen->count * sizeof *seen->line);
    msy_free(alloc, seen->causes, seen->causes_cap * sizeof *seen->causes);
    msy_free(alloc, seen->tails, seen->tails_cap * sizeof *seen->tails);
    msy_free(alloc, seen->lsns, seen->lsns_cap * sizeof *seen->lsns);
    seen->lsns = NULL;
    seen->first = NULL;
    seen->line = NULL;
    seen->causes = NULL;
    seen->tails = NULL;
}

struct causality_read {
    struct msy_causality *seen;
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_change_header *header; /* Owned: too large for a stack frame. */
};

static int causality_order(const void *item, const void *lsn)
{
    const uint64_t own = *(const uint64_t *)item;
    return (own > *(const uint64_t *)lsn) - (own < *(const uint64_t *)lsn);
}

static bool causality_number(const struct msy_causality *seen, uint64_t lsn, uint32_t *number)
{
    return msy_array_find(seen->lsns, seen->count, sizeof *seen->lsns, &lsn, causality_order,
                          number);
}

/* Lists the space's changes from an LSN on. */
static meshsync_status causality_list(const struct causality_read *at, uint64_t from)
{
    struct msy_causality *seen = at->seen;
    struct msy_record record;
    uint8_t key[8];
    struct msy_store_each row = {
        .txn = at->txn, .table = MSY_TABLE_LOG, .from = msy_key_log(key, from), .releases = true};
    while (msy_store_each(&row)) {
        const uint64_t lsn = row.key.len == sizeof key ? msy_get_be64(row.key.data) : 0;
        row.status = lsn != 0 ? msy_store_suspect(at->txn, lsn, msy_record_read(row.value, &record))
                              : MESHSYNC_E_STORE_CORRUPT;
        if (row.status != MESHSYNC_OK || record.space != at->space) {
            continue;
        }
        if (seen->count == UINT32_MAX - 1) {
            row.status = MESHSYNC_E_LIMIT;
        } else if (msy_array_grow(seen->alloc, &seen->lsns, &seen->lsns_cap, seen->count + 1,
                                  sizeof *seen->lsns)) {
            seen->lsns[seen->count++] = lsn;
        } else {
            row.status = MESHSYNC_E_NO_MEMORY;
        }
    }
    return row.status;
}

/* Records a causal dependency. Sets *number to the dependency's number, or to CAUSALITY_NONE if the
 * dependency is discarded or older than the first change. */
static meshsync_status causality_add_dependency(const struct causality_read *at,
                                                const struct msy_tip *cause, int64_t *number)
{
    struct msy_causality *seen = at->seen;
    uint64_t lsn = 0;
    *number = CAUSALITY_NONE;
    meshsync_status status =
        msy_history_find(at->txn, at->space, &cause->actor, cause->seq, cause->hash, &lsn);
    uint32_t index = 0;
    if (status != MESHSYNC_OK || !causality_number(seen, lsn, &index)) {
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (!msy_array_grow(seen->alloc, &seen->causes, &seen->causes_cap, seen->causes_count + 1,
                        sizeof *seen->causes)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *number = index;
    seen->causes[seen->causes_count] = index;
    seen->causes_count += 1;
    return MESHSYNC_OK;
}

/* Assigns a change to a line, which is a sequence of one device's consecutive changes. If the
 * change's predecessor is the last change of a line, the change extends that line. Otherwise the
 * change starts a new line. */
static meshsync_status causality_assign_line(struct msy_causality *seen, uint32_t number,
                                             int64_t before)
{
    if (before != CAUSALITY_NONE && seen->tails[seen->line[before]] == (uint32_t)before) {
        seen->line[number] = seen->line[before];
        seen->tails[seen->line[before]] = number;
        return MESHSYNC_OK;
    }
    if (!msy_array_grow(seen->alloc, &seen->tails, &seen->tails_cap, seen->tails_count + 1,
                        sizeof *seen->tails)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    seen->tails[seen->tails_count] = number;
    seen->line[number] = seen->tails_count;
    seen->tails_count += 1;
    return MESHSYNC_OK;
}

static meshsync_status causality_change(const struct causality_read *at, uint32_t number)
{
    const struct msy_change_header *header = at->header;
    struct msy_record record;
    int64_t before = CAUSALITY_NONE;
    int64_t ignored = CAUSALITY_NONE;
    const uint64_t lsn = at->seen->lsns[number];
    meshsync_status status = msy_history_record_head(at->txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_store_suspect(at->txn, lsn, msy_control_header(&record, at->header));
    }
    if (status == MESHSYNC_OK && header->seq > 1) {
        struct msy_tip prev = {.actor = header->actor, .seq = header->seq - 1};
        memcpy(prev.hash, header->prev, sizeof prev.hash);
        status = causality_add_dependency(at, &prev, &before);
    } else if (status == MESHSYNC_OK && header->has_predecessor) {
        status = causality_add_dependency(at, &header->predecessor, &before);
    }
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = causality_add_dependency(at, &header->heads[i], &ignored);
    }
    return status == MESHSYNC_OK ? causality_assign_line(at->seen, number, before) : status;
}

meshsync_status msy_causality_init(struct msy_causality *seen, struct msy_alloc *alloc,
                                   struct msy_store_txn *txn, uint32_t space, uint64_t from)
{
    struct causality_read at = {.seen = seen, .txn = txn, .space = space};
    memset(seen, 0, sizeof *seen);
    seen->alloc = alloc;
    meshsync_status status = causality_list(&at, from);
    if (status != MESHSYNC_OK || seen->count == 0) {
        return status;
    }
    seen->first = (uint32_t *)msy_new_array(alloc, (size_t)seen->count + 1, sizeof *seen->first);
    seen->line = (uint32_t *)msy_new_array(alloc, seen->count, sizeof *seen->line);
    at.header = (struct msy_change_header *)msy_new(alloc, sizeof *at.header);
    status = seen->first != NULL && seen->line != NULL && at.header != NULL ? MESHSYNC_OK
                                                                            : MESHSYNC_E_NO_MEMORY;
    const uint32_t mark = msy_store_mark(txn);
    for (uint32_t i = 0; i < seen->count && status == MESHSYNC_OK; i++) {
        msy_store_release(txn, mark);
        seen->first[i] = seen->causes_count;
        status = causality_change(&at, i);
        seen->first[i + 1] = seen->causes_count;
    }
    msy_free(alloc, at.header, sizeof *at.header);
    return status;
}

/* For every change, finds the newest change in `line` that its author had seen. A line is a
 * sequence of consecutive changes by one device. One pass is enough, because the log is in causal
 * order. */
static void causality_pass(const struct msy_causality *seen, uint32_t line, uint32_t *numbers)
{
    for (uint32_t i = 0; i < seen->count; i++) {
        uint32_t most = 0;
        for (uint32_t k = seen->first[i]; k < seen->first[i + 1]; k++) {
            const uint32_t of_cause = numbers[seen->causes[k]];
            most = of_cause > most ? of_cause : most;
        }
        numbers[i] = seen->line[i] == line ? i + 1 : most;
    }
}

static const uint32_t *causality_line(struct msy_causality *seen, uint32_t line)
{
    for (uint32_t i = 0; i < MSY_CAUSALITY_LINES; i++) {
        if (seen->lines[i].seen != NULL && seen->lines[i].line == line) {
            return seen->lines[i].seen;
        }
    }
    struct msy_causality_line *place = &seen->lines[seen->next % MSY_CAUSALITY_LINES];
    if (place->seen == NULL) {
        place->seen = (uint32_t *)msy_new_array(seen->alloc, seen->count, sizeof *place->seen);
    }
    if (place->seen == NULL) {
        return NULL;
    }
    seen->next += 1;
    place->line = line;
    causality_pass(seen, line, place->seen);
    return place->seen;
}

meshsync_status msy_causality_follows(struct msy_causality *seen, uint64_t later, uint64_t earlier,
                                      bool *follows)
{
    *follows = false;
    if (later <= earlier) {
        return MESHSYNC_OK;
    }
    uint32_t number = 0;
    uint32_t later_number = 0;
    if (!causality_number(seen, earlier, &number) ||
        !causality_number(seen, later, &later_number)) {
        return MESHSYNC_E_INTERNAL;
    }
    const uint32_t *line = causality_line(seen, seen->line[number]);
    if (line == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *follows = line[later_number] > number;
    return MESHSYNC_OK;
}
