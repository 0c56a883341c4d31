/* SPDX-License-Identifier: Apache-2.0 */
/* Converts references to contents to and from JSON. */
#include <string.h>

#include "values/values.h"

const char *content_kind_name(int32_t kind)
{
    return kind == MESHSYNC_CONTENT_DIRECTORY ? "directory"
           : kind == MESHSYNC_CONTENT_SYMLINK ? "symbolic link"
                                              : "file";
}

uint64_t value_length(const meshsync_value *value)
{
    meshsync_content_description about = {.size = sizeof about};
    return meshsync_content_describe(value, &about, NULL) == MESHSYNC_OK ? about.bytes
                                                                         : value->bytes.len;
}

json_t *json_of_reference(const meshsync_value *value, bool writable)
{
    meshsync_content_description about = {.size = sizeof about};
    if (meshsync_content_describe(value, &about, NULL) != MESHSYNC_OK) {
        return json_b64_object(value->bytes);
    }
    json_t *json = json_object();
    if (!json_put(json, "content", json_of_hex(about.id, sizeof about.id)) ||
        !json_put(json, "size", json_of_u64(about.bytes)) ||
        (writable &&
         !json_put(json, "reference", json_of_b64(value->bytes.data, value->bytes.len)))) {
        json_decref(json);
        return NULL;
    }
    return json;
}

const char *value_of_reference(const json_t *json, struct owned_value *out)
{
    const json_t *text = json_object_get(json, "reference");
    uint8_t *data = NULL;
    size_t len = 0;
    if (!json_is_text(text)) {
        return "has no \"reference\": use the output of 'meshnode export', or 'put --file'";
    }
    const bool parsed =
        base64_parse(json_string_value(text), json_string_length(text), &data, &len);
    out->memory = data;
    out->value = (meshsync_value){.type = MESHSYNC_VALUE_CONTENT, .bytes = {data, len}};
    json_t *again = parsed ? json_of_reference(&out->value, true) : NULL;
    const bool same = json_equal(again, json);
    json_decref(again);
    return same ? NULL : "has a \"reference\" that is invalid or contradicts its other members";
}
