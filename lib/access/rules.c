/* SPDX-License-Identifier: Apache-2.0 */
#include "access/rules.h"

#include "access/access.h"

enum { FOLD_NO_FORCE = MSY_FOLD_LEVELS };

/* Lists go through the indexes of records; MSY_FOLD_NONE ends them. */
struct fold_record {
    uint32_t force;     /* Level that the decision has force from, or FOLD_NO_FORCE. */
    uint32_t killed;    /* The look that found it killed. */
    int32_t next_about; /* Decision with force about the same device. */
    int32_t next_by;    /* Record of the same author. */
    int32_t next_under; /* Record of the same invitation, or member record under it. */
    bool applies;       /* The look at hand is not covered by its `from`. */
    bool barred;        /* The device had been put out when it wrote this member record. */
    bool seen;          /* This member record lies before all decisions about its device. */
    bool opens;         /* The author of this invitation may invite. */
};

struct fold_device {
    int32_t about;   /* First decision with force about it. */
    uint32_t forces; /* Bit l: one of them has force from level l. */
    int32_t by;      /* First record that it wrote. */
    int32_t next;    /* In the queue of those whose records are to be looked at again. */
    bool queued;
    bool let_in;
    uint32_t actions; /* Of what lets it in. */
    int32_t let_by;   /* The first that did, */
    int32_t under;    /* and the invitation, if it is a member record. */
};

struct msy_fold {
    struct msy_alloc *alloc; /* Borrowed. */
    struct msy_fold_input input;
    struct fold_record *records; /* Owned, as all below. */
    struct fold_device *devices;
    int32_t *under; /* First record with each invitation's key. */
    uint32_t looks;
    int32_t queue; /* First device in it. */
};

/* What the decisions about a device say. */
struct fold_view {
    bool decided;
    bool out;
    uint32_t actions;
    uint32_t level;
    uint32_t levels; /* Bit l: decisions that have force from level l count. */
};

static uint32_t fold_author(const struct msy_fold *fold, const struct msy_fold_record *record)
{
    return fold->input.chains[record->at.chain].device;
}

static bool fold_ignores(const struct msy_fold *fold, uint32_t record)
{
    return fold->input.ignored != NULL && fold->input.ignored[record];
}

/* ---- Decisions ---- */

/* Does a history that ends at `tip` hold the change? */
static bool fold_holds(const struct msy_fold *fold, struct msy_fold_place tip,
                       const struct msy_fold_place *change)
{
    while (tip.chain > change->chain) { /* What came before has smaller indexes. */
        const struct msy_fold_chain *chain = &fold->input.chains[tip.chain];
        if (chain->before == MSY_FOLD_NONE) {
            return false;
        }
        tip = (struct msy_fold_place){.chain = (uint32_t)chain->before, .seq = chain->before_seq};
    }
    return tip.chain == change->chain && change->seq <= tip.seq;
}

static bool fold_covers(const struct msy_fold *fold, const struct msy_fold_record *record,
                        const struct msy_fold_place *at)
{
    for (uint32_t i = 0; at != NULL && i < record->from_count; i++) {
        if (fold_holds(fold, record->from[i], at)) {
            return true;
        }
    }
    return false;
}

/* Is it one of those at hand? levels has a bit for each level whose decisions are. */
static bool fold_counts(const struct fold_record *state, uint32_t levels)
{
    return state->applies && (levels >> state->force & 1) != 0;
}

/* What the decisions about a device say that have force from these levels. */
static struct fold_view fold_say(struct msy_fold *fold, uint32_t device, uint32_t levels)
{
    struct fold_view view = {.actions = MSY_ACTIONS_ALL, .levels = levels};
    fold->looks += 1;
    for (int32_t i = fold->devices[device].about; i != MSY_FOLD_NONE;
         i = fold->records[i].next_about) {
        const struct msy_fold_record *record = &fold->input.records[i];
        uint32_t kills_count = fold_counts(&fold->records[i], levels) ? record->kills_count : 0;
        for (uint32_t k = 0; k < kills_count; k++) {
            fold->records[record->kills[k]].killed = fold->looks;
        }
    }
    for (int32_t i = fold->devices[device].about; i != MSY_FOLD_NONE;
         i = fold->records[i].next_about) {
        const struct msy_fold_record *record = &fold->input.records[i];
        if (fold_counts(&fold->records[i], levels) && fold->records[i].killed != fold->looks) {
            view.decided = true;
            view.out = view.out || record->out;
            view.actions &= record->actions;
            view.level = view.level > record->level ? view.level : record->level;
        }
    }
    if (view.out) {
        view.level = MSY_FOLD_LEVEL_OTHERS;
    } else if (!view.decided) {
        view.level = device == fold->input.founder ? 1 : MSY_FOLD_LEVEL_OTHERS;
    }
    return view;
}

/* level(d, q, below), with what else decided(d, q, below) says. */
static struct fold_view fold_look(struct msy_fold *fold, uint32_t device,
                                  const struct msy_fold_place *at, uint32_t below)
{
    uint32_t levels = 0;
    if (fold->input.recovery != MSY_FOLD_NONE && device == (uint32_t)fold->input.recovery) {
        return (struct fold_view){.level = 0}; /* Nobody is above it. */
    }
    for (int32_t i = fold->devices[device].about; i != MSY_FOLD_NONE;
         i = fold->records[i].next_about) {
        fold->records[i].applies = !fold_covers(fold, &fold->input.records[i], at);
    }
    struct fold_view view = fold_say(fold, device, levels);
    for (uint32_t level = 0; level < below; level++) {
        /* Nobody decides about equals: here view.level is level(d, q, level). */
        if ((fold->devices[device].forces >> level & 1) != 0 && view.level > level) {
            levels |= 1u << level;
            view = fold_say(fold, device, levels);
        }
    }
    return view;
}

/* From the highest level down: what has force from one level says who is at the next. */
static void fold_forces(struct msy_fold *fold)
{
    for (uint32_t level = 0; level < MSY_FOLD_LEVELS; level++) {
        for (uint32_t i = 0; i < fold->input.records_count; i++) {
            const struct msy_fold_record *record = &fold->input.records[i];
            struct fold_record *state = &fold->records[i];
            if (record->type != MSY_FOLD_DECISION || state->force != FOLD_NO_FORCE ||
                record->level <= level || fold_ignores(fold, i) ||
                fold_look(fold, fold_author(fold, record), &record->at, level).level != level) {
                continue;
            }
            state->force = level;
            state->next_about = fold->devices[record->subject].about;
            fold->devices[record->subject].about = (int32_t)i;
            fold->devices[record->subject].forces |= 1u << level;
        }
    }
}

/* ---- Letting in ---- */

struct msy_fold_answer msy_fold_may(struct msy_fold *fold, uint32_t device,
                                    const struct msy_fold_place *at)
{
    struct fold_view view = fold_look(fold, device, at, MSY_FOLD_LEVELS);
    struct msy_fold_answer answer = {.level = view.level};
    if (view.out) {
        return answer;
    }
    if (view.decided) {
        answer.member = true;
        answer.actions = view.actions;
    } else if (view.level < MSY_FOLD_LEVELS) { /* The founder, or the recovery key. */
        answer.member = true;
        answer.actions = MSY_ACTIONS_ALL;
    } else {
        answer.member = fold->devices[device].let_in;
        answer.actions = fold->devices[device].actions;
    }
    return answer;
}

static void fold_enqueue(struct msy_fold *fold, uint32_t device)
{
    struct fold_device *state = &fold->devices[device];
    if (!state->queued) {
        state->queued = true;
        state->next = fold->queue;
        fold->queue = (int32_t)device;
    }
}

/* By a record, and perhaps under an invitation. Each device gets more at most six times, so the
 * queue ends. */
static void fold_let_in(struct msy_fold *fold, uint32_t device, uint32_t actions, uint32_t by,
                        int32_t under)
{
    struct fold_device *state = &fold->devices[device];
    if (!state->let_in) {
        state->let_by = (int32_t)by;
        state->under = under;
    }
    if (!state->let_in || (state->actions | actions) != state->actions) {
        state->let_in = true;
        state->actions |= actions;
        fold_enqueue(fold, device);
    }
}

/* An earlier end puts out who is stamped later, and anybody can name any time. So only that of an
 * administrator counts here; the others close the door, but put nobody out. */
static uint64_t fold_end(struct msy_fold *fold, const struct msy_fold_record *invitation)
{
    const uint32_t author = fold_author(fold, invitation);
    uint64_t end_ms = invitation->time_ms != 0 ? invitation->time_ms : UINT64_MAX;
    for (int32_t i = fold->under[invitation->subject]; i != MSY_FOLD_NONE;
         i = fold->records[i].next_under) {
        const struct msy_fold_record *other = &fold->input.records[i];
        if (other->type == MSY_FOLD_INVITATION && other->time_ms != 0 && other->time_ms < end_ms &&
            fold_author(fold, other) == author &&
            fold_look(fold, author, &other->at, MSY_FOLD_LEVELS).level < MSY_FOLD_LEVELS) {
            end_ms = other->time_ms;
        }
    }
    return end_ms;
}

/* An invitation ends with its author's right to invite, but not for what a decision about a guest
 * has left as it was. */
static void fold_invitation(struct msy_fold *fold, uint32_t number, uint32_t actions, bool opens)
{
    const struct msy_fold_record *invitation = &fold->input.records[number];
    const uint64_t end_ms = fold_end(fold, invitation);
    fold->records[number].opens = opens;
    for (int32_t i = fold->under[invitation->subject]; i != MSY_FOLD_NONE && !invitation->counted;
         i = fold->records[i].next_under) {
        const struct msy_fold_record *member = &fold->input.records[i];
        if (member->type == MSY_FOLD_MEMBER && !fold->records[i].barred &&
            (opens || fold->records[i].seen) && member->time_ms <= end_ms) {
            fold_let_in(fold, fold_author(fold, member), actions & invitation->actions, (uint32_t)i,
                        (int32_t)number);
        }
    }
}

/* Whom the records of a device let in. */
static void fold_records_by(struct msy_fold *fold, uint32_t device)
{
    const struct msy_fold_answer now = msy_fold_may(fold, device, NULL);
    for (int32_t i = fold->devices[device].by; i != MSY_FOLD_NONE; i = fold->records[i].next_by) {
        const struct msy_fold_record *record = &fold->input.records[i];
        bool lets = record->type == MSY_FOLD_DECISION && fold->records[i].force == FOLD_NO_FORCE &&
                    !record->out && record->level == MSY_FOLD_LEVEL_OTHERS &&
                    record->from_count == 0;
        if (!lets && record->type != MSY_FOLD_INVITATION) {
            continue;
        }
        const struct msy_fold_answer there = msy_fold_may(fold, device, &record->at);
        if (!there.member || (!record->own && (there.actions & MSY_ACTION_INVITE) == 0)) {
            continue;
        }
        if (lets) {
            fold_let_in(fold, record->subject, record->actions & there.actions, (uint32_t)i,
                        MSY_FOLD_NONE);
        } else {
            fold_invitation(fold, (uint32_t)i, there.actions,
                            now.member && (record->own || (now.actions & MSY_ACTION_INVITE) != 0));
        }
    }
}

static void fold_joins(struct msy_fold *fold)
{
    for (uint32_t i = 0; i < fold->input.records_count; i++) {
        const struct msy_fold_record *record = &fold->input.records[i];
        if (record->type == MSY_FOLD_MEMBER) {
            const uint32_t device = fold_author(fold, record);
            const struct fold_view there = fold_look(fold, device, &record->at, MSY_FOLD_LEVELS);
            fold->records[i].barred = there.out;
            fold->records[i].seen =
                !there.decided && fold_look(fold, device, NULL, MSY_FOLD_LEVELS).decided;
        }
    }
    for (uint32_t i = 0; i < fold->input.devices_count; i++) {
        fold_enqueue(fold, i);
    }
    while (fold->queue != MSY_FOLD_NONE) {
        uint32_t device = (uint32_t)fold->queue;
        fold->queue = fold->devices[device].next;
        fold->devices[device].queued = false;
        fold_records_by(fold, device);
    }
}

struct msy_fold_why msy_fold_why(struct msy_fold *fold, uint32_t device)
{
    struct msy_fold_why why = {MSY_FOLD_NONE, MSY_FOLD_NONE, MSY_FOLD_NONE};
    const struct fold_view view = fold_look(fold, device, NULL, MSY_FOLD_LEVELS);
    for (int32_t i = fold->devices[device].about; i != MSY_FOLD_NONE && view.decided;
         i = fold->records[i].next_about) {
        bool counts = fold_counts(&fold->records[i], view.levels) &&
                      fold->records[i].killed != fold->looks &&
                      fold->input.records[i].out == view.out;
        why.decided = counts && (why.decided == MSY_FOLD_NONE || i < why.decided) ? i : why.decided;
    }
    if (!view.decided && fold->devices[device].let_in) {
        why.let_in = fold->devices[device].let_by;
        why.under = fold->devices[device].under;
    }
    return why;
}

bool msy_fold_opens(const struct msy_fold *fold, uint32_t invitation)
{
    return fold->records[invitation].opens;
}

uint32_t msy_fold_force(const struct msy_fold *fold, uint32_t record)
{
    return fold->records[record].force;
}

struct msy_fold_answer msy_fold_joined(const struct msy_fold *fold, uint32_t device)
{
    return (struct msy_fold_answer){.member = fold->devices[device].let_in,
                                    .actions = fold->devices[device].actions,
                                    .level = MSY_FOLD_LEVEL_OTHERS};
}

/* ---- Making one ---- */

static bool fold_place_good(const struct msy_fold_input *input, const struct msy_fold_place *place)
{
    return place->chain < input->chains_count;
}

static bool fold_record_good(const struct msy_fold_input *input,
                             const struct msy_fold_record *record)
{
    bool good = fold_place_good(input, &record->at) &&
                record->subject <
                    (record->type == MSY_FOLD_DECISION ? input->devices_count : input->keys_count);
    for (uint32_t i = 0; i < record->from_count && good; i++) {
        good = fold_place_good(input, &record->from[i]);
    }
    for (uint32_t i = 0; i < record->kills_count && good; i++) {
        good = record->kills[i] < input->records_count;
    }
    return good;
}

static bool fold_input_good(const struct msy_fold_input *input)
{
    bool good = input->founder < input->devices_count && input->records_count <= INT32_MAX &&
                input->devices_count <= INT32_MAX && input->recovery >= MSY_FOLD_NONE &&
                input->recovery < (int32_t)input->devices_count;
    for (uint32_t i = 0; i < input->chains_count && good; i++) {
        const struct msy_fold_chain *chain = &input->chains[i];
        good = chain->device < input->devices_count && chain->before >= MSY_FOLD_NONE &&
               chain->before < (int32_t)i &&
               (chain->before == MSY_FOLD_NONE ||
                input->chains[chain->before].device == chain->device);
    }
    for (uint32_t i = 0; i < input->records_count && good; i++) {
        good = fold_record_good(input, &input->records[i]);
    }
    return good;
}

static void fold_link(struct msy_fold *fold)
{
    fold->queue = MSY_FOLD_NONE;
    for (uint32_t i = 0; i < fold->input.devices_count; i++) {
        fold->devices[i] = (struct fold_device){.about = MSY_FOLD_NONE, .by = MSY_FOLD_NONE};
    }
    for (uint32_t i = 0; i < fold->input.keys_count; i++) {
        fold->under[i] = MSY_FOLD_NONE;
    }
    for (uint32_t i = 0; i < fold->input.records_count; i++) {
        const struct msy_fold_record *record = &fold->input.records[i];
        struct fold_device *author = &fold->devices[fold_author(fold, record)];
        fold->records[i] = (struct fold_record){.force = FOLD_NO_FORCE, .next_by = author->by};
        if (fold_ignores(fold, i)) {
            continue;
        }
        author->by = (int32_t)i;
        if (record->type != MSY_FOLD_DECISION) {
            fold->records[i].next_under = fold->under[record->subject];
            fold->under[record->subject] = (int32_t)i;
        }
    }
}

meshsync_status msy_fold_new(struct msy_alloc *alloc, const struct msy_fold_input *input,
                             struct msy_fold **out)
{
    *out = NULL;
    if (!fold_input_good(input)) {
        return MESHSYNC_E_INVALID;
    }
    struct msy_fold *fold = msy_new(alloc, sizeof *fold);
    if (fold == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *fold = (struct msy_fold){.alloc = alloc, .input = *input};
    fold->records = msy_new_array(alloc, input->records_count + 1u, sizeof *fold->records);
    fold->devices = msy_new_array(alloc, input->devices_count, sizeof *fold->devices);
    fold->under = msy_new_array(alloc, input->keys_count + 1u, sizeof *fold->under);
    if (fold->records == NULL || fold->devices == NULL || fold->under == NULL) {
        msy_fold_free(fold);
        return MESHSYNC_E_NO_MEMORY;
    }
    fold_link(fold);
    fold_forces(fold);
    fold_joins(fold);
    *out = fold;
    return MESHSYNC_OK;
}

void msy_fold_free(struct msy_fold *fold)
{
    if (fold != NULL) {
        const struct msy_fold_input *input = &fold->input;
        msy_free(fold->alloc, fold->records, (input->records_count + 1u) * sizeof *fold->records);
        msy_free(fold->alloc, fold->devices, input->devices_count * sizeof *fold->devices);
        msy_free(fold->alloc, fold->under, (input->keys_count + 1u) * sizeof *fold->under);
        msy_free(fold->alloc, fold, sizeof *fold);
    }
}
