/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads envelopes with crypto_box, crypto_secretstream and Ed25519. */
#include "secure/envelope.h"

#include <sodium.h>

#include "secure/aead.h"
#include "secure/keyring.h"

enum {
    ENVELOPE_AT_COUNT = 20,
    ENVELOPE_AT_SENDER = 24,
    ENVELOPE_AT_NONCE = 56,
    ENVELOPE_AT_STREAM = 80,
    ENVELOPE_AT_ENTRIES = 104,
    ENVELOPE_PREFIX_BYTES = 8,
    /* An entry, the sender and the nonce. */
    ENVELOPE_WRAP_BYTES = MSY_ENVELOPE_ENTRY_BYTES + ENVELOPE_AT_STREAM - ENVELOPE_AT_SENDER,
    ENVELOPE_EXTRA_BYTES = crypto_secretstream_xchacha20poly1305_ABYTES,
    ENVELOPE_FINAL_BYTES = MSY_SIGN_BYTES + ENVELOPE_EXTRA_BYTES,
    ENVELOPE_LABEL_BYTES = 20,
    ENVELOPE_KEYS = 1 + MSY_KEYRING_PREVIOUS_MAX,
    ENVELOPE_AGREEMENTS = MSY_ENVELOPE_RECIPIENTS_MAX + 32
};

static const uint8_t envelope_magic[ENVELOPE_AT_COUNT + 1] = "meshsync bundle\0\0\0\0\3";
static const char envelope_label[ENVELOPE_LABEL_BYTES] = "meshsync envelope 1";
static const char preface_label[ENVELOPE_LABEL_BYTES] = "meshsync preface 1";

/* Its size is a multiple of its alignment, so guarded memory aligns it. */
struct envelope_secrets {
    crypto_generichash_state hash;
    crypto_secretstream_xchacha20poly1305_state stream;
    uint8_t sending_key[32], reading_key[32];
    uint8_t own[ENVELOPE_KEYS][MSY_DH_BYTES];
    uint8_t shared[ENVELOPE_AGREEMENTS][crypto_box_BEFORENMBYTES];
};

struct msy_envelope {
    struct msy_alloc *alloc;
    const struct msy_identity *identity;
    struct envelope_secrets *secrets;
    uint8_t own[ENVELOPE_KEYS][ENVELOPE_PREFIX_BYTES];
    uint32_t own_count, next_agreement;
    struct {
        uint8_t peer[32];
        uint32_t own; /* The index of this device's key plus 1, or 0 if unused. */
    } agreements[ENVELOPE_AGREEMENTS];

    /* The hash of the recipients of `sending_key`, or zeros, and the nonce that wraps it. */
    uint8_t audience[MSY_HASH_BYTES], nonce[crypto_box_NONCEBYTES];
    bool has_unwrapped;
    uint8_t unwrapped[ENVELOPE_WRAP_BYTES]; /* The source of `reading_key`. */
    bool has_written;
    uint8_t written[MSY_HASH_BYTES];
    struct msy_envelope_io io;
    uint64_t offset;
    size_t header_len, plain_len;
    uint8_t header[ENVELOPE_AT_ENTRIES + MSY_ENVELOPE_RECIPIENTS_MAX * MSY_ENVELOPE_ENTRY_BYTES];
    uint8_t plain[MSY_ENVELOPE_SEGMENT_BYTES];
    uint8_t cipher[MSY_ENVELOPE_SEGMENT_BYTES + ENVELOPE_EXTRA_BYTES];
};

static void envelope_add_key(struct msy_envelope *envelope, const struct msy_identity *identity)
{
    uint8_t dh_public[MSY_DH_BYTES];
    msy_identity_dh(identity, dh_public, envelope->secrets->own[envelope->own_count]);
    memcpy(envelope->own[envelope->own_count++], msy_identity_public(identity),
           ENVELOPE_PREFIX_BYTES);
}

meshsync_status msy_envelope_new(struct msy_alloc *alloc, const struct msy_identity *identity,
                                 const struct msy_keyring *ring, struct msy_envelope **envelope)
{
    struct msy_envelope *made = msy_new(alloc, sizeof *made);
    *envelope = NULL;
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->alloc = alloc;
    made->identity = identity;
    made->secrets = msy_guarded_new(sizeof *made->secrets);
    meshsync_status status = made->secrets != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        envelope_add_key(made, identity);
    }
    for (uint32_t i = 0; status == MESHSYNC_OK && ring != NULL && i < ring->keys.previous_count;
         i++) {
        struct msy_identity *previous = NULL;
        status = msy_identity_new(ring->keys.previous[i], &previous, NULL);
        if (status == MESHSYNC_OK) {
            envelope_add_key(made, previous);
            msy_identity_free(previous);
        }
    }
    if (status != MESHSYNC_OK) {
        msy_envelope_free(made);
        return status;
    }
    *envelope = made;
    return MESHSYNC_OK;
}

void msy_envelope_free(struct msy_envelope *envelope)
{
    if (envelope != NULL) {
        msy_guarded_free(envelope->secrets);
        msy_free(envelope->alloc, envelope, sizeof *envelope);
    }
}

/* Returns the key that one of this device's keys shares with `peer`, or NULL if that is no key. */
static const uint8_t *envelope_agree(struct msy_envelope *envelope, uint32_t own,
                                     const uint8_t peer[32])
{
    struct envelope_secrets *secrets = envelope->secrets;
    const uint32_t slot = envelope->next_agreement;
    uint8_t dh_public[MSY_DH_BYTES];
    for (uint32_t i = 0; i < ENVELOPE_AGREEMENTS; i++) {
        if (envelope->agreements[i].own == own + 1 &&
            memcmp(envelope->agreements[i].peer, peer, 32) == 0) {
            return secrets->shared[i];
        }
    }
    envelope->agreements[slot].own = 0;
    if (!msy_identity_dh_public(peer, dh_public) ||
        crypto_box_beforenm(secrets->shared[slot], dh_public, secrets->own[own]) != 0) {
        return NULL;
    }
    memcpy(envelope->agreements[slot].peer, peer, 32);
    envelope->agreements[slot].own = own + 1;
    envelope->next_agreement = (slot + 1) % ENVELOPE_AGREEMENTS;
    return secrets->shared[slot];
}

/* What a signature covers: a label and a hash. */
struct envelope_signed {
    uint8_t label[ENVELOPE_LABEL_BYTES], hash[MSY_HASH_BYTES];
};

static void envelope_start(struct msy_envelope *envelope)
{
    struct envelope_secrets *secrets = envelope->secrets;
    (void)crypto_generichash_init(&secrets->hash, NULL, 0, MSY_HASH_BYTES);
    (void)crypto_generichash_update(&secrets->hash, envelope->header, envelope->header_len);
    envelope->offset = envelope->header_len;
    envelope->plain_len = 0;
}

static meshsync_bytes envelope_sum(struct msy_envelope *envelope, struct envelope_signed *out)
{
    memcpy(out->label, envelope_label, sizeof out->label);
    (void)crypto_generichash_final(&envelope->secrets->hash, out->hash, sizeof out->hash);
    return msy_bytes(out, sizeof *out);
}

static meshsync_bytes envelope_sum_preface(const struct msy_envelope *envelope,
                                           meshsync_bytes preface, struct envelope_signed *out)
{
    const meshsync_bytes parts[] = {{envelope->header, envelope->header_len}, preface};
    memcpy(out->label, preface_label, sizeof out->label);
    msy_hash(out->hash, sizeof out->hash, parts, 2);
    return msy_bytes(out, sizeof *out);
}

void msy_envelope_sign_preface(const struct msy_envelope *envelope, meshsync_bytes preface,
                               uint8_t signature[MSY_SIGN_BYTES])
{
    struct envelope_signed sum;
    msy_identity_sign(envelope->identity, envelope_sum_preface(envelope, preface, &sum), signature);
}

bool msy_envelope_check_preface(const struct msy_envelope *envelope, meshsync_bytes preface,
                                const uint8_t signature[MSY_SIGN_BYTES])
{
    struct envelope_signed sum;
    return msy_verify(signature, envelope_sum_preface(envelope, preface, &sum),
                      envelope->header + ENVELOPE_AT_SENDER);
}

/* ---- Writing ---- */

/* Keeps the key while the recipients are exactly the same, so that their entries repeat and a relay
 * need not send them again. Each stream derives its own subkey from its random header. */
static void envelope_choose_key(struct msy_envelope *envelope, meshsync_bytes recipients,
                                struct msy_entropy entropy)
{
    struct envelope_secrets *secrets = envelope->secrets;
    uint8_t audience[MSY_HASH_BYTES];
    msy_hash(audience, sizeof audience, &recipients, 1);
    if (memcmp(audience, envelope->audience, sizeof audience) != 0) {
        memcpy(envelope->audience, audience, sizeof audience);
        entropy.fill(entropy.user, envelope->nonce, sizeof envelope->nonce);
        entropy.fill(entropy.user, secrets->sending_key, sizeof secrets->sending_key);
    }
    memcpy(envelope->header + ENVELOPE_AT_NONCE, envelope->nonce, sizeof envelope->nonce);
}

meshsync_status msy_envelope_begin(struct msy_envelope *envelope, meshsync_bytes recipients,
                                   struct msy_entropy entropy, struct msy_envelope_io io)
{
    struct envelope_secrets *secrets = envelope->secrets;
    uint8_t *header = envelope->header;
    const size_t count = recipients.len / 32;
    if (count == 0 || count > MSY_ENVELOPE_RECIPIENTS_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    envelope->io = io;
    envelope->header_len = ENVELOPE_AT_ENTRIES + count * MSY_ENVELOPE_ENTRY_BYTES;
    memset(header, 0, envelope->header_len);
    memcpy(header, envelope_magic, ENVELOPE_AT_COUNT);
    msy_put_be32(header + ENVELOPE_AT_COUNT, (uint32_t)count);
    memcpy(header + ENVELOPE_AT_SENDER, msy_identity_public(envelope->identity), 32);
    envelope_choose_key(envelope, recipients, entropy);
    (void)crypto_secretstream_xchacha20poly1305_init_push(
        &secrets->stream, header + ENVELOPE_AT_STREAM, secrets->sending_key);
    for (size_t i = 0; i < count; i++) {
        uint8_t *entry = header + ENVELOPE_AT_ENTRIES + i * MSY_ENVELOPE_ENTRY_BYTES;
        const uint8_t *shared = envelope_agree(envelope, 0, recipients.data + 32 * i);
        memcpy(entry, recipients.data + 32 * i, ENVELOPE_PREFIX_BYTES);
        if (shared != NULL) { /* A grant to a mistyped id must not stop the other members. */
            (void)crypto_box_easy_afternm(entry + ENVELOPE_PREFIX_BYTES, secrets->sending_key,
                                          sizeof secrets->sending_key, header + ENVELOPE_AT_NONCE,
                                          shared);
        }
    }
    envelope_start(envelope);
    return io.write(io.user, msy_bytes(header, envelope->header_len));
}

static meshsync_status envelope_push(struct msy_envelope *envelope, uint8_t tag)
{
    const size_t len = envelope->plain_len;
    (void)crypto_secretstream_xchacha20poly1305_push(&envelope->secrets->stream, envelope->cipher,
                                                     NULL, envelope->plain, len, NULL, 0, tag);
    envelope->plain_len = 0;
    return envelope->io.write(envelope->io.user,
                              msy_bytes(envelope->cipher, len + ENVELOPE_EXTRA_BYTES));
}

meshsync_status msy_envelope_write(struct msy_envelope *envelope, meshsync_bytes bytes)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t done = 0; done < bytes.len && status == MESHSYNC_OK;) {
        const size_t room = sizeof envelope->plain - envelope->plain_len;
        const size_t n = bytes.len - done < room ? bytes.len - done : room;
        (void)crypto_generichash_update(&envelope->secrets->hash, bytes.data + done, n);
        memcpy(envelope->plain + envelope->plain_len, bytes.data + done, n);
        envelope->plain_len += n;
        done += n;
        status = n == room ? envelope_push(envelope, 0) : status;
    }
    return status;
}

meshsync_status msy_envelope_end(struct msy_envelope *envelope)
{
    struct envelope_signed sum;
    const meshsync_status status =
        envelope->plain_len > 0 ? envelope_push(envelope, 0) : MESHSYNC_OK;
    msy_identity_sign(envelope->identity, envelope_sum(envelope, &sum), envelope->plain);
    memcpy(envelope->written, sum.hash, sizeof sum.hash);
    envelope->has_written = true;
    envelope->plain_len = MSY_SIGN_BYTES;
    return status == MESHSYNC_OK
               ? envelope_push(envelope, crypto_secretstream_xchacha20poly1305_TAG_FINAL)
               : status;
}

const uint8_t *msy_envelope_written(const struct msy_envelope *envelope)
{
    return envelope->has_written ? envelope->written : NULL;
}

/* ---- Reading ---- */

/* Sets the reading key. Consecutive envelopes of a sender usually have the same one. */
static bool envelope_open_entry(struct msy_envelope *envelope, uint32_t own, const uint8_t *entry)
{
    const uint8_t *sender = envelope->header + ENVELOPE_AT_SENDER;
    uint8_t wrap[ENVELOPE_WRAP_BYTES];
    memcpy(wrap, entry, MSY_ENVELOPE_ENTRY_BYTES);
    memcpy(wrap + MSY_ENVELOPE_ENTRY_BYTES, sender, sizeof wrap - MSY_ENVELOPE_ENTRY_BYTES);
    if (!envelope->has_unwrapped || memcmp(wrap, envelope->unwrapped, sizeof wrap) != 0) {
        const uint8_t *shared = envelope_agree(envelope, own, sender);
        memcpy(envelope->unwrapped, wrap, sizeof wrap);
        envelope->has_unwrapped =
            shared != NULL && crypto_box_open_easy_afternm(
                                  envelope->secrets->reading_key, entry + ENVELOPE_PREFIX_BYTES,
                                  MSY_ENVELOPE_ENTRY_BYTES - ENVELOPE_PREFIX_BYTES,
                                  envelope->header + ENVELOPE_AT_NONCE, shared) == 0;
    }
    return envelope->has_unwrapped;
}

static enum msy_envelope_state envelope_unwrap(struct msy_envelope *envelope,
                                               const struct msy_envelope_reading *reading)
{
    struct envelope_secrets *secrets = envelope->secrets;
    enum msy_envelope_state state = MSY_ENVELOPE_FOREIGN;
    for (uint32_t own = 0; own < envelope->own_count; own++) {
        for (size_t i = 0; i < reading->entries_count; i++) {
            const uint8_t *entry =
                envelope->header + ENVELOPE_AT_ENTRIES + i * MSY_ENVELOPE_ENTRY_BYTES;
            if (memcmp(entry, envelope->own[own], ENVELOPE_PREFIX_BYTES) != 0) {
                continue;
            }
            if (envelope_open_entry(envelope, own, entry) &&
                crypto_secretstream_xchacha20poly1305_init_pull(
                    &secrets->stream, envelope->header + ENVELOPE_AT_STREAM,
                    secrets->reading_key) == 0) {
                envelope_start(envelope);
                return MSY_ENVELOPE_OPEN;
            }
            state = MSY_ENVELOPE_DAMAGED;
        }
    }
    return state;
}

meshsync_status msy_envelope_open(struct msy_envelope *envelope, struct msy_envelope_io io,
                                  struct msy_envelope_reading *reading)
{
    uint8_t *header = envelope->header;
    *reading = (struct msy_envelope_reading){.state = MSY_ENVELOPE_DAMAGED,
                                             .sender = header + ENVELOPE_AT_SENDER,
                                             .entries = header + ENVELOPE_AT_ENTRIES};
    if (io.size < ENVELOPE_AT_ENTRIES) {
        return MESHSYNC_OK;
    }
    meshsync_status status = io.read(io.user, 0, header, ENVELOPE_AT_ENTRIES);
    const uint32_t count = msy_get_be32(header + ENVELOPE_AT_COUNT);
    const size_t len = (size_t)count * MSY_ENVELOPE_ENTRY_BYTES;
    if (status != MESHSYNC_OK || memcmp(header, envelope_magic, ENVELOPE_AT_COUNT) != 0 ||
        count == 0 || count > MSY_ENVELOPE_RECIPIENTS_MAX ||
        io.size < ENVELOPE_AT_ENTRIES + len + ENVELOPE_FINAL_BYTES) {
        return status;
    }
    envelope->io = io;
    envelope->header_len = ENVELOPE_AT_ENTRIES + len;
    status = io.read(io.user, ENVELOPE_AT_ENTRIES, header + ENVELOPE_AT_ENTRIES, len);
    if (status == MESHSYNC_OK) {
        reading->entries_count = count;
        reading->state = envelope_unwrap(envelope, reading);
    }
    return status;
}

meshsync_status msy_envelope_next(struct msy_envelope *envelope,
                                  struct msy_envelope_reading *reading)
{
    const struct msy_envelope_io *io = &envelope->io;
    const uint64_t left = io->size - envelope->offset - ENVELOPE_FINAL_BYTES;
    const size_t len = left == 0                        ? ENVELOPE_FINAL_BYTES
                       : left < sizeof envelope->cipher ? (size_t)left
                                                        : sizeof envelope->cipher;
    struct envelope_signed sum;
    uint8_t tag = 0;
    reading->state = MSY_ENVELOPE_DAMAGED;
    reading->segment = msy_bytes(envelope->plain, 0);
    const meshsync_status status = io->read(io->user, envelope->offset, envelope->cipher, len);
    envelope->offset += len;
    if (status != MESHSYNC_OK || len <= ENVELOPE_EXTRA_BYTES ||
        crypto_secretstream_xchacha20poly1305_pull(&envelope->secrets->stream, envelope->plain,
                                                   NULL, &tag, envelope->cipher, len, NULL,
                                                   0) != 0 ||
        tag != (left == 0 ? crypto_secretstream_xchacha20poly1305_TAG_FINAL : 0)) {
        return status;
    }
    if (left > 0) {
        reading->state = MSY_ENVELOPE_OPEN;
        reading->segment.len = len - ENVELOPE_EXTRA_BYTES;
        (void)crypto_generichash_update(&envelope->secrets->hash, envelope->plain,
                                        reading->segment.len);
        return MESHSYNC_OK;
    }
    const meshsync_bytes message = envelope_sum(envelope, &sum);
    if ((reading->vouched != NULL && memcmp(reading->vouched, sum.hash, sizeof sum.hash) == 0) ||
        msy_verify(envelope->plain, message, reading->sender)) {
        reading->state = MSY_ENVELOPE_VERIFIED;
    }
    return MESHSYNC_OK;
}
