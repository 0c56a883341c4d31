/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and recognizes the files that hold ignore patterns. */
#include <errno.h>

#include "files/ignore.h"
#include "folder/patterns.h"

int msy_patterns_read_bytes(struct msy_folder *folder, const char *local, size_t len_max,
                            meshsync_bytes *bytes)
{
    struct msy_disk_stamp stamp;
    size_t len = 0;
    int result = msy_disk_stat(&folder->disk, local, &stamp);
    *bytes = msy_key_name("");
    if (result != 0 || !S_ISREG(stamp.mode) || stamp.size > len_max) {
        return result != 0 ? result : EILSEQ;
    }
    char *text = msy_rows_take(&folder->rows, stamp.size + 1);
    if (text == NULL) {
        return ENOMEM;
    }
    result = msy_disk_read(&folder->disk, local, text, stamp.size, &len);
    text[len] = 0;
    *bytes = msy_bytes(text, len);
    return result;
}

int msy_patterns_read(struct msy_folder *folder, const char *local, const char **text)
{
    meshsync_bytes bytes;
    int result = msy_patterns_read_bytes(folder, local, MSY_IGNORE_BYTES_MAX, &bytes);
    const char *found = (const char *)bytes.data;
    if (result == EACCES || strlen(found) != bytes.len || strncmp(found, "\xFF\xFE", 2) == 0 ||
        strncmp(found, "\xFE\xFF", 2) == 0) {
        result = EILSEQ;
    }
    *text = result == 0 ? found : "";
    return result;
}

bool msy_patterns_is_source(const struct msy_folder *folder, const char *path)
{
    const char *sources = (const char *)folder->ignore_sources.data;
    for (size_t at = 0; at < folder->ignore_sources.len; at += strlen(sources + at) + 1) {
        if (strcmp(sources + at, path) == 0) {
            return true;
        }
    }
    return false;
}
