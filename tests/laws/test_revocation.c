/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that replicas agree on which changes are authorized. Devices in a version 2 space write
 * while others appoint, restrict and revoke them, with or without the right to. Nodes go offline,
 * are cloned, fork and are restored from backups, and changes arrive in any order. A replica must
 * always show the result of the changes that access/rules.h authorizes. All replicas must end with
 * the same digest and the same rights for each device, and no revocation may resurrect a deleted or
 * overwritten value. The oracle applies the rules to records read from the changes alone, and
 * disabling any rule must make the test fail. The same histories also run in a version 1 space that
 * the founder upgrades midway.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "access/membership.h"
#include "access/record_encoding.h"
#include "laws/revocations.h"
#include "laws/rules.h"
#include "log/excluded.h"
#include "log/history.h"
#include "replica/common.h"
#include "tries.h"
#include "wire/msgpack_check.h"

enum {
    WORLDS_DEFAULT = 300,
    CANARIES_MAX = 400,
    SEED_BASE = 80000,
    KEYS = 8,
    DEVICES = LAB_REPLICAS_MAX,
    OUT = -1
};

/* What a world has besides writes. */
enum flavour {
    REMOVALS = 0,  /* The founder and an administrator remove others. */
    DECISIONS = 1, /* Everybody decides about everybody. */
    COPIES = 2,    /* Nodes are cloned, some while they run, and restored from backups. */
    LIES = 3,      /* A device kills what it does not name as a cause. */
    FLAVOURS = 4
};

static struct lab lab;
static enum flavour flavour;
static enum rule without;
static bool asleep[LAB_REPLICAS_MAX];
static struct model_set unseen[RULES_CHANGES_MAX]; /* What did not count where a change was made. */
static struct lab_replica backup; /* Its store, accepted changes and identity; store NULL: none. */
static struct {
    uint64_t decisions, refused, holes, clones, forks, restored, lies;
} reached;

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)msy_prng_below(&lab.prng, bound);
}

/* --- what replicas say ------------------------------------------------------------------------ */

/* Which changes do not count at a replica, as its log has it and by the rules. False: they differ,
 * which fails unless a rule is left out. */
static bool learn_holes(uint32_t at)
{
    struct lab_replica *replica = &lab.replicas[at];
    struct msy_store_txn *txn = NULL;
    struct msy_record record;
    bool same = true;
    model_set_clear(&replica->holes);
    rules_make(&lab, &replica->accepted, without);
    assert_int_equal(msy_store_begin(replica->store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        const int32_t change = model_find_hash(&lab.model, record.hash);
        bool counts = true;
        assert_true(change >= 0);
        assert_int_equal(msy_history_authorized(txn, replica->space, lsn, &counts), MESHSYNC_OK);
        if (!counts) {
            model_set_put(&replica->holes, (uint32_t)change);
        }
        if (counts != rules_count((uint32_t)change)) {
            same = false;
            if (without == ALL_RULES) {
                lab_fail(&lab, "change %d of device %u %s at replica %u", change,
                         rules_device(&lab, lab.model.changes[change].device),
                         counts ? "counts" : "does not count", at);
            }
        }
    }
    msy_store_abort(txn);
    rules_end();
    return same;
}

/* One answer for each device, that of the rules. */
static void check_answers(uint32_t at)
{
    struct msy_store_txn *txn = NULL;
    rules_make(&lab, &lab.replicas[at].accepted, without);
    assert_int_equal(msy_store_begin(lab.replicas[at].store, MSY_TXN_READ, &txn), MESHSYNC_OK);
    for (uint32_t i = 0; i < DEVICES; i++) {
        struct msy_access access;
        const struct msy_rules_answer answer = rules_now(i);
        assert_int_equal(msy_access_may(txn, lab.replicas[at].space,
                                        msy_identity_public(lab.base[i].identity), NULL, &access),
                         MESHSYNC_OK);
        if (access.member != answer.member || access.level != answer.level ||
            (answer.member && access.actions != answer.actions)) {
            lab_fail(&lab,
                     "replica %u says of device %u: %s, %u, level %u; by the rules %s, %u, %u", at,
                     i, access.member ? "in" : "out", access.actions, access.level,
                     answer.member ? "in" : "out", answer.actions, answer.level);
        }
    }
    msy_store_abort(txn);
    rules_end();
}

/* --- what devices do -------------------------------------------------------------------------- */

/* A replica's device; a clone's is that of the other. */
static uint32_t device_at(uint32_t replica)
{
    return rules_device(&lab, msy_identity_public(lab.replicas[replica].identity));
}

static uint32_t version_at(uint32_t at)
{
    return msy_replica_space(lab.replicas[at].machine, lab.replicas[at].space)->row.version;
}

/* What the device of a replica may do there now. */
static struct msy_rules_answer may_at(uint32_t replica)
{
    rules_make(&lab, &lab.replicas[replica].accepted, without);
    struct msy_rules_answer answer = rules_now(device_at(replica));
    answer.member = answer.member && !removals_block(&lab, replica, answer.level);
    rules_end();
    return answer;
}

/* The last changes of a device that a replica has, some of them left out by who lies. */
static void put_tips(uint32_t replica, uint32_t device, bool lies, struct msy_buf *items,
                     struct msy_decision_list *from)
{
    static struct msy_tip tips[RULES_CHANGES_MAX];
    const struct model_set *accepted = &lab.replicas[replica].accepted;
    uint32_t count = 0;
    for (uint32_t i = 0; i < lab.model.count; i++) {
        const struct model_change *change = &lab.model.changes[i];
        bool last = model_set_has(accepted, i) && rules_device(&lab, change->device) == device;
        for (uint32_t k = i + 1; k < lab.model.count && last; k++) {
            const struct msy_change_header *header = &lab.model.changes[k].parsed.header;
            last = !model_set_has(accepted, k) || (header->seq == 1 && !header->has_predecessor) ||
                   lab.model.changes[k].causes[0] != (int32_t)i;
        }
        last = lies && rules_device(&lab, change->device) == device && model_set_has(accepted, i)
                   ? draw(6) == 0
                   : last;
        if (last) {
            tips[count] = (struct msy_tip){.actor = change->parsed.header.actor,
                                           .seq = change->parsed.header.seq};
            memcpy(tips[count].hash, change->hash, sizeof tips[count].hash);
            count += 1;
        }
    }
    assert_int_equal(msy_decision_tips(tips, count, items, from), MESHSYNC_OK);
}

/* actions OUT: it is put out. */
static void decide(uint32_t replica, uint32_t device, int actions, uint32_t level, bool lies)
{
    struct msy_decision decision = {.revokes = actions == OUT,
                                    .actions = actions == OUT ? 0 : (uint32_t)actions,
                                    .level = level};
    struct msy_buf items;
    struct msy_buf array;
    msy_buf_init(&items, &lab.alloc, 1 << 20);
    msy_buf_init(&array, &lab.alloc, 1 << 20);
    put_tips(replica, device, lies, &items, &decision.from);
    assert_int_equal(msy_decision_write(&decision, &array), MESHSYNC_OK);
    lab_note(&lab, "%u decides about device %u: %d, level %u", replica, device, actions, level);
    const uint32_t before = lab.model.count;
    const meshsync_status status =
        lab_control_try(&lab, &lab.replicas[replica], "access",
                        msy_bytes(msy_identity_public(lab.base[device].identity), 32), &array);
    assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_REFUSED);
    removals_note(device, before, actions == OUT ? lab.model.count : before);
    reached.decisions += status == MESHSYNC_OK ? 1 : 0;
    msy_buf_fini(&array);
    msy_buf_fini(&items);
    (void)learn_holes(replica);
}

/* Somebody decides about somebody; in the plainest worlds only who may, and only removals. */
static void act_decide(void)
{
    static const int actions[] = {OUT, OUT, MSY_ACTIONS_ALL, MSY_ACTION_READ,
                                  MSY_ACTION_READ | MSY_ACTION_WRITE};
    const uint32_t replica = draw(lab.count);
    const uint32_t device = draw(DEVICES);
    const uint32_t level = may_at(replica).level;
    if (version_at(replica) == 1 || device == device_at(replica) ||
        (flavour != DECISIONS && level >= MSY_RULES_LEVELS)) {
        return;
    }
    if (flavour != DECISIONS) {
        decide(replica, device, OUT, MSY_RULES_LEVEL_OTHERS, false);
        return;
    }
    const uint32_t given = draw(3) == 0 ? 1 + draw(4) : MSY_RULES_LEVEL_OTHERS;
    const int what = actions[draw(sizeof actions / sizeof *actions)];
    decide(replica, device, what, what == OUT ? MSY_RULES_LEVEL_OTHERS : given, draw(5) == 0);
}

/* Every op takes away all that it finds. Where an actor may fork, none covers others by number. */
static void draw_op(struct lab_op *op)
{
    const char *parts[2] = {NULL, NULL};
    static const char *const keys[KEYS] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    const uint32_t what = draw(100);
    const bool numbers = flavour != COPIES;
    char text[24];
    memset(op, 0, sizeof *op);
    parts[0] = keys[draw(KEYS)];
    op->collection = draw(2) == 0 ? LAB_LWW : LAB_MV;
    op->type = what % 3 == 0 ? MSY_INTENT_DELETE : MSY_INTENT_PUT;
    if (what < 25) {
        op->collection = LAB_SET;
        op->type = what % 3 == 0 ? MSY_INTENT_SET_REMOVE : MSY_INTENT_SET_ADD;
        parts[1] = keys[draw(3)];
    } else if (what < 45 && numbers) {
        op->collection = LAB_MAP;
        parts[1] = draw(4) == 0 ? NULL : keys[draw(3)];
    } else if (what < 60 && numbers) {
        op->collection = LAB_COUNTER;
        op->type = what % 5 == 0 ? MSY_INTENT_DELETE : MSY_INTENT_ADD;
    }
    lab_path(op, parts, parts[1] == NULL ? 1 : 2);
    if (op->type == MSY_INTENT_ADD) {
        lab_payload_int(&lab, op, 1 + draw(100));
    } else if (op->type == MSY_INTENT_PUT) {
        lab.payloads_made += 1;
        (void)snprintf(text, sizeof text, "v%llu", (unsigned long long)lab.payloads_made);
        lab_payload_text(&lab, op, text);
    }
}

/* Commits, and notes what the writer could not see because it did not count there. */
static void commit(uint32_t replica, struct lab_request *request)
{
    const uint32_t before = lab.model.count;
    lab_commit(&lab, replica, request, 1);
    for (uint32_t i = before; i < lab.model.count; i++) {
        unseen[i] = lab.replicas[replica].holes;
    }
}

/* Who knows that it may not is refused. */
static void act_write(uint32_t replica)
{
    static struct lab_request request;
    const struct msy_rules_answer may = may_at(replica);
    const uint32_t actions = may.member ? may.actions : 0;
    uint32_t needs = 0;
    memset(&request, 0, sizeof request);
    request.ops_count = 1 + (draw(4) == 0 ? draw(3) : 0);
    for (uint32_t i = 0; i < request.ops_count; i++) {
        struct lab_op *op = &request.ops[i];
        draw_op(op);
        const bool removes = op->type == MSY_INTENT_DELETE || op->type == MSY_INTENT_SET_REMOVE;
        needs |= removes ? (uint32_t)MSY_ACTION_DELETE : (uint32_t)MSY_ACTION_WRITE;
        needs |= op->collection == LAB_MAP ? (uint32_t)MSY_ACTION_DELETE : 0u;
    }
    request.refused = (actions & needs) != needs;
    reached.refused += request.refused ? 1 : 0;
    commit(replica, &request);
}

/* --- what happens to nodes -------------------------------------------------------------------- */

static void shuffle(uint32_t *items, uint32_t count)
{
    for (uint32_t i = count; i > 1; i--) {
        const uint32_t at = draw(i);
        const uint32_t kept = items[i - 1];
        items[i - 1] = items[at];
        items[at] = kept;
    }
}

static void act_tell(uint32_t replica, bool all)
{
    uint32_t *changes = lab.scratch;
    uint32_t count = lab_missing(&lab, replica, changes);
    if (count == 0) {
        return;
    }
    if (draw(2) == 0) {
        shuffle(changes, count);
    }
    lab_deliver(&lab, replica, changes, all ? count : 1 + draw(count),
                draw(2) == 0 ? LAB_TOGETHER : LAB_SINGLY);
    (void)learn_holes(replica);
}

/* A node goes on with what another store had. */
static void take_store(uint32_t to, const struct lab_replica *from)
{
    struct lab_replica *replica = &lab.replicas[to];
    msy_replica_close(replica->machine);
    replica->machine = NULL;
    msy_store_close(replica->store);
    assert_int_equal(msy_store_memory_clone(from->store, &replica->store), MESHSYNC_OK);
    replica->identity = from->identity;
    replica->accepted = from->accepted;
    replica->holes = from->holes;
    lab_reopen(&lab, to);
    (void)learn_holes(to);
}

/* Begins an epoch, whatever else the device may do. */
static void write_first(uint32_t replica)
{
    static struct lab_request request;
    const char *key = "a";
    memset(&request, 0, sizeof request);
    request.ops_count = 1;
    request.ops[0].type = MSY_INTENT_PUT;
    lab_path(&request.ops[0], &key, 1);
    lab_payload_int(&lab, &request.ops[0], (int64_t)replica);
    commit(replica, &request);
}

/* Both go on. If both have drawn the same, they sign in one name, and fork. */
static void act_clone(void)
{
    const uint32_t from = draw(lab.count);
    const uint32_t to = draw(lab.count);
    const struct msy_prng prng = lab.replicas[to].prng;
    if (from == to || to == 0) {
        return;
    }
    const struct msy_rules_answer may = may_at(from);
    const bool forks = draw(2) == 0 && may.member && may.actions == MSY_ACTIONS_ALL;
    lab_note(&lab, "%u becomes a copy of %u%s", to, from, forks ? ", in its name" : "");
    lab.replicas[to].prng = forks ? lab.replicas[from].prng : prng;
    take_store(to, &lab.replicas[from]);
    if (forks) {
        lab_reopen(&lab, from);
        write_first(from);
        write_first(to);
    }
    reached.clones += 1;
    reached.forks += forks ? 1 : 0;
}

static void back_up(uint32_t replica)
{
    backup = lab.replicas[replica];
    backup.machine = NULL;
    assert_int_equal(msy_store_memory_clone(lab.replicas[replica].store, &backup.store),
                     MESHSYNC_OK);
}

static void act_backup(void)
{
    if (backup.store == NULL) {
        back_up(draw(lab.count));
        return;
    }
    for (uint32_t i = 0; i < lab.count; i++) {
        if (lab.replicas[i].identity == backup.identity) {
            lab_note(&lab, "%u is restored", i);
            take_store(i, &backup);
            reached.restored += 1;
            break;
        }
    }
    msy_store_close(backup.store);
    backup.store = NULL;
}

static void sign(void *user, meshsync_bytes message, uint8_t signature[MSY_CHANGE_SIGNATURE_BYTES])
{
    msy_identity_sign((const struct msy_identity *)user, message, signature);
}

/* A change of the last device that no machine has made, alone in an epoch of its own. Index of the
 * change. */
struct faulty {
    meshsync_bytes collection, path, payload;
    uint32_t kind;
    const struct msy_ref *kills; /* Its first op; NULL: nothing. */
};

static int32_t sign_faulty(const struct faulty *what)
{
    static struct msy_change made; /* Too large for a stack. */
    static struct msy_change_header header;
    struct msy_change_builder builder;
    struct msy_buf hashes;
    uint8_t secret[MSY_CHANGE_SECRET_BYTES] = {0};
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    uint32_t index = 0;
    void *identity = NULL;
    memcpy(&identity, &lab.base[DEVICES - 1].identity, sizeof identity);
    const struct msy_change_seal seal = {
        .secret = secret, .hasher = &lab.model.hasher, .sign = sign, .user = identity};
    const struct msy_built built = {.change = &made, .hashes = &hashes, .hash = hash};
    msy_change_init(&made, &lab.alloc);
    msy_builder_init(&builder, &lab.alloc);
    msy_buf_init(&hashes, &lab.alloc, 1 << 20);
    memset(&header, 0, sizeof header);
    memcpy(header.space, lab.model.changes[0].parsed.header.space, sizeof header.space);
    memcpy(header.device, msy_identity_public(lab.base[DEVICES - 1].identity), 32);
    header.seq = 1;
    header.ordinal = 1;
    header.hlc = lab.now_ms << 16;
    msy_prng_fill(&lab.prng, header.tag, sizeof header.tag);
    if (what->kills != NULL) {
        msy_builder_kill(&builder, what->kills, 0);
    }
    assert_int_equal(
        msy_builder_op(&builder, what->collection, what->kind, what->path, what->payload, &index),
        MESHSYNC_OK);
    assert_int_equal(msy_builder_finish(&builder, &header, &seal, &built, NULL), MESHSYNC_OK);
    const int32_t at = model_add(&lab.model, made.bytes);
    msy_buf_fini(&hashes);
    msy_builder_fini(&builder);
    msy_change_fini(&made);
    reached.lies += 1;
    return at;
}

/* It kills a value of another device, and perhaps puts one there. Who has not heard of that value
 * gets the kill first. -1: there was nothing to kill. */
static int32_t lie(uint32_t victim)
{
    const struct model_change *change = &lab.model.changes[victim];
    const struct msy_op *op = &change->parsed.ops[0];
    const uint8_t nil = 0xc0;
    const struct msy_ref ref = {.actor = change->parsed.header.actor,
                                .seq = change->parsed.header.seq,
                                .hash_prefix = msy_get_be64(change->hash)};
    if (victim < lab.base_count || op->kind != MSY_OP_VALUE ||
        change->parsed.collections[op->collection].len == 0) {
        return -1;
    }
    const struct faulty what = {.collection = change->parsed.collections[op->collection],
                                .path = op->path,
                                .payload = msy_bytes(&nil, 1),
                                .kind = draw(2) == 0 ? MSY_OP_ERASE : MSY_OP_VALUE,
                                .kills = &ref};
    const int32_t at = sign_faulty(&what);
    lab_note(&lab, "lie %d: it kills change %u", at, victim);
    return at;
}

static void step(void)
{
    const uint32_t replica = draw(lab.count);
    const uint32_t what = draw(100);
    lab.now_ms += 1 + draw(200);
    if (what < 45) {
        act_write(replica);
    } else if (what < 75) {
        if (!asleep[replica]) {
            act_tell(replica, what < 55);
        }
    } else if (what < 84) {
        act_decide();
    } else if (what < 90) {
        asleep[replica] = !asleep[replica];
    } else if (what < 93) {
        lab_reopen(&lab, replica);
    } else if (flavour == LIES) {
        (void)lie(draw(lab.model.count));
    } else if (what < 96 && flavour == COPIES) {
        act_clone();
    } else if (flavour == COPIES) {
        act_backup();
    }
}

/* --- worlds ----------------------------------------------------------------------------------- */

/* The others hear of it when they hear of anything else, and write on until then. */
static void upgrade(void)
{
    static const uint8_t record[] = {0x93, 1, 2, 1};
    struct msy_buf array;
    for (uint32_t i = draw(40); i > 0; i--) {
        step();
    }
    msy_buf_init(&array, &lab.alloc, 64);
    assert_int_equal(msy_buf_append(&array, record, sizeof record), MESHSYNC_OK);
    lab_control_put(&lab, &lab.replicas[0], "upgrade", msy_bytes(NULL, 0), &array);
    assert_int_equal(version_at(0), 2);
    msy_buf_fini(&array);
}

static void begin(uint64_t seed)
{
    flavour = (enum flavour)(seed % FLAVOURS);
    lab_begin(&lab, seed, 3 + (uint32_t)(seed / FLAVOURS % 3));
    memset(asleep, 0, sizeof asleep);
    removals_reset();
    memset(unseen, 0, sizeof unseen);
    lab.forks = flavour == COPIES;
    if (lab.version == 1) {
        upgrade();
    }
    decide(0, 1, MSY_ACTIONS_ALL, 2, false);
    for (uint32_t i = 1; i < lab.count && lab.version == 2; i++) {
        act_tell(i, true);
    }
}

static void end(void)
{
    if (backup.store != NULL) {
        msy_store_close(backup.store);
        backup.store = NULL;
    }
    lab_end(&lab);
}

/* All get all, each in an order of its own. */
static void tell_all(void)
{
    for (uint32_t i = 0; i < lab.count; i++) {
        act_tell(i, true);
        if (model_set_count(&lab.replicas[i].accepted) != lab.model.count) {
            lab_fail(&lab, "replica %u was given all %u changes and accepted %u", i,
                     lab.model.count, model_set_count(&lab.replicas[i].accepted));
        }
    }
}

/* No value lives that was there for the author of a counting op at its path. One that did not count
 * then, and does now, because its remover was removed, is new to all. */
static void check_nothing_is_back(const struct model_set *holes)
{
    lab.model.holes = holes;
    model_live(&lab.model, &lab.replicas[0].accepted, lab_table, LAB_COLLECTIONS, &lab.lives);
    lab.model.holes = NULL;
    for (uint32_t i = 0; i < lab.lives.count; i++) {
        const struct model_live *live = &lab.lives.items[i];
        const meshsync_bytes name = msy_key_name(lab_table[live->collection].name);
        for (uint32_t k = live->change + 1; k < lab.model.count && live->kind != MSY_OP_ADD; k++) {
            const struct msy_change *change = &lab.model.changes[k].parsed;
            for (uint32_t o = 0; o < change->ops_count && !model_set_has(holes, k); o++) {
                const struct msy_op *op = &change->ops[o];
                if (op->kind != MSY_OP_RESET && msy_bytes_equal(op->path, live->path) &&
                    msy_bytes_equal(change->collections[op->collection], name) &&
                    !model_set_has(&unseen[k], live->change) &&
                    model_sees(&lab.model, k, live->change)) {
                    lab_fail(&lab, "%s: change %u had seen what is back of change %u",
                             lab_table[live->collection].name, k, live->change);
                }
            }
        }
    }
}

static void play(uint64_t seed)
{
    begin(seed);
    const uint32_t steps = 30 + draw(90);
    for (uint32_t i = 0; i < steps && lab.model.count < RULES_CHANGES_MAX / 2; i++) {
        step();
    }
    tell_all();
}

static void check(void)
{
    lab_check_digests(&lab);
    for (uint32_t i = 0; i < lab.count; i++) {
        lab_check(&lab, i);
        check_answers(i);
        assert_int_equal(version_at(i), 2);
    }
    lab_check_deep(&lab, draw(lab.count));
    lab_check_verify(&lab, draw(lab.count));
    if (flavour == REMOVALS || flavour == COPIES) {
        check_nothing_is_back(&lab.replicas[0].holes);
    }
    reached.holes += model_set_count(&lab.replicas[0].holes);
}

static void test_worlds(void **state)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", WORLDS_DEFAULT);
    uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    (void)state;
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        play(base + i);
        check();
        end();
    }
    print_message("%llu worlds: %llu decisions, %llu writes refused, %llu changes that do not "
                  "count, %llu clones, %llu of them in one name, %llu restored, %llu lies\n",
                  (unsigned long long)count, (unsigned long long)reached.decisions,
                  (unsigned long long)reached.refused, (unsigned long long)reached.holes,
                  (unsigned long long)reached.clones, (unsigned long long)reached.forks,
                  (unsigned long long)reached.restored, (unsigned long long)reached.lies);
    if (count >= 100) {
        assert_true(reached.holes > 0 && reached.refused > 0 && reached.clones > 0 &&
                    reached.forks > 0 && reached.restored > 0);
    }
}

/* Each rule that is left out here makes a difference that is seen. */
static void test_each_rule_is_missed(void **state)
{
    static const char *const names[RULES] = {[NO_CUTS] = "what a decision leaves as it was",
                                             [NO_KILLS] = "decisions replace others",
                                             [NO_RIGHTS] = "who may not delete or write",
                                             [ALL_COUNT] = "some changes do not count"};
    (void)state;
    for (uint32_t rule = NO_CUTS; rule < RULES; rule++) {
        bool missed = false;
        uint32_t worlds = 0;
        for (; worlds < CANARIES_MAX && !missed; worlds++) {
            without = ALL_RULES;
            play(SEED_BASE + worlds);
            without = (enum rule)rule;
            missed = !learn_holes(0);
            without = ALL_RULES;
            end();
        }
        print_message("without \"%s\": seen in world %u\n", names[rule], worlds);
        assert_true(missed);
    }
}

/* --- stories ---------------------------------------------------------------------------------- */

/* Who is who in them. */
enum { FOUNDER = 0, ONE = 1, OTHER = 2, BAD = 3, LATE = 4, PEOPLE = 5 };

static void story(uint64_t number)
{
    flavour = REMOVALS;
    lab_begin(&lab, number, PEOPLE);
    lab.forks = false;
}

static void write_key(uint32_t replica, enum msy_intent_type type)
{
    static struct lab_request request;
    const char *key = "k";
    char text[24];
    memset(&request, 0, sizeof request);
    request.ops_count = 1;
    request.ops[0].type = type;
    lab_path(&request.ops[0], &key, 1);
    lab.payloads_made += 1;
    (void)snprintf(text, sizeof text, "v%llu", (unsigned long long)lab.payloads_made);
    lab_payload_text(&lab, &request.ops[0], text);
    lab.now_ms += 1000;
    lab_commit(&lab, replica, &request, 1);
}

static void tell(uint32_t replica)
{
    const uint32_t count = lab_missing(&lab, replica, lab.scratch);
    if (count > 0) {
        lab_deliver(&lab, replica, lab.scratch, count, LAB_TOGETHER);
        (void)learn_holes(replica);
    }
}

/* All get all; how many values live at the key then, everywhere. */
static uint32_t lives_at_last(void)
{
    uint32_t count = 0;
    tell_all();
    check();
    lab.model.holes = &lab.replicas[FOUNDER].holes;
    model_live(&lab.model, &lab.replicas[FOUNDER].accepted, lab_table, LAB_COLLECTIONS, &lab.lives);
    lab.model.holes = NULL;
    for (uint32_t i = 0; i < lab.lives.count; i++) {
        count += lab.lives.items[i].change >= lab.base_count ? 1 : 0;
    }
    return count;
}

/* A device deletes a value, and is removed by somebody who has not heard of that. One node knew the
 * delete, and was opened anew since; another hears of the removal first: both show the value. */
static void test_what_only_it_deleted_is_back_everywhere(void **state)
{
    (void)state;
    story(1);
    write_key(ONE, MSY_INTENT_PUT);
    tell(BAD);
    tell(FOUNDER);
    write_key(BAD, MSY_INTENT_DELETE);
    tell(OTHER);
    lab_reopen(&lab, OTHER);
    decide(FOUNDER, BAD, OUT, MSY_RULES_LEVEL_OTHERS, false);
    const uint32_t removal = lab.model.count - 1;
    lab_deliver(&lab, LATE, &removal, 1, LAB_SINGLY);
    assert_int_equal(lives_at_last(), 1);
    end();
}

/* A device replaces a value, and somebody honest deletes what it put there. When the device is
 * removed the key stays empty. */
static void test_what_somebody_deleted_after_it_stays_deleted(void **state)
{
    (void)state;
    story(2);
    write_key(ONE, MSY_INTENT_PUT);
    tell(BAD);
    tell(FOUNDER);
    write_key(BAD, MSY_INTENT_PUT);
    tell(OTHER);
    write_key(OTHER, MSY_INTENT_DELETE);
    decide(FOUNDER, BAD, OUT, MSY_RULES_LEVEL_OTHERS, false);
    assert_int_equal(lives_at_last(), 0);
    end();
}

/* A device signs two changes with one number and shows each to another node, and both replace what
 * they see. It is removed by who knows one of them: what the nodes wrote stands at both, and what
 * the device wrote on the other side does not count. */
static void test_both_sides_of_a_removed_fork(void **state)
{
    uint32_t forked = 0;
    (void)state;
    story(3);
    lab.forks = true;
    write_key(ONE, MSY_INTENT_PUT);
    tell_all();
    lab.replicas[LATE].prng = lab.replicas[BAD].prng;
    take_store(LATE, &lab.replicas[BAD]);
    lab_reopen(&lab, BAD);
    forked = lab.model.count;
    write_key(BAD, MSY_INTENT_PUT);
    write_key(LATE, MSY_INTENT_PUT);
    const uint32_t second = forked + 1;
    assert_memory_equal(&lab.model.changes[forked].parsed.header.actor,
                        &lab.model.changes[second].parsed.header.actor, sizeof(struct msy_actor));
    lab_deliver(&lab, FOUNDER, &forked, 1, LAB_SINGLY);
    lab_deliver(&lab, OTHER, &second, 1, LAB_SINGLY);
    write_key(OTHER, MSY_INTENT_PUT);
    decide(FOUNDER, BAD, OUT, MSY_RULES_LEVEL_OTHERS, false);
    write_key(FOUNDER, MSY_INTENT_PUT);
    assert_int_equal(lives_at_last(), 2); /* Of two who had not seen each other. */
    assert_true(model_set_has(&lab.replicas[ONE].holes, second));
    assert_false(model_set_has(&lab.replicas[ONE].holes, forked));
    end();
}

/* Two copies of a machine draw the same random numbers. One begins an epoch, and the other hears of
 * it before it writes: it must not begin the same epoch again. */
static void test_a_copy_does_not_begin_an_epoch_that_it_knows(void **state)
{
    (void)state;
    story(8);
    lab.replicas[LATE].prng = lab.replicas[BAD].prng;
    take_store(LATE, &lab.replicas[BAD]);
    lab_reopen(&lab, BAD);
    const uint32_t first = lab.model.count;
    write_key(BAD, MSY_INTENT_PUT);
    tell(LATE);
    write_key(LATE, MSY_INTENT_PUT);
    assert_memory_not_equal(&lab.model.changes[first].parsed.header.actor,
                            &lab.model.changes[first + 1].parsed.header.actor,
                            sizeof(struct msy_actor));
    assert_int_equal(lives_at_last(), 1);
    end();
}

/* A device kills a value without naming it as a cause, and is removed. One node got the kill before
 * the value, another after it, a third one between the removal and the value: as the kill does not
 * count, all show the value. */
static void test_a_kill_without_cause_does_not_count_either(void **state)
{
    (void)state;
    story(5);
    write_key(ONE, MSY_INTENT_PUT);
    const uint32_t value = lab.model.count - 1;
    const uint32_t kill = (uint32_t)lie(value);
    decide(FOUNDER, LATE, OUT, MSY_RULES_LEVEL_OTHERS, false);
    const uint32_t removal = lab.model.count - 1;
    const uint32_t orders[][3] = {
        {kill, value, removal}, {value, kill, removal}, {removal, kill, value}};
    for (uint32_t i = 0; i < 3; i++) {
        lab_deliver(&lab, OTHER + i, orders[i], 3, LAB_SINGLY);
        (void)learn_holes(OTHER + i);
    }
    assert_int_equal(lives_at_last(), 1);
    end();
}

static void add_at(uint32_t replica, int64_t number)
{
    static struct lab_request request;
    const char *key = "k";
    memset(&request, 0, sizeof request);
    request.ops_count = 1;
    request.ops[0].type = MSY_INTENT_ADD;
    request.ops[0].collection = LAB_COUNTER;
    lab_path(&request.ops[0], &key, 1);
    lab_payload_int(&lab, &request.ops[0], number);
    lab.now_ms += 1000;
    lab_commit(&lab, replica, &request, 1);
}

/* A reset that says up to which number it takes an actor's increments off, and builds on none. */
static uint32_t reset_by_number(uint32_t added)
{
    const struct msy_change *change = &lab.model.changes[added].parsed;
    struct msy_buf payload;
    msy_buf_init(&payload, &lab.alloc, 1024);
    assert_int_equal(msy_mp_put_array(&payload, 1), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_array(&payload, 4), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_bin(&payload, msy_bytes(change->header.actor.id, 16)), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&payload, change->header.seq), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&payload, 5), MESHSYNC_OK);
    assert_int_equal(msy_mp_put_uint(&payload, 0), MESHSYNC_OK);
    const struct faulty what = {.collection = change->collections[change->ops[0].collection],
                                .path = change->ops[0].path,
                                .payload = msy_buf_bytes(&payload),
                                .kind = MSY_OP_RESET};
    const int32_t at = sign_faulty(&what);
    msy_buf_fini(&payload);
    return (uint32_t)at;
}

/* A device that was removed adds to a counter, and so does a copy of it under the same number. A
 * faulty member resets the counter up to that number, having seen neither. Whether the copy was
 * known when the reset came makes no difference. */
static void test_a_reset_by_number_before_a_fork_is_known(void **state)
{
    (void)state;
    story(7);
    lab.forks = true;
    add_at(BAD, 1);
    tell_all();
    decide(FOUNDER, BAD, OUT, MSY_RULES_LEVEL_OTHERS, false);
    const uint32_t removal = lab.model.count - 1;
    lab.replicas[LATE].prng = lab.replicas[BAD].prng;
    take_store(LATE, &lab.replicas[BAD]);
    lab_reopen(&lab, BAD);
    const uint32_t first = lab.model.count;
    add_at(BAD, 5);
    add_at(LATE, 7);
    const uint32_t second = first + 1;
    assert_memory_equal(&lab.model.changes[first].parsed.header.actor,
                        &lab.model.changes[second].parsed.header.actor, sizeof(struct msy_actor));
    const uint32_t reset = reset_by_number(first);
    const uint32_t orders[][4] = {{removal, first, reset, second},
                                  {removal, second, reset, first},
                                  {removal, first, second, reset}};
    for (uint32_t i = 0; i < 3; i++) {
        lab_deliver(&lab, i, orders[i], 4, LAB_SINGLY);
        (void)learn_holes(i);
        lab_check_verify(&lab, i);
    }
    end();
}

/* A device is restored from a backup, goes on from there, and is removed by somebody who knows only
 * what came before the backup and what it wrote since. What it had written in between does not
 * count, and the change on which both go on does. */
static void test_a_removal_of_a_restored_device(void **state)
{
    (void)state;
    story(6);
    const uint32_t first = lab.model.count;
    write_key(BAD, MSY_INTENT_PUT);
    back_up(BAD);
    write_key(BAD, MSY_INTENT_PUT);
    write_key(BAD, MSY_INTENT_PUT);
    take_store(BAD, &backup);
    write_key(BAD, MSY_INTENT_PUT);
    tell(OTHER);
    const uint32_t known[2] = {first, first + 3};
    lab_deliver(&lab, FOUNDER, known, 2, LAB_SINGLY);
    decide(FOUNDER, BAD, OUT, MSY_RULES_LEVEL_OTHERS, false);
    tell(OTHER);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(model_set_has(&lab.replicas[OTHER].holes, first + i), i == 1 || i == 2);
    }
    assert_int_equal(lives_at_last(), 1);
    end();
}

static struct msy_rules_answer answer_at(uint32_t replica, uint32_t device)
{
    rules_make(&lab, &lab.replicas[replica].accepted, without);
    const struct msy_rules_answer answer = rules_now(device);
    rules_end();
    check_answers(replica);
    return answer;
}

/* The items in their number-th order. */
static void permute(uint32_t *items, uint32_t count, uint32_t number)
{
    for (uint32_t left = count; left > 1; left--) {
        const uint32_t at = number % left;
        const uint32_t kept = items[left - 1];
        number /= left;
        items[left - 1] = items[at];
        items[at] = kept;
    }
}

/* Two administrators remove each other at the same time, and one of them somebody else: both stay,
 * and that removal stands. The founder then removes the one, without having heard of what it had
 * decided: so this decides nothing any more, and who was removed is back. Whoever hears of it in
 * another order gives the same answers. */
static void test_administrators_remove_each_other(void **state)
{
    enum { ORDERS = 24 };
    (void)state;
    for (uint32_t order = 0; order < ORDERS; order++) {
        uint32_t changes[4] = {0};
        story(4);
        decide(FOUNDER, ONE, MSY_ACTIONS_ALL, 2, false);
        decide(FOUNDER, OTHER, MSY_ACTIONS_ALL, 2, false);
        for (uint32_t i = ONE; i < PEOPLE; i++) {
            tell(i);
        }
        changes[0] = lab.model.count;
        decide(ONE, OTHER, OUT, MSY_RULES_LEVEL_OTHERS, false);
        decide(OTHER, ONE, OUT, MSY_RULES_LEVEL_OTHERS, false);
        decide(ONE, BAD, OUT, MSY_RULES_LEVEL_OTHERS, false);
        tell(BAD);
        assert_true(answer_at(BAD, ONE).member && answer_at(BAD, OTHER).member);
        assert_false(answer_at(BAD, BAD).member);
        decide(FOUNDER, ONE, OUT, MSY_RULES_LEVEL_OTHERS, false);
        const uint32_t count = lab.model.count - changes[0];
        assert_int_equal(count, 4);
        for (uint32_t i = 1; i < count; i++) {
            changes[i] = changes[0] + i;
        }
        permute(changes, count, order);
        lab_deliver(&lab, LATE, changes, count, order % 2 == 0 ? LAB_SINGLY : LAB_TOGETHER);
        (void)learn_holes(LATE);
        tell_all();
        check();
        assert_false(answer_at(LATE, ONE).member);
        assert_true(answer_at(LATE, OTHER).member && answer_at(LATE, BAD).member);
        end();
    }
}

static int setup_upgraded(void **state)
{
    (void)state;
    memset(&reached, 0, sizeof reached);
    lab.version = 1;
    lab_open(&lab, "build/tests/laws/test_revocation");
    lab_remember_signatures(&lab);
    return 0;
}

static int setup(void **state)
{
    (void)state;
    lab.version = 2;
    lab_open(&lab, "build/tests/laws/test_revocation");
    lab_remember_signatures(&lab);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lab_close(&lab);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_only_it_deleted_is_back_everywhere),
        cmocka_unit_test(test_what_somebody_deleted_after_it_stays_deleted),
        cmocka_unit_test(test_both_sides_of_a_removed_fork),
        cmocka_unit_test(test_a_copy_does_not_begin_an_epoch_that_it_knows),
        cmocka_unit_test(test_a_kill_without_cause_does_not_count_either),
        cmocka_unit_test(test_a_reset_by_number_before_a_fork_is_known),
        cmocka_unit_test(test_a_removal_of_a_restored_device),
        cmocka_unit_test(test_administrators_remove_each_other),
        cmocka_unit_test(test_worlds),
        cmocka_unit_test(test_each_rule_is_missed)};
    const struct CMUnitTest upgraded[] = {cmocka_unit_test(test_worlds)};
    return cmocka_run_group_tests(tests, setup, teardown) +
           cmocka_run_group_tests(upgraded, setup_upgraded, teardown);
}
