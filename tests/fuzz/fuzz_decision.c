/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fuzzes the parsers of the "access", "invite", "name" and "checkpoint" records and of space terms.
 * They must not read out of bounds, lists must have their declared length, and trailing elements
 * from a future version must be ignored. The first input byte selects "access" or "invite"; the
 * other parsers get every input.
 */
#include <stdlib.h>
#include <string.h>

#include "access/device_name.h"
#include "access/membership.h"
#include "access/record_encoding.h"
#include "fuzz/kit.h"
#include "state/compact_stability.h"
#include "wire/msgpack_check.h"

static void parts(struct msy_decision_list list)
{
    struct msy_decision_part part;
    uint32_t count = 0;
    const uint32_t said = list.count;
    while (msy_decision_next_part(&list, &part)) {
        kit_must(part.collection.len > 0 && (part.actions & ~(uint32_t)MSY_ACTIONS_ALL) == 0);
        count++;
    }
    kit_must(count == said && list.items.len == 0);
}

static void labels(struct msy_decision_list list)
{
    meshsync_bytes label;
    uint32_t count = 0;
    const uint32_t said = list.count;
    while (msy_decision_next_label(&list, &label)) {
        kit_must(label.len > 0 && label.len <= MESHSYNC_NAME_BYTES_MAX);
        count++;
    }
    kit_must(count == said && list.items.len == 0);
}

static void tips(struct msy_decision_list list)
{
    struct msy_tip tip;
    uint32_t count = 0;
    const uint32_t said = list.count;
    while (msy_decision_next_tip(&list, &tip)) {
        kit_must(tip.seq > 0);
        count++;
    }
    kit_must(count == said && list.items.len == 0);
}

static bool take(meshsync_bytes bytes, bool invite)
{
    struct msy_decision decision;
    struct msy_decision_invite invitation;
    meshsync_bytes name;
    if (msy_device_name_read(bytes, &name)) {
        kit_must(name.len <= MESHSYNC_NAME_BYTES_MAX);
        for (size_t i = 0; i < name.len; i++) {
            kit_must(name.data[i] >= ' ');
        }
    }
    struct msy_decision_list cut;
    if (msy_checkpoint_read(bytes, &cut)) {
        tips(cut);
    }
    struct msy_terms terms;
    if (msy_terms_read(bytes, &terms)) {
        kit_must(!terms.has_recovery || bytes.len > sizeof terms.recovery);
    }
    if (invite) {
        bool good = msy_decision_read_invite(bytes, &invitation);
        if (good) {
            parts(invitation.parts);
            labels(invitation.labels);
        }
        return good;
    }
    bool good = msy_decision_read(bytes, &decision);
    if (good) {
        kit_must(!decision.revokes || decision.actions == 0);
        tips(decision.from);
        parts(decision.parts);
        labels(decision.labels);
    }
    return good;
}

/* In memory of its own size, so that reading behind it is seen. more: with one element more, of a
 * later version. */
static bool take_copy(const uint8_t *data, size_t len, bool invite, bool more)
{
    uint8_t *copy = malloc(len + more);
    if (copy == NULL) {
        return more;
    }
    memcpy(copy, data, len);
    if (more) {
        copy[0] += 1;
        copy[len] = 0xc0;
    }
    bool good = take((meshsync_bytes){copy, len + more}, invite);
    free(copy);
    return good;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    const meshsync_bytes array = {data + 1, size - 1};
    const bool invite = data[0] % 2 != 0;
    if (take_copy(array.data, array.len, invite, false) && msy_msgpack_check(array) == array.len &&
        array.data[0] >= 0x90 && array.data[0] < 0x9f) {
        kit_must(take_copy(array.data, array.len, invite, true));
    }
    return 0;
}
