/* SPDX-License-Identifier: Apache-2.0 */
/* Invitation tickets, which hold everything that a new node needs to find and join a space. The
 * text form is "mst1" ("mst2" for version 2 or 3, "mst3" with a label or mailbox), followed by the
 * base64url encoding of the fields and a checksum. docs/internals/ticket.md describes the
 * format. */
#ifndef MSY_SECURE_TICKET_FORMAT_H
#define MSY_SECURE_TICKET_FORMAT_H

#include "base/buf.h"
#include "secure/crypto.h"
#include "secure/signature_cache.h"

enum {
    MSY_TICKET_ADDRESSES_MAX = 8,
    MSY_TICKET_ADDRESS_BYTES_MAX = 300,
    MSY_TICKET_TEXT_BYTES_MAX = 4096,
    MSY_TICKET_MAILBOX_BYTES = 16,
    MSY_SPACE_SECRET_BYTES = 32,
    MSY_SPACE_NONCE_BYTES = 16
};

struct msy_ticket {
    uint32_t version; /* Space version: 1 to 3. 0 is encoded as 1. */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    uint8_t founder[MSY_SIGN_PUBLIC_BYTES]; /* The space id is a hash of founder and nonce. */
    uint8_t nonce[MSY_SPACE_NONCE_BYTES];
    uint8_t discovery[MSY_SPACE_SECRET_BYTES]; /* Discovery secret; grants no access. */
    uint8_t invite_seed[MSY_SIGN_SEED_BYTES];  /* Seed of the invite key pair. */
    uint64_t expires_ms;                       /* Expiry time in Unix ms, or 0 for never. */
    uint32_t role;     /* The rights, or 0. Only the invitation record grants them. */
    uint32_t uses_max; /* Always 0: the invitation record holds the use
                                                  limit. */
    uint32_t addresses_count;
    char addresses[MSY_TICKET_ADDRESSES_MAX][MSY_TICKET_ADDRESS_BYTES_MAX]; /* "host:port" */
    char name[MESHSYNC_NAME_BYTES_MAX + 1];  /* Suggested local name. */
    char label[MESHSYNC_NAME_BYTES_MAX + 1]; /* The label that the space requires, or "". */
    bool is_read_key; /* True if `invite_seed` is the seed of a device that may read already. */
    bool has_mailbox; /* True if the fields below name the space's mailbox. */
    uint8_t relay_key[MSY_SIGN_PUBLIC_BYTES];
    uint8_t mailbox[MSY_TICKET_MAILBOX_BYTES];
    char relay_address[MSY_TICKET_ADDRESS_BYTES_MAX];
    char storage[MSY_TICKET_ADDRESS_BYTES_MAX]; /* The URL of the space's storage, or "". */
};

/* True for 1 to MESHSYNC_NAME_BYTES_MAX ASCII letters, digits, dots, dashes and underscores that
 * begin with a letter or digit. */
bool msy_label_valid(meshsync_bytes label);
/* BLAKE2b-128 of "meshsync space 1" || founder || nonce. */
void msy_space_id(uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                  const uint8_t founder[MSY_SIGN_PUBLIC_BYTES],
                  const uint8_t nonce[MSY_SPACE_NONCE_BYTES]);
/* Encodes a ticket as a NUL-terminated string. text must hold MSY_TICKET_TEXT_BYTES_MAX bytes, and
 * is empty on failure. Returns E_LIMIT or E_INVALID for a ticket that the decoder would reject. The
 * text is secret, so the caller must wipe it. */
meshsync_status msy_ticket_encode(const struct msy_ticket *ticket, char *text,
                                  meshsync_error *error);
/*
 * Decodes a ticket, accepting exactly the strings that msy_ticket_encode() produces. Checks the
 * version, checksum, lengths and UTF-8 encoding. Also checks that the space id matches the founder
 * and nonce. The caller must check role, uses_max and expires_ms. Returns E_UNSUPPORTED for an
 * unknown version and E_INVALID for any other error. On failure the ticket is zeroed.
 */
meshsync_status msy_ticket_decode(const char *text, size_t text_len, struct msy_ticket *ticket,
                                  meshsync_error *error);
/* Decodes a read key, which is a ticket with the prefix "msk1" and another checksum. */
meshsync_status msy_read_key_decode(const char *text, size_t text_len, struct msy_ticket *key,
                                    meshsync_error *error);
/* Creates the proof that `device` may join, which is a signature made with the ticket's key. The
 * proof is sent in sessions and stored in the device's member record. */
void msy_ticket_prove(const struct msy_ticket *ticket, const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                      uint8_t proof[MSY_SIGN_BYTES]);
bool msy_ticket_check(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                      const uint8_t invite[MSY_SIGN_PUBLIC_BYTES],
                      const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                      const uint8_t proof[MSY_SIGN_BYTES]);
/* Like msy_ticket_check(), but first consults the cache `verified`, which may be NULL. */
bool msy_ticket_check_cached(struct msy_sig_cache *verified,
                             const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                             const uint8_t invite[MSY_SIGN_PUBLIC_BYTES],
                             const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                             const uint8_t proof[MSY_SIGN_BYTES]);
/* Replaces the end of a random invitation seed with a hash that binds the seed to the ticket's
 * issuer. */
void msy_ticket_bind(uint8_t seed[MSY_SIGN_SEED_BYTES],
                     const uint8_t issuer[MSY_SIGN_PUBLIC_BYTES]);
/* True if device issued the ticket with this seed. Always false for older tickets whose seed was
 * not bound by msy_ticket_bind(). */
bool msy_ticket_issued_by(const uint8_t seed[MSY_SIGN_SEED_BYTES],
                          const uint8_t device[MSY_SIGN_PUBLIC_BYTES]);
void msy_ticket_wipe(struct msy_ticket *ticket);

#endif
