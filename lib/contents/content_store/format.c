/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the file "format". */
#include "content_store/format.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/kernel.h"

#define FORMAT_NAME "format"
#define FORMAT_FIRST "meshsync contents 1\n"
/* The digit is 1, plus these bits. */
enum { FORMAT_DIGIT = sizeof FORMAT_FIRST - 3 };
enum { FORMAT_ENCRYPTED = 1, FORMAT_COLD = 2, FORMAT_PATCHES = 4, FORMAT_ALL = 7 };

static void format_line(unsigned bits, char line[sizeof FORMAT_FIRST])
{
    memcpy(line, FORMAT_FIRST, sizeof FORMAT_FIRST);
    line[FORMAT_DIGIT] = (char)('1' + bits);
}

static int format_write(const struct msy_cstore *store, const struct msy_cs_file *file)
{
    char line[sizeof FORMAT_FIRST];
    format_line((store->key != NULL ? FORMAT_ENCRYPTED : 0u) |
                    (store->has_cold_format ? FORMAT_COLD : 0u) |
                    (store->has_patch_format ? FORMAT_PATCHES : 0u),
                line);
    const int result = msy_cs_file_write(file, 0, msy_key_name(line));
    return result == 0 ? msy_fs_sync_data(file->fd) : result;
}

/* `text` may be only the start of a line. */
static int format_check(struct msy_cstore *store, const char *text)
{
    const unsigned own = store->key != NULL ? FORMAT_ENCRYPTED : 0;
    char line[sizeof FORMAT_FIRST];
    for (unsigned difference = 0; difference <= FORMAT_ALL; difference++) {
        format_line(own ^ difference, line);
        if (strncmp(text, line, strlen(text)) == 0) {
            store->has_cold_format = (difference & FORMAT_COLD) != 0;
            store->has_patch_format = (difference & FORMAT_PATCHES) != 0;
            return (difference & FORMAT_ENCRYPTED) != 0 ? ENOKEY : 0;
        }
    }
    return EPROTO;
}

int msy_cs_format_open(struct msy_cstore *store)
{
    const int flags = store->options.read_only ? O_RDONLY : O_RDWR | O_CREAT;
    char text[sizeof FORMAT_FIRST] = "";
    struct msy_cs_file file = {.fd = openat(store->dir_fd, FORMAT_NAME, flags | O_CLOEXEC, 0600)};
    int result = file.fd >= 0 && read(file.fd, text, sizeof text - 1) >= 0 ? 0 : errno;
    /* A power loss can leave any bytes in a new file. "data" is created only after its sync. */
    if (strncmp(text, FORMAT_FIRST, strlen("meshsync")) != 0 &&
        msy_fs_access(store->dir_fd, "data", F_OK) != 0 && errno == ENOENT) {
        text[0] = '\0';
    }
    result = result == 0 ? format_check(store, text) : result;
    if (result == 0 && strlen(text) < sizeof text - 1 && !store->options.read_only) {
        msy_fs_match_owner(store->dir_fd, FORMAT_NAME);
        result = format_write(store, &file);
    }
    msy_cs_file_close(&file);
    return result;
}

static int format_mark(struct msy_cstore *store, bool *has_format)
{
    if (*has_format || store->dir_fd < 0) {
        return 0;
    }
    struct msy_cs_file file = {.fd = openat(store->dir_fd, FORMAT_NAME, O_WRONLY | O_CLOEXEC)};
    *has_format = true;
    const int result = file.fd >= 0 ? format_write(store, &file) : errno;
    *has_format = result == 0;
    msy_cs_file_close(&file);
    return result;
}

int msy_cs_format_mark_cold(struct msy_cstore *store)
{
    return format_mark(store, &store->has_cold_format);
}

int msy_cs_format_mark_patches(struct msy_cstore *store)
{
    return format_mark(store, &store->has_patch_format);
}
