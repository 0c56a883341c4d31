/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypts and decrypts bundle files. Their plaintext passes only through an encrypted spool. */
#include "archive/bundle_crypt.h"

#include "access/recipients.h"
#include "node/keyed_store.h"
#include "secure/envelope.h"
#include "secure/keyring.h"

meshsync_status msy_bundle_load_identity(const meshsync_node *node, const char *user,
                                         struct msy_keyring **loaded,
                                         struct msy_identity **identity, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    uint8_t id[MSY_SIGN_PUBLIC_BYTES];
    if (node->keyring == NULL || node->keyring->is_unchecked) {
        status = msy_keyring_new(loaded, error);
        status = status == MESHSYNC_OK ? msy_keyed_read(*loaded, &node->options, &node->log, error)
                                       : status;
        status = status == MESHSYNC_OK ? msy_keyring_unlock(*loaded, NULL, MSY_KEY_WRITE, error)
                                       : status;
    }
    const struct msy_keyring *ring = *loaded != NULL ? *loaded : node->keyring;
    if (status != MESHSYNC_OK || ring == NULL) {
        return status != MESHSYNC_E_SECRET
                   ? status
                   : msy_fail(error, status,
                              "%s needs the device key, which is locked: use a "
                              "node that is open for writing",
                              user);
    }
    msy_sign_public(id, ring->keys.pending); /* The key file may lag behind a rotation. */
    return msy_identity_new(memcmp(id, node->id, sizeof id) == 0 ? ring->keys.pending
                                                                 : ring->keys.seed,
                            identity, error);
}

static void crypt_key_spool(struct msy_bundle *bundle, const meshsync_node *node)
{
    node->entropy.fill(node->entropy.user, bundle->cipher.key, sizeof bundle->cipher.key);
    bundle->file.cipher = &bundle->cipher;
}

/* Moves the user's file to crypt->outer, and puts an empty spool in its place. */
static meshsync_status crypt_divert(struct msy_bundle_crypt *crypt, struct msy_bundle *bundle,
                                    const meshsync_node *node)
{
    crypt->error = bundle->error;
    meshsync_status status =
        node->identity == NULL ? msy_bundle_load_identity(node, "an encrypted bundle", &crypt->ring,
                                                          &crypt->identity, crypt->error)
                               : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = msy_envelope_new(
            bundle->alloc, node->identity != NULL ? node->identity : crypt->identity,
            crypt->ring != NULL ? crypt->ring : node->keyring, &crypt->envelope);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    crypt->outer = bundle->file;
    bundle->file.fd = -1;
    bundle->file.stream_fd = -1;
    bundle->file.is_stream = false;
    crypt_key_spool(bundle, node);
    return msy_file_spool(&bundle->file, node->options.path, bundle->error);
}

static void crypt_free_keys(struct msy_bundle_crypt *crypt)
{
    msy_envelope_free(crypt->envelope);
    msy_identity_free(crypt->identity);
    msy_keyring_free(crypt->ring);
}

/* ---- Reading ---- */

static meshsync_status crypt_read(void *user, uint64_t offset, void *out, size_t len)
{
    const struct msy_bundle_crypt *crypt = user;
    return msy_file_read(&crypt->outer, out, len, offset, crypt->error);
}

static meshsync_status crypt_unpack(struct msy_bundle_crypt *crypt, struct msy_bundle *bundle)
{
    struct msy_envelope_io io = {.read = crypt_read, .user = crypt};
    struct msy_envelope_reading reading = {.state = MSY_ENVELOPE_DAMAGED};
    const struct msy_file *file = &bundle->file;
    meshsync_status status = msy_file_size(&crypt->outer, &io.size, crypt->error);
    status = status == MESHSYNC_OK ? msy_envelope_open(crypt->envelope, io, &reading) : status;
    while (status == MESHSYNC_OK && reading.state == MSY_ENVELOPE_OPEN) {
        status = msy_envelope_next(crypt->envelope, &reading);
        status = status == MESHSYNC_OK
                     ? msy_file_write(file, reading.segment.data, reading.segment.len,
                                      bundle->cipher.size, crypt->error)
                     : status;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (reading.state == MSY_ENVELOPE_FOREIGN &&
        reading.entries_count == MSY_ENVELOPE_RECIPIENTS_MAX) {
        return msy_fail(crypt->error, MESHSYNC_E_REFUSED,
                        "%s is encrypted for other devices, the %d most active members: send its "
                        "creator a bundle request from this device",
                        file->label, (int)MSY_ENVELOPE_RECIPIENTS_MAX);
    }
    if (reading.state == MSY_ENVELOPE_FOREIGN) {
        return msy_fail(crypt->error, MESHSYNC_E_REFUSED,
                        "%s is encrypted for other devices: its creator must first know this "
                        "device as a member, with the label if the space requires one",
                        file->label);
    }
    if (reading.state != MSY_ENVELOPE_VERIFIED) {
        return msy_fail(crypt->error, MESHSYNC_E_STORE_CORRUPT, "%s is damaged or truncated",
                        file->label);
    }
    bundle->info.recipients = reading.entries_count;
    status = msy_file_read(file, bundle->header, sizeof bundle->header, 0, crypt->error);
    return status == MESHSYNC_OK && memcmp(bundle->header + BUNDLE_AT_MAKER, reading.sender,
                                           MSY_SIGN_PUBLIC_BYTES) != 0
               ? msy_fail(crypt->error, MESHSYNC_E_STORE_CORRUPT,
                          "%s is not a bundle of the device that signed it", file->label)
               : status;
}

meshsync_status msy_bundle_decrypt(struct msy_bundle *bundle, const meshsync_node *node)
{
    struct msy_bundle_crypt crypt = {.outer.fd = -1};
    if (memcmp(bundle->header, BUNDLE_MAGIC, BUNDLE_MAGIC_BYTES) != 0 ||
        msy_get_be32(bundle->header + BUNDLE_AT_VERSION) != BUNDLE_VERSION_ENVELOPE) {
        if (bundle->file.is_stream && msy_node_store_key(node) != NULL) {
            crypt_key_spool(bundle, node);
        }
        return MESHSYNC_OK;
    }
    meshsync_status status = crypt_divert(&crypt, bundle, node);
    if (status == MESHSYNC_OK && crypt.outer.is_stream) {
        status = msy_file_receive_all(&crypt.outer, node->options.path, bundle->error);
    }
    status = status == MESHSYNC_OK ? crypt_unpack(&crypt, bundle) : status;
    msy_file_close(&crypt.outer);
    crypt_free_keys(&crypt);
    return status;
}

/* ---- Writing ---- */

static meshsync_status crypt_write(void *user, meshsync_bytes bytes)
{
    struct msy_bundle_crypt *crypt = user;
    const union {
        const uint8_t *given;
        uint8_t *passed; /* Streams share one function for both directions. */
    } data = {bytes.data};
    crypt->at += bytes.len;
    return msy_file_write_tail(&crypt->outer, data.passed, bytes.len, crypt->at - bytes.len,
                               crypt->error);
}

static meshsync_status crypt_sink(void *user, meshsync_bytes bytes)
{
    const struct msy_bundle_crypt *crypt = user;
    return msy_envelope_write(crypt->envelope, bytes);
}

static bool crypt_lists(const struct msy_buf *devices, const uint8_t *device)
{
    for (size_t at = 0; at < devices->len; at += MESHSYNC_NODE_ID_BYTES) {
        if (memcmp(devices->data + at, device, MESHSYNC_NODE_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}

/* Lists the members and this device, which may use the bundle as its next base. */
static meshsync_status crypt_recipients(const meshsync_space *space, struct msy_store_txn *txn,
                                        struct msy_buf *devices)
{
    meshsync_node *node = space->node;
    const uint32_t number = msy_space_in(txn, space->number);
    struct msy_perms *perms = NULL;
    meshsync_status status = msy_spaces_borrow_perms(node, txn, number, &perms);
    status = status == MESHSYNC_OK ? msy_access_recipients(txn, number, perms, devices) : status;
    msy_spaces_return_perms(node);
    return status == MESHSYNC_OK && !crypt_lists(devices, node->id)
               ? msy_buf_append(devices, node->id, sizeof node->id)
               : status;
}

/* Omits the least active members, unless the administrators alone are too many. */
static meshsync_status crypt_shorten(const meshsync_space *space, struct msy_store_txn *txn,
                                     const uint8_t *asker, struct msy_buf *devices)
{
    const size_t max = (size_t)MSY_ENVELOPE_RECIPIENTS_MAX * MESHSYNC_NODE_ID_BYTES;
    struct msy_ranking in = {txn, msy_space_in(txn, space->number),
                             .preferred = {space->node->id, asker}};
    size_t required = 0;
    if (devices->len <= max) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_spaces_borrow_perms(space->node, txn, in.space, &in.perms);
    status = status == MESHSYNC_OK ? msy_recipients_rank(&in, devices, &required) : status;
    msy_spaces_return_perms(space->node);
    devices->len = required <= MSY_RECIPIENTS_REQUIRED_MAX ? max : devices->len;
    return status;
}

meshsync_status msy_bundle_encrypt(struct msy_bundle_crypt *crypt, struct msy_bundle *bundle,
                                   const meshsync_space *space, struct msy_store_txn *txn,
                                   const uint8_t *asker, bool asked)
{
    const meshsync_node *node = space->node;
    const uint64_t secrecy = bundle->job->secrecy;
    const bool at_rest = msy_node_store_key(node) != NULL;
    char label[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_status status = msy_access_label(txn, msy_space_in(txn, space->number), label);
    const bool labelled = status == MESHSYNC_OK && label[0] != 0;
    if (labelled && secrecy == MESHSYNC_ARCHIVE_PLAINTEXT) {
        return msy_fail(bundle->error, MESHSYNC_E_REFUSED,
                        "\"%s\" requires the label %s, so its bundles must be encrypted",
                        space->name, label);
    }
    const bool encrypts =
        secrecy == MESHSYNC_ARCHIVE_ENCRYPT || (secrecy == 0 && (labelled || at_rest));
    if (status != MESHSYNC_OK || !encrypts || bundle->job->content == MSY_BUNDLE_VECTOR_ONLY) {
        if (bundle->file.is_stream && at_rest) {
            crypt_key_spool(bundle, node);
        }
        return status;
    }
    msy_buf_init(&crypt->recipients, bundle->alloc, SIZE_MAX / 2);
    status = crypt_divert(crypt, bundle, node);
    status = status == MESHSYNC_OK ? crypt_recipients(space, txn, &crypt->recipients) : status;
    status = status == MESHSYNC_OK ? crypt_shorten(space, txn, asker, &crypt->recipients) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    bundle->info.recipients = crypt->recipients.len / MESHSYNC_NODE_ID_BYTES;
    if (bundle->info.recipients > MSY_ENVELOPE_RECIPIENTS_MAX) {
        return msy_fail(bundle->error, MESHSYNC_E_LIMIT,
                        "a bundle can be encrypted for at most %d members: sync directly%s",
                        (int)MSY_ENVELOPE_RECIPIENTS_MAX,
                        labelled ? "" : ", or create it as plaintext");
    }
    if (asked && !crypt_lists(&crypt->recipients, asker)) {
        return msy_fail(bundle->error, MESHSYNC_E_REFUSED,
                        "the base was made by %016llx, which is not a known member and could not "
                        "open the bundle: %s",
                        (unsigned long long)msy_get_be64(asker),
                        labelled ? "first grant it the label"
                                 : "first apply a bundle from it, or create it as plaintext");
    }
    bundle->file.is_stream = true;
    bundle->cipher.sink = crypt_sink;
    bundle->cipher.user = crypt;
    return msy_envelope_begin(crypt->envelope, msy_buf_bytes(&crypt->recipients), node->entropy,
                              (struct msy_envelope_io){.write = crypt_write, .user = crypt});
}

meshsync_status msy_bundle_check_recipients(const struct msy_bundle *bundle,
                                            const meshsync_space *space)
{
    if (bundle->cipher.sink != crypt_sink) {
        return MESHSYNC_OK;
    }
    const struct msy_bundle_crypt *crypt = bundle->cipher.user;
    struct msy_store_txn *txn = NULL;
    struct msy_buf now;
    meshsync_status status = msy_node_begin_read(space->node, &txn, crypt->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_buf_init(&now, &space->node->alloc, SIZE_MAX / 2);
    status = crypt_recipients(space, txn, &now);
    msy_node_end_read(txn);
    for (size_t at = 0; status == MESHSYNC_OK && at < crypt->recipients.len;
         at += MESHSYNC_NODE_ID_BYTES) {
        if (!crypt_lists(&now, crypt->recipients.data + at)) {
            status = msy_fail(crypt->error, MESHSYNC_E_CONFLICT,
                              "a recipient was revoked meanwhile: create the bundle again");
        }
    }
    msy_buf_fini(&now);
    return status;
}

meshsync_status msy_bundle_encrypt_end(struct msy_bundle_crypt *crypt, struct msy_bundle *bundle,
                                       meshsync_status status)
{
    if (crypt->envelope != NULL) {
        status = status == MESHSYNC_OK ? msy_envelope_end(crypt->envelope) : status;
        status = status == MESHSYNC_OK ? msy_file_sync(&crypt->outer, crypt->error) : status;
        msy_file_close(&bundle->file);
        bundle->file = crypt->outer;
        bundle->info.bytes = crypt->at;
        msy_buf_fini(&crypt->recipients);
    }
    crypt_free_keys(crypt);
    return status;
}
