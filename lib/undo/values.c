/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Values, elements and marks at one path. What the chosen changes put goes. What only they had
 * removed or replaced comes back as a new op, which names the old one first, so that the old one
 * stays dead whatever becomes of the chosen changes.
 *
 * A value that comes back has a new stamp, though it is old. So the siblings that stood behind it
 * are written again after it, and a view that goes by stamps shows what it would have shown. Of
 * what an undo wrote, the stamp of the old value counts here. So a second run puts in order what
 * had not arrived at the first.
 */
#include "undo/path.h"

#include <stdlib.h>

#include "base/array.h"
#include "clock/hlc.h"
#include "leaf/clear.h"
#include "leaf/control.h"
#include "leaf/order.h"
#include "wire/timed.h"

enum {
    UNDO_STEPS_MAX = 64,  /* Undone undos that are followed to the first value. */
    UNDO_BELOW_MAX = 4096 /* Paths below a value that are looked at. */
};

struct values_item {
    struct msy_sibling_order order; /* By the value that it stands for. */
    struct msy_sibling_order stamp; /* By its own op. */
    uint64_t lsn;                   /* Its dot. */
    uint32_t index;
    meshsync_bytes payload;
    bool back; /* It does not live now. */
};

struct values {
    struct msy_undo_path *at;
    struct values_item *items; /* Owned. */
    uint32_t count, cap;
    bool alone; /* There is never more than one: no order is needed. */
};

/* ---- Following names ---- */

/* The dot that the op at a dot names first. */
struct values_first {
    struct msy_undo_dot dot;
    struct msy_ref ref;
    uint32_t index;
    bool found;
    bool deletes_one; /* It does nothing else. */
    meshsync_bytes payload;
};

static meshsync_status values_read_first(void *user, struct msy_undo_op *op, bool *stop)
{
    struct values_first *first = (struct values_first *)user;
    if (op->op->index == first->dot.index) {
        first->payload = op->said.payload;
        first->deletes_one = op->said.kind == MSY_OP_ERASE && op->said.kills_count == 1;
        first->found = op->said.kills_count > 0;
        if (first->found) {
            msy_back_kill(op->change, &op->said, &first->ref, &first->index);
        }
        *stop = true;
    }
    return MESHSYNC_OK;
}

/* Reads the op at first->dot, and the one that it names first. older->payload stays empty if either
 * is not at the path. */
static meshsync_status values_named(struct msy_undo_path *at, struct values_first *first,
                                    struct values_first *older)
{
    uint8_t prefix[8];
    meshsync_status status =
        msy_undo_ops(at, at->path, first->dot.lsn, first->dot.lsn, values_read_first, first);
    if (status != MESHSYNC_OK || !first->found) {
        return status;
    }
    msy_put_be64(prefix, first->ref.hash_prefix);
    older->dot.index = first->index;
    status = msy_history_find(at->txn, at->undo->space, &first->ref.actor, first->ref.seq, prefix,
                              &older->dot.lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return msy_undo_ops(at, at->path, older->dot.lsn, older->dot.lsn, values_read_first, older);
}

static bool values_expired(meshsync_bytes payload, uint64_t now_ms)
{
    const uint64_t due_ms = msy_timed_open(&payload);
    return due_ms != 0 && due_ms <= now_ms;
}

/* Did the op only clean up a value that had expired? That is nobody's decision about the path. */
static meshsync_status values_is_expiry(struct msy_undo_path *at, struct msy_undo_dot dot, bool *is)
{
    struct values_first first = {.dot = dot};
    struct values_first older = {.found = false};
    meshsync_status status =
        msy_store_timed(at->txn) ? values_named(at, &first, &older) : MESHSYNC_OK;
    *is = false;
    if (status == MESHSYNC_OK && first.deletes_one) {
        status = msy_undo_header(at, dot.lsn);
        *is = values_expired(older.payload, msy_hlc_ms(at->header->hlc));
    }
    return status;
}

/* ---- Does something newer stand in its place? ---- */

struct values_stand {
    struct msy_undo_path *at;
    const struct msy_leaf_entry *entry; /* That would come back. */
    struct msy_ref ref;                 /* Its change. */
    struct msy_vector vector;           /* Of the removal at hand. */
    bool above;                         /* The path at hand is above that of the entry. */
    bool dead;                          /* A change in effect removed it. */
    bool affected;                      /* A selected change removed it. */
};

/* Does an op remove the entry: by its name, or with all that is here and below? */
static meshsync_status values_removes(struct values_stand *stand, struct msy_undo_op *op,
                                      bool *removes)
{
    const struct msy_undo_path *at = stand->at;
    *removes = false;
    if (op->said.kind == MSY_OP_CLEAR) {
        meshsync_status status = msy_past_read_clear(op->said.payload, &stand->vector);
        return status == MESHSYNC_OK
                   ? msy_history_includes(at->txn, at->undo->space, &stand->vector,
                                          &stand->ref.actor, stand->ref.seq, removes)
                   : status;
    }
    for (uint32_t i = 0; i < op->said.kills_count && !stand->above && !*removes; i++) {
        struct msy_ref ref;
        uint32_t index = 0;
        msy_back_kill(op->change, &op->said, &ref, &index);
        *removes = index == stand->entry->index && ref.seq == stand->ref.seq &&
                   ref.hash_prefix == stand->ref.hash_prefix &&
                   msy_actor_equal(&ref.actor, &stand->ref.actor);
    }
    return MESHSYNC_OK;
}

/* NOLINTBEGIN(readability-non-const-parameter): the type of msy_undo_visit. */
static meshsync_status values_look(void *user, struct msy_undo_op *op, bool *stop)
{
    struct values_stand *stand = (struct values_stand *)user;
    struct msy_undo_path *at = stand->at;
    const uint64_t lsn = op->change->lsn;
    const bool writes = stand->above ? op->said.kind == MSY_OP_VALUE
                                     : op->said.kind != MSY_OP_RESET && lsn != stand->entry->lsn;
    bool removes = false;
    (void)stop;
    meshsync_status status = values_removes(stand, op, &removes);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (op->chosen) {
        stand->affected = stand->affected ||
                          (removes && (msy_undo_flags(at->undo, lsn) & MSY_UNDO_SELECTED) != 0);
        return removes ? msy_undo_dot_add(at, &at->killers, lsn, 0) : MESHSYNC_OK;
    }
    stand->dead = stand->dead || removes;
    return writes ? msy_undo_dot_add(at, &at->later, lsn, op->op->index) : MESHSYNC_OK;
}

/* Writing a field makes a map of the path, even if the field was deleted since. */
static meshsync_status values_look_field(void *user, struct msy_undo_op *op, bool *stop)
{
    struct msy_undo_path *at = (struct msy_undo_path *)user;
    const uint32_t kind = op->said.kind;
    (void)stop;
    return op->chosen || kind == MSY_OP_ERASE || kind == MSY_OP_RESET || kind == MSY_OP_CLEAR
               ? MESHSYNC_OK
               : msy_undo_dot_add(at, &at->later, op->change->lsn, op->op->index);
}
/* NOLINTEND(readability-non-const-parameter) */

static meshsync_status values_look_below(struct msy_undo_path *at)
{
    struct msy_store_each row = {.txn = at->txn, .table = MSY_TABLE_STATE, .prefix = at->key};
    uint32_t seen = 0;
    while (msy_store_each(&row)) {
        if (row.key.len > at->key.len) {
            row.status = seen++ < UNDO_BELOW_MAX
                             ? msy_undo_ops_at(at, row.key, values_look_field, at)
                             : MESHSYNC_E_END;
        }
    }
    return row.status;
}

/* Had the author of a change seen one that killed the entry? */
static meshsync_status values_knew(struct msy_undo_path *at, uint64_t lsn, bool *knew)
{
    meshsync_status status = MESHSYNC_OK;
    *knew = false;
    for (uint32_t i = 0; i < at->killers.count && !*knew && status == MESHSYNC_OK; i++) {
        if (lsn > at->killers.items[i].lsn) {
            status = msy_undo_follows(at, lsn, at->killers.items[i].lsn, knew);
        }
    }
    return status;
}

/* A write made after the entry was removed would have replaced it in the replay. */
static meshsync_status values_stands(struct msy_undo_path *at, const struct msy_leaf_entry *entry,
                                     bool *stands)
{
    struct values_stand stand = {.at = at, .entry = entry};
    msy_vector_init(&stand.vector, at->alloc);
    at->killers.count = 0;
    at->later.count = 0;
    meshsync_status status = msy_undo_header(at, entry->lsn);
    stand.ref = (struct msy_ref){
        .actor = at->header->actor, .seq = at->header->seq, .hash_prefix = at->header_hash};
    if (status == MESHSYNC_OK) {
        status = msy_undo_ops(at, at->path, at->now.last_lsn, at->undo->from, values_look, &stand);
    }
    stand.above = true;
    if (status == MESHSYNC_OK) {
        status = msy_undo_ops_above(at, values_look, &stand);
    }
    if (status == MESHSYNC_OK && at->schema.type == MESHSYNC_MAP && entry->kind == MSY_OP_VALUE) {
        status = values_look_below(at);
    }
    *stands = stand.dead;
    for (uint32_t i = 0; i < at->later.count && !*stands && status == MESHSYNC_OK; i++) {
        bool expiry = false;
        status = values_is_expiry(at, at->later.items[i], &expiry);
        if (status == MESHSYNC_OK && !expiry) {
            status = values_knew(at, at->later.items[i].lsn, stands);
        }
    }
    at->effect.superseded = at->effect.superseded || (*stands && stand.affected);
    msy_vector_fini(&stand.vector);
    return status;
}

/* ---- The order of siblings ---- */

static meshsync_status values_stamp(struct msy_undo_path *at, uint64_t lsn, uint32_t index,
                                    struct msy_sibling_order *order)
{
    meshsync_status status = msy_undo_header(at, lsn);
    *order = (struct msy_sibling_order){.hlc = at->header->hlc,
                                        .actor = at->header->actor,
                                        .seq = at->header->seq,
                                        .index = index,
                                        .hash_prefix = at->header_hash};
    return status;
}

/* Goes from what an undo wrote to the value that it brought back. */
static meshsync_status values_origin(struct msy_undo_path *at, struct msy_undo_dot *dot)
{
    for (uint32_t step = 0; step < UNDO_STEPS_MAX; step++) {
        struct values_first first = {.dot = *dot};
        struct values_first older = {.found = false};
        bool wrote = false;
        meshsync_status status = msy_undo_wrote(at, dot->lsn, &wrote);
        if (status == MESHSYNC_OK && wrote) {
            status = values_named(at, &first, &older);
        }
        if (status != MESHSYNC_OK || !first.found ||
            !msy_bytes_equal(older.payload, first.payload)) {
            return status;
        }
        *dot = older.dot;
    }
    return MESHSYNC_OK;
}

static int values_by_order(const void *a, const void *b)
{
    const struct values_item *left = (const struct values_item *)a;
    const struct values_item *right = (const struct values_item *)b;
    const int order = msy_sibling_compare(&left->order, &right->order);
    return order != 0 ? order : msy_sibling_compare(&left->stamp, &right->stamp);
}

static int values_by_stamp(const void *a, const void *b)
{
    return msy_sibling_compare(&((const struct values_item *)a)->stamp,
                               &((const struct values_item *)b)->stamp);
}

static void values_sort(struct values *list, int (*order)(const void *a, const void *b))
{
    if (list->count > 1) {
        qsort(list->items, list->count, sizeof *list->items, order);
    }
}

static meshsync_status values_push(struct values *list, const struct msy_leaf_entry *entry,
                                   bool back)
{
    struct msy_undo_path *at = list->at;
    struct msy_undo_dot origin = {entry->lsn, entry->index};
    if (!msy_array_grow(at->alloc, &list->items, &list->cap, list->count + 1,
                        sizeof *list->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct values_item *item = &list->items[list->count];
    *item = (struct values_item){.lsn = entry->lsn, .index = entry->index, .back = back};
    meshsync_status status = msy_control_payload(at->txn, entry, &item->payload);
    if (status != MESHSYNC_OK || list->alone) {
        list->count += status == MESHSYNC_OK ? 1 : 0;
        return status;
    }
    status = values_stamp(at, entry->lsn, entry->index, &item->stamp);
    if (status == MESHSYNC_OK) {
        status = values_origin(at, &origin);
    }
    if (status == MESHSYNC_OK) {
        status = values_stamp(at, origin.lsn, origin.index, &item->order);
    }
    list->count += status == MESHSYNC_OK ? 1 : 0;
    return status;
}

static void values_fini(struct values *list)
{
    msy_free(list->at->alloc, list->items, list->cap * sizeof *list->items);
}

/* ---- Siblings ---- */

/* Two undos at once bring one value back twice: one of them is enough. */
static meshsync_status values_once(struct values *list)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count && status == MESHSYNC_OK; i++) {
        const struct values_item *item = &list->items[i];
        if (kept > 0 && msy_sibling_compare(&list->items[kept - 1].order, &item->order) == 0) {
            status = item->back
                         ? MESHSYNC_OK
                         : msy_undo_dot_add(list->at, &list->at->dots, item->lsn, item->index);
        } else {
            list->items[kept++] = *item;
        }
    }
    list->count = kept;
    return status;
}

static bool values_same(const struct values *a, const struct values *b)
{
    bool same = a->count == b->count;
    for (uint32_t i = 0; i < a->count && same; i++) {
        same = msy_bytes_equal(a->items[i].payload, b->items[i].payload);
    }
    return same;
}

/* From which item on the siblings are written: those before it stand in order already. */
static uint32_t values_first_written(const struct values *wanted, const struct values *living)
{
    uint32_t first = 0;
    for (uint32_t i = 0; i < living->count && first < wanted->count; i++) {
        const struct values_item *item = &living->items[i];
        if (item->back) {
            continue; /* It goes. */
        }
        if (wanted->items[first].back || wanted->items[first].lsn != item->lsn ||
            wanted->items[first].index != item->index) {
            break;
        }
        first += 1;
    }
    return first;
}

static meshsync_status values_write(struct values *wanted, const struct values *living)
{
    struct msy_undo_path *at = wanted->at;
    const bool ordered =
        at->schema.view != MESHSYNC_VIEW_MAX && at->schema.view != MESHSYNC_VIEW_MIN;
    const uint32_t first = ordered ? values_first_written(wanted, living) : 0;
    struct msy_undo_dots gone = at->dots; /* Named by the first op, behind its own value. */
    meshsync_status status = MESHSYNC_OK;
    at->dots = (struct msy_undo_dots){.items = NULL};
    for (uint32_t i = first; i < wanted->count && status == MESHSYNC_OK; i++) {
        const struct values_item *item = &wanted->items[i];
        if (!ordered && !item->back) {
            continue;
        }
        status = msy_undo_dot_add(at, &at->dots, item->lsn, item->index);
        for (uint32_t k = 0; k < gone.count && status == MESHSYNC_OK; k++) {
            status = msy_undo_dot_add(at, &at->dots, gone.items[k].lsn, gone.items[k].index);
        }
        gone.count = 0;
        if (status == MESHSYNC_OK) {
            status = msy_undo_write(at, MSY_OP_VALUE, item->payload);
        }
        at->effect.restored = at->effect.restored || item->back;
    }
    for (uint32_t k = 0; k < gone.count && status == MESHSYNC_OK; k++) { /* No value came after. */
        status = msy_undo_dot_add(at, &at->dots, gone.items[k].lsn, gone.items[k].index);
    }
    msy_free(at->alloc, gone.items, gone.cap * sizeof *gone.items);
    return status;
}

/* The values of the replay. */
static meshsync_status values_gather_wanted(struct values *wanted)
{
    struct msy_undo_path *at = wanted->at;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->then.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[i];
        const bool back = msy_leaf_find(&at->now, entry->lsn, entry->index) < 0;
        bool stands = entry->kind != MSY_OP_VALUE;
        status = back && !stands ? values_stands(at, entry, &stands) : MESHSYNC_OK;
        if (status == MESHSYNC_OK && !stands) {
            status = values_push(wanted, entry, back);
        }
        if (status == MESHSYNC_OK && !stands &&
            values_expired(wanted->items[wanted->count - 1].payload, at->undo->now_ms)) {
            wanted->count -= 1;
            at->effect.lost = at->effect.lost || back;
        }
    }
    return status;
}

/* The live values; `back` marks those that go. A copy by an earlier undo stands in for its
 * original. */
static meshsync_status values_gather_living(struct values *living, struct values *wanted)
{
    struct msy_undo_path *at = wanted->at;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->kind != MSY_OP_VALUE) {
            continue;
        }
        status = values_push(living, entry, msy_leaf_find(&at->then, entry->lsn, entry->index) < 0);
        if (status != MESHSYNC_OK) {
            return status;
        }
        struct values_item *item = &living->items[living->count - 1];
        if (values_expired(item->payload, at->undo->now_ms)) {
            living->count -= 1; /* Expiry deletes it. */
            continue;
        }
        for (uint32_t k = 0; k < wanted->count && item->back && !living->alone; k++) {
            if (wanted->items[k].back &&
                msy_sibling_compare(&wanted->items[k].order, &item->order) == 0) {
                item->back = false;
                wanted->items[k] = *item;
            }
        }
        status = item->back ? msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index) : status;
    }
    return status;
}

static meshsync_status values_siblings(struct msy_undo_path *at)
{
    const bool alone = at->now.entries_count <= 1 && at->then.entries_count <= 1;
    struct values living = {.at = at, .alone = alone};
    struct values wanted = {.at = at, .alone = alone};
    meshsync_status status = values_gather_wanted(&wanted);
    if (status == MESHSYNC_OK) {
        status = values_gather_living(&living, &wanted);
    }
    at->effect.existed = living.count > 0;
    at->effect.exists = wanted.count > 0;
    if (status == MESHSYNC_OK) {
        values_sort(&living, values_by_stamp);
        values_sort(&wanted, values_by_order);
        status = values_once(&wanted);
    }
    if (status == MESHSYNC_OK && values_same(&living, &wanted)) {
        at->dots.count = 0; /* It shows already what it should. */
    } else if (status == MESHSYNC_OK) {
        status = values_write(&wanted, &living);
        at->effect.scalar = at->effect.restored;
    }
    values_fini(&living);
    values_fini(&wanted);
    return status;
}

/* ---- Elements and marks: there or not ---- */

static meshsync_status values_presence(struct msy_undo_path *at, uint32_t kind)
{
    static const uint8_t nil[1] = {0xc0};
    const uint32_t dots_before = at->dots.count;
    bool lives = false;
    bool back = false;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->kind == kind) {
            const bool goes = msy_leaf_find(&at->then, entry->lsn, entry->index) < 0;
            lives = lives || !goes;
            if (goes) {
                status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
            }
        }
    }
    const bool goes = at->dots.count > dots_before;
    for (uint32_t i = 0; i < at->then.entries_count && !lives && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[i];
        bool stands = false;
        if (entry->kind != kind || msy_leaf_find(&at->now, entry->lsn, entry->index) >= 0) {
            continue;
        }
        status = values_stands(at, entry, &stands);
        if (status == MESHSYNC_OK && !stands) {
            back = true;
            status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
        }
    }
    at->effect.existed = at->effect.existed || lives || goes;
    at->effect.exists = at->effect.exists || lives || back;
    if (status != MESHSYNC_OK || !back) {
        return status;
    }
    if (goes) { /* It is there, and would be. */
        at->dots.count = dots_before;
        return MESHSYNC_OK;
    }
    at->effect.restored = true;
    return msy_undo_write(at, kind, msy_bytes(nil, sizeof nil));
}

/* Kinds of a later version go, and cannot come back: nobody here knows what they mean. */
static meshsync_status values_unknown(struct msy_undo_path *at)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->kind > MSY_OP_CLEAR && msy_leaf_find(&at->then, entry->lsn, entry->index) < 0) {
            status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
        }
    }
    for (uint32_t i = 0; i < at->then.entries_count; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[i];
        at->effect.lost =
            at->effect.lost ||
            (entry->kind > MSY_OP_CLEAR && msy_leaf_find(&at->now, entry->lsn, entry->index) < 0);
    }
    return status;
}

meshsync_status msy_undo_values(struct msy_undo_path *at)
{
    static const uint8_t nil[1] = {0xc0};
    at->dots.count = 0;
    meshsync_status status = values_siblings(at);
    if (status == MESHSYNC_OK) {
        status = values_presence(at, MSY_OP_MEMBER);
    }
    if (status == MESHSYNC_OK) {
        status = values_presence(at, MSY_OP_MARKER);
    }
    if (status == MESHSYNC_OK) {
        status = values_unknown(at);
    }
    return status == MESHSYNC_OK && at->dots.count > 0
               ? msy_undo_write(at, MSY_OP_ERASE, msy_bytes(nil, sizeof nil))
               : status;
}
