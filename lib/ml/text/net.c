/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the lists that a transaction has reordered by values, and writes them again. See net.h. */
#include "ml/text/net.h"

#include <stdlib.h>
#include <string.h>

#include "ml/text/order.h"
#include "ml/text/splice.h"

/* ---- Rewriting one list ---- */

struct net_list {
    struct msy_edit edit;
    struct msy_items before, before_orders, after, after_orders;
    /* For each item after the edits: the earlier item that it is, and the one in its field. */
    struct msy_item **source, **same;
    /* For each earlier item: the reverse of these two. */
    struct msy_item **heir, **successor;
    struct msy_item **old, **now; /* Room to sort the items before and after. */
};

static void net_link(struct net_list *list, struct msy_item *old, struct msy_item *now)
{
    list->source[now - list->after.at] = old;
    list->heir[old - list->before.at] = now;
}

/* Links the items that have kept their field and their value. */
static void net_pair_fields(struct net_list *list)
{
    for (size_t x = 0; x < list->before.count; x++) {
        list->old[list->before.at[x].index] = &list->before.at[x];
    }
    for (size_t y = 0; y < list->after.count; y++) {
        list->now[list->after.at[y].index] = &list->after.at[y];
    }
    for (size_t x = 0, y = 0; x < list->before.count && y < list->after.count;) {
        struct msy_item *old = list->old[x], *now = list->now[y];
        const int order = old->shares ? -1 : msy_bytes_compare(old->home, now->home);
        if (order == 0 && msy_splice_compare(&old->value, &now->value) == 0) {
            net_link(list, old, now);
        } else if (order == 0) {
            list->same[now - list->after.at] = old;
            list->successor[old - list->before.at] = now;
        }
        x += order <= 0;
        y += order >= 0;
    }
}

/* Links the other items that have equal values, in their order. */
static void net_pair_values(struct net_list *list)
{
    size_t olds = 0, nows = 0;
    for (size_t x = 0; x < list->before.count; x++) {
        list->old[olds] = &list->before.at[x];
        olds += list->heir[x] == NULL && !list->before.at[x].shares;
    }
    for (size_t y = 0; y < list->after.count; y++) {
        list->now[nows] = &list->after.at[y];
        nows += list->source[y] == NULL;
    }
    qsort((void *)list->old, olds, sizeof(struct msy_item *), msy_splice_by_value);
    qsort((void *)list->now, nows, sizeof(struct msy_item *), msy_splice_by_value);
    for (size_t x = 0, y = 0; x < olds && y < nows;) {
        const int order = msy_splice_compare(&list->old[x]->value, &list->now[y]->value);
        if (order == 0) {
            net_link(list, list->old[x], list->now[y]);
        }
        x += order <= 0;
        y += order >= 0;
    }
}

/* Keeps an assignment as one. Returns another that has lost its partner by that, or NULL. */
static struct msy_item *net_assign(struct net_list *list, struct msy_item *now)
{
    struct msy_item *old = list->same[now - list->after.at];
    struct msy_item *source = list->source[now - list->after.at];
    struct msy_item *heir = list->heir[old - list->before.at];
    net_link(list, old, now);
    now->assigned = true;
    if (source != NULL) {
        list->heir[source - list->before.at] = NULL;
        return list->successor[source - list->before.at];
    }
    if (heir != NULL) {
        list->source[heir - list->after.at] = NULL;
    }
    return heir != NULL && list->same[heir - list->after.at] != NULL ? heir : NULL;
}

/* Assignments are moves only if they bring in no value and drop none. Otherwise equal values may be
 * a coincidence, as in a list of counts, and a move would misdirect a concurrent assignment. */
static void net_keep_assignments(struct net_list *list)
{
    for (size_t y = 0; y < list->after.count; y++) {
        const struct msy_item *old = list->same[y];
        if (old != NULL && (list->source[y] == NULL || list->heir[old - list->before.at] == NULL)) {
            for (struct msy_item *now = &list->after.at[y]; now != NULL;) {
                now = net_assign(list, now);
            }
        }
    }
}

/* Returns true if the transaction has written the record that places an item. */
static bool net_has_new_record(const struct msy_item *old, const struct msy_item *now)
{
    return now->order != NULL &&
           (old->order == NULL || !msy_bytes_equal(old->order->position, now->order->position));
}

/* Gives each earlier item the position of its heir. If the edit `clears`, all items are new. */
static meshsync_status net_plan(struct net_list *list, meshsync_bytes *record,
                                meshsync_bytes *highest)
{
    struct msy_edit *edit = &list->edit;
    meshsync_error *error = edit->sequence.error;
    meshsync_status status = MESHSYNC_OK;
    msy_items_fini(&edit->items);
    for (size_t y = 0; y < list->after.count && status == MESHSYNC_OK; y++) {
        const struct msy_item *now = &list->after.at[y], *old = list->source[y];
        struct msy_item item = {.value = now->value, .change = MSY_ITEM_ADD};
        if (old != NULL && !edit->clears) {
            item = *old;
            item.position = now->position;
            item.value = now->value;
            item.assigned = now->assigned;
            item.reordered = !msy_bytes_equal(old->position, now->position) ||
                             !msy_bytes_equal(old->home, now->home) || net_has_new_record(old, now);
        }
        status = msy_items_add(&edit->items, &item, error);
    }
    msy_splice_move_ties(&edit->items);
    status = status == MESHSYNC_OK ? msy_edit_place(edit) : status;
    status = status == MESHSYNC_OK ? msy_order_plan(edit, record, highest) : status;
    for (size_t x = 0; x < list->before.count && !edit->clears && status == MESHSYNC_OK; x++) {
        const struct msy_item item = {.position = list->before.at[x].home,
                                      .change = MSY_ITEM_REMOVE};
        status = list->heir[x] == NULL ? msy_items_add(&edit->items, &item, error) : status;
    }
    return status;
}

static meshsync_status net_write(struct net_list *list)
{
    struct msy_edit *edit = &list->edit;
    const size_t count = list->before.count + list->after.count;
    struct msy_item **links = calloc(3 * count + 2, sizeof(struct msy_item *));
    meshsync_bytes record = {NULL, 0}, highest = {NULL, 0};
    if (links == NULL) {
        return msy_ml_no_memory(edit->sequence.error);
    }
    list->source = links;
    list->same = list->source + list->after.count;
    list->heir = list->same + list->after.count;
    list->successor = list->heir + list->before.count;
    list->old = list->successor + list->before.count;
    list->now = list->old + list->before.count + 1;
    net_pair_fields(list);
    net_pair_values(list);
    net_keep_assignments(list);
    meshsync_status status = net_plan(list, &record, &highest);
    if (status == MESHSYNC_OK && !msy_edit_fits(edit)) { /* A long list was cleared. */
        edit->clears = true;
        status = net_plan(list, &record, &highest);
    }
    free((void *)links);
    status = status == MESHSYNC_OK ? msy_edit_write(edit) : status;
    return status == MESHSYNC_OK ? msy_order_write(edit, &list->before_orders, record, highest)
                                 : status;
}

static meshsync_status net_read(struct msy_edit *edit, struct msy_items *orders,
                                struct msy_items *items)
{
    const meshsync_status status = msy_edit_open(edit);
    struct msy_sequence sequence = edit->sequence;
    sequence.basis.writes = 0; /* The bounds cannot follow a transaction that discards writes. */
    return status == MESHSYNC_OK ? msy_order_read_all(&sequence, orders, items) : status;
}

/* Where the writes cannot be replaced, they stay. Concurrent ones then conflict with them. */
static meshsync_status net_rewrite(struct net_list *list)
{
    struct msy_edit *edit = &list->edit;
    const struct msy_sequence *sequence = &edit->sequence;
    meshsync_status status = net_read(edit, &list->after_orders, &list->after);
    for (size_t y = 0; y < list->after.count && status == MESHSYNC_OK; y++) {
        status = list->after.at[y].shares ? MESHSYNC_E_STATE : status;
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_discard(edit->txn, sequence->collection,
                                      &(meshsync_path){&sequence->key, 1}, sequence->error);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_STATE || status == MESHSYNC_E_EXPIRED ||
                       status == MESHSYNC_E_TYPE
                   ? MESHSYNC_OK
                   : status;
    }
    status = net_read(edit, &list->before_orders, &list->before);
    if (status == MESHSYNC_E_TYPE) { /* The transaction has replaced other data with a list. */
        msy_items_fini(&list->before);
        edit->clears = true;
        status = MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? net_write(list) : status;
}

/* ---- The journal of a transaction ---- */

enum net_kind { NET_PUTS_IN, NET_TAKES_OUT, NET_CLEARS };

struct net_name {
    uint64_t id;
    const char *collection;
    meshsync_bytes key;
};

/* Each stands for a write, so the limit of a transaction bounds their number. */
struct net_event {
    const struct net_name *name;
    uint64_t hash;
    uint32_t edit; /* Counts the edits. */
    enum net_kind kind;
};

struct net_journal {
    struct net_event *events;
    size_t count, capacity;
    uint32_t edits;
    const struct net_name *name; /* The list of the last edit. */
    struct msy_items names;      /* Only its arena is used. */
};

static int net_by_value(const void *left, const void *right)
{
    const struct net_event *a = left, *b = right;
    if (a->name->id != b->name->id) {
        return a->name->id < b->name->id ? -1 : 1;
    }
    if (a->hash != b->hash) {
        return a->hash < b->hash ? -1 : 1;
    }
    return (a->edit > b->edit) - (a->edit < b->edit);
}

/* Returns true if the sorted events of a list may put in a value after taking it out. */
static bool net_may_move(const struct net_event *events, size_t count)
{
    uint32_t cleared = UINT32_MAX, taken = UINT32_MAX;
    for (size_t i = 0; i < count; i++) {
        const struct net_event *event = &events[i];
        taken = i > 0 && event[-1].hash == event->hash ? taken : UINT32_MAX;
        if (event->kind == NET_PUTS_IN && (event->edit > taken || event->edit > cleared)) {
            return true;
        }
        taken = event->kind == NET_TAKES_OUT && event->edit < taken ? event->edit : taken;
        cleared = event->kind == NET_CLEARS && event->edit < cleared ? event->edit : cleared;
    }
    return false;
}

static meshsync_status net_commit_list(meshsync_txn *txn, const struct net_name *name,
                                       meshsync_error *error)
{
    struct net_list list = {.edit = {.txn = txn,
                                     .sequence = {.collection = name->collection,
                                                  .key = name->key,
                                                  .kind = MSY_POSITION_LIST,
                                                  .error = error}}};
    meshsync_status status = meshsync_txn_pause_reads(txn, error);
    if (status == MESHSYNC_OK) {
        status = net_rewrite(&list);
        meshsync_txn_resume_reads(txn);
    }
    msy_items_fini(&list.edit.items);
    msy_items_fini(&list.before);
    msy_items_fini(&list.before_orders);
    msy_items_fini(&list.after);
    msy_items_fini(&list.after_orders);
    return status;
}

static meshsync_status net_finish(void *user, meshsync_txn *txn, meshsync_error *error)
{
    struct net_journal *journal = user;
    const struct net_event *events = journal->events;
    const size_t count = txn != NULL && journal->edits > 1 ? journal->count : 0;
    meshsync_status status = MESHSYNC_OK;
    if (count > 0) {
        qsort(journal->events, count, sizeof *events, net_by_value);
    }
    for (size_t start = 0, end = 0; start < count && status == MESHSYNC_OK; start = end) {
        while (end < count && events[end].name->id == events[start].name->id) {
            end++;
        }
        if (net_may_move(events + start, end - start)) {
            status = net_commit_list(txn, events[start].name, error);
        }
    }
    msy_items_fini(&journal->names);
    free(journal->events);
    free(journal);
    return status;
}

static meshsync_status net_select(struct net_journal *journal, const struct msy_sequence *sequence)
{
    const uint64_t id = msy_sequence_id(sequence);
    if (journal->name != NULL && journal->name->id == id) {
        return MESHSYNC_OK;
    }
    const size_t len = strlen(sequence->collection) + 1;
    meshsync_bytes key = sequence->key;
    struct net_name *name = msy_ml_arena_alloc(&journal->names.arena, sizeof *name + len);
    if (name == NULL || msy_items_copy(&journal->names, &key, sequence->error) != MESHSYNC_OK) {
        return msy_ml_no_memory(sequence->error);
    }
    *name = (struct net_name){id, memcpy(name + 1, sequence->collection, len), key};
    journal->name = name;
    return MESHSYNC_OK;
}

static meshsync_status net_add(struct net_journal *journal, const struct msy_sequence *sequence,
                               enum net_kind kind, uint64_t hash)
{
    const struct net_event event = {journal->name, hash, journal->edits, kind};
    const meshsync_status status = msy_ml_reserve(
        &journal->events, &journal->capacity, journal->count + 1, sizeof event, sequence->error);
    if (status == MESHSYNC_OK) {
        journal->events[journal->count++] = event;
    }
    return status;
}

meshsync_status msy_net_note(const struct msy_edit *edit)
{
    const struct msy_sequence *sequence = &edit->sequence;
    void **slot = NULL;
    meshsync_status status = meshsync_txn_attach(edit->txn, net_finish, &slot, sequence->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct net_journal *journal = *slot != NULL ? *slot : calloc(1, sizeof *journal);
    if (journal == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    *slot = journal;
    journal->edits++;
    status = net_select(journal, sequence);
    if (status == MESHSYNC_OK && edit->clears) {
        status = net_add(journal, sequence, NET_CLEARS, 0);
    }
    for (size_t i = 0; i < edit->items.count && status == MESHSYNC_OK; i++) {
        const struct msy_item *item = &edit->items.at[i];
        if (item->assigned && !item->returns) {
            status = net_add(journal, sequence, NET_TAKES_OUT, item->replaced);
        }
        if (status == MESHSYNC_OK && (item->assigned || item->change != MSY_ITEM_KEEP)) {
            status = net_add(journal, sequence,
                             item->change == MSY_ITEM_REMOVE ? NET_TAKES_OUT : NET_PUTS_IN,
                             msy_splice_hash(&item->value));
        }
    }
    return status;
}
