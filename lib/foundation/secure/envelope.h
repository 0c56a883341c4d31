/* SPDX-License-Identifier: Apache-2.0 */
/* An envelope encrypts a stream of bytes for a list of devices, and signs it
 * (docs/internals/bundle-format.md). */
#ifndef MSY_SECURE_ENVELOPE_H
#define MSY_SECURE_ENVELOPE_H

#include "base/buf.h"
#include "secure/identity.h"

enum {
    MSY_ENVELOPE_RECIPIENTS_MAX = 256,
    MSY_ENVELOPE_ENTRY_BYTES = 8 + 48, /* The start of a recipient's key, and the wrapped key. */
    MSY_ENVELOPE_SEGMENT_BYTES = 64 << 10
};

/* Holds a device's keys, its key agreements with other devices, and one envelope that is being
 * written or read. One thread at a time may use it. */
struct msy_envelope;
struct msy_keyring;

/* `identity` is borrowed. The previous keys of `ring`, which may be NULL, also open envelopes. */
meshsync_status msy_envelope_new(struct msy_alloc *alloc, const struct msy_identity *identity,
                                 const struct msy_keyring *ring, struct msy_envelope **envelope);
void msy_envelope_free(struct msy_envelope *envelope);

/* Where the encrypted bytes go or come from. They are written and read in order. */
struct msy_envelope_io {
    meshsync_status (*write)(void *user, meshsync_bytes bytes);
    meshsync_status (*read)(void *user, uint64_t offset, void *out, size_t len);
    void *user;
    uint64_t size; /* For reading. */
};

/* `recipients` has 1 to MSY_ENVELOPE_RECIPIENTS_MAX keys of 32 bytes. Returns E_LIMIT otherwise. */
meshsync_status msy_envelope_begin(struct msy_envelope *envelope, meshsync_bytes recipients,
                                   struct msy_entropy entropy, struct msy_envelope_io io);
meshsync_status msy_envelope_write(struct msy_envelope *envelope, meshsync_bytes bytes);
meshsync_status msy_envelope_end(struct msy_envelope *envelope);
/* Returns the hash that the last msy_envelope_end() signed, or NULL. */
const uint8_t *msy_envelope_written(const struct msy_envelope *envelope);

enum msy_envelope_state {
    MSY_ENVELOPE_OPEN,     /* More follows. Any recipient could have written the bytes so far. */
    MSY_ENVELOPE_VERIFIED, /* The sender has signed all of it. */
    MSY_ENVELOPE_FOREIGN,  /* It is not addressed to this device. */
    MSY_ENVELOPE_DAMAGED
};
/* The pointers are borrowed from the msy_envelope. */
struct msy_envelope_reading {
    enum msy_envelope_state state;
    const uint8_t *sender;
    const uint8_t *entries; /* Each has MSY_ENVELOPE_ENTRY_BYTES. */
    uint32_t entries_count;
    meshsync_bytes segment; /* The plaintext of the last call. */
    /* May be set after opening: a hash that this sender has signed within a later envelope. An
     * envelope with that hash needs no check of its own signature. */
    const uint8_t *vouched;
};
/* These two fail only if `io` does. Call the second while the state is OPEN. */
meshsync_status msy_envelope_open(struct msy_envelope *envelope, struct msy_envelope_io io,
                                  struct msy_envelope_reading *reading);
meshsync_status msy_envelope_next(struct msy_envelope *envelope,
                                  struct msy_envelope_reading *reading);

/* Sign and verify a preface together with the header, so that a reader can rely on it without
 * reading the rest. */
void msy_envelope_sign_preface(const struct msy_envelope *envelope, meshsync_bytes preface,
                               uint8_t signature[MSY_SIGN_BYTES]);
bool msy_envelope_check_preface(const struct msy_envelope *envelope, meshsync_bytes preface,
                                const uint8_t signature[MSY_SIGN_BYTES]);

#endif
