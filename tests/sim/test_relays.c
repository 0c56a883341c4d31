/* SPDX-License-Identifier: Apache-2.0 */
/* Simulated replicas that meet only in a mailbox converge, fall silent, and send nothing to a
 * device that they know to be revoked, even if the relay misbehaves. */
#include "unit/api/api_kit.h"

#include <stdio.h>

#include <meshsync/sim.h>

#include "archive/bundle_envelope.h"
#include "base/erase_pending.h"
#include "courier/admission.h"
#include "courier/step.h"
#include "node/control_write.h"
#include "secure/aead.h"
#include "sim/fake_mailbox.h"
#include "tries.h"

enum { NODES = FAKE_DEVICES, A = 0, B, C, D, E };

static meshsync_error error;
static meshsync_sim *sim;
static uint64_t seed;
static struct site {
    meshsync_node *node;
    meshsync_space *space; /* NULL before it joins. */
    struct msy_courier courier;
    bool busy, revoked, backed_up;
} sites[NODES];

static uint32_t draw(uint64_t bound)
{
    return (uint32_t)meshsync_sim_draw(sim, bound);
}

static void attach(uint32_t at)
{
    struct site *site = &sites[at];
    meshsync_space *own = NULL;
    API_OK(meshsync_sim_node(sim, at, &site->node, &error));
    API_OK(meshsync_space_at(site->node, 0, &site->space));
    API_OK(msy_spaces_at(api_own(site->node), 0, &own, &error));
    msy_courier_init(&site->courier, own);
    site->courier.client = &fake.clients[at];
    fake.clients[at].state = (struct msy_mailbox_state){.role = 0};
}

static meshsync_status step_with(uint32_t at, struct msy_courier_order order)
{
    struct site *site = &sites[at];
    meshsync_status status = MESHSYNC_OK;
    if (site->space != NULL && !site->busy) {
        site->busy = true;
        do {
            status = msy_courier_step(&site->courier, &order, &error);
        } while (status == MESHSYNC_OK && site->courier.moved);
        site->busy = false;
    }
    return status;
}

static meshsync_status visit(uint32_t at)
{
    return step_with(at, (struct msy_courier_order){.hurry = true, .retry = true});
}

static meshsync_access access_of(uint32_t at, uint32_t other)
{
    const meshsync_access_question question = {.size = sizeof question,
                                               .device = fake.clients[other].device,
                                               .action = MESHSYNC_ACTION_READ};
    meshsync_access access = {.size = sizeof access};
    API_OK(meshsync_access_explain(sites[at].space, &question, &access, &error));
    return access;
}

/* An envelope names each recipient by the first 8 bytes of its key. */
static void check_recipients(const struct fake_item *item)
{
    for (uint32_t i = 0; i < NODES; i++) {
        assert_false(sites[i].revoked &&
                     access_of(item->sender, i).reason == MESHSYNC_ACCESS_REMOVED &&
                     memmem(item->data, item->len, fake.clients[i].device, 8) != NULL);
    }
}

static void join(uint32_t at, uint32_t inviter, meshsync_invite wish)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    wish.size = sizeof wish;
    API_OK(meshsync_invite_create(sites[inviter].space, &wish, ticket, &error));
    API_OK(meshsync_space_join(sites[at].node, ticket, NULL, &sites[at].space, &error));
    attach(at);
}

static void promote(uint32_t at)
{
    const meshsync_grant grant = {
        .size = sizeof grant, .device = fake.clients[at].device, .rights = 31, .level = 2};
    API_OK(meshsync_access_grant(sites[A].space, &grant, &error));
}

static void revoke_by(uint32_t by, uint32_t at)
{
    sites[at].revoked = true;
    API_OK(meshsync_access_revoke(sites[by].space, fake.clients[at].device, MESHSYNC_REVOKE_DEVICE,
                                  &error));
}

static bool has(uint32_t at, const char *key)
{
    char text[64];
    api_get(sites[at].space, key, text);
    return text[0] != '\0';
}

static uint64_t faults(void)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        sum += sites[i].revoked ? 0 : sites[i].courier.ledger.at.faults;
    }
    return sum;
}

static bool knows_admission(uint32_t at, uint32_t guest, uint32_t by)
{
    const meshsync_access access = access_of(at, guest);
    return memcmp(access.author, fake.clients[by].device, 32) == 0;
}

/* A device is also out if it was admitted by one that had been revoked without knowing it. That
 * uses up its ticket, even if the admission never reaches it. */
static bool is_out(uint32_t at)
{
    for (uint32_t i = 0; i < NODES && access_of(A, at).allowed == 0; i++) {
        if (i != at && sites[i].space != NULL &&
            (knows_admission(at, at, i) || knows_admission(i, at, i)) && is_out(i)) {
            return true;
        }
    }
    return sites[at].revoked;
}

static bool shares_blob_secret(uint32_t one, uint32_t other)
{
    const struct msy_blob_secret *secret = &sites[one].courier.ledger.secret;
    return secret->since != 0 &&
           memcmp(secret->key, sites[other].courier.ledger.secret.key, sizeof secret->key) == 0;
}

/* Runs the members until none of them sends any more, and checks that they agree. */
static void settle(void)
{
    meshsync_digest first = {.size = sizeof first};
    for (int round = 0, quiet = 0; quiet < 3; round++) {
        const uint64_t marks = fake.marks;
        assert_in_range(round, 0, 30);
        for (uint32_t i = 0; i < NODES; i++) {
            (void)(sites[i].revoked ? MESHSYNC_OK
                                    : step_with(i, (struct msy_courier_order){.retry = true}));
        }
        quiet = marks == fake.marks ? quiet + 1 : 0;
        if (quiet < 3) { /* A timer may write a checkpoint, which only another round would send. */
            API_OK(meshsync_sim_run_for(sim, 2000));
        }
    }
    API_OK(meshsync_space_digest(sites[A].space, &first, &error));
    for (uint32_t i = 0; i < NODES; i++) {
        meshsync_digest digest = {.size = sizeof digest};
        if (sites[i].space != NULL && !is_out(i)) {
            API_OK(meshsync_space_digest(sites[i].space, &digest, &error));
            assert_memory_equal(digest.digest, first.digest, sizeof first.digest);
            assert_true(sites[i].courier.complete);
            assert_true(shares_blob_secret(i, A));
        } else if (sites[i].space != NULL && sites[i].revoked) {
            assert_false(shares_blob_secret(i, A));
        }
    }
}

static void begin(uint32_t members)
{
    const struct msy_mailbox_ticket ticket = {.at = {"relay.invalid:1", {1}, {2}}};
    char text[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    meshsync_sim_options options;
    meshsync_sim_options_init(&options, sizeof options);
    options.seed = seed + 1;
    options.nodes_count = NODES;
    API_OK(meshsync_sim_new(&options, &sim, &error));
    fake_reset();
    fake.commits = check_recipients;
    memset(sites, 0, sizeof sites);
    for (uint32_t i = 0; i < NODES; i++) {
        API_OK(meshsync_sim_node(sim, i, &sites[i].node, &error));
        API_OK(meshsync_sim_node_id(sim, i, fake.clients[i].device));
    }
    msy_mailbox_ticket_format(&ticket, text);
    API_OK(meshsync_space_relay_add(api_space(sites[A].node), text, NULL, &error));
    attach(A);
    for (uint32_t i = 1; i < members; i++) {
        join(i, A, (meshsync_invite){.uses = i % 2});
    }
    settle();
}

static int end(void **state)
{
    if (state != NULL && seed != 0) {
        print_message("seed %llu\n", (unsigned long long)seed);
    }
    for (uint32_t i = 0; i < NODES && sim != NULL; i++) {
        if (sites[i].space != NULL) {
            msy_courier_fini(&sites[i].courier);
        }
    }
    meshsync_sim_free(sim);
    sim = NULL;
    seed = 0;
    fake_reset();
    return 0;
}

static void post(uint32_t at, const char *key)
{
    api_put(sites[at].space, key, key);
    API_OK(visit(at));
}

static void restart(uint32_t at, bool restores)
{
    msy_courier_fini(&sites[at].courier);
    API_OK(meshsync_sim_crash(sim, at, MESHSYNC_SIM_KILL));
    API_OK(restores ? meshsync_sim_restore(sim, at, &error)
                    : meshsync_sim_restart(sim, at, &error));
    attach(at);
}

static void erase(uint32_t at, const char *key)
{
    meshsync_bytes parts[2];
    const meshsync_path path = api_path(parts, key, NULL);
    const meshsync_erasure erasure = {sizeof erasure,           "r", &path, 1, NULL,
                                      MESHSYNC_ERASE_IF_PRESENT};
    API_OK(
        msy_erase_allow_pending(meshsync_erase(sites[at].space, &erasure, NULL, &error), &error));
}

static uint64_t compact(uint32_t at)
{
    meshsync_compact_report report = {.size = sizeof report};
    API_OK(meshsync_space_compact(sites[at].space, NULL, &report, &error));
    return report.changes;
}

/* ---- Scenarios ---- */

static void one_visit_of_any_member_admits_a_newcomer(void **state)
{
    (void)state;
    begin(2);
    join(C, A, (meshsync_invite){.uses = 1, .rights = MESHSYNC_ROLE_READER});
    post(A, "before");
    API_FAILS(MESHSYNC_E_REFUSED, visit(C));
    API_OK(visit(B));
    API_OK(visit(C));
    assert_true(has(C, "before"));
}

static void a_join_request_needs_a_ticket_to_open(void **state)
{
    (void)state;
    char text[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    uint8_t key[MSY_AEAD_KEY_BYTES], plain[MSY_MAILBOX_JOIN_BYTES_MAX];
    struct msy_ticket old;
    begin(1);
    API_OK(meshsync_space_invite(sites[A].space, 0, text, &error));
    API_OK(msy_ticket_decode(text, strlen(text), &old, &error));
    join(B, A, (meshsync_invite){.uses = 0});
    API_FAILS(MESHSYNC_E_REFUSED, visit(B));
    struct fake_item *item = &fake.items[fake.last];
    const meshsync_bytes parts[] = {msy_key_name("meshsync join request 1"),
                                    msy_bytes(old.mailbox, sizeof old.mailbox)};
    msy_hash_keyed(key, sizeof key, msy_bytes(old.discovery, sizeof old.discovery), parts, 2);
    assert_true(msy_aead_open(plain, msy_bytes(item->data, item->len),
                              msy_bytes(fake.clients[B].device, 32), key));
    assert_non_null(memmem(plain, item->len - MSY_AEAD_EXTRA_BYTES, old.space, sizeof old.space));
    assert_null(memmem(item->data, item->len, old.space, sizeof old.space));
    item->sender = C; /* The relay presents the request as its own. */
    API_OK(visit(A));
    assert_int_equal(sites[A].courier.ledger.members_count, 1);
}

static void admit_meanwhile(const struct fake_item *item)
{
    (void)item;
    fake.commits = check_recipients;
    (void)visit(C);
    API_OK(visit(A));
}

static void an_envelope_that_misses_a_newcomer_is_sent_again(void **state)
{
    (void)state;
    begin(2);
    join(C, A, (meshsync_invite){.uses = 1});
    fake.commits = admit_meanwhile;
    post(B, "concurrent");
    API_OK(visit(C));
    assert_true(has(C, "concurrent"));
}

static void two_removals_across_a_partition(void **state)
{
    (void)state;
    begin(5);
    promote(B);
    settle();
    fake.never_removes = true;
    revoke_by(A, C);
    revoke_by(B, D);
    post(A, "a");
    API_OK(visit(D));
    assert_true(has(D, "a")); /* Its sender had not heard of the other removal. */
    api_put(sites[E].space, "offline", "written before E heard of either");
    post(B, "b");
    post(A, "later");
    settle();
    for (uint32_t i = C; i <= D; i++) {
        (void)visit(i);
        assert_false(has(i, "b") || has(i, "later") || has(i, "offline") || has(C, "a"));
    }
}

static void a_relay_can_hide_a_removal(void **state)
{
    (void)state;
    begin(3);
    fake.never_removes = true;
    revoke_by(A, C);
    API_OK(visit(A));
    fake.items[fake.last].hidden = true;
    post(B, "leaks");
    API_OK(visit(C));
    assert_true(has(C, "leaks"));
}

static void revoke_meanwhile(uint32_t sender)
{
    fake.begins = NULL;
    revoke_by(sender, B);
}

static void a_removal_cancels_an_upload(void **state)
{
    (void)state;
    begin(2);
    fake.never_removes = true;
    fake.begins = revoke_meanwhile;
    post(A, "prepared");
    (void)visit(B);
    assert_false(has(B, "prepared"));
}

static void an_erasure_empties_the_mailbox(void **state)
{
    (void)state;
    begin(3);
    post(B, "secret");
    const uint64_t seq = fake.last;
    erase(B, "secret");
    API_OK(visit(B));
    API_OK(visit(A));
    assert_true(fake.first > seq);
    join(D, A, (meshsync_invite){.uses = 1});
    settle();
    assert_int_equal(faults(), 0);
}

static void members_compact_and_the_mailbox_stays_small(void **state)
{
    (void)state;
    static char value[4000];
    uint64_t discarded = 0;
    begin(3);
    fake.quota = 20 * sizeof value;
    for (size_t i = 0; i < sizeof value - 1; i++) { /* Compression must not empty the mailbox. */
        value[i] = (char)('!' + draw(90));
    }
    for (int i = 1; i <= 60; i++) {
        api_put(sites[B].space, "key", value);
        if (i % 3 == 0) {
            discarded += compact(B);
            API_OK(visit(B));
            API_OK(visit(A));
            (void)compact(A);
        }
    }
    assert_true(discarded > 40);
    settle(); /* C has slept through it all. */
    assert_int_equal(faults(), 0);
    fake.quota = 1;
    api_put(sites[C].space, "late", "v");
    API_FAILS(MESHSYNC_E_STORE_FULL, visit(C));
    fake.quota = 1u << 30;
    settle();
}

static meshsync_status collect(void *user, meshsync_bytes bytes)
{
    return msy_buf_append(user, bytes.data, bytes.len);
}

/* Stores a full envelope with the data of `from`, which `signer` signs. It ends at `tips`. */
static void post_part(uint32_t from, uint32_t signer, uint32_t prover, uint32_t to,
                      const struct msy_vector *tips)
{
    struct msy_courier *courier = &sites[from].courier;
    struct msy_relay_view *view = &courier->view;
    struct msy_envelope *envelope = NULL;
    struct msy_buf encoded, out;
    meshsync_bundle_info info;
    uint8_t proof[MSY_NOTE_PROOF_BYTES];
    msy_buf_init(&encoded, &courier->node->alloc, UINT32_MAX);
    out = encoded;
    API_OK(msy_relay_view_open(view, &error));
    const struct msy_note note = {.news = *tips, .proof = prover < NODES ? proof : NULL};
    API_OK(msy_courier_prove(courier, fake.clients[prover % NODES].device, proof));
    API_OK(msy_note_write(&note, &encoded));
    API_OK(msy_envelope_new(out.alloc, api_own(sites[signer].node)->simulation->identity, NULL,
                            &envelope));
    const struct msy_parcel_plan plan = {
        .excerpt = {view->log.txn, view->log.space, &note.base, &note.news, {NULL, 0}, false},
        .recipients = msy_bytes(fake.clients[to].device, 32),
        .note = msy_buf_bytes(&encoded),
        .signs_preface = true,
        .io = {.write = collect, .user = &out}};
    API_OK(msy_parcel_write(view->space, envelope, &plan, &info, &error));
    fake_append((struct fake_item){.sender = signer, .data = out.data, .len = out.len});
    msy_relay_view_close(view);
    msy_envelope_free(envelope);
    msy_buf_fini(&encoded);
    msy_buf_fini(&out);
}

static void post_copy(uint32_t from, uint32_t signer, uint32_t prover, uint32_t to)
{
    post_part(from, signer, prover, to, &sites[from].courier.view.tips);
}

/* Simulated nodes record no gap by themselves. */
static void open_gap(uint32_t at)
{
    const struct msy_history_gap gap = {.cause = MESHSYNC_GAP_RESTORED, .flags = MSY_GAP_HAS_DATA};
    struct msy_store_txn *txn = NULL;
    API_OK(msy_store_begin(api_own(sites[at].node)->store, MSY_TXN_WRITE, &txn));
    API_OK(msy_gap_write(txn, sites[at].courier.view.space->id, &gap));
    API_OK(msy_store_commit(txn));
}

static bool awaits_erasure(uint32_t at)
{
    meshsync_catch_up state = {.size = sizeof state};
    API_OK(meshsync_space_catch_up_get(sites[at].space, &state, &error));
    return state.caught_up == 0 && strstr(state.message, "arrived as erased") != NULL;
}

/* The sender is a reader (C), has only had a ticket (D), or is revoked (E). */
static void a_redaction_awaits_its_erasure(void **state)
{
    for (uint32_t sender = C; sender <= E; sender++) {
        struct msy_relay_view before;
        begin(2);
        join(C, A, (meshsync_invite){.uses = 1, .rights = MESHSYNC_ROLE_READER});
        join(E, A, (meshsync_invite){.uses = 1});
        settle();
        revoke_by(A, E);
        settle();
        open_gap(B);
        api_put(sites[A].space, "secret", "1");
        api_put(sites[A].space, "secret", "2");
        api_put(sites[A].space, "kept", "v");
        msy_relay_view_init(&before, sites[A].courier.view.space);
        API_OK(msy_relay_view_open(&before, &error));
        msy_relay_view_close(&before);
        erase(A, "secret");
        post_part(A, sender, sender, B, &before.tips);
        msy_relay_view_fini(&before);
        (void)visit(B);
        restart(B, false);
        assert_int_equal(has(B, "kept"), sender != E);
        assert_int_equal(awaits_erasure(B), sender != E);
        assert_int_equal(visit(B) == MESHSYNC_E_BUSY, sender != E); /* B must not pass it on. */
        if (sender == D) {
            API_FAILS(MESHSYNC_E_BUSY, meshsync_space_compact(sites[B].space, NULL, NULL, &error));
            API_OK(meshsync_space_assume_caught_up(sites[B].space, &error));
        }
        settle();
        assert_false(awaits_erasure(B));
        (void)(sender != E ? end(state) : 0);
    }
}

static void a_newcomer_checks_who_redacts(void **state)
{
    (void)state;
    begin(2);
    post(A, "secret");
    post(A, "kept");
    erase(A, "secret");
    settle();
    join(C, A, (meshsync_invite){.uses = 1});
    fake.clients[C].role = MSY_MAILBOX_LISTED;
    for (uint32_t prover = 0; prover < 2; prover++) { /* No proof, or that of another device. */
        post_copy(A, D, prover == 0 ? NODES : A, C);
        API_FAILS(MESHSYNC_E_REFUSED, visit(C));
        assert_false(has(C, "kept"));
    }
    post_copy(A, D, D, C); /* The holder of a ticket could also connect directly. */
    (void)visit(C);
    assert_true(has(C, "kept"));
}

static void a_newcomer_refuses_the_redactions_of_a_revoked_device(void **state)
{
    (void)state;
    begin(2);
    revoke_by(A, B);
    join(C, A, (meshsync_invite){.uses = 1});
    post(A, "early");
    post_copy(A, A, A, C);
    fake.items[fake.last].hidden = true;
    const struct fake_item revocation = fake.items[fake.last];
    post(A, "secret");
    post(A, "kept");
    erase(A, "secret");
    API_OK(visit(A));
    fake_append((struct fake_item){.data = revocation.data, .len = revocation.len});
    post_copy(A, B, B, C);
    fake.clients[C].role = MSY_MAILBOX_LISTED;
    API_FAILS(MESHSYNC_E_REFUSED, visit(C));
    assert_true(has(C, "early") && !has(C, "kept"));
}

static void a_member_that_joined_after_an_erasure_admits(void **state)
{
    (void)state;
    begin(1);
    post(A, "secret");
    erase(A, "secret");
    post(A, "kept");
    join(B, A, (meshsync_invite){.uses = 1});
    settle();
    join(C, B, (meshsync_invite){.uses = 1});
    (void)visit(C);
    API_OK(visit(B));
    API_OK(visit(C));
    assert_true(has(C, "kept"));
}

static void a_restart_does_not_postpone_a_rewrite(void **state)
{
    (void)state;
    static char value[20000];
    begin(1);
    memset(value, 'v', sizeof value - 1);
    for (int i = 0; i < 10; i++) {
        api_put(sites[A].space, "key", value);
    }
    join(B, A, (meshsync_invite){.uses = 1});
    settle();
    assert_true(compact(A) > 0);
    post(A, "secret"); /* A small envelope carries the signed snapshot. */
    restart(A, false);
    fake.quota = fake_bytes_from(0) + sizeof value;
    API_OK(visit(A));
    assert_in_range(fake_bytes_from(0), 1, 3 * sizeof value);

    const uint64_t seq = fake.last;
    erase(A, "secret");
    API_OK(step_with(A, (struct msy_courier_order){.local = true}));
    API_OK(msy_courier_save(&sites[A].courier, &error));
    assert_true(fake.first <= seq);
    restart(A, false);
    API_OK(visit(A));
    assert_true(fake.first > seq);
}

static void catching_up_takes_few_commits(void **state)
{
    (void)state;
    meshsync_sim_stats stats[2] = {{.size = sizeof *stats}, {.size = sizeof *stats}};
    begin(2);
    for (int i = 0; i < 100; i++) {
        post(A, "key");
    }
    API_OK(meshsync_sim_get_stats(sim, &stats[0]));
    API_OK(visit(B));
    API_OK(meshsync_sim_get_stats(sim, &stats[1]));
    assert_in_range(stats[1].commits - stats[0].commits, 1, 5);
    restart(B, false);
    API_OK(visit(B));
    assert_int_equal(sites[B].courier.in_bytes + sites[B].courier.out_bytes, 0);
}

static void members_skip_the_envelope_for_a_newcomer(void **state)
{
    (void)state;
    static char value[1500000];
    begin(2);
    memset(value, 'v', sizeof value - 1);
    for (char key[] = "a"; key[0] < 'd'; key[0]++) { /* More than a reader keeps in memory. */
        api_put(sites[A].space, key, value);
    }
    join(C, A, (meshsync_invite){.uses = 1});
    API_OK(visit(A));
    API_OK(visit(B));
    (void)visit(C);
    API_OK(visit(A));
    API_OK(visit(B));
    assert_in_range(sites[B].courier.in_bytes, 1, sizeof value / 10);
    settle();
}

static void a_tag_that_cannot_be_computed_is_fetched(void **state)
{
    (void)state;
    meshsync_snapshot *snapshot = NULL;
    begin(2);
    post(A, "key");
    API_OK(visit(B));
    api_put(sites[B].space, "other", "v");
    API_OK(meshsync_tag_create(sites[B].space, "v1", NULL, NULL, NULL, &error));
    for (int i = 0; i < 3; i++) {
        api_put(sites[A].space, "key", "newer");
    }
    assert_true(compact(A) > 0);
    settle();
    API_OK(meshsync_snapshot_open_at(sites[A].space, "v1", &snapshot, &error));
    meshsync_snapshot_close(snapshot);
}

static void only_administrators_choose_the_relay(void **state)
{
    (void)state;
    const struct msy_relay_place place = {.address = "other.invalid:1"};
    const meshsync_bytes path = msy_key_name("relay");
    struct msy_buf array;
    begin(2);
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_space_relay_remove(sites[B].space, &error));
    msy_buf_init(&array, &sites[B].courier.node->alloc, 1000);
    API_OK(msy_relay_record_write(&place, "", &array));
    API_OK(msy_admin_record(sites[B].courier.view.space, &path, 1, MESHSYNC_IF_ANY,
                            msy_buf_bytes(&array), &error));
    msy_buf_fini(&array);
    settle();
    assert_string_equal(sites[A].courier.ledger.place.address, "relay.invalid:1");
}

static void future_changes_are_not_the_relays_fault(void **state)
{
    (void)state;
    begin(2);
    API_OK(meshsync_sim_clock_jump(sim, B, 100000));
    post(B, "early");
    post(B, "earlier");
    const uint64_t marks = fake.marks;
    API_FAILS(MESHSYNC_E_PROTOCOL, visit(A));
    restart(A, false);
    API_OK(meshsync_sim_clock_jump(sim, A, 100000));
    API_OK(visit(A));
    assert_true(has(A, "earlier"));
    assert_in_range(fake.marks, marks, marks + 1);
    assert_int_equal(faults(), 0);
}

enum { OMIT, REORDER, REPLAY, TRUNCATE, FLIP, ROLL_BACK, WIPE, MISDEEDS };

static void misbehave(uint32_t how, uint64_t seq)
{
    struct fake_item *item = &fake.items[seq];
    if (how == REORDER || how == REPLAY) {
        fake_append(*item);
    }
    item->hidden = item->hidden || how == OMIT || how == REORDER;
    item->len -= how == TRUNCATE ? item->len / 8 : 0;
    item->data[item->len - 1] ^= how == FLIP ? 1 : 0;
    if (how == ROLL_BACK || how == WIPE) {
        fake_roll_back(how == WIPE ? 0 : seq - 1);
    }
}

static void each_misdeed_is_reported_and_repaired(void **state)
{
    (void)state;
    begin(3);
    for (uint32_t how = 0; how < MISDEEDS; how++) {
        const uint64_t before = faults();
        post(B, "first");
        post(B, "second");
        misbehave(how, fake.last - 1);
        settle();
        assert_true(faults() > before);
    }
}

/* ---- Random schedules ---- */

static void wander(uint32_t at)
{
    (void)step_with(at, (struct msy_courier_order){.hurry = draw(2) == 0});
}

/* Other nodes act between a sender's last read and the arrival of its envelope. */
static void interleave(const struct fake_item *item)
{
    check_recipients(item);
    for (uint32_t left = draw(4); left > 1; left--) {
        wander(draw(NODES));
    }
}

static void act(uint32_t at, bool hostile)
{
    struct site *site = &sites[at];
    const char key[] = {(char)('a' + draw(3)), '\0'};
    const bool member = site->space != NULL && site->courier.view.member && !site->revoked;
    const bool writes = member && at != E;
    const uint32_t kind = draw(32);
    if (site->space == NULL && kind < 12) {
        join(at, draw(2),
             (meshsync_invite){.uses = draw(2), .rights = at == E ? MESHSYNC_ROLE_READER : 0});
    } else if (kind < 9 && writes) {
        api_put(site->space, key, key);
    } else if (kind < 12 && member) {
        (void)compact(at);
    } else if (kind == 12 && writes) {
        erase(at, key);
    } else if (kind == 13 && member && at > B) {
        const uint32_t by = draw(2);
        if (msy_relay_view_may(&sites[by].courier.view, fake.clients[at].device, 0)) {
            revoke_by(by, at);
        }
    } else if (kind == 14 && member) {
        restart(at, site->backed_up);
    } else if (kind == 15 && member && at > B) {
        site->backed_up = true;
        API_OK(meshsync_sim_backup(sim, at));
    } else if (kind > 28 && hostile && fake.last >= fake.first) {
        misbehave(draw(MISDEEDS), fake.first + draw(fake.last + 1 - fake.first));
    } else {
        wander(at);
    }
    API_OK(meshsync_sim_run_for(sim, draw(300)));
}

static void schedule(uint64_t number)
{
    seed = number;
    const bool hostile = seed % 3 == 0;
    begin(2);
    promote(B);
    settle();
    fake.commits = interleave;
    fake.page_items = 1 + draw(8);
    fake.never_removes = hostile;
    for (int left = 120; left > 0; left--) {
        act(draw(NODES), hostile);
    }
    /* The omission of a device's last envelope shows only when another one builds on it. */
    for (uint32_t at = 0; at < 2 * NODES && hostile; at++) {
        const struct site *site = &sites[at % NODES];
        if (!site->revoked && site->space != NULL && visit(at % NODES) == MESHSYNC_OK) {
            API_OK(meshsync_access_set_name(site->space, "name", &error));
        }
    }
    settle();
    assert_true(hostile || faults() == 0);
    (void)end(NULL);
}

static void random_schedules(void **state)
{
    (void)state;
    uint64_t count = number_of("MESHSYNC_RELAY_SEEDS", 12);
    for (uint64_t i = 0; tries_go_on(i, &count); i++) {
        schedule(number_of("MESHSYNC_SEED", 1) + i);
    }
}

static void a_void_admission_never_reaches_its_guest(void **state)
{
    (void)state;
    schedule(UINT64_C(1798677481009));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(one_visit_of_any_member_admits_a_newcomer, end),
        cmocka_unit_test_teardown(an_envelope_that_misses_a_newcomer_is_sent_again, end),
        cmocka_unit_test_teardown(a_join_request_needs_a_ticket_to_open, end),
        cmocka_unit_test_teardown(two_removals_across_a_partition, end),
        cmocka_unit_test_teardown(a_relay_can_hide_a_removal, end),
        cmocka_unit_test_teardown(a_removal_cancels_an_upload, end),
        cmocka_unit_test_teardown(an_erasure_empties_the_mailbox, end),
        cmocka_unit_test_teardown(members_compact_and_the_mailbox_stays_small, end),
        cmocka_unit_test_teardown(a_redaction_awaits_its_erasure, end),
        cmocka_unit_test_teardown(a_newcomer_checks_who_redacts, end),
        cmocka_unit_test_teardown(a_newcomer_refuses_the_redactions_of_a_revoked_device, end),
        cmocka_unit_test_teardown(a_member_that_joined_after_an_erasure_admits, end),
        cmocka_unit_test_teardown(a_restart_does_not_postpone_a_rewrite, end),
        cmocka_unit_test_teardown(catching_up_takes_few_commits, end),
        cmocka_unit_test_teardown(members_skip_the_envelope_for_a_newcomer, end),
        cmocka_unit_test_teardown(a_tag_that_cannot_be_computed_is_fetched, end),
        cmocka_unit_test_teardown(only_administrators_choose_the_relay, end),
        cmocka_unit_test_teardown(future_changes_are_not_the_relays_fault, end),
        cmocka_unit_test_teardown(each_misdeed_is_reported_and_repaired, end),
        cmocka_unit_test_teardown(a_void_admission_never_reaches_its_guest, end),
        cmocka_unit_test_teardown(random_schedules, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
