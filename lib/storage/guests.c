/* SPDX-License-Identifier: Apache-2.0 */
/* Rule 6 of the security model: a guest can backdate its join, but the storage dates its objects.
 * A node believes those dates only at its first visit after the expiry, so a ticket that leaks
 * later is useless even to the storage's operator. */
#include "storage/guests.h"

#include "storage/key_objects.h"
#include "storage/key_rules.h"

/* Returns the signer of a key object, if the object's date may confirm it. */
static const struct msy_party *guest_find_datable(const struct msy_storage_state *state,
                                                  const uint8_t signer[32], uint64_t synced_ms)
{
    const struct msy_party *guest = msy_audience_find(&state->audience, signer);
    return guest != NULL && !guest->is_confirmed && !guest->is_excluded && !guest->has_ticket_key &&
                   synced_ms != 0 && synced_ms < guest->expired_ms &&
                   msy_keys_trusts(state, guest->sponsor)
               ? guest
               : NULL;
}

meshsync_status msy_guests_confirm_timely(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    struct msy_storage_outcome outcome;
    meshsync_status status = MESHSYNC_OK;
    msy_storage_get_outcome(storage, &outcome);
    for (struct msy_grant_cursor at = {0}; status == MESHSYNC_OK && storage->may_write &&
                                           msy_grant_next(&state->ledger.grants, &at);) {
        const struct msy_party *guest =
            guest_find_datable(state, at.manifest.signer, msy_get_be64(outcome.synced_ms));
        uint64_t stored_ms = 0;
        if (guest != NULL &&
            (status = msy_keys_date(storage, at.known, &stored_ms, error)) == MESHSYNC_OK &&
            stored_ms != 0 && stored_ms < guest->expired_ms) {
            status = msy_keys_confirm(state, guest->key);
            status = status == MESHSYNC_OK ? msy_keys_judge(storage) : status;
            at = (struct msy_grant_cursor){0}; /* Its own guests may follow. */
        }
    }
    return status;
}
