/* SPDX-License-Identifier: Apache-2.0 */
/* Privacy budgets. A private file decides what may be spent. The replicated ledger, which any
 * writer can delete, can only add to what the file has counted. */
#include <poll.h>
#include <stdio.h>

#include "ml/federated/task.h"

enum { BUDGET_SYNC_MS = 10000, BUDGET_POLL_MS = 20 }; /* The wait for one space to catch up. */
enum { BUDGET_HISTORY_MAX = 256 }; /* Changes of an entry that are searched for an undone total. */
/* An account with fewer pairs adds one for each charge, or for each copy of the node's folder. The
 * remaining pairs are left for merges. */
enum { BUDGET_CHARGE_PAIRS_MAX = 32, BUDGET_COPY_PAIRS_MAX = 128 };

struct budget {
    meshsync_node *node;
    const char *name;
    char file[MSY_FED_FILE_NAME_BYTES];
    struct msy_fed_account *account;
    double epsilon, delta; /* The arguments of meshsync_budget_set(). */
    const double *spent;
    bool forked;              /* Two copies of the file may have charged the same pair. */
    uint32_t entries;         /* Counts the ledger entries that were merged. */
    struct msy_fed_view view; /* The arguments of msy_fed_put_charged(). */
    const struct msy_fed_draft *input;
    meshsync_status status;
    meshsync_error error;
};

static meshsync_status budget_init(struct budget *at)
{
    meshsync_status status = msy_ml_given(at->node, "node", &at->error);
    status = status == MESHSYNC_OK ? msy_ml_check_name(at->name, "budget", &at->error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)snprintf(at->file, sizeof at->file, "meshsync.budget/%s", at->name);
    return msy_fed_init(&at->error);
}

/* Merges what a device has signed into the account. An empty account also takes the limit. */
static meshsync_status budget_merge_entry(struct budget *at, meshsync_space *space,
                                          meshsync_snapshot *snapshot, const uint8_t *device)
{
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    struct msy_fed_account other;
    meshsync_entry entry;
    meshsync_sibling sibling;
    uint32_t next = 0;
    uint32_t copies = 0;
    const bool takes_limit = at->account->lives_count == 0;
    meshsync_hex_format(device, MESHSYNC_NODE_ID_BYTES, id);
    const meshsync_bytes parts[] = {meshsync_bytes_of(id), meshsync_bytes_of(at->name)};
    meshsync_status status =
        meshsync_get(snapshot, MSY_FED_LEDGER, &(meshsync_path){parts, 2}, &entry, &at->error);
    while (status == MESHSYNC_OK &&
           (status = msy_fed_signed(space, snapshot, device, &next, &sibling, &at->error)) ==
               MESHSYNC_OK) {
        if (sibling.value.type != MESHSYNC_VALUE_BYTES ||
            !msy_fed_account_parse(sibling.value.bytes, &other) ||
            !msy_fed_account_merge(at->account, &other)) {
            return msy_fail(&at->error, MESHSYNC_E_PROTOCOL,
                            "device %.8s has a malformed entry for budget \"%s\" in " MSY_FED_LEDGER
                            " of space \"%s\"; delete it",
                            id, at->name, meshsync_space_name(space));
        }
        at->entries += 1;
        copies += other.lives[0].id == at->account->lives[0].id ? 1 : 0;
        at->forked =
            at->forked || (copies > 1 && at->account->lives_count > BUDGET_CHARGE_PAIRS_MAX);
        if (takes_limit) {
            at->account->epsilon = other.epsilon;
            at->account->delta = other.delta;
        }
    }
    /* A collection of another type cannot hold an entry. */
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE ? MESHSYNC_OK : status;
}

/* Merges the totals that an undo or a delete has removed from a device's entry. */
static meshsync_status budget_merge_history(struct budget *at, meshsync_space *space,
                                            const uint8_t *device)
{
    char id[2 * MESHSYNC_NODE_ID_BYTES + 1];
    struct msy_fed_account other;
    meshsync_history *history = NULL;
    meshsync_hex_format(device, MESHSYNC_NODE_ID_BYTES, id);
    const meshsync_bytes parts[] = {meshsync_bytes_of(id), meshsync_bytes_of(at->name)};
    meshsync_status status = meshsync_history_open(
        space, MSY_FED_LEDGER, &(meshsync_path){parts, 2}, &history, &at->error);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < BUDGET_HISTORY_MAX; i++) {
        meshsync_history_change change = {.size = sizeof change};
        status = meshsync_history_next(history, &change, &at->error);
        if (status != MESHSYNC_OK || change.ops_count == 0 ||
            memcmp(change.device, device, sizeof change.device) != 0) {
            continue;
        }
        const meshsync_value *value = &change.ops[change.ops_count - 1].value;
        if (value->type == MESHSYNC_VALUE_BYTES && msy_fed_account_parse(value->bytes, &other) &&
            !msy_fed_account_merge(at->account, &other)) {
            status = msy_fail(
                &at->error, MESHSYNC_E_LIMIT,
                "budget \"%s\" was restored too often; state what the budget has spent", at->name);
        }
    }
    meshsync_history_close(history);
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_TYPE
               ? MESHSYNC_OK
               : status;
}

/* Merges what this device has published in a space, under any of its keys. */
static meshsync_status budget_merge_space(struct budget *at, meshsync_space *space, bool history)
{
    uint8_t self[MESHSYNC_NODE_ID_BYTES] = {0};
    uint8_t id[sizeof self];
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = meshsync_node_id(at->node, self);
    /* A backup from before a rotation has an earlier key than the last entry. */
    status =
        status == MESHSYNC_OK ? meshsync_access_current(space, self, self, &at->error) : status;
    memcpy(id, self, sizeof id);
    at->entries = 0;
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, &at->error) : status;
    for (uint32_t age = 0; status == MESHSYNC_OK; age++) {
        status = budget_merge_entry(at, space, snapshot, id);
        status = status == MESHSYNC_OK && history ? budget_merge_history(at, space, id) : status;
        status = status == MESHSYNC_OK
                     ? meshsync_access_previous_at(space, self, age, id, &at->error)
                     : status;
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status budget_merge_ledgers(struct budget *at)
{
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (status = meshsync_space_at(at->node, i, &space)) == MESHSYNC_OK;
         i++) {
        status = budget_merge_space(at, space, false);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Like budget_merge_space(). Sets *follows if the space has an entry that each charge updates. */
static meshsync_status budget_find_entry(struct budget *at, meshsync_space *space, bool history,
                                         bool *follows)
{
    uint8_t self[MESHSYNC_NODE_ID_BYTES];
    const meshsync_access_question question = {.size = sizeof question,
                                               .device = self,
                                               .collection = MSY_FED_LEDGER,
                                               .action = MESHSYNC_ACTION_WRITE};
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = meshsync_node_id(at->node, self);
    status = status == MESHSYNC_OK ? budget_merge_space(at, space, history) : status;
    if (status == MESHSYNC_OK && at->entries > 0) {
        status = meshsync_access_explain(space, &question, &access, &at->error);
    }
    *follows = status == MESHSYNC_OK && access.allowed != 0;
    return status;
}

/* Updates the budget's entries in the other spaces, since a backup may know only one of them. A
 * space without an entry learns nothing. */
static meshsync_status budget_spread(struct budget *at, meshsync_bytes entry)
{
    uint8_t self[MESHSYNC_NODE_ID_BYTES] = {0};
    char id[2 * sizeof self + 1];
    const meshsync_value value = meshsync_value_bytes(entry.data, entry.len);
    meshsync_space *space = NULL;
    meshsync_status status = meshsync_node_id(at->node, self);
    meshsync_hex_format(self, sizeof self, id);
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (status = meshsync_space_at(at->node, i, &space)) == MESHSYNC_OK;
         i++) {
        bool follows = false;
        if (space != at->view.task->space) {
            status = budget_find_entry(at, space, false, &follows);
        }
        if (follows) {
            status = meshsync_put_field(space, MSY_FED_LEDGER, meshsync_bytes_of(id),
                                        meshsync_bytes_of(at->name), &value, NULL, &at->error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status budget_load(struct budget *at)
{
    uint8_t bytes[MSY_FED_ACCOUNT_BYTES_MAX];
    size_t len = 0;
    const meshsync_status status =
        meshsync_private_read(at->node, at->file, bytes, sizeof bytes, &len, &at->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return msy_fail(&at->error, status,
                        "this device has no budget \"%s\"; set its epsilon and delta, which a "
                        "backup does not restore",
                        at->name);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        return msy_fail(&at->error, status,
                        "the file of budget \"%s\" is damaged; set the budget again, and state "
                        "what it has spent",
                        at->name);
    }
    if (status == MESHSYNC_OK && !msy_fed_account_parse(msy_bytes(bytes, len), at->account)) {
        return msy_fail(&at->error, MESHSYNC_E_STORE_VERSION, "budget \"%s\" needs a later release",
                        at->name);
    }
    return status;
}

static meshsync_status budget_save(struct budget *at)
{
    uint8_t bytes[MSY_FED_ACCOUNT_BYTES_MAX];
    return meshsync_private_write(at->node, at->file, msy_fed_account_encode(at->account, bytes),
                                  &at->error);
}

static meshsync_status budget_update(struct budget *at, meshsync_private_fn change,
                                     meshsync_error *error)
{
    meshsync_status status = budget_init(at);
    status = status == MESHSYNC_OK
                 ? meshsync_private_locked(at->node, at->file, change, at, &at->error)
                 : status;
    return msy_fed_report(status == MESHSYNC_OK ? at->status : status, &at->error, error);
}

/* Adds the ledgers to a loaded account. Reports and stores charges that its file had lost. */
static meshsync_status budget_catch_up(struct budget *at)
{
    const struct msy_fed_account *account = at->account;
    const uint64_t before = msy_fed_account_spent(account);
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    meshsync_status status = budget_merge_ledgers(at);
    if (status == MESHSYNC_OK && at->forked) {
        (void)snprintf(text, sizeof text,
                       "budget \"%.64s\" was charged in two copies of this node; if one was a disk "
                       "snapshot, the total may be too low, so state what the budget has spent",
                       at->name);
        status = meshsync_node_alarm(at->node, text, &at->error);
    }
    if (status != MESHSYNC_OK || msy_fed_account_spent(account) == before) {
        return status;
    }
    (void)snprintf(text, sizeof text,
                   "budget \"%.64s\": charges that this node had lost have arrived, so its spent "
                   "epsilon rises from %.4g to %.4g of %.4g",
                   at->name, msy_fed_epsilon(before, account->delta),
                   msy_fed_epsilon(msy_fed_account_spent(account), account->delta),
                   account->epsilon);
    status = meshsync_node_alarm(at->node, text, &at->error);
    return status == MESHSYNC_OK ? budget_save(at) : status;
}

static void budget_catch_up_locked(void *user)
{
    struct budget *at = user;
    at->status = budget_load(at);
    at->status = at->status == MESHSYNC_OK ? budget_catch_up(at) : at->status;
}

/* Like budget_catch_up(), without the lock. Only the lock tells a lost charge from a new one. */
static meshsync_status budget_refresh(struct budget *at)
{
    const uint64_t before = msy_fed_account_spent(at->account);
    const meshsync_status status = budget_merge_ledgers(at);
    if (status == MESHSYNC_OK && msy_fed_account_spent(at->account) > before) {
        struct msy_fed_account account = {0};
        struct budget locked = {.node = at->node, .name = at->name, .account = &account};
        /* If this fails, as on a read-only node, the next charge repeats it. */
        (void)budget_update(&locked, budget_catch_up_locked, NULL);
    }
    return status;
}

/* Pairs merge by their maximum, so charges add up only if each copy of the file has its own. */
static meshsync_status budget_add(struct budget *at, uint64_t cost)
{
    struct msy_fed_account *account = at->account;
    uint64_t id = 0;
    uint32_t pair = 0;
    const meshsync_status status = meshsync_private_copy_id(at->node, &id, &at->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    id ^= account->lives[0].id;
    if (account->lives_count < BUDGET_CHARGE_PAIRS_MAX) {
        randombytes_buf(&id, sizeof id);
    }
    while (pair < account->lives_count && account->lives[pair].id != id) {
        pair++;
    }
    if (pair >= BUDGET_COPY_PAIRS_MAX) {
        pair = 0;
    } else if (pair == account->lives_count) {
        account->lives[account->lives_count++].id = id;
        account->lives[pair].cost = 0;
    }
    account->lives[pair].cost += cost;
    return budget_save(at);
}

static void budget_charge_locked(void *user)
{
    struct budget *at = user;
    struct msy_fed_account *account = at->account;
    const uint64_t cost = msy_fed_cost(at->view.task->definition.sigma);
    at->status = budget_load(at);
    if (at->status == MESHSYNC_E_NOT_FOUND) {
        at->status = at->error.status = MESHSYNC_E_REFUSED;
    }
    at->status = at->status == MESHSYNC_OK ? budget_catch_up(at) : at->status;
    if (at->status == MESHSYNC_OK && cost > msy_fed_account_left(account)) {
        at->status = msy_fail(
            &at->error, MESHSYNC_E_REFUSED,
            "budget \"%s\" cannot pay for this round, which would raise its spent epsilon to %.6g "
            "of %.6g",
            at->name, msy_fed_epsilon(msy_fed_account_spent(account) + cost, account->delta),
            account->epsilon);
    } else if (at->status == MESHSYNC_OK) {
        at->status = budget_add(at, cost);
    }
    /* Under the lock, so that another task cannot replace this total by an earlier one. */
    if (at->status == MESHSYNC_OK) {
        uint8_t entry[MSY_FED_ACCOUNT_BYTES_MAX];
        struct msy_fed_draft input = *at->input;
        input.account = msy_fed_account_encode(account, entry);
        at->status = budget_spread(at, input.account);
        at->status = at->status == MESHSYNC_OK ? msy_fed_put(&at->view, &input) : at->status;
    }
}

meshsync_status msy_fed_put_charged(const struct msy_fed_view *view,
                                    const struct msy_fed_draft *input)
{
    struct msy_fed_account account = {0};
    struct budget at = {.node = view->task->node,
                        .name = view->task->budget,
                        .account = &account,
                        .view = *view,
                        .input = input};
    at.view.error = &at.error;
    return budget_update(&at, budget_charge_locked, view->error);
}

/* Waits until no member of a space can hold a later total. Sets *informed if the space has caught
 * up with another member's help. */
static meshsync_status budget_await(struct budget *at, meshsync_space *space, bool *informed)
{
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t waited_ms = 0;
         (status = meshsync_space_catch_up_get(space, &state, &at->error)) == MESHSYNC_OK &&
         (state.caught_up == 0 || state.unheard[0] != '\0');
         waited_ms += BUDGET_POLL_MS) {
        if (waited_ms >= BUDGET_SYNC_MS ||
            meshsync_wait_changes(space, NULL, 1, NULL, 0, NULL) == MESHSYNC_E_UNREACHABLE) {
            return msy_fail(
                &at->error, MESHSYNC_E_REFUSED,
                "this node was restored from a backup, and space \"%s\" is not in sync with "
                "%s, which may hold the current total; sync with it, or state what the budget has "
                "spent",
                meshsync_space_name(space),
                state.unheard[0] != '\0' ? state.unheard : "another member");
        }
        (void)poll(NULL, 0, BUDGET_POLL_MS);
    }
    /* A restore by release 0.3 has recorded no gap. */
    *informed = state.route == MESHSYNC_ROUTE_NONE
                    ? state.heard != 0
                    : state.route != MESHSYNC_ROUTE_ALONE && state.route != MESHSYNC_ROUTE_ASSUMED;
    return status;
}

/* Any job with a read key may have seen a later total, and none can report for the others. */
static meshsync_status budget_check_keys(struct budget *at, meshsync_space *space)
{
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    while ((status = meshsync_access_next(space, &access, &at->error)) == MESHSYNC_OK) {
        if (access.reason == MESHSYNC_ACCESS_READ_KEY) {
            return msy_fail(&at->error, MESHSYNC_E_REFUSED,
                            "this node was restored from a backup, and the users of a read key of "
                            "space \"%s\" cannot report what they have seen; state what the budget "
                            "has spent",
                            meshsync_space_name(space));
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* A restored node learns only from a current ledger entry what it has spent. Without one, it may
 * have spent anything: in a space that it no longer knows, or before the entry was erased. */
static meshsync_status budget_recover(struct budget *at)
{
    int32_t lost = 0;
    bool known = false;
    meshsync_space *space = NULL;
    meshsync_status status = meshsync_private_lost(at->node, &lost, &at->error);
    if (status != MESHSYNC_OK || lost == 0) {
        return status;
    }
    for (uint32_t i = 0;
         status == MESHSYNC_OK && (status = meshsync_space_at(at->node, i, &space)) == MESHSYNC_OK;
         i++) {
        meshsync_space_info info = {.size = sizeof info};
        bool informed = false;
        bool follows = false;
        status = meshsync_space_get_info(space, &info, &at->error);
        if (status == MESHSYNC_OK && info.left == 0) {
            status = budget_await(at, space, &informed);
            status = status == MESHSYNC_OK ? budget_check_keys(at, space) : status;
        }
        status = status == MESHSYNC_OK ? budget_find_entry(at, space, true, &follows) : status;
        known = known || (informed && follows);
    }
    if (status == MESHSYNC_E_END && !known) {
        return msy_fail(&at->error, MESHSYNC_E_REFUSED,
                        "this node was restored from a backup, and has no space with a current "
                        "total of budget \"%s\"; join its spaces again, or state what the budget "
                        "has spent",
                        at->name);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static void budget_set_locked(void *user)
{
    struct budget *at = user;
    struct msy_fed_account *account = at->account;
    meshsync_status status = budget_load(at);
    if (status == MESHSYNC_E_NOT_FOUND ||
        (status == MESHSYNC_E_STORE_CORRUPT && at->spent != NULL)) {
        account->lives_count = 1;
        randombytes_buf(&account->lives[0].id, sizeof account->lives[0].id);
        status = at->spent != NULL ? MESHSYNC_OK : budget_recover(at);
        status = status == MESHSYNC_OK ? budget_merge_ledgers(at) : status;
    } else if (status == MESHSYNC_OK) {
        status = budget_catch_up(at);
    }
    if (status == MESHSYNC_OK && at->spent != NULL && *at->spent > 0) {
        const uint64_t known = msy_fed_account_spent(account);
        const uint64_t stated = msy_fed_allowance(*at->spent, at->delta);
        account->lives[0].cost += stated > known ? stated - known : 0;
    }
    account->epsilon = at->epsilon;
    account->delta = at->delta;
    at->status = status == MESHSYNC_OK ? budget_save(at) : status;
}

meshsync_status meshsync_budget_set(meshsync_node *node, const char *name, double epsilon,
                                    double delta, const double *spent, meshsync_error *error)
{
    struct msy_fed_account account = {0};
    struct budget at = {.node = node,
                        .name = name,
                        .account = &account,
                        .epsilon = epsilon,
                        .delta = delta,
                        .spent = spent};
    if (!msy_fed_privacy_valid(epsilon, delta)) {
        return msy_fail(error, MESHSYNC_E_INVALID, MSY_FED_PRIVACY_RANGE);
    }
    if (spent != NULL && !(*spent >= 0 && *spent <= epsilon)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "spent must be from 0 to the budget's epsilon");
    }
    return budget_update(&at, budget_set_locked, error);
}

static void budget_describe(const struct msy_fed_account *account, meshsync_budget *budget)
{
    budget->epsilon = account->epsilon;
    budget->delta = account->delta;
    budget->spent = msy_fed_epsilon(msy_fed_account_spent(account), account->delta);
    budget->remaining = msy_fed_epsilon(msy_fed_account_left(account), account->delta);
}

meshsync_status meshsync_budget_get(meshsync_node *node, const char *name, meshsync_budget *budget,
                                    meshsync_error *error)
{
    struct msy_fed_account account = {0};
    struct budget at = {.node = node, .name = name, .account = &account};
    meshsync_budget full = {.size = sizeof full};
    meshsync_status status = msy_ml_given(budget, "budget", &at.error);
    status = status == MESHSYNC_OK ? budget_init(&at) : status;
    status = status == MESHSYNC_OK ? budget_load(&at) : status;
    status = status == MESHSYNC_OK ? budget_refresh(&at) : status;
    status = status == MESHSYNC_OK ? meshsync_node_id(node, full.device) : status;
    if (status != MESHSYNC_OK) {
        return msy_fed_report(status, &at.error, error);
    }
    (void)snprintf(full.name, sizeof full.name, "%s", name);
    budget_describe(&account, &full);
    return msy_check_write_sized(budget, &full, sizeof full, "budget", error);
}

meshsync_status meshsync_task_check_budget(meshsync_task *task, meshsync_error *error)
{
    meshsync_task_progress progress = {.size = sizeof progress};
    meshsync_status status = meshsync_task_status(task, &progress, error);
    if (status != MESHSYNC_OK || task->budget[0] == '\0' || progress.contributes == 0) {
        return status;
    }
    const bool is_due = progress.phase <= MESHSYNC_TASK_OPEN && progress.submitted == 0;
    const uint32_t needed = progress.rounds - progress.round + (is_due ? 1 : 0);
    if (needed == 0) {
        return MESHSYNC_OK;
    }
    struct msy_fed_account account = {0};
    struct budget at = {.node = task->node, .name = task->budget, .account = &account};
    status = budget_init(&at);
    status = status == MESHSYNC_OK ? budget_load(&at) : status;
    status = status == MESHSYNC_OK ? budget_refresh(&at) : status;
    if (status != MESHSYNC_OK) {
        return msy_fed_report(status, &at.error, error);
    }
    const uint64_t covered = msy_fed_account_left(&account) / msy_fed_cost(task->definition.sigma);
    return covered >= needed ? MESHSYNC_OK
                             : msy_fail(error, MESHSYNC_E_REFUSED,
                                        "budget \"%s\" can pay for only %u of the task's %u "
                                        "remaining rounds; ask for a task with a lower epsilon",
                                        at.name, (unsigned)covered, needed);
}

/* Sets the device and name of `budget` from a path, unless it is invalid or not a later one. */
static bool budget_advance(meshsync_bytes path, meshsync_budget *budget)
{
    char parts[2][MESHSYNC_PATH_BYTES_MAX + 1] = {""};
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    for (uint32_t i = 0; i < 2; i++) {
        size_t len = 0;
        if (meshsync_entry_part(path, i, (uint8_t *)parts[i], &len) != MESHSYNC_OK) {
            return false;
        }
        parts[i][len] = '\0';
    }
    if (strpbrk(parts[0], "ABCDEF") != NULL ||
        meshsync_hex_parse(parts[0], device, sizeof device, NULL) != MESHSYNC_OK ||
        msy_ml_check_name(parts[1], "budget", NULL) != MESHSYNC_OK ||
        (memcmp(device, budget->device, sizeof device) == 0 &&
         strncmp(parts[1], budget->name, sizeof budget->name) <= 0)) {
        return false;
    }
    *budget = (meshsync_budget){.size = sizeof *budget};
    memcpy(budget->device, device, sizeof device);
    memcpy(budget->name, parts[1], sizeof budget->name);
    return true;
}

/* Merges the ledger entries of all keys of a device. The account stays empty unless `device` is the
 * newest key with an entry, so that the ledger lists each budget once. */
static meshsync_status budget_read_latest(struct budget *at, meshsync_space *space,
                                          meshsync_snapshot *snapshot, const uint8_t *device)
{
    uint8_t current[MESHSYNC_NODE_ID_BYTES] = {0};
    uint8_t key[sizeof current];
    meshsync_status status = meshsync_access_current(space, device, current, &at->error);
    memcpy(key, current, sizeof key);
    for (uint32_t age = 0; status == MESHSYNC_OK; age++) {
        const bool empty = at->account->lives_count == 0;
        const bool asked = memcmp(key, device, sizeof key) == 0;
        status = budget_merge_entry(at, space, snapshot, key);
        if (status == MESHSYNC_OK && empty && at->account->lives_count > 0 && !asked) {
            memset(at->account, 0, sizeof *at->account);
            break;
        }
        status = status == MESHSYNC_OK
                     ? meshsync_access_inherited_at(space, current, age, key, &at->error)
                     : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status meshsync_budget_next(meshsync_space *space, meshsync_budget *budget,
                                     meshsync_error *error)
{
    char from[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_budget full = {.size = sizeof full};
    struct msy_fed_account account = {0};
    struct budget at = {.name = full.name, .account = &account};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = msy_ml_given(budget, "budget", &at.error);
    status = status == MESHSYNC_OK
                 ? msy_check_read_sized(budget, &full, sizeof full, "budget", &at.error)
                 : status;
    meshsync_hex_format(full.device, sizeof full.device, from);
    const meshsync_scan_options options = {
        .size = sizeof options, .from = meshsync_bytes_of(from), .deep = 1};
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, &at.error) : status;
    status = status == MESHSYNC_OK
                 ? meshsync_scan_open(snapshot, MSY_FED_LEDGER, &options, &scan, &at.error)
                 : status;
    while (status == MESHSYNC_OK && account.lives_count == 0) {
        meshsync_snapshot_release(snapshot);
        status = meshsync_scan_next(scan, &entry, &at.error);
        if (status == MESHSYNC_OK && budget_advance(entry.key, &full)) {
            status = budget_read_latest(&at, space, snapshot, full.device);
        }
    }
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK) {
        budget_describe(&account, &full);
    }
    if (msy_fed_exists(status)) {
        (void)msy_check_write_sized(budget, &full, sizeof full, "budget",
                                    NULL); /* Checked above. */
    }
    return msy_fed_report(status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_END : status, &at.error,
                          error);
}
