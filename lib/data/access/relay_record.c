/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the control record "relay" and the local rows, and decides which of them applies. */
#include "access/relay_record.h"

#include "access/permissions_data.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "wire/msgpack_check.h"

enum { RELAY_RECORD_VERSION = 1, RELAY_RECORD_ITEMS = 5, RELAY_KEY_BYTES = 5 + 4 + 1 };

bool msy_relay_place_same(const struct msy_relay_place *a, const struct msy_relay_place *b)
{
    return (a->address[0] == '\0') == (b->address[0] == '\0') &&
           memcmp(a->relay_key, b->relay_key, sizeof a->relay_key) == 0 &&
           memcmp(a->id, b->id, sizeof a->id) == 0;
}

meshsync_status msy_relay_place_write(const struct msy_relay_place *place, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_mp_put_str(out, msy_key_name(place->address));
    (void)msy_mp_put_bin(out, msy_bytes(place->relay_key, sizeof place->relay_key));
    (void)msy_mp_put_bin(out, msy_bytes(place->id, sizeof place->id));
    return msy_buf_end(out, start);
}

bool msy_relay_place_read(struct msy_cursor *in, struct msy_relay_place *place)
{
    meshsync_bytes address;
    memset(place, 0, sizeof *place);
    bool good = msy_mp_str(in, &address) && address.len < sizeof place->address &&
                msy_utf8_valid(address) &&
                msy_mp_bin_copy(in, place->relay_key, sizeof place->relay_key) &&
                msy_mp_bin_copy(in, place->id, sizeof place->id);
    for (size_t i = 0; good && i < address.len; i++) {
        place->address[i] = (char)address.data[i];
        good = address.data[i] >= ' ';
    }
    if (!good || address.len == 0) {
        memset(place, 0, sizeof *place);
    }
    return good;
}

meshsync_status msy_relay_record_write(const struct msy_relay_place *place, const char *label,
                                       struct msy_buf *out)
{
    meshsync_status status = msy_mp_put_array(out, RELAY_RECORD_ITEMS);
    status = status == MESHSYNC_OK ? msy_mp_put_uint(out, RELAY_RECORD_VERSION) : status;
    status = status == MESHSYNC_OK ? msy_relay_place_write(place, out) : status;
    return status == MESHSYNC_OK ? msy_mp_put_str(out, msy_key_name(label)) : status;
}

static bool relay_record_read(meshsync_bytes payload, const char *label,
                              struct msy_relay_place *place)
{
    struct msy_cursor in;
    meshsync_bytes array, stated;
    uint32_t count = 0;
    uint64_t version = 0;
    if (!msy_control_array(payload, &array)) {
        return false;
    }
    msy_cursor_init(&in, array);
    return msy_mp_array(&in, &count) && count >= RELAY_RECORD_ITEMS && msy_mp_uint(&in, &version) &&
           version == RELAY_RECORD_VERSION && msy_relay_place_read(&in, place) &&
           msy_mp_str(&in, &stated) && msy_bytes_equal(stated, msy_key_name(label));
}

/* The rows are in the table META, so that they outlast the installation of a snapshot. */
static meshsync_bytes relay_key(uint8_t key[RELAY_KEY_BYTES], uint32_t first,
                                enum msy_relay_row row)
{
    memcpy(key, "relay", sizeof "relay");
    msy_put_be32(key + 5, first);
    key[9] = (uint8_t)row;
    return msy_bytes(key, RELAY_KEY_BYTES);
}

meshsync_status msy_relay_row_get(struct msy_store_txn *txn, uint32_t first, enum msy_relay_row row,
                                  meshsync_bytes *value)
{
    uint8_t key[RELAY_KEY_BYTES];
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, relay_key(key, first, row), value);
    if (status != MESHSYNC_OK) {
        *value = msy_bytes(NULL, 0);
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                                : status;
}

meshsync_status msy_relay_row_put(struct msy_store_txn *txn, uint32_t first, enum msy_relay_row row,
                                  meshsync_bytes value)
{
    uint8_t bytes[RELAY_KEY_BYTES];
    const meshsync_bytes key = relay_key(bytes, first, row);
    meshsync_status status = value.len > 0
                                 ? msy_store_put(txn, MSY_TABLE_META, key, value, MSY_PUT_ANY)
                                 : msy_store_del(txn, MSY_TABLE_META, key);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_relay_remember(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                   uint32_t first, const struct msy_ticket *ticket)
{
    struct msy_relay_place place;
    struct msy_buf row;
    if (!ticket->has_mailbox) {
        return MESHSYNC_OK;
    }
    memcpy(place.address, ticket->relay_address, sizeof place.address);
    memcpy(place.relay_key, ticket->relay_key, sizeof place.relay_key);
    memcpy(place.id, ticket->mailbox, sizeof place.id);
    msy_buf_init(&row, alloc, 2 * sizeof place);
    meshsync_status status = msy_relay_place_write(&place, &row);
    if (status == MESHSYNC_OK) {
        status = msy_relay_row_put(txn, first, MSY_RELAY_ROW_TICKET, msy_buf_bytes(&row));
    }
    msy_buf_fini(&row);
    return status;
}

static meshsync_status relay_leaf(struct msy_store_txn *txn, uint32_t space, const char *name,
                                  struct msy_leaf *leaf)
{
    uint8_t path[16];
    size_t len = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(name)); /* It fits. */
    return msy_control_leaf(txn, space, msy_bytes(path, len), leaf);
}

/* Reads the place in a row, unless *place is already set. */
static meshsync_status relay_fall_back(struct msy_store_txn *txn, uint32_t first,
                                       enum msy_relay_row row, struct msy_relay_place *place)
{
    struct msy_cursor in;
    meshsync_bytes value;
    if (place->address[0] != '\0') {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_relay_row_get(txn, first, row, &value);
    msy_cursor_init(&in, value);
    (void)msy_relay_place_read(&in, place); /* It stays empty otherwise. */
    return status;
}

bool msy_relay_mentioned(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t first)
{
    struct msy_relay_place place = {.address = ""};
    struct msy_leaf leaf;
    msy_leaf_init(&leaf, alloc);
    const meshsync_status status = relay_leaf(txn, msy_space_in(txn, first), "relay", &leaf);
    msy_leaf_fini(&leaf);
    return status != MESHSYNC_E_NOT_FOUND ||
           relay_fall_back(txn, first, MSY_RELAY_ROW_TICKET, &place) != MESHSYNC_OK ||
           relay_fall_back(txn, first, MSY_RELAY_ROW_LEDGER, &place) != MESHSYNC_OK ||
           place.address[0] != '\0';
}

/* Earlier releases authorize this record like any write, so the reader checks its author. */
static meshsync_status relay_by_administrator(struct msy_store_txn *txn, uint32_t space,
                                              struct msy_perms *perms,
                                              const struct msy_sibling_order *order, bool *valid)
{
    struct msy_epoch epoch;
    const meshsync_status status = msy_history_epoch(txn, space, &order->actor, &epoch);
    *valid = false;
    if (status == MESHSYNC_OK) {
        const struct msy_rules_answer then =
            msy_perms_at(perms, epoch.device, &order->actor, order->seq);
        *valid = then.member && then.level < MSY_RULES_LEVELS;
    }
    return status;
}

meshsync_status msy_route_record(struct msy_store_txn *txn, uint32_t space, struct msy_perms *perms,
                                 const char *name,
                                 bool (*accepts)(meshsync_bytes payload, const char *label),
                                 meshsync_bytes *payload)
{
    struct msy_sibling_order best = {.hlc = 0};
    struct msy_leaf leaf;
    *payload = msy_bytes(NULL, 0);
    msy_leaf_init(&leaf, perms->alloc);
    meshsync_status status = relay_leaf(txn, space, name, &leaf);
    for (uint32_t i = 0; i < leaf.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &leaf.entries[i];
        struct msy_sibling_order order;
        meshsync_bytes found;
        bool valid = false;
        status = msy_control_payload(txn, entry, &found);
        status = status == MESHSYNC_OK ? msy_control_order(txn, entry, &order) : status;
        if (status == MESHSYNC_OK && entry->kind == MSY_CONTROL_KIND_VALUE &&
            accepts(found, msy_perms_label(perms))) {
            status = relay_by_administrator(txn, space, perms, &order, &valid);
        }
        if (valid && msy_sibling_compare(&order, &best) > 0) {
            best = order;
            *payload = found;
        }
    }
    msy_leaf_fini(&leaf);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static bool relay_accepts(meshsync_bytes payload, const char *label)
{
    struct msy_relay_place place;
    return relay_record_read(payload, label, &place);
}

meshsync_status msy_relay_founder_joins(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_perms *perms, bool *joining)
{
    uint64_t lsn = 0;
    if (*joining || perms == NULL || msy_perms_device(perms, 1) != NULL) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_access_genesis(txn, space, &lsn);
    *joining = status == MESHSYNC_OK && lsn == 0;
    return status;
}

meshsync_status msy_relay_place_of(struct msy_store_txn *txn, uint32_t first,
                                   struct msy_perms *perms, struct msy_relay_place *place,
                                   bool *recorded)
{
    const uint32_t space = msy_space_in(txn, first);
    struct msy_space_row_descriptor row;
    meshsync_bytes payload;
    memset(place, 0, sizeof *place);
    *recorded = false;
    meshsync_status status = msy_access_row(txn, space, &row);
    /* The node of a read key starts without any record, and so without permissions. */
    const bool syncs = status == MESHSYNC_OK &&
                       (perms != NULL || (row.joining && row.version >= 2)) && !row.left &&
                       !row.detached;
    bool joining = syncs && row.joining;
    status = syncs ? msy_relay_founder_joins(txn, space, perms, &joining) : status;
    msy_wipe(&row, sizeof row);
    if (status != MESHSYNC_OK || !syncs || joining || perms == NULL) {
        return joining ? relay_fall_back(txn, first, MSY_RELAY_ROW_TICKET, place) : status;
    }
    status = msy_route_record(txn, space, perms, "relay", relay_accepts, &payload);
    *recorded = payload.len > 0 && relay_record_read(payload, msy_perms_label(perms), place);
    /* A writer that overwrites the record must not cut the members off from each other. */
    return status == MESHSYNC_OK && !*recorded
               ? relay_fall_back(txn, first, MSY_RELAY_ROW_LEDGER, place)
               : status;
}
