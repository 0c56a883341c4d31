/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The certificate of a signed snapshot (docs/internals/signed-snapshots.md). It names a cut, the
 * excluded changes in that cut, and the digest of the cut's image.
 *
 * A certificate names a change by its actor, its sequence number and 8 bytes of its hash. It never
 * uses the id of a fork line, which depends on the forks that a node knows.
 */
#ifndef MSY_WIRE_CERTIFICATE_H
#define MSY_WIRE_CERTIFICATE_H

#include "wire/change.h"

/* Maximum number of ranges of excluded changes in one certificate. */
#define MSY_CERT_RANGES_MAX 65536

enum {
    MSY_CERT_VERSION = 1,
    MSY_CERT_ID_BYTES = 32,
    MSY_IMAGE_DIGEST_BYTES = 32,
    MSY_TIP_PREFIX_BYTES = 8,
    MSY_CERT_HEAD_BYTES = 106,
    MSY_CERT_TIP_BYTES = 32,
    MSY_CERT_RANGE_BYTES = 40,
    MSY_CERT_BYTES_MAX = MSY_CERT_HEAD_BYTES + MSY_CUT_TIPS_MAX * MSY_CERT_TIP_BYTES +
                         MSY_CERT_RANGES_MAX * MSY_CERT_RANGE_BYTES + MSY_CHANGE_SIGNATURE_BYTES
};

enum msy_cert_flag {
    MSY_CERT_FORCED = 1 /* Signed by an unreconciled store, so other nodes may compute another
                           image. */
};

/* Consecutive changes of one actor: `last` and its predecessors, down to sequence number
 * `first`. */
struct msy_cert_range {
    struct msy_tip last;
    uint64_t first;
};

/* A certificate. The byte strings are borrowed. */
struct msy_cert {
    uint32_t flags;
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    uint8_t signer[MSY_CHANGE_DEVICE_BYTES];
    uint64_t hlc;         /* The greatest timestamp of a change in the image. */
    uint64_t image_bytes; /* Size of the image at its signer. Informational. */
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES];
    meshsync_bytes tips;     /* The cut: entries of msy_cert_put_tip(), ascending as bytes. */
    meshsync_bytes excluded; /* Entries of msy_cert_put_range(), ascending as bytes. */
    meshsync_bytes bytes; /* The whole encoding, which ends with the signature. Set by parsing. */
};

static inline uint32_t msy_cert_tips_count(const struct msy_cert *cert)
{
    return (uint32_t)(cert->tips.len / MSY_CERT_TIP_BYTES);
}

static inline uint32_t msy_cert_ranges_count(const struct msy_cert *cert)
{
    return (uint32_t)(cert->excluded.len / MSY_CERT_RANGE_BYTES);
}

/* Write and read the MSY_CERT_TIP_BYTES that name a change: actor, be64 seq, hash prefix. */
void msy_tip_pack(uint8_t out[MSY_CERT_TIP_BYTES], const struct msy_tip *tip);
struct msy_tip msy_tip_unpack(const uint8_t in[MSY_CERT_TIP_BYTES]);

struct msy_tip msy_cert_tip(const struct msy_cert *cert, uint32_t index);
struct msy_cert_range msy_cert_range(const struct msy_cert *cert, uint32_t index);
/* Returns the index of the first range that does not end before (actor, seq), or the number of
 * ranges. That range may be of a later actor. */
uint32_t msy_cert_find_range(const struct msy_cert *cert, const struct msy_actor *actor,
                             uint64_t seq);
/* Append one entry to the future `tips` or `excluded` of a certificate. */
meshsync_status msy_cert_put_tip(struct msy_buf *tips, const struct msy_tip *tip);
meshsync_status msy_cert_put_range(struct msy_buf *excluded, const struct msy_cert_range *range);

/* Parses untrusted bytes that hold exactly one certificate, without checking its signature. Fails
 * with E_PROTOCOL, or with E_UNSUPPORTED for a later version or an unknown flag. */
meshsync_status msy_cert_parse(meshsync_bytes bytes, struct msy_cert *cert);
/* Like msy_cert_parse(), for the next of several concatenated certificates. */
meshsync_status msy_cert_read(struct msy_cursor *cursor, struct msy_cert *cert);
/* Appends a certificate, signed with `sign`. If `sign` is NULL, the signature is all zeros, as in
 * the slot of an unfinished snapshot or of a tag. Returns E_INVALID if it would not parse. */
meshsync_status msy_cert_write(const struct msy_cert *cert, msy_sign_fn sign, void *user,
                               struct msy_buf *out);

/* Verifies a signature; msy_verify() is such a function. */
typedef bool (*msy_verify_fn)(const uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES],
                              meshsync_bytes message,
                              const uint8_t device[MSY_CHANGE_DEVICE_BYTES]);
/* Checks that cert->signer signed a parsed certificate. Returns E_PROTOCOL if not. The signer's
 * right to sign is not checked. */
meshsync_status msy_cert_verify(const struct msy_cert *cert, msy_verify_fn verify,
                                struct msy_alloc *alloc);
/* Computes the id of a parsed certificate. */
void msy_cert_id(const struct msy_hasher *hasher, const struct msy_cert *cert,
                 uint8_t id[MSY_CERT_ID_BYTES]);

#endif
