/* SPDX-License-Identifier: Apache-2.0 */
/* Notices a recreated topic, and copies the acknowledged offsets to the group. */
#include "drivers/kafka/identity.h"

#include <poll.h>
#include <pthread.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>

enum {
    CHECKSUM_BYTES = 32,    /* Of key and body. The timestamp already differs in a new topic. */
    GROUP_COMMIT_MS = 1000, /* Often enough for a lag monitor. */
};

/* In place of a stamp. Other programs commit offsets without one. */
enum { GROUP_UNKNOWN = -1, GROUP_ABSENT, GROUP_UNSTAMPED };

static pthread_mutex_t identity_lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct kafka_anchor anchor, latest;
    struct text acknowledged;
    bool group_behind, suspect;
} identity;

void identity_fail(const struct kafka *kafka, int partition)
{
    driver_fail(DRIVER_FATAL,
                "topic %s was recreated or truncated: partition %d no longer matches the stored "
                "position; to read it again, " KAFKA_RESYNC,
                kafka->topic_name, partition, kafka->driver.name);
}

/* FNV-1a. Stored positions depend on it. */
static uint32_t identity_hash(uint32_t hash, const unsigned char *data, size_t len)
{
    for (size_t i = 0; i < len && i < CHECKSUM_BYTES; i++) {
        hash = (hash ^ data[i]) * 16777619;
    }
    return hash ^ (uint32_t)len;
}

uint32_t identity_compare(const struct kafka *kafka, const struct kafka_partition *partition,
                          const rd_kafka_message_t *message)
{
    uint32_t checksum = (uint32_t)rd_kafka_message_timestamp(message, NULL);
    checksum = identity_hash(checksum, message->key, message->key_len);
    checksum = identity_hash(checksum, message->payload, message->len);
    if (message->offset < partition->next && partition->last >= 0 &&
        (message->offset != partition->last || checksum != partition->checksum)) {
        identity_fail(kafka, message->partition);
    }
    return checksum;
}

/* A client reads a partition at one offset only, so the anchor needs a second one. */
static rd_kafka_t *identity_client(struct kafka *kafka)
{
    static rd_kafka_t *client;
    char error[512] = "";
    if (client == NULL) {
        /* The broker still sends one whole batch. */
        (void)rd_kafka_conf_set(kafka->second, "max.partition.fetch.bytes", "1", NULL, 0);
        (void)rd_kafka_conf_set(kafka->second, "queued.min.messages", "1", NULL, 0);
        client = rd_kafka_new(RD_KAFKA_CONSUMER, kafka->second, error, sizeof error);
        if (client == NULL || rd_kafka_poll_set_consumer(client)) {
            kafka_fail(kafka, "watch", error);
        }
    }
    return client;
}

static bool identity_fetch(struct kafka *kafka, const struct kafka_anchor *anchor, int64_t offset)
{
    rd_kafka_t *client = identity_client(kafka);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, kafka->topic_name, anchor->partition)->offset = offset;
    const rd_kafka_resp_err_t error = rd_kafka_assign(client, list);
    rd_kafka_topic_partition_list_destroy(list);
    const int64_t due_ms = driver_now_ms() + kafka->timeout_ms;
    bool found = false;
    for (bool answered = false; !answered;) {
        const int64_t left_ms = due_ms - driver_now_ms();
        rd_kafka_message_t *message =
            !error && left_ms > 0 ? rd_kafka_consumer_poll(client, (int)left_ms) : NULL;
        if (message == NULL) {
            kafka_fail(kafka, "read", error ? rd_kafka_err2str(error) : "no answer");
        }
        answered = message->rkt != NULL;
        if (!message->err) {
            (void)identity_compare(kafka, &anchor->at, message);
            found = message->offset < anchor->at.next;
        } else if (answered && message->err != RD_KAFKA_RESP_ERR__PARTITION_EOF) {
            kafka_fail(kafka, "read", rd_kafka_message_errstr(message));
        }
        rd_kafka_message_destroy(message);
    }
    (void)rd_kafka_assign(client, NULL);
    return found;
}

bool identity_find(struct kafka *kafka, const struct kafka_anchor *anchor)
{
    rd_kafka_topic_partition_list_t *starts =
        kafka_offsets(kafka, anchor->partition + 1, RD_KAFKA_OFFSET_BEGINNING);
    const int64_t first = starts->elems[anchor->partition].offset;
    rd_kafka_topic_partition_list_destroy(starts);
    return first < anchor->at.next &&
           identity_fetch(kafka, anchor, first > anchor->at.last ? first : anchor->at.last);
}

static int64_t identity_read_group(struct kafka *kafka)
{
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    (void)rd_kafka_topic_partition_list_add(list, kafka->topic_name, 0);
    const rd_kafka_topic_partition_t *found = list->elems;
    int64_t group = GROUP_ABSENT;
    /* The library waits out the time for a forbidden group, which would delay each check. */
    static bool failed;
    failed =
        rd_kafka_committed(kafka->client, list, failed ? kafka->probe_ms : kafka->timeout_ms) ||
        found->err;
    if (failed) {
        group = GROUP_UNKNOWN;
    } else if (found->offset >= 0 &&
               (found->metadata_size == 0 ||
                !scan_int((struct span){found->metadata, found->metadata_size}, &group) ||
                group <= GROUP_ABSENT)) {
        group = GROUP_UNSTAMPED;
    }
    rd_kafka_topic_partition_list_destroy(list);
    return group;
}

static void identity_write_group(struct kafka *kafka, const struct kafka_position *position,
                                 int64_t group)
{
    struct text stamp = {0};
    struct timespec now = {.tv_sec = 0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    text_add_int(
        &stamp, group != GROUP_ABSENT ? group : (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000);
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(position->count);
    for (int i = 0; i < position->count; i++) {
        rd_kafka_topic_partition_list_add(list, kafka->topic_name, i)->offset =
            position->partitions[i].next;
    }
    list->elems[0].metadata = stamp.data; /* The list frees it. */
    list->elems[0].metadata_size = stamp.len;
    (void)rd_kafka_commit(kafka->client, list, 1); /* The library logs a failure. */
    rd_kafka_topic_partition_list_destroy(list);
}

static bool identity_same_place(const struct kafka_anchor *a, const struct kafka_anchor *b)
{
    return a->partition == b->partition && a->at.next == b->at.next;
}

/* Unless it is `due`, the anchor is fetched only when the group's offsets have disappeared. */
static int64_t identity_check(struct kafka *kafka, bool due)
{
    (void)pthread_mutex_lock(&identity_lock);
    struct kafka_anchor anchor = identity.anchor;
    const struct kafka_anchor latest = identity.latest;
    (void)pthread_mutex_unlock(&identity_lock);
    const int64_t group = identity_read_group(kafka);
    if (anchor.at.next == 0) {
        return group;
    }
    const bool vanished = anchor.stamp != 0 && group != GROUP_UNKNOWN && group != anchor.stamp;
    /* Offsets that appeared unseen may be those of a new topic. */
    const bool vouched = group == anchor.stamp ? group != GROUP_ABSENT : group == GROUP_UNSTAMPED;
    const bool moved = !identity_same_place(&anchor, &latest);
    bool suspect = false;
    if (vanished || (due && (moved || !vouched))) {
        if (!identity_find(kafka, &anchor)) {
            /* An idle source with a stamp can wait until the group is readable again. */
            suspect = vanished || (!vouched && anchor.stamp == 0 && anchor.at.checksum >= 0) ||
                      (moved && group == GROUP_UNKNOWN);
            anchor.at.checksum = -1;
        }
        anchor.partition = latest.partition;
        anchor.at = moved ? latest.at : anchor.at;
    }
    anchor.stamp = group == GROUP_UNKNOWN ? anchor.stamp : group;
    (void)pthread_mutex_lock(&identity_lock);
    identity.anchor = anchor;
    identity.suspect |= suspect;
    (void)pthread_mutex_unlock(&identity_lock);
    (void)eventfd_write(kafka->wake_fd, 1);
    return group;
}

static _Noreturn void *identity_watch(void *user)
{
    static struct kafka_position durable;
    struct kafka *kafka = user;
    int64_t due_ms = 0;
    bool created = false; /* The last round made the group's first commit. */
    for (;;) {
        const bool due = driver_now_ms() >= due_ms;
        (void)pthread_mutex_lock(&identity_lock);
        /* Unchanged offsets are repeated, in case the commit failed or would expire. */
        const bool wanted = due || created || identity.group_behind;
        const bool stored = wanted && kafka_position_read(text_span(&identity.acknowledged),
                                                          kafka->topic_name, &durable);
        identity.group_behind = false;
        (void)pthread_mutex_unlock(&identity_lock);
        const int64_t group = wanted ? identity_check(kafka, due) : GROUP_UNKNOWN;
        /* Absent offsets stay absent until the node has stored the outcome. */
        const bool writes = stored && (group > GROUP_ABSENT || group == durable.anchor.stamp);
        if (writes) {
            identity_write_group(kafka, &durable, group);
        }
        created = !created && writes && group == GROUP_ABSENT;
        due_ms = due ? driver_now_ms() + kafka->probe_ms : due_ms;
        (void)poll(NULL, 0, GROUP_COMMIT_MS);
    }
}

void identity_start(struct kafka *kafka, const struct kafka_position *position)
{
    pthread_t thread;
    identity.anchor = identity.latest = position->anchor;
    for (int i = 0; i < position->count; i++) {
        const struct kafka_partition *at = &position->partitions[i];
        if (at->last >= 0 && (identity.latest.at.next == 0 || i == position->anchor.partition)) {
            identity.latest = (struct kafka_anchor){.partition = i, .at = *at};
        }
    }
    identity.anchor = identity.anchor.at.next > 0 ? identity.anchor : identity.latest;
    identity_acknowledge(kafka->driver.position);
    const int failure = pthread_create(&thread, NULL, identity_watch, kafka);
    if (failure != 0) {
        kafka_fail(kafka, "watch", strerror(failure));
    }
}

bool identity_update(struct kafka *kafka, struct kafka_position *position, int latest)
{
    const struct kafka_anchor old = position->anchor;
    (void)pthread_mutex_lock(&identity_lock);
    if (latest >= 0) {
        identity.latest =
            (struct kafka_anchor){.partition = latest, .at = position->partitions[latest]};
    }
    identity.anchor = identity.anchor.at.next > 0 ? identity.anchor : identity.latest;
    position->anchor = identity.anchor;
    const bool suspect = identity.suspect;
    identity.suspect = false;
    (void)pthread_mutex_unlock(&identity_lock);
    if (suspect) {
        driver_warn(
            &kafka->driver, "recreated",
            "if it was, resync the source; otherwise let it use its kafka.group.id",
            "topic %s may have been recreated, with unread messages before the position: "
            "Kafka shows neither the last message that was checked nor the offsets of that time",
            kafka->topic_name);
    }
    return !identity_same_place(&old, &position->anchor) ||
           old.at.checksum != position->anchor.at.checksum || old.stamp != position->anchor.stamp;
}

void identity_acknowledge(struct span position)
{
    (void)pthread_mutex_lock(&identity_lock);
    identity.acknowledged.len = 0;
    text_add(&identity.acknowledged, position.data, position.len);
    identity.group_behind = true;
    (void)pthread_mutex_unlock(&identity_lock);
}
