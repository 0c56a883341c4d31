/* SPDX-License-Identifier: Apache-2.0 */
/* Noise_XX_25519_ChaChaPoly_BLAKE2b: a handshake that performs no I/O, and the two transport
 * ciphers that it produces. The implementation is tested against published vectors. Unless a
 * function says otherwise, an object is unusable after a failure. */
#ifndef MSY_SECURE_NOISE_H
#define MSY_SECURE_NOISE_H

#include "base/buf.h"
#include "secure/crypto.h"

enum {
    MSY_NOISE_MESSAGE_BYTES_MAX = 65535,
    MSY_NOISE_TAG_BYTES = 16,
    MSY_NOISE_PAYLOAD_BYTES_MAX = MSY_NOISE_MESSAGE_BYTES_MAX - MSY_NOISE_TAG_BYTES
};

/* The cipher state of one transport direction, or of the handshake. Encryption and decryption fail
 * while it has no key. */
struct msy_noise_cipher {
    uint8_t key[32];
    uint64_t nonce;        /* Nonce of the next record; rekeys do not reset it. */
    uint64_t sealed_bytes; /* Plaintext bytes since the last rekey. */
    bool has_key;
};

struct msy_noise {
    struct msy_noise_cipher cipher; /* Handshake cipher; wiped by msy_noise_split(). */
    uint8_t h[64];
    uint8_t ck[64];
    uint8_t s_secret[32], s_public[32];
    uint8_t e_secret[32], e_public[32];
    uint8_t rs[32], re[32];
    uint8_t message_index; /* Index of the next of the three handshake messages. */
    bool initiator;
    bool failed;
};

/* The keys of one side, 32 bytes each. Borrowed. */
struct msy_noise_keys {
    const uint8_t *s_secret;
    const uint8_t *s_public;
};
/* Starts a handshake. Copies `keys` and generates the ephemeral key from `entropy`. The prologue
 * holds the protocol versions and anything negotiated earlier, so that the handshake authenticates
 * them. */
void msy_noise_init(struct msy_noise *noise, bool initiator, const struct msy_noise_keys *keys,
                    meshsync_bytes prologue, struct msy_entropy entropy);
/* Sets the highest bit of this side's ephemeral key as a flag for the peer. X25519 ignores that
 * bit. Call this before writing the first message. The bit is sent in the clear, but the handshake
 * hash h authenticates it. */
void msy_noise_mark(struct msy_noise *noise);
/* True if the peer called msy_noise_mark(). */
bool msy_noise_marked(const struct msy_noise *noise);
/* True when this side must send the next message. */
bool msy_noise_must_write(const struct msy_noise *noise);
bool msy_noise_done(const struct msy_noise *noise);
/*
 * Appends the next handshake message, carrying payload, to out. payload must not point into out.
 * Returns E_STATE, and changes nothing, if it is not this side's turn. Returns E_AUTH if the peer's
 * key has low order. Any failure other than E_STATE is final: it wipes the secrets and leaves out
 * unchanged.
 */
meshsync_status msy_noise_write(struct msy_noise *noise, meshsync_bytes payload,
                                struct msy_buf *out);
/* Reads one complete handshake message and appends its payload to out. The payload of the first
 * message is not encrypted, and is not authenticated until the handshake is done. Returns E_AUTH if
 * the message does not verify. Other failures are as for msy_noise_write(). */
meshsync_status msy_noise_read(struct msy_noise *noise, meshsync_bytes message,
                               struct msy_buf *out);
/* Derives the ciphers of both directions and wipes the handshake's secrets. Call this once, after
 * the handshake is done. An early or repeated call leaves both ciphers without a key, so that no
 * nonce is ever reused. The handshake hash is noise->h (64 bytes). */
void msy_noise_split(struct msy_noise *noise, struct msy_noise_cipher *sending,
                     struct msy_noise_cipher *receiving);
/* Wipes all secrets. */
void msy_noise_fini(struct msy_noise *noise);

/*
 * Encrypts plain as one transport record and appends it to out. plain has at most
 * MSY_NOISE_PAYLOAD_BYTES_MAX bytes and must not point into out. E_LIMIT and E_NO_MEMORY change
 * nothing. E_STATE means that the cipher has no key.
 *
 * After each record, both sides rekey (Noise REKEY) if sealed_bytes has reached 2^30 or the nonce
 * is a multiple of 2^20. A rekey resets sealed_bytes but not the nonce, so no nonce repeats. Rekeys
 * are not signalled on the wire, because both sides count the same records.
 */
meshsync_status msy_noise_seal(struct msy_noise_cipher *cipher, meshsync_bytes plain,
                               struct msy_buf *out);
/* Decrypts one record and appends the plaintext to out. Returns E_AUTH if the record does not
 * verify. The key is then wiped, because later records cannot be valid either. */
meshsync_status msy_noise_open(struct msy_noise_cipher *cipher, meshsync_bytes sealed,
                               struct msy_buf *out);
void msy_noise_cipher_wipe(struct msy_noise_cipher *cipher);

#endif
