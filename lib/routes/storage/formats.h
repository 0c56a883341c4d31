/* SPDX-License-Identifier: Apache-2.0 */
/* The encodings of docs/internals/storage-log.md. A struct of byte arrays is its own encoding, and
 * its numbers are big-endian. The readers return E_PROTOCOL for malformed bytes. */
#ifndef MSY_STORAGE_FORMATS_H
#define MSY_STORAGE_FORMATS_H

#include "courier/ledger.h"

/* ---- Keys ---- */

struct msy_key_record {
    uint8_t seed[32], creator[32];
    uint8_t exclusions[32]; /* msy_audience.exclusions of the creator. */
    uint8_t expired_ms[8];  /* msy_audience.expired_ms of the creator. */
    uint8_t signature[64];
};

/* What a key object says to every member, including those that cannot open it. All is borrowed. */
struct msy_key_manifest {
    const uint8_t *signer;
    meshsync_bytes recipients, key_ids;
    meshsync_bytes note; /* A struct msy_note whose news are the signer's version vector. */
};
meshsync_status msy_key_manifest_write(const struct msy_key_manifest *manifest,
                                       struct msy_buf *out);
bool msy_key_manifest_read(struct msy_cursor *in, struct msy_key_manifest *manifest);

/* After a revocation, a manifest only shows what the clear parts of objects show anyway. Each
 * recipient is cut to this many bytes and padded with zeros, and the note is a sealed manifest. */
enum { MSY_SEALED_RECIPIENT_BYTES = 8, MSY_SEALED_MARK = 0 /* No note starts with it. */ };

/* Precedes the ciphertext of the whole manifest. */
struct msy_sealed_header {
    uint8_t mark, key_id[16];
};
/* Returns NULL unless the note is a sealed manifest. */
const struct msy_sealed_header *msy_key_manifest_sealed(const struct msy_key_manifest *manifest);

/* ---- The log ---- */

enum { MSY_LOG_NAME_BYTES = 64, MSY_LOG_PART_BYTES = 8 << 20 };

/* An envelope is its numbered parts, if it has any, and then its head. */
struct msy_log_name {
    uint8_t id[20];    /* A generation of 4 bytes, which sorts causes first, and random bytes. */
    uint8_t number[4]; /* Of a part. For a head, the number of parts. */
    uint8_t is_head;
};
void msy_log_name_write(const struct msy_log_name *name, char text[MSY_LOG_NAME_BYTES]);
bool msy_log_name_read(const char *text, struct msy_log_name *name);

/* States that a device has removed this many erasures from all that it uploaded. With zeros
 * as the device, it states that they are gone from all packs and hidden versions. */
struct msy_erasure_ack {
    uint8_t device[32], erasures[8];
};

struct msy_log_note {
    const uint8_t *proof; /* Borrowed, like `acks`. */
    meshsync_bytes acks;
    struct msy_note changes;
};
meshsync_status msy_log_note_write(const struct msy_log_note *note, struct msy_buf *out);
meshsync_status msy_log_note_read(meshsync_bytes bytes, struct msy_log_note *note);
/* True if a merge may replace the envelope. Others may rely on a full envelope to replace earlier
 * ones, and on the data of a tag that an envelope supplies. */
static inline bool msy_log_note_is_plain(const struct msy_log_note *note)
{
    return note->changes.base.count > 0 && note->changes.tags.len == 0;
}

/* ---- What a node remembers ---- */

struct msy_known_key {
    struct msy_key_record record;
    uint8_t public_key[32];
    uint8_t is_accepted; /* Rule 5 of the security model is met. */
};

/* Its manifest follows it. */
struct msy_known_grant {
    uint8_t id[16], bytes[8];
    uint8_t is_opened;
};

enum msy_envelope_flag {
    MSY_KNOWN_APPLIED = 1,  /* This node has all its changes. */
    MSY_KNOWN_SETTLED = 2,  /* It need not be read again. */
    MSY_KNOWN_REPLACED = 4, /* A durable envelope has replaced it. */
    MSY_KNOWN_DAMAGED = 8,
    MSY_KNOWN_PLAIN = 16, /* See msy_log_note_is_plain(). */
    MSY_KNOWN_SPENT = 32, /* It is not applied, but nothing is lost if a repair deletes it. */
    MSY_KNOWN_NEEDED = 64 /* It makes the log unusable, and may be the only copy of changes. */
};

struct msy_known_envelope {
    struct msy_log_name name; /* Of the head, or else of the last part. */
    uint8_t bytes[8], head_bytes[8], erasures[8];
    uint8_t flags;
};

struct msy_storage_ledger {
    struct {
        uint8_t revoked[32]; /* msy_relay_view.revoked, when `held` was computed. */
        uint8_t ticket[32];  /* The invitation that was tried on `grants`. */
        uint8_t erased[8];   /* See msy_storage_note_erased(). */
        uint8_t swept[8];    /* The same, after all writers had acknowledged. */
        uint8_t requests[8]; /* Fingerprint of this node's requests for tags in the log. */
    } at;
    struct msy_note held; /* `news` is what a new node gets from the log. `seals` is also used. */
    struct msy_buf keys, grants, envelopes, acks;
    struct msy_buf confirmed; /* The keys of guests. */
    struct msy_buf wanted;    /* The tags that others have requested, as in a note. */
};
void msy_storage_ledger_init(struct msy_storage_ledger *ledger, struct msy_alloc *alloc);
void msy_storage_ledger_fini(struct msy_storage_ledger *ledger);
meshsync_status msy_storage_ledger_write(const struct msy_storage_ledger *ledger,
                                         struct msy_buf *out);
/* The ledger must be empty. */
meshsync_status msy_storage_ledger_read(meshsync_bytes bytes, struct msy_storage_ledger *ledger);

/* Iterates over ledger->grants. Start with zeros. */
struct msy_grant_cursor {
    size_t start, end;
    const struct msy_known_grant *known;
    struct msy_key_manifest manifest;
};
bool msy_grant_next(const struct msy_buf *grants, struct msy_grant_cursor *at);

/* Returns the first item of a list that begins with `prefix`, or NULL. */
void *msy_list_find(const struct msy_buf *list, size_t item_bytes, meshsync_bytes prefix);
/* Decodes a run of exactly 2 * `len` lower-case hexadecimal digits. */
bool msy_name_unhex(const char *text, uint8_t *out, size_t len);
/* Wipes and frees a buffer. */
void msy_list_wipe(struct msy_buf *list);

#endif
