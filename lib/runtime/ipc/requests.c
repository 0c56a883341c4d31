/* SPDX-License-Identifier: Apache-2.0 */
/* Has one handler for each operation of the commit socket. Every argument is foreign input, which
 * the handler checks before it calls the function that an application of the owner would reach. */
#include "ipc/requests.h"

#include <meshsync/interrupt.h>

#include <poll.h>
#include <sys/stat.h>

#include "base/dynamic_array.h"
#include "ipc/validate.h"
#include "node/backup_copy.h"
#include "node/catch_up.h"
#include "node/compact_driver.h"
#include "node/courier_hooks.h"
#include "node/derived_copies.h"
#include "node/files_hooks.h"
#include "node/node_stats.h"
#include "node/node_status.h"
#include "node/sampler.h"
#include "node/space_create_join_leave.h"
#include "node/sync_round.h"

/* Maximum time for which a request waits. A client repeats the request to wait longer, so a dead
 * client's connection is soon released. */
#define MSY_SHARE_WAIT_MS_MAX 1000u

struct call {
    struct msy_share_session *session;
    meshsync_node *node;
    const struct msy_share_message *request;
    struct msy_share_message reply;
    struct msy_buf data; /* Becomes reply.data. */
    meshsync_error error;
};

static meshsync_status call_malformed(struct call *call)
{
    return msy_fail(&call->error, MESHSYNC_E_PROTOCOL, "the owner refused a malformed request");
}

/* Appends a result to the reply if `status` is OK. */
static meshsync_status call_return(struct call *call, meshsync_status status, const void *result,
                                   size_t len)
{
    return status == MESHSYNC_OK ? msy_buf_append(&call->data, result, len) : status;
}

static meshsync_status call_space(struct call *call, meshsync_space **space)
{
    const meshsync_status status =
        msy_spaces_by_number(call->node, call->request->space, space, &call->error);
    return status == MESHSYNC_OK && atomic_load(&(*space)->erased)
               ? msy_fail(&call->error, MESHSYNC_E_NOT_FOUND, "the space was erased")
               : status;
}

static meshsync_status call_hello(struct call *call)
{
    if (call->request->a != MSY_SHARE_VERSION) {
        const bool is_older = call->request->a < MSY_SHARE_VERSION;
        return msy_fail(
            &call->error, MESHSYNC_E_UNSUPPORTED,
            "the folder's owner runs meshsync %s, and this process %s release: upgrade %s",
            MESHSYNC_VERSION_STRING, is_older ? "an older" : "a newer",
            is_older ? "the meshsync library or package of this process" : "the owner");
    }
    if (!msy_bytes_equal(call->request->data,
                         msy_bytes(call->session->store, MSY_SHARE_STORE_BYTES))) {
        return msy_fail(&call->error, MESHSYNC_E_STATE,
                        "the store was replaced after this process opened it: close the node and "
                        "open it again");
    }
    if (!msy_share_proves_access(call->session->folder_fd, call->session->link.passed_fd)) {
        return msy_fail(&call->error, MESHSYNC_E_PERMISSION,
                        "a client needs write access to the folder: open the node read-only");
    }
    call->session->greeted = true;
    return MESHSYNC_OK;
}

/* ---- Commits ---- */

/* Reads the events of a batch. Valid ones are linked from *first; the others are answered now. */
static meshsync_status batch_read(struct call *call, struct msy_answer *answers, uint32_t count,
                                  struct msy_work **first)
{
    struct msy_cursor in;
    msy_cursor_init(&in, call->request->data);
    for (uint32_t i = 0; i < count; i++) {
        struct msy_work *work = msy_work_new(call->node);
        if (work == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        const meshsync_status status = msy_share_get_event(&in, work);
        answers[i].status =
            status == MESHSYNC_OK ? msy_share_validate(work, &answers[i].error) : status;
        if (answers[i].status == MESHSYNC_OK) {
            answers[i].status =
                msy_files_hooks.commit_begin(work, work->event.space, &answers[i].error);
        }
        if (answers[i].status == MESHSYNC_OK) {
            work->answer = &answers[i];
            *first = work;
            first = &work->next;
        } else {
            work->release(work);
            atomic_store(&answers[i].done, true);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return msy_cursor_left(&in) == 0 ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
}

/* Queues the items together, so that they share a store transaction, and waits for all answers. */
static meshsync_status batch_commit(struct msy_writer *writer, struct msy_work **first,
                                    struct msy_answer *answers, uint32_t count)
{
    struct msy_work *work = *first;
    if (work != NULL && work->next == NULL) {
        *first = NULL;
        (void)msy_writer_call(writer, work, work->answer); /* This may save a thread switch. */
        return MESHSYNC_OK;
    }
    const meshsync_status status = work != NULL && !msy_writer_lead(writer, work)
                                       ? msy_writer_put_all(writer, work)
                                       : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    *first = NULL;
    for (uint32_t i = 0; i < count; i++) {
        /* Every answer is awaited on its own futex, because the writer may split the batch. */
        msy_wakeup_wait(&writer->wakeups[answers[i].wakeup], &answers[i].done);
    }
    return MESHSYNC_OK;
}

static meshsync_status call_batch(struct call *call)
{
    struct msy_alloc *alloc = &call->node->alloc;
    struct msy_work *first = NULL;
    if (call->request->a == 0 || call->request->a > MSY_BATCH_COUNT_MAX) {
        return call_malformed(call);
    }
    const uint32_t count = (uint32_t)call->request->a;
    struct msy_answer *answers = (struct msy_answer *)msy_new_array(alloc, count, sizeof *answers);
    /* Reserve the reply now, so that a commit cannot be reported as failed for lack of memory. */
    meshsync_status status = answers != NULL ? msy_buf_reserve(&call->data, count * sizeof *answers)
                                             : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        status = batch_read(call, answers, count, &first);
    }
    if (status == MESHSYNC_OK) {
        status = batch_commit(&call->node->writer, &first, answers, count);
    }
    while (first != NULL) {
        struct msy_work *work = first;
        first = work->next;
        work->release(work);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_share_put_answer(&call->data, &answers[i]);
    }
    msy_free(alloc, answers, count * sizeof *answers);
    return status;
}

/* ---- Spaces ---- */

static bool call_name(meshsync_bytes bytes, char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    return msy_share_text(bytes, name, MESHSYNC_NAME_BYTES_MAX + 1) && msy_utf8_valid(bytes);
}

static meshsync_status call_create(struct call *call)
{
    const struct msy_share_message *request = call->request;
    char label[MESHSYNC_NAME_BYTES_MAX + 1];
    const meshsync_space_plan plan = {
        .label = label, .size = sizeof plan, .version = request->a, .compactable = request->b & 1};
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char key[MESHSYNC_RECOVERY_KEY_BYTES] = "";
    meshsync_space *space = NULL;
    if (!call_name(request->text, name) || name[0] == '\0' || !msy_plan_version_valid(request->a) ||
        request->b > MSY_ADMIN_CREATE_LOCAL || !call_name(request->data, label) ||
        (label[0] != '\0' &&
         (request->a == MSY_PLAN_VERSION_1_FOR_TESTS || !msy_label_valid(request->data)))) {
        return call_malformed(call);
    }
    meshsync_status status = msy_buf_reserve(&call->data, sizeof key);
    if (status == MESHSYNC_OK && request->b == MSY_ADMIN_CREATE_LOCAL) {
        status = msy_admin_local(call->node, name, &space, &call->error);
    } else if (status == MESHSYNC_OK) {
        status = msy_admin_create(call->node, name, &plan, (request->b & 2) != 0 ? key : NULL,
                                  &space, &call->error);
    }
    call->reply.space = status == MESHSYNC_OK ? space->number : 0;
    status = call_return(call, status, key, strlen(key));
    msy_wipe(key, sizeof key);
    return status;
}

static meshsync_status call_join(struct call *call)
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_space *space = NULL;
    char *ticket = (char *)msy_new(&call->node->alloc, MESHSYNC_TICKET_TEXT_BYTES_MAX);
    if (ticket == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status =
        call_name(call->request->text, name) &&
                msy_share_text(call->request->data, ticket, MESHSYNC_TICKET_TEXT_BYTES_MAX)
            ? msy_admin_join(call->node, ticket, name, call->request->a != 0, &space, &call->error)
            : call_malformed(call);
    call->reply.space = space != NULL ? space->number : 0;
    msy_wipe(ticket, MESHSYNC_TICKET_TEXT_BYTES_MAX);
    msy_free(&call->node->alloc, ticket, MESHSYNC_TICKET_TEXT_BYTES_MAX);
    return status;
}

static meshsync_status call_check(struct call *call)
{
    meshsync_space *space = NULL;
    if (call->request->space == 0) {
        return msy_node_check_health(call->node, &call->error);
    }
    const meshsync_status status = call_space(call, &space);
    return status == MESHSYNC_OK ? msy_derived_check(space, &call->error) : status;
}

static meshsync_status call_leave(struct call *call)
{
    meshsync_space *space = NULL;
    const meshsync_status status = call_space(call, &space);
    return status == MESHSYNC_OK ? msy_admin_leave(space, call->request->a != 0, &call->error)
                                 : status;
}

/* A client sends nothing while it awaits a reply, so a readable socket means that it has gone. */
static int32_t call_abandoned(void *user)
{
    const struct call *call = (const struct call *)user;
    struct pollfd polled = {.fd = call->session->link.fd, .events = POLLIN};
    return poll(&polled, 1, 0) > 0 || msy_progress_closing(&call->node->progress) ? 1 : 0;
}

static meshsync_status call_compact(struct call *call)
{
    const meshsync_compact_options options = {
        .size = sizeof options, .keep_ms = call->request->a, .flags = call->request->b};
    meshsync_compact_report report = {.size = sizeof report};
    meshsync_space *space = NULL;
    if (options.flags != 0 && options.flags != MESHSYNC_COMPACT_FORCE &&
        options.flags != MESHSYNC_COMPACT_DROP_PREVIOUS &&
        options.flags != MESHSYNC_COMPACT_REBUILD) {
        return call_malformed(call);
    }
    meshsync_status status = call_space(call, &space);
    status = status == MESHSYNC_OK ? msy_progress_enter(&call->node->progress) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_set_interrupt(call_abandoned, call);
    status = msy_compact_space(space, &options, &report, &call->error);
    meshsync_set_interrupt(NULL, NULL);
    msy_progress_leave(&call->node->progress);
    return call_return(call, status, &report, sizeof report);
}

static meshsync_status call_files(struct call *call)
{
    meshsync_space *space = NULL;
    meshsync_status status = call_space(call, &space);
    status = status == MESHSYNC_OK ? msy_progress_enter(&call->node->progress) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_set_interrupt(call_abandoned, call);
    status = call->request->code == MSY_SHARE_SPACE_RELAY
                 ? msy_courier_hooks.request(space, call->request, &call->data, &call->error)
                 : msy_files_hooks.request(space, call->request, call->session->link.passed_fd,
                                           &call->data, &call->error);
    meshsync_set_interrupt(NULL, NULL);
    msy_progress_leave(&call->node->progress);
    return status;
}

/* ---- Waits ---- */

static uint64_t call_deadline_ms(const struct call *call)
{
    const uint64_t ms = call->request->a;
    return msy_clock_mono_ms() + (ms < MSY_SHARE_WAIT_MS_MAX ? ms : MSY_SHARE_WAIT_MS_MAX);
}

static meshsync_status call_wait(struct call *call)
{
    const struct msy_share_message *request = call->request;
    const size_t len = request->data.len;
    meshsync_space *space = NULL;
    if (len % sizeof(struct msy_tip) != 0 ||
        request->b >> MSY_SHARE_WAIT_FILES_AT > MSY_WAIT_WANTED_FILES ||
        (request->text.len != 0 && request->text.len != MESHSYNC_NODE_ID_BYTES)) {
        return call_malformed(call);
    }
    struct msy_tip *tips = (struct msy_tip *)msy_new(&call->node->alloc, len + 1);
    if (tips == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (len > 0) {
        memcpy(tips, request->data.data, len);
    }
    const struct msy_wait wait = {.tips = tips,
                                  .count = (uint32_t)(len / sizeof *tips),
                                  .k = (uint32_t)(request->b >> 1),
                                  .agreed = (request->b & 1) != 0,
                                  .files =
                                      (enum msy_wait_files)(request->b >> MSY_SHARE_WAIT_FILES_AT),
                                  .is_hasty = (request->b >> MSY_SHARE_WAIT_HASTY_AT & 1) != 0,
                                  .peer = request->text.len != 0 ? request->text.data : NULL,
                                  .deadline_ms = call_deadline_ms(call)};
    meshsync_status status = call_space(call, &space);
    if (status == MESHSYNC_OK) {
        status = msy_wait_for(space, &wait, &call->error);
    }
    msy_free(&call->node->alloc, tips, len + 1);
    return status;
}

static meshsync_status call_wait_synced(struct call *call)
{
    meshsync_space *space = NULL;
    const meshsync_status status = call_space(call, &space);
    return status == MESHSYNC_OK ? msy_wait_synced(space, call_deadline_ms(call), &call->error)
                                 : status;
}

static meshsync_status call_caught_up(struct call *call)
{
    const meshsync_bytes data = call->request->data;
    struct msy_gap_report report = {.route = MESHSYNC_ROUTE_NONE};
    meshsync_space *space = NULL;
    if (data.len == sizeof report) {
        memcpy(&report, data.data, sizeof report);
    }
    if (report.route != MESHSYNC_ROUTE_BUNDLE && report.route != MESHSYNC_ROUTE_ASSUMED &&
        report.route != MESHSYNC_ROUTE_STORAGE) {
        return call_malformed(call);
    }
    const meshsync_status status = call_space(call, &space);
    return status == MESHSYNC_OK ? msy_catch_up_report(space, &report, &call->error) : status;
}

/* ---- Status and peers ---- */

static uint32_t call_index(const struct call *call)
{
    return call->request->a < UINT32_MAX ? (uint32_t)call->request->a : UINT32_MAX;
}

static meshsync_status call_query(struct call *call)
{
    meshsync_node *node = call->node;
    union {
        meshsync_owner_info owner;
        meshsync_stats stats;
        meshsync_outlook outlook;
        meshsync_peer_info peer;
        meshsync_space_peer space_peer;
        meshsync_refusal refusal;
        meshsync_member_info member;
        char address[MESHSYNC_ADDRESS_BYTES_MAX];
    } as;
    memset(&as, 0, sizeof as);
    switch (call->request->code) {
    case MSY_SHARE_OWNER:
        return call_return(call, msy_node_owner(node, &as.owner, NULL), &as, sizeof as.owner);
    case MSY_SHARE_STATS: {
        const meshsync_status status = msy_node_get_stats(node, &as.stats);
        as.stats.transfer_idle_ms =
            msy_node_transfer_idle_ms(node, call->request->space, (uint32_t)call->request->b);
        return call_return(call, status, &as, sizeof as.stats);
    }
    case MSY_SHARE_OUTLOOK:
        return call_return(call, msy_node_outlook(node, &as.outlook, &call->error), &as,
                           sizeof as.outlook);
    case MSY_SHARE_PEER_AT:
        as.peer.size = sizeof as.peer;
        return call_return(call, msy_node_peer_at(node, call_index(call), &as.peer), &as,
                           sizeof as.peer);
    case MSY_SHARE_SPACE_PEER_AT:
        return call_return(
            call,
            msy_node_space_peer_at(node, call->request->space, call_index(call), &as.space_peer),
            &as, sizeof as.space_peer);
    case MSY_SHARE_MEMBER_AT:
        as.member.size = sizeof as.member;
        return call_return(call, msy_node_member_at(node, call_index(call), &as.member), &as,
                           sizeof as.member);
    case MSY_SHARE_LISTEN_AT:
        return call_return(call, msy_node_listen_at(node, call_index(call), as.address), &as,
                           sizeof as.address);
    default: break;
    }
    if (call->request->text.len != sizeof as.refusal.peer) {
        return call_malformed(call);
    }
    memcpy(as.refusal.peer, call->request->text.data, sizeof as.refusal.peer);
    return call_return(call,
                       msy_node_refusal_at(node, call_index(call), &call->reply.space, &as.refusal),
                       &as, sizeof as.refusal);
}

static meshsync_status call_dial(struct call *call)
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    if (!msy_share_text(call->request->text, address, sizeof address)) {
        return msy_fail(&call->error, MESHSYNC_E_INVALID, "the address exceeds %d bytes",
                        MESHSYNC_ADDRESS_BYTES_MAX - 1);
    }
    return msy_node_dial(call->node, address, call->request->a != 0, &call->error);
}

static meshsync_status call_meter(struct call *call)
{
    return call->request->a <= MESHSYNC_METERED_NOTES
               ? msy_node_meter(call->node, (meshsync_metered)call->request->a, &call->error)
               : call_malformed(call);
}

static meshsync_status call_round(struct call *call)
{
    meshsync_sync_report report = {.size = sizeof report};
    if (call->request->a > MSY_PACE_ROUND_ALL || call->request->b > MSY_SYNC_ROUND_MS_MAX) {
        return call_malformed(call);
    }
    const meshsync_status status =
        msy_sync_round_run(call->node, call->request->a, call->request->b, &report, &call->error);
    return call_return(call, status, &report, sizeof report);
}

static meshsync_status call_backup(struct call *call)
{
    const int fd = call->session->link.passed_fd;
    struct stat file;
    if (fd < 0 || fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) {
        return call_malformed(call);
    }
    meshsync_status status = msy_buf_reserve(&call->data, MSY_BACKUP_HEADER_BYTES);
    if (status == MESHSYNC_OK) {
        call->data.len = MSY_BACKUP_HEADER_BYTES;
        memset(call->data.data, 0, call->data.len);
        status = msy_backup_copy(call->node, fd, call->data.data, &call->error);
    }
    return status;
}

/* Returns the next notification. The first request subscribes the connection to them. */
static meshsync_status call_notice(struct call *call)
{
    struct msy_share_session *session = call->session;
    struct msy_notice notice;
    if (session->mailbox == NULL) {
        const meshsync_status status = msy_events_open(&call->node->notices, &call->node->alloc, 0,
                                                       &session->mailbox, &call->error);
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    if (!msy_events_take(session->mailbox, &notice)) {
        return MESHSYNC_E_END;
    }
    call->reply.a = notice.message != NULL ? 1 : 0;
    call->reply.text = msy_key_name(notice.message != NULL ? notice.message : "");
    notice.message = NULL;
    notice.component = NULL;
    return call_return(call, MESHSYNC_OK, &notice, sizeof notice);
}

/* ---- Dispatch ---- */

static meshsync_status call_dispatch(struct call *call)
{
    if (!call->session->greeted) {
        return call->request->code == MSY_SHARE_HELLO ? call_hello(call) : call_malformed(call);
    }
    switch (call->request->code) {
    case MSY_SHARE_BATCH: return call_batch(call);
    case MSY_SHARE_CREATE: return call_create(call);
    case MSY_SHARE_JOIN: return call_join(call);
    case MSY_SHARE_LEAVE: return call_leave(call);
    case MSY_SHARE_COMPACT: return call_compact(call);
    case MSY_SHARE_SPACE_RELAY:
    case MSY_SHARE_FILES: return call_files(call);
    case MSY_SHARE_CAUGHT_UP: return call_caught_up(call);
    case MSY_SHARE_WAIT: return call_wait(call);
    case MSY_SHARE_WAIT_SYNCED: return call_wait_synced(call);
    case MSY_SHARE_OWNER:
    case MSY_SHARE_STATS:
    case MSY_SHARE_OUTLOOK:
    case MSY_SHARE_PEER_AT:
    case MSY_SHARE_SPACE_PEER_AT:
    case MSY_SHARE_REFUSAL_AT:
    case MSY_SHARE_MEMBER_AT:
    case MSY_SHARE_LISTEN_AT: return call_query(call);
    case MSY_SHARE_DIAL: return call_dial(call);
    case MSY_SHARE_CHECK: return call_check(call);
    case MSY_SHARE_METER: return call_meter(call);
    case MSY_SHARE_ROUND: return call_round(call);
    case MSY_SHARE_BACKUP: return call_backup(call);
    case MSY_SHARE_NOTICE: return call_notice(call);
    default: return call_malformed(call);
    }
}

meshsync_status msy_share_execute(struct msy_share_session *session,
                                  const struct msy_share_message *request)
{
    struct call call = {.session = session, .node = session->node, .request = request};
    msy_buf_init(&call.data, &call.node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    const meshsync_status result = call_dispatch(&call);
    /* Closing the owner ended the request. The client can continue it with the next owner. */
    const bool ended =
        result == MESHSYNC_E_CANCELLED &&
        (request->code == MSY_SHARE_WAIT || request->code == MSY_SHARE_WAIT_SYNCED ||
         request->code == MSY_SHARE_COMPACT || request->code == MSY_SHARE_SPACE_RELAY ||
         (request->code == MSY_SHARE_FILES && request->b == 0));
    call.reply.code = ended ? (int32_t)MSY_SHARE_GOODBYE : (int32_t)result;
    if (result == MESHSYNC_OK) {
        call.reply.data = msy_buf_bytes(&call.data);
    } else {
        call.reply.text = msy_key_name(call.error.status == result ? call.error.message
                                                                   : meshsync_strerror(result));
        call.reply.b = call.error.status == result ? (uint64_t)msy_error_reason(&call.error)
                                                   : MESHSYNC_REASON_NONE;
    }
    const meshsync_status status = msy_share_send(&session->link, &call.reply, -1);
    if (call.data.len > 0) {
        msy_wipe(call.data.data, call.data.len);
    }
    msy_buf_fini(&call.data);
    return status == MESHSYNC_OK && !session->greeted ? MESHSYNC_E_PROTOCOL : status;
}

void msy_share_session_init(struct msy_share_session *session, meshsync_node *node,
                            const uint8_t *store)
{
    *session = (struct msy_share_session){.node = node, .store = store, .folder_fd = -1};
    msy_share_link_init(&session->link, &node->alloc, NULL);
}

void msy_share_session_fini(struct msy_share_session *session)
{
    if (session->mailbox != NULL) {
        msy_events_close(session->mailbox);
    }
    msy_share_link_close(&session->link);
}
