/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the system which pages a long read is about to touch. Otherwise each page costs a fault,
 * and a disk request of its own, because the store's map has no read-ahead. Advice may fail.
 * Also cuts ranges from values. */
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/buf.h"
#include "store/store_ops.h"

/* Linux cuts a request down to the disk's read-ahead, which has this size by default. */
enum { LARGE_REQUEST_BYTES = 128 << 10 };

static void large_advise(const uint8_t *data, size_t len, int advice)
{
    const size_t offset = (uintptr_t)data % (size_t)sysconf(_SC_PAGESIZE);
    const union {
        const uint8_t *read;
        void *any;
    } page = {.read = data - offset};
    (void)madvise(page.any, offset + len, advice);
}

void msy_store_read_ahead(meshsync_bytes bytes)
{
    for (size_t at = 0, len = 0; at < bytes.len; at += len) {
        len = LARGE_REQUEST_BYTES - (uintptr_t)(bytes.data + at) % LARGE_REQUEST_BYTES;
        large_advise(bytes.data + at, len < bytes.len - at ? len : bytes.len - at, MADV_WILLNEED);
    }
}

void msy_store_prefetch(meshsync_bytes bytes)
{
    if (bytes.len >= MSY_STORE_PREFETCH_BYTES_MIN) {
        msy_store_read_ahead(bytes);
    }
}

/* mincore() would be exact, but systemd's usual filter of system calls forbids it. */
bool msy_store_reads_disk(uint64_t *count)
{
    const uint64_t before = *count;
    struct rusage usage;
    if (getrusage(RUSAGE_THREAD, &usage) == 0) {
        *count = (uint64_t)usage.ru_inblock + (uint64_t)usage.ru_majflt;
    }
    return *count != before;
}

void msy_store_prefetch_cold(struct msy_store_txn *txn, meshsync_bytes bytes)
{
    if (txn->pins == NULL && msy_store_reads_disk(&txn->disk_reads)) {
        msy_store_read_ahead(bytes);
    }
}

struct msy_store_recent *msy_store_recent(struct msy_store_txn *txn)
{
    if (txn->recent_releases != msy_store_releases(txn)) {
        txn->recent_releases = msy_store_releases(txn);
        txn->recent.lsn = 0;
    }
    return txn->mode == MSY_TXN_READ ? &txn->recent : NULL;
}

void msy_store_populate(meshsync_bytes bytes)
{
#ifdef MADV_POPULATE_WRITE
    large_advise(bytes.data, bytes.len, MADV_POPULATE_WRITE);
#else
    (void)bytes;
#endif
}

void msy_store_clamp(struct msy_store_range *range, size_t total)
{
    range->total = total;
    range->at = range->at < total ? range->at : total;
    range->len = range->len < total - range->at ? range->len : total - range->at;
}

meshsync_bytes msy_store_cut(meshsync_bytes value, struct msy_store_range *range)
{
    msy_store_clamp(range, value.len);
    return msy_bytes(range->at > 0 ? value.data + range->at : value.data, range->len);
}
