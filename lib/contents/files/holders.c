/* SPDX-License-Identifier: Apache-2.0 */
/* Holder queries and hand-over. A node denies retaining a content from before it asks its peers
 * until it has their answers. Of two nodes that hand over at once, at most one can thus count on
 * the other, so the required number of copies remains. */
#include "files/holders.h"

#include <meshsync/access.h>
#include <meshsync/sync.h>

#include "files/cold_space.h"
#include "files/collect.h"
#include "files/follower.h"
#include "files/policy.h"
#include "files/receipts.h"
#include "files/references.h"
#include "files/tag_scan.h"
#include "files/wait_tag.h"
#include "node/node_stats.h"

enum {
    HOLDERS_BATCH = 256,
    HOLDERS_FIRST_BATCH = 64,
    HOLDERS_POLL_BATCH = 8,
    HOLDERS_RETRY_FIRST_MS = 100,
    HOLDERS_RETRY_LAST_MS = 30000,
    HOLDERS_IDLE_ATTEMPTS = 30, /* To add a content, while evictable ones are held. */
    HOLDERS_REPORT_MS = 3000    /* Time for a peer to report that it wants a new content. */
};

/* A batch of queries, whose tokens are consecutive. */
struct survey {
    struct survey *next;
    uint64_t token;
    uint64_t asker; /* For msy_holders_poll(), its argument plus 1. */
    enum msy_transfer_question question;
    uint32_t wanted; /* As in msy_transfer_query, for the next query. */
    uint32_t count, answered;
    struct msy_content_root roots[HOLDERS_BATCH];
    uint8_t copies[HOLDERS_BATCH], declining[HOLDERS_BATCH];
    bool counts_declining;
    bool has_holder[HOLDERS_BATCH];
    struct msy_transfer_holders last;
};

struct msy_holders {
    struct survey *surveys;
    uint64_t token;
    struct survey *handover;          /* One of the surveys, or NULL. */
    struct msy_content_root position; /* In the list of hand-overs. Zeros between rounds. */
    uint64_t retry_ms, round_at_ms;
    uint64_t released_count;
};

meshsync_status msy_holders_count_handovers(struct msy_files_space *own, uint64_t *count)
{
    struct msy_content_root root = {.size = 0};
    meshsync_status status = MESHSYNC_OK;
    *count = 0;
    while ((status = msy_files_root_next(own, MSY_ROW_HANDOVER, &root)) == MESHSYNC_OK) {
        *count += 1;
    }
    return msy_files_ended(status);
}

meshsync_status msy_holders_open(struct msy_files_space *own)
{
    own->holders = (struct msy_holders *)msy_new(own->alloc, sizeof *own->holders);
    own->handover_due = true;
    return own->holders != NULL ? msy_holders_count_handovers(own, &own->handover_count)
                                : MESHSYNC_E_NO_MEMORY;
}

void msy_holders_close(struct msy_files_space *own)
{
    if (own->holders != NULL) {
        for (struct survey *survey = own->holders->surveys, *next; survey != NULL; survey = next) {
            next = survey->next;
            msy_free(own->alloc, survey->asker != 0 ? survey : NULL, sizeof *survey);
        }
        msy_free(own->alloc, own->holders->handover, sizeof(struct survey));
        msy_free(own->alloc, own->holders, sizeof *own->holders);
    }
}

/* ---- Surveys ---- */

static struct survey *survey_new(struct msy_files_space *own, enum msy_transfer_question question,
                                 uint64_t wanted)
{
    struct survey *survey = (struct survey *)msy_new(own->alloc, sizeof *survey);
    if (survey != NULL) {
        survey->next = own->holders->surveys;
        survey->question = question;
        survey->wanted = (uint32_t)msy_files_min(wanted, MSY_TRANSFER_HOLDERS_MAX);
        survey->token = own->holders->token;
        own->holders->surveys = survey;
        own->holders->token += HOLDERS_BATCH;
    }
    return survey;
}

static void survey_free(struct msy_files_space *own, struct survey *survey)
{
    struct survey **link = &own->holders->surveys;
    while (*link != survey) {
        link = &(*link)->next;
    }
    *link = survey->next;
    msy_free(own->alloc, survey, sizeof *survey);
}

/* Returns E_LIMIT if the survey or the transfer is full. */
static meshsync_status survey_ask(struct msy_files_space *own, struct survey *survey,
                                  const struct msy_content_root *root)
{
    struct msy_transfer_query query = {.token = survey->token + survey->count,
                                       .question = survey->question,
                                       .wanted = survey->wanted};
    memcpy(query.id, root->id, sizeof query.id);
    const meshsync_status status =
        survey->count == HOLDERS_BATCH
            ? MESHSYNC_E_LIMIT
            : msy_transfer_query(own->files->transfer, own->space->number, &query);
    if (status == MESHSYNC_OK) {
        survey->roots[survey->count++] = *root;
    }
    return status;
}

struct survey *msy_holders_begin(struct msy_files_space *own, uint32_t wanted)
{
    struct survey *survey = survey_new(own, MSY_TRANSFER_KEEPS, wanted);
    if (survey != NULL) {
        survey->counts_declining = true;
    }
    return survey;
}

meshsync_status msy_holders_ask(struct msy_files_space *own, struct survey *survey,
                                const struct msy_content_root *root)
{
    return survey_ask(own, survey, root);
}

bool msy_holders_is_answered(const struct survey *survey)
{
    return survey->answered == survey->count;
}

bool msy_holders_answer_at(const struct survey *survey, uint32_t index,
                           struct msy_holders_answer *answer)
{
    if (index < survey->count) {
        *answer = (struct msy_holders_answer){survey->roots[index], survey->copies[index],
                                              survey->declining[index]};
    }
    return index < survey->count;
}

void msy_holders_end(struct msy_files_space *own, struct survey *survey)
{
    survey_free(own, survey);
}

static uint8_t holders_count_declining(const struct msy_files_space *own,
                                       const struct msy_transfer_holders *answer)
{
    struct msy_transfer_peer peer;
    uint8_t count = 0;
    for (uint32_t i = 0; count < MSY_TRANSFER_HOLDERS_MAX &&
                         msy_transfer_peer(own->files->transfer, own->space->number, i, &peer);
         i++) {
        bool declines =
            peer.has_summary && !peer.summary.wants_all && peer.summary.missing_contents == 0;
        for (uint32_t k = 0; k < answer->retaining && declines; k++) {
            declines = memcmp(answer->devices[k], peer.device, sizeof peer.device) != 0;
        }
        count += declines;
    }
    return count;
}

void msy_holders_answered(struct msy_files_space *own, const struct msy_transfer_holders *answer)
{
    for (struct survey *survey = own->holders->surveys; survey != NULL; survey = survey->next) {
        if (answer->token >= survey->token && answer->token - survey->token < survey->count) {
            survey->copies[answer->token - survey->token] = (uint8_t)answer->retaining;
            survey->has_holder[answer->token - survey->token] = answer->count > 0;
            if (survey->counts_declining && answer->retaining < survey->wanted) {
                survey->declining[answer->token - survey->token] =
                    holders_count_declining(own, answer);
            }
            survey->answered += 1;
            survey->last = *answer;
            own->files->has_news = true;
        }
    }
}

static meshsync_status survey_await(struct msy_files_space *own, const struct survey *survey,
                                    const struct msy_cstore_progress *progress)
{
    meshsync_status status = MESHSYNC_OK;
    msy_files_wake_space(own);
    while (status == MESHSYNC_OK && survey->answered < survey->count) {
        status = msy_files_await(own, own->files->now_ms + MSY_FILES_SLICE_MS);
        if (status == MESHSYNC_OK && survey->answered < survey->count) {
            msy_files_end_turn(own->files);
            status = msy_files_report(progress, 0, 0);
            msy_files_take_turn(own->files);
        }
    }
    return own->is_attached ? status : MESHSYNC_E_CANCELLED;
}

meshsync_status msy_holders_list(struct msy_files_space *own, const struct msy_content_root *root,
                                 const struct msy_files_request *request,
                                 struct msy_transfer_holders *answer)
{
    const bool is_change = (request->flags & MSY_FILES_CHANGE) != 0;
    struct survey *survey =
        survey_new(own, is_change ? MSY_TRANSFER_HAS_CHANGE : MSY_TRANSFER_KEEPS, request->number);
    if (survey == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = survey_ask(own, survey, root);
    status = status == MESHSYNC_OK ? survey_await(own, survey, &request->progress) : status;
    *answer = survey->last;
    survey_free(own, survey);
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_E_BUSY : status;
}

meshsync_status msy_holders_find_any(struct msy_files_space *own, struct msy_holders_poll *poll)
{
    const struct msy_cstore_progress progress = {0};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t done = 0; done < poll->count && status == MESHSYNC_OK;) {
        struct survey *survey = survey_new(own, MSY_TRANSFER_KEEPS, 0);
        if (survey == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        while (status == MESHSYNC_OK && done + survey->count < poll->count) {
            status = survey_ask(own, survey, &poll->roots[done + survey->count]);
        }
        status = survey->count > 0 ? survey_await(own, survey, &progress) : status;
        memcpy(poll->is_kept + done, survey->has_holder, survey->count * sizeof *poll->is_kept);
        done += survey->count;
        survey_free(own, survey);
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_E_BUSY : status;
}

void msy_holders_renew(struct msy_files_space *own, uint64_t asker, struct msy_holders_poll *poll)
{
    struct survey *survey = own->holders->surveys;
    while (survey != NULL && survey->asker != asker) {
        survey = survey->next;
    }
    if (survey != NULL) {
        for (uint32_t i = 0; i < survey->count; i++) {
            for (uint32_t k = 0; k < poll->count && survey->copies[i] > 0; k++) {
                poll->is_kept[k] |= msy_root_compare(&survey->roots[i], &poll->roots[k]) == 0;
            }
        }
        if (survey->answered < survey->count && poll->count > 0) {
            return;
        }
        survey_free(own, survey);
    }
    if (poll->count > 0 && (survey = survey_new(own, MSY_TRANSFER_KEEPS, 1)) != NULL) {
        /* The queries share a slow link with the contents, so they grow only with the progress. */
        uint32_t batch = HOLDERS_POLL_BATCH;
        survey->asker = asker;
        for (uint32_t k = 0; k < poll->count && survey->count < batch; k++) {
            if (poll->is_kept[k]) {
                batch += HOLDERS_POLL_BATCH;
            } else {
                (void)survey_ask(own, survey, &poll->roots[k]);
            }
        }
        msy_files_wake_space(own);
    }
}

static bool holders_selects(const struct msy_cstore_info *info, uint64_t flags)
{
    if ((flags & MSY_FILES_RETAINED) == 0) {
        return true;
    }
    return (info->flags & MSY_CSTORE_KEEP) != 0 && (info->is_stored || info->is_cold) &&
           !(info->has_copies && info->is_live) &&
           ((flags & MSY_FILES_PROMISED) == 0 || info->is_cold ||
            (info->flags & MSY_CSTORE_OWN_COPY) != 0);
}

/* Asks about the current contents after *position, and advances it. Returns E_END at the end. */
static meshsync_status holders_ask_current(struct msy_files_space *own, struct survey *survey,
                                           uint64_t batch, uint64_t flags,
                                           struct msy_content_root *position)
{
    struct msy_cstore_info info = {.root = *position};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK; i++) {
        bool is_current = true;
        status = msy_cstore_next(own->store, &info);
        if (status == MESHSYNC_OK && !info.is_live) {
            status = msy_policy_is_tagged(own, &info.root, &is_current);
        }
        if (status == MESHSYNC_OK && is_current && info.is_used && holders_selects(&info, flags)) {
            status =
                survey->count >= batch ? MESHSYNC_E_LIMIT : survey_ask(own, survey, &info.root);
        }
        *position = status == MESHSYNC_OK ? info.root : *position;
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status;
}

meshsync_status msy_holders_count(struct msy_files_space *own,
                                  const struct msy_files_request *request,
                                  struct msy_files_state *state)
{
    /* Queries after the first shortfall are wasted, so the batch then grows again from one. */
    const uint64_t batch = (request->flags & MSY_FILES_PROBE) != 0 ? 1
                           : request->range.first > 0              ? request->range.first
                                                                   : HOLDERS_FIRST_BATCH;
    struct msy_content_root end = state->position;
    struct survey *survey = survey_new(own, MSY_TRANSFER_KEEPS, request->number);
    if (survey == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status asked = holders_ask_current(own, survey, batch, request->flags, &end);
    const meshsync_status status = msy_files_ended(asked) == MESHSYNC_OK
                                       ? survey_await(own, survey, &request->progress)
                                       : asked;
    for (; status == MESHSYNC_OK && state->done_count < survey->count &&
           (survey->copies[state->done_count] >= request->number ||
            !msy_wait_scope_needs(own, &request->scope, &survey->roots[state->done_count], false));
         state->done_count++) {
        state->position = survey->roots[state->done_count];
        state->done_bytes += state->position.size;
    }
    if (state->done_count == survey->count) {
        state->resume = msy_files_min(4 * batch, HOLDERS_BATCH);
        state->position = end;
        state->is_done = asked == MESHSYNC_E_END;
    } else {
        state->stall = MESHSYNC_STALL_COPIES;
    }
    if (status == MESHSYNC_OK && state->is_done && request->number > 0 &&
        (request->flags & MSY_FILES_RETAINED) == 0) {
        msy_receipts_add(own, &request->scope);
    }
    survey_free(own, survey);
    return status;
}

/* Finds out whether this node keeps a content in its store. For a draft, it starts to. */
static meshsync_status holders_is_kept_here(struct msy_files_space *own,
                                            struct msy_cstore_info *info, bool is_untagged,
                                            uint8_t *is_kept)
{
    const struct msy_content_root root = info->root;
    meshsync_status status = is_untagged ? msy_tag_draft_add(own, info) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && is_untagged) {
        status = msy_cstore_info(own->store, &root, info);
    }
    if ((info->flags & MSY_CSTORE_KEEP) == 0) {
        *is_kept = 0;
    } else if (info->is_stored || msy_cold_space_lists(own, info)) {
        *is_kept = 1;
    } else {
        const bool is_copied = info->is_local && (info->flags & MSY_CSTORE_OWN_COPY) != 0;
        *is_kept = is_untagged && is_copied ? MSY_FILES_COPYING : 0;
    }
    return status;
}

meshsync_status msy_holders_find_kept(struct msy_files_space *own,
                                      const struct msy_files_request *request,
                                      struct msy_files_kept *kept)
{
    struct msy_transfer_peer peer;
    struct msy_content_root root;
    struct msy_cursor in;
    bool is_live[sizeof kept->is_kept] = {false};
    const bool is_untagged = (request->flags & MSY_FILES_UNTAGGED) != 0;
    struct survey *survey = survey_new(own, MSY_TRANSFER_RETAINS, 1);
    if (survey == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = MESHSYNC_OK;
    bool asks = request->number != 0;
    msy_cursor_init(&in, request->data);
    for (size_t i = 0;
         status == MESHSYNC_OK && i < sizeof kept->is_kept && msy_root_read(&in, &root); i++) {
        struct msy_cstore_info info;
        status = msy_cstore_info(own->store, &root, &info);
        is_live[i] = status == MESHSYNC_OK && info.is_live;
        status = status == MESHSYNC_OK
                     ? holders_is_kept_here(own, &info, is_untagged, &kept->is_kept[i])
                     : status;
        asks = asks && survey_ask(own, survey, &root) == MESHSYNC_OK; /* The caller asks again. */
    }
    kept->has_sources = !msy_follower_is_idle(own) ||
                        (msy_network_started(own->files->node->network) && own->relayed.is_on) ||
                        msy_transfer_peer(own->files->transfer, own->space->number, 0, &peer);
    status = status == MESHSYNC_OK ? survey_await(own, survey, &request->progress) : status;
    for (uint32_t i = 0; i < survey->count; i++) {
        /* No peer promises to keep a replaced content until a tag has it. */
        if (survey->copies[i] > 0 || (is_untagged && !is_live[i] && survey->has_holder[i])) {
            kept->is_kept[i] = 1;
        }
    }
    survey_free(own, survey);
    return status;
}

/* ---- Answering ---- */

static bool holders_is_releasing(const struct msy_holders *holders,
                                 const struct msy_content_root *root)
{
    for (uint32_t i = 0; holders->handover != NULL && i < holders->handover->count; i++) {
        if (msy_root_compare(&holders->handover->roots[i], root) == 0) {
            return true;
        }
    }
    return false;
}

bool msy_holders_is_member(struct msy_files_space *own, const uint8_t *device)
{
    meshsync_node *node = own->files->node;
    struct msy_store_txn *txn = NULL;
    struct msy_access access;
    if (msy_node_begin_read(node, &txn, NULL) != MESHSYNC_OK) {
        return false;
    }
    const meshsync_status status =
        msy_spaces_may(node, txn, msy_space_in(txn, own->space->number), device, &access);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK && (access.actions & MESHSYNC_ACTION_READ) != 0 &&
           !access.read_key;
}

static bool holders_has_change(struct msy_files_space *own, const uint8_t *id)
{
    struct msy_tip tip = {.seq = msy_get_be64(id + sizeof tip.actor)};
    meshsync_token token;
    memcpy(&tip.actor, id, sizeof tip.actor);
    return tip.seq > 0 && msy_token_make(&tip, 1, &token) == MESHSYNC_OK &&
           meshsync_wait((meshsync_space *)own->space->handle, &token, 0, 0, NULL) == MESHSYNC_OK;
}

static bool holders_reads_tag(struct msy_files_space *own, const uint8_t *id)
{
    meshsync_snapshot *snapshot = NULL;
    if (memchr(id, '\0', MSY_QUESTION_AT) == NULL ||
        msy_references_open(own->space, (const char *)id, &snapshot) != MESHSYNC_OK) {
        return false;
    }
    msy_snapshot_free(snapshot);
    return true;
}

/* An unpinned copy that awaits its own hand-over does not count, because it may be handed to the
 * asker. */
static bool holders_keeps(struct msy_files_space *own, const struct msy_policy_verdict *verdict)
{
    const struct msy_cstore_info *info = &verdict->info;
    uint8_t last; /* The file may have been edited or deleted. */
    bool is_tagged = false;
    const bool is_cold = msy_cold_space_holds(own, info);
    /* An edit in a folder would destroy a tagged version, so its copy must be in the store. */
    if (!info->is_stored && !is_cold &&
        (msy_policy_is_tagged(own, &info->root, &is_tagged) != MESHSYNC_OK || is_tagged)) {
        return false;
    }
    const bool by_rule = verdict->want == MESHSYNC_WANT_ALL && (info->flags & MSY_CSTORE_KEEP) != 0;
    /* Like a pinned file, one that was fetched into a folder stays until its user releases it. */
    const bool by_folder = info->has_copies && !info->is_stored && !is_cold &&
                           (info->flags & (MSY_CSTORE_KEEP | MSY_CSTORE_HANDED_OVER)) == 0;
    return verdict->is_current && (by_rule || by_folder || info->is_pinned) &&
           (is_cold ||
            (info->is_local && msy_cstore_read_raw(own->store, &info->root, info->root.size - 1,
                                                   &last, 1) == MESHSYNC_OK));
}

bool msy_holders_decide(struct msy_files_space *own, const struct msy_content_root *root,
                        enum msy_transfer_question question)
{
    struct msy_policy_verdict verdict;
    const struct msy_cstore_info *info = &verdict.info;
    if (own->files->node->is_read_key) { /* Earlier releases still ask. */
        return false;
    }
    if (question == MSY_TRANSFER_HAS_CHANGE &&
        root->id[MSY_QUESTION_AT] == MSY_QUESTION_READS_TAG) {
        return holders_reads_tag(own, root->id);
    }
    if (question == MSY_TRANSFER_HAS_CHANGE) {
        return root->id[MSY_QUESTION_AT] != 0 ? msy_folder_hooks.answer(own->space, root->id)
                                              : holders_has_change(own, root->id);
    }
    /* A peer that counts this copy may then delete its own, so it is synced before the answer. */
    own->has_promised = own->has_promised || question != MSY_TRANSFER_MAY_FORWARD;
    if (msy_policy_judge(own, root, &verdict) != MESHSYNC_OK) {
        return false;
    }
    if (question == MSY_TRANSFER_MAY_FORWARD) {
        return verdict.want != MESHSYNC_WANT_NONE;
    }
    if (question == MSY_TRANSFER_KEEPS) {
        return holders_keeps(own, &verdict);
    }
    if (!verdict.is_current || !info->is_complete ||
        (info->flags & (MSY_CSTORE_KEEP | (info->is_live ? MSY_CSTORE_PASSING : 0))) !=
            MSY_CSTORE_KEEP ||
        holders_is_releasing(own->holders, root)) {
        return false;
    }
    if (question == MSY_TRANSFER_RETAINS) {
        /* The asker writes its tag only once the file has left this node's folder. */
        if (!info->is_secured && msy_rules_want_tagged(msy_buf_bytes(&own->rules)) &&
            msy_cstore_set_flags(own->store, root, MSY_CSTORE_OWN_COPY, 0) == MESHSYNC_OK) {
            (void)msy_policy_list_review(own, root); /* It asks again. */
        }
        return info->is_stored || msy_cold_space_holds(own, info);
    }
    /* With a cold tier, the last copy must outlive this node's disk. */
    return own->files->cold != NULL || info->is_cold ? msy_cold_space_holds(own, info)
                                                     : msy_collect_secure(own, info);
}

/* ---- Hand-over ---- */

static meshsync_status holders_release(struct msy_files_space *own,
                                       const struct msy_content_root *root, uint32_t copies)
{
    struct msy_policy_verdict verdict;
    meshsync_status status = msy_policy_judge(own, root, &verdict);
    if (status == MESHSYNC_OK && msy_policy_hands_over(&verdict) && copies > 0 &&
        copies >= verdict.until) {
        own->handover_due = own->files->has_news = true;
        own->holders->released_count += 1;
        status =
            msy_cstore_set_flags(own->store, root, verdict.until > 0 ? MSY_CSTORE_HANDED_OVER : 0,
                                 MSY_CSTORE_KEEP | MSY_CSTORE_OWN_COPY | MSY_CSTORE_HANDED_OVER);
        status = status == MESHSYNC_OK ? msy_cstore_touch(own->store, root) : status;
        if (status == MESHSYNC_OK && (verdict.until > 0 || verdict.want == MESHSYNC_WANT_NONE)) {
            status = msy_cstore_remove(own->store, root);
        }
    }
    return status == MESHSYNC_OK ? msy_policy_apply(own, root) : status;
}

meshsync_status msy_holders_release_stored(struct msy_files_space *own, meshsync_bytes roots)
{
    struct msy_content_root root;
    struct msy_cursor in;
    meshsync_status status = MESHSYNC_OK;
    for (msy_cursor_init(&in, roots); status == MESHSYNC_OK && msy_root_read(&in, &root);) {
        status = holders_release(own, &root, 1);
    }
    return status;
}

static meshsync_status holders_conclude(struct msy_files_space *own)
{
    struct survey *survey = own->holders->handover;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < survey->count && status == MESHSYNC_OK; i++) {
        status = holders_release(own, &survey->roots[i], survey->copies[i]);
    }
    own->holders->handover = NULL;
    survey_free(own, survey);
    return status;
}

static meshsync_status holders_offer(struct msy_files_space *own)
{
    struct msy_holders *holders = own->holders;
    struct msy_content_root root = holders->position;
    holders->handover = survey_new(own, MSY_TRANSFER_TAKES_OVER, 1);
    struct msy_policy_verdict verdict;
    meshsync_status status = holders->handover != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    while (status == MESHSYNC_OK) {
        holders->position = root;
        status = msy_files_root_next(own, MSY_ROW_HANDOVER, &root);
        status = status == MESHSYNC_OK ? msy_policy_judge(own, &root, &verdict) : status;
        if (status == MESHSYNC_OK) {
            holders->handover->wanted = verdict.until > 0 ? verdict.until : 1;
            status = survey_ask(own, holders->handover, &root);
        }
    }
    if (status == MESHSYNC_E_END) {
        memset(&holders->position, 0, sizeof holders->position);
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : msy_files_ended(status);
}

/* The delay is random, so that nodes that refused each other do not collide again. It grows with
 * the list, so that rounds take a small part of the time and of the link. */
static uint64_t holders_next_round_ms(struct msy_files_space *own)
{
    const uint64_t ms = own->holders->retry_ms;
    return own->files->now_ms + ms / 2 + msy_prng_below(&own->files->prng, ms) +
           own->handover_count;
}

meshsync_status msy_holders_step(struct msy_files_space *own, uint64_t *due_ms)
{
    struct msy_holders *holders = own->holders;
    struct msy_transfer_peer peer;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_follower_is_idle(own) ||
        (holders->handover != NULL && holders->handover->answered < holders->handover->count)) {
        return MESHSYNC_OK;
    }
    if (holders->handover != NULL) {
        if (holders->position.size == 0 || holders->handover->count == 0) {
            holders->round_at_ms = holders_next_round_ms(own);
            holders->retry_ms = msy_files_min(2 * holders->retry_ms, HOLDERS_RETRY_LAST_MS);
        }
        status = holders_conclude(own);
    }
    if (status != MESHSYNC_OK || own->handover_count == 0 || own->files->is_resting ||
        !msy_transfer_peer(own->files->transfer, own->space->number, 0, &peer)) {
        return status;
    }
    if (own->handover_due) {
        own->handover_due = false;
        holders->retry_ms = HOLDERS_RETRY_FIRST_MS;
        holders->round_at_ms = msy_files_min(holders->round_at_ms, holders_next_round_ms(own));
    }
    *due_ms = msy_files_min(*due_ms, holders->round_at_ms);
    return own->files->now_ms >= holders->round_at_ms ? holders_offer(own) : MESHSYNC_OK;
}

/* ---- Waiting for room ---- */

/* Changes whenever a hand-over or an upload has made room. It is never 0. */
static uint64_t holders_releases(const struct msy_files_space *own)
{
    struct msy_cstore_totals totals = {.bytes_max = 0};
    (void)msy_cstore_totals(own->store, &totals);
    const uint64_t sent_bytes = totals.cold.offered_bytes - totals.cold.unsent_bytes;
    return (own->holders->released_count + sent_bytes) << 1 | 1;
}

/* Returns the longest wait without progress. Adds up the signs of progress. */
static uint64_t holders_stall_ms(const struct msy_handover_wait *wait, uint64_t *activity)
{
    struct msy_files_space *own = wait->own;
    struct msy_transfer_peer peer;
    uint64_t ms = msy_cold_space_unsent(own, activity) > 0 ? UINT64_MAX : 0;
    for (uint32_t i = 0; own->handover_count > 0 &&
                         msy_transfer_peer(own->files->transfer, own->space->number, i, &peer);
         i++) {
        if (!peer.has_summary || peer.summary.wants_all || peer.summary.missing_contents > 0 ||
            peer.distant_news > 0) {
            *activity += peer.served_bytes;
            ms = UINT64_MAX;
        }
        ms = ms != 0 ? ms : HOLDERS_REPORT_MS;
    }
    return msy_files_min(ms, wait->request->wait_ms);
}

static meshsync_status holders_await_release(struct msy_handover_wait *wait, uint64_t needed_bytes)
{
    struct msy_files_space *own = wait->own;
    uint64_t advanced_ms = own->files->now_ms;
    uint64_t counted = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && own->is_attached) {
        const uint64_t now_ms = own->files->now_ms;
        struct msy_cstore_totals totals;
        uint64_t activity = 0;
        const uint64_t stall_ms = holders_stall_ms(wait, &activity);
        if (activity != counted) {
            counted = activity;
            advanced_ms = now_ms;
        } else if (stall_ms == wait->request->wait_ms && now_ms - advanced_ms >= stall_ms) {
            const uint64_t idle_ms =
                msy_node_transfer_idle_ms(own->files->node, own->space->number, 0);
            advanced_ms = idle_ms != 0 && idle_ms < stall_ms ? now_ms - idle_ms : advanced_ms;
        }
        if ((status = msy_cstore_totals(own->store, &totals)) != MESHSYNC_OK) {
            return status;
        }
        const bool is_new = wait->seen != holders_releases(own);
        /* An uploaded content cannot be evicted until the transfer or a reader has let it go. */
        const bool is_held =
            !is_new && own->cold != NULL && stall_ms == 0 && totals.free_bytes >= needed_bytes;
        wait->idle_attempts = is_new ? 0 : wait->idle_attempts + is_held;
        if (is_held && wait->idle_attempts <= HOLDERS_IDLE_ATTEMPTS) {
            msy_files_end_turn(own->files);
            (void)msy_progress_sleep(&own->files->node->progress, MSY_FILES_SLICE_MS);
            msy_files_take_turn(own->files);
            return MESHSYNC_OK;
        }
        if ((is_new && totals.free_bytes >= needed_bytes) || needed_bytes > totals.bytes_max ||
            now_ms - advanced_ms >= stall_ms || now_ms >= wait->until_ms ||
            own->files->node->simulation != NULL) {
            return is_new ? MESHSYNC_OK : MESHSYNC_E_STORE_FULL;
        }
        status = msy_files_await(own, now_ms + MSY_FILES_SLICE_MS);
        msy_files_end_turn(own->files);
        status = status == MESHSYNC_OK
                     ? msy_files_report(&wait->request->progress, MSY_FILES_AWAITS_HANDOVER, 0)
                     : status;
        msy_files_take_turn(own->files);
    }
    return status != MESHSYNC_OK ? status : MESHSYNC_E_CANCELLED;
}

meshsync_status msy_holders_await_room(void *user, uint64_t needed_bytes)
{
    struct msy_handover_wait *wait = (struct msy_handover_wait *)user;
    struct msy_files_space *own = wait->own;
    const bool is_first = wait->seen == 0;
    if (is_first) {
        msy_collect_settle(own);
    }
    msy_files_take_turn(own->files);
    if (is_first) {
        const uint64_t timeout_ms = wait->request->number;
        wait->until_ms =
            timeout_ms != 0 ? msy_clock_after(own->files->now_ms, timeout_ms) : UINT64_MAX;
    }
    const meshsync_status status =
        is_first && own->is_attached ? MESHSYNC_OK : holders_await_release(wait, needed_bytes);
    wait->seen = status == MESHSYNC_OK ? holders_releases(own) : wait->seen;
    msy_files_end_turn(own->files);
    return status;
}
