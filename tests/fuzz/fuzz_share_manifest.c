/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the sharer's reader of a manifest. What it accepts, Jansson must read in the same way. */
#include <jansson.h>
#include <string.h>

#include "base/json_scan.h"
#include "fuzz/kit.h"
#include "sharer/manifest.h"

static void check_member(const json_t *object, const char *name, const char *ours, size_t size)
{
    const json_t *member = json_object_get(object, name);
    const char *text = json_string_value(member);
    const bool fits =
        text != NULL && json_string_length(member) == strlen(text) && strlen(text) < size;
    kit_must(strcmp(ours, fits ? text : "") == 0);
}

/* Only Jansson decodes the escapes in the name of a member. */
static bool has_escaped_name(const uint8_t *data, size_t size)
{
    struct msy_json_scan scan = {.at = (const char *)data, .end = (const char *)data + size};
    struct msy_json_span name, value;
    bool has = false;
    while (msy_json_member(&scan, &name, &value)) {
        has = has || memchr(name.at, '\\', name.len) != NULL;
    }
    return has;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_share_manifest manifest;
    if (!msy_share_manifest_parse((meshsync_bytes){data, size}, &manifest)) {
        kit_must(manifest.collection[0] == '\0' && manifest.name[0] == '\0' && !manifest.is_ready);
        return 0;
    }
    json_error_t error;
    json_t *object = json_loadb((const char *)data, size, JSON_ALLOW_NUL, &error);
    kit_must(object != NULL || json_error_code(&error) != json_error_premature_end_of_input);
    if (object != NULL && !has_escaped_name(data, size)) {
        check_member(object, "collection", manifest.collection, sizeof manifest.collection);
        check_member(object, "name", manifest.name, sizeof manifest.name);
        check_member(object, "format", manifest.format, sizeof manifest.format);
        kit_must(manifest.is_ready == json_is_true(json_object_get(object, "ready")));
    }
    json_decref(object);
    return 0;
}
