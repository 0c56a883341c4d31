/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checks undo against a simple model, through the public API. The model's state is the replay of
 * the commits that are in effect, and an undo disables commits while it is in effect itself. Two
 * synced nodes commit and undo at random, and both must match the model after each step.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>
#include <meshsync/sim.h>

#include "tries.h"

enum {
    SEED_BASE = 51000,
    SCHEDULES_DEFAULT = 60,
    NODES = 2,
    STEPS = 30,
    TXN_OPS = 3,
    STEP_MS = 20,
    TTL_MS = 1500, /* Some values expire during a history, and a tick then deletes them. */
    TEXT_BYTES = 2 * MESHSYNC_TOKEN_BYTES_MAX
};
#define START_MS UINT64_C(1780000000000)
#define OK(call) check((call), #call)

static const struct {
    const char *name;
    meshsync_collection_type type;
    meshsync_view view;
} collections[] = {
    {"lww", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW}, {"mv", MESHSYNC_REGISTER, MESHSYNC_VIEW_MV},
    {"max", MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX}, {"min", MESHSYNC_REGISTER, MESHSYNC_VIEW_MIN},
    {"sum", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW},  {"set", MESHSYNC_SET, MESHSYNC_VIEW_LWW},
    {"map", MESHSYNC_MAP, MESHSYNC_VIEW_LWW}};
enum { COLLECTIONS = sizeof collections / sizeof collections[0] };

/* Each letter is one part of a path. In maps, the field "n" is a counter. */
static const char *const paths[] = {"a", "b", "ax", "ay", "bx", "axp", "an", "axn"};
enum { PATHS = sizeof paths / sizeof paths[0], KEY_PATHS = 2, SET_PATHS = 5 };

/* ---- The model ---- */

enum verb { PUT, ADD, INSERT, DELETE };
struct op {
    enum verb verb;
    uint32_t collection, path;
    int64_t number;
    uint64_t due_ms; /* 0: never. */
};

struct commit {
    struct op ops[TXN_OPS * PATHS];
    uint32_t ops_count;
    uint64_t targets;       /* Of an undo: a bit for each earlier commit, */
    const char *collection; /* within this collection */
    char key;               /* and key; NULL and 0: all. */
    uint32_t node;
    uint64_t ms;
    char version[TEXT_BYTES];
};

struct cell {
    bool exists;
    int64_t number;
    uint64_t due_ms;
};
struct state {
    struct cell cells[COLLECTIONS][PATHS];
};

static struct {
    meshsync_sim *sim;
    meshsync_space *spaces[NODES];
    meshsync_error error;
    uint64_t seed;
    uint32_t focus; /* The collection of most ops, so that they meet. */
    bool expiring;  /* Some value has a short time to live. */
    struct commit commits[STEPS + 1];
    uint32_t count;
    char story[1 << 14];
} world;

static struct {
    uint64_t undos, of_undos, restored, hidden, left;
} reached;

static bool within(uint32_t path, uint32_t top)
{
    return strncmp(paths[path], paths[top], strlen(paths[top])) == 0;
}

static bool is_counter(uint32_t collection, uint32_t path)
{
    return collections[collection].type == MESHSYNC_COUNTER || strchr(paths[path], 'n') != NULL;
}

static void apply(struct state *state, const struct op *op)
{
    struct cell *cells = state->cells[op->collection];
    for (uint32_t i = 0; i < PATHS; i++) {
        const bool replaced = within(i, op->path) && op->verb != ADD;
        const bool becomes_map = i != op->path && within(op->path, i) && op->verb != DELETE;
        if (replaced || becomes_map) {
            cells[i] = (struct cell){.exists = false};
        }
    }
    if (op->verb != DELETE) {
        cells[op->path] = (struct cell){true, cells[op->path].number + op->number, op->due_ms};
    }
}

static bool in_scope(const struct commit *undo, const struct op *op)
{
    return (undo->collection == NULL || undo->collection == collections[op->collection].name) &&
           (undo->key == 0 || undo->key == paths[op->path][0]);
}

/* The commits that are off at the key of an op, among the first `count`. */
static uint64_t off_at(const struct op *op, uint32_t count)
{
    uint64_t off = 0;
    for (uint32_t i = count; i > 0; i--) {
        if ((off >> (i - 1) & 1) == 0 && in_scope(&world.commits[i - 1], op)) {
            off |= world.commits[i - 1].targets;
        }
    }
    return off;
}

static uint64_t now_ms(void)
{
    return START_MS + meshsync_sim_now_us(world.sim) / 1000;
}

static struct state replay(uint32_t count)
{
    struct state state;
    memset(&state, 0, sizeof state);
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t k = 0; k < world.commits[i].ops_count; k++) {
            const struct op *op = &world.commits[i].ops[k];
            if ((off_at(op, count) >> i & 1) == 0) {
                apply(&state, op);
            }
        }
    }
    for (uint32_t i = 0; i < COLLECTIONS * PATHS; i++) {
        struct cell *cell = &state.cells[i / PATHS][i % PATHS];
        if (cell->due_ms != 0 && cell->due_ms <= now_ms()) {
            *cell = (struct cell){.exists = false};
        }
    }
    return state;
}

/* ---- The nodes ---- */

__attribute__((format(printf, 1, 2))) static void say(const char *format, ...)
{
    const size_t len = strlen(world.story);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(world.story + len, sizeof world.story - len, format, args);
    va_end(args);
}

static void expect(bool holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "%s\nrepeat: MESHSYNC_SEED=%llu MESHSYNC_SCHEDULES=1\n", world.story,
                      (unsigned long long)world.seed);
        fail_msg("%s", what);
    }
}

static void check(meshsync_status status, const char *call)
{
    if (status != MESHSYNC_OK) {
        say("%s: %s", meshsync_strerror(status), world.error.message);
    }
    expect(status == MESHSYNC_OK, call);
}

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(world.sim, bound);
}

static meshsync_path path_of(uint32_t path, meshsync_bytes parts[3])
{
    const size_t count = strlen(paths[path]);
    for (size_t i = 0; i < count; i++) {
        parts[i] = (meshsync_bytes){(const uint8_t *)paths[path] + i, 1};
    }
    return (meshsync_path){parts, count};
}

static uint32_t paths_in(uint32_t collection)
{
    const meshsync_collection_type type = collections[collection].type;
    return type == MESHSYNC_MAP ? PATHS : type == MESHSYNC_SET ? SET_PATHS : KEY_PATHS;
}

static void compare(uint32_t node)
{
    const struct state state = replay(world.count);
    meshsync_snapshot *snapshot = NULL;
    OK(meshsync_snapshot_open(world.spaces[node], &snapshot, &world.error));
    for (uint32_t c = 0; c < COLLECTIONS; c++) {
        for (uint32_t p = 0; p < paths_in(c); p++) {
            const struct cell *cell = &state.cells[c][p];
            meshsync_entry entry = {.kind = 0};
            meshsync_bytes parts[3];
            const meshsync_path path = path_of(p, parts);
            const meshsync_status status =
                meshsync_get(snapshot, collections[c].name, &path, &entry, &world.error);
            OK(status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status);
            const bool exists = status == MESHSYNC_OK && entry.kind != 3; /* 3: a container. */
            const int64_t number = exists && entry.kind != 2 ? entry.value.integer : 0;
            if (exists != cell->exists || number != cell->number ||
                (exists && entry.siblings_count > 1)) {
                say("node %u, %s %s: exists %d, %lld, %u siblings; model: exists %d, %lld", node,
                    collections[c].name, paths[p], exists, (long long)number, entry.siblings_count,
                    cell->exists, (long long)cell->number);
                expect(false, "the state differs from the model");
            }
        }
    }
    meshsync_snapshot_close(snapshot);
}

/* Lets both nodes get everything, and ends away from the instant at which a value expires. */
static void sync_nodes(uint64_t ms)
{
    OK(meshsync_sim_run_for(world.sim, ms + STEP_MS - now_ms() % STEP_MS));
    for (uint32_t node = 0; node < NODES; node++) {
        compare(node);
    }
}

/* ---- Commits ---- */

/* The log has a delete only for what it found: for a whole subtree if that had an older value, and
 * otherwise for each counter. A transaction touches a map or set once, or one path repeatedly. */
static void note_delete(struct commit *commit, const struct state *state, struct op op)
{
    const struct cell *cells = state->cells[op.collection];
    const uint32_t top = op.path;
    for (uint32_t i = 0; i < PATHS; i++) {
        if (within(i, top) && cells[i].exists && !is_counter(op.collection, i)) {
            commit->ops[commit->ops_count++] = op;
            return;
        }
    }
    for (op.path = 0; op.path < PATHS; op.path++) {
        if (within(op.path, top) && cells[op.path].exists) {
            commit->ops[commit->ops_count++] = op;
        }
    }
}

static void write_op(meshsync_txn *txn, const struct op *op)
{
    static const char *const verbs[] = {"put", "add", "insert", "delete"};
    const char *name = collections[op->collection].name;
    const meshsync_value value = meshsync_value_int(op->number);
    meshsync_bytes parts[3];
    const meshsync_path path = path_of(op->path, parts);
    say(" %s %s %s %lld%s;", verbs[op->verb], name, paths[op->path], (long long)op->number,
        op->due_ms != 0 ? " ttl" : "");
    if (op->verb == PUT) {
        OK(meshsync_txn_set_due(txn, op->due_ms, &world.error));
        OK(meshsync_txn_put(txn, name, &path, &value, NULL, &world.error));
    } else if (op->verb == ADD) {
        OK(meshsync_txn_add(txn, name, &path, op->number, &world.error));
    } else if (op->verb == INSERT) {
        OK(meshsync_txn_set_add(txn, name, parts[0], parts[1], &world.error));
    } else if (collections[op->collection].type == MESHSYNC_SET && op->path >= KEY_PATHS) {
        OK(meshsync_txn_set_remove(txn, name, parts[0], parts[1], &world.error));
    } else {
        OK(meshsync_txn_delete(txn, name, &path, NULL, &world.error));
    }
}

static struct op draw_op(void)
{
    struct op op = {.collection = draw(5) > 0 ? world.focus : draw(COLLECTIONS), .verb = DELETE};
    const meshsync_collection_type type = collections[op.collection].type;
    op.path = draw(paths_in(op.collection));
    if (draw(4) == 0 || (paths_in(op.collection) > KEY_PATHS && op.path < KEY_PATHS)) {
        return op;
    }
    if (type == MESHSYNC_SET) {
        op.verb = INSERT;
    } else if (is_counter(op.collection, op.path)) {
        op.verb = ADD;
        op.number = (int64_t)(1 + draw(3)) * (draw(3) == 0 ? -1 : 1);
    } else {
        op.verb = PUT;
        op.number = 1 + draw(5); /* Few, so that equal values meet. */
        if (world.expiring && type == MESHSYNC_REGISTER && draw(2) == 0) {
            op.due_ms = now_ms() - now_ms() % STEP_MS + TTL_MS + STEP_MS * 3 / 4;
        }
    }
    return op;
}

static void commit_some(struct commit *commit)
{
    struct state state = replay(world.count);
    meshsync_txn *txn = NULL;
    meshsync_token token;
    uint32_t nested = 0; /* A bit for each map and set that it has touched. */
    OK(meshsync_txn_begin(world.spaces[commit->node], &txn, &world.error));
    for (uint32_t count = draw(2) == 0 ? 1 : 1 + draw(TXN_OPS); count > 0; count--) {
        const struct op op = draw_op();
        const uint32_t before = commit->ops_count;
        const uint32_t key = 1U << (2 * op.collection + (paths[op.path][0] == 'b' ? 1 : 0));
        if (op.verb != DELETE) {
            commit->ops[commit->ops_count++] = op;
        } else if ((nested & key) == 0) {
            note_delete(commit, &state, op);
        }
        if (commit->ops_count > before) {
            nested |= paths_in(op.collection) > KEY_PATHS ? key : 0;
            write_op(txn, &op);
            apply(&state, &op);
        }
    }
    OK(meshsync_txn_commit(txn, NULL, &token, &world.error));
    expect((token.len > 0) == (commit->ops_count > 0), "a commit has a version");
    meshsync_token_format(&token, commit->version);
    world.count += token.len > 0 ? 1 : 0;
}

/* ---- Undos ---- */

struct drawn {
    meshsync_undo_selection selection;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    char since[32], until[32];
};

static void draw_selection(struct commit *undo, struct drawn *drawn)
{
    meshsync_undo_selection *selection = &drawn->selection;
    const uint32_t back = draw(2) == 0 && world.count > 3 ? 3 : world.count;
    const uint32_t first = world.count - 1 - draw(back);
    const uint32_t how = draw(10);
    const uint32_t by = how > 5 && draw(3) == 0 ? draw(NODES) : NODES;
    const uint32_t end = how == 9 ? first + 1 + draw(world.count - first) : world.count;
    if (how <= 5) {
        selection->commit = world.commits[first].version;
    } else if (how <= 7) {
        selection->to = world.commits[first].version;
    } else {
        (void)snprintf(drawn->since, sizeof drawn->since, "time:%llu",
                       (unsigned long long)world.commits[first].ms);
        (void)snprintf(drawn->until, sizeof drawn->until, "time:%llu",
                       (unsigned long long)world.commits[end].ms);
        selection->since = drawn->since;
        selection->until = how == 9 ? drawn->until : NULL;
    }
    if (by < NODES) {
        OK(meshsync_sim_node_id(world.sim, by, drawn->device));
        selection->device = drawn->device;
    }
    say(" undo");
    for (uint32_t i = first + (selection->to != NULL ? 1 : 0); i < (how <= 5 ? first + 1 : end);
         i++) {
        if (by == NODES || world.commits[i].node == by) {
            undo->targets |= UINT64_C(1) << i;
            say(" %u", i);
        }
    }
    undo->collection = draw(8) == 0 ? collections[world.focus].name : NULL;
    undo->key = (char)(draw(8) == 0 ? 'a' : 0);
    selection->collection = undo->collection;
    selection->prefix = (meshsync_bytes){(const uint8_t *)&undo->key, undo->key != 0 ? 1 : 0};
    say("%s%s", undo->collection != NULL ? " in the collection" : "", undo->key ? " at a" : "");
}

/* Does the undo at hand switch any op on or off? */
static bool switches(void)
{
    bool any = false;
    for (uint32_t i = 0; i < world.count; i++) {
        for (uint32_t k = 0; k < world.commits[i].ops_count; k++) {
            const struct op *op = &world.commits[i].ops[k];
            any = any || ((off_at(op, world.count) ^ off_at(op, world.count + 1)) >> i & 1) != 0;
        }
    }
    return any;
}

static void check_report(const meshsync_undo_report *report, const struct state *before,
                         const struct state *after)
{
    uint64_t changed = 0;
    uint64_t values = 0; /* That came back. Whether a counter's numbers did is not plain. */
    uint64_t counters = 0;
    for (uint32_t i = 0; i < COLLECTIONS * PATHS; i++) {
        const struct cell *was = &before->cells[i / PATHS][i % PATHS];
        const struct cell *is = &after->cells[i / PATHS][i % PATHS];
        if (was->exists != is->exists || was->number != is->number || was->due_ms != is->due_ms) {
            changed += 1;
            *(is_counter(i / PATHS, i % PATHS) ? &counters : &values) += is->exists ? 1 : 0;
        }
    }
    say(" -> changed %llu, restored %llu, left %llu, commits %llu",
        (unsigned long long)report->changed, (unsigned long long)report->restored,
        (unsigned long long)report->left, (unsigned long long)report->commits);
    expect(report->changed == changed, "changed counts the paths that read differently");
    expect(report->restored >= values && report->restored <= values + counters,
           "restored counts the paths where something came back");
    expect(report->lost == 0 || world.expiring, "nothing is lost");
    expect(report->commits > 0 || !switches(), "an undo that switches something is recorded");
    reached.restored += report->restored;
    reached.left += report->left;
    reached.hidden += report->commits > 0 && changed == 0 ? 1 : 0;
}

static void undo_some(struct commit *undo)
{
    struct drawn drawn = {.selection = {.size = sizeof drawn.selection, .dry_run = 1}};
    meshsync_undo_report dry = {.size = sizeof dry};
    meshsync_undo_report report = {.size = sizeof report};
    meshsync_space *space = world.spaces[undo->node];
    draw_selection(undo, &drawn);
    const struct state before = replay(world.count);
    const struct state after = replay(world.count + 1);
    OK(meshsync_undo(space, &drawn.selection, &dry, &world.error));
    drawn.selection.dry_run = 0;
    OK(meshsync_undo(space, &drawn.selection, &report, &world.error));
    const bool whole = undo->collection == NULL && undo->key == 0 && !world.expiring;
    expect(!whole || report.changes == (uint64_t)__builtin_popcountll(undo->targets),
           "changes counts the selected commits");
    expect(dry.commits == 0 && dry.changes == report.changes && dry.changed == report.changed &&
               dry.restored == report.restored && dry.left == report.left,
           "a dry run reports the same");
    world.count += 1;
    compare(undo->node);
    world.count -= 1;
    check_report(&report, &before, &after);
    meshsync_token_format(&report.version, undo->version);
    reached.undos += 1;
    for (uint32_t i = 0; i < world.count; i++) {
        reached.of_undos += (undo->targets >> i & 1) != 0 && world.commits[i].targets != 0 ? 1 : 0;
    }
    world.count += report.commits > 0 ? 1 : 0; /* One that wrote nothing has no effect. */
    if (draw(4) == 0) {
        OK(meshsync_undo(space, &drawn.selection, &report, &world.error));
        expect(report.commits == 0 && report.changed == 0, "a repeated undo does nothing");
    }
}

/* ---- Histories ---- */

static void begin(uint64_t seed)
{
    meshsync_sim_options options;
    memset(&world, 0, sizeof world);
    world.seed = seed;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = seed;
    options.nodes_count = NODES;
    options.unix_ms = START_MS;
    options.latency_us_max = 500;
    options.commit_us_max = 200;
    OK(meshsync_sim_new(&options, &world.sim, &world.error));
    OK(meshsync_sim_begin(world.sim, NULL, 0, &world.error));
    for (uint32_t i = 0; i < NODES; i++) {
        meshsync_node *node = NULL;
        OK(meshsync_sim_node(world.sim, i, &node, &world.error));
        OK(meshsync_space_find(node, "sim", &world.spaces[i], &world.error));
    }
    for (uint32_t i = 0; i < COLLECTIONS; i++) {
        OK(meshsync_collection_create(world.spaces[0], collections[i].name, collections[i].type,
                                      collections[i].view, NULL, 0, &world.error));
    }
    world.focus = draw(3) == 0 ? draw(COLLECTIONS) : COLLECTIONS - 1 - draw(4);
    world.expiring = collections[world.focus].type == MESHSYNC_REGISTER && draw(2) == 0;
}

/* The space is upgraded to version 2 before `upgrade_step`, and to 3 before `third_step`. */
static void play(uint64_t seed, uint32_t upgrade_step, uint32_t third_step)
{
    begin(seed);
    const uint32_t writers = 1 + draw(NODES);
    for (uint32_t step = 0; step < STEPS; step++) {
        if (step == upgrade_step) {
            say("upgrade\n");
            OK(meshsync_space_upgrade(world.spaces[0], MESHSYNC_UPGRADE_ANYWAY, &world.error));
        }
        if (step == third_step) {
            say("upgrade to version 3\n");
            OK(meshsync_sim_settle(world.sim, 60000, &world.error));
            OK(meshsync_space_upgrade_to(world.spaces[0], 3, MESHSYNC_UPGRADE_ANYWAY,
                                         &world.error));
        }
        if (step == 0 || step == upgrade_step || step == third_step) {
            OK(meshsync_sim_settle(world.sim, 60000, &world.error));
        }
        sync_nodes(world.expiring && draw(4) == 0 ? 50 * STEP_MS : STEP_MS);
        struct commit *commit = &world.commits[world.count];
        *commit = (struct commit){.node = draw(writers), .ms = now_ms()};
        say("%u at node %u:", world.count, commit->node);
        if (world.count < 2 || draw(2) == 0) {
            commit_some(commit);
        } else {
            undo_some(commit);
        }
        say("\n");
    }
    sync_nodes(STEP_MS);
    /* A tick may just have deleted an expired value, which takes one more step to arrive. */
    if (world.expiring && meshsync_sim_converged(world.sim, NULL) != MESHSYNC_OK) {
        sync_nodes(0);
    }
    OK(meshsync_sim_converged(world.sim, &world.error));
    meshsync_sim_free(world.sim);
}

static void play_all(uint32_t upgrade_step, uint32_t third_step)
{
    uint64_t count = number_of("MESHSYNC_SCHEDULES", SCHEDULES_DEFAULT);
    const uint64_t base = number_of("MESHSYNC_SEED", SEED_BASE);
    memset(&reached, 0, sizeof reached);
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        play(base + i, upgrade_step, third_step);
    }
    print_message("%llu undos, %llu of undos, %llu without visible effect; %llu paths restored, "
                  "%llu left\n",
                  (unsigned long long)reached.undos, (unsigned long long)reached.of_undos,
                  (unsigned long long)reached.hidden, (unsigned long long)reached.restored,
                  (unsigned long long)reached.left);
    assert_true(count < 10 || (reached.of_undos > 0 && reached.hidden > 0 && reached.left > 0));
}

static void test_space_version_1(void **state)
{
    (void)state;
    play_all(STEPS, STEPS);
}

static void test_space_version_2(void **state)
{
    (void)state;
    play_all(0, STEPS);
}

static void test_across_an_upgrade(void **state)
{
    (void)state;
    play_all(STEPS / 2, STEPS);
}

static void test_space_version_3(void **state)
{
    (void)state;
    play_all(STEPS, 0);
}

static void test_across_both_upgrades(void **state)
{
    (void)state;
    play_all(STEPS / 4, 2 * STEPS / 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_space_version_1), cmocka_unit_test(test_space_version_2),
        cmocka_unit_test(test_across_an_upgrade), cmocka_unit_test(test_space_version_3),
        cmocka_unit_test(test_across_both_upgrades)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
