/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The NATS source: an ephemeral pull consumer that starts after the stored sequence number. The
 * ordered consumer of libnats is not used, because it skips trimmed messages without an error.
 * Pulls do not expire, because server 2.9 drops some expired pulls without a notice.
 */
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "drivers/common/topic.h"
#include "drivers/nats/jetstream.h"

enum {
    /* One pull is all that the driver buffers under back-pressure. */
    PULL_MESSAGES = 8192,
    PULL_BYTES = 8 << 20,
    MESSAGE_OVERHEAD_BYTES = 128, /* The reply subject and the protocol's line. */
    /* Each such part of a round trip allows one more payload in a pull. A busy server nearby
     * answers sooner. */
    DISTANT_MS = 20,
    /* An idle source checks its stream this often. */
    IDLE_MS = 5000,
    /* Allows for the election of a stream's leader. */
    REQUEST_TIMEOUT_MS = 15000,
    /* The server then removes the consumer of a driver that died or is blocked. */
    CONSUMER_IDLE_MS = 60000,
    /* Within the time that the node gives a driver to stop. */
    DELETE_TIMEOUT_MS = 500,
    /* From server 2.10 on, a stream can limit CONSUMER_IDLE_MS. */
    INACTIVE_THRESHOLD_EXCESS = 10153,
};

static const int64_t NS_PER_MS = 1000000;

/* No message up to `sequence` is later than `time_ns`, unless the stream was replaced. */
struct position {
    uint64_t sequence;
    int64_t time_ns;
};

/* Guards `source` and the output, which the subscription's thread and the main thread use. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct broker *broker;
    struct driver *driver;
    const char *stream, *filter;
    bool strip_prefix, skip_gaps;
    natsConnection *connection;
    natsInbox *inbox;
    jsCtx *js;
    jsConsumerInfo *consumer;
    struct position at;
    struct position end; /* Of the stream, at the last pull or check. */
    bool placed;         /* False while `at` means the oldest message, whichever that is. */
    bool following;      /* A pull waits at the end of the stream, so it misses nothing. */
    bool uncommitted;
    uint64_t hole; /* The first sequence number that the open transaction skips, or 0. */
    uint64_t delivered, pull_start, pull_limit, pending;
    int64_t pulls, round_trip_ms;
    bool oversize;  /* The next message exceeds the usual size of a pull. */
    bool thinned;   /* The warning about messages removed from the middle was sent. */
    char owner[48]; /* The description of this source's consumers. */
    bool stalled;   /* The last check found no working pull, and nothing has arrived since. */
    struct text pull_subject, scratch, key;
} source;

static jsStreamInfo *stream_info(void)
{
    jsStreamInfo *info = NULL;
    natsStatus status = js_GetStreamInfo(&info, source.js, source.stream, NULL, NULL);
    if (status == NATS_NOT_FOUND) {
        driver_fail(DRIVER_RETRY, "stream %s does not exist; create it", source.stream);
    }
    if (status == NATS_NO_RESPONDERS) {
        driver_fail(DRIVER_RETRY,
                    "JetStream does not answer; enable it on the server, and check domain");
    }
    jetstream_check(status, "look up the stream");
    return info;
}

static struct position end_of(const jsStreamInfo *info)
{
    int64_t last_ns = info->State.LastTime;
    return (struct position){info->State.LastSeq,
                             last_ns > info->Created ? last_ns : info->Created};
}

static void check_retained(const jsStreamInfo *info, uint64_t wanted)
{
    uint64_t first = info->State.FirstSeq;
    if (first <= wanted) {
        return;
    }
    if (!source.skip_gaps) {
        driver_fail(DRIVER_FATAL,
                    "stream %s discarded messages %" PRIu64 " to %" PRIu64
                    " before they were read; run 'meshnode connector resync source/%s', or set "
                    "on_gap = skip",
                    source.stream, wanted, first - 1, source.driver->name);
    }
    if (!source.driver->inspect) {
        driver_warn(source.driver, "gap", "raise the stream's limits",
                    "skipped messages %" PRIu64 " to %" PRIu64
                    ", which stream %s discarded before they were read",
                    wanted, first - 1, source.stream);
    }
}

/* An archive also misses the messages that later ones of their subject have displaced. */
static void check_thinned(const jsStreamInfo *info)
{
    const jsStreamConfig *config = info->Config;
    const bool whole = source.filter == NULL || (config->SubjectsLen == 1 &&
                                                 strcmp(config->Subjects[0], source.filter) == 0);
    if (source.broker->keep_all && !source.thinned && info->State.FirstSeq <= source.hole &&
        (whole || (config->MaxMsgsPerSubject > 0 && info->State.NumDeleted > 0))) {
        source.thinned = true;
        driver_warn(source.driver, "removed", "raise the stream's max_msgs_per_subject",
                    "stream %s has removed messages, so some from %" PRIu64 " on may be missing",
                    source.stream, source.hole);
    }
}

static void commit(void)
{
    if (!source.uncommitted) {
        return;
    }
    if (source.hole != 0) {
        jsStreamInfo *info = stream_info();
        check_retained(info, source.hole);
        check_thinned(info);
        jsStreamInfo_Destroy(info);
    }
    source.scratch.len = 0;
    text_add_str(&source.scratch, "{\"stream\":");
    text_add_quoted(&source.scratch, span_of(source.stream));
    text_printf(&source.scratch, ",\"sequence\":%" PRIu64 ",\"time_ns\":%" PRId64 "}",
                source.at.sequence, source.at.time_ns);
    /* After a restart, the batch may end elsewhere or lack deleted messages. */
    text_printf(&source.driver->out, "{\"commit\":%s,\"repeatable\":false}\n",
                text_str(&source.scratch));
    driver_lag(source.driver, (int64_t)source.pending);
    driver_flush(source.driver);
    source.hole = 0;
    source.uncommitted = false;
}

static void advance(struct position to)
{
    source.at.sequence = to.sequence;
    source.at.time_ns = to.time_ns > source.at.time_ns ? to.time_ns : source.at.time_ns;
    source.placed = true;
    source.uncommitted = true;
}

/* A limit of 0 means none. */
static int64_t at_most(int64_t value, int64_t limit)
{
    return limit > 0 && limit < value ? limit : value;
}

/* The server disconnects a client whose backlog exceeds max_pending, which it does not announce,
 * but which is at least max_payload. Only a distant server needs larger pulls. */
static int64_t pull_bytes(void)
{
    const int64_t factor = at_most(++source.pulls, 1 + source.round_trip_ms / DISTANT_MS);
    return at_most(
        at_most(factor * natsConnection_GetMaxPayload(source.connection) * 3 / 4, PULL_BYTES),
        source.consumer->Config->MaxRequestMaxBytes);
}

static void pull(void)
{
    commit();
    const int64_t asked_ms = driver_now_ms();
    jsStreamInfo *info = stream_info();
    source.round_trip_ms = at_most(1 + driver_now_ms() - asked_ms, source.round_trip_ms);
    const int64_t bytes = source.oversize ? 0 : pull_bytes();
    /* The count should end a pull: server 2.9 sends no notice if the bytes fit exactly. */
    const int64_t each =
        MESSAGE_OVERHEAD_BYTES +
        (info->State.Msgs > 0 ? (int64_t)(info->State.Bytes / info->State.Msgs) : 0);
    const int64_t count = at_most(at_most(bytes > each ? bytes / each : 1, PULL_MESSAGES),
                                  source.consumer->Config->MaxRequestBatch);
    source.oversize = false;
    if (source.placed) {
        check_retained(info, source.at.sequence + 1);
    }
    source.end = end_of(info);
    jsStreamInfo_Destroy(info);
    source.following = source.filter != NULL && source.end.sequence == source.at.sequence;
    source.pull_start = source.delivered;
    source.pull_limit = source.delivered + (uint64_t)count;
    char request[128];
    (void)snprintf(request, sizeof request, "{\"batch\":%" PRId64 ",\"max_bytes\":%" PRId64 "}",
                   count, bytes);
    jetstream_check(natsConnection_PublishRequestString(
                        source.connection, text_str(&source.pull_subject), source.inbox, request),
                    "request messages");
}

static void on_idle(void)
{
    jsConsumerInfo *consumer = NULL;
    jetstream_check(
        js_GetConsumerInfo(&consumer, source.js, source.stream, source.consumer->Name, NULL, NULL),
        "look up the stream's consumer");
    if (consumer->Delivered.Consumer != source.delivered || consumer->NumWaiting == 0) {
        if (source.stalled) {
            driver_fail(DRIVER_RETRY, "NATS stopped delivering stream %s", source.stream);
        }
        source.stalled = true;
    } else if (source.filter != NULL && consumer->NumPending == 0) {
        /* Moves past the messages that the filter excludes, or their removal would later look like
         * a gap. The end is an earlier one, because the server updates NumPending with a delay. */
        if (source.end.sequence > source.at.sequence) {
            advance(source.end);
            commit();
        }
        jsStreamInfo *info = stream_info();
        source.end = end_of(info);
        source.following = true;
        jsStreamInfo_Destroy(info);
    }
    if (source.pending > 0 && consumer->NumPending == 0) {
        source.pending = 0; /* The remaining messages were deleted. */
        driver_lag(source.driver, 0);
        driver_flush(source.driver);
    }
    jsConsumerInfo_Destroy(consumer);
}

static void on_status(natsMsg *msg)
{
    const char *text = NULL;
    (void)natsMsgHeader_Get(msg, "Description", &text);
    if (span_is(span_of(text), "Message Size Exceeds MaxBytes")) {
        source.oversize = source.delivered == source.pull_start;
        pull();
    } else if (!span_is(span_of(text), "Batch Completed")) {
        driver_fail(DRIVER_RETRY, "NATS stopped delivering stream %s: %s", source.stream,
                    text != NULL ? text : "the consumer is gone");
    }
}

static void decode(natsMsg *msg, uint64_t sequence, int64_t time_ns)
{
    const char *subject = natsMsg_GetSubject(msg);
    size_t len = (size_t)natsMsg_GetDataLength(msg);
    source.scratch.len = 0;
    text_printf(&source.scratch, "%s/%" PRIu64, source.stream, sequence);
    struct broker_input input = {
        .id = text_str(&source.scratch),
        .time = time_ns / 1000,
        .key = source.strip_prefix ? topic_key(&source.key, TOPIC_NATS, source.filter, subject)
                                   : span_of(subject),
        .body = {len > 0 ? natsMsg_GetData(msg) : NULL, len},
    };
    const char **names = NULL;
    int count = 0;
    natsStatus status = natsMsgHeader_Keys(msg, &names, &count);
    if (status == NATS_NO_MEMORY) {
        jetstream_check(status, "read headers");
    }
    /* libnats cannot parse a header with an empty value, which is legal. A sink sends none, so
     * this is no echo, and only an empty body needs its headers. */
    if (status != NATS_OK && status != NATS_NOT_FOUND && len == 0) {
        driver_reject(source.driver, input.id, "the message has unreadable headers and no body",
                      span_of(subject));
        return;
    }
    for (int i = 0; i < count; i++) {
        const char *value = NULL;
        if (natsMsgHeader_Get(msg, names[i], &value) == NATS_OK) {
            broker_input_header(&input, span_of(names[i]), span_of(value));
        }
    }
    free((void *)names);
    broker_decode(source.broker, &input);
}

static void on_data(natsMsg *msg)
{
    jsMsgMetaData *meta = NULL;
    jetstream_check(natsMsg_GetMetaData(&meta, msg), "read the position of a message");
    if (meta->Sequence.Consumer != ++source.delivered ||
        meta->Sequence.Stream <= source.at.sequence) {
        driver_fail(DRIVER_RETRY, "messages from NATS arrived out of order; reading them again");
    }
    if (source.placed && !source.following && source.hole == 0 &&
        meta->Sequence.Stream > source.at.sequence + 1) {
        source.hole = source.at.sequence + 1;
    }
    decode(msg, meta->Sequence.Stream, meta->Timestamp);
    advance((struct position){meta->Sequence.Stream, meta->Timestamp});
    source.pending = meta->NumPending;
    source.following = source.filter != NULL && meta->NumPending == 0;
    jsMsgMetaData_Destroy(meta);
    if (source.delivered == source.pull_limit) {
        pull();
    }
}

static void on_message(natsConnection *connection, natsSubscription *subscription, natsMsg *msg,
                       void *user)
{
    (void)connection;
    (void)user;
    (void)pthread_mutex_lock(&lock);
    source.stalled = false;
    if (span_of(natsMsg_GetReply(msg)).len == 0) {
        on_status(msg);
    } else {
        on_data(msg);
    }
    natsMsg_Destroy(msg);
    int waiting = 0;
    jetstream_check(natsSubscription_GetPending(subscription, &waiting, NULL), "read from NATS");
    if (waiting == 0 || broker_batch_full(source.broker)) {
        commit();
    }
    (void)pthread_mutex_unlock(&lock);
}

/* Compares the times of messages and not of the stream's creation, which also detects a server
 * that lost its last messages and reused their numbers. */
static bool is_replaced(const jsStreamInfo *info)
{
    if (info->State.LastSeq < source.at.sequence) {
        return true;
    }
    if (info->State.Msgs == 0 || info->State.FirstSeq > source.at.sequence) {
        /* This is no proof, because restoring a backup also creates the stream. A mirror's
         * messages can always be older than the mirror. */
        if (source.at.sequence > 0 && info->Created > source.at.time_ns &&
            info->Config->Mirror == NULL && !source.driver->inspect) {
            driver_warn(source.driver, "recreated", "unless it was restored, publish them again",
                        "stream %s is newer than the stored position, and has discarded its "
                        "messages up to %" PRIu64 ", which may be unread",
                        source.stream, source.at.sequence);
            advance((struct position){source.at.sequence, info->Created});
        }
        return false;
    }
    natsMsg *msg = NULL;
    natsStatus status = js_GetMsg(&msg, source.js, source.stream, source.at.sequence, NULL, NULL);
    if (status == NATS_NOT_FOUND) {
        return info->State.FirstTime > source.at.time_ns;
    }
    jetstream_check(status, "read the message at the stored position");
    bool later = natsMsg_GetTime(msg) > source.at.time_ns;
    natsMsg_Destroy(msg);
    return later;
}

static void resume(const jsStreamInfo *info)
{
    struct span stored = source.driver->position;
    int64_t sequence = 0;
    if (!scan_string(scan_member(stored, "stream"), &source.scratch) ||
        !span_is(text_span(&source.scratch), source.stream) ||
        !scan_int(scan_member(stored, "sequence"), &sequence) || sequence < 0 ||
        !scan_int(scan_member(stored, "time_ns"), &source.at.time_ns)) {
        driver_fail(DRIVER_FATAL,
                    "the stored position is not one of stream %s; run 'meshnode connector resync "
                    "source/%s'",
                    source.stream, source.driver->name);
    }
    source.at.sequence = (uint64_t)sequence;
    source.placed = true;
    if (is_replaced(info)) {
        driver_fail(DRIVER_FATAL,
                    "stream %s was recreated or lost its last messages; run 'meshnode connector "
                    "resync source/%s'",
                    source.stream, source.driver->name);
    }
}

static void name_owner(void)
{
    char host[256] = "";
    unsigned char hash[crypto_hash_sha256_BYTES];
    const char *folder = getenv("MESHNODE_DIR");
    struct text text = {.len = 0};
    (void)gethostname(host, sizeof host - 1);
    text_printf(&text, "%s %s %s %s", source.driver->space, source.driver->name, host,
                folder != NULL ? folder : "");
    (void)crypto_hash_sha256(hash, (const unsigned char *)text.data, text.len);
    (void)snprintf(source.owner, sizeof source.owner, "meshnode %s",
                   sodium_bin2hex(host, sizeof host, hash, 16));
    text_fini(&text);
}

/* The consumers of this source's crashed drivers count against the server's limits for a while. */
static void delete_abandoned(void)
{
    jsConsumerInfoList *list = NULL;
    const natsStatus status = js_Consumers(&list, source.js, source.stream, NULL, NULL);
    for (int i = 0; status == NATS_OK && i < list->Count; i++) {
        const jsConsumerInfo *consumer = list->List[i];
        if (consumer->NumWaiting == 0 &&
            span_is(span_of(consumer->Config->Description), source.owner)) {
            (void)js_DeleteConsumer(source.js, source.stream, consumer->Name, NULL, NULL);
        }
    }
    jsConsumerInfoList_Destroy(list);
}

static void add_consumer(jsConsumerConfig *config)
{
    jsErrCode code = 0;
    natsStatus status =
        js_AddConsumer(&source.consumer, source.js, source.stream, config, NULL, &code);
    if ((int)code == INACTIVE_THRESHOLD_EXCESS) {
        config->InactiveThreshold = 0;
        status = js_AddConsumer(&source.consumer, source.js, source.stream, config, NULL, &code);
    }
    if (status != NATS_OK && code == JSMaximumConsumersLimitErr) {
        delete_abandoned();
        status = js_AddConsumer(&source.consumer, source.js, source.stream, config, NULL, &code);
    }
    if (status != NATS_OK && code == JSMaximumConsumersLimitErr) {
        driver_fail(DRIVER_RETRY,
                    "stream %s or its account allows no further consumer; raise max_consumers",
                    source.stream);
    }
    jetstream_check(status, "create a consumer");
}

static _Noreturn void inspect(const jsStreamInfo *info, bool latest)
{
    struct driver *driver = source.driver;
    jetstream_inspect_stream(source.broker, info);
    if (source.placed) {
        check_retained(info, source.at.sequence + 1);
    } else if (latest) {
        driver_finding(driver, DRIVER_EXCLUDE, source.stream, NULL,
                       "its present messages, because of start = now");
    }
    if (info->Config->MaxConsumers > 0 && info->State.Consumers >= info->Config->MaxConsumers) {
        /* One of them may be that of this source, if it has run. */
        driver_finding(driver, source.placed ? DRIVER_WARNING : DRIVER_PROBLEM, "max_consumers",
                       "raise it", "stream %s allows no further consumer", source.stream);
    }
    driver_inspected(driver);
}

static void consume(bool latest)
{
    jsStreamInfo *info = stream_info();
    if (info->Config->Retention != js_LimitsPolicy) {
        driver_fail(DRIVER_FATAL,
                    "stream %s removes messages once they are read, so a crash would lose them; "
                    "use a stream with limits retention",
                    source.stream);
    }
    if (source.driver->position.data != NULL) {
        resume(info);
    }
    if (source.driver->inspect) {
        inspect(info, latest);
    }
    name_owner();
    if (info->Config->MaxConsumers > 0 && info->State.Consumers > 0) {
        delete_abandoned();
    }
    if (!source.placed && (latest || info->State.Msgs == 0)) {
        advance(end_of(info));
        commit();
    }
    jsStreamInfo_Destroy(info);
    jsConsumerConfig config;
    jetstream_check(jsConsumerConfig_Init(&config), "create a consumer");
    config.DeliverPolicy = js_DeliverByStartSequence;
    config.OptStartSeq = source.at.sequence + 1;
    config.AckPolicy = js_AckNone;
    config.ReplayPolicy = js_ReplayInstant;
    config.FilterSubject = source.filter;
    config.InactiveThreshold = CONSUMER_IDLE_MS * NS_PER_MS;
    config.MemoryStorage = true;
    config.Replicas = 1;
    config.Description = source.owner;
    add_consumer(&config);
}

static void locked(void (*function)(void))
{
    (void)pthread_mutex_lock(&lock);
    function();
    (void)pthread_mutex_unlock(&lock);
}

static void follow(struct driver *driver)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    locked(pull);
    do {
        /* The stream keeps its messages whether or not the node has acknowledged them. */
        for (struct span line; driver_next_line(driver, &line);) {
        }
        while (poll(&input, 1, IDLE_MS) == 0) {
            locked(on_idle);
        }
    } while (driver_fill(driver));
}

void jetstream_source(struct broker *broker)
{
    struct driver *driver = broker->driver;
    source.broker = broker;
    source.driver = driver;
    (void)driver_require(driver, "stream");
    source.stream = jetstream_get_name(driver, "stream");
    source.filter = driver_get(driver, "subject", NULL);
    if (source.filter != NULL) {
        if (strchr(source.filter, ',') != NULL) {
            driver_fail(DRIVER_FATAL, "subject takes one filter; add a source for each, and write "
                                      "* for a token with a comma");
        }
        jetstream_check_subject(source.filter, true);
    }
    source.strip_prefix = driver_get_bool(driver, "strip_prefix", false);
    if (source.strip_prefix &&
        (source.filter == NULL || strpbrk(source.filter, topic_wildcards(TOPIC_NATS)) == NULL)) {
        driver_fail(DRIVER_FATAL, "strip_prefix needs a subject with a wildcard, such as orders.>");
    }
    source.skip_gaps = driver_get_choice(driver, "on_gap", "fail|skip") == 1;
    bool latest = driver_get_choice(driver, "start", "earliest|now") == 1;
    const char *domain = jetstream_get_name(driver, "domain");
    source.connection = jetstream_connect(driver);

    jsOptions options = {.Domain = domain, .Wait = REQUEST_TIMEOUT_MS};
    jetstream_check(natsConnection_JetStream(&source.js, source.connection, &options),
                    "use JetStream");
    consume(latest);
    text_printf(&source.pull_subject, "$JS.%s%sAPI.CONSUMER.MSG.NEXT.%s.%s",
                domain != NULL ? domain : "", domain != NULL ? "." : "", source.stream,
                source.consumer->Name);
    natsSubscription *subscription = NULL;
    jetstream_check(natsInbox_Create(&source.inbox), "create an inbox");
    jetstream_check(natsConnection_Subscribe(&subscription, source.connection, source.inbox,

                                             on_message, NULL),
                    "subscribe");
    jetstream_check(natsSubscription_SetPendingLimits(subscription, -1, -1), "subscribe");
    driver_ready(driver);
    (void)signal(SIGTERM, SIG_IGN); /* The node also closes the input. */
    follow(driver);
    options.Wait = DELETE_TIMEOUT_MS;
    (void)pthread_mutex_lock(&lock); /* Until the process ends, so that nothing more is read. */
    (void)js_DeleteConsumer(source.js, source.stream, source.consumer->Name, &options, NULL);
}
