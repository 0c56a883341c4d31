/* SPDX-License-Identifier: Apache-2.0 */
/* The members agree on a random secret that names and encrypts blobs. It travels only in the notes
 * of envelopes, and is replaced when a member is lost (docs/internals/relay.md). */
#ifndef MSY_COURIER_BLOB_SECRET_H
#define MSY_COURIER_BLOB_SECRET_H

#include "courier/courier.h"

/* Puts the secret in a note if the mailbox needs it, and first creates one if there is none. */
void msy_blob_secret_offer(struct msy_courier *courier, struct msy_note *note);
/* Considers the note of a member's envelope. `members_only` describes its recipients. */
void msy_blob_secret_take(struct msy_courier *courier, const struct msy_ledger_item *item,
                          bool members_only);
/* Keeps the other secrets of any note for reading. Call it after msy_blob_secret_take(). */
void msy_blob_secret_keep(struct msy_courier *courier, const struct msy_ledger_item *item);
/* Discards the earlier secrets, once no file needs them. */
void msy_blob_secret_discard_earlier(struct msy_courier *courier);
/* Returns E_TIMEOUT, which asks for another step, if a member was lost since courier->view was
 * read. Call it after choosing contents, and before their names go to the relay. */
meshsync_status msy_blob_secret_check(const struct msy_courier *courier, meshsync_error *error);

#endif
