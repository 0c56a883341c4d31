/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks which members accept compressed envelopes. A note with a blob secret has a bit for each
 * recipient. It counts for its sender, and in a root for all members (docs/internals/relay.md). */
#ifndef MSY_COURIER_COMPRESSION_H
#define MSY_COURIER_COMPRESSION_H

#include "courier/receipt.h"

enum { MSY_COMPRESSION_BITS_BYTES = MSY_LEDGER_MEMBERS_MAX / 8 };

bool msy_compression_accepts(const struct msy_courier *courier);
/* True if the mailbox says something else about this device. */
bool msy_compression_is_unannounced(const struct msy_courier *courier);
/* Moves what join requests have said into the ledger, so that an upload outlasts a restart. */
void msy_compression_settle(struct msy_courier *courier);
/* Sets a bit in the zeroed `bits` for each member of the view that accepts compression. Returns the
 * zstd level if all do, and otherwise 0. */
int msy_compression_offer(struct msy_courier *courier, uint8_t bits[MSY_COMPRESSION_BITS_BYTES]);
/* Learns from the note of a member's envelope that was just entered into the ledger. */
void msy_compression_take(struct msy_courier *courier, const struct msy_receipt *receipt,
                          const struct msy_note *note);
/* Learns from a join request, whose sender may not be a member yet. */
void msy_compression_set(struct msy_courier *courier, const uint8_t device[32], bool accepts);

#endif
