/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that sites which edit one row in random schedules read what cell_oracle.h expects, with
 * restores, wrong clocks, expiry, undo, writes from before the upgrade, erasure, revocation, rules
 * and changes of columns. Only bundles connect the sites, so that each one's past is known. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meshsync/bundle.h>
#include <meshsync/erase.h>
#include <meshsync/rules.h>
#include <meshsync/sim.h>
#include <meshsync/table.h>
#include <meshsync/version.h>

#include "sim/cell_oracle.h"
#include "tries.h"
#include "unit/api/api_kit.h"

enum { SITES_MAX = 5, STEPS = 80, UPGRADE_STEP = 12, SETTLE_MS = 600000, FORBIDDEN = 3 };
#define DAY_MS INT64_C(86400000)
#define KEY meshsync_bytes_of("k")
#define EXPECT(holds, fault) ((holds) ? (void)0 : report_fault(fault))

struct site {
    event_set known;
    uint32_t node; /* Its number in the simulation, or 0 if that is the site's. */
    bool upgraded; /* True if it knows that the space has stamps. */
};

struct reading {
    bool exists;
    int64_t shown[CELLS];
    unsigned listed[CELLS]; /* One bit for each value. */
    uint64_t due_ms;
    uint32_t siblings;
};

/* What a schedule includes. */
static struct {
    uint64_t seed;
    uint32_t sites;
    bool deletes, erases, ahead, upgrades, lags, alters, rules, revokes;
} plan;

static struct {
    uint64_t conflicts, edits, undos, refusals, hidden, expired, reverted;
} counts;

static meshsync_error error;
static meshsync_sim *sim;
static struct site sites[SITES_MAX], backups[SITES_MAX];
static int events_count, step;
static int64_t start_ms;
static bool erased;
static event_set checked; /* What the site knew that was checked last. */
static struct reading latest;
static const char *const names[CELLS] = {NULL, "a", "b", "c"};

static void report_fault(const char *fault)
{
    for (int i = 0; i < events_count; i++) {
        const struct event *event = &events[i];
        print_message("%2d: site %u, past %llx, basis %llx, undoes %d, sets", i, event->site,
                      (unsigned long long)event->past, (unsigned long long)event->basis,
                      event->undone);
        for (int cell = 0; cell < CELLS; cell++) {
            print_message((event->wrote >> cell & 1) != 0 ? " %lld" : " -",
                          (long long)event->values[cell]);
        }
        print_message(", time %llx\n", (unsigned long long)event->time);
    }
    for (int cell = 1; cell < CELLS; cell++) {
        print_message("read %s = %lld, of the values %#x\n", names[cell],
                      (long long)latest.shown[cell], latest.listed[cell]);
    }
    print_message("excluded %llx\n", (unsigned long long)excluded);
    fail_msg("seed %llu, step %d, events %llx: %s", (unsigned long long)plan.seed, step,
             (unsigned long long)checked, fault);
}

static uint32_t draw(uint32_t bound)
{
    return (uint32_t)meshsync_sim_draw(sim, bound);
}

static meshsync_node *node_of(uint32_t site)
{
    meshsync_node *node = NULL;
    API_OK(meshsync_sim_node(sim, sites[site].node != 0 ? sites[site].node : site, &node, &error));
    return node;
}

static meshsync_space *space_of(uint32_t site)
{
    meshsync_space *space = NULL;
    API_OK(meshsync_space_find(node_of(site), "sim", &space, &error));
    return space;
}

/* Declares the first `count` columns, or none. */
static meshsync_table *table_of(uint32_t site, size_t count, const char *type_of_b)
{
    meshsync_column columns[CELLS - 1];
    meshsync_table *table = NULL;
    for (size_t i = 0; i < count; i++) {
        columns[i].name = names[i + 1];
        API_OK(meshsync_type_parse(i == 1 ? type_of_b : "i8", &columns[i].type, &error));
    }
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = columns,
                                            .columns_count = count,
                                            .create = step == 0,
                                            .widen = strcmp(type_of_b, "i8") == 0};
    API_OK(meshsync_table_open(space_of(site), "t", &options, &table, &error));
    return table;
}

/* ---- Reading ---- */

static void cells_of(const meshsync_table_row *row, int64_t *values)
{
    memset(values, 0, CELLS * sizeof *values);
    for (size_t i = 0; i < row->cells_count; i++) {
        const char letter = row->cells[i].name[0];
        values[letter == 'z' ? CELLS - 1 : letter - 'a' + 1] = row->cells[i].integer;
    }
}

static struct reading read_row(uint32_t site, const char *at)
{
    const meshsync_bytes key = KEY;
    const meshsync_path path = {&key, 1};
    struct reading read = {.exists = false};
    meshsync_table *table = table_of(site, 0, "");
    meshsync_table_row row = {.size = sizeof row};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.siblings_count = 0};
    API_OK(at == NULL ? meshsync_snapshot_open(space_of(site), &snapshot, &error)
                      : meshsync_snapshot_open_at(space_of(site), at, &snapshot, &error));
    const meshsync_status status = meshsync_table_get(table, snapshot, key, &row, &error);
    EXPECT(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND, error.message);
    read.exists = status == MESHSYNC_OK;
    if (read.exists) {
        cells_of(&row, read.shown);
        API_OK(meshsync_get(snapshot, "t", &path, &entry, &error));
        API_OK(meshsync_entry_due(snapshot, &read.due_ms, &error));
    }
    read.siblings = entry.siblings_count;
    for (uint32_t i = 0; i < entry.siblings_count; i++) {
        int64_t values[CELLS];
        meshsync_sibling sibling;
        API_OK(meshsync_get(snapshot, "t", &path, &entry, &error));
        API_OK(meshsync_sibling_at(snapshot, i, &sibling, &error));
        API_OK(meshsync_table_decode(table, snapshot, &path, &sibling, &row, &error));
        cells_of(&row, values);
        for (int cell = 1; cell < CELLS; cell++) {
            read.listed[cell] |= 1u << values[cell];
        }
    }
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
    latest = read;
    return read;
}

static bool breaks_rules(const struct oracle *oracle)
{
    return plan.rules && oracle_shown(oracle, 1) == FORBIDDEN &&
           oracle_shown(oracle, 2) == FORBIDDEN;
}

static void check_reading(const struct reading *read, const struct oracle *oracle)
{
    if (breaks_rules(oracle)) {
        EXPECT(read->shown[1] != FORBIDDEN || read->shown[2] != FORBIDDEN, "a bad row is read");
        counts.hidden += 1;
        return;
    }
    EXPECT(read->exists == (oracle->heads != 0), "the row exists on one side only");
    for (int cell = 1; cell < CELLS; cell++) {
        const unsigned listed = read->listed[cell];
        const bool doubt =
            oracle_is_in_doubt(oracle) || (erased && (oracle->basis & excluded) != 0);
        const event_set copied = oracle_copied(oracle, cell);
        const bool lost = erased && copied != 0;
        const event_set may =
            oracle_with_revived(cell, oracle->may[cell] | oracle_contested(oracle, cell)) |
            (doubt || oracle_may_be_unknown(oracle, cell) ? copied : 0);
        EXPECT(!oracle_is_unknown(oracle, cell) ||
                   (read->siblings > 1 && (listed & oracle_values(cell, copied)) != 0),
               "an unknown cell is not listed");
        /* An erasure may have destroyed the value that an excluded write replaced. */
        EXPECT(read->shown[cell] == oracle_shown(oracle, cell) || (lost && read->siblings > 1),
               "a wrong value is read");
        EXPECT((oracle_values(cell, oracle->must[cell]) & ~listed) == 0 ||
                   (doubt && read->siblings > 1),
               "a concurrent value is lost");
        EXPECT((listed & ~oracle_values(cell, may) &
                (oracle->may[cell] == 0 || lost ? ~1u : ~0u)) == 0,
               "a false conflict is listed");
        counts.reverted += copied != 0;
        counts.conflicts += (listed & (listed - 1)) != 0;
    }
}

static struct oracle check_site(uint32_t site)
{
    const struct oracle oracle = oracle_of(sites[site].known);
    const struct reading read = read_row(site, NULL);
    checked = sites[site].known;
    check_reading(&read, &oracle);
    return oracle;
}

/* ---- Writing ---- */

/* Starts the next event. It counts only once event_commit() was called. */
static struct event *event_begin(uint32_t site, event_set basis)
{
    struct event *event = &events[events_count];
    event_set past = sites[site].known & ~excluded; /* No write replaces an excluded one. */
    EACH (one, sites[site].known & ~excluded) {
        past |= events[one].past;
    }
    *event = (struct event){.past = past,
                            .basis = basis | ONLY(events_count),
                            .undone = NO_EVENT,
                            .time = UINT64_MAX,
                            .site = site};
    return event;
}

static void event_set_cell(struct event *event, int cell, int64_t value)
{
    event->wrote |= 1u << cell;
    event->values[cell] = value;
}

static bool event_breaks_rules(const struct event *event)
{
    const struct oracle after = oracle_of(event->past | ONLY(events_count));
    return breaks_rules(&after);
}

static void event_read_change(struct event *event)
{
    const meshsync_bytes key = KEY;
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    API_OK(meshsync_history_open(space_of(event->site), "t", &(meshsync_path){&key, 1}, &history,
                                 &error));
    API_OK(meshsync_history_next(history, &change, &error));
    event->time = change.hlc;
    memcpy(event->actor, change.actor, sizeof event->actor);
    meshsync_history_close(history);
}

static void event_commit(struct event *event, const meshsync_token *token)
{
    const event_set own = ONLY(events_count++);
    const struct reading read = read_row(event->site, NULL);
    sites[event->site].known |= own;
    meshsync_token_format(token, event->version);
    event_read_change(event);
    event->due_ms = read.due_ms;
    EACH (one, (event->basis | event->dropped) & ~own) { /* It ranks above the replaced rows. */
        event->time = events[one].time >= event->time ? events[one].time + 1 : event->time;
    }
    const struct oracle after = check_site(event->site);
    if (event->wrote != 0) {
        const int64_t due_ms = read.due_ms != 0 ? (int64_t)read.due_ms : INT64_MAX;
        EXPECT(oracle_earliest(oracle_with_revived(EXPIRY, after.may[EXPIRY])) <= due_ms &&
                   due_ms <= oracle_earliest(after.must[EXPIRY]),
               "the expiry time is wrong");
        EXPECT(event->undone != NO_EVENT || read.due_ms == 0 ||
                   oracle_expiring_at(after.must[EXPIRY], 0) == 0,
               "a lasting row expires");
    }
}

/* Writes the cells that `given` has through a handle with the first `columns` of the table. */
static meshsync_status write_row(const struct event *given, size_t columns, meshsync_row_mode mode,
                                 meshsync_token *token)
{
    meshsync_table *table = table_of(given->site, columns, "i4");
    meshsync_cell cells[CELLS];
    meshsync_table_write write = {
        .size = sizeof write, .key = KEY, .cells = cells, .mode = (int32_t)mode};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space_of(given->site), &txn, &error));
    if ((given->wrote & 1u << EXPIRY) != 0) {
        API_OK(given->values[EXPIRY] != 0
                   ? meshsync_txn_set_due(txn, (uint64_t)given->values[EXPIRY], &error)
                   : meshsync_txn_set_ttl(txn, MESHSYNC_TTL_NONE, &error));
    }
    for (int cell = 1; cell < CELLS; cell++) {
        if ((given->wrote >> cell & 1) != 0) {
            cells[write.cells_count++] = given->values[cell] != 0
                                             ? meshsync_cell_int(names[cell], given->values[cell])
                                             : meshsync_cell_null(names[cell]);
        }
    }
    meshsync_status status = meshsync_table_put(table, txn, &write, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_commit(txn, NULL, token, &error);
    } else {
        meshsync_txn_abort(txn);
    }
    meshsync_table_close(table);
    return status;
}

static bool expiry_is_ambiguous(event_set writers)
{
    const event_set lasting = oracle_expiring_at(writers, 0);
    return lasting != 0 && lasting != writers;
}

/* Before the upgrade, a site acts like release 0.5: it rewrites the last writer's whole row. */
static void act_write(uint32_t site, const struct oracle *oracle, bool assigns)
{
    const bool inserts = !sites[site].upgraded || oracle->heads == 0;
    const event_set expiry = oracle_with_revived(EXPIRY, oracle->may[EXPIRY]);
    const size_t columns = plan.alters && sites[site].upgraded && draw(2) == 0 ? 2 : CELLS - 1;
    struct event *event = event_begin(site, inserts ? 0 : oracle->basis);
    struct event given = *event;
    meshsync_token token;
    assigns = !sites[site].upgraded ||
              (assigns && oracle_expiring_at(expiry, oracle_shown(oracle, EXPIRY)) == expiry);
    for (int cell = 0; cell <= (int)columns && assigns; cell++) {
        event_set_cell(&given, cell, oracle_shown(oracle, cell));
    }
    for (uint32_t i = draw(2); i < 2; i++) {
        event_set_cell(&given, 1 + (int)draw((uint32_t)columns), draw(4));
    }
    if (plan.deletes && draw(100) < 15) {
        event_set_cell(&given, EXPIRY, draw(2) == 0 ? 0 : start_ms + (10 + draw(30)) * DAY_MS);
    }
    for (int cell = 0; cell < CELLS; cell++) {
        if ((inserts && assigns) ||
            ((given.wrote >> cell & 1) != 0 &&
             (!assigns || given.values[cell] != oracle_shown(oracle, cell)))) {
            event_set_cell(event, cell, given.values[cell]);
        }
    }
    event->patches = !assigns;
    event->deletes = inserts && oracle->heads != 0;
    if (event->wrote == 0) {
        return;
    }
    const bool keeps = !inserts && (given.wrote & 1u << EXPIRY) == 0;
    const meshsync_status status =
        write_row(&given, columns, assigns ? MESHSYNC_ROW_REPLACE : MESHSYNC_ROW_UPDATE, &token);
    if (status != MESHSYNC_OK) {
        EXPECT(event_breaks_rules(event) || (keeps && expiry_is_ambiguous(expiry)), error.message);
        counts.refusals += 1;
        return;
    }
    EXPECT(!event_breaks_rules(event), "a bad row is written");
    counts.edits += !inserts;
    event_commit(event, &token);
}

/* Sets each cell of the undone write to what the remaining writes give it. Returns false if the
 * outcome is not specified. */
static bool plan_undo(struct event *event, const struct oracle *oracle)
{
    for (int cell = 0; cell < CELLS; cell++) {
        const event_set left = oracle_left_by(cell, event);
        if ((oracle->must[cell] & ONLY(event->undone)) == 0) {
            continue;
        }
        EACH (one, left) {
            /* A deleted value may or may not be listed, and an equal one needs no write. */
            if ((oracle->deleted & ONLY(one)) != 0 ||
                events[one].values[cell] == events[event->undone].values[cell]) {
                return false;
            }
        }
        if (left == 0 &&
            (events[event->undone].values[cell] == 0 || (oracle->deleted & oracle->basis) != 0)) {
            return false;
        }
        event_set_cell(event, cell, left != 0 ? events[oracle_latest(left)].values[cell] : 0);
    }
    event->dropped = oracle_kept_only_by(oracle, event->undone);
    event->basis &= ~event->dropped;
    const struct oracle after = oracle_of(event->past | ONLY(events_count));
    return event->wrote != 0 && !breaks_rules(&after) &&
           !expiry_is_ambiguous(
               oracle_with_revived(EXPIRY, oracle->may[EXPIRY] | after.may[EXPIRY]));
}

static void act_undo(uint32_t site, const struct oracle *oracle)
{
    struct event *event = event_begin(site, oracle->basis);
    unsigned settled = 0; /* test_undo_cells.py has repeated undos of one cell. */
    EACH (one, oracle_undos(sites[site].known)) {
        settled |= events[events[one].undone].wrote;
    }
    EACH (one, oracle->basis & ~oracle->deleted) {
        if (events[one].basis != ONLY(one) && (events[one].wrote & settled) == 0 &&
            (event->undone == NO_EVENT || draw(3) > 0)) {
            event->undone = one;
        }
    }
    if (event->undone == NO_EVENT || erased || !plan_undo(event, oracle)) {
        return;
    }
    const meshsync_undo_selection selection = {
        .size = sizeof selection, .commit = events[event->undone].version, .collection = "t"};
    meshsync_undo_report report = {.size = sizeof report};
    API_OK(meshsync_undo(space_of(site), &selection, &report, &error));
    counts.undos += 1;
    event_commit(event, &report.version);
}

static void act_delete(uint32_t site, const struct oracle *oracle)
{
    const meshsync_bytes key = KEY;
    meshsync_token token = {.len = 0};
    if (oracle->heads == 0) {
        return;
    }
    /* An erasure also removes the copies that concurrent undos make. See test_undo_erased.c. */
    const event_set unseen = (ONLY(events_count) - 1) & ~sites[site].known;
    if (plan.erases && site == 0 && oracle_undos(unseen) == 0) {
        const meshsync_erasure erasure = {.size = sizeof erasure,
                                          .collection = "t",
                                          .paths = &(meshsync_path){&key, 1},
                                          .paths_count = 1};
        meshsync_erase_report report = {.size = sizeof report};
        API_OK(meshsync_erase(space_of(site), &erasure, &report, &error));
        erased = true;
    } else {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(space_of(site), &txn, &error));
        API_OK(meshsync_txn_delete(txn, "t", &(meshsync_path){&key, 1}, NULL, &error));
        API_OK(meshsync_txn_commit(txn, NULL, &token, &error));
    }
    struct event *event = event_begin(site, 0);
    event->basis = 0;
    event->deletes = true;
    event_commit(event, &token);
}

/* ---- Schedules ---- */

static void carry(uint32_t from, uint32_t to)
{
    char file[] = "/tmp/meshsync-cells-XXXXXX";
    const int fd = mkstemp(file);
    assert_true(fd >= 0 && close(fd) == 0 && unlink(file) == 0);
    API_OK(meshsync_bundle_create(space_of(from), file, NULL, NULL, &error));
    API_OK(meshsync_bundle_apply_trusted(node_of(to), file, NULL, &error));
    assert_int_equal(unlink(file), 0);
    sites[to].known |= sites[from].known;
    sites[to].upgraded |= sites[from].upgraded;
}

static void gather(uint32_t count)
{
    for (uint32_t i = 1; i < 2 * count; i++) {
        if (i != count) {
            carry(i < count ? i : 0, i < count ? 0 : i - count);
        }
    }
}

static void meet_and_part(void)
{
    API_OK(meshsync_sim_settle(sim, SETTLE_MS, &error));
    for (uint32_t i = 0; i < plan.sites * plan.sites; i++) {
        const meshsync_sim_pair pair = {i / plan.sites, i % plan.sites};
        if (pair.from != pair.to) { /* An open connection would deliver its data after the heal. */
            API_OK(meshsync_sim_cut(sim, pair));
            API_OK(meshsync_sim_reset(sim, pair));
        }
    }
    for (uint32_t i = 0; i < 2 * plan.sites; i++) {
        sites[0].known |= sites[i % plan.sites].known;
        sites[i % plan.sites] = sites[0];
    }
}

static void upgrade(void)
{
    API_OK(meshsync_space_upgrade_to(space_of(0), 4, MESHSYNC_UPGRADE_ANYWAY, &error));
    sites[0].upgraded = true;
}

static void start(uint64_t seed)
{
    const meshsync_sim_collection other = {"other", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW};
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = plan.seed = seed;
    options.nodes_count = plan.sites = 3 + (uint32_t)(seed / 7 % 3);
    start_ms = (int64_t)options.unix_ms;
    API_OK(meshsync_sim_new(&options, &sim, &error));
    API_OK(meshsync_sim_begin(sim, &other, 1, &error));
    plan.deletes = draw(2) == 0, plan.erases = draw(3) == 0, plan.ahead = draw(5) == 0;
    plan.upgrades = draw(3) == 0, plan.lags = plan.upgrades && !plan.ahead && draw(2) == 0;
    plan.alters = draw(3) == 0, plan.rules = draw(4) == 0, plan.revokes = draw(4) == 0;
    memset(sites, 0, sizeof sites);
    events_count = step = 0;
    erased = false;
    excluded = 0;
    meshsync_table_close(table_of(0, plan.alters ? 2 : CELLS - 1, "i4"));
    API_OK(meshsync_space_upgrade_to(space_of(0), 3, MESHSYNC_UPGRADE_ANYWAY, &error));
    if (plan.rules) {
        API_OK(meshsync_rules_set(space_of(0), "t",
                                  "{\"not\": {\"required\": [\"a\", \"b\"], \"properties\":"
                                  "{\"a\": {\"const\": 3}, \"b\": {\"const\": 3}}}}",
                                  0, &error));
    }
    if (!plan.upgrades) {
        upgrade();
    }
    meet_and_part();
    for (uint32_t i = 0; i < plan.sites; i++) {
        backups[i] = sites[i];
        API_OK(meshsync_sim_backup(sim, i));
        API_OK(meshsync_sim_clock_jump(sim, i, draw(100)));
    }
}

/* Peers accept a future-dated row once its author's clock is right, but keep their own time. */
static void write_ahead(void)
{
    const struct oracle oracle = check_site(1);
    API_OK(meshsync_sim_clock_jump(sim, 1, DAY_MS / 4));
    if (!breaks_rules(&oracle)) {
        act_write(1, &oracle, false);
    }
    API_OK(meshsync_sim_clock_jump(sim, 1, -DAY_MS / 4));
    meet_and_part();
}

static void act(void)
{
    const uint32_t site = draw(plan.sites), peer = (site + 1 + draw(plan.sites - 1)) % plan.sites;
    const bool lags = plan.lags && site == plan.sites - 1;
    const struct oracle oracle = check_site(site);
    const uint32_t choice = draw(29);
    const bool writes = events_count < EVENTS_MAX - SITES_MAX && !breaks_rules(&oracle);
    if (choice < 12) {
        /* The founder then excludes more writes that others have built on. */
        const bool isolated = plan.revokes && site == 0 && step > STEPS / 2;
        if (!isolated && (!lags || !sites[peer].upgraded)) {
            carry(peer, site);
        }
    } else if (choice < 22 && writes) {
        act_write(site, &oracle, choice >= 19);
    } else if (choice < 24 && writes && plan.deletes) {
        act_delete(site, &oracle);
    } else if (choice < 26 && writes && sites[site].upgraded) {
        act_undo(site, &oracle);
    } else if (choice == 26) {
        API_OK(meshsync_sim_backup(sim, site));
        backups[site] = sites[site];
    } else if (choice == 27) {
        API_OK(meshsync_sim_crash(sim, site, MESHSYNC_SIM_KILL));
        API_OK(meshsync_sim_restart(sim, site, &error));
    } else if (choice == 28 && site != 0) { /* The founder must not forget its decisions. */
        API_OK(meshsync_sim_restore(sim, site, &error));
        sites[site] = backups[site];
    }
}

static void alter(void)
{
    meshsync_table *table = table_of(0, CELLS - 1, step == STEPS / 2 ? "i8" : "i4");
    if (step != STEPS / 2) {
        const meshsync_status status =
            meshsync_table_rename_column(table, "c", "z", NULL, NULL, &error);
        EXPECT(status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND,
               error.message); /* Not added yet. */
    }
    meshsync_table_close(table);
}

static void compact_each(uint32_t count)
{
    const meshsync_compact_options options = {.size = sizeof options};
    const meshsync_value value = meshsync_value_int(1);
    for (uint32_t i = 0; i < 2 * count; i++) {
        meshsync_compact_report report = {.size = sizeof report};
        API_OK(meshsync_put(space_of(i % count), "other", KEY, &value, NULL, &error));
        API_OK(meshsync_sim_settle(sim, SETTLE_MS, &error));
        API_OK(meshsync_space_compact(space_of(i % count), &options, &report, &error));
        (void)check_site(i % count);
    }
}

static void check_sites(uint32_t count)
{
    struct reading first;
    for (uint32_t site = 0; site < count; site++) {
        (void)check_site(site);
        first = site == 0 ? latest : first;
        assert_memory_equal(latest.shown, first.shown, sizeof first.shown);
    }
}

/* The new site takes the number of one that is gone. */
static void check_newcomer(uint32_t site)
{
    API_OK(meshsync_sim_node_add(sim, &sites[site].node, &error));
    API_OK(meshsync_sim_space_join(sim, sites[site].node, &error));
    API_OK(meshsync_sim_dial(sim, (meshsync_sim_pair){sites[site].node, 0}));
    API_OK(meshsync_sim_settle(sim, SETTLE_MS, &error));
    sites[site].known = sites[0].known;
    (void)check_site(site);
}

/* The writes that the founder has not seen vanish, also from the rows that others have edited. */
static void finish_by_revoking(void)
{
    const uint32_t revoked = plan.sites - 1;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    API_OK(meshsync_node_id(node_of(revoked), device));
    API_OK(meshsync_access_revoke(space_of(0), device, MESHSYNC_REVOKE_DEVICE, &error));
    for (int i = 0; i < events_count; i++) {
        excluded |= events[i].site == revoked ? ONLY(i) & ~sites[0].known : 0;
    }
    const event_set vanished = excluded;
    gather(revoked);
    oracle_forget(sites[0].known);
    API_OK(meshsync_sim_retire(sim, revoked));
    check_sites(revoked);
    struct oracle oracle = oracle_of(sites[0].known);
    if (!plan.rules && !oracle_is_in_doubt(&oracle) && draw(2) == 0) {
        act_write(1, &oracle, draw(2) == 0);
        gather(revoked);
        oracle = oracle_of(sites[0].known);
    }
    API_OK(meshsync_tag_create(space_of(0), "v1", NULL, NULL, NULL, &error));
    compact_each(revoked);
    check_newcomer(revoked);
    const meshsync_grant grant = {
        .size = sizeof grant, .device = device, .rights = MESHSYNC_ROLE_MEMBER};
    API_OK(meshsync_access_grant(space_of(0), &grant, &error));
    API_OK(meshsync_sim_settle(sim, SETTLE_MS, &error));
    excluded = 0;
    check_sites(plan.sites);
    excluded = vanished;
    const struct reading tagged = read_row(1, "v1");
    check_reading(&tagged, &oracle);
}

/* Makes an event delete a sibling that expires within 25 days, unless another has renewed it. */
static bool expire_one(struct event *expiry)
{
    const int64_t end_ms = start_ms + 25 * DAY_MS;
    const struct oracle oracle = oracle_of(sites[0].known);
    const event_set times = oracle_with_revived(EXPIRY, oracle.may[EXPIRY]);
    bool lasts = false;
    EACH (one, times) {
        lasts = lasts || events[one].values[EXPIRY] == 0 || events[one].values[EXPIRY] >= end_ms;
    }
    EACH (one, oracle.heads) {
        const int64_t due_ms = (int64_t)events[one].due_ms;
        if (due_ms != 0 && due_ms < end_ms && (!lasts || oracle_expiring_at(times, due_ms) != 0)) {
            expiry->past |= events[one].past | ONLY(one);
            return true;
        }
    }
    return false;
}

/* The merge needs no history, and each sibling expires at its own time. */
static void finish_by_ageing(void)
{
    gather(plan.sites);
    const struct oracle oracle = oracle_of(sites[0].known);
    API_OK(meshsync_tag_create(space_of(0), "v1", NULL, NULL, NULL, &error));
    compact_each(plan.sites);
    const struct reading tagged = read_row(1, "v1");
    check_reading(&tagged, &oracle);
    struct event *expiry = event_begin(0, 0);
    *expiry = (struct event){.deletes = true, .undone = NO_EVENT};
    sites[0].known |= ONLY(events_count);
    while (expire_one(expiry)) {
        counts.expired += 1;
    }
    API_OK(meshsync_sim_clock_jump(sim, 0, 24 * DAY_MS + DAY_MS / 2));
    /* A patch that creates the row again with a new time may or may not renew a deleted one. */
    bool specified = true;
    EACH (one, oracle.may[EXPIRY] & ~oracle.deleted) {
        specified = specified &&
                    ((oracle.may[EXPIRY] & oracle.deleted) == 0 || !oracle_created_by_patch(one));
    }
    if (specified) {
        (void)check_site(0);
    }
}

static void run(uint64_t seed)
{
    start(seed);
    for (step = 1; step <= STEPS; step++) {
        API_OK(meshsync_sim_run_for(sim, 10));
        if (plan.upgrades && step == UPGRADE_STEP) {
            upgrade();
        }
        if (plan.alters && (step == STEPS / 4 || step == STEPS / 2)) {
            alter();
        }
        if (plan.ahead && step == STEPS / 3) {
            write_ahead();
        }
        act();
    }
    if (plan.revokes) {
        finish_by_revoking();
    } else {
        finish_by_ageing();
    }
    meshsync_sim_free(sim);
}

/* An edit lasts as long as a concurrent renewal. Few random schedules end with such a pair. */
static void run_renewal(meshsync_row_mode creation)
{
    meshsync_token token;
    start(1);
    step = 1;
    upgrade();
    struct event given = {.wrote = 1u << EXPIRY | 1u << 1, .values = {start_ms + DAY_MS, 1}};
    API_OK(write_row(&given, 2, creation, &token));
    gather(2);
    given.values[EXPIRY] += 2 * DAY_MS;
    given.site = 2; /* A concurrent insert takes over the cells that a patch has left unset. */
    API_OK(write_row(&given, 2, MESHSYNC_ROW_REPLACE, &token));
    carry(2, given.site = 0);
    for (int i = 0; i < 3; i++) { /* The row then no longer lists a patch that created it. */
        API_OK(write_row(&given, 2, MESHSYNC_ROW_UPDATE, &token));
    }
    given = (struct event){.site = 1, .wrote = 1u << 2, .values[2] = 2};
    API_OK(write_row(&given, 2, MESHSYNC_ROW_UPDATE, &token));
    gather(2);
    for (int jumps = 1; jumps <= 2; jumps++) {
        API_OK(meshsync_sim_clock_jump(sim, 0, 2 * DAY_MS));
        API_OK(meshsync_sim_run_for(sim, SETTLE_MS)); /* The node deletes what has expired. */
        const struct reading read = read_row(0, NULL);
        EXPECT(jumps == 1 ? read.shown[1] == 1 && (read.listed[2] & 1u << 2) != 0 : !read.exists,
               "the edit expires at the wrong time");
    }
    meshsync_sim_free(sim);
}

static void test_sites_agree_with_the_oracle(void **state)
{
    const uint64_t base = number_of("MESHSYNC_SEED", 1);
    uint64_t count = number_of("MESHSYNC_CELL_SEEDS", 1000);
    (void)state;
    run_renewal(MESHSYNC_ROW_REPLACE);
    run_renewal(MESHSYNC_ROW_UPDATE);
    run(188);  /* An undo brought back an ancestor of a deleted row. */
    run(189);  /* An undo listed a value that a later edit had overwritten. */
    run(66);   /* A cell of a revoked site survived in another's edit. */
    run(219);  /* Such a row is edited again before a reinstatement. */
    run(835);  /* A revocation listed a value that an honest site had overwritten. */
    run(1281); /* An undo brings back the conflict that an excluded write had settled. */
    run(1424); /* An undo drops the deleted cells that the undone edit has kept. */
    run(1451); /* A new row stood in for an erased one that an excluded write had replaced. */
    run(2335); /* A row that only excluded writes have removed returns beside an undo. */
    run(3051); /* An insert after a delete kept an edit of the deleted row from expiring. */
    run(3322); /* An undo made one sibling break the rules, which hid its cells. */
    run(3804); /* A revocation lost an insert that was concurrent with a creating patch. */
    run(4084); /* A deleted value that an authorized write has dropped leaves a conflict. */
    run(4264); /* An undo replayed an edit whose expiry time was in conflict with "never". */
    run(1799426354009); /* An edit of a row that patches had created expired despite a renewal. */
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        run(base + i);
    }
    print_message("%llu edits, %llu undos, %llu refusals, %llu cells in conflict, %llu bad merges, "
                  "%llu expired siblings, %llu cells of excluded writes\n",
                  (unsigned long long)counts.edits, (unsigned long long)counts.undos,
                  (unsigned long long)counts.refusals, (unsigned long long)counts.conflicts,
                  (unsigned long long)counts.hidden, (unsigned long long)counts.expired,
                  (unsigned long long)counts.reverted);
    assert_true(count < 100 || (counts.edits > 0 && counts.undos > 0 && counts.refusals > 0 &&
                                counts.conflicts > 0 && counts.hidden > 0 && counts.expired > 0 &&
                                counts.reverted > 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_sites_agree_with_the_oracle)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
