/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions for spools, each of which is one region without an end. */
#include <meshsync/spool.h>

#include "base/error.h"
#include "content_store/region.h"
#include "secure/crypto.h"
#include "system/thread.h"

/* Reads into `buffer`, which `bytes` then describes, or writes `bytes` if it is NULL. */
static meshsync_status spool_access(int fd, meshsync_bytes key, uint64_t offset,
                                    meshsync_bytes bytes, void *buffer, meshsync_error *error)
{
    struct msy_alloc alloc;
    struct msy_thread_guard guard;
    const struct msy_cs_file file = {.fd = fd};
    const struct msy_cs_region region = {
        .file = &file, .size = MSY_CS_UNBOUNDED, .key = key.data, .alloc = &alloc};
    if (key.data == NULL || (bytes.data == NULL && bytes.len > 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s has no data",
                        key.data == NULL ? "key" : "bytes");
    }
    if (key.len != MESHSYNC_SPOOL_KEY_BYTES || msy_cs_is_zero(key)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the key must be %d random bytes",
                        MESHSYNC_SPOOL_KEY_BYTES);
    }
    if (msy_crypto_init() != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_RESOURCE, "cannot initialize libsodium");
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_thread_guard_files(&guard);
    const int result = buffer != NULL ? msy_cs_region_read(&region, offset, buffer, bytes.len)
                                      : msy_cs_region_write(&region, offset, bytes);
    msy_thread_unguard(&guard);
    const meshsync_status status = msy_cs_status(result);
    if (result == MSY_CS_EFORGED) {
        return msy_fail(error, status, "a temporary file is damaged; check the disk");
    }
    return result == 0
               ? MESHSYNC_OK
               : msy_fail_errno(
                     error, status == MESHSYNC_E_STORE_FULL ? MESHSYNC_E_DISK_FULL : status, result,
                     "cannot %s a temporary file", buffer != NULL ? "read" : "write");
}

meshsync_status meshsync_spool_write(int32_t fd, meshsync_bytes key, uint64_t offset,
                                     meshsync_bytes bytes, meshsync_error *error)
{
    return spool_access(fd, key, offset, bytes, NULL, error);
}

meshsync_status meshsync_spool_read(int32_t fd, meshsync_bytes key, uint64_t offset, void *buffer,
                                    size_t len, meshsync_error *error)
{
    if (buffer == NULL && len > 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "buffer is NULL");
    }
    return spool_access(fd, key, offset, msy_bytes(buffer, len), buffer, error);
}
