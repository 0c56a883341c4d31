/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps listings in a working copy's .meshwork (docs/internals/versions.md). */
#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/fs.h"
#include "fs/tree.h"
#include "workcopy/versions.h"

#define SAVED_MAGIC "MSWL\1"
enum {
    SAVED_MAGIC_BYTES = sizeof SAVED_MAGIC - 1,
    SAVED_NAME_BYTES = sizeof MSY_WC_LISTING_PREFIX + (size_t)2 * MESHSYNC_DIGEST_BYTES,
    SAVED_BLOCK_BYTES = 65536
};

static const char *saved_name(const uint8_t *hash, char name[SAVED_NAME_BYTES])
{
    memcpy(name, MSY_WC_LISTING_PREFIX, sizeof MSY_WC_LISTING_PREFIX);
    msy_hex_encode(name + strlen(name), hash, MESHSYNC_DIGEST_BYTES);
    return name;
}

static int saved_write(int fd, const struct msy_wc_listing *listing, struct msy_buf *block)
{
    uint8_t summary[MSY_WC_SUMMARY_BYTES];
    struct msy_wc_entry entry;
    uint32_t crc = 0;
    int failure = 0;
    (void)msy_buf_begin(block);
    (void)msy_buf_append(block, SAVED_MAGIC, SAVED_MAGIC_BYTES);
    (void)msy_buf_append_u8(block, listing->is_file);
    for (uint32_t i = 0; failure == 0 && i < listing->count; i++) {
        msy_wc_listing_at(listing, i, &entry);
        msy_wc_entry_summary(&entry, summary);
        (void)msy_buf_append(block, summary, sizeof summary);
        (void)msy_buf_append(block, entry.path, strlen(entry.path) + 1);
        if (block->len >= SAVED_BLOCK_BYTES) {
            crc = msy_crc32c(crc, block->data, block->len);
            failure = msy_fs_write(fd, msy_buf_bytes(block));
            msy_buf_reset(block);
        }
    }
    (void)msy_buf_append_be32(block, msy_crc32c(crc, block->data, block->len));
    failure = msy_buf_end(block, 0) != MESHSYNC_OK ? ENOMEM : failure;
    return failure == 0 ? msy_fs_write(fd, msy_buf_bytes(block)) : failure;
}

meshsync_status msy_wc_listing_write_file(struct msy_wc_call *call, const char *name,
                                          const struct msy_wc_listing *listing)
{
    MSY_ASSERT(call->record.lock_fd >= 0);
    struct msy_fs_replacement file = {
        .dir_fd = call->record.dir_fd, .name = name, .temporary = MSY_WC_LISTING_PREFIX "new"};
    struct msy_buf block;
    msy_buf_init(&block, call->alloc, (size_t)2 * SAVED_BLOCK_BYTES);
    int failure = msy_fs_replace_begin(&file);
    if (failure == 0) {
        failure = msy_fs_replace_end(&file, saved_write(file.fd, listing, &block));
    }
    msy_buf_fini(&block);
    return failure == 0
               ? MESHSYNC_OK
               : msy_fs_fail(call->shown, failure, "saving the list of its files", call->error);
}

static bool saved_next(struct msy_cursor *in, struct msy_wc_entry *entry)
{
    const uint8_t *flags = msy_cursor_take(in, 2);
    (void)msy_cursor_be64(in, &entry->root.size);
    (void)msy_cursor_copy(in, entry->root.id, sizeof entry->root.id);
    const uint8_t *end = memchr(in->at, 0, msy_cursor_left(in));
    if (flags == NULL || end == NULL || flags[0] < MSY_CONTENT_FILE ||
        flags[0] > MSY_CONTENT_SYMLINK || strcmp(entry->path, (const char *)in->at) >= 0) {
        return false;
    }
    entry->kind = (enum msy_content_kind)flags[0];
    entry->is_executable = flags[1] != 0;
    entry->path = (const char *)in->at;
    in->at = end + 1;
    return msy_wc_path_is_allowed(entry->path);
}

meshsync_status msy_wc_listing_parse(struct msy_wc_call *call, meshsync_bytes bytes,
                                     struct msy_wc_listing *listing)
{
    struct msy_wc_entry entry = {.path = ""};
    struct msy_cursor in;
    const size_t len = bytes.len - sizeof(uint32_t);
    if (bytes.len <= SAVED_MAGIC_BYTES + sizeof(uint32_t) ||
        memcmp(bytes.data, SAVED_MAGIC, SAVED_MAGIC_BYTES) != 0 ||
        msy_crc32c(0, bytes.data, len) != msy_get_be32(bytes.data + len)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    msy_cursor_init(&in, msy_bytes(bytes.data, len));
    (void)msy_cursor_take(&in, SAVED_MAGIC_BYTES + 1);
    listing->is_file = bytes.data[SAVED_MAGIC_BYTES] != 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && msy_cursor_left(&in) > 0) {
        status = saved_next(&in, &entry) ? msy_wc_listing_add(call, listing, &entry)
                                         : MESHSYNC_E_STORE_CORRUPT;
    }
    return status == MESHSYNC_OK ? msy_wc_listing_finish(call, listing) : status;
}

meshsync_status msy_wc_listing_read_file(struct msy_wc_call *call, const char *name,
                                         struct msy_wc_listing *listing)
{
    struct stat about;
    const int fd =
        openat(call->record.dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT || call->record.dir_fd < 0
                   ? msy_fail(call->error, MESHSYNC_E_NOT_FOUND,
                              "the list of the files of %s is missing; pull it", call->shown)
                   : msy_fs_fail(call->shown, errno, "reading the list of its files", call->error);
    }
    const size_t len = fstat(fd, &about) == 0 ? (size_t)about.st_size : 0;
    void *map = mmap(NULL, len, PROT_READ, MAP_PRIVATE, fd, 0);
    meshsync_status status = MESHSYNC_E_STORE_CORRUPT;
    (void)close(fd);
    if (map != MAP_FAILED) {
        status = msy_wc_listing_parse(call, msy_bytes(map, len), listing);
        (void)munmap(map, len);
    }
    if (status != MESHSYNC_OK) {
        msy_wc_listing_fini(listing);
    }
    return status == MESHSYNC_E_STORE_CORRUPT
               ? msy_fail(call->error, status, "the file %s of %s in %s is damaged; delete it",
                          name, call->shown, MSY_WC_WORK_NAME)
               : status;
}

static int saved_sweep_one(void *user, int dir_fd, const char *name)
{
    const struct msy_wc_state *state = user;
    char kept[SAVED_NAME_BYTES];
    if (strncmp(name, MSY_WC_LISTING_PREFIX, strlen(MSY_WC_LISTING_PREFIX)) == 0 &&
        strcmp(name, saved_name(state->base.hash, kept)) != 0 &&
        strcmp(name, saved_name(state->pulling.hash, kept)) != 0 &&
        strcmp(name, saved_name(state->pushing.hash, kept)) != 0) {
        (void)unlinkat(dir_fd, name, 0);
    }
    return 0;
}

void msy_wc_listing_sweep(struct msy_wc_call *call)
{
    MSY_ASSERT(call->record.lock_fd >= 0);
    (void)msy_fs_each(call->record.dir_fd, ".", saved_sweep_one, &call->record.state);
}

meshsync_status msy_wc_listing_save(struct msy_wc_call *call, const struct msy_wc_listing *listing,
                                    const uint8_t hash[MESHSYNC_DIGEST_BYTES])
{
    char name[SAVED_NAME_BYTES];
    return msy_wc_listing_write_file(call, saved_name(hash, name), listing);
}

meshsync_status msy_wc_listing_load(struct msy_wc_call *call, const struct msy_wc_ref *version,
                                    struct msy_wc_listing *listing)
{
    char name[SAVED_NAME_BYTES];
    struct msy_wc_version stored;
    bool is_exact = false;
    if (version->name[0] == '\0') {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_wc_listing_read_file(call, saved_name(version->hash, name), listing);
    if ((status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_STORE_CORRUPT) ||
        call->space == NULL) {
        return status;
    }
    status = msy_wc_version_resolve(call, version->name, &stored);
    return status == MESHSYNC_OK ? msy_wc_version_files(call, &stored, listing, &is_exact) : status;
}
