/* SPDX-License-Identifier: Apache-2.0 */
/* Places and writes runs. A run is a sequence of changed items between two unchanged ones. */
#include "ml/text/edit.h"

#include <sodium.h>
#include <string.h>
#include <time.h>

enum {
    EDIT_REBALANCE_ITEMS = 16, /* The neighbours on each side that the first attempt moves. */
    EDIT_REBALANCE_STEPS = 16, /* Each attempt doubles them, and must free this part of a path. */
    EDIT_SHORT_BYTES = 1 + 2 * MSY_POSITION_SEGMENT_BYTES_MAX, /* Enough without neighbours. */
    EDIT_WRITE_BYTES = 48 /* The encoding, context and expiry time of one write. */
};

struct run {
    size_t start, end;
};

meshsync_status msy_edit_open(struct msy_edit *edit)
{
    struct msy_sequence *sequence = &edit->sequence;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = meshsync_txn_snapshot(edit->txn, &sequence->snapshot, sequence->error);
    if (status == MESHSYNC_OK) {
        status = msy_sequence_open(sequence);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_node_id(meshsync_space_node(sequence->basis.space), device);
    if (status != MESHSYNC_OK) {
        return msy_fail(sequence->error, status, "the node is closed");
    }
    msy_position_author_init(&edit->author, sequence->kind, device);
    if (sequence->kind == MSY_POSITION_LIST) {
        struct timespec now = {0};
        (void)clock_gettime(CLOCK_REALTIME, &now);
        edit->author.first_slot = (int64_t)now.tv_sec * MSY_EDIT_SLOTS_PER_SECOND;
    }
    return MESHSYNC_OK;
}

/* ---- Placing ---- */

static void edit_move(struct msy_items *items, struct run run)
{
    for (size_t i = run.start; i < run.end; i++) {
        const struct msy_item *item = &items->at[i];
        /* A removed token of a text only bounds the positions of others. */
        const bool bound =
            item->position.len > 0 && item->position.data[0] == MSY_POSITION_TEXT && !item->stored;
        if (item->change == MSY_ITEM_KEEP && !bound) {
            items->at[i].change = MSY_ITEM_MOVE;
        }
    }
}

/* A field is written as a whole. If one of its items changes, this makes the others move. */
static void edit_split_fields(struct msy_items *items)
{
    for (struct run field = {0, 0}; field.start < items->count; field.start = field.end) {
        const meshsync_bytes position = items->at[field.start].position;
        bool changed = false;
        bool splits = false;
        field.end = field.start + 1;
        for (size_t i = field.start; position.len > 0 && i < items->count; i++) {
            changed |= items->at[i].change != MSY_ITEM_KEEP;
            if (items->at[i].position.data == position.data) {
                field.end = i + 1;
                splits = changed;
            } else if (items->at[i].position.len > 0) {
                break;
            }
        }
        if (splits) {
            edit_move(items, field);
        }
    }
}

/* Extends a run until it has unchanged fields on both sides. */
static void edit_extend(const struct msy_items *items, struct run *run)
{
    const struct msy_item *at = items->at;
    while (run->start > 0 && (at[run->start - 1].change != MSY_ITEM_KEEP ||
                              at[run->start - 1].position.data == at[run->start].position.data)) {
        run->start--;
    }
    while (run->end < items->count &&
           (at[run->end].change != MSY_ITEM_KEEP ||
            at[run->end].position.data == at[run->end - 1].position.data)) {
        run->end++;
    }
}

/* Gives the added items new positions after `left`. Returns E_END if one exceeds bytes_max. They
 * differ from those of every other transaction. */
static meshsync_status edit_place_after(struct msy_edit *edit, struct run run, meshsync_bytes left,
                                        size_t bytes_max)
{
    struct msy_items *items = &edit->items;
    const meshsync_bytes right =
        run.end < items->count ? items->at[run.end].position : msy_bytes(NULL, 0);
    const uint32_t nonce = randombytes_random();
    meshsync_status status = MESHSYNC_OK;
    int64_t added = 0;
    for (size_t i = run.start; i < run.end && status == MESHSYNC_OK; i++) {
        struct msy_item *item = &items->at[i];
        struct msy_position position;
        item->overwrites = item->overwritten = false;
        if ((item->change & MSY_ITEM_ADD) == 0) {
            continue;
        }
        if (!msy_position_between(&edit->author, left, right, &position)) {
            return MESHSYNC_E_END;
        }
        msy_position_add_nonce(&position, nonce, added++);
        if (position.len > bytes_max) {
            return MESHSYNC_E_END;
        }
        item->target = msy_position_bytes(&position);
        status = msy_items_copy(items, &item->target, edit->sequence.error);
    }
    return status;
}

static meshsync_bytes edit_left(const struct msy_items *items, struct run run)
{
    return run.start > 0 ? items->at[run.start - 1].position : msy_bytes(NULL, 0);
}

/* Moves neighbours to shorter positions. Wider moves must free more bytes, which makes them
 * rare. */
static meshsync_status edit_rebalance(struct msy_edit *edit, struct run *run)
{
    struct msy_items *items = &edit->items;
    size_t bytes_max = edit->sequence.position_bytes_max;
    const size_t step = bytes_max / EDIT_REBALANCE_STEPS;
    meshsync_status status = MESHSYNC_E_END;
    for (size_t more = EDIT_REBALANCE_ITEMS; status == MESHSYNC_E_END; more *= 2) {
        run->start = run->start > more ? run->start - more : 0;
        run->end = items->count - run->end > more ? run->end + more : items->count;
        bytes_max = bytes_max > EDIT_SHORT_BYTES + step ? bytes_max - step : EDIT_SHORT_BYTES;
        edit_extend(items, run);
        edit_move(items, *run);
        status = edit_place_after(edit, *run, edit_left(items, *run), bytes_max);
    }
    return status;
}

static bool edit_starts_passage(const struct msy_item *item)
{
    return item->position.len == 0 && !item->continues;
}

/* Gives each passage the secret of the stored word that it follows or prefixes. Field names outlive
 * an erasure, so a hash without that key would confirm a guess of the passage. */
static meshsync_status edit_find_secrets(struct msy_edit *edit)
{
    const struct msy_sequence *sequence = &edit->sequence;
    struct msy_item *at = edit->items.at;
    const size_t count = edit->items.count;
    size_t passages = 0;
    size_t left = count;
    for (size_t i = count; i-- > 0;) {
        passages += edit_starts_passage(&at[i]);
        left = at[i].stored ? i : left;
    }
    if (left == count || passages == 0) {
        return MESHSYNC_OK;
    }
    meshsync_field_secret *secrets =
        msy_ml_arena_alloc(&edit->items.arena, passages * sizeof *secrets);
    if (secrets == NULL) {
        return msy_ml_no_memory(sequence->error);
    }
    for (size_t i = 0, right = 0, next = 0; i < count; i++) {
        left = at[i].stored ? i : left;
        while (right < i || (right < count && !at[right].stored)) {
            right++;
        }
        if (edit_starts_passage(&at[i])) {
            const bool prefixes = at[i].rank == MSY_RANK_PREFIX && right < count;
            secrets[next].field = at[prefixes ? right : left].position;
            at[i].secret = &secrets[next++];
        }
    }
    return meshsync_snapshot_secrets(sequence->snapshot, sequence->collection, sequence->key,
                                     secrets, passages, sequence->error);
}

/* Such an edit must avoid the fields that its transaction has freed. */
static bool edit_has_random_tags(const struct msy_edit *edit)
{
    return edit->sequence.basis.first_len > 0 || edit->clears;
}

/* Derives the tag of a passage from its bytes, so that devices that make the same edit write the
 * same fields. */
static void edit_name_passage(const struct msy_edit *edit, struct run passage,
                              struct msy_position_author *author)
{
    const struct msy_item *at = edit->items.at;
    const meshsync_field_secret *secret = at[passage.start].secret;
    uint8_t digest[crypto_generichash_BYTES_MIN] = {0};
    crypto_generichash_state hash;
    if (edit_has_random_tags(edit)) {
        randombytes_buf(digest, sizeof digest);
    } else if (secret == NULL) {
        *author = edit->author; /* The text is new. */
        return;
    } else {
        (void)crypto_generichash_init(&hash, secret->bytes, sizeof secret->bytes, sizeof digest);
        for (size_t i = passage.start; i < passage.end; i++) {
            (void)crypto_generichash_update(&hash, (const uint8_t *)"\xff", 1);
            (void)crypto_generichash_update(&hash, at[i].value.bytes.data, at[i].value.bytes.len);
        }
        (void)crypto_generichash_final(&hash, digest, sizeof digest);
    }
    msy_position_author_init(author, MSY_POSITION_TEXT, digest);
}

/* `left` is the last stored field before the passage, or NULL. */
static meshsync_status edit_place_passage(struct msy_edit *edit, struct run passage,
                                          const struct msy_item *left, meshsync_bytes right)
{
    struct msy_item *at = edit->items.at;
    const size_t bytes_max = edit->sequence.position_bytes_max;
    const uint8_t rank = at[passage.start].rank;
    const meshsync_bytes none = {NULL, 0};
    const meshsync_bytes previous = passage.start > 0 ? at[passage.start - 1].target : none;
    struct msy_position_author author;
    struct msy_position position;
    edit_name_passage(edit, passage, &author);
    const meshsync_bytes anchor = rank == MSY_RANK_REPLACEMENT && previous.len > 0 ? previous
                                  : left != NULL                                   ? left->position
                                                                                   : none;
    if (!msy_position_of_passage(&author, rank, anchor, right, bytes_max, &position) ||
        (msy_bytes_compare(msy_position_bytes(&position), previous) <= 0 &&
         !msy_position_of_passage(&author, rank, previous, right, bytes_max, &position))) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = passage.start, len = position.len; i < passage.end && status == MESHSYNC_OK;
         i++) {
        position.len = len;
        msy_position_add_counter(&position, (int64_t)(i - passage.start));
        meshsync_bytes target = msy_position_bytes(&position);
        status = target.len > bytes_max
                     ? MESHSYNC_E_END
                     : msy_items_copy(&edit->items, &target, edit->sequence.error);
        at[i].target = status == MESHSYNC_OK ? target : none;
    }
    return status;
}

/* A stored field of a text that is removed and added gets a new value in its place. */
static meshsync_status edit_place_text(struct msy_edit *edit, struct run run)
{
    struct msy_item *at = edit->items.at;
    const size_t count = edit->items.count;
    const struct msy_item *left = run.start > 0 ? &at[run.start - 1] : NULL;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = run.start, end = i + 1, right = i; i < run.end && status == MESHSYNC_OK;
         i = end++) {
        if (at[i].position.len > 0) {
            at[i].target = at[i].position;
            at[i].overwrites = at[i].overwritten = at[i].change == MSY_ITEM_MOVE;
            left = &at[i];
            continue;
        }
        while (end < run.end && at[end].continues) {
            end++;
        }
        while (right < end || (right < count && at[right].position.len == 0)) {
            right++;
        }
        status = edit_place_passage(edit, (struct run){i, end}, left,
                                    right < count ? at[right].position : msy_bytes(NULL, 0));
    }
    return status;
}

static meshsync_status edit_place_list(struct msy_edit *edit, struct run run)
{
    /* Following the removed items keeps concurrent replacements of adjacent items in order. */
    meshsync_bytes left = edit_left(&edit->items, run);
    for (size_t i = run.start; i < run.end; i++) {
        left = edit->items.at[i].position.len > 0 ? edit->items.at[i].position : left;
    }
    return edit_place_after(edit, run, left, edit->sequence.position_bytes_max);
}

static meshsync_status edit_place_run(struct msy_edit *edit, struct run *run)
{
    const meshsync_status status = edit->sequence.kind == MSY_POSITION_TEXT
                                       ? edit_place_text(edit, *run)
                                       : edit_place_list(edit, *run);
    return status == MESHSYNC_E_END && !edit->partial ? edit_rebalance(edit, run) : status;
}

meshsync_status msy_edit_place(struct msy_edit *edit)
{
    const bool hashes = edit->sequence.kind == MSY_POSITION_TEXT && !edit_has_random_tags(edit);
    meshsync_status status = hashes ? edit_find_secrets(edit) : MESHSYNC_OK;
    edit_split_fields(&edit->items);
    for (struct run run = {0, 0}; run.start < edit->items.count && status == MESHSYNC_OK;
         run.start = run.end) {
        run.end = run.start + 1;
        if (edit->items.at[run.start].change != MSY_ITEM_KEEP) {
            edit_extend(&edit->items, &run);
            status = edit_place_run(edit, &run);
        }
    }
    return status;
}

/* ---- Writing ---- */

/* Returns true once for each field to delete. *field holds the state between calls. */
static bool edit_deletes(const struct msy_item *item, const uint8_t **field)
{
    if ((item->change & MSY_ITEM_REMOVE) == 0 || item->position.data == *field) {
        return false;
    }
    *field = item->position.data;
    return !item->overwritten;
}

static bool edit_puts(const struct msy_item *item)
{
    return item->assigned || (item->change & MSY_ITEM_ADD) != 0;
}

static meshsync_bytes edit_field(const struct msy_item *item)
{
    return item->assigned ? item->home : item->target;
}

struct edit_size {
    size_t deletes, puts, bytes;
};

static struct edit_size edit_measure(const struct msy_edit *edit)
{
    const size_t each = EDIT_WRITE_BYTES + strlen(edit->sequence.collection) +
                        MESHSYNC_PATH_BYTES_MAX - edit->sequence.position_bytes_max;
    struct edit_size size = {.bytes = each};
    const uint8_t *field = NULL;
    for (size_t i = 0; i < edit->items.count; i++) {
        const struct msy_item *item = &edit->items.at[i];
        if (edit_deletes(item, &field)) {
            size.bytes += each + item->position.len;
            size.bytes +=
                size.deletes++ <= MSY_EDIT_CHECKS_MAX ? each + MESHSYNC_PATH_BYTES_MAX : 0;
        }
        if (edit_puts(item)) {
            size.puts++;
            size.bytes += each + edit_field(item).len + item->value.bytes.len;
        }
    }
    return size;
}

bool msy_edit_fits(const struct msy_edit *edit)
{
    const meshsync_basis *basis = &edit->sequence.basis;
    const struct edit_size size = edit_measure(edit);
    return basis->writes + size.deletes + size.puts + MSY_EDIT_CHECKS_MAX < MESHSYNC_TXN_OPS_MAX &&
           basis->writes_bytes + size.bytes <= MESHSYNC_TXN_BYTES_MAX;
}

/* Makes the condition that a field is unchanged. The commit compares it with the state before the
 * transaction, so only the first write to a field can have one. */
static meshsync_status edit_unchanged(struct msy_edit *edit, const meshsync_path *path,
                                      meshsync_condition *condition)
{
    const struct msy_sequence *sequence = &edit->sequence;
    meshsync_entry entry;
    meshsync_status status = MESHSYNC_OK;
    *condition = (meshsync_condition){.kind = MESHSYNC_IF_ANY};
    if (sequence->basis.first_len > 0) {
        meshsync_basis basis = {.size = sizeof basis};
        status = meshsync_snapshot_basis(sequence->snapshot, sequence->collection, path, &basis,
                                         sequence->error);
        if (status != MESHSYNC_OK || basis.first_len > 0) {
            return status;
        }
    }
    status = meshsync_get(sequence->snapshot, sequence->collection, path, &entry, sequence->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *condition = (meshsync_condition){.kind = MESHSYNC_IF_CONTEXT, .context = entry.context};
    return msy_items_copy(&edit->items, &condition->context, sequence->error);
}

/* Only a delete WITH_CONTEXT is stored without a version vector. A second delete then finds nothing
 * to store, and only contributes its condition. */
meshsync_status msy_edit_delete(struct msy_edit *edit, meshsync_bytes position, bool checked)
{
    const struct msy_sequence *sequence = &edit->sequence;
    const meshsync_bytes parts[] = {sequence->key, position};
    const meshsync_path path = {parts, 2};
    meshsync_condition condition;
    meshsync_status status = edit_unchanged(edit, &path, &condition);
    if (status == MESHSYNC_OK && condition.kind == MESHSYNC_IF_CONTEXT) {
        const meshsync_condition seen = {.kind = MESHSYNC_WITH_CONTEXT,
                                         .context = condition.context};
        status =
            meshsync_txn_delete(edit->txn, sequence->collection, &path, &seen, sequence->error);
    }
    return status == MESHSYNC_OK && (checked || condition.kind == MESHSYNC_IF_ANY)
               ? meshsync_txn_delete(edit->txn, sequence->collection, &path, &condition,
                                     sequence->error)
               : status;
}

static meshsync_status edit_put(struct msy_edit *edit, const struct msy_item *item)
{
    const struct msy_sequence *sequence = &edit->sequence;
    const meshsync_bytes parts[] = {sequence->key, edit_field(item)};
    const meshsync_path path = {parts, 2};
    meshsync_condition condition = {.kind = MESHSYNC_IF_ABSENT};
    const meshsync_status status = item->overwrites || (item->assigned && !item->returns)
                                       ? edit_unchanged(edit, &path, &condition)
                                       : MESHSYNC_OK;
    return status == MESHSYNC_OK ? meshsync_txn_put(edit->txn, sequence->collection, &path,
                                                    &item->value, &condition, sequence->error)
                                 : status;
}

meshsync_status msy_edit_write(struct msy_edit *edit)
{
    const struct msy_sequence *sequence = &edit->sequence;
    const meshsync_path key = {&sequence->key, 1};
    const struct edit_size size = edit_measure(edit);
    const size_t stride = (size.deletes + MSY_EDIT_CHECKS_MAX - 1) / MSY_EDIT_CHECKS_MAX;
    const uint8_t *field = NULL;
    size_t deleted = 0;
    if (!msy_edit_fits(edit)) {
        return msy_fail(sequence->error, MESHSYNC_E_LIMIT,
                        "adding %zu and removing %zu items would exceed the %u ops or %u bytes of "
                        "a transaction: split the edit",
                        size.puts, size.deletes, (unsigned)MESHSYNC_TXN_OPS_MAX,
                        MESHSYNC_TXN_BYTES_MAX);
    }
    meshsync_status status = edit->clears ? meshsync_txn_delete(edit->txn, sequence->collection,
                                                                &key, NULL, sequence->error)
                                          : MESHSYNC_OK;
    for (size_t i = 0; i < edit->items.count && status == MESHSYNC_OK; i++) {
        const struct msy_item *item = &edit->items.at[i];
        if (item->change != MSY_ITEM_KEEP || item->assigned) {
            meshsync_snapshot_release(sequence->snapshot);
        }
        if (edit_deletes(item, &field)) {
            status = msy_edit_delete(edit, item->position,
                                     stride <= 1 || deleted % stride == 0 ||
                                         deleted + 1 == size.deletes);
            deleted++;
        }
        if (status == MESHSYNC_OK && edit_puts(item)) {
            status = edit_put(edit, item);
        }
    }
    return status;
}
