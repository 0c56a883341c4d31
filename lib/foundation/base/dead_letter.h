/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the dead letters that meshnode's connectors keep in a local space. See "Dead letters" in
 * docs/internals/connectors.md for the format. */
#ifndef MSY_BASE_DEAD_LETTER_H
#define MSY_BASE_DEAD_LETTER_H

#include <meshsync/types.h>

#include "base/json_scan.h"

#define MSY_CONNECTOR_SPACES "_connectors." /* A generation number follows. */
#define MSY_CONNECTOR_STATE "state"
#define MSY_LETTERS "letter/"
#define MSY_SOURCE_LETTERS MSY_LETTERS "source/" /* A sink's letters hold no message. */

enum {
    MSY_LETTER_TIME_DIGITS = 20,
    /* The text of a key, in which separators are escaped. No longer text names a stored key. */
    MSY_LETTER_KEY_BYTES_MAX = 2 * MESHSYNC_PATH_BYTES_MAX
};

/* The members that an erasure needs. */
struct msy_letter {
    uint64_t time_us;
    char connector[sizeof "source/" + MESHSYNC_NAME_BYTES_MAX];
    char space_id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    bool has_key; /* The next three members are set. */
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t key[MSY_LETTER_KEY_BYTES_MAX];
    size_t key_len;
    char scratch[6 * MSY_LETTER_KEY_BYTES_MAX + 3]; /* JSON takes up to six bytes for one. */
};

/* Returns the time of a stored letter, or 0 if it has none. */
uint64_t msy_letter_time_us(meshsync_bytes stored);
/* Returns the text after the time, without validating it. */
struct msy_json_span msy_letter_json(meshsync_bytes stored);
/* Returns false if the bytes are not a letter. */
bool msy_letter_decode(meshsync_bytes stored, struct msy_letter *letter);

#endif
