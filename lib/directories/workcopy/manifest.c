/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the share manifest, and names the space of a path. */
#include "workcopy/manifest.h"

#include <stdio.h>

#include "base/internal_collections.h"
#include "base/json_scan.h"

#define MANIFEST_KEY "manifest"
enum { MANIFEST_STRING_BYTES_MAX = 2048, MANIFEST_SPACE_STEM_BYTES = 48 };

static bool manifest_is_alphanumeric(char c)
{
    return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* The result needs no escaping in JSON or on a terminal. */
static void manifest_safe_name(const char *wanted, bool is_plain, char *name, size_t size)
{
    char escaped[MANIFEST_STRING_BYTES_MAX];
    size_t len = 0;
    msy_text_escape(wanted, escaped, sizeof escaped);
    is_plain = is_plain || strcmp(escaped, wanted) != 0 || strlen(wanted) >= size;
    for (const char *at = wanted; *at != '\0' && len + 1 < size; at++) {
        if (manifest_is_alphanumeric(*at) || (!is_plain && ((uint8_t)*at >= 0x80 || *at == '_')) ||
            (len > 0 && strchr(is_plain ? "-_." : "-. +,=@()", *at) != NULL)) {
            name[len++] = *at;
        } else if (len > 0 && name[len - 1] != '-') {
            name[len++] = '-';
        }
    }
    (void)snprintf(name + len, size - len, "%s", len == 0 ? "data" : "");
}

static bool manifest_string(meshsync_bytes text, const char *quoted, char *out, size_t size)
{
    struct msy_json_scan scan = {.at = (const char *)text.data,
                                 .end = (const char *)text.data + text.len};
    struct msy_json_span name;
    struct msy_json_span value;
    char decoded[MANIFEST_STRING_BYTES_MAX];
    size_t len = 0;
    while (msy_json_member(&scan, &name, &value)) {
        if (msy_bytes_equal(msy_bytes(name.at, name.len), msy_key_name(quoted)) &&
            value.at[0] == '"' && value.len < sizeof decoded &&
            msy_json_decode(value, decoded, &len) && len < size) {
            memcpy(out, decoded, len + 1);
            return true;
        }
    }
    return false;
}

bool msy_wc_manifest_parse(meshsync_bytes text, struct msy_wc_manifest *manifest)
{
    char name[sizeof manifest->name];
    memset(manifest, 0, sizeof *manifest);
    if (text.len == 0 ||
        !manifest_string(text, "\"format\"", manifest->format, sizeof manifest->format) ||
        !manifest_string(text, "\"collection\"", manifest->collection,
                         sizeof manifest->collection)) {
        return false;
    }
    manifest->is_project = strcmp(manifest->format, MSY_WC_PROJECT_FORMAT) == 0;
    if (manifest->is_project) {
        memcpy(manifest->format, MSY_WC_FORMAT, sizeof MSY_WC_FORMAT);
    }
    const bool has_name = manifest_string(text, "\"name\"", name, sizeof name);
    manifest_safe_name(has_name ? name : manifest->collection, false, manifest->name, sizeof name);
    return true;
}

void msy_wc_manifest_make(const char *name, struct msy_wc_manifest *manifest)
{
    *manifest = (struct msy_wc_manifest){.format = MSY_WC_FORMAT, .collection = MSY_WC_FILES};
    manifest_safe_name(name, false, manifest->name, sizeof manifest->name);
}

meshsync_status msy_wc_manifest_read(struct msy_wc_call *call, struct msy_wc_manifest *manifest)
{
    const meshsync_bytes key = msy_key_name(MANIFEST_KEY);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(call->space, &snapshot, call->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, MSY_SHARE_MANIFEST, &(meshsync_path){&key, 1}, &entry,
                              call->error);
    }
    if (status == MESHSYNC_OK && !msy_wc_manifest_parse(entry.value.bytes, manifest)) {
        status = msy_fail(call->error, MESHSYNC_E_UNSUPPORTED,
                          "this release cannot read the manifest of %s; update it", call->shown);
    }
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK && call->collection[0] != '\0') {
        memcpy(manifest->collection, call->collection, sizeof call->collection);
        if (!manifest->is_project) {
            return msy_fail(
                call->error, MESHSYNC_E_INVALID,
                "the id for %s names no project; restore its pin or " MSY_WC_PROJECT_NAME
                " from Git",
                call->shown);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND
               ? msy_fail(call->error, status, "no pushed version of %s is here", call->shown)
               : status;
}

meshsync_status msy_wc_manifest_need_path(struct msy_wc_call *call,
                                          const struct msy_wc_manifest *manifest)
{
    return !manifest->is_project || call->collection[0] != '\0'
               ? MESHSYNC_OK
               : msy_fail(call->error, MESHSYNC_E_INVALID,
                          "%s stands for a whole project; name one of its paths", call->shown);
}

meshsync_status msy_wc_manifest_ensure(struct msy_wc_call *call, const char *project)
{
    const char *const collections[] = {msy_wc_files_of(call->collection), MSY_VERSIONS_COLLECTION,
                                       MSY_SHARE_MANIFEST};
    struct msy_wc_manifest manifest;
    char text[2 * sizeof manifest];
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = project != NULL;
         status == MESHSYNC_OK && i < sizeof collections / sizeof *collections; i++) {
        status = meshsync_collection_ensure(call->space, collections[i], MESHSYNC_REGISTER,
                                            MESHSYNC_VIEW_LWW, NULL, 0, call->error);
    }
    status = status == MESHSYNC_OK ? msy_wc_manifest_read(call, &manifest) : status;
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    manifest_safe_name(project != NULL ? project : call->place.name, false, manifest.name,
                       sizeof manifest.name);
    (void)snprintf(text, sizeof text,
                   "{\"name\":\"%s\",\"collection\":\"%s\",\"format\":\"%s\",\"ready\":true}",
                   manifest.name, MSY_WC_FILES,
                   project != NULL ? MSY_WC_PROJECT_FORMAT : MSY_WC_FORMAT);
    const meshsync_value value = meshsync_value_string(text);
    return meshsync_put(call->space, MSY_SHARE_MANIFEST, msy_key_name(MANIFEST_KEY), &value, NULL,
                        call->error);
}

void msy_wc_space_stem(const char *wanted, char name[MSY_WC_NAME_BYTES])
{
    manifest_safe_name(wanted, true, name, MANIFEST_SPACE_STEM_BYTES);
}
