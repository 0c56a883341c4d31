/* SPDX-License-Identifier: Apache-2.0 */
/* The NATS sink: publishes each event, and acknowledges it once a stream has stored it. */
#include <stdlib.h>
#include <string.h>

#include "drivers/common/publisher.h"
#include "drivers/nats/jetstream.h"

/* By default, the server disconnects a client whose subject and reply subject exceed 4 KiB. */
enum { SUBJECT_BYTES_MAX = 4000 };

static struct publisher publisher;
static natsConnection *connection;
static natsSubscription *replies;
static natsInbox *inbox;
static struct text scratch;
static size_t header_bytes; /* Of the current message, as sent. */

static void set_header(natsMsg *msg, const char *name, const char *value)
{
    jetstream_check(natsMsgHeader_Set(msg, name, value), "set a header");
    header_bytes += strlen(name) + strlen(value) + strlen(": \r\n");
}

static void set_headers(natsMsg *msg, const struct broker_output *message)
{
    header_bytes = strlen("NATS/1.0\r\n\r\n");
    /* With the event's id alone, a stream would drop the messages of a second sink. */
    scratch.len = 0;
    text_printf(&scratch, "%s@%s", message->id, publisher.prefix);
    set_header(msg, "Nats-Msg-Id", text_str(&scratch));
    if (message->content_type != NULL) {
        set_header(msg, "Content-Type", message->content_type);
    }
    for (size_t i = 0; i < message->headers_count; i++) {
        scratch.len = 0;
        text_add_str(&scratch, "ce-");
        text_add_str(&scratch, message->headers[i].name);
        set_header(msg, text_str(&scratch), message->headers[i].value);
    }
}

static void send_message(uint64_t number, const char *subject, const struct broker_output *message)
{
    if (strlen(subject) > SUBJECT_BYTES_MAX) {
        publisher_settle(&publisher, number, "the encoded key is too long for a NATS subject");
        return;
    }
    scratch.len = 0;
    text_printf(&scratch, "%s.%" PRIu64, inbox, number);
    natsMsg *msg = NULL;
    jetstream_check(natsMsg_Create(&msg, subject, text_str(&scratch), message->body.data,
                                   (int)message->body.len),
                    "create a message");
    set_headers(msg, message);
    scratch.len = 0;
    text_add_int(&scratch, (int64_t)header_bytes);
    text_add_int(&scratch, (int64_t)(header_bytes + message->body.len));
    /* The line has both subjects and both sizes, with three spaces. */
    const bool refused = jetstream_refuses_line(
        inbox, strlen(subject) + strlen(natsMsg_GetReply(msg)) + scratch.len + 3);
    natsStatus status = refused ? NATS_OK : natsConnection_PublishMsg(connection, msg);
    natsMsg_Destroy(msg);
    if (refused) {
        publisher_settle(&publisher, number,
                         "the subject is too long for the server; raise its max_control_line");
    } else if (status == NATS_MAX_PAYLOAD) {
        publisher_settle(&publisher, number,
                         "the message is too large for the server; raise its max_payload");
    } else {
        jetstream_check(status, "publish to NATS");
    }
}

static void take_reply(natsMsg *msg)
{
    uint64_t number = strtoull(natsMsg_GetSubject(msg) + strlen(inbox) + 1, NULL, 10);
    struct span body = {natsMsg_GetData(msg), (size_t)natsMsg_GetDataLength(msg)};
    struct span error = scan_member(body, "error");
    int64_t code = 0;
    if (!scan_int(scan_member(error, "code"), &code)) {
        /* Any subscriber may reply, but only a stream's reply is a confirmation. */
        if (error.data == NULL && scan_member(body, "stream").data != NULL &&
            scan_member(body, "seq").data != NULL) {
            publisher_settle(&publisher, number, NULL);
        }
    } else if (scan_int(scan_member(error, "err_code"), &code) &&
               code == JSStreamMessageExceedsMaximumErr) {
        publisher_settle(&publisher, number,
                         "the message is too large for the stream; raise its max_msg_size");
    } else {
        scratch.len = 0;
        (void)scan_string(scan_member(error, "description"), &scratch);
        driver_flush(publisher.broker->driver);
        driver_fail(DRIVER_RETRY, "the stream refused a message: %s; check its limits and state",
                    text_str(&scratch));
    }
}

static void wait_for_replies(void)
{
    for (int64_t timeout_ms = PUBLISHER_TIMEOUT_MS;; timeout_ms = 0) {
        natsMsg *msg = NULL;
        natsStatus status = natsSubscription_NextMsg(&msg, replies, timeout_ms);
        if (status == NATS_TIMEOUT) {
            return;
        }
        if (status == NATS_NO_RESPONDERS) {
            driver_flush(publisher.broker->driver);
            driver_fail(DRIVER_RETRY,
                        "no stream accepted a message; one with the subjects %s.> must be up",
                        publisher.prefix);
        }
        jetstream_check(status, "publish to NATS");
        take_reply(msg);
        natsMsg_Destroy(msg);
    }
}

void jetstream_sink(struct broker *broker)
{
    publisher.syntax = TOPIC_NATS;
    publisher.send = send_message;
    publisher.wait = wait_for_replies;
    publisher_configure(&publisher, broker, driver_require(broker->driver, "subject"));
    jetstream_check_subject(publisher.prefix, false);
    if (strcmp(publisher.prefix, "$JS") == 0 || strncmp(publisher.prefix, "$JS.", 4) == 0 ||
        strncmp(publisher.prefix, "$SYS", 4) == 0) {
        driver_fail(DRIVER_FATAL,
                    "subject must not be below $JS or $SYS, where keys would be commands");
    }
    connection = jetstream_connect(broker->driver);
    if (broker->driver->inspect) {
        jetstream_inspect_sink(broker, connection, publisher.prefix);
        driver_inspected(broker->driver);
    }
    jetstream_check(natsInbox_Create(&inbox), "create an inbox");
    text_printf(&scratch, "%s.*", inbox);
    jetstream_check(natsConnection_SubscribeSync(&replies, connection, text_str(&scratch)),
                    "subscribe to replies");
    driver_ready(broker->driver);
    publisher_run(&publisher);
}
