/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the decoder of dead letters. It must agree with Jansson, with which meshnode writes and
 * shows them. */
#include <jansson.h>
#include <string.h>

#include "base/dead_letter.h"
#include "fuzz/kit.h"

static meshsync_bytes text_of(const json_t *string)
{
    return msy_bytes(json_string_value(string), json_string_length(string));
}

static bool is_name(meshsync_bytes text, size_t capacity)
{
    return text.data != NULL && text.len < capacity && memchr(text.data, 0, text.len) == NULL;
}

static void compare_key(const struct msy_letter *letter, const json_t *tree)
{
    uint8_t bytes[MSY_LETTER_KEY_BYTES_MAX];
    const meshsync_bytes collection = text_of(json_object_get(tree, "collection"));
    const meshsync_bytes coded = text_of(json_object_get(json_object_get(tree, "key"), "b64"));
    meshsync_bytes key = text_of(json_object_get(tree, "key"));
    if (coded.data != NULL &&
        msy_base64url_decode((const char *)coded.data, coded.len, bytes, sizeof bytes, &key.len)) {
        key.data = bytes;
    }
    kit_must(letter->has_key == (is_name(collection, sizeof letter->collection) &&
                                 key.data != NULL && key.len <= sizeof bytes));
    if (letter->has_key) {
        kit_must(msy_bytes_equal(collection, msy_key_name(letter->collection)));
        kit_must(msy_bytes_equal(key, msy_bytes(letter->key, letter->key_len)));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_letter letter;
    const meshsync_bytes stored = msy_bytes(data, size);
    const bool is_letter = msy_letter_decode(stored, &letter);
    const struct msy_json_span json = msy_letter_json(stored);
    json_t *tree = json_loadb(json.at, json.len, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
    /* fuzz_json.c covers the texts on which the two parsers may differ. */
    if (tree != NULL && memchr(json.at, 0, json.len) == NULL) {
        const meshsync_bytes connector = text_of(json_object_get(tree, "connector"));
        const meshsync_bytes space_id = text_of(json_object_get(tree, "space_id"));
        kit_must(is_letter ==
                 (msy_letter_time_us(stored) != 0 && is_name(connector, sizeof letter.connector) &&
                  is_name(space_id, sizeof letter.space_id)));
        if (is_letter) {
            kit_must(msy_bytes_equal(connector, msy_key_name(letter.connector)));
            kit_must(msy_bytes_equal(space_id, msy_key_name(letter.space_id)));
            compare_key(&letter, tree);
        }
    }
    json_decref(tree);
    return 0;
}
