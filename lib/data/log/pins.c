/* SPDX-License-Identifier: Apache-2.0 */
/* Stores slots and their pins. */
#include "log/pins.h"

#include "log/store_version.h"

enum { PINS_KEY_BYTES = MSY_PIN_PREFIX_BYTES + MSY_PIN_KEY_BYTES_MAX + 1, PINS_SLOT_HEAD = 2 };

static meshsync_bytes pins_key(uint8_t out[PINS_KEY_BYTES], const struct msy_pins *pins,
                               uint8_t type, meshsync_bytes rest)
{
    msy_put_be32(out, pins->space);
    out[4] = type;
    msy_put_be32(out + 5, pins->slot);
    if (rest.len > 0) {
        memcpy(out + MSY_PIN_PREFIX_BYTES, rest.data, rest.len);
    }
    return msy_bytes(out, MSY_PIN_PREFIX_BYTES + rest.len);
}

static meshsync_bytes pins_slot_key(uint8_t out[PINS_KEY_BYTES], const struct msy_pins *pins)
{
    return pins_key(out, pins, MSY_NAME_ROW_SLOT, msy_bytes(NULL, 0));
}

/* Gets the first row at or after `from` that shares `shared` bytes with it, or returns E_END. */
static meshsync_status pins_first(struct msy_store_txn *txn, meshsync_bytes from, size_t shared,
                                  struct msy_store_row *row)
{
    struct msy_store_iter *iter = NULL;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, from, &row->key, &row->value);
    msy_store_iter_close(iter);
    return status == MESHSYNC_OK &&
                   (row->key.len <= shared || memcmp(row->key.data, from.data, shared) != 0)
               ? MESHSYNC_E_END
               : status;
}

/* ---- Slots ---- */

static meshsync_status pins_parse_slot(meshsync_bytes value, struct msy_slot *slot)
{
    if (value.len < PINS_SLOT_HEAD || value.data[0] != MSY_SLOT_SNAPSHOT ||
        value.data[1] < MSY_SLOT_BUILDING || value.data[1] > MSY_SLOT_RELEASING ||
        msy_cert_parse(msy_bytes(value.data + PINS_SLOT_HEAD, value.len - PINS_SLOT_HEAD),
                       &slot->cert) != MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    slot->kind = (enum msy_slot_kind)value.data[0];
    slot->state = (enum msy_slot_state)value.data[1];
    return MESHSYNC_OK;
}

meshsync_status msy_pins_next_slot(struct msy_pins *pins, struct msy_slot *slot)
{
    uint8_t key[PINS_KEY_BYTES];
    struct msy_store_row row;
    const uint8_t after = 0;
    const meshsync_status status = pins_first(
        pins->txn, pins_key(key, pins, MSY_NAME_ROW_SLOT, msy_bytes(&after, 1)), 5, &row);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (row.key.len != MSY_PIN_PREFIX_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    pins->slot = msy_get_be32(row.key.data + 5);
    return pins_parse_slot(row.value, slot);
}

meshsync_status msy_pins_get_slot(const struct msy_pins *pins, struct msy_slot *slot)
{
    uint8_t key[PINS_KEY_BYTES];
    meshsync_bytes value;
    const meshsync_status status =
        msy_store_get(pins->txn, MSY_TABLE_NAMES, pins_slot_key(key, pins), &value);
    return status == MESHSYNC_OK ? pins_parse_slot(value, slot) : status;
}

/* Sets pins->slot to a number above all slots of the space. */
static meshsync_status pins_allocate(struct msy_pins *pins)
{
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_pins_next_slot(pins, &slot);
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    pins->slot += 1;
    return pins->slot == 0 ? MESHSYNC_E_LIMIT : MESHSYNC_OK;
}

meshsync_status msy_pins_put_slot(struct msy_pins *pins, enum msy_slot_kind kind,
                                  enum msy_slot_state state, meshsync_bytes cert,
                                  struct msy_alloc *alloc)
{
    uint8_t key[PINS_KEY_BYTES];
    struct msy_buf value;
    msy_buf_init(&value, alloc, PINS_SLOT_HEAD + MSY_CERT_BYTES_MAX);
    const size_t start = msy_buf_begin(&value);
    (void)msy_buf_append_u8(&value, (uint8_t)kind);
    (void)msy_buf_append_u8(&value, (uint8_t)state);
    (void)msy_buf_append(&value, cert.data, cert.len);
    meshsync_status status = msy_buf_end(&value, start);
    if (status == MESHSYNC_OK && pins->slot == 0) {
        status = pins_allocate(pins);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_put(pins->txn, MSY_TABLE_NAMES, pins_slot_key(key, pins),
                               msy_buf_bytes(&value), MSY_PUT_ANY);
    }
    msy_buf_fini(&value);
    return status;
}

meshsync_status msy_pins_set_state(const struct msy_pins *pins, enum msy_slot_state state,
                                   struct msy_alloc *alloc)
{
    struct msy_pins same = *pins;
    struct msy_slot slot;
    const meshsync_status status = msy_pins_get_slot(pins, &slot);
    /* msy_pins_put_slot() copies the certificate before it writes. */
    return status == MESHSYNC_OK
               ? msy_pins_put_slot(&same, slot.kind, state, slot.cert.bytes, alloc)
               : status;
}

meshsync_status msy_pins_drop(const struct msy_pins *pins, uint32_t rows_max, bool *more)
{
    uint8_t key[PINS_KEY_BYTES];
    struct msy_store_row row;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < rows_max && status == MESHSYNC_OK; i++) {
        status = msy_pins_seek(pins, msy_bytes(NULL, 0), &row);
        status = status == MESHSYNC_OK ? msy_pins_del(pins, row.key) : status;
    }
    *more = status != MESHSYNC_E_END;
    if (!*more) {
        status = msy_store_del(pins->txn, MSY_TABLE_NAMES, pins_slot_key(key, pins));
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_pins_building(struct msy_store_txn *txn, uint32_t space, bool *building)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    *building = false;
    while (!*building && (status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        *building = slot.state == MSY_SLOT_BUILDING;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Rows ---- */

meshsync_status msy_pins_put(const struct msy_pins *pins, meshsync_bytes key, meshsync_bytes value)
{
    uint8_t full[PINS_KEY_BYTES];
    return key.len > MSY_PIN_KEY_BYTES_MAX
               ? MESHSYNC_E_INVALID
               : msy_store_put(pins->txn, MSY_TABLE_NAMES,
                               pins_key(full, pins, MSY_NAME_ROW_PIN, key), value, MSY_PUT_ANY);
}

meshsync_status msy_pins_del(const struct msy_pins *pins, meshsync_bytes key)
{
    uint8_t full[PINS_KEY_BYTES];
    const meshsync_status status = key.len > MSY_PIN_KEY_BYTES_MAX
                                       ? MESHSYNC_E_INVALID
                                       : msy_store_del(pins->txn, MSY_TABLE_NAMES,
                                                       pins_key(full, pins, MSY_NAME_ROW_PIN, key));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status pins_parse_row(meshsync_bytes key, meshsync_bytes value,
                                      struct msy_image_row *row)
{
    return msy_image_row_parse(key, value, row) == MESHSYNC_OK ? MESHSYNC_OK
                                                               : MESHSYNC_E_STORE_CORRUPT;
}

meshsync_status msy_pins_get(const struct msy_pins *pins, meshsync_bytes key,
                             struct msy_image_row *row)
{
    uint8_t full[PINS_KEY_BYTES];
    meshsync_bytes value;
    if (key.len > MSY_PIN_KEY_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    const meshsync_status status = msy_store_get(
        pins->txn, MSY_TABLE_NAMES, pins_key(full, pins, MSY_NAME_ROW_PIN, key), &value);
    return status == MESHSYNC_OK ? pins_parse_row(key, value, row) : status;
}

meshsync_status msy_pins_get_epoch(const struct msy_pins *pins, const struct msy_actor *actor,
                                   struct msy_image_epoch *epoch)
{
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_row row;
    const meshsync_status status = msy_pins_get(pins, msy_image_epoch_key(key, actor), &row);
    *epoch = status == MESHSYNC_OK ? row.epoch : (struct msy_image_epoch){0};
    return status;
}

meshsync_status msy_pins_get_change(const struct msy_pins *pins, const struct msy_tip *tip,
                                    struct msy_image_change *change)
{
    uint8_t key[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_row row;
    const meshsync_status status =
        msy_pins_get(pins, msy_image_change_key(key, MSY_IMAGE_CHANGE, tip), &row);
    *change = status == MESHSYNC_OK ? row.change : (struct msy_image_change){0};
    return status;
}

meshsync_status msy_pins_seek(const struct msy_pins *pins, meshsync_bytes from,
                              struct msy_store_row *row)
{
    uint8_t full[PINS_KEY_BYTES];
    if (from.len > MSY_PIN_KEY_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    const meshsync_status status = pins_first(
        pins->txn, pins_key(full, pins, MSY_NAME_ROW_PIN, from), MSY_PIN_PREFIX_BYTES, row);
    if (status == MESHSYNC_OK) {
        row->key =
            msy_bytes(row->key.data + MSY_PIN_PREFIX_BYTES, row->key.len - MSY_PIN_PREFIX_BYTES);
    }
    return status;
}

meshsync_status msy_pins_next(const struct msy_pins *pins, meshsync_bytes after,
                              struct msy_image_row *row)
{
    uint8_t from[MSY_IMAGE_KEY_BYTES_MAX + 1] = {0};
    struct msy_store_row found;
    if (after.len > MSY_IMAGE_KEY_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    if (after.len > 0) {
        memcpy(from, after.data, after.len);
    }
    const meshsync_status status = msy_pins_seek(pins, msy_bytes(from, after.len + 1), &found);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return found.key.data[0] >= MSY_PIN_SCRATCH ? MESHSYNC_E_END
                                                : pins_parse_row(found.key, found.value, row);
}

/* ---- All slots together ---- */

meshsync_status msy_pins_any_epoch(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_actor *actor, struct msy_image_epoch *epoch)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    meshsync_status status;
    while ((status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        status = slot.state == MSY_SLOT_HELD ? msy_pins_get_epoch(&pins, actor, epoch)
                                             : MESHSYNC_E_NOT_FOUND;
        if (status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

meshsync_status msy_pins_union(struct msy_store_txn *txn, uint32_t space, const struct msy_tip *tip,
                               struct msy_pinned *pinned)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    struct msy_image_change change;
    meshsync_status status;
    pinned->present = false;
    pinned->whole = false;
    pinned->live_len = 0;
    while ((status = msy_pins_next_slot(&pins, &slot)) == MESHSYNC_OK) {
        status = slot.state == MSY_SLOT_RELEASING ? MESHSYNC_E_NOT_FOUND
                                                  : msy_pins_get_change(&pins, tip, &change);
        if (status == MESHSYNC_E_NOT_FOUND) {
            continue;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        pinned->present = true;
        pinned->whole = pinned->whole || (change.flags & MSY_IMAGE_WHOLE) != 0;
        for (size_t i = 0; i < change.live.len; i++) {
            pinned->live[i] =
                (uint8_t)(change.live.data[i] | (i < pinned->live_len ? pinned->live[i] : 0));
        }
        pinned->live_len = change.live.len > pinned->live_len ? change.live.len : pinned->live_len;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
