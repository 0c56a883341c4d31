/* SPDX-License-Identifier: Apache-2.0 */
/* Maps version vector entries to sketch items and back, and derives the peer's vector from the
 * differences. */
#include "sync/compare_sketch_local.h"

#include <stdlib.h>
#include <string.h>

#include "sync/compare_vector_hash.h"

/* How long we keep the copy of our version vector during a peer's sketch comparison. */
#define MSY_SKETCH_KEPT_MS 30000u

static const char sketch_label[] = "meshsync sketch 1";

void msy_sketching_free(struct msy_mesh *mesh, struct msy_sketching **sketching)
{
    struct msy_sketching *gone = *sketching;
    if (gone == NULL) {
        return;
    }
    *sketching = NULL;
    msy_vector_fini(&gone->mine);
    msy_buf_fini(&gone->symbols);
    msy_free(mesh->alloc, gone->rows, gone->rows_cap * sizeof *gone->rows);
    msy_free(mesh->alloc, gone, sizeof *gone);
}

void msy_sketching_expire(struct msy_mesh *mesh, struct msy_sketching **sketching)
{
    if (*sketching != NULL && mesh->now_ms - (*sketching)->began_ms >= MSY_SKETCH_KEPT_MS) {
        msy_sketching_free(mesh, sketching); /* Later requests get the full vector. */
    }
}

meshsync_status msy_sketching_new(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                                  const struct msy_mesh_space *space,
                                  struct msy_sketching **sketching)
{
    const meshsync_bytes parts[2] = {{(const uint8_t *)sketch_label, sizeof sketch_label - 1},
                                     {link->hash, sizeof link->hash}};
    struct msy_sketching *made = msy_new(mesh->alloc, sizeof *made);
    *sketching = made;
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_hash(made->key, sizeof made->key, parts, 2);
    msy_vector_init(&made->mine, mesh->alloc);
    msy_buf_init(&made->symbols, mesh->alloc,
                 (size_t)MSY_SKETCH_SYMBOLS_MAX * MSY_SKETCH_SYMBOL_BYTES);
    made->began_ms = mesh->now_ms;
    meshsync_status status = msy_vector_copy(&made->mine, &space->vector);
    if (status == MESHSYNC_OK) {
        status = msy_clock_digest(mesh, link, &made->mine, made->digest);
    }
    if (status != MESHSYNC_OK) {
        msy_sketching_free(mesh, sketching);
    }
    return status;
}

static uint32_t sketch_id(const uint8_t key[16], const struct msy_tip *tip)
{
    return (uint32_t)msy_hash_short(key, (meshsync_bytes){tip->actor.id, sizeof tip->actor.id});
}

uint64_t msy_sketching_item(const uint8_t key[16], const struct msy_tip *tip)
{
    uint8_t entry[sizeof tip->actor.id + 8 + MSY_TIP_PREFIX_BYTES];
    memcpy(entry, tip->actor.id, sizeof tip->actor.id);
    msy_put_be64(entry + sizeof tip->actor.id, tip->seq);
    memcpy(entry + sizeof tip->actor.id + 8, tip->hash, MSY_TIP_PREFIX_BYTES);
    uint64_t hash = msy_hash_short(key, (meshsync_bytes){entry, sizeof entry});
    return (uint64_t)sketch_id(key, tip) << 32 | (hash & UINT32_MAX);
}

/* --- rows ------------------------------------------------------------------------------------ */

static int row_compare_ids(const void *a, const void *b)
{
    const struct msy_sketch_row *x = a;
    const struct msy_sketch_row *y = b;
    return x->id < y->id ? -1 : x->id > y->id;
}

static int row_compare_indexes(const void *a, const void *b)
{
    const struct msy_sketch_row *x = a;
    const struct msy_sketch_row *y = b;
    return x->index < y->index ? -1 : x->index > y->index;
}

void msy_sketching_by_id(struct msy_sketch_row *rows, uint32_t count)
{
    if (count > 1) {
        qsort(rows, count, sizeof *rows, row_compare_ids);
    }
}

void msy_sketching_by_index(struct msy_sketch_row *rows, uint32_t count)
{
    if (count > 1) {
        qsort(rows, count, sizeof *rows, row_compare_indexes);
    }
}

static struct msy_sketch_row *row_find(struct msy_sketch_row *rows, uint32_t count, uint32_t id)
{
    const struct msy_sketch_row key = {.id = id};
    return count == 0 ? NULL : bsearch(&key, rows, count, sizeof *rows, row_compare_ids);
}

bool msy_sketching_locate(const struct msy_sketching *seeking, struct msy_sketch_item *items,
                          uint32_t count)
{
    uint32_t lacked = 0;
    for (uint32_t i = 0; i < count; i++) {
        lacked += items[i].added == 0 ? 1 : 0;
    }
    for (uint32_t i = 0; i < seeking->mine.count; i++) {
        uint64_t item = msy_sketching_item(seeking->key, &seeking->mine.tips[i]);
        uint32_t low = 0;
        uint32_t high = count;
        while (low < high) {
            uint32_t middle = low + (high - low) / 2;
            if (items[middle].item < item) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        if (low < count && items[low].item == item) {
            if (items[low].added != 0 || lacked == 0) {
                return false;
            }
            items[low].index = i;
            lacked -= 1;
        }
    }
    return lacked == 0;
}

meshsync_status msy_sketching_rows(struct msy_sketching *seeking,
                                   const struct msy_sketch_item *items, uint32_t count,
                                   struct msy_buf *out, bool *good)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t i = 0;
    *good = true;
    while (i < count && status == MESHSYNC_OK) {
        uint32_t id = (uint32_t)(items[i].item >> 32);
        uint32_t group[2] = {0, 0};
        uint32_t index = 0;
        for (; i < count && (uint32_t)(items[i].item >> 32) == id; i++) {
            group[items[i].added] += 1;
            index = items[i].added == 0 ? items[i].index : index;
        }
        if (group[0] > 1 || group[1] > 1) {
            *good = false;
            return MESHSYNC_OK;
        }
        if (group[0] == 0) {
            status = msy_buf_append_be32(out, id);
        } else {
            seeking->rows[seeking->rows_count] =
                (struct msy_sketch_row){.id = id, .index = index, .pair = group[1] == 1};
            seeking->rows_count += 1;
        }
    }
    return status;
}

bool msy_sketching_read(const struct msy_sketching *side, const struct msy_swap *swap,
                        struct msy_sketch_row *rows, uint32_t count)
{
    struct msy_cursor at;
    struct msy_tip tip;
    uint32_t id = 0;
    uint32_t made = 0;
    uint32_t left = count;
    msy_cursor_init(&at, swap->pairs);
    while (msy_swap_pair(&at, true, &id, &tip)) {
        rows[made] =
            (struct msy_sketch_row){.id = id, .index = UINT32_MAX, .pair = true, .seq = tip.seq};
        memcpy(rows[made].prefix, tip.hash, sizeof rows[made].prefix);
        made += 1;
    }
    msy_cursor_init(&at, swap->asks);
    while (msy_swap_ask(&at, &id)) {
        rows[made++] = (struct msy_sketch_row){.id = id, .index = UINT32_MAX};
    }
    msy_sketching_by_id(rows, count);
    for (uint32_t i = 1; i < count; i++) {
        if (rows[i - 1].id == rows[i].id) {
            return false;
        }
    }
    for (uint32_t i = 0; i < side->mine.count && count > 0; i++) {
        struct msy_sketch_row *row =
            row_find(rows, count, sketch_id(side->key, &side->mine.tips[i]));
        if (row != NULL && row->index != UINT32_MAX) {
            return false;
        }
        if (row != NULL) {
            row->index = i;
            left -= 1;
        }
    }
    return left == 0;
}

meshsync_status msy_sketching_merge(const struct msy_sketching *side,
                                    const struct msy_sketch_row *rows, uint32_t count,
                                    const struct msy_swap *swap, struct msy_vector *out)
{
    struct msy_cursor at;
    struct msy_tip next;
    uint32_t row = 0;
    meshsync_status status = MESHSYNC_OK;
    msy_vector_reset(out);
    msy_cursor_init(&at, swap->tips);
    bool has_next = msy_swap_tip(&at, &next);
    for (uint32_t i = 0; i < side->mine.count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = side->mine.tips[i];
        while (has_next && status == MESHSYNC_OK &&
               msy_actor_compare(&next.actor, &tip.actor) < 0) {
            status = msy_vector_raise(out, &next);
            has_next = msy_swap_tip(&at, &next);
        }
        bool differs = row < count && rows[row].index == i;
        if (differs && rows[row].pair) {
            memset(tip.hash, 0, sizeof tip.hash);
            memcpy(tip.hash, rows[row].prefix, sizeof rows[row].prefix);
            tip.seq = rows[row].seq;
        }
        if (status == MESHSYNC_OK && (!differs || rows[row].pair)) {
            status = msy_vector_raise(out, &tip);
        }
        row += differs ? 1 : 0;
    }
    while (has_next && status == MESHSYNC_OK) {
        status = msy_vector_raise(out, &next);
        has_next = msy_swap_tip(&at, &next);
    }
    return status;
}
