/* SPDX-License-Identifier: Apache-2.0 */
/* Names the line of an input's row in errors. See load_lines.h. */
#include "table/load_lines.h"

#include <stdio.h>

#include "table/load.h"

/* An error has little space, and the end of a path says the most. */
enum { LINES_NAME_BYTES_MAX = 48 };

static meshsync_bytes lines_file_name(meshsync_bytes names, uint64_t file)
{
    for (size_t from = 0, at = 0; at < names.len; at++) {
        if (names.data[at] == '\n' && file-- == 0) {
            return msy_bytes(names.data + from, at - from);
        }
        from = names.data[at] == '\n' ? at + 1 : from;
    }
    return msy_bytes("", 0);
}

const char *msy_load_where(const struct msy_load *load, uint64_t position,
                           char out[MSY_LOAD_WHERE_BYTES])
{
    const bool has_lines = load->line_input != MSY_NAME_ABSENT;
    const meshsync_bytes names = msy_arrow_metadata_value(
        has_lines ? load->input.children[load->line_input].schema->metadata : NULL,
        MSY_LOAD_FILES_KEY);
    const meshsync_bytes name = lines_file_name(names, position >> MSY_LOAD_LINE_BITS);
    size_t skip = name.len > LINES_NAME_BYTES_MAX ? name.len - LINES_NAME_BYTES_MAX : 0;
    char text[LINES_NAME_BYTES_MAX + 1];
    char shown[LINES_NAME_BYTES_MAX + 8];
    while (skip < name.len && (name.data[skip] & 0xc0) == 0x80) {
        skip++;
    }
    (void)snprintf(text, sizeof text, "%.*s", (int)(name.len - skip),
                   (const char *)name.data + skip);
    msy_text_escape(text, shown, sizeof shown);
    position &= names.len > 0 ? (UINT64_C(1) << MSY_LOAD_LINE_BITS) - 1 : UINT64_MAX;
    (void)snprintf(out, MSY_LOAD_WHERE_BYTES, "%s %llu%s%s%s",
                   has_lines && load->options.lines_are_rows == 0 ? "line" : "row",
                   (unsigned long long)position, name.len > 0 ? " of " : "", skip > 0 ? "..." : "",
                   shown);
    return out;
}
