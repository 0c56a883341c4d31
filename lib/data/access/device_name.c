/* SPDX-License-Identifier: Apache-2.0 */
/* Validates device names, reads them from the control records, and formats them for messages. */
#include "access/device_name.h"

#include <stdio.h>

#include "access/membership.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "secure/succession.h"
#include "wire/msgpack_check.h"

/* True if the text starts with a control character or a character that changes text direction. */
static bool name_is_control(const uint8_t *at, size_t left)
{
    if (at[0] == 0xc2 && left >= 2) {
        return at[1] < 0xa0; /* U+0080 to U+009F. */
    }
    if (at[0] == 0xe2 && left >= 3) { /* U+2028 to U+202E, U+2066 to U+2069. */
        return (at[1] == 0x80 && at[2] >= 0xa8 && at[2] <= 0xae) ||
               (at[1] == 0x81 && at[2] >= 0xa6 && at[2] <= 0xa9);
    }
    return at[0] < 0x20 || at[0] == 0x7f;
}

bool msy_device_name_valid(meshsync_bytes name)
{
    bool good = name.len <= MESHSYNC_NAME_BYTES_MAX && msy_utf8_valid(name);
    for (size_t i = 0; i < name.len && good; i++) {
        good = !name_is_control(name.data + i, name.len - i);
    }
    return good;
}

bool msy_device_name_read(meshsync_bytes array, meshsync_bytes *name)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 2 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_str(&cursor, name) && msy_device_name_valid(*name);
}

/* Chooses the device's name among concurrently written name records. Only records that the device
 * wrote itself are valid. If two copies of the device wrote concurrently, the last writer wins. */
static meshsync_status name_choose(struct msy_store_txn *txn, uint32_t space,
                                   const struct msy_leaf *leaf, const uint8_t device[32],
                                   char *name)
{
    struct msy_sibling_order best = {.hlc = 0};
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        const struct msy_leaf_entry *entry = &leaf->entries[i];
        struct msy_sibling_order order;
        meshsync_bytes payload;
        meshsync_bytes array;
        meshsync_bytes text;
        uint8_t author[32];
        uint64_t at_ms = 0;
        meshsync_status status = msy_control_payload(txn, entry, &payload);
        if (status == MESHSYNC_OK) {
            status = msy_control_order(txn, entry, &order);
        }
        if (status == MESHSYNC_OK) {
            status = msy_access_author(txn, space, entry->lsn, author, &at_ms);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (entry->kind == MSY_CONTROL_KIND_VALUE && memcmp(author, device, sizeof author) == 0 &&
            msy_control_array(payload, &array) && msy_device_name_read(array, &text) &&
            msy_sibling_compare(&order, &best) > 0) {
            (void)snprintf(name, MESHSYNC_NAME_BYTES_MAX + 1, "%.*s", (int)text.len,
                           (const char *)text.data);
            best = order;
        }
    }
    return MESHSYNC_OK;
}

/* Returns E_NOT_FOUND if this key has no name record. */
static meshsync_status name_read(struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    name[0] = '\0';
    /* Both path components always fit in the buffer. */
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("name"));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(device, 32));
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    meshsync_status status = msy_control_leaf(txn, space, msy_bytes(path, len), &leaf);
    if (status == MESHSYNC_OK) {
        status = name_choose(txn, space, &leaf, device, name);
    }
    msy_leaf_fini(&leaf);
    return status;
}

meshsync_status msy_device_name(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                                char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    uint8_t key[32];
    memcpy(key, device, sizeof key);
    meshsync_status status = name_read(txn, space, key, name);
    /* A device keeps its name when it rotates its key. */
    for (uint32_t i = 0; status == MESHSYNC_E_NOT_FOUND && i < MSY_SUCCESSION_LINKS_MAX; i++) {
        status = msy_access_previous(txn, space, key);
        status = status == MESHSYNC_OK ? name_read(txn, space, key, name) : status;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

const char *msy_device_label(struct msy_store_txn *txn, uint32_t space, const uint8_t device[32],
                             char label[MSY_DEVICE_LABEL_BYTES])
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    const bool named = msy_device_name(txn, space, device, name) == MESHSYNC_OK && name[0] != '\0';
    (void)snprintf(label, MSY_DEVICE_LABEL_BYTES, "%016llx%s%s%s",
                   (unsigned long long)msy_get_be64(device), named ? " (" : "", named ? name : "",
                   named ? ")" : "");
    return label;
}
