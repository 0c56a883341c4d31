/* SPDX-License-Identifier: Apache-2.0 */
/* A succession proves that a device key replaces earlier keys. It is a list of links, newest first.
 * Each link is an earlier public key and its signature over the key that followed it. A succession
 * is not secret, and stays valid after the earlier secret keys are discarded. */
#ifndef MSY_SECURE_SUCCESSION_H
#define MSY_SECURE_SUCCESSION_H

#include "secure/identity.h"

enum {
    MSY_SUCCESSION_LINK_BYTES = MSY_SIGN_PUBLIC_BYTES + MSY_SIGN_BYTES,
    /* Maximum number of earlier keys that a device proves. Each costs a peer one signature
     * check. */
    MSY_SUCCESSION_LINKS_MAX = 32
};

/* Creates the link by which `old` names the key `next` as its successor. */
void msy_succession_link(const struct msy_identity *old, const uint8_t next[MSY_SIGN_PUBLIC_BYTES],
                         uint8_t link[MSY_SUCCESSION_LINK_BYTES]);
/* True if `device` is the key `earlier`, or if `succession` proves that it replaces that key. The
 * succession may be any bytes from a peer. */
bool msy_succession_proves(meshsync_bytes succession, const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                           const uint8_t earlier[MSY_SIGN_PUBLIC_BYTES]);

#endif
