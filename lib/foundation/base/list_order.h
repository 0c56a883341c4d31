/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the fields that record the moves of a list's items. See
 * docs/internals/text-format.md. */
#ifndef MSY_BASE_LIST_ORDER_H
#define MSY_BASE_LIST_ORDER_H

#include <meshsync/types.h>
#include <stdbool.h>
#include <string.h>

/* Earlier releases refuse a list with such a field, and show its name. */
#define MSY_LIST_ORDER_LABEL "order-needs-0.6:"
/* The first byte puts a record before all items, and its mark after them. */
enum { MSY_LIST_ORDER_RECORD = '!', MSY_LIST_ORDER_MARK = '~' };
enum { MSY_LIST_ORDER_ID_OFFSET = 17, MSY_LIST_ORDER_NAME_BYTES = 37 };

static inline bool msy_is_list_order(meshsync_bytes field)
{
    return field.len == MSY_LIST_ORDER_NAME_BYTES &&
           (field.data[0] == MSY_LIST_ORDER_RECORD || field.data[0] == MSY_LIST_ORDER_MARK) &&
           memcmp(field.data + 1, MSY_LIST_ORDER_LABEL, MSY_LIST_ORDER_ID_OFFSET - 1) == 0;
}

#endif
