/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the fields in which a text records its edits. See docs/internals/text-format.md. */
#ifndef MSY_BASE_TEXT_NOTE_H
#define MSY_BASE_TEXT_NOTE_H

#include <meshsync/types.h>
#include <stdbool.h>
#include <string.h>

#define MSY_TEXT_NOTE_PREFIX "\377edit:"
enum { MSY_TEXT_NOTE_PREFIX_BYTES = 6, MSY_TEXT_NOTE_NAME_BYTES = 19 };

static inline bool msy_is_text_note(meshsync_bytes field)
{
    return field.len >= MSY_TEXT_NOTE_NAME_BYTES &&
           memcmp(field.data, MSY_TEXT_NOTE_PREFIX, MSY_TEXT_NOTE_PREFIX_BYTES) == 0;
}

/* Takes an encoded path, whose key ends with the bytes 0 and 1. */
static inline bool msy_is_text_note_path(meshsync_bytes path)
{
    for (size_t at = 2; at + MSY_TEXT_NOTE_NAME_BYTES < path.len; at++) {
        if (path.data[at - 2] == 0 && path.data[at - 1] == 1) {
            return msy_is_text_note((meshsync_bytes){path.data + at, path.len - at});
        }
    }
    return false;
}

#endif
