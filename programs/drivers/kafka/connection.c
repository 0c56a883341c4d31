/* SPDX-License-Identifier: Apache-2.0 */
/* Connects to the cluster, watches the topic, and reports why it is unreachable. */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "drivers/kafka/kafka.h"

enum { QUERY_RETRY_MS = 100 }; /* While a topic is created or a leader is elected. */

/* Calls only time out. The cause, such as a wrong password, appears in the library's log. */
static pthread_mutex_t cause_lock = PTHREAD_MUTEX_INITIALIZER;
static char cause[512];

static void kafka_set_cause(const char *text)
{
    (void)pthread_mutex_lock(&cause_lock);
    (void)snprintf(cause, sizeof cause, "%s", text);
    (void)pthread_mutex_unlock(&cause_lock);
}

static void kafka_log(const rd_kafka_t *client, int level, const char *facility, const char *text)
{
    (void)client;
    const char *after_thread = strstr(text, "]: ");
    text = after_thread != NULL ? after_thread + 3 : text;
    if (level < LOG_DEBUG && strcmp(facility, "FAIL") == 0) {
        kafka_set_cause(text);
    } else if (level <= LOG_WARNING || level == LOG_DEBUG) {
        driver_log("%s", text);
    }
}

void kafka_fail(struct kafka *kafka, const char *action, const char *reason)
{
    char fatal[512];
    if (rd_kafka_fatal_error(kafka->client, fatal, sizeof fatal) != RD_KAFKA_RESP_ERR_NO_ERROR) {
        reason = fatal;
    }
    (void)pthread_mutex_lock(&cause_lock);
    /* Older versions send a nonce that Kafka 4 refuses, as if the password were wrong. */
    const bool scram = rd_kafka_version() < 0x020601ff && strstr(cause, "SCRAM") != NULL;
    driver_fail(DRIVER_RETRY, "cannot %s topic %s%s: %s: %s", action, kafka->topic_name,
                scram ? " (SCRAM with Kafka 4 needs librdkafka 2.6.1)" : "", reason,
                cause[0] != '\0' ? cause : kafka->brokers);
}

/* Pauses before another attempt, and returns the time that is left for it. */
static int kafka_retry(struct kafka *kafka, rd_kafka_resp_err_t error, int64_t begin_ms)
{
    const int64_t left_ms = begin_ms + kafka->timeout_ms - driver_now_ms();
    /* The margin keeps a timeout of the last attempt from hiding the real error. */
    if (left_ms < kafka->timeout_ms / 4) {
        kafka_fail(kafka, "reach",
                   error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART
                       ? "it does not exist; create it, or correct 'topic'"
                       : rd_kafka_err2str(error));
    }
    (void)poll(NULL, 0, QUERY_RETRY_MS);
    return (int)left_ms;
}

static int kafka_count_partitions(struct kafka *kafka)
{
    const int64_t begin_ms = driver_now_ms();
    for (int left_ms = kafka->timeout_ms;;) {
        const struct rd_kafka_metadata *about = NULL;
        rd_kafka_resp_err_t error =
            rd_kafka_metadata(kafka->client, 0, kafka->topic, &about, left_ms);
        int count = 0;
        if (!error) {
            error = about->topic_cnt == 1 ? about->topics[0].err : RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC;
            count = error ? 0 : about->topics[0].partition_cnt;
            for (int i = 0; i < count; i++) {
                const struct rd_kafka_metadata_partition *one = &about->topics[0].partitions[i];
                if (i == 0 || one->isr_cnt < kafka->replicas) {
                    kafka->leader = one->leader;
                    kafka->replicas = one->isr_cnt;
                }
            }
            rd_kafka_metadata_destroy(about);
        }
        if (count > 0) {
            return count;
        }
        left_ms = kafka_retry(kafka, error, begin_ms);
    }
}

rd_kafka_topic_partition_list_t *kafka_offsets(struct kafka *kafka, int count, int64_t which)
{
    const int64_t begin_ms = driver_now_ms();
    for (int left_ms = kafka->timeout_ms;;) {
        rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(count);
        for (int i = 0; i < count; i++) {
            rd_kafka_topic_partition_list_add(list, kafka->topic_name, i)->offset = which;
        }
        rd_kafka_resp_err_t error = rd_kafka_offsets_for_times(kafka->client, list, left_ms);
        for (int i = 0; i < count && !error; i++) {
            error = list->elems[i].err || list->elems[i].offset >= 0
                        ? list->elems[i].err
                        : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
        }
        if (!error) {
            return list;
        }
        rd_kafka_topic_partition_list_destroy(list);
        left_ms = kafka_retry(kafka, error, begin_ms);
    }
}

static void kafka_probe(struct kafka *kafka)
{
    const int count = kafka_count_partitions(kafka);
    rd_kafka_topic_partition_list_t *ends = kafka_offsets(kafka, count, RD_KAFKA_OFFSET_END);
    uint64_t sum = 0;
    for (int i = 0; i < count; i++) {
        sum += (uint64_t)ends->elems[i].offset;
    }
    rd_kafka_topic_partition_list_destroy(ends);
    kafka_set_cause("");
    kafka->end_offsets_sum = sum;
    kafka->partitions = count;
    (void)eventfd_write(kafka->wake_fd, 1);
}

static _Noreturn void *kafka_probe_forever(void *user)
{
    struct kafka *kafka = user;
    for (;;) {
        struct timespec due = {.tv_sec = 0};
        (void)clock_gettime(CLOCK_REALTIME, &due);
        const long ms = due.tv_nsec / 1000000 + kafka->probe_ms;
        due = (struct timespec){due.tv_sec + ms / 1000, ms % 1000 * 1000000};
        (void)sem_timedwait(&kafka->probe_now, &due);
        kafka_probe(kafka);
    }
}

void kafka_connect(struct kafka *kafka, rd_kafka_conf_t *conf)
{
    static const uint64_t one = 1;
    const bool source = kafka->driver.is_source;
    char error[512];
    pthread_t thread;
    rd_kafka_conf_set_log_cb(conf, kafka_log);
    rd_kafka_conf_set_events(conf, RD_KAFKA_EVENT_ERROR | (source ? 0 : RD_KAFKA_EVENT_DR));
    kafka->second = source ? rd_kafka_conf_dup(conf) : NULL;
    kafka->client =
        rd_kafka_new(source ? RD_KAFKA_CONSUMER : RD_KAFKA_PRODUCER, conf, error, sizeof error);
    if (kafka->client == NULL) {
        driver_fail(DRIVER_FATAL, "invalid kafka.* settings: %s", error);
    }
    kafka->topic = rd_kafka_topic_new(kafka->client, kafka->topic_name, NULL);
    if (kafka->topic == NULL || (source && rd_kafka_poll_set_consumer(kafka->client))) {
        driver_fail(DRIVER_FATAL, "invalid kafka.* settings for the topic or the group");
    }
    kafka->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (kafka->wake_fd < 0 || sem_init(&kafka->probe_now, 0, 0) != 0) {
        kafka_fail(kafka, "watch", strerror(errno));
    }
    kafka->queue = (source ? rd_kafka_queue_get_consumer : rd_kafka_queue_get_main)(kafka->client);
    rd_kafka_queue_io_event_enable(kafka->queue, kafka->wake_fd, &one, sizeof one);
    kafka_probe(kafka);
    const int failure = pthread_create(&thread, NULL, kafka_probe_forever, kafka);
    if (failure != 0) {
        kafka_fail(kafka, "watch", strerror(failure));
    }
}

void kafka_wait(struct kafka *kafka, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = STDIN_FILENO, .events = POLLIN},
                           {.fd = kafka->wake_fd, .events = POLLIN}};
    eventfd_t count = 0;
    driver_flush(&kafka->driver);
    (void)poll(fds, 2, timeout_ms);
    if (fds[0].revents != 0 && !driver_fill(&kafka->driver)) {
        _exit(0); /* The node repeats whatever is unacknowledged. */
    }
    if (fds[1].revents != 0) {
        (void)eventfd_read(kafka->wake_fd, &count);
    }
}
