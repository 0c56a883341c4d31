/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the markers by which the copies of a node notice each other in a cold tier, and opens a
 * kept one. The input is a mode, the 36 digits of a name, and an object or the end of a path. */
#include "cold/tier.h"
#include "fuzz/kit.h"

enum { PREFIX_BYTES = 21, DIGITS = 36 };
#define SYSTEM "0123456789abcdef"

/* From a node on SYSTEM whose lock file is absent. Never write it again. */
static const uint8_t name_key[MSY_AEAD_KEY_BYTES] = {1};
static const char kept_name[] = "keys/f3de7b105ba0925d000000000000000700000009010000000000";
static const uint8_t kept_object[] = {
    0xc6, 0xac, 0x71, 0x59, 0x3f, 0x0d, 0x45, 0x0d, 0xf2, 0x82, 0x40, 0xc4, 0x39, 0x60, 0xa4, 0x5f,
    0xe2, 0x62, 0xbf, 0xdc, 0x25, 0x14, 0xf2, 0x27, 0x35, 0x6a, 0xcd, 0xd7, 0x4e, 0xad, 0x46, 0x03,
    0x1b, 0xcc, 0xbd, 0x73, 0x29, 0x43, 0x4c, 0xf2, 0xcb, 0x32, 0xec, 0xca, 0x88, 0x27, 0x70, 0x8b,
    0x77, 0xed, 0xaf, 0x03, 0x7c, 0x36, 0x2c, 0x69, 0xf4, 0x98, 0x43, 0x79, 0x98, 0x5b, 0x8d, 0x5b,
    0x6f, 0xea, 0x01, 0xb2, 0x87, 0x79, 0x4c, 0x45, 0x7b, 0x65, 0x3c, 0x66, 0x4a, 0x0a, 0xac};

static struct {
    char name[sizeof kept_name];
    meshsync_bytes object;
} marker;

static meshsync_status list(void *user, const char *prefix, meshsync_cold_listed_fn listed,
                            void *listing, meshsync_error *error)
{
    (void)user;
    (void)error;
    kit_must(strncmp(prefix, kept_name, PREFIX_BYTES) == 0);
    return listed(listing, marker.name, marker.object.len);
}

static meshsync_status get(void *user, const char *name, uint64_t offset, void *buffer, size_t *len,
                           meshsync_error *error)
{
    (void)user;
    (void)error;
    kit_must(offset == 0 && strcmp(name, marker.name) == 0);
    *len = (size_t)msy_cold_min(*len, marker.object.len);
    if (*len > 0) {
        memcpy(buffer, marker.object.data, *len);
    }
    return MESHSYNC_OK;
}

static meshsync_status check_alone(meshsync_bytes object)
{
    static struct msy_cold cold = {.tier = {.size = sizeof cold.tier, .get = get, .list = list},
                                   .lock = PTHREAD_MUTEX_INITIALIZER};
    meshsync_error error = {.status = MESHSYNC_OK};
    uint64_t until_ms = 0;
    cold.alloc = &kit_node()->alloc;
    memcpy(cold.presence.where.system, SYSTEM, sizeof cold.presence.where.system);
    marker.object = object;
    return msy_cold_check_alone(&cold, name_key, &until_ms, &error);
}

/* No path below /dev/null can be opened, so the input reaches no file. */
static meshsync_bytes seal(meshsync_bytes rest)
{
    static uint8_t plain[2 * PATH_MAX] = SYSTEM "/dev/null/", sealed[3 * PATH_MAX];
    const size_t start = strlen(SYSTEM "/dev/null/");
    uint8_t key[MSY_AEAD_KEY_BYTES];
    if (rest.len > 0) {
        memcpy(plain + start, rest.data, rest.len);
    }
    /* The length is that of the input, so that short plaintexts occur too. */
    msy_derive_key(key, name_key, "meshsync cold marker", msy_bytes(NULL, 0));
    msy_aead_seal(sealed, msy_bytes(plain, rest.len), msy_key_name(marker.name), key);
    return msy_bytes(sealed, rest.len + MSY_AEAD_EXTRA_BYTES);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_input input = {data, size > 0 ? data + size : data};
    const meshsync_bytes kept = msy_bytes(kept_object, sizeof kept_object);
    const uint8_t mode = kit_u8(&input);
    memcpy(marker.name, kept_name, sizeof kept_name);
    kit_must(check_alone(kept) == MESHSYNC_OK);
    for (size_t i = 0; (mode & 1) != 0 && i < DIGITS; i++) {
        marker.name[PREFIX_BYTES + i] = (char)kit_u8(&input);
    }
    const meshsync_bytes rest = kit_take(&input, PATH_MAX + 100);
    const meshsync_status status = check_alone((mode & 2) != 0 ? seal(rest) : rest);
    /* A current marker prevents deletions, unless it proves that its node has stopped. */
    kit_must(status == MESHSYNC_E_BUSY ||
             (status == MESHSYNC_OK && ((mode & 1) != 0 || msy_bytes_equal(rest, kept))));
    return 0;
}
