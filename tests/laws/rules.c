/* SPDX-License-Identifier: Apache-2.0 */
/* Evaluates access rights and authorization from a set of changes. */
#include "laws/rules.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "access/membership.h"
#include "access/record_encoding.h"
#include "base/path_encoding.h"
#include "wire/msgpack_check.h"

enum { RECORDS_MAX = 512, TIPS_MAX = 8192 };

static const struct lab *of; /* Whose changes these are. */
static enum rule without;

/* The fold of a set of changes. Each change is a chain of its own. */
static struct {
    struct msy_alloc alloc;
    struct msy_rules_chain chains[RULES_CHANGES_MAX];
    struct msy_rules_record records[RECORDS_MAX];
    struct {
        uint32_t change, index;
    } dots[RECORDS_MAX];
    uint32_t records_count;
    struct msy_rules_position from[TIPS_MAX];
    uint32_t kills[TIPS_MAX];
    uint32_t from_count, kills_count;
    uint8_t keys[RECORDS_MAX][32]; /* Of invitations. */
    uint32_t keys_count;
    struct msy_rules *fold;
} rules;

uint32_t rules_device(const struct lab *lab, const uint8_t key[32])
{
    for (uint32_t i = 0; i < LAB_REPLICAS_MAX; i++) {
        if (memcmp(msy_identity_public(lab->base[i].identity), key, 32) == 0) {
            return i;
        }
    }
    fail_msg("a device that nobody has");
    return 0;
}

static uint32_t key_of(const uint8_t key[32])
{
    for (uint32_t i = 0; i < rules.keys_count; i++) {
        if (memcmp(rules.keys[i], key, 32) == 0) {
            return i;
        }
    }
    assert_true(rules.keys_count < RECORDS_MAX);
    memcpy(rules.keys[rules.keys_count], key, 32);
    rules.keys_count += 1;
    return rules.keys_count - 1;
}

/* The word and the key of a control record's path. */
static bool record_path(meshsync_bytes path, char word[16], uint8_t key[32])
{
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes part;
    memset(word, 0, 16);
    if (!msy_path_next(&path, scratch, &part) || part.len >= 16) {
        return false;
    }
    memcpy(word, part.data, part.len);
    if (!msy_path_next(&path, scratch, &part) || part.len != 32 || path.len != 0) {
        return false;
    }
    memcpy(key, part.data, 32);
    return true;
}

static bool record_array(meshsync_bytes payload, meshsync_bytes *array)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    msy_cursor_init(&cursor, payload);
    bool good = msy_mp_read(&cursor, &head) && head.type == MSY_MP_EXT && head.ext_type == 2;
    *array = good ? head.data : payload;
    return good;
}

/* What a decision leaves as it was, and which earlier ones it names. */
static void note_decision(struct msy_rules_record *record, const struct msy_decision *decision,
                          const struct msy_change *change, const struct msy_op *op)
{
    struct msy_decision_list from = decision->from;
    struct msy_tip tip;
    record->from = &rules.from[rules.from_count];
    record->kills = &rules.kills[rules.kills_count];
    while (msy_decision_next_tip(&from, &tip) && without != NO_CUTS) {
        const int32_t at = model_find(&of->model, &tip.actor, tip.seq, tip.hash, 8);
        assert_true(at >= 0 && rules.from_count < TIPS_MAX);
        rules.from[rules.from_count++] =
            (struct msy_rules_position){.chain = (uint32_t)at, .seq = tip.seq};
        record->from_count += 1;
    }
    for (uint32_t i = 0; i < op->kills_count && without != NO_KILLS; i++) {
        const struct msy_kill *kill = &change->kills[op->kills_first + i];
        const struct msy_ref *ref = &change->refs[kill->ref - 1]; /* Each is in a change alone. */
        uint8_t prefix[8];
        msy_put_be64(prefix, ref->hash_prefix);
        const int32_t at = model_find(&of->model, &ref->actor, ref->seq, prefix, 8);
        for (uint32_t k = 0; k < rules.records_count; k++) {
            if ((int32_t)rules.dots[k].change == at && rules.dots[k].index == kill->index) {
                assert_true(rules.kills_count < TIPS_MAX);
                rules.kills[rules.kills_count++] = k;
                record->kills_count += 1;
            }
        }
    }
}

static void note_op(uint32_t at, uint32_t index)
{
    const struct model_change *change = &of->model.changes[at];
    const struct msy_op *op = &change->parsed.ops[index];
    struct msy_rules_record *record = &rules.records[rules.records_count];
    struct msy_decision decision;
    struct msy_cursor cursor;
    meshsync_bytes array;
    uint8_t key[32];
    uint8_t other[64];
    char word[16];
    uint32_t count = 0;
    uint64_t number = 0;
    if (change->parsed.collections[op->collection].len != 0 || op->kind != MSY_OP_VALUE ||
        !record_path(op->path, word, key) || !record_array(op->payload, &array)) {
        return;
    }
    assert_true(rules.records_count + 1 < RECORDS_MAX);
    *record = (struct msy_rules_record){.at = {.chain = at, .seq = change->parsed.header.seq},
                                        .level = MSY_RULES_LEVEL_OTHERS,
                                        .actions = MSY_ACTIONS_ALL};
    if (strcmp(word, "access") == 0 && msy_decision_read(array, &decision)) {
        record->type = MSY_RULES_DECISION;
        record->subject = rules_device(of, key);
        record->actions = decision.actions;
        record->level = decision.level;
        record->revokes = decision.revokes;
        record->own = decision.own;
        record->signer = decision.signer;
        note_decision(record, &decision, &change->parsed, op);
    } else if (strcmp(word, "invite") == 0) {
        record->type = MSY_RULES_INVITATION;
        record->subject = key_of(key);
    } else if (strcmp(word, "member") == 0 && memcmp(change->device, key, 32) == 0) {
        record->type = MSY_RULES_MEMBER;
        record->time_ms = change->parsed.header.hlc >> 16;
        msy_cursor_init(&cursor, array); /* [1, role, invitation, proof ...], which were checked. */
        assert_true(msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &number) &&
                    msy_mp_uint(&cursor, &number) && msy_mp_bin_copy(&cursor, other, 32));
        record->subject = key_of(other);
    } else {
        return;
    }
    rules.dots[rules.records_count].change = at;
    rules.dots[rules.records_count].index = index;
    rules.records_count += 1;
}

/* What the changes of a set say. */
void rules_make(const struct lab *lab, const struct model_set *set, enum rule left_out)
{
    of = lab;
    without = left_out;
    assert_true(of->model.count <= RULES_CHANGES_MAX);
    rules.records_count = rules.from_count = rules.kills_count = rules.keys_count = 0;
    for (uint32_t i = 0; i < of->model.count; i++) {
        const struct model_change *change = &of->model.changes[i];
        const struct msy_change_header *header = &change->parsed.header;
        const bool follows = header->seq > 1 || header->has_predecessor;
        rules.chains[i] = (struct msy_rules_chain){.device = rules_device(of, change->device),
                                                   .before = MSY_RULES_NONE};
        if (follows) { /* The first of its causes; older than itself in the universe. */
            const int32_t before = change->causes[0];
            assert_true(before >= 0 && before < (int32_t)i);
            rules.chains[i].before = before;
            rules.chains[i].before_seq = of->model.changes[before].parsed.header.seq;
        }
        for (uint32_t k = 0; k < change->parsed.ops_count && model_set_has(set, i); k++) {
            note_op(i, k);
        }
    }
    const struct msy_rules_input input = {.chains = rules.chains,
                                          .chains_count = of->model.count,
                                          .records = rules.records,
                                          .records_count = rules.records_count,
                                          .devices_count = LAB_REPLICAS_MAX,
                                          .keys_count = rules.keys_count,
                                          .founder = 0,
                                          .recovery = MSY_RULES_NONE};
    msy_alloc_init(&rules.alloc, NULL, NULL, 0);
    assert_int_equal(msy_rules_new(&rules.alloc, &input, &rules.fold), MESHSYNC_OK);
}

void rules_end(void)
{
    msy_rules_free(rules.fold);
    rules.fold = NULL;
}

enum { RULES_ERASES = 1 << 16 }; /* Beside the actions. */

/* The actions that a change's ops need; 0: it holds only records that the fold judges. */
static uint32_t needs_of(uint32_t at)
{
    static const char *const judged[] = {"genesis", "access", "invite", "member", "ahead", "merge"};
    const struct msy_change *change = &of->model.changes[at].parsed;
    uint32_t needs = 0;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        const bool removes =
            op->kind == MSY_OP_ERASE || op->kind == MSY_OP_CLEAR || op->kind == MSY_OP_RESET;
        uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
        meshsync_bytes path = op->path;
        meshsync_bytes word;
        bool always = false;
        assert_true(msy_path_next(&path, scratch, &word));
        for (uint32_t k = 0; k < sizeof judged / sizeof *judged; k++) {
            always = always || (change->collections[op->collection].len == 0 &&
                                msy_bytes_equal(word, msy_key_name(judged[k])));
        }
        if (change->collections[op->collection].len == 0 &&
            (msy_bytes_equal(word, msy_key_name("checkpoint")) ||
             msy_bytes_equal(word, msy_key_name("seen")))) {
            needs |= MSY_ACTION_READ;
            continue;
        }
        if (change->collections[op->collection].len == 0 &&
            msy_bytes_equal(word, msy_key_name("erased"))) {
            needs |= RULES_ERASES;
        }
        needs |= always ? 0u : (removes ? (uint32_t)MSY_ACTION_DELETE : (uint32_t)MSY_ACTION_WRITE);
    }
    return needs;
}

bool rules_count(uint32_t at)
{
    const struct msy_rules_position place = {.chain = at,
                                             .seq = of->model.changes[at].parsed.header.seq};
    const uint32_t needs = needs_of(at);
    const struct msy_rules_answer answer =
        msy_rules_may(rules.fold, rules_device(of, of->model.changes[at].device), &place);
    if (needs == 0 || without == ALL_COUNT) {
        return true;
    }
    const bool erases =
        answer.level < MSY_RULES_LEVELS || (of->version < 2 && answer.actions == MSY_ACTIONS_ALL);
    const uint32_t may = answer.actions | (erases ? RULES_ERASES : 0U);
    return answer.member && (without == NO_RIGHTS || (may & needs) == needs);
}

struct msy_rules_answer rules_now(uint32_t device)
{
    return msy_rules_may(rules.fold, device, NULL);
}
