/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the control record "storage", and decides whether it or a local row applies. */
#include "access/storage_record.h"

#include "base/path_encoding.h"
#include "leaf/control.h"
#include "wire/msgpack_check.h"

enum { STORAGE_RECORD_VERSION = 1, STORAGE_RECORD_ITEMS = 3 };

meshsync_status msy_storage_record_write(const char *url, const char *label, struct msy_buf *out)
{
    meshsync_status status = msy_mp_put_array(out, STORAGE_RECORD_ITEMS);
    status = status == MESHSYNC_OK ? msy_mp_put_uint(out, STORAGE_RECORD_VERSION) : status;
    status = status == MESHSYNC_OK ? msy_mp_put_str(out, msy_key_name(url)) : status;
    return status == MESHSYNC_OK ? msy_mp_put_str(out, msy_key_name(label)) : status;
}

static bool storage_copy_url(meshsync_bytes text, char url[MSY_TICKET_ADDRESS_BYTES_MAX])
{
    bool good = text.len < MSY_TICKET_ADDRESS_BYTES_MAX && msy_utf8_valid(text);
    for (size_t i = 0; good && i < text.len; i++) {
        url[i] = (char)text.data[i];
        good = text.data[i] >= ' ' && text.data[i] != 0x7f;
    }
    url[good ? text.len : 0] = '\0';
    return good;
}

bool msy_storage_record_read(meshsync_bytes payload, const char *label,
                             char url[MSY_TICKET_ADDRESS_BYTES_MAX])
{
    struct msy_cursor in;
    meshsync_bytes array, text, stated;
    uint32_t count = 0;
    uint64_t version = 0;
    if (payload.len == 0 || !msy_control_array(payload, &array)) {
        return false;
    }
    msy_cursor_init(&in, array);
    return msy_mp_array(&in, &count) && count >= STORAGE_RECORD_ITEMS &&
           msy_mp_uint(&in, &version) && version == STORAGE_RECORD_VERSION &&
           msy_mp_str(&in, &text) && msy_mp_str(&in, &stated) &&
           msy_bytes_equal(stated, msy_key_name(label)) && storage_copy_url(text, url);
}

static bool storage_accepts(meshsync_bytes payload, const char *label)
{
    char url[MSY_TICKET_ADDRESS_BYTES_MAX];
    return msy_storage_record_read(payload, label, url);
}

meshsync_status msy_storage_remember(struct msy_store_txn *txn, uint32_t first,
                                     const struct msy_ticket *ticket)
{
    uint8_t row[sizeof ticket->invite_seed + sizeof ticket->storage];
    const size_t len = strlen(ticket->storage);
    if (len == 0) {
        return MESHSYNC_OK;
    }
    memcpy(row, ticket->invite_seed, sizeof ticket->invite_seed);
    memcpy(row + sizeof ticket->invite_seed, ticket->storage, len);
    const meshsync_status status = msy_relay_row_put(
        txn, first, MSY_STORAGE_ROW_TICKET, msy_bytes(row, sizeof ticket->invite_seed + len));
    msy_wipe(row, sizeof row);
    return status;
}

bool msy_storage_mentioned(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t first)
{
    uint8_t path[16];
    size_t len = 0;
    struct msy_leaf leaf;
    meshsync_bytes row;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("storage")); /* It fits. */
    msy_leaf_init(&leaf, alloc);
    const meshsync_status status =
        msy_control_leaf(txn, msy_space_in(txn, first), msy_bytes(path, len), &leaf);
    msy_leaf_fini(&leaf);
    return status != MESHSYNC_E_NOT_FOUND ||
           msy_relay_row_get(txn, first, MSY_STORAGE_ROW_TICKET, &row) != MESHSYNC_OK ||
           row.len > 0;
}

meshsync_status msy_storage_url_of(struct msy_store_txn *txn, uint32_t first,
                                   struct msy_perms *perms, struct msy_storage_place *place)
{
    const uint32_t space = msy_space_in(txn, first);
    struct msy_space_row_descriptor row;
    meshsync_bytes value = {NULL, 0};
    memset(place, 0, sizeof *place);
    meshsync_status status = msy_access_row(txn, space, &row);
    const bool syncs = status == MESHSYNC_OK && !row.left && !row.detached;
    if (syncs && perms != NULL && !row.joining) {
        status = msy_route_record(txn, space, perms, "storage", storage_accepts, &value);
    }
    msy_wipe(&row, sizeof row);
    if (status != MESHSYNC_OK || !syncs) {
        return status;
    }
    /* A writer that overwrites the record must not cut the members off from each other. */
    if (value.len == 0 || !msy_storage_record_read(value, msy_perms_label(perms), place->url)) {
        status = msy_relay_row_get(txn, first, MSY_STORAGE_ROW_TICKET, &value);
        if (value.len > MSY_SIGN_SEED_BYTES) {
            (void)storage_copy_url(
                msy_bytes(value.data + MSY_SIGN_SEED_BYTES, value.len - MSY_SIGN_SEED_BYTES),
                place->url);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_relay_row_get(txn, first, MSY_STORAGE_ROW_LOCATION, &value);
    }
    const struct msy_storage_place *local = (const void *)value.data;
    const bool is_elsewhere = status == MESHSYNC_OK && value.len == sizeof *local &&
                              strncmp(local->url, place->url, sizeof place->url) == 0;
    memcpy(place->local_url, is_elsewhere ? local->local_url : place->url, sizeof place->url - 1);
    return status;
}
