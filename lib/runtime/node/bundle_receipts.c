/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the latest receipts in a file, which a client can write too. A receipt is an LSN and a hash
 * of what it states. It thus shows no ids, and is void once the log has another change there. */
#include "node/bundle_receipts.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "fs/fs.h"
#include "secure/crypto.h"

#define RECEIPTS_FILE "bundle.receipts"

enum {
    RECEIPT_BYTES = 8 + 24,
    RECEIPTS_MAX = 64 /* Older ones are dropped. Another bundle renews one. */
};

/* Returns the number of bytes that were read. */
static size_t receipt_read_all(const meshsync_node *node, uint8_t *bytes, size_t size)
{
    const int fd = openat(node->folder_fd, RECEIPTS_FILE, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    size_t len = 0;
    const bool is_read = fd >= 0 && msy_fs_read(fd, bytes, size, &len) == 0;
    msy_fs_close(fd);
    return is_read ? len - len % RECEIPT_BYTES : 0;
}

static void receipt_make(uint64_t lsn, const struct msy_record *record, const uint8_t *device,
                         bool has_files, uint8_t receipt[RECEIPT_BYTES])
{
    const meshsync_bytes parts[] = {
        msy_key_name(has_files ? "meshsync receipt of files" : "meshsync receipt of changes"),
        msy_bytes(record->hash, MSY_CHANGE_HASH_BYTES), msy_bytes(device, MESHSYNC_NODE_ID_BYTES)};
    msy_put_be64(receipt, lsn);
    msy_hash(receipt + 8, RECEIPT_BYTES - 8, parts, 3);
}

void msy_bundle_receipts_add(meshsync_node *node, struct msy_store_txn *txn, uint64_t lsn,
                             const uint8_t *device, bool has_files)
{
    uint8_t all[RECEIPTS_MAX * RECEIPT_BYTES];
    char temporary[sizeof RECEIPTS_FILE + 24];
    struct msy_record record;
    if (node->folder_fd < 0 || msy_history_record_head(txn, lsn, &record) != MESHSYNC_OK) {
        return;
    }
    receipt_make(lsn, &record, device, has_files, all);
    const size_t len =
        RECEIPT_BYTES + receipt_read_all(node, all + RECEIPT_BYTES, sizeof all - RECEIPT_BYTES);
    for (size_t at = RECEIPT_BYTES; at < len; at += RECEIPT_BYTES) {
        if (memcmp(all, all + at, RECEIPT_BYTES) == 0) {
            return;
        }
    }
    (void)snprintf(temporary, sizeof temporary, RECEIPTS_FILE ".%ld", syscall(SYS_gettid));
    struct msy_fs_replacement file = {
        .dir_fd = node->folder_fd, .name = RECEIPTS_FILE, .temporary = temporary};
    (void)msy_fs_replace(&file, msy_bytes(all, len));
}

static bool receipt_holds(const uint8_t *receipt, const struct msy_record *record,
                          const struct msy_other_members *members, bool has_files)
{
    uint8_t expected[RECEIPT_BYTES];
    const uint8_t *device = NULL;
    for (size_t i = 0; (device = msy_other_members_at(members, i)) != NULL; i++) {
        receipt_make(msy_get_be64(receipt), record, device, has_files, expected);
        if (memcmp(receipt, expected, sizeof expected) == 0) {
            return true;
        }
    }
    return false;
}

struct msy_bundle_receipts msy_bundle_receipts_get(meshsync_node *node, struct msy_store_txn *txn,
                                                   uint32_t space,
                                                   const struct msy_other_members *members)
{
    uint8_t all[RECEIPTS_MAX * RECEIPT_BYTES];
    struct msy_bundle_receipts found = {0, 0};
    const size_t len = receipt_read_all(node, all, sizeof all);
    for (size_t at = 0; at < len; at += RECEIPT_BYTES) {
        const uint64_t lsn = msy_get_be64(all + at);
        struct msy_record record;
        if (lsn <= found.files_lsn || msy_history_record_head(txn, lsn, &record) != MESHSYNC_OK ||
            record.space != space || msy_record_is_stub(&record)) {
            continue;
        }
        const bool has_files = receipt_holds(all + at, &record, members, true);
        found.files_lsn = has_files ? lsn : found.files_lsn;
        if (lsn > found.changes_lsn &&
            (has_files || receipt_holds(all + at, &record, members, false))) {
            found.changes_lsn = lsn;
        }
    }
    return found;
}
