/* SPDX-License-Identifier: Apache-2.0 */
/* Signs and verifies the links between a device's successive keys. */
#include "secure/succession.h"

#include <string.h>

static const char succession_label[] = "meshsync succession 1";
enum { SUCCESSION_SIGNED_BYTES = sizeof succession_label - 1 + MSY_SIGN_PUBLIC_BYTES };

static meshsync_bytes succession_signed(uint8_t out[SUCCESSION_SIGNED_BYTES], const uint8_t *next)
{
    memcpy(out, succession_label, sizeof succession_label - 1);
    memcpy(out + sizeof succession_label - 1, next, MSY_SIGN_PUBLIC_BYTES);
    return (meshsync_bytes){out, SUCCESSION_SIGNED_BYTES};
}

void msy_succession_link(const struct msy_identity *old, const uint8_t next[MSY_SIGN_PUBLIC_BYTES],
                         uint8_t link[MSY_SUCCESSION_LINK_BYTES])
{
    uint8_t message[SUCCESSION_SIGNED_BYTES];
    memcpy(link, msy_identity_public(old), MSY_SIGN_PUBLIC_BYTES);
    msy_identity_sign(old, succession_signed(message, next), link + MSY_SIGN_PUBLIC_BYTES);
}

bool msy_succession_proves(meshsync_bytes succession, const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                           const uint8_t earlier[MSY_SIGN_PUBLIC_BYTES])
{
    uint8_t message[SUCCESSION_SIGNED_BYTES];
    const uint8_t *key = device;
    for (size_t i = 0; memcmp(key, earlier, MSY_SIGN_PUBLIC_BYTES) != 0; i++) {
        if (i == MSY_SUCCESSION_LINKS_MAX || i == succession.len / MSY_SUCCESSION_LINK_BYTES) {
            return false;
        }
        const uint8_t *link = succession.data + i * MSY_SUCCESSION_LINK_BYTES;
        if (!msy_verify(link + MSY_SIGN_PUBLIC_BYTES, succession_signed(message, key), link)) {
            return false;
        }
        key = link;
    }
    return true;
}
