/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes what a peer can give a folder as text. The first line is a path, and the rest is both a
 * .meshignore file and the target of a link.
 */
#include <stdlib.h>

#include "files/ignore.h"
#include "folder/names.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

static void take_patterns(meshsync_bytes text, meshsync_bytes path)
{
    struct msy_alloc alloc;
    struct msy_buf patterns;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&patterns, &alloc, (size_t)4 * MSY_IGNORE_BYTES_MAX);
    must(msy_ignore_parse(text, &patterns) == MESHSYNC_OK);
    const bool is_ignored = msy_ignore_match(msy_buf_bytes(&patterns), path, false);
    /* Repeating the patterns changes nothing, and a later one overrides them all. */
    must(msy_ignore_parse(text, &patterns) == MESHSYNC_OK);
    must(msy_ignore_match(msy_buf_bytes(&patterns), path, false) == is_ignored);
    must(msy_ignore_parse(msy_key_name("!*"), &patterns) == MESHSYNC_OK);
    must(!msy_ignore_match(msy_buf_bytes(&patterns), path, true));
    msy_buf_fini(&patterns);
}

static void take_path(meshsync_bytes bytes, meshsync_bytes text)
{
    char *path = strndup((const char *)bytes.data, bytes.len);
    char *target = strndup((const char *)text.data, text.len);
    char *copy = malloc(bytes.len + MSY_FILE_NAME_BYTES + 1);
    must(path != NULL && target != NULL && copy != NULL);
    if (msy_file_path_is_safe(path)) {
        must(path[0] != '/' && strstr(path, "/../") == NULL);
        msy_file_path_label(path, "conflict", copy);
        must(msy_file_path_is_safe(copy) && strlen(msy_file_name(copy)) <= MSY_FILE_NAME_BYTES);
        must(msy_file_path_is_selected(path, path));
        must(!msy_file_link_is_inside(msy_file_name(path), target) ||
             (target[0] != '/' && strstr(target, "/../") == NULL));
    }
    free(path);
    free(target);
    free(copy);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 && size <= 1024 ? memchr(data, '\n', size) : NULL;
    if (end != NULL) {
        const meshsync_bytes path = msy_bytes(data, (size_t)(end - data));
        const meshsync_bytes text = msy_bytes(end + 1, size - path.len - 1);
        take_patterns(text, path);
        if (msy_file_path_is_valid(path)) {
            take_path(path, text);
        }
    }
    return 0;
}
