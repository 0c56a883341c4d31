/* SPDX-License-Identifier: Apache-2.0 */
/* Streams a bundle into an envelope, and buffers a received one until it is verified. */
#include "archive/bundle_envelope.h"

/* How much of a received envelope is kept in memory. The rest goes to an encrypted file. */
#define MSY_PARCEL_MEMORY_BYTES_MAX (4u << 20)

enum { PARCEL_AT_FLAGS = 16, PARCEL_AT_LENGTH = 17, PARCEL_AT_NOTE = 21 };
enum { PARCEL_SIGNED = 1, PARCEL_CHAINED = 2 }; /* The flag of the preface is one of these, or 0. */
/* Added to the flag. An earlier release takes such a parcel for damaged, and starts a repair. */
enum { PARCEL_COMPRESSED = 4 };

static int parcel_kind(const struct msy_parcel *parcel)
{
    return parcel->plain.data[PARCEL_AT_FLAGS] & ~PARCEL_COMPRESSED;
}

static meshsync_status parcel_put(struct msy_bundle *bundle, meshsync_bytes bytes)
{
    return msy_envelope_write(bundle->user, bytes);
}

meshsync_status msy_parcel_write(meshsync_space *space, struct msy_envelope *envelope,
                                 const struct msy_parcel_plan *plan, meshsync_bundle_info *info,
                                 meshsync_error *error)
{
    struct msy_bundle bundle;
    uint8_t signature[MSY_SIGN_BYTES];
    const uint8_t *previous = plan->signs_preface ? NULL : msy_envelope_written(envelope);
    msy_bundle_init(&bundle, &space->node->alloc, error);
    bundle.write = parcel_put;
    bundle.user = envelope;
    meshsync_status status =
        plan->note.len <= MSY_PARCEL_NOTE_BYTES_MAX
            ? msy_envelope_begin(envelope, plan->recipients, space->node->entropy, plan->io)
            : MESHSYNC_E_LIMIT;
    const size_t start = msy_buf_begin(&bundle.buf);
    (void)msy_buf_append(&bundle.buf, space->id, sizeof space->id);
    const uint8_t kind = plan->signs_preface ? PARCEL_SIGNED
                         : previous != NULL  ? PARCEL_CHAINED
                                             : 0;
    (void)msy_buf_append_u8(&bundle.buf, plan->level != 0 ? kind | PARCEL_COMPRESSED : kind);
    (void)msy_buf_append_be32(&bundle.buf, (uint32_t)plan->note.len);
    (void)msy_buf_append(&bundle.buf, plan->note.data, plan->note.len);
    (void)msy_buf_append(&bundle.buf, previous, previous != NULL ? MSY_HASH_BYTES : 0);
    if (status == MESHSYNC_OK && plan->signs_preface) {
        msy_envelope_sign_preface(envelope, msy_buf_bytes(&bundle.buf), signature);
        (void)msy_buf_append(&bundle.buf, signature, sizeof signature);
    }
    status = status == MESHSYNC_OK ? msy_buf_end(&bundle.buf, start) : status;
    status = status == MESHSYNC_OK ? msy_bundle_flush(&bundle) : status;
    bundle.level = plan->level;
    status = status == MESHSYNC_OK ? msy_bundle_put_excerpt(&bundle, &plan->excerpt) : status;
    status = status == MESHSYNC_OK ? msy_envelope_end(envelope) : status;
    *info = bundle.info;
    msy_bundle_fini(&bundle);
    return status;
}

static meshsync_status parcel_get(struct msy_bundle *bundle, uint8_t *out, size_t len)
{
    const struct msy_parcel *parcel = bundle->user;
    const uint64_t at = bundle->at - BUNDLE_HEADER_BYTES + parcel->preface_len;
    const size_t left = at < parcel->plain.len ? parcel->plain.len - (size_t)at : 0;
    const size_t n = len < left ? len : left;
    if (n > 0) {
        memcpy(out, parcel->plain.data + at, n);
    }
    if (parcel->spooled > 0) { /* Checking a large parcel must not look like a stall. */
        msy_progress_moved(&parcel->space->node->progress);
    }
    return n == len
               ? MESHSYNC_OK
               : meshsync_spool_read(bundle->file.fd,
                                     msy_bytes(parcel->spool_key, sizeof parcel->spool_key),
                                     at + n - parcel->plain.len, out + n, len - n, bundle->error);
}

void msy_parcel_init(struct msy_parcel *parcel, const meshsync_space *space,
                     struct msy_envelope *envelope, meshsync_error *error)
{
    *parcel = (struct msy_parcel){.space = space, .envelope = envelope};
    msy_bundle_init(&parcel->bundle, &space->node->alloc, error);
    parcel->bundle.version = BUNDLE_VERSION_COMPRESSED;
    parcel->bundle.read = parcel_get;
    parcel->bundle.user = parcel;
    msy_buf_init(&parcel->plain, &space->node->alloc, SIZE_MAX / 2);
}

void msy_parcel_fini(struct msy_parcel *parcel)
{
    msy_bundle_fini(&parcel->bundle);
    msy_buf_fini(&parcel->plain);
    msy_wipe(parcel->spool_key, sizeof parcel->spool_key);
}

static meshsync_status parcel_keep(struct msy_parcel *parcel, meshsync_bytes segment)
{
    const meshsync_node *node = parcel->space->node;
    struct msy_bundle *bundle = &parcel->bundle;
    const uint64_t at = parcel->spooled;
    meshsync_status status = MESHSYNC_OK;
    if (parcel->plain.len < MSY_PARCEL_MEMORY_BYTES_MAX || segment.len == 0) {
        return msy_buf_append(&parcel->plain, segment.data, segment.len);
    }
    if (at == 0) {
        node->entropy.fill(node->entropy.user, parcel->spool_key, sizeof parcel->spool_key);
        status = msy_file_spool(&bundle->file, node->options.path, bundle->error);
    }
    parcel->spooled += segment.len;
    return status == MESHSYNC_OK
               ? meshsync_spool_write(bundle->file.fd,
                                      msy_bytes(parcel->spool_key, sizeof parcel->spool_key), at,
                                      segment, bundle->error)
               : status;
}

/* Reads segments until `len` bytes are in memory, or the envelope has ended. */
static meshsync_status parcel_fill(struct msy_parcel *parcel, size_t len)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && parcel->reading.state == MSY_ENVELOPE_OPEN &&
           parcel->plain.len < len) {
        status = msy_envelope_next(parcel->envelope, &parcel->reading);
        status = status == MESHSYNC_OK ? parcel_keep(parcel, parcel->reading.segment) : status;
    }
    parcel->note.data = parcel->note.len > 0 ? parcel->plain.data + PARCEL_AT_NOTE : NULL;
    return status;
}

static void parcel_reset(struct msy_parcel *parcel)
{
    msy_file_close(&parcel->bundle.file);
    msy_buf_reset(&parcel->plain);
    parcel->bundle.info = (meshsync_bundle_info){.size = sizeof parcel->bundle.info};
    parcel->spooled = 0;
    parcel->note.len = 0;
    parcel->signed_preface = false;
}

meshsync_status msy_parcel_open(struct msy_parcel *parcel, struct msy_envelope_io io)
{
    const struct msy_buf *plain = &parcel->plain;
    parcel_reset(parcel);
    meshsync_status status = msy_envelope_open(parcel->envelope, io, &parcel->reading);
    status = status == MESHSYNC_OK ? parcel_fill(parcel, PARCEL_AT_NOTE) : status;
    if (status != MESHSYNC_OK || parcel->reading.state == MSY_ENVELOPE_FOREIGN) {
        return status;
    }
    bool good = plain->len >= PARCEL_AT_NOTE &&
                memcmp(plain->data, parcel->space->id, sizeof parcel->space->id) == 0 &&
                parcel_kind(parcel) <= PARCEL_CHAINED &&
                msy_get_be32(plain->data + PARCEL_AT_LENGTH) <= MSY_PARCEL_NOTE_BYTES_MAX;
    if (good) {
        const bool is_signed = parcel_kind(parcel) == PARCEL_SIGNED;
        const bool is_chained = parcel_kind(parcel) == PARCEL_CHAINED;
        parcel->note.len = msy_get_be32(plain->data + PARCEL_AT_LENGTH);
        const size_t len = PARCEL_AT_NOTE + parcel->note.len;
        parcel->preface_len = len + (is_signed ? MSY_SIGN_BYTES : is_chained ? MSY_HASH_BYTES : 0);
        status = parcel_fill(parcel, parcel->preface_len);
        good =
            plain->len >= parcel->preface_len &&
            (!is_signed || msy_envelope_check_preface(parcel->envelope, msy_bytes(plain->data, len),
                                                      plain->data + len));
        parcel->signed_preface = good && is_signed;
    }
    parcel->reading.state = good ? parcel->reading.state : MSY_ENVELOPE_DAMAGED;
    return status;
}

meshsync_status msy_parcel_verify(struct msy_parcel *parcel)
{
    const meshsync_status status = parcel_fill(parcel, SIZE_MAX);
    const bool good = status == MESHSYNC_OK && parcel->reading.state == MSY_ENVELOPE_VERIFIED;
    parcel->bundle.end = BUNDLE_HEADER_BYTES +
                         (good ? parcel->plain.len + parcel->spooled - parcel->preface_len : 0);
    return status;
}

/* ---- Runs of small parcels ---- */

/* Follows the plaintext, the sender and the entries of a kept parcel. */
struct parcel_kept {
    const uint8_t *bytes;
    size_t start, plain_len, preface_len, note_len;
    uint32_t entries_count;
};
struct parcel_voucher {
    uint8_t sender[MSY_SIGN_PUBLIC_BYTES], hash[MSY_HASH_BYTES];
};

void msy_parcel_stack_init(struct msy_parcel_stack *stack, struct msy_alloc *alloc)
{
    msy_buf_init(&stack->kept, alloc, MSY_PARCEL_MEMORY_BYTES_MAX);
    msy_buf_init(&stack->vouchers, alloc,
                 MSY_ENVELOPE_RECIPIENTS_MAX * sizeof(struct parcel_voucher));
}

void msy_parcel_stack_fini(struct msy_parcel_stack *stack)
{
    msy_buf_fini(&stack->kept);
    msy_buf_fini(&stack->vouchers);
}

static meshsync_status parcel_from_memory(void *user, uint64_t offset, void *out, size_t len)
{
    memcpy(out, ((const meshsync_bytes *)user)->data + offset, len);
    return MESHSYNC_OK;
}

/* A sender vouches only for its own parcels. */
static uint8_t *parcel_vouched(const struct msy_parcel_stack *stack, const uint8_t *sender)
{
    struct parcel_voucher *all = (void *)stack->vouchers.data;
    for (size_t i = 0; i < stack->vouchers.len / sizeof *all; i++) {
        if (memcmp(all[i].sender, sender, sizeof all[i].sender) == 0) {
            return all[i].hash;
        }
    }
    return NULL;
}

void msy_parcel_push(struct msy_parcel_stack *stack, struct msy_parcel *parcel,
                     meshsync_bytes bytes)
{
    const struct msy_envelope_io io = {
        .read = parcel_from_memory, .user = &bytes, .size = bytes.len};
    struct msy_envelope_reading *reading = &parcel->reading;
    if (msy_parcel_open(parcel, io) != MESHSYNC_OK || reading->state != MSY_ENVELOPE_OPEN) {
        return;
    }
    uint8_t *vouched = parcel_vouched(stack, reading->sender);
    reading->vouched = vouched;
    if (msy_parcel_verify(parcel) != MESHSYNC_OK || reading->state != MSY_ENVELOPE_VERIFIED) {
        return;
    }
    if (parcel_kind(parcel) == PARCEL_CHAINED) {
        struct parcel_voucher voucher;
        memcpy(voucher.sender, reading->sender, sizeof voucher.sender);
        memcpy(vouched != NULL ? vouched : voucher.hash,
               parcel->plain.data + parcel->preface_len - MSY_HASH_BYTES, MSY_HASH_BYTES);
        (void)msy_buf_append(&stack->vouchers, &voucher, vouched == NULL ? sizeof voucher : 0);
    }
    const struct parcel_kept kept = {bytes.data,        msy_buf_begin(&stack->kept),
                                     parcel->plain.len, parcel->preface_len,
                                     parcel->note.len,  reading->entries_count};
    (void)msy_buf_append(&stack->kept, parcel->plain.data, parcel->plain.len);
    (void)msy_buf_append(&stack->kept, reading->sender, MSY_SIGN_PUBLIC_BYTES);
    (void)msy_buf_append(&stack->kept, reading->entries,
                         (size_t)kept.entries_count * MSY_ENVELOPE_ENTRY_BYTES);
    (void)msy_buf_append(&stack->kept, &kept, sizeof kept);
    (void)msy_buf_end(&stack->kept, kept.start);
}

bool msy_parcel_pop(struct msy_parcel_stack *stack, struct msy_parcel *parcel, const uint8_t *bytes)
{
    struct parcel_kept kept;
    if (stack->kept.len == 0) {
        return false;
    }
    memcpy(&kept, stack->kept.data + stack->kept.len - sizeof kept, sizeof kept);
    const uint8_t *plain = stack->kept.data + kept.start;
    parcel_reset(parcel);
    if (kept.bytes != bytes ||
        msy_buf_append(&parcel->plain, plain, kept.plain_len) != MESHSYNC_OK) {
        return false;
    }
    stack->kept.len = kept.start;
    parcel->preface_len = kept.preface_len;
    parcel->signed_preface = parcel_kind(parcel) == PARCEL_SIGNED;
    parcel->note.len = kept.note_len;
    parcel->reading =
        (struct msy_envelope_reading){.state = MSY_ENVELOPE_VERIFIED,
                                      .sender = plain + kept.plain_len,
                                      .entries = plain + kept.plain_len + MSY_SIGN_PUBLIC_BYTES,
                                      .entries_count = kept.entries_count};
    return msy_parcel_verify(parcel) == MESHSYNC_OK;
}
