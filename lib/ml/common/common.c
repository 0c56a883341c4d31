/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for all subjects of libmeshsync-ml. */
#include "ml/common/common.h"

#include <stdlib.h>

meshsync_status msy_ml_reserve(void *array, size_t *capacity, size_t count, size_t item_bytes,
                               meshsync_error *error)
{
    if (count <= *capacity) {
        return MESHSYNC_OK;
    }
    const size_t doubled = *capacity < 4 ? 8 : 2 * *capacity;
    const size_t wanted = count > doubled ? count : doubled;
    void *items = NULL;
    memcpy(&items, array, sizeof items);
    items = reallocarray(items, wanted, item_bytes);
    if (items == NULL) {
        return msy_ml_no_memory(error);
    }
    memcpy(array, &items, sizeof items);
    *capacity = wanted;
    return MESHSYNC_OK;
}
