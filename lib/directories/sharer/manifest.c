/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a manifest. A text that cannot be kept whole counts as absent, because a part of it would
 * name other data. */
#include "sharer/manifest.h"

#include <string.h>

#include <meshsync/write.h>

#include "base/buf.h"
#include "base/json_scan.h"

/* The longest name in quotes, with each byte written as an escape of six. */
enum { MANIFEST_QUOTED_BYTES_MAX = 6 * NAME_MAX + 2 };

static bool manifest_span_is(struct msy_json_span span, const char *text)
{
    return msy_bytes_equal(msy_bytes(span.at, span.len), meshsync_bytes_of(text));
}

static void manifest_decode(struct msy_json_span value, char *out, size_t size)
{
    char text[MANIFEST_QUOTED_BYTES_MAX];
    size_t len = 0;
    memset(out, 0, size);
    if (value.at[0] == '"' && value.len <= sizeof text && msy_json_decode(value, text, &len) &&
        len < size && strlen(text) == len) {
        memcpy(out, text, len);
    }
}

bool msy_share_manifest_parse(meshsync_bytes bytes, struct msy_share_manifest *manifest)
{
    memset(manifest, 0, sizeof *manifest);
    if (bytes.len == 0) {
        return false;
    }
    const char *text = (const char *)bytes.data;
    struct msy_json_scan scan = {.at = text, .end = text + bytes.len};
    struct msy_json_span name, value;
    while (msy_json_member(&scan, &name, &value)) {
        if (manifest_span_is(name, "\"collection\"")) {
            manifest_decode(value, manifest->collection, sizeof manifest->collection);
        } else if (manifest_span_is(name, "\"name\"")) {
            manifest_decode(value, manifest->name, sizeof manifest->name);
        } else if (manifest_span_is(name, "\"format\"")) {
            manifest_decode(value, manifest->format, sizeof manifest->format);
        } else if (manifest_span_is(name, "\"ready\"")) {
            manifest->is_ready = manifest_span_is(value, "true");
        }
    }
    if (scan.at != scan.end || manifest->collection[0] == '\0' || manifest->format[0] == '\0') {
        memset(manifest, 0, sizeof *manifest);
        return false;
    }
    return true;
}
