/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the SWIM member table as a sorted array. A linked list also orders the members by the
 * time of their last update. */
#include "presence/swim_table.h"

#include <string.h>

#include "base/dynamic_array.h"
#include "peer/peer.h"
#include "presence/swim_membership.h"
#include "secure/crypto.h"

uint32_t msy_swim_lower(const struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES])
{
    const uint32_t prefix = msy_get_be32(device);
    uint32_t low = 0;
    uint32_t high = swim->members_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (swim->prefixes[middle] != prefix
                ? swim->prefixes[middle] < prefix
                : memcmp(swim->members[middle]->update.device, device, MSY_DEVICE_BYTES) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct msy_swim_member *msy_swim_get(const struct msy_swim *swim,
                                     const uint8_t device[MSY_DEVICE_BYTES])
{
    uint32_t at = msy_swim_lower(swim, device);
    bool found = at < swim->members_count &&
                 memcmp(swim->members[at]->update.device, device, MSY_DEVICE_BYTES) == 0;
    return found ? swim->members[at] : NULL;
}

bool msy_swim_is_gone(const struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES])
{
    const struct msy_swim_member *member = msy_swim_get(swim, device);
    return member != NULL && member->reported >= MSY_SWIM_DEAD;
}

struct msy_swim_member *msy_swim_by_prefix(const struct msy_swim *swim,
                                           const uint8_t prefix[MSY_SIGHT_DEVICE_BYTES])
{
    uint8_t first[MSY_DEVICE_BYTES] = {0};
    memcpy(first, prefix, MSY_SIGHT_DEVICE_BYTES);
    uint32_t at = msy_swim_lower(swim, first);
    bool found = at < swim->members_count &&
                 memcmp(swim->members[at]->update.device, prefix, MSY_SIGHT_DEVICE_BYTES) == 0;
    return found ? swim->members[at] : NULL;
}

struct msy_swim_member *msy_swim_add(struct msy_swim *swim, const uint8_t device[MSY_DEVICE_BYTES])
{
    uint32_t at = msy_swim_lower(swim, device);
    if (swim->members_count >= MSY_SWIM_MEMBERS_MAX) {
        swim->refused_count += 1;
        return NULL;
    }
    bool grown = msy_array_grow(swim->alloc, &swim->members, &swim->members_cap,
                                swim->members_count + 1, sizeof *swim->members) &&
                 msy_array_grow(swim->alloc, &swim->prefixes, &swim->prefixes_cap,
                                swim->members_count + 1, sizeof *swim->prefixes);
    struct msy_swim_member *member = grown ? msy_new(swim->alloc, sizeof *member) : NULL;
    if (member == NULL) {
        return NULL;
    }
    memcpy(member->update.device, device, MSY_DEVICE_BYTES);
    member->update.state = MSY_SWIM_ALIVE;
    member->born_ms = swim->long_ms;
    member->since_ms = swim->now_ms;
    memmove(&swim->members[at + 1], &swim->members[at],
            (swim->members_count - at) * sizeof *swim->members);
    swim->members[at] = member;
    msy_array_open_gap(swim->prefixes, swim->members_count, at, sizeof *swim->prefixes);
    swim->prefixes[at] = msy_get_be32(device);
    swim->members_count += 1;
    return member;
}

static void table_unlink(struct msy_swim *swim, struct msy_swim_member *member)
{
    if (member->newer != NULL) {
        member->newer->older = member->older;
    }
    if (member->older != NULL) {
        member->older->newer = member->newer;
    }
    if (swim->newest == member) {
        swim->newest = member->older;
    }
    member->newer = NULL;
    member->older = NULL;
}

void msy_swim_remove(struct msy_swim *swim, uint32_t at)
{
    struct msy_swim_member *member = swim->members[at];
    table_unlink(swim, member);
    swim->bins[msy_swim_bin(member->update.device)] ^= member->sum;
    msy_array_close_gap(swim->prefixes, swim->members_count, at, sizeof *swim->prefixes);
    swim->members_count -= 1;
    memmove(&swim->members[at], &swim->members[at + 1],
            (swim->members_count - at) * sizeof *swim->members);
    msy_free(swim->alloc, member, sizeof *member);
}

static uint32_t table_sum(const struct msy_swim_update *update)
{
    uint8_t hash[16];
    uint8_t rest[9];
    msy_put_be64(rest, update->incarnation);
    rest[8] = update->state;
    const meshsync_bytes parts[2] = {{update->device, sizeof update->device}, {rest, sizeof rest}};
    msy_hash(hash, sizeof hash, parts, 2);
    return msy_get_be32(hash);
}

void msy_swim_changed(struct msy_swim *swim, struct msy_swim_member *member,
                      const struct msy_swim_peer *from)
{
    table_unlink(swim, member);
    swim->change += 1;
    member->change = swim->change;
    member->known_by = msy_swim_bit(from);
    const uint32_t sum = member->update.incarnation > 0 ? table_sum(&member->update) : 0;
    swim->bins[msy_swim_bin(member->update.device)] ^= member->sum ^ sum;
    member->sum = sum;
    member->older = swim->newest;
    if (swim->newest != NULL) {
        swim->newest->newer = member;
    }
    swim->newest = member;
}

void msy_swim_accuser(const uint8_t accuser[MSY_DEVICE_BYTES],
                      const uint8_t device[MSY_DEVICE_BYTES], uint8_t name[MSY_SWIM_ACCUSER_BYTES])
{
    uint8_t hash[16];
    const meshsync_bytes parts[2] = {{accuser, MSY_DEVICE_BYTES}, {device, MSY_DEVICE_BYTES}};
    msy_hash(hash, sizeof hash, parts, 2);
    memcpy(name, hash, MSY_SWIM_ACCUSER_BYTES);
}

bool msy_swim_add_accuser(struct msy_swim_member *member,
                          const uint8_t name[MSY_SWIM_ACCUSER_BYTES])
{
    struct msy_swim_update *update = &member->update;
    for (uint32_t i = 0; i < update->accusers_count; i++) {
        if (memcmp(update->accusers[i], name, MSY_SWIM_ACCUSER_BYTES) == 0) {
            return false;
        }
    }
    if (update->accusers_count >= MSY_SWIM_ACCUSERS_MAX) {
        return false;
    }
    memcpy(update->accusers[update->accusers_count], name, MSY_SWIM_ACCUSER_BYTES);
    update->accusers_count += 1;
    return true;
}
