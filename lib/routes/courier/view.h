/* SPDX-License-Identifier: Apache-2.0 */
/* A view is one read transaction, with the facts about a space that the rules of relays need. */
#ifndef MSY_COURIER_VIEW_H
#define MSY_COURIER_VIEW_H

#include "courier/ledger.h"
#include "node/common.h"

enum msy_relay_right { MSY_RELAY_ADMINISTERS = 1, MSY_RELAY_REDACTS = 2, MSY_RELAY_READ_KEY = 4 };

struct msy_relay_view {
    meshsync_space *space;
    struct msy_ledger_log log; /* Its transaction is NULL once the view is closed. */
    struct msy_relay_place place;
    bool incomplete; /* True if the space has an open history gap. */
    bool recorded;   /* True if an administrator's record names the place. */
    bool joining, member, admin;
    uint32_t version;
    char label[MESHSYNC_NAME_BYTES_MAX + 1];
    uint8_t self[32]; /* This device's key, or its previous one while only that has the label. */
    struct msy_buf members;    /* Their keys, in ascending order. */
    struct msy_buf rights;     /* One byte of enum msy_relay_right for each member. */
    struct msy_buf recipients; /* Those that envelopes address. msy_courier_look() sets them. */
    uint64_t ranking;          /* msy_recipients_version(), if some members must be omitted. */
    uint8_t revoked[32];       /* Digest of the keys of all revoked devices. */
    struct msy_vector tips;    /* The version vector. */
    struct msy_buf tags;       /* The tags that this node must fetch, as in a note. */
    uint64_t seals;            /* Fingerprint of the signed snapshots, or 0 if there are none. */
    uint64_t erasures;         /* Number of erasures that were carried out. */
    uint64_t erasures_lsn;     /* The last of those. */
    bool erasing;              /* True while another one is unfinished. */
};

void msy_relay_view_init(struct msy_relay_view *view, meshsync_space *space);
void msy_relay_view_fini(struct msy_relay_view *view);
/* Reads the current state. The facts stay valid after msy_relay_view_close(). */
meshsync_status msy_relay_view_open(struct msy_relay_view *view, meshsync_error *error);
void msy_relay_view_close(struct msy_relay_view *view);
/* Returns the member whose key starts with these bytes, or NULL. */
const uint8_t *msy_relay_view_find(const struct msy_relay_view *view, meshsync_bytes prefix);
/* True if the device is a member with these rights, which may be 0. */
bool msy_relay_view_may(const struct msy_relay_view *view, const uint8_t device[32],
                        uint8_t rights);
/* Returns E_LIMIT if the space has too many administrators for a relay. */
meshsync_status msy_relay_view_check_size(const struct msy_relay_view *view, meshsync_error *error);
/* Reads the stored ledger. One that is missing, or that the log contradicts, starts afresh. */
meshsync_status msy_relay_view_ledger(const struct msy_relay_view *view, struct msy_ledger *ledger);
/* Counts the changes that `held` lacks. */
meshsync_status msy_relay_view_unsent(const struct msy_relay_view *view,
                                      const struct msy_vector *held, uint64_t *count);
/* Replaces `devices` with the keys of the devices whose revocation `held` lacks. */
meshsync_status msy_relay_view_revoked(const struct msy_relay_view *view,
                                       const struct msy_vector *held, struct msy_buf *devices);

/* Runs an event of the space on the writer, and waits for it. */
meshsync_status msy_relay_submit(meshsync_space *space, enum msy_replica_event_type type,
                                 meshsync_bytes bytes, meshsync_error *error);
/* Lets the replica admit, sign and erase now. A node that runs only for one exchange would
 * otherwise stop before it has answered the others. */
meshsync_status msy_relay_hurry(const struct msy_relay_view *view, bool signs,
                                meshsync_error *error);
/* Returns E_INVALID unless `label` is the one that the space requires. */
meshsync_status msy_relay_view_check_label(const struct msy_relay_view *view, meshsync_bytes label,
                                           const char *route, meshsync_error *error);
meshsync_status msy_relay_view_is_unrevoked(const struct msy_relay_view *view,
                                            const uint8_t device[32], bool *is_unrevoked);
/* Shows that a sender knows the discovery secret. */
void msy_sender_proof(const uint8_t discovery[32], const uint8_t sender[32],
                      uint8_t proof[MSY_NOTE_PROOF_BYTES]);

#endif
