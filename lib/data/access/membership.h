/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Determines what a device may do in a space, and why, from the space's control records
 * (docs/internals/format.md, section 7). These functions evaluate version 1 spaces directly, and
 * use access/permissions_snapshot.h for version 2 spaces.
 *
 * A result is valid until the control records change. The replica state machine caches results
 * until it applies another control record (replica/common.h). The mesh state machine caches results
 * until it is notified of a new control record (presence/presence.c). Reader threads run each query
 * in their own transaction.
 */
#ifndef MSY_ACCESS_MEMBERSHIP_H
#define MSY_ACCESS_MEMBERSHIP_H

#include "access/terms.h"
#include "log/log.h"
#include "secure/signature_cache.h"

/* Permission bits. The same values are stored in control records. */
enum msy_action {
    MSY_ACTION_READ = 1,
    MSY_ACTION_WRITE = 2,
    MSY_ACTION_DELETE = 4,
    MSY_ACTION_TAG = 8,
    MSY_ACTION_INVITE = 16,
    MSY_ACTIONS_ALL = 31
};

/* The reason why a device has or lacks access. If the device has several member records, the reason
 * with the highest value applies. */
enum msy_access_why {
    MSY_ACCESS_STRANGER = 0,  /* The device has no member record. */
    MSY_ACCESS_UNINVITED = 1, /* This node does not have the invitation that the device used. */
    MSY_ACCESS_LATE = 2,      /* The invitation had expired when the device joined. */
    MSY_ACCESS_UNPROVEN = 3,  /* The device's proof was not signed with the invitation's key. */
    MSY_ACCESS_INVITED = 4,   /* The device joined under a valid invitation. */
    MSY_ACCESS_FOUNDER = 5,
    /* Only in spaces of version 2: */
    MSY_ACCESS_RECOVERY = 6, /* The device is the recovery key. */
    MSY_ACCESS_DECIDED = 7,  /* An administrator granted access. */
    MSY_ACCESS_REMOVED = 8,  /* An administrator revoked the device. */
    MSY_ACCESS_ADMITTED = 9, /* A member admitted the device. */
    MSY_ACCESS_CLOSED = 10   /* The invitation was valid but did not admit the device. */
};

struct msy_access {
    bool member;
    bool signer;      /* True if the device is a named signer of snapshots. */
    bool read_key;    /* True if the device is a read key, even a revoked one. */
    uint32_t actions; /* Bitmask of enum msy_action; 0 for a non-member. */
    uint32_t level;   /* Administrator level, 0 to 15, or 255 for other devices. */
    enum msy_access_why why;
    uint64_t decision_lsn; /* LSN of the decision that applies, or 0 if there is none. */
    uint64_t member_lsn;   /* LSN of the member record, or 0 if there is none or none is needed. */
    uint64_t invite_lsn;   /* LSN of the invitation record, or 0 if this node lacks it. */
};

/* Determines what a device may do. Nodes with the same records get the same result. In all
 * functions of this file, `verified` is a cache of verified signatures and may be NULL. */
meshsync_status msy_access_may(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                               struct msy_sig_cache *verified, struct msy_access *access);
/* Like msy_access_may(), using an existing permission snapshot (access/permissions_snapshot.h). If
 * `perms` is NULL and the space needs a snapshot, a temporary one is built. */
struct msy_perms;
meshsync_status msy_access_may_by(struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], struct msy_sig_cache *verified,
                                  struct msy_perms *perms, struct msy_access *access);
/*
 * Checks whether changes signed by a device are accepted into the log. A version 1 space accepts
 * the changes of members. A version 2 space also accepts changes from any device that was ever
 * admitted or named in an access decision. It stores them even if they are unauthorized. In version
 * 2, a true result never becomes false.
 */
meshsync_status msy_access_accepts(struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t device[32], struct msy_sig_cache *verified,
                                   bool *admits);
/*
 * Checks a joining device's claim to hold a ticket, before its member record is stored. The proof
 * must be valid, and the invitation must be stored and unexpired at claim->at_ms. In a version 2
 * space, a valid claim lets the device's changes into the log. It does not by itself make the
 * device a member.
 */
meshsync_status msy_access_may_join(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_join_claim *claim,
                                    struct msy_sig_cache *verified, bool *may);
/* Reads the descriptor of a space. It may contain a secret, so wipe it after use. */
meshsync_status msy_access_row(struct msy_store_txn *txn, uint32_t space,
                               struct msy_space_row_descriptor *row);
/*
 * Replaces `device` with the next device of the space. Start with all zeros. The founder comes
 * first, then all devices with a member record (valid or not) in ascending order. Version 2 also
 * lists the recovery key and every device that is named in an access decision. Returns E_END after
 * the last device.
 */
meshsync_status msy_access_next(struct msy_store_txn *txn, uint32_t space, uint8_t device[32]);
/* Replaces `device` with the next key, other than `except`, that has a `word` record. */
meshsync_status msy_access_next_record(struct msy_store_txn *txn, uint32_t space, const char *word,
                                       const uint8_t except[32], uint8_t device[32]);
/* Gets the label that the space requires, or "". A device without it is not a member. */
meshsync_status msy_access_label(struct msy_store_txn *txn, uint32_t space,
                                 char label[MESHSYNC_NAME_BYTES_MAX + 1]);
/* Appends to `devices` the 32-byte ids of all devices that may receive the space's data now, which
 * are the members without the recovery key. `perms` is NULL only for a version 1 space. */
meshsync_status msy_access_recipients(struct msy_store_txn *txn, uint32_t space,
                                      struct msy_perms *perms, struct msy_buf *devices);
/* Gets the LSN of the space's genesis record, or 0 if this node does not have it. */
meshsync_status msy_access_genesis(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn);
/* The contents of the genesis record, even if it was later overwritten or deleted. */
struct msy_access_terms {
    uint32_t version; /* Space version at creation, or 0 if this node lacks the record. */
    struct msy_terms terms;
};
meshsync_status msy_access_terms(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_access_terms *found);
/* Gets the highest version to which the founder upgraded the space, or 0 for none. An upgrade stays
 * in effect even if its record was later overwritten or deleted. If `has` is not NULL, only the
 * changes for which it returns true are considered. */
typedef bool (*msy_access_has_fn)(const void *user, uint64_t lsn);
meshsync_status msy_access_upgraded(struct msy_store_txn *txn, uint32_t space,
                                    const uint8_t founder[32], msy_access_has_fn has,
                                    const void *user, uint32_t *version);
/* Gets the time from which a space has had version 4: 0 if always, and UINT64_MAX if not yet. */
meshsync_status msy_access_cells_since(struct msy_store_txn *txn, uint32_t space, uint64_t *ms);
/* Checks whether the space's digests hash each counter's total instead of its increments
 * (replica/digest_totals.h). This format is chosen when the space is created or upgraded. If `has`
 * is not NULL, only the changes for which it returns true are considered. */
meshsync_status msy_access_totals(struct msy_store_txn *txn, uint32_t space, msy_access_has_fn has,
                                  const void *user, bool *totals);
/* Gets the device that wrote the change at an LSN, and the time of the change by that device's
 * clock. */
meshsync_status msy_access_author(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                  uint8_t device[32], uint64_t *at_ms);
/* Replaces `device` with the id that it had before its last key rotation. Returns E_END if there is
 * none. Malicious records can form a cycle, so follow at most MSY_SUCCESSION_LINKS_MAX of them. */
meshsync_status msy_access_previous(struct msy_store_txn *txn, uint32_t space, uint8_t device[32]);

#endif
