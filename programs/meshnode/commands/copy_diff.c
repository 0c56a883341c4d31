/* SPDX-License-Identifier: Apache-2.0 */
/* Merges the deep scans of two snapshots, one collection at a time. */
#include "commands/copy_diff.h"

#include <math.h>
#include <string.h>

#include "base/removed_words.h"

struct copy_side {
    meshsync_snapshot *snapshot;
    meshsync_scan *scan; /* NULL after the last entry. */
    meshsync_entry entry;
    struct owned_value key, value; /* Copies, because printing reads from the snapshot. */
};

static meshsync_status copy_advance(struct copy_side *side, meshsync_error *error)
{
    owned_value_fini(&side->key);
    owned_value_fini(&side->value);
    side->key = side->value = (struct owned_value){.memory = NULL};
    meshsync_status status = MESHSYNC_OK;
    do {
        meshsync_snapshot_release(side->snapshot);
        status = meshsync_scan_next(side->scan, &side->entry, error);
    } while (status == MESHSYNC_OK && msy_is_removed_words_path(side->entry.key));
    if (status != MESHSYNC_OK) {
        meshsync_scan_close(side->scan);
        side->scan = NULL;
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    const meshsync_value key = {.bytes = side->entry.key, .type = MESHSYNC_VALUE_BYTES};
    return owned_value_copy(&side->key, &key) && owned_value_copy(&side->value, &side->entry.value)
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

static int copy_order(meshsync_bytes a, meshsync_bytes b)
{
    const size_t len = a.len < b.len ? a.len : b.len;
    const int order = len > 0 ? memcmp(a.data, b.data, len) : 0;
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static bool copy_is_same(const meshsync_difference *pair)
{
    const meshsync_value *a = &pair->before, *b = &pair->after;
    return pair->type == MESHSYNC_DIFFERENCE_CHANGED && pair->before_kind == pair->after_kind &&
           a->type == b->type && a->integer == b->integer && copy_order(a->bytes, b->bytes) == 0 &&
           !islessgreater(a->real, b->real) && !isnan(a->real) == !isnan(b->real);
}

static meshsync_status copy_step(struct copy_diff *diff, const meshsync_collection_info *info,
                                 struct copy_side sides[2], meshsync_error *error)
{
    const int order = sides[0].scan == NULL ? 1
                      : sides[1].scan == NULL
                          ? -1
                          : copy_order(sides[0].key.value.bytes, sides[1].key.value.bytes);
    const meshsync_difference pair = {.size = sizeof pair,
                                      .collection = info->name,
                                      .key = sides[order > 0].key.value.bytes,
                                      .before = sides[0].value.value,
                                      .after = sides[1].value.value,
                                      .type = order < 0   ? MESHSYNC_DIFFERENCE_REMOVED
                                              : order > 0 ? MESHSYNC_DIFFERENCE_ADDED
                                                          : MESHSYNC_DIFFERENCE_CHANGED,
                                      .collection_type = info->type,
                                      .before_kind = sides[0].entry.kind,
                                      .after_kind = sides[1].entry.kind};
    if (!copy_is_same(&pair)) {
        diff->count += 1;
        if (!diff->print(diff->ctx, diff->versions, &pair)) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    const meshsync_status status = order <= 0 ? copy_advance(&sides[0], error) : MESHSYNC_OK;
    return status == MESHSYNC_OK && order >= 0 ? copy_advance(&sides[1], error) : status;
}

static meshsync_status copy_collection(struct copy_diff *diff, const meshsync_collection_info *info,
                                       meshsync_error *error)
{
    const meshsync_scan_options options = {
        .size = sizeof options, .prefix = diff->options->prefix, .deep = 1};
    struct copy_side sides[2] = {{.snapshot = diff->versions[0].snapshot},
                                 {.snapshot = diff->versions[1].snapshot}};
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < 2 && status == MESHSYNC_OK; i++) {
        status = meshsync_scan_open(sides[i].snapshot, info->name, &options, &sides[i].scan, error);
        status = status == MESHSYNC_OK ? copy_advance(&sides[i], error) : status;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    while (status == MESHSYNC_OK && (sides[0].scan != NULL || sides[1].scan != NULL)) {
        status = copy_step(diff, info, sides, error);
    }
    for (int i = 0; i < 2; i++) {
        meshsync_scan_close(sides[i].scan);
        owned_value_fini(&sides[i].key);
        owned_value_fini(&sides[i].value);
    }
    return status;
}

meshsync_status copy_diff_run(struct copy_diff *diff, meshsync_error *error)
{
    meshsync_space *space = diff->versions[0].space;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = meshsync_snapshot_hold(diff->versions[0].snapshot, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_snapshot_hold(diff->versions[1].snapshot, error);
    }
    if (status == MESHSYNC_OK && diff->options->collection != NULL) {
        status = meshsync_collection_find(space, diff->options->collection, &info, error);
        status = status == MESHSYNC_OK ? copy_collection(diff, &info, error) : status;
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && io_alive(&diff->ctx->io); i++) {
        status = meshsync_collection_at(space, i, &info, error);
        status = status == MESHSYNC_OK ? copy_collection(diff, &info, error) : status;
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}
