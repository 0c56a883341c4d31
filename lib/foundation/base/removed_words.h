/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the records in which a text keeps the words that its recent edits removed. Their names
 * are those of notes with the time 0. See docs/internals/text-format.md. */
#ifndef MSY_BASE_REMOVED_WORDS_H
#define MSY_BASE_REMOVED_WORDS_H

#include "base/text_note.h"

/* The start of a record's name in an encoded path. */
#define MSY_REMOVED_WORDS_PREFIX MSY_TEXT_NOTE_PREFIX "\0\377\0\377\0\377\0\377\0\377"
enum { MSY_REMOVED_WORDS_PREFIX_BYTES = sizeof MSY_REMOVED_WORDS_PREFIX - 1 };

/* Returns what follows the key in an encoded path. */
static inline meshsync_bytes msy_removed_words_field(meshsync_bytes path)
{
    for (size_t at = 2; at < path.len; at++) {
        if (path.data[at - 2] == 0 && path.data[at - 1] == 1) {
            return (meshsync_bytes){path.data + at, path.len - at};
        }
    }
    return (meshsync_bytes){NULL, 0};
}

static inline bool msy_is_removed_words_path(meshsync_bytes path)
{
    const meshsync_bytes field = msy_removed_words_field(path);
    return msy_is_text_note(field) &&
           memcmp(field.data, MSY_REMOVED_WORDS_PREFIX, MSY_REMOVED_WORDS_PREFIX_BYTES) == 0;
}

/* Returns true if an encoded path can be that of a word, of which a record may have a copy. */
static inline bool msy_is_text_word_path(meshsync_bytes path)
{
    enum { SHORTEST_BYTES = 10 }; /* The comma, one segment and the terminator. */
    const meshsync_bytes field = msy_removed_words_field(path);
    bool is = field.len >= SHORTEST_BYTES && field.data[0] == ',';
    for (size_t i = 1; is && i + 2 < field.len; i++) {
        is = field.data[i] >= '-' && field.data[i] <= '~';
    }
    return is;
}

/* Returns the start of the paths of the records that may have a copy of a word. It is empty if the
 * path is not that of a word. */
static inline meshsync_bytes msy_removed_words_prefix(meshsync_bytes word,
                                                      uint8_t out[MESHSYNC_PATH_BYTES_MAX])
{
    const size_t key_len = word.len - msy_removed_words_field(word).len;
    if (!msy_is_text_word_path(word) ||
        key_len + MSY_REMOVED_WORDS_PREFIX_BYTES > MESHSYNC_PATH_BYTES_MAX) {
        return (meshsync_bytes){NULL, 0};
    }
    memcpy(out, word.data, key_len);
    memcpy(out + key_len, MSY_REMOVED_WORDS_PREFIX, MSY_REMOVED_WORDS_PREFIX_BYTES);
    return (meshsync_bytes){out, key_len + MSY_REMOVED_WORDS_PREFIX_BYTES};
}

#endif
