/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A device's connection to one mailbox of a relay (docs/internals/relay.md). A client has its own
 * socket and no thread, and needs no started network. Its calls block. One thread at a time may use
 * it, except for wake and cancel. Calls connect when needed, and resume after a lost connection.
 *
 * Replies are checked for their form and order only. The relay may lie about everything else.
 *
 *   E_UNREACHABLE  no connection        E_AUTH         another key answers at the address
 *   E_NOT_FOUND    no such mailbox      E_UNSUPPORTED  the node is of an earlier release
 *   E_REFUSED      the role is too low  E_EXISTS       the mailbox serves another space
 *   E_STORE_FULL   the quota is used    E_DISK_FULL, E_IO, E_STORE_CORRUPT  the relay's disk
 */
#ifndef MSY_RELAY_MAILBOX_H
#define MSY_RELAY_MAILBOX_H

#include <meshsync/relay.h>
#include <meshsync/sync.h>

#include "base/buf.h"
#include "secure/identity.h"

/* Maximum size of a blob, of a piece of an envelope, and of the data in one reply. */
#define MSY_MAILBOX_PIECE_BYTES_MAX (1u << 20)
/* Envelopes up to this size are stored in the relay's index, and are read many at a time. */
#define MSY_MAILBOX_INLINE_BYTES_MAX (64u << 10)
/* Maximum size of a join request. */
#define MSY_MAILBOX_JOIN_BYTES_MAX 4096u
/* Maximum length of a mailbox's allow list: the members, with room for those that have left. */
#define MSY_MAILBOX_DEVICES_MAX 1024u
/* Maximum number of blob names in one message. */
#define MSY_MAILBOX_NAMES_MAX 8192u

enum { MSY_MAILBOX_ID_BYTES = 16, MSY_MAILBOX_SECRET_BYTES = 32, MSY_BLOB_NAME_BYTES = 32 };
enum { MSY_MAILBOX_ANSWERED = 2, MSY_MAILBOX_ANSWER_BYTES = 73 };

struct msy_mailbox_address {
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    uint8_t relay_key[32];
    uint8_t id[MSY_MAILBOX_ID_BYTES];
};
struct msy_mailbox_ticket {
    struct msy_mailbox_address at;
    uint8_t secret[MSY_MAILBOX_SECRET_BYTES];
};
/* Ignores surrounding white space. Fails with E_INVALID. */
meshsync_status msy_mailbox_ticket_parse(const char *text, struct msy_mailbox_ticket *ticket,
                                         meshsync_error *error);
void msy_mailbox_ticket_format(const struct msy_mailbox_ticket *ticket,
                               char text[MESHSYNC_MAILBOX_TICKET_BYTES_MAX]);

enum msy_mailbox_role { MSY_MAILBOX_GUEST = 0, MSY_MAILBOX_LISTED = 1, MSY_MAILBOX_ADMIN = 2 };

/* A place in the sequence of items; all zero is the start. The random mark tells an item from one
 * that got the same number after the relay was restored from an older copy. */
struct msy_mailbox_position {
    uint64_t seq, mark;
};

/* Every reply carries the state. A guest learns only `role` and `has_request`. */
struct msy_mailbox_state {
    uint64_t role;        /* enum msy_mailbox_role. */
    uint64_t has_request; /* 1 while it holds this guest's join request, and 2 once answered. */
    uint64_t version;     /* Changes with the blobs, the allow list, the quota and any drop. */
    uint64_t run;         /* Changes when the relay restarts, after which blobs may be missing. */
    uint64_t first, last; /* Items before `first` were dropped. Numbers start at 1, with gaps. */
    uint64_t quota_bytes, envelope_bytes, blob_bytes;
    uint64_t envelopes, blobs;
    uint64_t blob_drops; /* Number of blobs ever dropped. */
};

struct msy_mailbox; /* Opaque. */

/* Does not connect. `alloc` and `identity` must outlive the client. */
meshsync_status msy_mailbox_new(struct msy_alloc *alloc, const struct msy_identity *identity,
                                const struct msy_mailbox_address *at, struct msy_mailbox **client,
                                meshsync_error *error);
void msy_mailbox_free(struct msy_mailbox *client);
struct msy_proxy;
/* Borrows `proxy`, which may be NULL. */
void msy_mailbox_set_proxy(struct msy_mailbox *client, const struct msy_proxy *proxy);
/* Makes later connections notice a dead link as soon as peers with this option do. */
void msy_mailbox_set_keepalive(struct msy_mailbox *client, uint64_t keepalive_ms);
/* Stores the monotonic time in *moved_ms whenever bytes of a transfer arrive at either end. */
void msy_mailbox_set_progress(struct msy_mailbox *client, _Atomic uint64_t *moved_ms);
/* Reports the outcome of each attempt to connect, because one call may wait out a long outage. */
typedef void (*msy_mailbox_connect_fn)(void *user, const meshsync_error *outcome);
void msy_mailbox_on_connect(struct msy_mailbox *client, msy_mailbox_connect_fn report, void *user);
/* Keeps the data in flight small beside a metered budget. 0 means that there is none. */
void msy_mailbox_set_budget(struct msy_mailbox *client, uint64_t bytes);
/* What the client has measured. */
struct msy_mailbox_link {
    uint64_t rtt_ms;
    uint64_t upload_bytes;  /* The window for uploads. */
    uint64_t request_bytes; /* The size for the next download, or 0 while that window is full. */
};
struct msy_mailbox_link msy_mailbox_link(const struct msy_mailbox *client);
/* Any thread, never blocks: ends the current or next msy_mailbox_wait() or msy_mailbox_sleep(). */
void msy_mailbox_wake(struct msy_mailbox *client);
/* Any thread, never blocks: the current call and all later ones return E_CANCELLED. */
void msy_mailbox_cancel(struct msy_mailbox *client);
/* Cancels the calls that still wait at a monotonic time. */
void msy_mailbox_cancel_at(struct msy_mailbox *client, uint64_t at_ms);
/* Closes the socket, as on a metered link. The next call connects again. */
void msy_mailbox_disconnect(struct msy_mailbox *client);
bool msy_mailbox_connected(const struct msy_mailbox *client);
/* Gets the bytes received and sent so far. */
void msy_mailbox_traffic(const struct msy_mailbox *client, uint64_t *in, uint64_t *out);

/* Returns the state in the last reply. msy_mailbox_refresh() asks for it, also for a guest. */
const struct msy_mailbox_state *msy_mailbox_state(const struct msy_mailbox *client);
meshsync_status msy_mailbox_refresh(struct msy_mailbox *client, meshsync_error *error);

/* Returns OK on a wake, on a new connection, if the role or the state's version differs from that
 * at the previous return, or if a read after `after` (unless NULL) has a result. That read then
 * needs no round trip. Otherwise returns E_TIMEOUT; UINT64_MAX waits forever. After a failure to
 * connect, the next call first sleeps for a growing time, so a loop needs no pause of its own. */
meshsync_status msy_mailbox_wait(struct msy_mailbox *client,
                                 const struct msy_mailbox_position *after, uint64_t timeout_ms,
                                 meshsync_error *error);
/* Waits for a wake only. Returns OK, E_TIMEOUT or E_CANCELLED. */
meshsync_status msy_mailbox_sleep(struct msy_mailbox *client, uint64_t timeout_ms);

/* ---- The allow list ---- */

/* Uses a ticket: the list becomes this device alone, as administrator. An administrator may repeat
 * the call, which then changes nothing. `purpose` is a constant secret of the space. The relay gets
 * a hash of it, by which it refuses a second space. */
meshsync_status msy_mailbox_claim(struct msy_mailbox *client,
                                  const uint8_t secret[MSY_MAILBOX_SECRET_BYTES],
                                  meshsync_bytes purpose, meshsync_error *error);
struct msy_mailbox_device {
    uint8_t key[32];
    uint8_t role; /* enum msy_mailbox_role. */
};
/* Adding never lowers a role, and grants at most the caller's own. Only an administrator may
 * replace the list, and the new list must have an administrator. A GUEST in it is barred: nobody
 * can list it until the caller replaces the list again, or ceases to be an administrator. */
meshsync_status msy_mailbox_allow(struct msy_mailbox *client,
                                  const struct msy_mailbox_device *devices, uint32_t count,
                                  bool replace, meshsync_error *error);
/* Lists this device with the role of its earlier key, in a second session.
 * Cancelling the client also ends that session. */
meshsync_status msy_mailbox_succeed(struct msy_mailbox *client, const struct msy_identity *earlier,
                                    meshsync_error *error);

/* Administrators only. A device that asks for one of these mailbox ids, if the relay has no such
 * mailbox, can read this one instead, subject to its allow list. */
meshsync_status msy_mailbox_forward(struct msy_mailbox *client, meshsync_bytes ids,
                                    meshsync_error *error);

/* ---- Items: envelopes and join requests ---- */

struct msy_mailbox_item {
    struct msy_mailbox_position at;
    bool is_join;
    const uint8_t *sender; /* The device that uploaded it. */
    uint64_t size;
    meshsync_bytes bytes; /* All of it, or empty if size > MSY_MAILBOX_INLINE_BYTES_MAX. */
};
struct msy_mailbox_page {
    /* The mailbox has no such position, so it has lost items. The page starts at its first item. */
    bool reset;
    bool skipped;                    /* Items after the position were dropped. */
    bool more;                       /* More items follow this page. */
    struct msy_mailbox_position end; /* Where to continue, also if the page is empty. */
    struct msy_cursor items;
};
/* Reads up to about 1 MiB of items in order. The page stays valid until the next read or wait. */
meshsync_status msy_mailbox_read(struct msy_mailbox *client, struct msy_mailbox_position after,
                                 struct msy_mailbox_page *page, meshsync_error *error);
bool msy_mailbox_page_next(struct msy_mailbox_page *page, struct msy_mailbox_item *item);
/* Reads exactly `len` bytes of an item, and reads ahead, so small sequential reads are cheap.
 * Returns E_FORGOTTEN if the item was dropped meanwhile. */
meshsync_status msy_mailbox_read_range(struct msy_mailbox *client,
                                       const struct msy_mailbox_item *item, uint64_t offset,
                                       void *out, size_t len, meshsync_error *error);

/* Starts an envelope of any length. Make no other request before its commit or abort. A device has
 * one upload at a time. If `replace_before` is not 0 (administrators only), the commit also drops
 * the items before that number, atomically, and they do not count against the quota. */
void msy_mailbox_put_begin(struct msy_mailbox *client, uint64_t replace_before);
meshsync_status msy_mailbox_put_write(struct msy_mailbox *client, meshsync_bytes bytes,
                                      meshsync_error *error);
/* Returns once the envelope is durable. One that fits the window takes one round trip in all. */
meshsync_status msy_mailbox_put_commit(struct msy_mailbox *client, struct msy_mailbox_position *at,
                                       meshsync_error *error);
void msy_mailbox_put_abort(struct msy_mailbox *client);
/* Posts a join request in place of this device's earlier one. Guests may call it. Other requests
 * can displace it, which clears `has_request` and ends a wait. */
meshsync_status msy_mailbox_join(struct msy_mailbox *client, meshsync_bytes request,
                                 meshsync_error *error);
/* Leaves an answer with the request of `device`, if it has one. */
meshsync_status msy_mailbox_answer(struct msy_mailbox *client, const uint8_t device[32],
                                   const uint8_t answer[MSY_MAILBOX_ANSWER_BYTES],
                                   meshsync_error *error);
/* Gets the answer to this guest's request, or zeros if there is none. */
meshsync_status msy_mailbox_read_answer(struct msy_mailbox *client,
                                        uint8_t answer[MSY_MAILBOX_ANSWER_BYTES],
                                        meshsync_error *error);
/* Drops the items before a number. Administrators only. */
meshsync_status msy_mailbox_drop(struct msy_mailbox *client, uint64_t before,
                                 meshsync_error *error);

/* ---- Blobs. `names` holds any number of names, one after the other. ---- */

/* Sets present[i] to 1 or 0. */
meshsync_status msy_mailbox_blobs_have(struct msy_mailbox *client, const uint8_t *names,
                                       size_t count, uint8_t *present, meshsync_error *error);
/* The same for up to MSY_MAILBOX_NAMES_MAX names, without waiting. After a successful begin, the
 * caller may put blobs, and must call the end. That succeeds once `present` is set, and all blobs
 * that were put before the begin are durable. */
meshsync_status msy_mailbox_probe_begin(struct msy_mailbox *client, const uint8_t *names,
                                        size_t count, uint8_t *present, meshsync_error *error);
meshsync_status msy_mailbox_probe_end(struct msy_mailbox *client, meshsync_error *error);
/* Queues a blob, which replaces any of that name. Full batches are sent without waiting. Other
 * requests may come between these calls. The flush returns once all blobs are durable. Either call
 * may report the failure of an earlier batch. */
meshsync_status msy_mailbox_blob_put(struct msy_mailbox *client, const uint8_t *name,
                                     meshsync_bytes bytes, meshsync_error *error);
meshsync_status msy_mailbox_blobs_flush(struct msy_mailbox *client, meshsync_error *error);
/* Receives the blobs in order; a missing one is empty. It must not call the client. Any status but
 * OK ends the call, which returns it and leaves `error` alone. */
typedef meshsync_status (*msy_mailbox_blob_fn)(void *user, size_t index, meshsync_bytes bytes);
meshsync_status msy_mailbox_blobs_get(struct msy_mailbox *client, const uint8_t *names,
                                      size_t count, msy_mailbox_blob_fn each, void *user,
                                      meshsync_error *error);
/* Requests blobs, which are expected to have `bytes` in all, without waiting. The window
 * must have room. Any other request discards the blobs that were not taken. */
meshsync_status msy_mailbox_blobs_ask(struct msy_mailbox *client, const uint8_t *names,
                                      size_t count, uint64_t bytes, meshsync_error *error);
/* Discards the blobs that were requested and not taken. */
void msy_mailbox_blobs_abandon(struct msy_mailbox *client);
/* Receives the next reply, and its blobs if it answers such a request. Returns E_BUSY if it is
 * still on its way after `wait_ms`. A blob that the reply leaves out has NULL as its data. */
meshsync_status msy_mailbox_blobs_take(struct msy_mailbox *client, uint64_t wait_ms,
                                       msy_mailbox_blob_fn each, void *user, meshsync_error *error);
/* Appends the next names after `after` (NULL to start), in ascending order: up to
 * MSY_MAILBOX_NAMES_MAX, and none at the end. */
meshsync_status msy_mailbox_blobs_list(struct msy_mailbox *client, const uint8_t *after,
                                       struct msy_buf *names, meshsync_error *error);
/* Administrators only. Returns E_CONFLICT if an envelope has arrived after the item `read_to`,
 * since it may use the blobs. UINT64_MAX allows any. A nonzero `version` must also be the
 * mailbox's. */
meshsync_status msy_mailbox_blobs_drop(struct msy_mailbox *client, const uint8_t *names,
                                       size_t count, uint64_t read_to, uint64_t version,
                                       meshsync_error *error);

#endif
