/* SPDX-License-Identifier: Apache-2.0 */
/* The ledger is what one member knows about a mailbox: how far it has read, and which changes every
 * member can get there. It trusts only the signed notes of envelopes (docs/internals/relay.md). */
#ifndef MSY_COURIER_LEDGER_H
#define MSY_COURIER_LEDGER_H

#include "access/relay_record.h"

enum {
    MSY_LEDGER_MEMBERS_MAX = 256,
    MSY_LEDGER_EARLIER_MAX = 64,     /* One complete sync makes all earlier secrets unnecessary. */
    MSY_LEDGER_PREDECESSORS_MAX = 8, /* Replacements of the mailbox that a member may miss. */
    /* A tag in a note is its id, and then the enum msy_page_base of a request, or ANSWERED. */
    MSY_NOTE_TAG_BYTES = MSY_TAG_ID_BYTES + 1,
    MSY_NOTE_TAG_ANSWERED = 255,
    /* Other entries of that list, which release 0.3 ignores. */
    MSY_NOTE_EARLIER_SECRET = 254,
    MSY_NOTE_FILE_REQUEST = 253,
    MSY_NOTE_PROOF_BYTES = 32,
    MSY_NOTE_TAGS_MAX = 256 /* Further tags are requested when these have arrived. */
};

/* See courier/blob_secret.h. */
struct msy_blob_secret {
    uint64_t since;      /* The first item that its creator had not read, or 0 for no secret. */
    uint8_t revoked[32]; /* Digest of the devices that never get it. */
    uint8_t key[32];
};

/* What the sender of an envelope says about it. */
struct msy_note {
    uint64_t mailbox;       /* The first bytes of the mailbox's id. */
    uint64_t read;          /* The last item that the sender had read. */
    uint64_t erasures;      /* Number of erasures that the sender had carried out. */
    uint64_t seals;         /* Fingerprint of the sender's signed snapshots. */
    struct msy_vector base; /* What the envelope builds on. Empty in a full envelope. */
    struct msy_vector news; /* The tips that it adds. */
    meshsync_bytes tags;    /* Borrowed. The tags that it requests, and then those that it has. */
    const uint8_t *proof;   /* Borrowed, or NULL. See msy_courier_prove(). */
    struct msy_blob_secret secret;
    meshsync_bytes decompressors; /* Borrowed. Follows a secret. See courier/compression.h. */
};

void msy_note_init(struct msy_note *note, struct msy_alloc *alloc);
void msy_note_fini(struct msy_note *note);
meshsync_status msy_note_write(const struct msy_note *note, struct msy_buf *out);
/* Returns E_PROTOCOL if the bytes are malformed. */
meshsync_status msy_note_read(meshsync_bytes bytes, struct msy_note *note);
/* Returns a fingerprint of the requests in a list of tags, or 0 if it has none. */
uint64_t msy_note_requests(meshsync_bytes tags);

enum msy_fault {
    MSY_FAULT_NONE = 0,
    MSY_FAULT_OMITTED = 1,
    MSY_FAULT_DAMAGED = 2,
    MSY_FAULT_REPLAYED = 3,
    MSY_FAULT_WIPED = 4,
    MSY_FAULT_ELSEWHERE = 5 /* Another member could not use the root. That member reports why. */
};

/* The numbers of a ledger, which are stored in this order. Items are named by sequence number. */
struct msy_ledger_numbers {
    uint64_t cursor, mark; /* The position of the last item that was read. */
    uint64_t root;         /* The full envelope on which `held` builds, or 0 if there is none. */
    uint64_t root_bytes, root_erasures;
    uint64_t tail_bytes; /* Size of the items after the root. */
    uint64_t keep;       /* The first item that the root does not replace. */
    uint64_t unread;     /* The last item that was not addressed to this device. */
    uint64_t seals;      /* The last fingerprint of own snapshots that the mailbox also had. */
    uint64_t tags;       /* Fingerprint of this node's last request for tags since the root. */
    uint64_t stuck;      /* The first envelope whose changes are in `missing`, or 0. */
    uint64_t broken;     /* An enum msy_fault that only a full envelope repairs. */
    uint64_t stored_bytes, quota_bytes, synced_ms;
    uint64_t faults, fault, fault_ms;
};

struct msy_ledger_member {
    uint8_t device[32];
    uint64_t next_read; /* The lowest `read` that its next envelope can have. */
    bool decompresses;  /* It accepts compressed envelopes. */
};

struct msy_ledger {
    struct msy_relay_place place;
    struct msy_ledger_numbers at;
    uint64_t root_seals;       /* Fingerprint of the signed snapshots that the root has. */
    uint64_t envelopes;        /* Their number in the mailbox at the last read. It is not stored. */
    struct msy_vector held;    /* What each of `members` gets by reading from the root. */
    struct msy_vector former;  /* `held` before a member was added. It is not stored. */
    struct msy_vector missing; /* What members have sent to this device, and it still lacks. */
    struct {
        uint64_t seq, bytes, erasures, sender;
    } last; /* The last envelope with a base. It is not stored. */
    struct {
        bool waiting;         /* Only this is stored. The others are 0 if they are unknown. */
        uint64_t after, mark; /* The position before the first. */
        uint64_t last;
        bool deferred; /* One of them must be judged again once this node has caught up. */
    } requests;        /* The join requests that were read, but not yet judged. */
    struct msy_blob_secret secret;
    bool secret_is_shared;    /* Every member gets it by reading from the root. */
    bool secret_is_tentative; /* Envelopes that this device cannot open may have an older one. */
    bool refused;             /* The relay kept this device out when it last answered. */
    bool omitted;             /* The last envelopes had no place for this device. */
    /* The keys of replaced secrets, under which the mailbox may have the only copy of a file. */
    uint8_t earlier_count, earlier[MSY_LEDGER_EARLIER_MAX][32];
    /* The space's previous mailboxes at this relay, newest first. */
    uint8_t predecessors_count, predecessors[MSY_LEDGER_PREDECESSORS_MAX][MSY_TICKET_MAILBOX_BYTES];
    uint32_t members_count;
    struct msy_ledger_member members[MSY_LEDGER_MEMBERS_MAX];
};

/* A replica's log, as one transaction sees it. */
struct msy_ledger_log {
    struct msy_store_txn *txn;
    uint32_t space;
};

/* A verified envelope whose changes were submitted to the replica. */
struct msy_ledger_item {
    uint64_t seq, bytes;
    const uint8_t *sender;
    struct msy_note *note;
    bool for_all; /* True if every current member can open and accept it. */
};

void msy_ledger_init(struct msy_ledger *ledger, struct msy_alloc *alloc);
void msy_ledger_fini(struct msy_ledger *ledger);
meshsync_status msy_ledger_write(const struct msy_ledger *ledger, struct msy_buf *out);
/* Returns E_PROTOCOL if the bytes are malformed. */
meshsync_status msy_ledger_read(meshsync_bytes bytes, struct msy_ledger *ledger);
/* Forgets all items, but keeps the place and the record of faults. */
void msy_ledger_rewind(struct msy_ledger *ledger);
/* Assumes that the mailbox holds nothing, so that the next envelope is a full one. */
void msy_ledger_clear(struct msy_ledger *ledger);
/* Makes the blob secret an earlier one. */
void msy_ledger_retire_secret(struct msy_ledger *ledger);
/* Adds an earlier secret, unless it is known or the list is full. */
void msy_ledger_keep_secret(struct msy_ledger *ledger, const uint8_t key[32]);

struct msy_ledger_member *msy_ledger_member(struct msy_ledger *ledger, const uint8_t device[32]);
/* Sets the recipients from `count` keys, and clears the ledger if one of them is new. */
void msy_ledger_set_members(struct msy_ledger *ledger, const uint8_t *devices, uint32_t count);
/* Accounts for an envelope. Sets *replayed if it cannot belong at its position. */
meshsync_status msy_ledger_add(struct msy_ledger *ledger, struct msy_ledger_log log,
                               const struct msy_ledger_item *item, bool *replayed);
/* Returns the first item that must stay beside the full envelope of a note. A small envelope that
 * its sender uploaded just before stays, because it lets other members skip the full one. */
uint64_t msy_ledger_first_kept(const struct msy_ledger *ledger, const uint8_t sender[32],
                               const struct msy_note *note);
/* Call at the end of the mailbox, whose oldest item is `first`. */
meshsync_status msy_ledger_settle(struct msy_ledger *ledger, struct msy_ledger_log log,
                                  uint64_t first);
/* True if an administrator that has these erasures and snapshots should write a full envelope. */
bool msy_ledger_outgrown(const struct msy_ledger *ledger, uint64_t erasures, uint64_t seals);

/* Sets *has if the replica has, or has compacted, all of `tips`. */
meshsync_status msy_ledger_log_has(struct msy_ledger_log log, const struct msy_vector *tips,
                                   bool *has);
/* Replaces `lacking` with those of `tips` that `held` does not cover. */
meshsync_status msy_ledger_lacks(const struct msy_vector *held, struct msy_ledger_log log,
                                 const struct msy_vector *tips, struct msy_vector *lacking);
/* Adds the news of an applied envelope to `held`, and sets *follows, if `held` covers its base. */
meshsync_status msy_ledger_extend(struct msy_vector *held, struct msy_ledger_log log,
                                  struct msy_note *note, bool *follows);

#endif
