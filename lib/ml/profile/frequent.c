/* SPDX-License-Identifier: Apache-2.0 */
/* Updates a Misra-Gries summary. Updates have weights, so they also serve to merge summaries. */
#include "ml/profile/frequent.h"

int msy_frequent_find(const struct msy_frequent *frequent, uint64_t hash)
{
    int at = frequent->heads[hash & 0xff] - 1;
    while (at >= 0 && frequent->hashes[at] != hash) {
        at = frequent->next[at] - 1;
    }
    return at;
}

/* Returns the buffer for the label. */
static char *frequent_append(struct msy_frequent *frequent, uint64_t hash, uint64_t count)
{
    const uint32_t at = frequent->count++;
    frequent->hashes[at] = hash;
    frequent->counts[at] = count;
    frequent->next[at] = frequent->heads[hash & 0xff];
    frequent->heads[hash & 0xff] = (uint8_t)(at + 1);
    return frequent->labels[at];
}

/* Lowers all counts of a full summary, and `count`, by the least of them. Returns `count`. */
static uint64_t frequent_decrement(struct msy_frequent *frequent, uint64_t count)
{
    uint64_t least = count;
    for (uint32_t i = 0; i < MESHSYNC_PROFILE_FREQUENT_MAX && least > 1; i++) {
        least = frequent->counts[i] < least ? frequent->counts[i] : least;
    }
    frequent->count = 0;
    memset(frequent->heads, 0, sizeof frequent->heads);
    for (uint32_t i = 0; i < MESHSYNC_PROFILE_FREQUENT_MAX; i++) {
        if (frequent->counts[i] > least) {
            memmove(frequent_append(frequent, frequent->hashes[i], frequent->counts[i] - least),
                    frequent->labels[i], MESHSYNC_PROFILE_TEXT_BYTES_MAX);
        }
    }
    return count - least;
}

static void frequent_label(meshsync_bytes text, char *label)
{
    size_t len = 0;
    for (; len < text.len && len + 1 < MESHSYNC_PROFILE_TEXT_BYTES_MAX && text.data[len] != 0;
         len++) {
        label[len] = (char)text.data[len];
    }
    label[len] = '\0';
    if (len < text.len) {
        while (len + sizeof "..." > MESHSYNC_PROFILE_TEXT_BYTES_MAX ||
               (len > 0 && (text.data[len] & 0xc0) == 0x80)) {
            len--;
        }
        memcpy(label + len, "...", sizeof "...");
    }
}

void msy_frequent_add(struct msy_frequent *frequent, uint64_t hash, meshsync_bytes text,
                      uint64_t count)
{
    const int at = msy_frequent_find(frequent, hash);
    if (at >= 0) {
        frequent->counts[at] += count;
        return;
    }
    if (frequent->count == MESHSYNC_PROFILE_FREQUENT_MAX) {
        count = frequent_decrement(frequent, count);
    }
    if (count > 0) {
        frequent_label(text, frequent_append(frequent, hash, count));
    }
}
