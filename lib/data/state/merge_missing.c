/* SPDX-License-Identifier: Apache-2.0 */
/* Ranks siblings for a caller that merges them itself, and explains a missing merge function. */
#include "state/merge_missing.h"

#include "base/all_values.h"
#include "base/path_encoding.h"
#include "state/merge_rules.h"

enum { MISSING_KEY_BYTES_MAX = 48 }; /* Leaves space for the remedy. */

meshsync_status msy_merge_outranked(struct msy_view *view, uint32_t index, bool *outranked)
{
    *outranked = false;
    /* The siblings of a row that was merged by cell have no place in view->order. */
    if (view->schema.view != MESHSYNC_VIEW_CUSTOM || view->checker == NULL ||
        view->cell_siblings != 0 ||
        view->leaf.entries[view->order[index].entry].kind != MSY_OP_VALUE) {
        return MESHSYNC_OK;
    }
    const uint32_t entry = view->order[index].entry;
    const meshsync_status status = msy_merge_prefer(view);
    *outranked = true;
    for (uint32_t i = 0; i < view->siblings_count; i++) {
        *outranked = *outranked && view->order[i].entry != entry;
    }
    const meshsync_status sorted = msy_merge_sort(view, MSY_OP_VALUE);
    return status == MESHSYNC_OK ? sorted : status;
}

meshsync_status msy_merge_fail(const struct msy_view *view, const char *key, meshsync_error *error)
{
    char text[MISSING_KEY_BYTES_MAX] = "";
    const uint8_t *path = view->key + MSY_STATE_PREFIX_BYTES;
    const size_t len =
        msy_path_first_bytes(msy_bytes(path, view->key_len - MSY_STATE_PREFIX_BYTES));
    for (size_t i = 0; i + 2 < len && i + 1 < sizeof text; i++) { /* Without the terminator. */
        text[i] = (char)(path[i] >= ' ' && path[i] <= '~' ? path[i] : '?');
    }
    if (view->schema.view == MESHSYNC_VIEW_MV) {
        return msy_fail_all_values(view->schema.name, key != NULL ? key : text, error);
    }
    return msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                    "key \"%.*s\" of \"%s\" has a conflict, and this program lacks the merge "
                    "function \"%s\": write the key, or read it in a program that has the function",
                    (int)sizeof text, key != NULL ? key : text, view->schema.name,
                    view->schema.merge_name);
}
