/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between the rows of rules and pins and their frames, and maintains the file
 * "settings". */
#include "files/settings.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "files/pins.h"
#include "files/rules.h"
#include "fs/fs.h"

#define SETTINGS_NAME "settings"
#define SETTINGS_NEW_NAME "settings.new"
#define BUDGET_NAME "content.limit"
#define BUDGET_NEW_NAME "content.limit.new"
#define SETTINGS_LABEL "the copy of the rules and pins"

static meshsync_status settings_write_pin(struct msy_files_space *own, struct msy_frames *frames,
                                          const char *name)
{
    const size_t len = strlen(name) + 1;
    struct msy_files_key key = {.len = len};
    meshsync_status status = MESHSYNC_OK;
    memcpy(key.bytes, name, len);
    for (bool has_more = true; has_more && status == MESHSYNC_OK;) {
        (void)msy_buf_append_u8(&frames->buf, (uint8_t)(len - 1));
        (void)msy_buf_append(&frames->buf, name, len - 1);
        for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && has_more; i++) {
            status = msy_files_row_next(own, MSY_ROW_PINNED, &key);
            has_more = status == MESHSYNC_OK && key.len == len + MSY_ROOT_BYTES &&
                       memcmp(key.bytes, name, len) == 0;
            (void)msy_buf_append(&frames->buf, key.bytes + len, has_more ? MSY_ROOT_BYTES : 0);
        }
        status =
            msy_files_ended(status) == MESHSYNC_OK ? msy_frames_put(frames, MSY_FRAME_PIN) : status;
    }
    return status;
}

meshsync_status msy_settings_write(struct msy_files_space *own, struct msy_frames *frames)
{
    meshsync_content_pin_info pin = {.size = sizeof pin};
    meshsync_status status = msy_files_row_get(own, MSY_ROW_RULES, msy_bytes(NULL, 0));
    if (status == MESHSYNC_OK) {
        (void)msy_buf_append(&frames->buf, own->row.data, own->row.len);
        status = msy_frames_put(frames, MSY_FRAME_RULES);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = MESHSYNC_OK;
    }
    while (status == MESHSYNC_OK &&
           (status = msy_content_pins_next(own, msy_key_name(pin.name), &pin)) == MESHSYNC_OK) {
        status = settings_write_pin(own, frames, pin.name);
    }
    return msy_files_ended(status);
}

meshsync_status msy_settings_read(struct msy_files_space *own, struct msy_frames *frames,
                                  uint8_t type)
{
    const meshsync_bytes payload = msy_buf_bytes(&frames->buf);
    struct msy_content_root root;
    struct msy_cursor in;
    meshsync_bytes name;
    uint8_t len = 0;
    if (type == MSY_FRAME_RULES && msy_rules_valid(payload)) {
        return msy_files_row_put(own, MSY_ROW_RULES, msy_bytes(NULL, 0), payload);
    }
    msy_cursor_init(&in, payload);
    if (type != MSY_FRAME_PIN || !msy_cursor_u8(&in, &len) || !msy_cursor_bytes(&in, len, &name) ||
        msy_content_pins_check_name(name, NULL) != MESHSYNC_OK) {
        return msy_frames_damaged(frames);
    }
    meshsync_status status = msy_content_pins_record(own, name, NULL);
    while (status == MESHSYNC_OK && msy_cursor_left(&in) > 0) {
        status = msy_root_read(&in, &root) ? msy_content_pins_record(own, name, &root)
                                           : msy_frames_damaged(frames);
    }
    return status;
}

static meshsync_status settings_load(struct msy_files_space *own, meshsync_error *error)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    struct msy_frames frames;
    uint8_t type = 0;
    msy_files_path(own->space, "/" SETTINGS_NAME, path);
    struct msy_file file = {
        .fd = open(path, O_RDONLY | O_CLOEXEC), .label = SETTINGS_LABEL, .alloc = own->alloc};
    if (file.fd < 0) {
        return errno == ENOENT ? MESHSYNC_OK : msy_files_fail_errno(error, "read", path);
    }
    meshsync_status status = MESHSYNC_OK;
    msy_frames_init(&frames, &file, 0, error);
    msy_frames_encrypt(&frames, msy_node_store_key(own->files->node),
                       msy_bytes(own->space->id, sizeof own->space->id));
    while (status == MESHSYNC_OK && (status = msy_frames_next(&frames, &type)) == MESHSYNC_OK) {
        status = msy_settings_read(own, &frames, type);
    }
    msy_frames_fini(&frames);
    msy_file_close(&file);
    /* Without its rules, an on-demand node would fetch everything. */
    return status == MESHSYNC_E_STORE_CORRUPT
               ? msy_fail(
                     error, status,
                     "the rules and pins are lost: delete the damaged %.150s, and set them again",
                     path)
               : msy_files_ended(status);
}

meshsync_status msy_settings_open(struct msy_files_space *own, meshsync_error *error)
{
    meshsync_status status = msy_files_row_get(own, MSY_ROW_SETTINGS, msy_bytes(NULL, 0));
    own->settings_due = own->row.len > 0;
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    own->settings_due = true; /* The row then stays absent, so an interrupted load is repeated. */
    status = own->files->node->simulation == NULL ? settings_load(own, error) : MESHSYNC_OK;
    own->settings_due = false;
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_files_key key = {.len = 0};
    return msy_files_row_get(own, MSY_ROW_RULES, msy_bytes(NULL, 0)) == MESHSYNC_E_NOT_FOUND &&
                   msy_files_row_next(own, MSY_ROW_PIN, &key) == MESHSYNC_E_END
               ? MESHSYNC_OK
               : msy_files_settings_changed(own);
}

static meshsync_status settings_replace(struct msy_files_space *own, int dir_fd)
{
    struct msy_frames frames;
    struct msy_fs_replacement replacement = {
        .dir_fd = dir_fd, .name = SETTINGS_NAME, .temporary = SETTINGS_NEW_NAME};
    if (msy_fs_replace_begin(&replacement) != 0) {
        return msy_files_fail_errno(NULL, "create", SETTINGS_NEW_NAME);
    }
    const struct msy_file file = {
        .fd = replacement.fd, .label = SETTINGS_LABEL, .alloc = own->alloc};
    msy_frames_init(&frames, &file, 0, NULL);
    msy_frames_encrypt(&frames, msy_node_store_key(own->files->node),
                       msy_bytes(own->space->id, sizeof own->space->id));
    meshsync_status status = msy_settings_write(own, &frames);
    status = status == MESHSYNC_OK ? msy_frames_put(&frames, MSY_FRAME_END) : status;
    msy_frames_fini(&frames);
    const int failure = msy_fs_replace_end(&replacement, status == MESHSYNC_OK ? 0 : ECANCELED);
    if (status == MESHSYNC_OK && failure != 0) {
        status = msy_files_fail_errno(NULL, "replace", SETTINGS_NAME);
    }
    return status;
}

meshsync_status msy_settings_save(struct msy_files_space *own)
{
    char path[MSY_FILES_PATH_BYTES_MAX];
    if (!own->settings_due || own->files->node->simulation != NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_cstore_sync(own->store, NULL); /* The copy must not be ahead. */
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_files_path(own->space, "", path);
    const int dir_fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd < 0) {
        return msy_files_fail_errno(NULL, "open", path);
    }
    status = settings_replace(own, dir_fd);
    (void)close(dir_fd);
    status = status == MESHSYNC_OK
                 ? msy_files_row_put(own, MSY_ROW_SETTINGS, msy_bytes(NULL, 0), msy_bytes(NULL, 0))
                 : status;
    own->settings_due = status != MESHSYNC_OK;
    return status;
}

/* Sets frames->file.fd to -1 and errno on failure. */
static void settings_open_frames(struct msy_frames *frames, const struct msy_cstore_options *store,
                                 int flags, meshsync_error *error)
{
    const struct msy_file file = {.fd = -1, .label = SETTINGS_LABEL, .alloc = store->alloc};
    msy_frames_init(frames, &file, 0, error);
    msy_frames_encrypt(frames, store->key, store->space);
    const int dir_fd = open(store->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd >= 0) {
        frames->file.fd = openat(dir_fd, SETTINGS_NAME, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
        const int saved = errno;
        msy_fs_match_owner(dir_fd, SETTINGS_NAME);
        (void)close(dir_fd);
        errno = saved;
    }
}

meshsync_status msy_settings_convert(const struct msy_cstore_options *from,
                                     const struct msy_cstore_options *to, meshsync_error *error)
{
    struct msy_frames in;
    struct msy_frames out;
    uint8_t type = 0;
    settings_open_frames(&in, from, O_RDONLY, error);
    if (in.file.fd < 0) {
        return errno == ENOENT ? MESHSYNC_OK : msy_files_fail_errno(error, "read", SETTINGS_LABEL);
    }
    settings_open_frames(&out, to, O_WRONLY | O_CREAT | O_EXCL, error);
    meshsync_status status =
        out.file.fd >= 0 ? MESHSYNC_OK : msy_files_fail_errno(error, "create", SETTINGS_LABEL);
    while (status == MESHSYNC_OK && type != MSY_FRAME_END &&
           (status = msy_files_ended(msy_frames_next(&in, &type))) == MESHSYNC_OK) {
        (void)msy_buf_append(&out.buf, in.buf.data, in.buf.len);
        status = msy_frames_put(&out, (enum msy_frame_type)type);
    }
    /* The copy of a damaged file has no end, and is thus damaged too. */
    if (status == MESHSYNC_OK || status == MESHSYNC_E_STORE_CORRUPT) {
        status = msy_file_sync(&out.file, error);
    }
    if (status == MESHSYNC_OK && msy_fs_sync_dir_at(AT_FDCWD, to->path) != 0) {
        status = msy_fs_fail(SETTINGS_LABEL, errno, "cannot sync the folder", error);
    }
    msy_file_close(&in.file);
    msy_file_close(&out.file);
    msy_frames_fini(&in);
    msy_frames_fini(&out);
    return status;
}

/* ---- The budget ---- */

enum { BUDGET_TEXT_BYTES = 24 };

meshsync_status msy_settings_load_budget(const char *contents, uint64_t *bytes,
                                         meshsync_error *error)
{
    char text[BUDGET_TEXT_BYTES] = "";
    char path[MSY_FILES_PATH_BYTES_MAX];
    if (snprintf(path, sizeof path, "%s.limit", contents) >= MSY_FILES_PATH_BYTES_MAX) {
        return MESHSYNC_OK; /* Such a node cannot store files. */
    }
    struct msy_file file = {.fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    meshsync_status status = MESHSYNC_OK;
    if (file.fd < 0 || read(file.fd, text, sizeof text - 1) < 0) {
        status = errno == ENOENT ? status : msy_files_fail_errno(error, "read", path);
    } else if (strcmp(text + strspn(text, "0123456789"), "\n") == 0) {
        *bytes = strtoull(text, NULL, 10);
    } else {
        status = msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                          "%.165s is damaged: delete it, or set content_bytes_max", path);
    }
    msy_file_close(&file);
    return status;
}

meshsync_status msy_settings_save_budget(const meshsync_node *node, meshsync_error *error)
{
    const uint64_t bytes = node->options.content_bytes_max;
    char text[BUDGET_TEXT_BYTES];
    uint64_t stored = 0;
    if (bytes == 0 || node->read_only || node->simulation != NULL ||
        (msy_settings_load_budget((const char *)node->files->path.data, &stored, NULL) ==
             MESHSYNC_OK &&
         stored == bytes)) {
        return MESHSYNC_OK;
    }
    const int len = snprintf(text, sizeof text, "%llu\n", (unsigned long long)bytes);
    struct msy_fs_replacement file = {
        .dir_fd = node->folder_fd, .name = BUDGET_NAME, .temporary = BUDGET_NEW_NAME};
    return msy_fs_replace(&file, msy_bytes(text, (size_t)len)) == 0
               ? MESHSYNC_OK
               : msy_files_fail_errno(error, "store content_bytes_max in", node->options.path);
}
