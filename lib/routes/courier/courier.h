/* SPDX-License-Identifier: Apache-2.0 */
/* A courier carries the changes of one space between this node and a mailbox. It has no thread, and
 * takes time and randomness from the node, so it is deterministic in a simulation. This file holds
 * its state and the helpers that its parts share (docs/internals/relay.md). */
#ifndef MSY_COURIER_COURIER_H
#define MSY_COURIER_COURIER_H

#include "courier/view.h"
#include "relay/mailbox.h"
#include "sync/pace_daily_quota.h"
#include "sync/pace_rate_limit.h"

/* Longest pause, in milliseconds, between attempts to reach a relay or to send to it. */
#define MSY_COURIER_RETRY_MS_MAX 30000u
/* Longest pause, in milliseconds, between repairs of a mailbox. Each can transfer the whole
 * space. */
#define MSY_COURIER_REPAIR_MS_MAX 3600000u

/* An envelope up to this size is transferred in one attempt. A larger one is kept in a file, so
 * that its transfer can resume, and can pause at the end of a budget. */
#define MSY_RELAY_WHOLE_BYTES_MAX (128u << 10)

#define MSY_COURIER_ADMITTED                                                                       \
    "this device is admitted, and waits for a member to upload the data for it"

#define MSY_COURIER_OMITTED                                                                        \
    "a relay serves the 256 most active members, and this device has asked to be among them "      \
    "again: "                                                                                      \
    "another member must sync with the relay first"

/* When to try again. Zeros allow an attempt at once. */
struct msy_backoff {
    uint64_t at_ms, pause_ms;
};

struct msy_courier_order {
    bool hurry;         /* A caller is waiting, so skip the random delays. */
    bool retry;         /* The caller is new, so skip the pauses after failures too. */
    bool local;         /* The step is taken because of a commit. */
    uint64_t bytes_max; /* Budget for each direction, or 0 for no limit. */
};

/* Ids of replaced or deleted files, which members upload only on request. */
struct msy_file_requests {
    struct msy_buf ids;
    size_t handled; /* The bytes of `ids` that were sent, or listed for uploading. */
};

/* What a node with a full disk knows about the envelopes that it cannot store (full_disk.h). */
struct msy_unstored {
    bool is_on;
    bool has_other_secret; /* The blob secret may be out of date. */
    struct msy_mailbox_position after;
    struct msy_vector sent; /* What this node's envelopes among them add. */
    struct msy_buf absent;  /* The keys of the members that one of them leaves out. */
};

struct msy_courier {
    meshsync_node *node;
    struct msy_mailbox *client; /* Borrowed. A client for msy_courier_place(), or NULL. */
    struct msy_relay_view view;
    struct msy_ledger ledger;
    bool loaded;
    struct msy_relay_place next; /* The mailbox to which this node is moving, if any. */
    bool entering;               /* True while this node tries to get into that mailbox. */
    bool staying;  /* True if that has failed, so that the ledger's mailbox stays in use. */
    bool returned; /* True from that failure until the next exchange. */
    meshsync_error move_error;
    int32_t refusal;               /* Why a member has refused this device's ticket, or 0. */
    struct msy_buf revoked;        /* The keys of the devices whose revocation the mailbox lacks. */
    struct msy_envelope *envelope; /* Owned. NULL before the first read. */
    struct msy_buf sent;           /* The receipt for the last upload, unless it is booked. */
    struct msy_mailbox_position sent_at;
    struct msy_buf wanted;           /* The tags that this node owes to others, as in a note. */
    struct msy_ledger_numbers saved; /* As they are in the store. */
    uint64_t save_ms;                /* When to store the ledger, or 0. */
    uint64_t send_ms;                /* The end of the current random delay, or 0. */
    uint64_t early_ms;               /* When to end it if nobody else uploads, or 0. */
    uint64_t run, version;           /* Of the mailbox, at the last read. */
    uint64_t allowed;                /* Fingerprint of the list that the relay has got, or 0. */
    uint64_t ranking;                /* Identifies the last review of the recipients. */
    uint64_t requested;              /* Fingerprint of the last join request, or 0. */
    bool announced;                  /* True once MESHSYNC_EVENT_SYNCED was raised. */
    bool heard_other;                /* True once another member's envelope was read. */
    struct msy_backoff send, repair, reread, move, recall;
    meshsync_error send_error;            /* Why the last upload failed. */
    struct msy_vector scanned;            /* The changes that are known not to be critical. */
    struct msy_blobs *blobs;              /* Owned. NULL unless the space has files. */
    struct msy_file_requests asked, owed; /* By this node, and by the others. */
    uint64_t asked_ms; /* When to empty `asked`, so that its files can be requested again. */
    struct msy_unstored unstored;
    struct msy_buf decompressors; /* The keys of joining devices that accept compression. */
    bool greets;        /* The mailbox has lost envelopes, and this node has sent none since. */
    bool was_reset;     /* The blob collector has yet to learn of such a loss. */
    bool forwarded;     /* The relay has got the ledger's predecessors. */
    bool only_reads;    /* It runs beside the space's own courier, and stores no ledger. */
    bool has_no_files;  /* The space is known to have no node/envelope_file.h. */
    bool started_over;  /* An erasure has ended the last upload. */
    bool cannot_follow; /* The disk has no space for an upload to this joining device. */
    bool was_guest;
    uint64_t arriving;      /* From the last msy_mailbox_uploads() of a joining device. */
    uint64_t upload_due_ms; /* Until then, a joining device expects an upload to begin. */
    /* Optional. Publishes why a joining device waits, in the middle of a step. */
    void (*explain)(void *user, const char *reason);
    struct msy_quota quota;
    struct msy_rate rate;
    /* Optional. Called often while files move. Returns true if the node wants another step. */
    bool (*check_in)(void *user);
    void *user;

    /* The current step and its results. */
    struct msy_courier_order order;
    uint64_t in_bytes, out_bytes;
    uint64_t due_ms; /* When to take the next step even without news, or UINT64_MAX. */
    uint32_t slices; /* Number of envelopes that a budget has shortened. */
    bool moved;      /* The place has changed. Replace the client, and take another step. */
    bool has_read;   /* Reading worked, so news can be awaited even if the step has failed. */
    bool continues;  /* Files are still being transferred, so a sync round is not over. */
    bool complete;   /* The mailbox was read, and holds all that this node had afterwards. */
};

void msy_courier_init(struct msy_courier *courier, meshsync_space *space);
void msy_courier_fini(struct msy_courier *courier);
/* Returns the mailbox that the next step contacts. */
const struct msy_relay_place *msy_courier_place(const struct msy_courier *courier);
meshsync_status msy_courier_new_client(const struct msy_courier *courier,
                                       const struct msy_identity *identity,
                                       struct msy_mailbox **client, meshsync_error *error);
/* Opens the view, and chooses the recipients. */
meshsync_status msy_courier_look(struct msy_courier *courier, meshsync_error *error);
meshsync_status msy_courier_save(struct msy_courier *courier, meshsync_error *error);
/* Asks for a step no later than at a monotonic time. */
void msy_courier_due(struct msy_courier *courier, uint64_t at_ms);
uint64_t msy_courier_random(const struct msy_courier *courier, uint64_t bound);
/* Doubles a pause, up to a limit. */
void msy_courier_back_off(const struct msy_courier *courier, struct msy_backoff *backoff,
                          uint64_t max_ms);
/* Returns true if the pause is over. Otherwise asks for a step at its end. */
bool msy_courier_may(struct msy_courier *courier, const struct msy_backoff *backoff);
/* Counts bytes that are about to be sent, and waits for the rate limit. */
meshsync_status msy_courier_spend(struct msy_courier *courier, uint64_t bytes);
/* Returns how many of an envelope's `left` bytes the budget allows, after `spent` bytes. It always
 * allows `least`, and leaves no small remainder. */
uint64_t msy_courier_allowance(const struct msy_courier *courier, uint64_t spent, uint64_t least,
                               uint64_t left);
void msy_courier_explain(const struct msy_courier *courier, const char *reason);
/* Counts a fault of the relay, and raises an alarm. */
void msy_courier_fault(struct msy_courier *courier, enum msy_fault fault);
/* Searches a list of device keys or content ids. */
bool msy_ids_have(const struct msy_buf *ids, const uint8_t id[32]);
/* Returns "" for none. */
const char *msy_fault_text(uint64_t fault);

#endif
