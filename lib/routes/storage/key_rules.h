/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which storage keys a node may use, and who gets them. The rule numbers are those of
 * docs/reference/behaviour/security.md, "An untrusted bucket or directory". The view must be
 * open. */
#ifndef MSY_STORAGE_KEY_RULES_H
#define MSY_STORAGE_KEY_RULES_H

#include "storage/state.h"

/* Lists the audience, accepts keys, confirms guests, and sets storage->keys and write_key. */
meshsync_status msy_keys_judge(struct msy_storage *storage);
/* Finds a key by the start of its public key, or returns NULL. */
struct msy_known_key *msy_keys_find(const struct msy_storage_ledger *ledger, meshsync_bytes prefix);
/* True if the device is a confirmed member, and no read key. */
bool msy_keys_trusts(const struct msy_storage_state *state, const uint8_t device[32]);
/* Sets *has if this node has all that the signer of a key object had. */
meshsync_status msy_keys_has_causes(const struct msy_storage *storage,
                                    const struct msy_key_manifest *manifest, bool *has);
meshsync_status msy_keys_confirm(struct msy_storage_state *state, const uint8_t device[32]);
/* Rule 6: returns the expiry time by which an unconfirmed guest had to reach the storage, or 0 if
 * no time can confirm the device. */
uint64_t msy_keys_deadline_ms(const struct msy_storage_state *state, const uint8_t device[32]);

static inline bool msy_party_gets_keys(const struct msy_party *party)
{
    return party != NULL && !party->is_excluded && party->is_confirmed;
}

static inline bool msy_party_is_unconfirmed(const struct msy_party *party)
{
    return !party->is_confirmed && !party->is_excluded && !party->is_ticket;
}

#endif
