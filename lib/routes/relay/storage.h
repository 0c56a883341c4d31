/* SPDX-License-Identifier: Apache-2.0 */
/* A relay's storage: an index of rows, and numbered files for large envelopes and blobs
 * (docs/internals/relay.md). All work happens in rounds, each of which is one durable commit. The
 * first failure is kept in `failed`; later calls do nothing, and the round changes nothing. */
#ifndef MSY_RELAY_STORAGE_H
#define MSY_RELAY_STORAGE_H

#include "base/logging.h"
#include "content_store/disk.h"
#include "relay/protocol.h"
#include "store/store.h"

#define MSY_RELAY_TABLE MSY_TABLE_NAMES

/* The first byte of a key. From BOX on, the id of a mailbox follows. */
enum msy_relay_kind {
    MSY_RELAY_FORMAT = 'V',
    MSY_RELAY_NAME = 'N',
    MSY_RELAY_FILE = 'F',
    MSY_RELAY_BOX = 'M',
    MSY_RELAY_DELETED = 'X',
    MSY_RELAY_DEVICE = 'D',
    MSY_RELAY_BAR = 'R',
    MSY_RELAY_PREDECESSOR = 'P',
    MSY_RELAY_UPLOAD = 'U',
    MSY_RELAY_ITEM = 'I',
    MSY_RELAY_JOIN = 'J',
    MSY_RELAY_BLOB = 'B'
};
enum { MSY_RELAY_PREFIX_BYTES = 1 + MSY_MAILBOX_ID_BYTES, MSY_RELAY_BLOCK_BYTES = 4096 };

struct msy_relay_key {
    uint8_t bytes[MESHSYNC_MAILBOX_NAME_BYTES_MAX + 1];
    size_t len;
};
/* Any row but that of a mailbox. The specification says which members each kind uses. */
struct msy_relay_row {
    uint64_t file, offset, size;
    struct msy_mailbox_position at;
    uint64_t value, time_ms;
    meshsync_bytes data; /* Valid until the next write, or step to another row. */
};
struct msy_relay_box {
    uint64_t version, quota_bytes, envelope_bytes, blob_bytes, upload_bytes;
    uint64_t envelopes, blobs, blob_drops, devices, administrators, joins;
    struct msy_mailbox_position dropped;  /* The last item that was dropped. */
    struct msy_mailbox_position envelope; /* The last envelope. */
    uint64_t last, pack, written_ms, is_full, has_ticket;
    struct {
        uint8_t ticket[MSY_HASH_BYTES], purpose[MSY_HASH_BYTES];
    } hashes;
};

struct msy_relay_storage {
    struct msy_alloc *alloc;
    const struct msy_log *log;
    struct msy_entropy entropy;
    struct msy_store *index;
    struct msy_cs_disk disk;
    uint64_t run;
    struct msy_store_txn *txn;
    meshsync_status failed;
    meshsync_status unwritable; /* Why the index is open for reading only, or OK. */
    bool has_writes, has_new_files;
    bool roster_is_stale; /* See relay/roster.h. */
    uint64_t changed; /* The msy_relay_box_bit() of the mailboxes written since it was cleared. */
    struct msy_cs_file file; /* The file last used in this round. */
    bool file_is_written;
    struct msy_buf value, freed;
};

static inline uint64_t msy_relay_box_bit(const uint8_t *id)
{
    return UINT64_C(1) << (id[0] & 63);
}
static inline uint64_t msy_relay_box_bytes(const struct msy_relay_box *box)
{
    return box->envelope_bytes + box->blob_bytes + box->upload_bytes;
}
static inline uint64_t msy_relay_whole_blocks(uint64_t size)
{
    return (size + MSY_RELAY_BLOCK_BYTES - 1) / MSY_RELAY_BLOCK_BYTES * MSY_RELAY_BLOCK_BYTES;
}

/* The caller then sets `index` and `disk`, which it owns. */
void msy_relay_storage_init(struct msy_relay_storage *storage, struct msy_alloc *alloc,
                            const struct msy_log *log, struct msy_entropy entropy);
void msy_relay_storage_fini(struct msy_relay_storage *storage);
/* Checks the format. For writing, also deletes the files that an interrupted round has left. */
meshsync_status msy_relay_storage_recover(struct msy_relay_storage *storage,
                                          enum msy_txn_mode mode);
void msy_relay_begin(struct msy_relay_storage *storage, enum msy_txn_mode mode);
meshsync_status msy_relay_commit(struct msy_relay_storage *storage);
/* Makes the round write a file and the index, with no lasting effect. */
void msy_relay_probe(struct msy_relay_storage *storage);
/* Keeps a failure, and returns true if the round has none. */
bool msy_relay_check(struct msy_relay_storage *storage, meshsync_status status);
uint64_t msy_relay_random(struct msy_relay_storage *storage);

/* `id` may be NULL. */
struct msy_relay_key msy_relay_key(enum msy_relay_kind kind, const uint8_t *id, const void *rest,
                                   size_t len);
struct msy_relay_key msy_relay_number_key(enum msy_relay_kind kind, const uint8_t *id,
                                          uint64_t number);
/* These return false, and zero the row, if there is none. */
bool msy_relay_get(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                   struct msy_relay_row *row);
/* Move the key to the adjacent row of the same kind and, for rows within one, the same mailbox. */
bool msy_relay_next(struct msy_relay_storage *storage, struct msy_relay_key *key,
                    struct msy_relay_row *row);
bool msy_relay_previous(struct msy_relay_storage *storage, struct msy_relay_key *key,
                        struct msy_relay_row *row);
void msy_relay_put(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                   const struct msy_relay_row *row);
/* Also frees the part of a file that `row` refers to. `row` may be NULL. */
void msy_relay_delete(struct msy_relay_storage *storage, const struct msy_relay_key *key,
                      const struct msy_relay_row *row);
bool msy_relay_box_get(struct msy_relay_storage *storage, const uint8_t *id,
                       struct msy_relay_box *box);
void msy_relay_box_put(struct msy_relay_storage *storage, const uint8_t *id,
                       const struct msy_relay_box *box);
/* The stored form of rows. An encoding is valid until the next one, or the next write. */
meshsync_bytes msy_relay_row_encode(struct msy_relay_storage *storage,
                                    const struct msy_relay_row *row);
meshsync_bytes msy_relay_box_encode(struct msy_relay_storage *storage,
                                    const struct msy_relay_box *box);
bool msy_relay_row_decode(meshsync_bytes key, meshsync_bytes value, struct msy_relay_row *row);
bool msy_relay_box_decode(meshsync_bytes value, struct msy_relay_box *box);
/* Deletes some rows of deleted mailboxes. Returns false if there were none. */
bool msy_relay_purge(struct msy_relay_storage *storage);

/* Appends to the row's own file, which is created if it has none. */
void msy_relay_append(struct msy_relay_storage *storage, struct msy_relay_row *row,
                      meshsync_bytes bytes);
/* Stores a blob in the pack *pack or a new one, and sets the row's file and offset. */
void msy_relay_pack(struct msy_relay_storage *storage, uint64_t *pack, struct msy_relay_row *row,
                    meshsync_bytes bytes);
/* Appends bytes of the row's file to `out`. Returns false if the file is missing or too short. */
bool msy_relay_read(struct msy_relay_storage *storage, const struct msy_relay_row *row,
                    uint64_t offset, size_t len, struct msy_buf *out);

#endif
