/* SPDX-License-Identifier: Apache-2.0 */
/* Puts the messages of a bundle into an envelope, after a preface with the space's id and the
 * sender's note (docs/internals/bundle-format.md). The result is called a parcel. */
#ifndef MSY_ARCHIVE_BUNDLE_ENVELOPE_H
#define MSY_ARCHIVE_BUNDLE_ENVELOPE_H

#include <meshsync/spool.h>

#include "archive/bundle_file.h"
#include "secure/envelope.h"

/* Maximum size of the note of an envelope, which lists about 25 bytes for each epoch. */
#define MSY_PARCEL_NOTE_BYTES_MAX (1u << 20)

struct msy_parcel_plan {
    struct msy_bundle_excerpt excerpt;
    meshsync_bytes recipients, note;
    bool signs_preface; /* Lets a reader that needs only the note skip the rest. */
    struct msy_envelope_io io;
    int level; /* The zstd level, or 0 for a parcel that every release can read. */
};

/* Reads the store only through plan->excerpt.txn. */
meshsync_status msy_parcel_write(meshsync_space *space, struct msy_envelope *envelope,
                                 const struct msy_parcel_plan *plan, meshsync_bundle_info *info,
                                 meshsync_error *error);

/* Reads parcels one after the other. */
struct msy_parcel {
    struct msy_bundle bundle; /* Reads the messages once the parcel is verified. */
    const meshsync_space *space;
    struct msy_envelope *envelope;
    struct msy_envelope_reading reading;
    meshsync_bytes note;
    bool signed_preface;  /* True if the sender's signature of the note was verified. */
    struct msy_buf plain; /* The first bytes. The rest is in an encrypted spool. */
    size_t preface_len;
    uint64_t spooled;
    uint8_t spool_key[MESHSYNC_SPOOL_KEY_BYTES];
};

void msy_parcel_init(struct msy_parcel *parcel, const meshsync_space *space,
                     struct msy_envelope *envelope, meshsync_error *error);
void msy_parcel_fini(struct msy_parcel *parcel);
/* Reads up to the end of the preface. reading.state has the result, and is DAMAGED for a parcel of
 * another space. */
meshsync_status msy_parcel_open(struct msy_parcel *parcel, struct msy_envelope_io io);
/* Reads and verifies the rest, if reading.state is OPEN. */
meshsync_status msy_parcel_verify(struct msy_parcel *parcel);

/* Small parcels that were verified ahead of their use. Each names the hash of its sender's previous
 * one, so in reverse order a run of them takes one signature check. */
struct msy_parcel_stack {
    struct msy_buf kept, vouchers;
};
void msy_parcel_stack_init(struct msy_parcel_stack *stack, struct msy_alloc *alloc);
void msy_parcel_stack_fini(struct msy_parcel_stack *stack);
/* Verifies a parcel of up to one segment, and keeps it if it is good and memory allows. */
void msy_parcel_push(struct msy_parcel_stack *stack, struct msy_parcel *parcel,
                     meshsync_bytes bytes);
/* If the top parcel was pushed from this address, removes it and makes it the verified `parcel`. */
bool msy_parcel_pop(struct msy_parcel_stack *stack, struct msy_parcel *parcel,
                    const uint8_t *bytes);

#endif
