/* SPDX-License-Identifier: Apache-2.0 */
#include "node/decide.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/array.h"
#include "node/foreign.h"
#include "secure/recovery.h"

enum {
    DECIDE_LEVEL_FOUNDER = 1,
    DECIDE_TRIES_MAX = 100,
    DECIDE_WORDS_BYTES = MSY_DEVICE_WORDS_BYTES
};

/* A device that records speak of. */
struct decide_device {
    uint8_t id[32];
    uint8_t inviter[32]; /* On whose right to invite it depends; zeros: nobody's. */
    struct msy_access access;
    bool goes;    /* It is put out, or may no longer invite. */
    bool decided; /* The change has a decision about it. */
};

/* One decision, or several in one change, while they are made. */
struct decide {
    meshsync_space *space;
    struct msy_store_txn *txn;
    struct msy_judge *judge;       /* Owned, as all below. */
    struct decide_device *devices; /* In ascending order. */
    uint32_t devices_count, devices_cap;
    struct msy_ruling ruling;
    struct msy_work *work;
    uint8_t author[32]; /* This node, or the recovery key. */
    uint32_t level;     /* Of the author. */
    meshsync_error *error;
};

/* What is decided about a device. */
struct decide_wish {
    uint32_t actions;
    uint32_t level;
    bool out;
    bool always; /* Also for all that the device wrote before. */
};

/* ---- Words ---- */

static const char *decide_name(const struct decide *decide, const uint8_t device[32],
                               char name[DECIDE_WORDS_BYTES])
{
    return msy_device_words(decide->txn, decide->space->number, device, name);
}

static meshsync_status decide_refuse_version(struct decide *decide)
{
    return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                    "\"%s\" is a space of version 1, where all members have all rights and nobody "
                    "can be removed: its founder can change that by 'space upgrade'",
                    decide->space->name);
}

static const char *decide_day(uint64_t at_ms, char day[16])
{
    const time_t seconds = (time_t)(at_ms / 1000);
    struct tm utc;
    if (gmtime_r(&seconds, &utc) == NULL || strftime(day, 16, "%Y-%m-%d", &utc) == 0) {
        return "?";
    }
    return day;
}

/* Who made this node what it is: ": 8f0c1d2e3a4b5c6d decided so on 2026-05-03". */
static void decide_why(struct decide *decide, const uint8_t device[32], char *words, size_t size)
{
    struct msy_access access;
    uint8_t by[32];
    uint64_t at_ms = 0;
    char name[DECIDE_WORDS_BYTES];
    char day[16];
    words[0] = '\0';
    msy_judge_why(decide->judge, device, &access);
    if (access.decision_lsn != 0 &&
        msy_access_author(decide->txn, decide->space->number, access.decision_lsn, by, &at_ms) ==
            MESHSYNC_OK) {
        (void)snprintf(words, size, ": %s %s on %s", decide_name(decide, by, name),
                       access.why == MSY_ACCESS_REMOVED ? "removed it" : "decided so",
                       decide_day(at_ms, day));
    }
}

/* Nobody decides about equals, or about anybody above. */
static meshsync_status decide_check(struct decide *decide, const uint8_t device[32],
                                    const struct decide_wish *wish)
{
    char name[DECIDE_WORDS_BYTES];
    char why[2 * DECIDE_WORDS_BYTES];
    const struct msy_fold_answer now = msy_judge_now(decide->judge, device);
    if (decide->level >= MSY_FOLD_LEVELS) {
        decide_why(decide, decide->author, why, sizeof why);
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "this device is no administrator of \"%s\"%s", decide->space->name, why);
    }
    if (memcmp(device, decide->author, sizeof decide->author) == 0) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "nobody decides about itself: an administrator above level %u can",
                        (unsigned)decide->level);
    }
    if (now.level <= decide->level) {
        decide_why(decide, device, why, sizeof why);
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "%s is an administrator of level %u%s%s: somebody above can do that",
                        decide_name(decide, device, name), (unsigned)now.level,
                        now.level == decide->level ? ", like you" : "", why);
    }
    if (wish->level <= decide->level) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED,
                        "an administrator of level %u makes others of the levels %u to %d only",
                        (unsigned)decide->level, (unsigned)decide->level + 1, MSY_FOLD_LEVELS - 1);
    }
    return MESHSYNC_OK;
}

/* ---- What is on record ---- */

static meshsync_status decide_list(struct decide *decide)
{
    const uint8_t *id = NULL;
    uint64_t invited_ms = 0;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK && (id = msy_judge_device(decide->judge, i)) != NULL;
         i++) {
        if (!msy_array_grow(&decide->space->node->alloc, &decide->devices, &decide->devices_cap,
                            i + 1, sizeof *decide->devices)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        struct decide_device *device = &decide->devices[i];
        memset(device, 0, sizeof *device);
        memcpy(device->id, id, sizeof device->id);
        decide->devices_count = i + 1;
        msy_judge_why(decide->judge, id, &device->access);
        if (device->access.invite_lsn != 0) {
            status = msy_access_author(decide->txn, decide->space->number,
                                       device->access.invite_lsn, device->inviter, &invited_ms);
        }
    }
    return status;
}

static int decide_order(const void *id, const void *device)
{
    return memcmp(id, ((const struct decide_device *)device)->id, 32);
}

static struct decide_device *decide_find(struct decide *decide, const uint8_t id[32])
{
    return decide->devices_count == 0 ? NULL
                                      : bsearch(id, decide->devices, decide->devices_count,
                                                sizeof *decide->devices, decide_order);
}

/* ---- Making the change ---- */

static void decide_fini(struct decide *decide)
{
    struct msy_alloc *alloc = &decide->space->node->alloc;
    if (decide->work != NULL) {
        decide->work->release(decide->work);
    }
    msy_ruling_fini(&decide->ruling);
    msy_free(alloc, decide->devices, decide->devices_cap * sizeof *decide->devices);
    msy_judge_free(decide->judge);
    if (decide->txn != NULL) {
        msy_node_end_read(decide->txn);
    }
}

/* Begins to read a space of version 2. To be ended with decide_fini() in any case. */
static meshsync_status decide_open(struct decide *decide, meshsync_space *space,
                                   meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_space_row_descriptor row;
    memset(decide, 0, sizeof *decide);
    decide->space = space;
    decide->error = error;
    msy_ruling_init(&decide->ruling, &node->alloc);
    meshsync_status status = msy_node_begin_read(node, &decide->txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_row(decide->txn, space->number, &row);
    const bool second = row.version == 2;
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_OK && !second ? decide_refuse_version(decide) : status;
}

/* The same, with all that a decision needs. author: NULL for this node. */
static meshsync_status decide_init(struct decide *decide, meshsync_space *space,
                                   const uint8_t *author, meshsync_error *error)
{
    meshsync_node *node = space->node;
    meshsync_status status = decide_open(decide, space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(decide->author, author != NULL ? author : node->id, sizeof decide->author);
    status = msy_spaces_judge(node, decide->txn, space->number, &decide->judge);
    if (status == MESHSYNC_OK) {
        decide->level = msy_judge_now(decide->judge, decide->author).level;
        decide->work = msy_work_new(node);
        status = decide->work != NULL ? decide_list(decide) : MESHSYNC_E_NO_MEMORY;
    }
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "the rights in \"%s\": %s", space->name,
                                            meshsync_strerror(status));
}

/* Adds a decision to the change. */
static meshsync_status decide_put(struct decide *decide, const uint8_t device[32],
                                  const struct decide_wish *wish)
{
    const struct msy_decision decision = {
        .out = wish->out, .actions = wish->actions, .level = wish->level};
    meshsync_status status =
        msy_ruling_read(&decide->ruling, decide->txn, decide->space->number, device);
    if (status == MESHSYNC_OK && !wish->always) {
        status = msy_ruling_from(&decide->ruling, decide->txn, decide->space->number, decide->judge,
                                 device);
    }
    if (status == MESHSYNC_OK) {
        status = msy_ruling_put(&decide->ruling, device, decision, &decide->work->request);
    }
    struct decide_device *found = decide_find(decide, device);
    if (found != NULL) {
        found->decided = true;
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(decide->error, status, "the decision: %s", meshsync_strerror(status));
}

static meshsync_status decide_about(struct decide *decide, const uint8_t device[32],
                                    const struct decide_wish *wish)
{
    struct decide_device *found = decide_find(decide, device);
    if (found != NULL && (wish->actions & MSY_ACTION_INVITE) == 0) {
        found->goes = true;
    }
    meshsync_status status = decide_check(decide, device, wish);
    return status == MESHSYNC_OK ? decide_put(decide, device, wish) : status;
}

/* Those that came by a ticket of a marked device are in by its right to invite, so they get a
 * decision of their own, which says what they may do now. */
static meshsync_status decide_keep(struct decide *decide)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < decide->devices_count && status == MESHSYNC_OK; i++) {
        const struct decide_device *device = &decide->devices[i];
        const struct decide_device *inviter = decide_find(decide, device->inviter);
        const struct decide_wish wish = {
            .actions = device->access.actions, .level = MSY_FOLD_LEVEL_OTHERS, .always = true};
        if (!device->goes && !device->decided && device->access.member &&
            device->access.why == MSY_ACCESS_INVITED && inviter != NULL && inviter->goes) {
            status = decide_put(decide, device->id, &wish);
        }
    }
    return status;
}

static meshsync_status decide_commit(struct decide *decide)
{
    struct msy_work *work = decide->work;
    struct msy_answer answer;
    meshsync_status status = msy_history_last_lsn(decide->txn, &work->event.lsn);
    if (status != MESHSYNC_OK) {
        return msy_fail(decide->error, status, "the log: %s", meshsync_strerror(status));
    }
    msy_node_end_read(decide->txn);
    decide->txn = NULL;
    decide->work = NULL; /* It is the writer's now. */
    work->request.explicit_txn = true;
    work->event.type = MSY_REPLICA_COMMIT;
    work->event.space = decide->space->number;
    work->event.request = &work->request;
    status = msy_writer_call(&decide->space->node->writer, work, &answer);
    if (status != MESHSYNC_OK && decide->error != NULL) {
        *decide->error = answer.error;
    }
    return status;
}

/* ---- Calls ---- */

static meshsync_status decide_try_grant(meshsync_space *space, const uint8_t device[32],
                                        uint32_t actions, uint32_t level, meshsync_error *error)
{
    const struct decide_wish wish = {.actions = actions,
                                     .level = level == 0 ? MSY_FOLD_LEVEL_OTHERS : level};
    struct decide decide;
    meshsync_status status = decide_init(&decide, space, NULL, error);
    if (status == MESHSYNC_OK) {
        status = decide_about(&decide, device, &wish);
    }
    if (status == MESHSYNC_OK) {
        status = decide_keep(&decide);
    }
    if (status == MESHSYNC_OK) {
        status = decide_commit(&decide);
    }
    decide_fini(&decide);
    return status;
}

static meshsync_status decide_revoke(struct decide *decide, const uint8_t device[32],
                                     bool with_invited)
{
    const struct decide_wish out = {.out = true, .level = MSY_FOLD_LEVEL_OTHERS};
    char name[DECIDE_WORDS_BYTES];
    struct decide_device *found = decide_find(decide, device);
    meshsync_status status = MESHSYNC_OK;
    if (found == NULL || (!found->access.member && !with_invited)) {
        return msy_fail(decide->error, MESHSYNC_E_NOT_FOUND, "%s is no member of \"%s\"",
                        decide_name(decide, device, name), decide->space->name);
    }
    if (with_invited) {
        status = msy_guests_find(decide->judge, decide->txn, decide->space->number,
                                 MSY_GUESTS_DEPENDENT, device);
    }
    for (uint32_t i = 0; with_invited && i < decide->devices_count; i++) {
        decide->devices[i].goes =
            msy_guests_has(decide->judge, MSY_GUESTS_DEPENDENT, decide->devices[i].id);
    }
    found->goes = true;
    for (uint32_t i = 0; i < decide->devices_count && status == MESHSYNC_OK; i++) {
        if (decide->devices[i].goes) {
            status = decide_about(decide, decide->devices[i].id, &out);
        }
    }
    return status == MESHSYNC_OK ? decide_keep(decide) : status;
}

static meshsync_status decide_try_revoke(meshsync_space *space, const uint8_t device[32],
                                         bool with_invited, meshsync_error *error)
{
    struct decide decide;
    meshsync_status status = decide_init(&decide, space, NULL, error);
    if (status == MESHSYNC_OK) {
        status = decide_revoke(&decide, device, with_invited);
    }
    if (status == MESHSYNC_OK) {
        status = decide_commit(&decide);
    }
    decide_fini(&decide);
    return status;
}

static meshsync_status decide_try_replace(meshsync_space *space, const uint8_t from[32],
                                          const uint8_t to[32], meshsync_error *error)
{
    const struct decide_wish out = {.out = true, .level = MSY_FOLD_LEVEL_OTHERS};
    struct decide decide;
    char name[DECIDE_WORDS_BYTES];
    meshsync_status status = decide_init(&decide, space, NULL, error);
    if (status == MESHSYNC_OK) {
        const struct msy_fold_answer now = msy_judge_now(decide.judge, from);
        const struct decide_wish wish = {.actions = now.actions, .level = now.level};
        if (!now.member || memcmp(from, to, 32) == 0) {
            status = msy_fail(error, now.member ? MESHSYNC_E_INVALID : MESHSYNC_E_NOT_FOUND,
                              now.member ? "%s cannot replace itself" : "%s is no member of \"%s\"",
                              decide_name(&decide, from, name), space->name);
        }
        if (status == MESHSYNC_OK) {
            status = decide_about(&decide, to, &wish);
        }
    }
    if (status == MESHSYNC_OK) {
        status = decide_about(&decide, from, &out);
    }
    if (status == MESHSYNC_OK) {
        status = decide_keep(&decide);
    }
    if (status == MESHSYNC_OK) {
        status = decide_commit(&decide);
    }
    decide_fini(&decide);
    return status;
}

/* A decision leaves all that this device has signed for. If the writer answers a checkpoint while
 * one is being made, it refuses that, and it is made again. */
static bool decide_again(meshsync_status status, uint32_t *tries)
{
    *tries += 1;
    return status == MESHSYNC_E_CONFLICT && *tries <= DECIDE_TRIES_MAX;
}

meshsync_status msy_decide_grant(meshsync_space *space, const uint8_t device[32], uint32_t actions,
                                 uint32_t level, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_CONFLICT;
    for (uint32_t tries = 0; decide_again(status, &tries);) {
        status = decide_try_grant(space, device, actions, level, error);
    }
    return status;
}

meshsync_status msy_decide_revoke(meshsync_space *space, const uint8_t device[32],
                                  bool with_invited, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_CONFLICT;
    for (uint32_t tries = 0; decide_again(status, &tries);) {
        status = decide_try_revoke(space, device, with_invited, error);
    }
    return status;
}

meshsync_status msy_decide_replace(meshsync_space *space, const uint8_t from[32],
                                   const uint8_t to[32], meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_CONFLICT;
    for (uint32_t tries = 0; decide_again(status, &tries);) {
        status = decide_try_replace(space, from, to, error);
    }
    return status;
}

/* The key decides as a device of its own, whose changes this node takes in like those of a
 * peer. */
static meshsync_status decide_recover(struct decide *decide, const uint8_t seed[32],
                                      const uint8_t *instead)
{
    const struct decide_wish own = {.actions = MSY_ACTIONS_ALL, .level = DECIDE_LEVEL_FOUNDER};
    const struct decide_wish out = {.out = true, .level = MSY_FOLD_LEVEL_OTHERS};
    meshsync_status status = MESHSYNC_OK;
    if (decide->level != 0) {
        return msy_fail(decide->error, MESHSYNC_E_REFUSED, "this is not the recovery key of \"%s\"",
                        decide->space->name);
    }
    status = decide_about(decide, decide->space->node->id, &own);
    if (status == MESHSYNC_OK && instead != NULL) {
        status = decide_about(decide, instead, &out);
    }
    if (status == MESHSYNC_OK) {
        status = decide_keep(decide);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_foreign foreign = {.space = decide->space,
                                        .txn = decide->txn,
                                        .seed = seed,
                                        .request = &decide->work->request};
    return msy_foreign_commit(&foreign, decide->error);
}

meshsync_status msy_decide_recover(meshsync_space *space, const char *key, const uint8_t *instead,
                                   meshsync_error *error)
{
    struct decide decide;
    uint8_t seed[MSY_SIGN_SEED_BYTES];
    uint8_t author[MSY_SIGN_PUBLIC_BYTES];
    meshsync_status status = msy_recovery_read(key, seed, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_sign_public(author, seed);
    status = decide_init(&decide, space, author, error);
    if (status == MESHSYNC_OK) {
        status = decide_recover(&decide, seed, instead);
    }
    decide_fini(&decide);
    msy_wipe(seed, sizeof seed);
    return status;
}

meshsync_status msy_decide_invited(meshsync_space *space, const uint8_t device[32],
                                   uint8_t invited[32], meshsync_error *error)
{
    struct decide decide;
    struct msy_judge *judge = NULL;
    const uint8_t *next = NULL;
    meshsync_status status = decide_open(&decide, space, error);
    if (status == MESHSYNC_OK) {
        status = msy_spaces_borrow_judge(space->node, decide.txn, space->number, &judge);
        if (status == MESHSYNC_OK && judge != NULL) {
            status =
                msy_guests_find(judge, decide.txn, space->number, MSY_GUESTS_DEPENDENT, device);
            next = msy_guests_next(judge, MSY_GUESTS_DEPENDENT, invited);
        }
        if (status == MESHSYNC_OK && next != NULL) {
            memcpy(invited, next, 32);
        }
        msy_spaces_return_judge(space->node);
    }
    decide_fini(&decide);
    return status == MESHSYNC_OK && next == NULL ? MESHSYNC_E_END : status;
}
