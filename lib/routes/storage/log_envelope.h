/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads, verifies and applies one envelope of the log. */
#ifndef MSY_STORAGE_LOG_ENVELOPE_H
#define MSY_STORAGE_LOG_ENVELOPE_H

#include "archive/bundle_envelope.h"
#include "storage/state.h"

enum msy_log_result {
    MSY_TAKE_UNREAD,
    MSY_TAKE_APPLIED,
    MSY_TAKE_VANISHED,
    MSY_TAKE_ABANDONED,  /* Its first part was deleted, so the rest is garbage. */
    MSY_TAKE_UNFINISHED, /* It has no head yet. */
    MSY_TAKE_DAMAGED,
    MSY_TAKE_LOCKED,   /* This node lacks its key. */
    MSY_TAKE_BASELESS, /* This node lacks the changes on which it builds. */
    MSY_TAKE_FULL,     /* This node has no space for its changes. */
    MSY_TAKE_REFUSED   /* The replica has not accepted all its changes. */
};

struct msy_log_reading {
    enum msy_log_result result;
    bool has_redactions, is_plain;
    bool is_from_spare;  /* The original is damaged, or has lost a part. */
    bool may_have_news;  /* Its note shows changes that this node lacks, or it cannot tell. */
    uint8_t sender[32];  /* Verified only if there is a note. */
    struct msy_buf note; /* An encoded struct msy_log_note, or empty. */
};

struct msy_log_reader {
    struct msy_storage *storage;
    const struct msy_known_envelope *known;
    struct msy_identity *key; /* The storage key of the last envelope, or NULL. */
    struct msy_envelope *opener;
    struct msy_parcel parcel;
    struct msy_log_note note;
    struct msy_buf window; /* The downloaded bytes from `window_at` on. */
    uint64_t window_at;
    bool reads_spare;
    enum msy_log_result fault; /* Why the download has ended, if the storage has answered. */
    meshsync_status full;      /* The status behind MSY_TAKE_FULL. */
    meshsync_error *error;
};

void msy_log_reader_init(struct msy_log_reader *reader, struct msy_storage *storage,
                         meshsync_error *error);
void msy_log_reader_fini(struct msy_log_reader *reader);
meshsync_status msy_log_reader_take(struct msy_log_reader *reader,
                                    const struct msy_known_envelope *known,
                                    struct msy_log_reading *reading);
/* Only gets the sender and the note. The note stays empty if the envelope is unusable. */
meshsync_status msy_log_reader_peek(struct msy_log_reader *reader,
                                    const struct msy_known_envelope *known,
                                    struct msy_log_reading *reading);

#endif
