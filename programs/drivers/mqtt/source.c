/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The MQTT source. MQTT has no positions, so a persistent session holds the backlog. libmosquitto
 * queues a PUBACK as soon as it reads a message, so the driver sends no packet until the node has
 * stored all that it has read. After a crash, the broker then delivers the rest again.
 */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "drivers/common/topic.h"
#include "drivers/mqtt/gaps.h"
#include "drivers/mqtt/mqtt.h"

enum {
    /* Bounds the queue of PUBACK packets, also if the messages are echoes. */
    BATCH_PACKETS_MAX = 8192,
    /* After this pause, the source asks whether the end of a burst is missing. */
    QUIET_MS = 500,
    BURST_MESSAGES = 8,
    /* Later passes over the retained messages store little, so they drain the socket faster. */
    PASSES_MAX = 12,
    /* Mosquitto updates its count of dropped messages every 10 seconds by default. */
    DROPPED_DELAY_MS = 25000,
    SESSION_BYTES_MAX = 64,
    /* After this long without a message with QoS 0, the publishers count as using QoS 1. */
    QOS0_MEMORY_S = 7 * 24 * 3600,
    /* A publisher that appears this soon after a restart was probably active before it. */
    QOS0_RESTART_MS = 60000,
};

static struct mqtt mqtt;
static struct {
    struct broker *broker;
    const char *topic;
    const char *filter; /* `topic` without the prefix of a shared subscription. */
    bool strip_prefix, uncommitted;
    bool latest; /* No retained messages are wanted. */
    uint32_t expiry_s;
    uint64_t run, commits;
    int64_t received_us;
    struct gaps gaps;
    uint64_t lost_reported;
    int64_t resumed_id; /* The packet id in the position, until the first probe has returned. */
    bool resumable;     /* The session outlives a connection. */
    bool no_sys;        /* The source must not subscribe below $SYS. */
    int64_t due_ms;     /* Of the next audit(), or 0. */
    int64_t unconfirmed_ms, behind_ms; /* The last live message with QoS 0, and backlog of them. */
    int64_t dropped;
    int64_t qos0_s;      /* The Unix time of the last message with QoS 0, or 0. */
    int64_t resumed_ms;  /* The end of an absence that is not reported, or 0. */
    bool leaving;        /* The source drains a session that other nodes may share. */
    struct text session; /* Distinguishes the default client ids of nodes. It may be empty. */
    struct text keep;    /* A member for the next commit. */
    struct text scratch, key;
    struct text strings; /* The pointers to the current message's properties. */
} source;

static struct connection {
    uint64_t bytes;
    uint64_t burst, burst_bytes; /* With packet ids, since the last probe. */
    int subscription, probe;     /* The ids of unanswered requests, or 0. */
    bool has_version, audited;
    bool drained; /* No message has arrived since the last request of a source that is leaving. */
    bool subscribed;
    bool broken; /* Nothing more may be confirmed. */
} connection;

static struct retained {
    int pass; /* 0 unless retained messages are being read. */
    struct gaps_topics topics;
    uint64_t count, previous, added; /* In this pass, in the largest before it, and new ones. */
    uint64_t deleted; /* Topics that publishers have cleared since the first pass began. */
    uint64_t lost;    /* gaps.lost when this pass began. */
    bool unconfirmed; /* Some have QoS 0, so the session does not keep them. */
    bool due;         /* The session lacks some, so a restart must read them again. */
    bool cut;         /* This pass is known to be incomplete. */
    bool unprobed;    /* One has arrived since the last answer to a probe. */
} retained;

/* Frees `string` once the current message is decoded. */
static struct span keep(char *string)
{
    text_add(&source.strings, &string, sizeof string);
    return span_of(string);
}

static void read_properties(struct broker_input *input, const mosquitto_property *properties)
{
    char *name = NULL;
    char *value = NULL;
    if (mosquitto_property_read_string(properties, MQTT_PROP_CONTENT_TYPE, &value, false) != NULL) {
        broker_input_header(input, span_of("content-type"), keep(value));
    }
    for (bool skip = false; properties != NULL; skip = true) {
        properties = mosquitto_property_read_string_pair(properties, MQTT_PROP_USER_PROPERTY, &name,
                                                         &value, skip);
        if (properties != NULL) {
            broker_input_header(input, keep(name), keep(value));
        }
    }
}

/* MQTT gives a message no address, so its time of arrival, made unique, serves as one. */
static const char *next_address(void)
{
    struct timespec now = {.tv_sec = 0};
    struct tm utc = {.tm_sec = 0};
    char text[32] = "";
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const int64_t now_us = (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
    source.received_us = now_us > source.received_us ? now_us : source.received_us + 1;
    (void)gmtime_r(&(time_t){(time_t)(source.received_us / 1000000)}, &utc);
    (void)strftime(text, sizeof text, "%FT%T", &utc);
    source.scratch.len = 0;
    text_printf(&source.scratch, "%s.%06dZ", text, (int)(source.received_us % 1000000));
    return text_str(&source.scratch);
}

static void take_dropped(struct span text)
{
    int64_t dropped = 0;
    if (scan_int(text, &dropped) && source.dropped >= 0 && dropped > source.dropped &&
        source.behind_ms > 0 && driver_now_ms() < source.behind_ms + DROPPED_DELAY_MS) {
        driver_warn(source.broker->driver, "overflow", "publish with QoS 1, or " MQTT_QUEUE_REMEDY,
                    "the broker dropped messages while this source was behind, so some with QoS 0 "
                    "may be lost");
    }
    source.dropped = dropped;
}

static void report_absence(void)
{
    source.resumed_ms = 0;
    driver_warn(source.broker->driver, "absent",
                "publish with QoS 1, and resync to read the retained messages",
                "messages with QoS 0 may be lost: the topic has such messages, and a broker need "
                "not keep them while the source is disconnected");
}

/* Looks for gaps. Returns false if the message is not to be stored. */
static bool take_account(const struct mosquitto_message *message, bool matches)
{
    const struct span body = {message->payload, (size_t)message->payloadlen};
    const size_t bytes = body.len + strlen(message->topic) + 8; /* With the packet's header. */
    const bool version = !matches && strcmp(message->topic, MQTT_VERSION_TOPIC) == 0;
    const bool recoverable = source.resumable && connection.bytes > GAPS_SOCKET_BYTES;
    connection.bytes += bytes;
    if (message->qos > 0) {
        const enum gaps_verdict verdict =
            connection.broken ? GAPS_OMITTED : gaps_take(&source.gaps, message->mid, recoverable);
        connection.broken = verdict == GAPS_OMITTED;
        connection.burst++;
        connection.burst_bytes += bytes;
        if (verdict != GAPS_NEW) {
            return false;
        }
        source.uncommitted = true; /* The position has the id. */
    }
    if (version) {
        connection.burst = connection.burst_bytes = 0;
        retained.unprobed = false;
        connection.has_version =
            message->qos > 0 && body.len > 9 && memcmp(body.data, "mosquitto", 9) == 0;
        source.gaps.ordered |= connection.has_version;
        source.gaps.consecutive += connection.has_version ? UINT16_MAX : 0;
        return false;
    }
    if (!matches && strcmp(message->topic, MQTT_DROPPED_TOPIC) == 0) {
        take_dropped(body);
        return false;
    }
    connection.drained = false;
    source.qos0_s = message->qos == 0 ? (int64_t)time(NULL) : source.qos0_s;
    if (message->qos == 0 && !message->retain) {
        source.unconfirmed_ms = driver_now_ms();
        if (source.resumed_ms > 0 && source.unconfirmed_ms < source.resumed_ms + QOS0_RESTART_MS) {
            report_absence();
        }
    } else if (retained.pass > 0 ? message->retain
                                 : connection.burst >= BURST_MESSAGES ||
                                       connection.burst_bytes > GAPS_SOCKET_BYTES) {
        source.due_ms = driver_now_ms() + QUIET_MS;
    }
    if (retained.pass == 0) {
        return true;
    }
    const bool added = gaps_topics_add(&retained.topics, message->topic);
    retained.count += message->retain;
    retained.added += message->retain && added;
    retained.deleted += !added && !message->retain && message->payloadlen == 0;
    retained.unconfirmed |= message->retain && message->qos == 0;
    retained.due |= retained.unconfirmed;
    retained.unprobed |= message->retain;
    return added || !message->retain || retained.pass == 1;
}

static void on_message(struct mosquitto *client, void *user,
                       const struct mosquitto_message *message,
                       const mosquitto_property *properties)
{
    (void)client;
    (void)user;
    struct driver *driver = source.broker->driver;
    bool matches = false;
    matches =
        mosquitto_topic_matches_sub(source.filter, message->topic, &matches) != MOSQ_ERR_SUCCESS ||
        matches;
    if (!take_account(message, matches)) {
        return;
    }
    source.uncommitted = true;
    if (!matches) {
        if (driver->position.data == NULL && source.commits == 0) {
            mqtt_refuse_session();
        }
        driver_reject(driver, next_address(),
                      "the message is from an earlier subscription of this session; if more "
                      "follow, set a new client_id",
                      (struct span){message->payload, (size_t)message->payloadlen});
        return;
    }
    struct broker_input input = {
        .id = next_address(),
        .key = source.strip_prefix
                   ? topic_key(&source.key, TOPIC_MQTT, source.filter, message->topic)
                   : span_of(message->topic),
        .body = {message->payloadlen > 0 ? message->payload : NULL, (size_t)message->payloadlen},
    };
    read_properties(&input, properties);
    broker_decode(source.broker, &input);
    while (source.strings.len > 0) {
        char *string = NULL;
        source.strings.len -= sizeof string;
        memcpy(&string, source.strings.data + source.strings.len, sizeof string);
        free(string);
    }
}

static void on_subscribe(struct mosquitto *client, void *user, int packet_id, int count,
                         const int *granted)
{
    (void)client;
    (void)user;
    if (packet_id != connection.subscription) {
        return;
    }
    connection.subscription = 0;
    source.due_ms = source.due_ms > 0 ? driver_now_ms() + QUIET_MS : 0;
    int reason = count >= 1 ? granted[0] : MQTT_RC_PROTOCOL_ERROR;
    if (reason >= MQTT_RC_UNSPECIFIED) {
        driver_fail(DRIVER_RETRY,
                    "the broker refused the subscription to %s: %s; check its access rules",
                    source.topic, mosquitto_reason_string(reason));
    }
    if (reason == 0) {
        driver_warn(source.broker->driver, "qos", "raise the broker's max_qos to 1",
                    "the broker grants only QoS 0, so a restart loses messages");
    }
    source.uncommitted |= source.no_sys && source.commits == 0;
    if (retained.pass == 0) {
        driver_ready(source.broker->driver);
    }
}

/* The id of a new message is beyond the stored one, unless the broker returned to an old state. */
static void check_rollback(void)
{
    if (source.resumed_id > 0 && mqtt.session_present && connection.has_version &&
        connection.burst == 0 && source.gaps.rewound &&
        source.gaps.last <= source.resumed_id + UINT16_MAX) {
        driver_warn(source.broker->driver, "session", "shorten the broker's autosave_interval",
                    "the broker has returned to an earlier state, so queued messages may be lost");
    }
    source.resumed_id = 0;
}

static void on_unsubscribe(struct mosquitto *client, void *user, int packet_id)
{
    (void)client, (void)user;
    if (connection.probe != 0 && (uint16_t)(packet_id - connection.probe) < INT16_MAX) {
        retained.cut |= packet_id != connection.probe;
        connection.probe = 0;
        mqtt.may_close = false;
        check_rollback();
        source.uncommitted |= source.commits == 0; /* The position records that a session exists. */
    }
}

static void subscribe_to(const char *filter, int qos, int options, int *id)
{
    mqtt_check(&mqtt, mosquitto_subscribe_v5(mqtt.client, id, filter, qos, options, NULL),
               "subscribe at");
}

static void unsubscribe_from(const char *filter, int *id)
{
    mqtt_check(&mqtt, mosquitto_unsubscribe(mqtt.client, id, filter), "unsubscribe at");
}

/* Asks for one more message, whose id shows a gap before it. A full queue drops the answers too. */
static void probe(void)
{
    source.due_ms = driver_now_ms() + (connection.probe != 0 ? 4 * QUIET_MS : QUIET_MS);
    if (!source.no_sys) {
        /* Some brokers disconnect a client that asks for a forbidden topic. */
        mqtt.may_close = !connection.has_version;
        subscribe_to(MQTT_DROPPED_TOPIC, 0, 0, NULL);
        subscribe_to(MQTT_VERSION_TOPIC, 1, 0, NULL);
        unsubscribe_from(MQTT_VERSION_TOPIC, connection.probe == 0 ? &connection.probe : NULL);
    }
}

/* Reading retained messages at each restart would overwrite later writes in the space. */
static void subscribe(bool read_retained)
{
    if (source.leaving) {
        retained.due |= read_retained && !source.latest; /* For the next session. */
        unsubscribe_from(source.topic, NULL);
        probe();
        return;
    }
    if (read_retained && !source.latest) {
        text_add_str(&source.broker->driver->out, "{\"ready\":false}\n");
        retained.pass++;
        retained.lost = source.gaps.lost;
        retained.previous = retained.count > retained.previous ? retained.count : retained.previous;
        retained.count = retained.added = 0;
        retained.cut = connection.audited = false;
    }
    /* Mosquitto answers a packet in one burst, so it drops the version if it drops the end of a
     * pass. A separate probe may arrive after the queue has drained. */
    char version[] = MQTT_VERSION_TOPIC;
    source.scratch.len = 0;
    text_add(&source.scratch, source.topic, strlen(source.topic) + 1);
    char *filters[] = {source.scratch.data, version};
    const int count = read_retained && connection.has_version ? 2 : 1;
    const int options = source.latest   ? MQTT_SUB_OPT_SEND_RETAIN_NEVER
                        : read_retained ? MQTT_SUB_OPT_SEND_RETAIN_ALWAYS
                                        : MQTT_SUB_OPT_SEND_RETAIN_NEW;
    mqtt_check(&mqtt,
               mosquitto_subscribe_multiple(mqtt.client, &connection.subscription, count, filters,
                                            1, options, NULL),
               "subscribe at");
    probe();
}

static void open_session(bool expected)
{
    connection = (struct connection){.bytes = 0};
    source.gaps.fresh = true;
    mqtt_connect(&mqtt, source.expiry_s);
    source.resumable = mqtt.expiry_s > 0 && (mqtt.session_present || source.commits == 0);
    if (mqtt.session_present) {
        return;
    }
    source.gaps = (struct gaps){.ordered = true, .fresh = true, .lost = source.gaps.lost};
    gaps_topics_fini(&retained.topics);
    if (expected) {
        driver_warn(source.broker->driver, "session",
                    "enable the broker's persistence, and raise session_expiry and the broker's "
                    "limit for it",
                    "the broker has no session for this source, so messages since its last run may "
                    "be lost");
    }
}

/* Omitted messages would otherwise arrive at the next start, and overwrite later values. */
static void reconnect(void)
{
    struct gaps *gaps = &source.gaps;
    source.no_sys |= mqtt.closed;
    if (source.qos0_s > 0 && (source.unconfirmed_ms > 0 || retained.pass == 0)) {
        report_absence();
    }
    gaps->stored = !gaps->ordered || mqtt.closed ? 0
                   : gaps->last > gaps->stored   ? gaps->last
                                                 : gaps->stored;
    gaps->last = gaps->confirmed;
    retained.cut = true;
    open_session(source.commits > 0);
    subscribe(!mqtt.session_present);
}

static void end_pass(void)
{
    struct driver *driver = source.broker->driver;
    const bool agreed =
        retained.added == 0 && retained.count + retained.deleted >= retained.previous;
    const bool few = retained.pass == 1 && connection.bytes <= GAPS_SOCKET_BYTES;
    /* Without a probe, the ids of a second pass show whether the end of the first is missing. */
    const bool whole =
        source.gaps.lost == retained.lost &&
        (retained.unconfirmed ? !retained.cut && (agreed || few)
                              : connection.has_version || retained.pass > 1 || retained.count == 0);
    if (!whole && retained.pass >= PASSES_MAX) {
        driver_fail(DRIVER_FATAL,
                    "the broker dropped retained messages in each of %d passes, so some are "
                    "missing; " MQTT_QUEUE_REMEDY ", and restart the connector, or set start = now",
                    PASSES_MAX);
    }
    if (!whole) {
        subscribe(true);
        return;
    }
    driver_withdraw(driver, "retained"); /* Releases before 0.6 stored this warning. */
    driver_ready(driver);
    source.uncommitted |= retained.due;
    gaps_topics_fini(&retained.topics);
    retained = (struct retained){.pass = 0};
}

/* Runs when a burst has ended. */
static void audit(void)
{
    const bool large = connection.burst_bytes > GAPS_SOCKET_BYTES;
    source.due_ms = 0;
    /* The probe has covered the retained messages, so live ones must not prolong the pass. */
    if (retained.pass > 0 && connection.has_version && connection.probe == 0 &&
        !retained.unprobed) {
        end_pass();
        if (retained.pass > 0) {
            return;
        }
    }
    /* Without a probe, silence means nothing before the broker has answered the subscription. */
    const bool early =
        source.no_sys && connection.subscription != 0 && connection.bytes <= GAPS_SOCKET_BYTES;
    if (early || connection.probe != 0 ||
        (connection.has_version && (large || connection.burst >= BURST_MESSAGES))) {
        connection.burst = 0;
        connection.burst_bytes = connection.has_version ? 0 : connection.burst_bytes;
        probe();
    } else if (!connection.has_version && !connection.audited && source.resumable &&
               source.gaps.ordered && large) {
        connection.broken = true; /* Only a new connection shows whether the backlog has ended. */
    } else if (source.leaving && !connection.drained) {
        connection.drained = true;
        source.due_ms = driver_now_ms() + QUIET_MS;
        unsubscribe_from(source.topic, &connection.probe);
    } else {
        connection.audited = true;
        if (retained.pass > 0) {
            end_pass();
        }
    }
}

/* Returns false at the end of standard input. */
static bool commit(struct driver *driver)
{
    struct span line;
    char id[48];
    if (source.gaps.lost > source.lost_reported) {
        source.lost_reported = source.gaps.lost;
        retained.due |= retained.pass > 0;
        driver_warn(driver, "gap", MQTT_QUEUE_REMEDY ", and resync to read the retained messages",
                    "about %" PRIu64
                    " messages are missing: the broker dropped them, they expired, "
                    "or another client has the same client_id",
                    source.gaps.lost - (retained.pass > 1 ? retained.lost : 0)); /* Each once. */
    }
    (void)snprintf(id, sizeof id, "\"%016" PRIx64 "-%" PRIu64 "\"", source.run, ++source.commits);
    text_printf(&driver->out, "{\"commit\":{\"id\":%s,\"packet\":%d,%s\"topic\":", id,
                source.gaps.ordered && source.gaps.last > 0
                    ? (int)((source.gaps.last - 1) % UINT16_MAX + 1)
                    : 0,
                retained.due ? "\"reading\":true," : "");
    text_add_quoted(&driver->out, span_of(source.topic));
    source.qos0_s = source.qos0_s > (int64_t)time(NULL) - QOS0_MEMORY_S ? source.qos0_s : 0;
    if (source.qos0_s > 0) {
        text_printf(&driver->out, ",\"qos0_s\":%" PRId64, source.qos0_s);
    }
    text_add_str(&driver->out, ",\"session\":");
    text_add_quoted(&driver->out, text_span(&source.session));
    text_printf(&driver->out, "}%s,\"repeatable\":false}\n", text_str(&source.keep));
    source.keep.len = 0;
    do {
        if (!driver_read_line(driver, &line)) {
            return false;
        }
    } while (!span_is(scan_member(scan_member(line, "ack"), "id"), id));
    source.uncommitted = false;
    source.due_ms =
        source.due_ms > 0 && retained.pass == 0 ? driver_now_ms() + QUIET_MS : source.due_ms;
    return true;
}

/* Only the broker's count shows whether a backlog with QoS 0 is complete. */
static void note_backlog(struct driver *driver)
{
    if (source.unconfirmed_ms > source.behind_ms && source.dropped < 0 && connection.probe == 0) {
        driver_warn(driver, "overflow",
                    "publish with QoS 1, or let the source read " MQTT_DROPPED_TOPIC,
                    "messages with QoS 0 may be lost: this source was behind, and the broker does "
                    "not show whether it dropped any");
    }
    source.behind_ms = source.unconfirmed_ms;
}

/* Returns false at the end of standard input, and true once a session to leave is empty. */
static bool follow(struct driver *driver)
{
    bool open = true;
    while (open && !(source.leaving && connection.audited)) {
        if (source.uncommitted) {
            int count = 0;
            while (count < BATCH_PACKETS_MAX && !broker_batch_full(source.broker) &&
                   !connection.broken && !mqtt.closed && mqtt_read(&mqtt)) {
                count++;
            }
            if (broker_batch_full(source.broker)) {
                note_backlog(driver);
            }
            open = commit(driver);
        } else if (connection.broken || mqtt.closed) {
            reconnect();
        } else {
            source.gaps.confirmed = source.gaps.last;
            mqtt.hurried = source.due_ms > 0;
            open = !mqtt_step(&mqtt, true) || driver_fill(driver);
            if (source.due_ms > 0 && driver_now_ms() >= source.due_ms && !connection.broken &&
                !mqtt.closed) {
                audit();
            }
        }
    }
    return open;
}

/* A new source without standbys gets a session of its own. Any other continues its session, which
 * holds the backlog: the position names it, and after a resync the kept state does. */
static void choose_session(const struct driver *driver)
{
    const struct span instance = driver->instance.data != NULL ? driver->instance : span_of("null");
    /* A node without a state of its own receives that of another node. */
    const bool own = span_is(scan_member(driver->kept, "instance"), instance.data);
    const struct span kept = scan_member(driver->kept, "session");
    const struct span chosen = driver->position.data != NULL
                                   ? scan_member(driver->position, "session")
                               : own || driver->instance.data == NULL ? kept
                                                                      : instance;
    if (!scan_string(chosen, &source.session) || source.session.len > SESSION_BYTES_MAX) {
        source.session.len = 0;
    }
    text_printf(&source.keep, ",\"keep\":{\"instance\":%s,\"session\":", instance.data);
    const size_t start = source.keep.len;
    text_add_quoted(&source.keep, text_span(&source.session));
    const bool unchanged = own ? span_is(kept, text_str(&source.keep) + start)
                               : kept.data == NULL && driver->instance.data == NULL;
    text_add_str(&source.keep, "}");
    source.keep.len = unchanged ? 0 : source.keep.len;
}

/* Returns the same id on a standby, and only the 23 characters that every broker must accept. */
static const char *default_client_id(const struct driver *driver, const char *session)
{
    static char id[24] = "mesh";
    unsigned char hash[crypto_hash_sha256_BYTES];
    source.scratch.len = 0;
    text_printf(&source.scratch, "%s%s %s %s", session, driver->space, driver->name, source.topic);
    (void)crypto_hash_sha256(hash, (const unsigned char *)source.scratch.data, source.scratch.len);
    (void)sodium_bin2hex(id + 4, sizeof id - 4, hash, 9);
    return id;
}

static void read_topic(struct driver *driver)
{
    const char *topic = driver_require(driver, "topic");
    if (strchr(topic, ',') != NULL) {
        driver_fail(
            DRIVER_FATAL,
            "topic takes one filter; add a source for each, and write + for a level with a comma");
    }
    source.topic = topic;
    source.filter = topic;
    if (strncmp(topic, "$share/", 7) == 0) {
        const char *slash = strchr(topic + 7, '/');
        source.filter = slash != NULL ? slash + 1 : "";
    }
    if (source.filter[0] == '\0' || mosquitto_sub_topic_check(topic) != MOSQ_ERR_SUCCESS ||
        mosquitto_validate_utf8(topic, (int)strlen(topic)) != MOSQ_ERR_SUCCESS) {
        driver_fail(DRIVER_FATAL, "invalid topic \"%s\": expected one filter, such as sensors/#",
                    topic);
    }
    source.strip_prefix = driver_get_bool(driver, "strip_prefix", false);
    if (source.strip_prefix && strpbrk(source.filter, topic_wildcards(TOPIC_MQTT)) == NULL) {
        driver_fail(DRIVER_FATAL, "strip_prefix needs a topic with a wildcard, such as sensors/#");
    }
}

/* A session's first message shows whether it is another client's, before the source changes it. */
static void await_backlog(void)
{
    const int64_t deadline_ms = driver_now_ms() + QUIET_MS;
    mqtt.hurried = true;
    while (connection.bytes == 0 && driver_now_ms() < deadline_ms) {
        (void)mqtt_step(&mqtt, false);
    }
}

static void open_client(struct driver *driver, const char *session)
{
    if (mqtt.client != NULL) {
        mqtt_close(&mqtt);
    }
    mqtt_open(&mqtt, driver, driver_get(driver, "client_id", default_client_id(driver, session)));
    if (driver->inspect) { /* Joining a shared subscription would take messages from its members. */
        mqtt_inspect(&mqtt, source.broker, source.filter, !source.latest);
    }
    mosquitto_message_v5_callback_set(mqtt.client, on_message);
    mosquitto_subscribe_callback_set(mqtt.client, on_subscribe);
    mosquitto_unsubscribe_callback_set(mqtt.client, on_unsubscribe);
}

/* ---- Release 0.3 gave all nodes one session. A source subscribes in a session of its own, drains
 * the shared one, and deletes it, so that any other node reports its backlog as lost. ---- */

static void on_unread_message(struct mosquitto *client, void *user,
                              const struct mosquitto_message *message,
                              const mosquitto_property *properties)
{
    (void)client, (void)user, (void)message, (void)properties;
    connection.subscribed = true;
}

/* It sends nothing after the first message, which therefore stays in the session. */
static void prepare_own_session(struct driver *driver, const char *own)
{
    open_client(driver, own);
    mosquitto_message_v5_callback_set(mqtt.client, on_unread_message);
    mqtt_connect(&mqtt, source.expiry_s);
    subscribe_to(source.topic, 1, MQTT_SUB_OPT_SEND_RETAIN_NEVER, &connection.subscription);
    while (connection.subscription != 0 && !connection.subscribed) {
        (void)mqtt_step(&mqtt, false);
    }
}

static bool enter_own_session(struct driver *driver, const char *own)
{
    source.leaving = false;
    source.resumed_id = 0;
    source.gaps = (struct gaps){.ordered = true, .lost = source.gaps.lost};
    text_add_str(&source.session, own);
    source.keep.len = 0;
    text_printf(&source.keep, ",\"keep\":{\"instance\":%s,\"session\":%s}", driver->instance.data,
                driver->instance.data);
    if (!commit(driver)) {
        return false;
    }
    mosquitto_message_v5_callback_set(mqtt.client, on_unread_message);
    mqtt_connect(&mqtt, 0); /* The session ends with this connection. */
    open_client(driver, own);
    open_session(true);
    subscribe(!mqtt.session_present || retained.due);
    return true;
}

void mqtt_source(struct broker *broker)
{
    struct driver *driver = broker->driver;
    if (sodium_init() < 0) {
        driver_fail(DRIVER_RETRY, "cannot initialize libsodium");
    }
    source.broker = broker;
    randombytes_buf(&source.run, sizeof source.run);
    read_topic(driver);
    source.latest =
        driver_get_choice(driver, "start", "earliest|now") == 1 || source.filter != source.topic;
    const int64_t expiry_s =
        (driver_get_ms(driver, "session_expiry", MQTT_SESSION_EXPIRY_S * 1000LL) + 999) / 1000;
    source.expiry_s = expiry_s < UINT32_MAX ? (uint32_t)expiry_s : UINT32_MAX;
    source.no_sys = strncmp(source.filter, "$SYS", 4) == 0;
    source.dropped = -1;
    choose_session(driver);
    static struct text own;
    source.leaving = source.session.len == 0 && driver_get(driver, "client_id", NULL) == NULL &&
                     scan_string(driver->instance, &own);
    if (source.leaving) {
        prepare_own_session(driver, text_str(&own));
    }
    open_client(driver, text_str(&source.session));

    text_add_str(&driver->out, "{\"consumes\":true}\n");
    const struct span position = driver->position;
    if (scan_int(scan_member(position, "qos0_s"), &source.qos0_s)) {
        report_absence();
    } else if (position.data != NULL) {
        source.resumed_ms = driver_now_ms();
    }
    int64_t packet = 0;
    if (scan_int(scan_member(position, "packet"), &packet) && packet > 0 && packet <= UINT16_MAX) {
        source.resumed_id = packet;
        source.gaps = (struct gaps){.last = packet, .confirmed = packet, .ordered = true};
    }
    open_session(position.data != NULL);
    if (position.data == NULL && mqtt.session_present) {
        await_backlog();
    }
    struct text *earlier = &source.scratch;
    earlier->len = 0;
    const bool changed = scan_string(scan_member(position, "topic"), earlier) &&
                         !span_is(text_span(earlier), source.topic);
    if (changed) { /* The library refuses an invalid filter, to which nobody has subscribed. */
        (void)mosquitto_unsubscribe(mqtt.client, NULL, text_str(earlier));
    }
    retained.due = !source.latest && scan_member(position, "reading").data != NULL;
    subscribe(position.data == NULL || !mqtt.session_present || changed || retained.due);
    if (follow(driver) && enter_own_session(driver, text_str(&own))) {
        (void)follow(driver);
    }
}
