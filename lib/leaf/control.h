/* SPDX-License-Identifier: Apache-2.0 */
/* Small functions that read control records and names of collections. */
#ifndef MSY_LEAF_CONTROL_H
#define MSY_LEAF_CONTROL_H

#include "leaf/leaf.h"
#include "leaf/order.h"
#include "log/log.h"
#include "wire/change.h"

enum { MSY_CONTROL_KIND_VALUE = 1 };

/* NAMES: be32 space, 0, name -> be32 number; be32 space, 1, be32 number -> name. */
meshsync_bytes msy_key_collection(uint8_t key[5 + MESHSYNC_NAME_BYTES_MAX], uint32_t space,
                                  meshsync_bytes name);
meshsync_bytes msy_key_collection_number(uint8_t key[9], uint32_t space, uint32_t number);
/* Gets the local number of a collection. The control collection has the name "". E_NOT_FOUND. */
meshsync_status msy_control_number(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                   uint32_t *number);
/* Gets the name of a collection by its number. The name points into the store. */
meshsync_status msy_control_name(struct msy_store_txn *txn, uint32_t space, uint32_t number,
                                 meshsync_bytes *name);
/* Reads what lives at a control path; it points into the store. E_NOT_FOUND: nothing ever did. */
meshsync_status msy_control_leaf(struct msy_store_txn *txn, uint32_t space, meshsync_bytes path,
                                 struct msy_leaf *leaf);
/* Gets the payload of an entry: from the leaf, or from the log after checking its checksum. It
 * points into the leaf or the store. */
meshsync_status msy_control_payload(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                    meshsync_bytes *payload);
/* Gets the array inside a MSGPACK value. */
bool msy_control_array(meshsync_bytes payload, meshsync_bytes *array);
/* Is this word the first part of a control record's path? */
bool msy_control_is(meshsync_bytes path, const char *word);
/* Does a record of the control collection count whoever wrote it? What decides about rights is
 * judged by the rules of rights alone, and some records only say which changes are taken in. */
bool msy_control_always(meshsync_bytes collection, meshsync_bytes path);
/* Is it a record that version 1 would misread: "access", "upgrade", or an invitation of version
 * 2? payload: a value, as in an op. */
bool msy_control_second(meshsync_bytes path, meshsync_bytes payload);
/* Reads the header of a record of the log. E_STORE_CORRUPT if it does not match its hash. */
meshsync_status msy_control_header(const struct msy_record *record,
                                   struct msy_change_header *header);
/* Reads a record that a leaf names, at a cost that does not grow with its size. Only its hash and
 * header may be believed. scratch is written to. E_STORE_CORRUPT. */
meshsync_status msy_control_named(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  struct msy_record *record, struct msy_change_header *scratch);
/* Gets the stamp of the change at an LSN. */
meshsync_status msy_control_stamp(struct msy_store_txn *txn, uint64_t lsn, uint64_t *hlc);

/* Where the writer of an entry stands among concurrent ones. */
meshsync_status msy_control_order(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                  struct msy_sibling_order *order);

#endif
