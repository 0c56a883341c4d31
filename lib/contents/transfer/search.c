/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the peers that have a content, or else a hub that can get it. Both searches ask the most
 * promising peer first, and then all others at once.
 *
 * Forwarding cannot deadlock. An unconfirmed FORWARD waits only for FORWARDs with fewer hops. A
 * confirmed one reports its distance to a source, which in a cycle grows until it hits the limit.
 */
#include "transfer/patches.h"

enum {
    SEARCH_LOADED_BYTES = 1 << 20, /* A backlog from which other peers are worth trying. */
    SEARCH_RIVAL_CONTENTS =
        8, /* A peer that lacks this many is taken to fetch what this node does. */
    SEARCH_DELEGATE_BYTES = 256 << 10, /* A shorter backlog is not worth a detour. */
    SEARCH_DETOUR_US = 50000,          /* How much further away than the source a rival may be. */
    SEARCH_PATIENCE_US = 250000,       /* The least wait for a rival, and its first pause. */
    SEARCH_PAUSE_US_MAX = 60000000,
    SEARCH_MOVING_US = 500000,  /* How often a hub that has nothing to send reports progress. */
    SEARCH_DISTANCE_MAX = 16,   /* Nodes that want a content themselves use up no hops. */
    SEARCH_FAILURE_US = 2000000 /* A failed search is remembered while it floods the mesh. */
};

/* The outcome for one want. A smaller value than these is the distance to a source. */
enum { SEARCH_PENDING = 1000, SEARCH_FAILED = 1001 };

/* Estimates the bytes of the contents like this one that are assigned to a peer. */
static uint64_t search_backlog_bytes(const struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    if (want == NULL) {
        return 0;
    }
    uint8_t lane = xfer_lane(want->priority, &fetch->root);
    return peer->requested_bytes[lane] +
           peer->ready[lane].count * xfer_min(fetch->root.size, MSY_CONTENT_PART_BYTES_MAX);
}

static bool search_is_rival(const struct xfer_peer *peer)
{
    return peer->info.summary.wants_all &&
           peer->info.summary.missing_contents >= SEARCH_RIVAL_CONTENTS;
}

static int search_score(const struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    bool is_sender =
        fetch->has_sender && memcmp(fetch->sender, peer->info.device, sizeof fetch->sender) == 0;
    bool has_all = xfer_has_all(peer);
    /* A summary may be older than the reference, so experience counts more. */
    if (peer->record < 0) {
        return is_sender ? 3 : has_all;
    }
    if (!is_sender && search_is_rival(peer)) {
        return peer->record > 0 ? 3 : 1;
    }
    /* An untried peer that claims everything gets a chance once the others are loaded. */
    if (is_sender || peer->record > 0) {
        return search_backlog_bytes(fetch, peer) < SEARCH_LOADED_BYTES ? 5 : 4;
    }
    return has_all && search_backlog_bytes(fetch, peer) < SEARCH_LOADED_BYTES ? 4 : 2;
}

/* Estimates when a peer would deliver, which spreads small contents over equal peers. */
static uint64_t search_delay_us(const struct xfer_fetch *fetch, const struct xfer_peer *peer)
{
    uint64_t bytes = search_backlog_bytes(fetch, peer);
    uint64_t rate = peer->fetch_rate.bytes_per_s > 0 ? peer->fetch_rate.bytes_per_s : 1 << 20;
    return peer->rtt_us + bytes * XFER_SECOND_US / rate;
}

static struct xfer_peer *search_best_peer(const struct xfer_fetch *fetch)
{
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    const struct xfer_peer *requester = want != NULL && want->job != NULL ? want->job->peer : NULL;
    struct xfer_peer *best = NULL;
    int best_score = -1;
    uint64_t best_us = 0;
    XFER_EACH (xfer_peer, peer, &fetch->space->peers, in_space) {
        int score = search_score(fetch, peer);
        uint64_t delay_us = search_delay_us(fetch, peer);

        if (!peer->is_silent && peer != requester &&
            (score > best_score || (score == best_score && delay_us < best_us))) {
            best = peer;
            best_score = score;
            best_us = delay_us;
        }
    }
    return best;
}

/*
 * Delegation divides small contents among rivals, which are nodes that fetch them at the same time.
 * Each content has an owner by rendezvous hashing. Only the owner asks the source, and the others
 * send it a FORWARD. A fetch that serves a peer is never delegated, so there are no cycles.
 */

static uint64_t search_weight(const struct xfer_fetch *fetch, const uint8_t *device)
{
    struct msy_prng prng;
    msy_prng_init(&prng, msy_get_be64(fetch->root.id) ^ msy_get_be64(device));
    return msy_prng_next(&prng);
}

static bool search_may_delegate(const struct xfer_fetch *fetch)
{
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    return fetch->wants.count == 1 && want->job == NULL && want->priority != MSY_TRANSFER_WAITED &&
           !fetch->is_chunked && !fetch->is_wide && !fetch->has_base && !fetch->is_patch &&
           fetch->space->transfer->budget_bytes == UINT64_MAX;
}

/* Returns the rival that should fetch a content from `best`, or NULL if this node should. */
static struct xfer_peer *search_owner(const struct xfer_fetch *fetch, const struct xfer_peer *best)
{
    const struct msy_transfer *transfer = fetch->space->transfer;
    struct xfer_peer *owner = NULL;
    if (!search_may_delegate(fetch) || search_backlog_bytes(fetch, best) < SEARCH_DELEGATE_BYTES) {
        return NULL;
    }
    uint64_t highest = search_weight(fetch, transfer->port.device);
    XFER_EACH (xfer_peer, peer, &fetch->space->peers, in_space) {
        uint64_t weight = search_weight(fetch, peer->info.device);
        if (weight > highest && peer != best && search_is_rival(peer) && !peer->is_silent &&
            peer->delegate_at_us <= transfer->now_us &&
            peer->rtt_us <= 2 * best->rtt_us + SEARCH_DETOUR_US) {
            owner = peer;
            highest = weight;
        }
    }
    /* A slow rival must not come to hold all fetches. */
    return owner != NULL && owner->sources.count < 2 * best->sources.count + SEARCH_RIVAL_CONTENTS
               ? owner
               : NULL;
}

static void search_delegate(struct xfer_source *source)
{
    struct xfer_fetch *fetch = source->fetch;
    struct xfer_want *want = msy_xfer_first(&fetch->wants);
    struct xfer_request *request = msy_xfer_request_new(source->peer, source, MSY_GET_FORWARD);
    fetch->is_delegated = true;
    if (request != NULL) {
        request->range = want->range;
        request->lane = xfer_lane(want->priority, &fetch->root);
        msy_xfer_append(&want->forwards, &request->in_owner, request);
        msy_xfer_request_send(request, 0);
    }
}

/* True if the source could have sent all that a rival owes while it was idle, or the rival mute. */
static bool search_is_overdue(const struct xfer_source *source)
{
    const struct xfer_peer *rival = source->peer;
    const struct xfer_peer *best = search_best_peer(source->fetch);
    if (best == NULL || rival->is_silent) {
        return true;
    }
    uint64_t since_us = rival->heard_us + XFER_SLOW_US;
    since_us =
        best != rival && best->requested_total == 0 ? xfer_min(since_us, best->heard_us) : since_us;
    uint64_t rate = best->fetch_rate.bytes_per_s > 0 ? best->fetch_rate.bytes_per_s : 1 << 20;
    return rival->space->transfer->now_us >
           xfer_max(since_us, source->asked_us) + SEARCH_PATIENCE_US + 2 * rival->rtt_us +
               rival->sources.count * source->fetch->root.size * XFER_SECOND_US / rate;
}

static void search_pause_rival(struct xfer_peer *rival)
{
    uint64_t now_us = rival->space->transfer->now_us;
    if (rival->delegate_at_us <= now_us) {
        rival->delegate_pause_us =
            xfer_min(2 * rival->delegate_pause_us + SEARCH_PATIENCE_US, SEARCH_PAUSE_US_MAX);
        rival->delegate_at_us = now_us + rival->delegate_pause_us;
    }
}

/* Ends a delegation that no longer helps. */
static void search_review_delegation(struct xfer_fetch *fetch)
{
    struct xfer_source *source = msy_xfer_first(&fetch->sources);
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    fetch->is_delegated = false;
    if (source == NULL) {
        return;
    }
    if (search_may_delegate(fetch)) {
        fetch->is_delegated = (source->offer == XFER_COMPLETE || want->forwards.count > 0) &&
                              !search_is_overdue(source);
        if (fetch->is_delegated) {
            return;
        }
        search_pause_rival(source->peer);
    }
    msy_xfer_source_free(source);
}

bool msy_xfer_search_should_wait(const struct xfer_fetch *fetch)
{
    const struct msy_transfer *transfer = fetch->space->transfer;
    const struct xfer_peer *best = fetch->space->peers.count > 1 ? search_best_peer(fetch) : NULL;
    return best != NULL && search_backlog_bytes(fetch, best) > msy_xfer_share(transfer) &&
           (best->unanswered == 0 || transfer->now_us - best->heard_us < XFER_SLOW_US) &&
           search_owner(fetch, best) == NULL;
}

static void search_watch(struct xfer_source *source)
{
    source->watch = msy_xfer_request_new(source->peer, source, MSY_GET_WATCH);
    if (source->watch != NULL) {
        msy_xfer_request_send(source->watch, 0);
    }
}

/* Watches every peer that has not been asked. */
static void search_all_peers(struct xfer_fetch *fetch)
{
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        source->peer->marked = source;
    }
    XFER_EACH (xfer_peer, peer, &fetch->space->peers, in_space) {
        struct xfer_source *source = peer->marked;
        peer->marked = NULL;
        if (source == NULL && !peer->is_silent) {
            source = msy_xfer_source_new(fetch, peer);
        }
        if (source != NULL && source->offer == XFER_UNKNOWN && source->watch == NULL) {
            search_watch(source);
        }
    }
}

/* True if the only peer that was asked has refused, or is slow. */
static bool search_should_widen(const struct xfer_fetch *fetch)
{
    const struct xfer_source *source = msy_xfer_first(&fetch->sources);
    const struct xfer_request *part = msy_xfer_first(&fetch->parts);
    const struct msy_transfer *transfer = fetch->space->transfer;
    if (source == NULL || fetch->is_chunked ||
        (!msy_xfer_source_is_usable(source) &&
         msy_xfer_pipeline(source, msy_xfer_first(&fetch->wants)) == NULL)) {
        return true;
    }
    uint64_t since_us =
        part != NULL ? part->sent_us : xfer_max(source->peer->heard_us, source->asked_us);
    if (transfer->sources >= XFER_SOURCES_MAX / 2 || transfer->now_us - since_us <= XFER_SLOW_US) {
        return false;
    }
    /* While the peer delivers, others that are waiting for contents themselves are no better. */
    bool is_delivering = transfer->now_us - source->peer->heard_us <= XFER_SLOW_US;
    XFER_EACH (xfer_peer, peer, &fetch->space->peers, in_space) {
        if (peer != source->peer && (!is_delivering || peer->info.summary.missing_contents == 0)) {
            return true;
        }
    }
    return false;
}

static void search_sources(struct xfer_fetch *fetch)
{
    bool was_delegated = fetch->is_delegated;
    if (was_delegated) {
        search_review_delegation(fetch);
    }
    if (!fetch->is_wide && fetch->sources.count == 0) {
        struct xfer_peer *best = search_best_peer(fetch);
        struct xfer_peer *owner = best != NULL && !was_delegated ? search_owner(fetch, best) : NULL;
        struct xfer_source *source =
            best != NULL ? msy_xfer_source_new(fetch, owner != NULL ? owner : best) : NULL;
        if (source != NULL && owner != NULL) {
            search_delegate(source);
        } else if (source != NULL) {
            source->is_presumed = true;
        }
    }
    if (!fetch->is_wide && !fetch->is_delegated && search_should_widen(fetch)) {
        fetch->is_wide = true;
        if (fetch->space->transfer->sources >= XFER_SOURCES_MAX) {
            msy_xfer_fetch_enter(fetch, XFER_QUEUED);
            return;
        }
    }
    if (fetch->is_wide) {
        search_all_peers(fetch);
    }
}

static bool search_has_part(const struct xfer_fetch *fetch, const struct xfer_want *want)
{
    XFER_EACH (xfer_request, part, &fetch->parts, in_owner) {
        if (!part->peer->is_silent && xfer_overlap(part->claim, want->range)) {
            return true;
        }
    }
    return false;
}

/* Returns the request for a byte that its hub holds back until it has the rest, or NULL. */
static const struct xfer_request *search_held_part(const struct xfer_fetch *fetch, uint64_t offset)
{
    XFER_EACH (xfer_request, part, &fetch->parts, in_owner) {
        struct msy_byte_span lacking = part->range;
        if (part->is_early && part->source->offer != XFER_COMPLETE &&
            xfer_contains(part->claim, offset) &&
            msy_spans_find(&fetch->missing, NULL, &part->source->has, &lacking)) {
            return part;
        }
    }
    return NULL;
}

/* Bytes in a held request do not count, because they wait for the hub's own search. Two hubs that
 * wait for each other would otherwise stop counting up their distance. */
static bool search_can_supply(const struct xfer_source *source, struct msy_byte_span wanted)
{
    const struct xfer_fetch *fetch = source->fetch;
    struct msy_byte_span range = wanted;
    while (range.first < range.end &&
           msy_spans_find(&fetch->missing, msy_xfer_source_spans(source), NULL, &range)) {
        const struct xfer_request *held = search_held_part(fetch, range.first);
        if (held == NULL) {
            return true;
        }
        range = xfer_span(xfer_min(held->claim.end, wanted.end), wanted.end);
    }
    return false;
}

/* Returns 0 if a peer has missing bytes of the want. Answers to questions from before `since_us`
 * are not waited for. */
static unsigned search_direct(const struct xfer_fetch *fetch, const struct xfer_want *want,
                              uint64_t since_us)
{
    unsigned outcome = SEARCH_FAILED;
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (source->offer == XFER_UNKNOWN) {
            bool is_awaited = source->is_presumed || source->asked_us >= since_us;
            outcome = is_awaited && !source->peer->is_silent ? SEARCH_PENDING : outcome;
        } else if (msy_xfer_source_is_usable(source) && search_can_supply(source, want->range)) {
            return 0;
        }
    }
    return outcome;
}

/* Returns the outcome of a want's FORWARDs. One hub suffices, so the others are cancelled. */
static unsigned search_forwards(struct xfer_want *want)
{
    const struct xfer_request *nearest = NULL;
    unsigned outcome = SEARCH_FAILED;
    XFER_EACH (xfer_request, forward, &want->forwards, in_owner) {
        unsigned distance = forward->distance > 0 ? forward->distance : SEARCH_PENDING;
        if (distance < outcome && !forward->peer->is_silent) {
            nearest = forward;
            outcome = distance;
        }
    }
    XFER_EACH (xfer_request, forward, &want->forwards, in_owner) {
        if (outcome < SEARCH_PENDING && forward != nearest) {
            msy_xfer_request_cancel(forward);
            /* If the chosen hub fails, the others deserve another chance. */
            want->stage = XFER_ASKED_BEST;
            want->first_hub = nearest != NULL ? nearest->source : NULL;
        }
    }
    return outcome;
}

static void search_ask_hub(struct xfer_want *want, struct xfer_source *source, uint64_t first)
{
    struct xfer_request *request = msy_xfer_request_new(source->peer, source, MSY_GET_FORWARD);
    if (request != NULL) {
        const struct xfer_spans *missing = &source->fetch->missing;
        request->range =
            xfer_span(first, xfer_min(want->range.end, missing->items[missing->count - 1].end));
        request->lane = xfer_lane(want->priority, &source->fetch->root);
        msy_xfer_append(&want->forwards, &request->in_owner, request);
        msy_xfer_request_send(request, want->hops - 1);
    }
}

static bool search_is_better_hub(const struct xfer_peer *a, const struct xfer_peer *b)
{
    return a->has_forwarded != b->has_forwarded ? a->has_forwarded : a->rtt_us < b->rtt_us;
}

static void search_next_stage(struct xfer_fetch *fetch, struct xfer_want *want, uint64_t first)
{
    struct xfer_source *best = NULL;
    want->stage = want->stage == XFER_ASKED_NONE ? XFER_ASKED_BEST : XFER_ASKED_ALL;
    want->asked_us = fetch->space->transfer->now_us;
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (source->offer >= XFER_PAUSED || source->peer->is_silent ||
            (want->job != NULL && want->job->peer == source->peer)) {
            continue;
        }
        if (want->stage == XFER_ASKED_BEST) {
            best = best == NULL || search_is_better_hub(source->peer, best->peer) ? source : best;
        } else if (source != want->first_hub) {
            search_ask_hub(want, source, first);
        }
    }
    if (best != NULL) {
        want->first_hub = best;
        search_ask_hub(want, best, first);
    }
}

/* Lets a peer's want share the search of another want, so that one fetch serves all requesters and
 * a search passes each node once. Returns 0 if there is none to share. */
static unsigned search_share(struct xfer_fetch *fetch, const struct xfer_want *want, uint64_t first)
{
    unsigned best = 0;
    XFER_EACH (xfer_want, other, &fetch->wants, in_fetch) {
        if (other->forwards.count == 0 || !xfer_contains(other->range, first) ||
            (other->priority > want->priority && want->hops > 0)) {
            continue;
        }
        unsigned outcome = search_forwards(other);
        if (outcome < SEARCH_PENDING || (outcome == SEARCH_PENDING && other->hops == want->hops)) {
            return outcome;
        }
        best = other->hops > want->hops ? SEARCH_FAILED : best;
    }
    return best;
}

/* Asks a likely hub at once, instead of first waiting for all peers to refuse. */
static void search_ask_early(struct xfer_fetch *fetch, struct xfer_want *want)
{
    struct msy_byte_span missing = want->range;
    struct xfer_source *hub = msy_xfer_likely_hub(fetch, want);
    if (hub != NULL && msy_spans_find(&fetch->missing, NULL, &hub->has, &missing) &&
        (want->job == NULL || search_share(fetch, want, missing.first) == 0)) {
        hub->is_presumed = false;
        want->stage = XFER_ASKED_BEST;
        want->first_hub = hub;
        search_ask_hub(want, hub, missing.first);
    }
}

static unsigned search_want(struct xfer_fetch *fetch, struct xfer_want *want)
{
    uint64_t now_us = fetch->space->transfer->now_us;
    struct msy_byte_span missing = want->range;
    if (xfer_awaits_patches(fetch, want)) {
        return SEARCH_PENDING;
    }
    if (!msy_xfer_want_is_allowed(fetch, want)) {
        return search_has_part(fetch, want) ? SEARCH_PENDING : SEARCH_FAILED;
    }
    if (want->asked_us == 0 && want->hops > 0) {
        want->asked_us = now_us;
        search_ask_early(fetch, want);
    }
    unsigned forwarded = search_forwards(want);
    unsigned direct = search_direct(fetch, want, now_us - xfer_min(now_us, XFER_SLOW_US));
    if (direct != SEARCH_FAILED || !msy_spans_find(&fetch->missing, NULL, NULL, &missing)) {
        return (unsigned)xfer_min(direct, forwarded);
    }
    unsigned shared = want->job != NULL && want->stage == XFER_ASKED_NONE
                          ? search_share(fetch, want, missing.first)
                          : 0;
    while (shared == 0 && fetch->is_wide && want->hops > 0 && want->stage < XFER_ASKED_ALL &&
           (forwarded == SEARCH_FAILED ||
            (forwarded == SEARCH_PENDING && now_us - want->asked_us > XFER_SLOW_US))) {
        search_next_stage(fetch, want, missing.first);
        forwarded = search_forwards(want);
    }
    unsigned outcome =
        (unsigned)xfer_min(shared != 0 ? shared : forwarded, search_direct(fetch, want, 0));
    if (outcome == SEARCH_FAILED && shared == 0) {
        want->stage = XFER_ASKED_IN_VAIN;
        fetch->has_news |= want->has_news;
        fetch->space->retry_us = want->has_news ? now_us : fetch->space->retry_us;
        want->has_news = false;
    }
    return outcome;
}

static struct xfer_failure *search_failure(struct xfer_space *space,
                                           const struct msy_get_record *get, uint8_t hops,
                                           uint64_t *key)
{
    const uint64_t words[] = {msy_get_be64(get->root.id),
                              get->root.size,
                              get->hull.first,
                              get->hull.end,
                              space->epoch,
                              hops};
    *key = 0;
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        *key = (*key + words[i]) * space->transfer->salt;
    }
    return &space->transfer->failures[(*key >> 48) % XFER_BUCKETS];
}

bool msy_xfer_search_is_futile(struct xfer_space *space, const struct msy_get_record *get)
{
    const struct xfer_fetch *fetch = msy_xfer_fetch_find(space, &get->root);
    if (fetch != NULL && fetch->state == XFER_STALLED) {
        /* This node's own search has failed, and it will report any later success. */
        XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
            if (xfer_length(want->range) == fetch->root.size) {
                return true;
            }
        }
    }
    for (unsigned hops = get->hops; hops < MSY_CONTENT_HOPS_MAX; hops++) {
        uint64_t key = 0;
        const struct xfer_failure *failure = search_failure(space, get, (uint8_t)hops, &key);
        if (failure->key == key && failure->until_us > space->transfer->now_us) {
            return true;
        }
    }
    return false;
}

/* Tells a peer how its FORWARD stands. */
static void search_report(struct xfer_fetch *fetch, struct xfer_job *job, unsigned outcome)
{
    struct xfer_space *space = fetch->space;
    if (outcome < SEARCH_DISTANCE_MAX && outcome >= job->distance) {
        job->distance = (uint8_t)(outcome + 1);
        msy_xfer_have(job->peer, job->get.number, MSY_HAVE_FETCHING, job->distance);
    }
    if (outcome < SEARCH_DISTANCE_MAX || outcome == SEARCH_PENDING) {
        if (fetch->moved_us > job->peer->served_us + SEARCH_MOVING_US) {
            job->peer->served_us = fetch->moved_us;
            msy_xfer_have(job->peer, 0, MSY_HAVE_MOVING, 0);
        }
        return;
    }
    /* News that arrived during the search may have overtaken a refusal, so it is passed on. */
    struct xfer_peer *peer = job->peer;
    uint8_t level = MSY_CONTENT_HOPS_MAX + 1;
    while (level > 0 && space->news_epochs[level - 1] <= job->epoch) {
        level--;
    }
    if (level == 0 && job->want->stage == XFER_ASKED_IN_VAIN) {
        uint64_t key = 0;
        struct xfer_failure *failure = search_failure(space, &job->get, job->get.hops, &key);
        *failure = (struct xfer_failure){key, space->transfer->now_us + SEARCH_FAILURE_US};
    }
    msy_xfer_job_end(job, MSY_HAVE_NOTHING);
    if (level > 0) {
        msy_xfer_have(peer, 0, MSY_HAVE_RETRY, level - 1);
    }
}

static enum msy_transfer_reason search_reason(const struct xfer_fetch *fetch,
                                              const struct xfer_want *want)
{
    /* A peer drops the chunks that it finds damaged, and then merely lacks them. */
    enum msy_transfer_reason reason =
        fetch->has_met_damage ? MSY_TRANSFER_DAMAGED : MSY_TRANSFER_NO_SOURCE;
    if (!msy_xfer_want_is_allowed(fetch, want)) {
        return MSY_TRANSFER_METERED;
    }
    XFER_EACH (xfer_source, source, &fetch->sources, in_fetch) {
        if (source->offer == XFER_DAMAGED) {
            return MSY_TRANSFER_DAMAGED;
        }
        reason = source->offer == XFER_PAUSED ? MSY_TRANSFER_PEER_PAUSED : reason;
    }
    XFER_EACH (xfer_peer, peer, &fetch->space->peers, in_space) {
        reason = peer->is_silent ? MSY_TRANSFER_PEER_PAUSED : reason;
    }
    return fetch->space->peers.count == 0 ? MSY_TRANSFER_NO_PEER : reason;
}

bool msy_xfer_search(struct xfer_fetch *fetch)
{
    bool is_allowed = false;
    bool has_reason = false;
    bool is_waiting = fetch->parts.count > 0;
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        is_allowed |= msy_xfer_want_is_allowed(fetch, want);
    }
    if (is_allowed) {
        search_sources(fetch);
    }
    if (fetch->state != XFER_ACTIVE) {
        return true;
    }
    if (is_allowed && fetch->is_delegated) {
        fetch->reason = MSY_TRANSFER_PROCEEDING;
        return true;
    }
    XFER_EACH (xfer_want, want, &fetch->wants, in_fetch) {
        unsigned outcome = search_want(fetch, want);
        is_waiting |= outcome != SEARCH_FAILED;
        if (want->job != NULL) {
            search_report(fetch, want->job, outcome);
        } else if (!has_reason) {
            /* The most urgent want gives the reason, which stays while peers are asked again. */
            has_reason = true;
            if (outcome == SEARCH_FAILED) {
                fetch->reason = search_reason(fetch, want);
            } else if (xfer_awaits_patches(fetch, want) && fetch->patching->stage != XFER_ASKING) {
                fetch->reason = fetch->patching->reason;
            } else if (outcome != SEARCH_PENDING || fetch->attempts == 0) {
                fetch->reason = MSY_TRANSFER_PROCEEDING;
            }
        }
    }
    return is_waiting;
}
