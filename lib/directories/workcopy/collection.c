/* SPDX-License-Identifier: Apache-2.0 */
/* Names the collection of a project's path, and qualifies its tags. */
#include "workcopy/collection.h"

#include <stdio.h>

#include "secure/crypto.h"
#include "workcopy/versions.h"

#define COLLECTION_LETTERS "abcdefghijklmnopqrstuvwxyz"
#define COLLECTION_CHARACTERS COLLECTION_LETTERS "0123456789_-"
enum { COLLECTION_HASH_BYTES = 5, COLLECTION_STEM_BYTES = 12, COLLECTION_SEPARATOR = ':' };
_Static_assert(COLLECTION_STEM_BYTES + 2 * COLLECTION_HASH_BYTES + 2 <= MSY_WC_COLLECTION_BYTES,
               "a stem, a dash and a hash must fit");

bool msy_wc_is_collection(const char *name)
{
    const size_t len = strspn(name, COLLECTION_CHARACTERS);
    return name[len] == '\0' && len < MSY_WC_COLLECTION_BYTES &&
           strspn(name, COLLECTION_LETTERS) > 0 && strcmp(name, MSY_WC_FILES) != 0;
}

void msy_wc_collection_for(const char *path, unsigned attempt, char name[MSY_WC_COLLECTION_BYTES])
{
    uint8_t number[4], hash[MESHSYNC_DIGEST_BYTES];
    const meshsync_bytes parts[] = {{number, sizeof number}, msy_key_name(path)};
    const char *slash = strrchr(path, '/');
    size_t len = 0;
    if (attempt == 0 && msy_wc_is_collection(path)) {
        memcpy(name, path, strlen(path) + 1);
        return;
    }
    for (const char *at = slash != NULL ? slash + 1 : path;
         *at != '\0' && len < COLLECTION_STEM_BYTES; at++) {
        const char lower = (char)(*at >= 'A' && *at <= 'Z' ? *at | 0x20 : *at);
        if (strchr(len == 0 ? COLLECTION_LETTERS : COLLECTION_CHARACTERS, lower) != NULL) {
            name[len++] = lower;
        } else if (len > 0 && name[len - 1] != '-') {
            name[len++] = '-';
        }
    }
    len +=
        (size_t)snprintf(name + len, MSY_WC_COLLECTION_BYTES - len, "%s-", len > 0 ? "" : "data");
    msy_put_be32(number, attempt);
    msy_hash(hash, sizeof hash, parts, sizeof parts / sizeof *parts);
    msy_hex_encode(name + len, hash, COLLECTION_HASH_BYTES);
}

bool msy_wc_qualify(const char *collection, const char *name, char stored[MSY_WC_NAME_BYTES])
{
    return (collection[0] == '\0' || msy_wc_is_id(msy_key_name(name))
                ? snprintf(stored, MSY_WC_NAME_BYTES, "%s", name)
                : snprintf(stored, MSY_WC_NAME_BYTES, "%s%c%s", collection, COLLECTION_SEPARATOR,
                           name)) < MSY_WC_NAME_BYTES;
}

const char *msy_wc_unqualify(const char *collection, const char *stored)
{
    const size_t len = strlen(collection);
    if (len == 0 || msy_wc_is_id(msy_key_name(stored))) {
        return stored;
    }
    /* A forged name must not pass for an id, or be empty. */
    return strncmp(stored, collection, len) == 0 && stored[len] == COLLECTION_SEPARATOR &&
                   stored[len + 1] != '\0' && !msy_wc_is_id(msy_key_name(stored + len + 1))
               ? stored + len + 1
               : NULL;
}
