/* SPDX-License-Identifier: Apache-2.0 */
/* A hash table from the ids of tags to LSNs. A slot is the LSN, followed by 16 bits of the id. */
#include "log/tag_hints.h"

#include "store/shortcuts.h"

enum { HINT_PROBES = 32 }; /* If all these slots are taken, the last one is replaced. */

uint64_t msy_tag_hint(struct msy_store_txn *txn, uint32_t space, const uint8_t *id, uint64_t lsn)
{
    struct msy_shortcuts *all = msy_store_shortcuts(txn);
    const uint16_t check = (uint16_t)(msy_get_be32(id + 4) ^ space);
    if (!msy_shortcuts_try_lock(all)) {
        return 0;
    }
    if (all->tag_hints == NULL && lsn != 0) {
        all->tag_hints = msy_new_array(&all->alloc, MSY_TAG_HINTS_MAX, sizeof *all->tag_hints);
    }
    for (uint64_t i = 1; all->tag_hints != NULL; i++) {
        uint64_t *slot = &all->tag_hints[(msy_get_be32(id) + i) % MSY_TAG_HINTS_MAX];
        if (*slot == 0 || (uint16_t)*slot == check || i == HINT_PROBES) {
            *slot = lsn != 0 ? lsn << 16 | check : *slot;
            lsn = (uint16_t)*slot == check ? *slot >> 16 : 0;
            break;
        }
    }
    msy_shortcuts_unlock(all);
    return lsn;
}
