/* SPDX-License-Identifier: Apache-2.0 */
/* Asks peers for the wanted tags. A window limits the pages that are requested but not yet stored,
 * so no credit is needed. */
#include "sync/fetch_tags.h"

#include "sync/fetch.h"
#include "sync/fetch_fragments.h"
#include "sync/fetch_image.h"
#include "sync/fetch_missing.h"
#include "sync/pace_metered.h"
#include "sync/serve_fragments.h"
#include "sync/serve_tags.h"

#define MSY_TAG_ANSWER_MS 10000u /* Doubles each time that a peer does not answer. */
/* Pause after a peer's round, or after it has put a request off. It doubles each time. */
#define MSY_TAG_BACKOFF_MS_MIN 100u
#define MSY_TAG_BACKOFF_MS_MAX 600000u
#define MSY_TAG_UNAVAILABLE_MS_MAX 30000u /* The limit if the peer has sent nothing. */
#define MSY_TAG_LIMITED_MS 500u           /* Pause while a peer is at its rate limit or quota. */
/* A peer that puts a request off this often counts as lacking the tag for that round. Two nodes
 * that both want a tag would otherwise wait for each other. */
enum { MSY_TAG_DELAYS_MAX = 6 };
/* The limits of the window. Unexpectedly large pages end the run at four times these bytes. */
enum { TAGS_WINDOW_PAGES = 256, TAGS_WINDOW_BYTES = 8 << 20 };
/* The window also covers this time, in which the replica stores a page. */
#define MSY_TAG_STORE_MS 50u

/* Orders the tags from the oldest to the newest. Never 0. */
static uint64_t tags_order(const struct msy_pinned_tag *entry)
{
    return entry->bound * MSY_PINNED_TAGS_MAX + entry->number + 1;
}

void msy_fetch_tags_load(struct msy_mesh *mesh, struct msy_store_txn *txn,
                         struct msy_mesh_space *space)
{
    struct msy_tags_space *tags = &space->fetch->tags;
    struct msy_tag_fetch fetch = {.wants = 0};
    meshsync_bytes table;
    const bool was = tags->fetches || tags->proves;
    (void)msy_tag_table_get(txn, space->number, &table); /* Damage must not stop syncing. */
    tags->fetches = false;
    tags->proves = false;
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const enum msy_pin_state state = msy_tag_table_at(table, i).state;
        tags->fetches = tags->fetches || msy_pin_is_fetched(state);
        tags->proves = tags->proves || state == MSY_PIN_PROVING;
    }
    if (tags->fetches && msy_tag_fetch_get(txn, space->number, &fetch) == MESHSYNC_OK) {
        tags->wants = fetch.wants + space->number; /* A swap restarts the count. */
    }
    tags->asked = tags->asked && tags->fetches;
    tags->submitted = tags->submitted && tags->fetches;
    if (was || tags->fetches) {
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
    }
}

/* Starts the first round with a peer again if further tags are wanted. Returns true if it did. */
static bool tags_renew(const struct msy_mesh_space *space, struct msy_channel *channel)
{
    struct msy_tags_channel *peer = &channel->fetch->tags;
    const bool stale = peer->wants != space->fetch->tags.wants;
    if (stale) {
        *peer = (struct msy_tags_channel){.wants = space->fetch->tags.wants};
    }
    return stale;
}

bool msy_fetch_tags_awaited(struct msy_mesh *mesh, struct msy_mesh_space *space,
                            const struct msy_mesh_link *link, struct msy_channel *channel)
{
    const struct msy_tags_space *tags = &space->fetch->tags;
    if (tags->fetches && tags_renew(space, channel)) {
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
    }
    return tags->proves || (tags->fetches && !channel->fetch->tags.exhausted &&
                            msy_pace_metered_allows(mesh, link));
}

bool msy_fetch_tags_are_busy(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                             const struct msy_mesh_link *link, const struct msy_channel *channel)
{
    const struct msy_tags_space *tags = &space->fetch->tags;
    const struct msy_tags_channel *peer = &channel->fetch->tags;
    return tags->asked || tags->submitted || tags->proves ||
           (tags->fetches && msy_channel_is(channel, MSY_DIR_IN) && !peer->exhausted &&
            !peer->metered && tags->retry_ms <= mesh->now_ms &&
            msy_pace_metered_allows(mesh, link));
}

void msy_fetch_tags_again(struct msy_channel *channel)
{
    struct msy_tags_channel *peer = &channel->fetch->tags;
    peer->again_ms = 0;
    peer->metered = false;
}

/* Passes a page to the replica. */
static void tags_submit(struct msy_mesh *mesh, struct msy_mesh_space *space, meshsync_bytes page)
{
    uint8_t *copy = msy_effect_alloc(mesh, page.len);
    struct msy_mesh_effect *effect = copy != NULL ? msy_effect_add(mesh, MSY_MESH_REMEMBER) : NULL;
    if (effect != NULL) {
        effect->load = MSY_MESH_LOAD_TAG;
        effect->space = space->number;
        effect->bytes = msy_bytes(memcpy(copy, page.data, page.len), page.len);
    }
    space->fetch->tags.run.given += 1;
    space->fetch->tags.submitted = true;
    space->fetch->tags.until_ms = mesh->now_ms + MSY_TAG_ANSWER_MS;
    msy_space_wake(mesh, space, &space->offers_at_ms, space->fetch->tags.until_ms);
}

static void tags_delay(const struct msy_mesh *mesh, const struct msy_tags_space *tags,
                       struct msy_tags_channel *peer)
{
    peer->again_ms = mesh->now_ms + msy_backoff_ms(MSY_TAG_BACKOFF_MS_MIN, peer->delays,
                                                   MSY_TAG_UNAVAILABLE_MS_MAX);
    peer->delays += 1;
    peer->passed = peer->delays >= MSY_TAG_DELAYS_MAX ? tags->order : peer->passed;
}

/* ---- Requests ---- */

/* Finds the newest wanted tag that is older than `passed`, or the newest of all if that is 0. */
static bool tags_next(meshsync_bytes table, uint64_t passed, struct msy_pinned_tag *next)
{
    bool found = false;
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        if (msy_pin_is_fetched(entry.state) && (passed == 0 || tags_order(&entry) < passed) &&
            (!found || tags_order(&entry) > tags_order(next))) {
            *next = entry;
            found = true;
        }
    }
    return found;
}

/* Chooses the base of a new download: the next newer tag, which has what both have in common. */
static void tags_choose_base(meshsync_bytes table, const struct msy_pinned_tag *wanted,
                             struct msy_tag_page *page)
{
    uint64_t nearest = UINT64_MAX;
    page->base = wanted->failures < MSY_TAG_DIFFERENCES_MAX ? MSY_BASE_NOW : MSY_BASE_NONE;
    for (uint32_t i = 0; i < msy_tag_table_count(table) && wanted->failures == 0; i++) {
        const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        if (entry.state == MSY_PIN_HELD && entry.bound >= wanted->bound && entry.bound < nearest) {
            nearest = entry.bound;
            page->base = MSY_BASE_TAG;
            memcpy(page->base_tag, entry.id, sizeof page->base_tag);
        }
    }
}

struct tags_plan {
    meshsync_bytes table;
    struct msy_tag_fetch fetch;
    struct msy_pinned_tag wanted;
    struct msy_mesh_link *link;
    struct msy_channel *channel;
    bool exhausted; /* True if there are peers, and none has a wanted tag. */
};

static void tags_request(struct msy_mesh *mesh, struct msy_mesh_space *space,
                         const struct tags_plan *plan)
{
    struct msy_tags_space *tags = &space->fetch->tags;
    const struct msy_tag_fetch *fetch = &plan->fetch;
    struct msy_tag_page page = {.type = MSY_PAGE_REQUEST, .serial = ++tags->serial};
    memcpy(page.tag, plan->wanted.id, sizeof page.tag);
    if (fetch->phase == MSY_TAG_FETCH_RECEIVING &&
        memcmp(fetch->tag, page.tag, sizeof page.tag) == 0) {
        page.base = fetch->base;
        page.after = msy_bytes(fetch->position, fetch->position_len);
        memcpy(page.base_tag, fetch->base_tag, sizeof page.base_tag);
    } else {
        tags_choose_base(plan->table, &plan->wanted, &page);
    }
    tags->asked = true;
    tags->run.owed = 1;
    tags->link = plan->link->number;
    tags->order = tags_order(&plan->wanted);
    tags->until_ms =
        mesh->now_ms + msy_backoff_ms(MSY_TAG_ANSWER_MS, plan->channel->fetch->tags.delays,
                                      MSY_TAG_BACKOFF_MS_MAX);
    msy_space_wake(mesh, space, &space->offers_at_ms, tags->until_ms);
    msy_fetch_offer_resume(mesh, plan->link, plan->channel);
    msy_session_wrote(mesh, plan->link,
                      msy_message_put_tag(&plan->link->plain, plan->channel->ours, &page));
}

/* Requests further pages of the run: one more than arrive in two round trips. That fills a fast
 * link, and queues little on a slow one. */
static void tags_continue(struct msy_mesh *mesh, struct msy_tags_space *tags,
                          struct msy_mesh_link *link, const struct msy_channel *channel,
                          const struct msy_tag_fetch *fetch)
{
    struct msy_tags_run *run = &tags->run;
    struct msy_tag_page page = {.type = MSY_PAGE_REQUEST,
                                .base = fetch->base,
                                .serial = tags->serial,
                                .next = msy_bytes(fetch->position, fetch->position_len)};
    memcpy(page.tag, fetch->tag, sizeof page.tag);
    memcpy(page.base_tag, fetch->base_tag, sizeof page.base_tag);
    uint64_t window = run->arrived[0] > run->arrived[1] ? run->arrived[0] : run->arrived[1];
    window = msy_min_u64(window, TAGS_WINDOW_BYTES / (run->largest + 1));
    window = msy_min_u64(window + 1, TAGS_WINDOW_PAGES);
    while (run->owed + run->given - run->stored < window && link->state == MSY_LINK_LIVE) {
        run->owed += 1;
        tags->until_ms = mesh->now_ms + MSY_TAG_ANSWER_MS;
        msy_session_wrote(mesh, link, msy_message_put_tag(&link->plain, channel->ours, &page));
    }
}

static void tags_end_round(const struct msy_mesh *mesh, struct msy_tags_channel *peer)
{
    peer->again_ms = mesh->now_ms + msy_backoff_ms(MSY_TAG_BACKOFF_MS_MIN, peer->rounds,
                                                   peer->sent ? MSY_TAG_BACKOFF_MS_MAX
                                                              : MSY_TAG_UNAVAILABLE_MS_MAX);
    /* A tag that was sent but is still wanted gets further attempts, the last with all its rows. */
    peer->exhausted = !peer->sent || peer->rounds > MSY_TAG_DIFFERENCES_MAX;
    peer->rounds += 1;
    peer->passed = 0;
    peer->sent = false;
}

/* Chooses a peer and a tag. The peer of the last request keeps its turn. */
static void tags_choose(struct msy_mesh *mesh, struct msy_mesh_space *space, struct tags_plan *plan)
{
    uint32_t at = 0;
    uint32_t peers = 0;
    uint32_t exhausted = 0;
    struct msy_mesh_link *link = NULL;
    struct msy_channel *channel = NULL;
    while ((channel = msy_channel_next(mesh, space->number, MSY_DIR_IN, &at, &link)) != NULL) {
        struct msy_tags_channel *peer = &channel->fetch->tags;
        struct msy_pinned_tag wanted;
        (void)tags_renew(space, channel);
        if (!tags_next(plan->table, peer->passed, &wanted)) {
            tags_end_round(mesh, peer);
        } else if (peer->again_ms <= mesh->now_ms && !msy_pace_metered_allows(mesh, link)) {
            peer->again_ms = mesh->now_ms + MSY_WANT_BACKOFF_MS_MAX;
        } else if (peer->again_ms <= mesh->now_ms &&
                   (plan->channel == NULL || link->number == space->fetch->tags.link)) {
            plan->wanted = wanted;
            plan->link = link;
            plan->channel = channel;
        }
        if (peer->again_ms > mesh->now_ms) {
            msy_space_wake(mesh, space, &space->offers_at_ms, peer->again_ms);
        }
        peers += 1;
        exhausted += peer->exhausted ? 1 : 0;
    }
    plan->exhausted = peers > 0 && exhausted == peers && plan->channel == NULL;
}

/* Returns true while a reply or the replica is awaited, or during a backoff. */
static bool tags_waits(struct msy_mesh *mesh, struct msy_mesh_space *space,
                       const struct msy_tag_fetch *fetch)
{
    struct msy_tags_space *tags = &space->fetch->tags;
    struct msy_mesh_link *link = msy_mesh_link_find(mesh, tags->link);
    struct msy_channel *channel = link != NULL ? msy_channel_find(link, space->number) : NULL;
    tags->run.stored = (uint32_t)msy_min_u64(fetch->pages - tags->pages, tags->run.given);
    tags->submitted = tags->submitted && tags->run.stored < tags->run.given;
    tags->asked = tags->asked && channel != NULL && msy_channel_is(channel, MSY_DIR_IN);
    if (tags->asked && tags->run.stored > 0) {
        tags->asked = fetch->phase == MSY_TAG_FETCH_RECEIVING;
        if (tags->asked) {
            tags_continue(mesh, tags, link, channel, fetch);
        }
    }
    const bool owed = tags->asked && tags->run.owed > 0 && link->state == MSY_LINK_LIVE;
    const bool arriving = owed && msy_fetch_arrived_ms(link) + MSY_TAG_ANSWER_MS > mesh->now_ms;
    if (arriving || ((tags->asked || tags->submitted) && tags->until_ms > mesh->now_ms)) {
        /* Nothing reports that the peer has gone, so look again soon. */
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms + MSY_WANT_PROGRESS_MS);
        return true;
    }
    if (owed) {
        tags_delay(mesh, tags, &channel->fetch->tags);
    }
    tags->asked = false;
    tags->submitted = false;
    tags->pages = fetch->pages;
    tags->run = (struct msy_tags_run){.period_ms = mesh->now_ms};
    if (tags->unfinished && fetch->phase != MSY_TAG_FETCH_RECEIVING) {
        /* Another tag, an erasure or a full store has displaced the download. */
        tags->retry_ms = mesh->now_ms + msy_backoff_ms(MSY_TAG_BACKOFF_MS_MIN, tags->drops++,
                                                       MSY_TAG_BACKOFF_MS_MAX);
    }
    tags->unfinished = false;
    if (tags->retry_ms > mesh->now_ms) {
        msy_space_wake(mesh, space, &space->offers_at_ms, tags->retry_ms);
        return true;
    }
    return fetch->phase >= MSY_TAG_FETCH_CHECKING;
}

meshsync_status msy_fetch_tags_due(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_space *space)
{
    struct tags_plan plan = {.channel = NULL};
    if (!space->fetch->tags.fetches || msy_fetch_image_is_pending(space)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_tag_fetch_get(txn, space->number, &plan.fetch);
    status = status == MESHSYNC_OK ? msy_tag_table_get(txn, space->number, &plan.table) : status;
    if (status != MESHSYNC_OK || tags_waits(mesh, space, &plan.fetch) ||
        !tags_next(plan.table, 0, &plan.wanted)) {
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    }
    tags_choose(mesh, space, &plan);
    if (plan.channel != NULL) {
        tags_request(mesh, space, &plan);
    }
    for (uint32_t i = 0; i < msy_tag_table_count(plan.table) && plan.exhausted; i++) {
        if (msy_tag_table_at(plan.table, i).state == MSY_PIN_WANTED) {
            const struct msy_tag_page page = {.type = MSY_PAGE_UNAVAILABLE,
                                              .serial = plan.fetch.wants};
            msy_buf_reset(&mesh->scratch);
            status = msy_tag_page_write(&page, &mesh->scratch);
            if (status == MESHSYNC_OK) {
                tags_submit(mesh, space, msy_buf_bytes(&mesh->scratch));
            }
            break;
        }
    }
    return status;
}

/* ---- Replies ---- */

/* Counts a reply. Returns true if the run continues. */
static bool tags_count(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                       struct msy_tags_run *run, const struct msy_tag_page *page)
{
    const uint64_t queued = run->given - run->stored;
    if (mesh->now_ms - run->period_ms > 2 * link->fetch->rtt_min_ms + MSY_TAG_STORE_MS) {
        run->period_ms = mesh->now_ms;
        run->arrived[1] = run->arrived[0];
        run->arrived[0] = 0;
    }
    run->owed -= 1;
    run->arrived[0] += msy_bytes_equal(page->after, page->next) ? 0 : 1;
    run->largest = queued == 0 || page->rows.len > run->largest ? page->rows.len : run->largest;
    return page->type == MSY_PAGE_MORE && queued * run->largest / 4 < TAGS_WINDOW_BYTES;
}

meshsync_status msy_fetch_on_tag(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 meshsync_bytes content)
{
    struct msy_tag_page page;
    struct msy_channel *channel = NULL;
    uint32_t number = 0;
    if (!msy_message_get_tag(content, &number, &page)) {
        return MESHSYNC_E_PROTOCOL;
    }
    if (page.type == MSY_PAGE_REQUEST) {
        return msy_serve_tag(mesh, link, number, &page);
    }
    const meshsync_status status = msy_channel_slot(link, number, MSY_DIR_IN, &channel);
    if (status == MESHSYNC_OK && page.type >= MSY_PAGE_BUSY && link->slots[number] != NULL) {
        link->slots[number]->fetch->peer_busy = page.type == MSY_PAGE_BUSY;
        return status;
    }
    struct msy_mesh_space *space = channel != NULL ? msy_space_find(mesh, channel->space) : NULL;
    struct msy_tags_space *tags = space != NULL ? &space->fetch->tags : NULL;
    if (tags == NULL || !tags->asked || tags->run.owed == 0 || tags->link != link->number ||
        tags->serial != page.serial) {
        return status;
    }
    struct msy_tags_channel *peer = &channel->fetch->tags;
    tags->asked = tags_count(mesh, link, &tags->run, &page);
    if (!msy_fragments_needed(page.rows.len, 0)) { /* Fragments count as they arrive. */
        msy_pace_metered_got(link, page.rows.len);
    }
    peer->metered = page.type == MSY_PAGE_METERED;
    if (peer->metered) {
        peer->again_ms = mesh->now_ms + MSY_TAG_BACKOFF_MS_MAX;
    } else if (page.type == MSY_PAGE_LATER) {
        tags_delay(mesh, tags, peer);
    } else if (page.type == MSY_PAGE_LIMITED) {
        peer->again_ms = mesh->now_ms + MSY_TAG_LIMITED_MS;
    } else {
        peer->delays = 0;
        peer->passed = page.type == MSY_PAGE_MORE ? peer->passed : tags->order;
        peer->sent = peer->sent || page.type == MSY_PAGE_LAST;
    }
    if (page.type <= MSY_PAGE_LAST) {
        msy_channels_moved(mesh, link);
        tags->unfinished = page.type == MSY_PAGE_MORE;
        tags->drops = tags->unfinished ? tags->drops : 0;
        tags_submit(mesh, space, msy_bytes(content.data + 4, content.len - 4));
    } else {
        msy_space_wake(mesh, space, &space->offers_at_ms, mesh->now_ms);
    }
    return MESHSYNC_OK;
}
