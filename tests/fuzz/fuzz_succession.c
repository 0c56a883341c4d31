/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the SUCCESSION message. A peer counts as a member exactly if it sends the unaltered links
 * back to a member's key, and none of the keys between is revoked.
 *
 * The input names the member and a revoked key by one byte each. The rest is XORed with a valid
 * succession, because a fuzzer cannot find signatures. */
#include "fuzz/kit.h"
#include "mesh/rotated_keys.h"
#include "peer/peer.h"
#include "secure/succession.h"

enum { LINK = MSY_SUCCESSION_LINK_BYTES, LINKS = MSY_SUCCESSION_LINKS_MAX + 1 };

static uint8_t valid[LINKS * LINK];
static struct msy_mesh mesh;
static struct msy_mesh_link peer;
static size_t member_at, revoked_at;

static meshsync_status is_member(void *user, struct msy_store_txn *txn, uint32_t space,
                                 const uint8_t device[32], bool *has)
{
    (void)user, (void)txn, (void)space;
    *has = memcmp(device, valid + member_at, MSY_SIGN_PUBLIC_BYTES) == 0;
    return MESHSYNC_OK;
}

static meshsync_status revocation(void *user, struct msy_store_txn *txn, uint32_t space,
                                  const uint8_t device[32], uint64_t *lsn)
{
    (void)user, (void)txn, (void)space;
    *lsn = memcmp(device, valid + revoked_at, MSY_SIGN_PUBLIC_BYTES) == 0 ? 1 : 0;
    return MESHSYNC_OK;
}

static void set_up(void)
{
    kit_must(msy_crypto_init() == MESHSYNC_OK);
    for (size_t i = 0; i < LINKS; i++) {
        const uint8_t seed[MSY_SIGN_SEED_BYTES] = {(uint8_t)i};
        struct msy_identity *old = NULL;
        kit_must(msy_identity_new(seed, &old, NULL) == MESHSYNC_OK);
        msy_succession_link(old, i == 0 ? peer.device : valid + (i - 1) * LINK, valid + i * LINK);
        msy_identity_free(old);
    }
    mesh.ports.is_member = is_member;
    mesh.ports.revocation = revocation;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t buffer[sizeof valid];
    struct kit_input input = {data, data + size};
    struct msy_alloc alloc;
    bool may = false;
    if (mesh.ports.is_member == NULL) {
        set_up();
    }
    member_at = (size_t)(kit_u8(&input) % LINKS) * LINK;
    revoked_at = (size_t)(kit_u8(&input) % LINKS) * LINK;
    const meshsync_bytes mask = kit_take(&input, sizeof valid);
    uint8_t *bytes = buffer + sizeof buffer - mask.len; /* A sanitizer guards the end. */
    for (size_t i = 0; i < mask.len; i++) {
        bytes[i] = valid[i] ^ mask.data[i];
    }
    const meshsync_bytes message = {bytes, mask.len};
    const bool fits = mask.len > 0 && mask.len % LINK == 0 && mask.len < sizeof valid;
    const size_t needed = member_at + LINK;
    const bool proves =
        needed <= mask.len && needed < sizeof valid && memcmp(bytes, valid, needed) == 0;
    /* A relay's client passes the bytes without checking their length. */
    kit_must(msy_succession_proves(message, peer.device, valid + member_at) == proves);

    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&peer.former, &alloc, 2 * sizeof valid);
    kit_must(msy_rotated_on_message(&peer, message) == (fits ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL));
    kit_must(msy_rotated_on_message(&peer, message) == MESHSYNC_E_PROTOCOL);
    kit_must(msy_rotated_is_member(&mesh, NULL, &peer, 1, &may) == MESHSYNC_OK);
    kit_must(may == (fits && proves && revoked_at >= member_at));
    msy_buf_fini(&peer.former);
    return 0;
}
