/* SPDX-License-Identifier: Apache-2.0 */
/* Reads control records, which hold the metadata of a space, such as its members, schemas and tags.
 * Also maps collection names to local numbers, and finds the change that wrote a leaf entry. */
#ifndef MSY_LEAF_CONTROL_H
#define MSY_LEAF_CONTROL_H

#include "leaf/leaf.h"
#include "leaf/lww_order.h"
#include "leaf/skip.h"
#include "log/log.h"
#include "wire/change.h"

enum { MSY_CONTROL_KIND_VALUE = 1 };

/*
 * These two functions build keys of the NAMES table, which maps in both directions:
 *   be32 space, 0, name        -> be32 number
 *   be32 space, 1, be32 number -> name
 */
meshsync_bytes msy_key_collection(uint8_t key[5 + MESHSYNC_NAME_BYTES_MAX], uint32_t space,
                                  meshsync_bytes name);
meshsync_bytes msy_key_collection_number(uint8_t key[9], uint32_t space, uint32_t number);
/* Gets the local number of a collection, or returns E_NOT_FOUND. The control collection has the
 * name "". */
meshsync_status msy_control_number(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                   uint32_t *number);
/* Gets the name of a collection by its number. The name points into the store. */
meshsync_status msy_control_name(struct msy_store_txn *txn, uint32_t space, uint32_t number,
                                 meshsync_bytes *name);
/* Reads the leaf at a control path. The leaf points into the store. Returns E_NOT_FOUND if the path
 * has no leaf. */
meshsync_status msy_control_leaf(struct msy_store_txn *txn, uint32_t space, meshsync_bytes path,
                                 struct msy_leaf *leaf);

/* The stored leaf of one control record. The struct is valid only during the callback. */
struct msy_control_row {
    struct msy_store_txn *txn;
    uint32_t space;
    meshsync_bytes name; /* Second component of the path, decoded. It can be longer than
                            MESHSYNC_NAME_BYTES_MAX. */
    meshsync_bytes key, value;
};

/* Parses a row into *out, or returns E_NOT_FOUND to skip the row. */
typedef meshsync_status (*msy_control_read_fn)(const struct msy_control_row *row, void *out);

/* Finds the next control record whose path is (word, name), in name order, starting after the name
 * given by `after`. Calls read_row for each record until a call returns something other than
 * E_NOT_FOUND. Returns the result of that call, or E_END if no record is left. */
meshsync_status msy_control_next(struct msy_store_txn *txn, uint32_t space, const char *word,
                                 meshsync_bytes after, msy_control_read_fn read_row, void *out);
struct msy_control_kind {
    const char *word;
    msy_control_read_fn read_row;
    msy_skip_dropped_fn is_dropped; /* May be NULL. */
};
meshsync_status msy_control_next_of(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_control_kind *kind, meshsync_bytes after,
                                    void *out);

/* Gets the payload of an entry. A payload that is not inline is read from the log and verified
 * against its checksum. The result points into the leaf or the store. */
meshsync_status msy_control_payload(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                    meshsync_bytes *payload);
/* Gets the array inside a MSGPACK value. Returns false for a value of another type. */
bool msy_control_array(meshsync_bytes payload, meshsync_bytes *array);
/* Returns true if the first component of a control record's path equals the `word` argument. */
bool msy_control_is(meshsync_bytes path, const char *word);
/*
 * Returns true for control records that take effect even if their change is excluded as
 * unauthorized. Some of these records define permissions, and the permission rules decide
 * separately whether they are valid. The rest only determine which changes are accepted into the
 * log.
 */
bool msy_control_is_exempt(meshsync_bytes collection, meshsync_bytes path);
/* Returns true for a control record that a node limited to format version 1 would misread. Such
 * records are "access", "upgrade" and version 2 invitations. `payload` is the encoded value of the
 * op. */
bool msy_control_needs_v2(meshsync_bytes path, meshsync_bytes payload);
/* Returns the space version, 2 or 3, that an upgrade record selects. It is also the version of the
 * change that holds the record, so that a release which lacks that version cannot apply it. */
uint32_t msy_control_upgrade_version(meshsync_bytes array);
/* Parses the change header of a log record. Returns E_STORE_CORRUPT if it does not match the
 * record's hash. */
meshsync_status msy_control_header(const struct msy_record *record,
                                   struct msy_change_header *header);
/* Reads the log record that a leaf entry references, at a cost independent of the record's size.
 * Only the record's hash and header are verified. Overwrites scratch. Returns E_STORE_CORRUPT if
 * the record is missing or damaged. */
meshsync_status msy_control_record_at(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      struct msy_record *record, struct msy_change_header *scratch);
/* Gets the HLC timestamp of the change at an LSN, or 0 if the change was compacted. */
meshsync_status msy_control_timestamp(struct msy_store_txn *txn, uint64_t lsn, uint64_t *hlc);

/* Gets the sort key that orders an entry among its concurrent siblings. */
meshsync_status msy_control_order(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                  struct msy_sibling_order *order);

#endif
