/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the mailboxes that hold node notifications and commit results for event queues. */
#include "node/notifications.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/error.h"
#include "base/limits.h"
#include "node/wait_replication.h"
#include "system/clock.h"

meshsync_status msy_notices_init(struct msy_notices *notices)
{
    notices->first = NULL;
    return pthread_mutex_init(&notices->lock, NULL) == 0 ? MESHSYNC_OK : MESHSYNC_E_RESOURCE;
}

void msy_notices_fini(struct msy_notices *notices)
{
    (void)pthread_mutex_destroy(&notices->lock);
}

/* ---- Opening and closing ---- */

static int mailbox_descriptor(bool polling)
{
    if (!polling) {
        return eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    }
    int fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    const struct timespec every = {.tv_nsec = (long)MSY_READER_POLL_MS * 1000000};
    const struct itimerspec times = {.it_interval = every, .it_value = every};
    if (fd >= 0 && timerfd_settime(fd, 0, &times, NULL) != 0) {
        (void)close(fd);
        fd = -1;
    }
    return fd;
}

meshsync_status msy_events_open(struct msy_notices *notices, struct msy_alloc *alloc,
                                uint32_t flags, struct msy_events **out, meshsync_error *error)
{
    struct msy_events *mailbox = (struct msy_events *)msy_new(alloc, sizeof *mailbox);
    if (mailbox == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    mailbox->notices = notices;
    mailbox->alloc = alloc;
    mailbox->last = &mailbox->first;
    mailbox->commits = (flags & MSY_EVENTS_COMMITS) != 0;
    mailbox->logs = (flags & MSY_EVENTS_LOGS) != 0;
    mailbox->polling = (flags & MSY_EVENTS_POLLING) != 0;
    mailbox->fd = mailbox_descriptor(mailbox->polling);
    if (mailbox->fd < 0) {
        int code = errno;
        msy_free(alloc, mailbox, sizeof *mailbox);
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, code, "cannot create the queue's fd");
    }
    (void)pthread_mutex_lock(&notices->lock);
    mailbox->next = notices->first;
    mailbox->link = &notices->first;
    if (notices->first != NULL) {
        notices->first->link = &mailbox->next;
    }
    notices->first = mailbox;
    (void)pthread_mutex_unlock(&notices->lock);
    *out = mailbox;
    return MESHSYNC_OK;
}

static void mailbox_free_mail(const struct msy_events *mailbox, struct msy_mail *mail)
{
    if (mail != NULL) {
        msy_free(mailbox->alloc, mail, mail->size);
    }
}

/* Frees the mailbox if it is closed and no commit result is still expected. The caller must hold
 * the lock. */
static void mailbox_free_if_unused(struct msy_events *mailbox)
{
    if (mailbox->closed && mailbox->outstanding == 0) {
        msy_free(mailbox->alloc, mailbox, sizeof *mailbox);
    }
}

void msy_events_close(struct msy_events *mailbox)
{
    struct msy_notices *notices = mailbox->notices;
    (void)pthread_mutex_lock(&notices->lock);
    *mailbox->link = mailbox->next;
    if (mailbox->next != NULL) {
        mailbox->next->link = mailbox->link;
    }
    while (mailbox->first != NULL) {
        struct msy_mail *mail = mailbox->first;
        mailbox->first = mail->next;
        mailbox_free_mail(mailbox, mail);
    }
    mailbox_free_mail(mailbox, mailbox->taken);
    (void)close(mailbox->fd);
    mailbox->closed = true;
    mailbox_free_if_unused(mailbox);
    (void)pthread_mutex_unlock(&notices->lock);
}

/* ---- The descriptor ---- */

void msy_events_wake(const struct msy_events *mailbox)
{
    const uint64_t one = 1;
    if (!mailbox->polling) {
        ssize_t written = write(mailbox->fd, &one, sizeof one);
        (void)written; /* The write fails only if the eventfd counter is full, in which case the
                          descriptor is already readable. */
    }
}

void msy_events_reset(const struct msy_events *mailbox)
{
    uint64_t count = 0;
    ssize_t got = read(mailbox->fd, &count, sizeof count);
    (void)got; /* The read fails only if the descriptor was already reset. */
}

void msy_events_interrupt(struct msy_events *mailbox)
{
    struct msy_notices *notices = mailbox->notices;
    (void)pthread_mutex_lock(&notices->lock);
    mailbox->woken = true;
    msy_events_wake(mailbox);
    (void)pthread_mutex_unlock(&notices->lock);
}

/* ---- Notifications ---- */

/* Allocates a mailbox entry with space for a message of message_len bytes. */
static struct msy_mail *mail_new(struct msy_events *mailbox, const struct msy_notice *notice,
                                 size_t message_len)
{
    size_t size = sizeof(struct msy_mail) + message_len + 1;
    struct msy_mail *mail = (struct msy_mail *)msy_new(mailbox->alloc, size);
    if (mail != NULL) {
        mail->mailbox = mailbox;
        mail->size = size;
        mail->notice = *notice;
        mail->notice.message = NULL;
        if (notice->type == MESHSYNC_EVENT_GUARD) {
            mail->notice.component = mail->notice.collection;
        }
    }
    return mail;
}

static void mail_set_message(struct msy_mail *mail, const char *message)
{
    if (message != NULL) {
        (void)snprintf(mail->message, mail->size - sizeof *mail, "%s", message);
        mail->notice.message = mail->message;
    }
}

static bool mailbox_full(const struct msy_events *mailbox)
{
    return mailbox->count + mailbox->outstanding >= MESHSYNC_QUEUE_EVENTS_MAX;
}

static void mailbox_add(struct msy_events *mailbox, struct msy_mail *mail)
{
    mail->next = NULL;
    *mailbox->last = mail;
    mailbox->last = &mail->next;
    mailbox->count += 1;
    msy_events_wake(mailbox);
}

void msy_notices_post(struct msy_notices *notices, const struct msy_notice *notice)
{
    size_t message_len = notice->message != NULL ? strlen(notice->message) : 0;
    struct msy_notice now = *notice;
    now.unix_ms = msy_clock_unix_of(notices->clock);
    if (notice->type == MESHSYNC_EVENT_ALARM) {
        notices->alarms += 1;
    }
    (void)pthread_mutex_lock(&notices->lock);
    for (struct msy_events *at = notices->first; at != NULL; at = at->next) {
        if (notice->type == MESHSYNC_EVENT_LOG && !at->logs) {
            continue;
        }
        /* If the mailbox has overflowed, drop all notifications until the application has received
         * the OVERFLOW event. */
        struct msy_mail *mail =
            at->overflow || mailbox_full(at) ? NULL : mail_new(at, &now, message_len);
        if (mail != NULL) {
            mail_set_message(mail, notice->message);
            mailbox_add(at, mail);
        } else {
            at->overflow = true;
            msy_events_wake(at);
        }
    }
    (void)pthread_mutex_unlock(&notices->lock);
}

void msy_notices_committed(struct msy_notices *notices)
{
    (void)pthread_mutex_lock(&notices->lock);
    for (struct msy_events *at = notices->first; at != NULL; at = at->next) {
        if (at->commits) {
            msy_events_wake(at);
        }
    }
    (void)pthread_mutex_unlock(&notices->lock);
}

/* Fills in a notification about the mailbox itself (WOKEN or OVERFLOW). */
static void mailbox_self_notice(const struct msy_events *mailbox, struct msy_notice *notice,
                                meshsync_event_type type)
{
    memset(notice, 0, sizeof *notice);
    notice->type = (int32_t)type;
    notice->unix_ms = msy_clock_unix_of(mailbox->notices->clock);
}

bool msy_events_take(struct msy_events *mailbox, struct msy_notice *notice)
{
    struct msy_notices *notices = mailbox->notices;
    bool got = true;
    (void)pthread_mutex_lock(&notices->lock);
    mailbox_free_mail(mailbox, mailbox->taken);
    mailbox->taken = NULL;
    struct msy_mail *mail = mailbox->first;
    if (mailbox->woken) {
        mailbox_self_notice(mailbox, notice, MESHSYNC_EVENT_WOKEN);
        mailbox->woken = false;
    } else if (mail != NULL) {
        mailbox->first = mail->next;
        mailbox->last = mail->next == NULL ? &mailbox->first : mailbox->last;
        mailbox->count -= 1;
        mailbox->taken = mail;
        *notice = mail->notice;
    } else if (mailbox->overflow) {
        mailbox_self_notice(mailbox, notice, MESHSYNC_EVENT_OVERFLOW);
        mailbox->overflow = false;
    } else {
        got = false;
    }
    (void)pthread_mutex_unlock(&notices->lock);
    return got;
}

/* ---- Results of commits ---- */

meshsync_status msy_mail_reserve(struct msy_events *mailbox, meshsync_event_type type,
                                 uint64_t number, uint32_t space, struct msy_mail **out,
                                 meshsync_error *error)
{
    struct msy_notices *notices = mailbox->notices;
    const struct msy_notice notice = {.type = (int32_t)type, .number = number, .space = space};
    (void)pthread_mutex_lock(&notices->lock);
    bool full = mailbox_full(mailbox);
    *out = full ? NULL : mail_new(mailbox, &notice, MESHSYNC_ERROR_MESSAGE_BYTES_MAX);
    mailbox->outstanding += *out != NULL ? 1 : 0;
    (void)pthread_mutex_unlock(&notices->lock);
    if (full) {
        return msy_fail(error, MESHSYNC_E_BUSY,
                        "the queue is full: take some of its %d events, then try again",
                        MESHSYNC_QUEUE_EVENTS_MAX);
    }
    return *out != NULL ? MESHSYNC_OK : msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

void msy_mail_deliver(struct msy_mail *mail, meshsync_status status, const meshsync_token *token,
                      const char *message)
{
    struct msy_events *mailbox = mail->mailbox;
    struct msy_notices *notices = mailbox->notices;
    struct msy_notice *notice = &mail->notice;
    (void)pthread_mutex_lock(&notices->lock);
    mailbox->outstanding -= 1;
    if (mailbox->closed) {
        mailbox_free_mail(mailbox, mail);
        mailbox_free_if_unused(mailbox);
    } else {
        notice->code = status;
        notice->unix_ms = msy_clock_unix_of(notices->clock);
        if (token->len <= sizeof notice->version) {
            memcpy(notice->version, token->bytes, token->len);
            notice->version_len = token->len;
        }
        mail_set_message(mail, message);
        mailbox_add(mailbox, mail);
    }
    (void)pthread_mutex_unlock(&notices->lock);
}

void msy_mail_cancel(struct msy_mail *mail)
{
    struct msy_events *mailbox = mail->mailbox;
    struct msy_notices *notices = mailbox->notices;
    (void)pthread_mutex_lock(&notices->lock);
    mailbox->outstanding -= 1;
    mailbox_free_mail(mailbox, mail);
    mailbox_free_if_unused(mailbox);
    (void)pthread_mutex_unlock(&notices->lock);
}
