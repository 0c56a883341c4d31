/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the connector's settings into librdkafka's properties. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "drivers/kafka/kafka.h"

enum { SOURCE = 1, SINK = 2, FIXED = 4, SECRET = 8 };
enum { PROPERTY_BYTES = 256, TOPIC_BYTES_MAX = 249, TIMEOUT_MS = 10000, TIMEOUT_MS_MAX = 3600000 };
enum { INSPECT_MS_MAX = 40000 }; /* The driver names the cause before the node gives up. */

/* Defaults for each role. The guarantees depend on the fixed ones; NULL allows no value at all. */
static const struct {
    const char *name, *value;
    int flags;
} properties[] = {
    {"topic.metadata.refresh.interval.ms", "10000", SOURCE | SINK},
    {"socket.nagle.disable", "true", SOURCE | SINK},
    {"reconnect.backoff.max.ms", "1000", SOURCE | SINK},
    {"check.crcs", "true", SOURCE},
    {"queued.max.messages.kbytes", "32768", SOURCE},
    {"partitioner", "murmur2_random", SINK}, /* As in the Java client. */
    {"linger.ms", "1", SINK},
    {"message.timeout.ms", "60000", SINK},
    {"message.max.bytes", "34000000", SINK}, /* Any event fits, so the broker's limit decides. */
    {"isolation.level", "read_committed", SOURCE | FIXED},
    {"auto.offset.reset", "error", SOURCE | FIXED},
    {"enable.auto.commit", "false", SOURCE | FIXED},
    {"enable.auto.offset.store", "false", SOURCE | FIXED},
    {"enable.partition.eof", "true", SOURCE | FIXED},
    {"topic.metadata.propagation.max.ms", "0", SOURCE | FIXED},
    {"enable.idempotence", "true", SINK | FIXED},
    {"acks", "all", SINK | FIXED},
    {"request.required.acks", "all", FIXED},
    {"auto.commit.enable", "false", FIXED},
    {"delivery.report.only.error", "false", FIXED},
    {"enable.gapless.guarantee", "false", FIXED},
    {"api.version.request", "true", FIXED},
    {"queuing.strategy", "fifo", FIXED},
    {"transactional.id", NULL, FIXED},
    {"enabled_events", NULL, FIXED},
    {"log.queue", NULL, FIXED},
    {"test.mock.num.brokers", NULL, FIXED},
    {"sasl.password", NULL, SECRET},
    {"sasl.oauthbearer.config", NULL, SECRET},
    {"sasl.oauthbearer.client.secret", NULL, SECRET},
    {"ssl.key.password", NULL, SECRET},
    {"ssl.key.pem", NULL, SECRET},
    {"ssl.keystore.password", NULL, SECRET},
};

static void property_set(rd_kafka_conf_t *conf, const char *name, const char *value, bool secret)
{
    char error[512];
    const rd_kafka_conf_res_t result = rd_kafka_conf_set(conf, name, value, error, sizeof error);
    if (result != RD_KAFKA_CONF_OK) {
        driver_fail(DRIVER_FATAL, "kafka.%s: %s", name,
                    secret && result == RD_KAFKA_CONF_INVALID ? "invalid value in the file"
                                                              : error);
    }
}

static const char *property_get(const rd_kafka_conf_t *conf, const char *name,
                                char value[PROPERTY_BYTES])
{
    size_t size = PROPERTY_BYTES;
    return rd_kafka_conf_get(conf, name, value, &size) == RD_KAFKA_CONF_OK ? value : "";
}

static void property_check(const char *name, const char *value, bool from_file)
{
    /* The library also accepts a topic's properties with this prefix. */
    const char *bare = strncmp(name, "topic.", 6) == 0 ? name + 6 : name;
    if (strcmp(name, "bootstrap.servers") == 0 || strcmp(name, "metadata.broker.list") == 0) {
        driver_fail(DRIVER_FATAL, "kafka.%s: use the setting 'brokers' instead", name);
    }
    bool breaks = strcmp(bare, "partitioner") == 0 && strcasecmp(value, "random") == 0;
    value = strcmp(value, "-1") == 0 ? "all" : value;
    for (size_t i = 0; i < sizeof properties / sizeof properties[0]; i++) {
        if (strcmp(name, properties[i].name) != 0 && strcmp(bare, properties[i].name) != 0) {
            continue;
        }
        if ((properties[i].flags & SECRET) && !from_file) {
            driver_fail(DRIVER_FATAL,
                        "kafka.%s is a secret; put it in a file, and set kafka.%s_file", name,
                        name);
        }
        breaks |= (properties[i].flags & FIXED) &&
                  (properties[i].value == NULL || strcasecmp(value, properties[i].value) != 0);
    }
    if (breaks) {
        driver_fail(DRIVER_FATAL, "kafka.%s would break the connector's guarantees; remove it%s",
                    name, strstr(name, "reset") != NULL ? ", and use the setting 'start'" : "");
    }
}

static void properties_pass(struct driver *driver, rd_kafka_conf_t *conf)
{
    char name[PROPERTY_BYTES];
    bool ssl = false;
    bool sasl = false;
    for (size_t i = 0; i < driver->settings_count; i++) {
        const char *key = driver->settings[i].key;
        if (strncmp(key, "kafka.", 6) != 0) {
            continue;
        }
        const bool from_file = span_is(span_of(strrchr(key, '_')), "_file");
        (void)snprintf(name, sizeof name, "%.*s", (int)strlen(key + 6) - (from_file ? 5 : 0),
                       key + 6);
        char *secret = from_file ? driver_get_secret(driver, key) : NULL;
        const char *value = from_file ? secret : driver_get(driver, key, "");
        property_check(name, value, from_file);
        property_set(conf, name, value, from_file);
        free(secret);
        ssl |= strncmp(name, "ssl.", 4) == 0;
        sasl |= strncmp(name, "sasl.", 5) == 0;
    }
    /* The library would ignore these settings, and connect without protection. */
    const char *protocol = property_get(conf, "security.protocol", name);
    if ((ssl && strstr(protocol, "ssl") == NULL) || (sasl && strstr(protocol, "sasl") == NULL)) {
        driver_fail(DRIVER_FATAL,
                    "the TLS or SASL settings have no effect; set "
                    "kafka.security.protocol = %s",
                    sasl ? "sasl_ssl" : "ssl");
    }
}

static int64_t property_number(const rd_kafka_conf_t *conf, const char *name, int64_t min,
                               int64_t max)
{
    char value[PROPERTY_BYTES];
    int64_t number = 0;
    if (!scan_int(span_of(property_get(conf, name, value)), &number) || number < min ||
        number > max) {
        driver_fail(DRIVER_FATAL, "kafka.%s would break the connector's guarantees; use %d to %d",
                    name, (int)min, (int)max);
    }
    return number;
}

rd_kafka_conf_t *kafka_configure(struct kafka *kafka)
{
    struct driver *driver = &kafka->driver;
    kafka->brokers = driver_require(driver, "brokers");
    if (strchr(kafka->brokers, '@') != NULL) {
        driver_fail(DRIVER_FATAL, "brokers: give HOST:PORT, and use kafka.sasl.* for credentials");
    }
    kafka->topic_name = driver_require(driver, "topic");
    const size_t len = strspn(kafka->topic_name,
                              "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-");
    if (kafka->topic_name[len] != '\0' || len > TOPIC_BYTES_MAX) {
        driver_fail(DRIVER_FATAL, "topic: give one name of up to 249 letters, digits or ._-");
    }
    broker_configure(&kafka->broker, driver);
    kafka->start_now = driver->is_source && driver_get_choice(driver, "start", "earliest|now") == 1;
    const int64_t timeout_ms = driver_get_ms(driver, "timeout", TIMEOUT_MS);
    if (timeout_ms < 1000 || timeout_ms > TIMEOUT_MS_MAX) {
        driver_fail(DRIVER_FATAL, "timeout: expected a duration from 1s to 1h");
    }
    kafka->timeout_ms = (int)timeout_ms;

    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    char id[PROPERTY_BYTES];
    (void)snprintf(id, sizeof id, "meshnode-%s", driver->name);
    property_set(conf, "bootstrap.servers", kafka->brokers, false);
    property_set(conf, "client.id", id, false);
    property_set(conf, driver->is_source ? "group.id" : "max.in.flight",
                 driver->is_source ? id : "5", false);
    for (size_t i = 0; i < sizeof properties / sizeof properties[0]; i++) {
        if (properties[i].flags & (driver->is_source ? SOURCE : SINK)) {
            property_set(conf, properties[i].name, properties[i].value, false);
        }
    }
    properties_pass(driver, conf);
    kafka->probe_ms =
        (int)property_number(conf, "topic.metadata.refresh.interval.ms", 100, TIMEOUT_MS_MAX);
    if (!driver->is_source) {
        (void)property_number(conf, "max.in.flight", 1, 5);
        (void)property_number(conf, "retries", 1, INT32_MAX);
    }
    kafka->receive_bytes = property_number(conf, "receive.message.max.bytes", 0, INT32_MAX);
    if (driver->inspect) { /* A producer creates a topic by asking for it. */
        property_set(conf, "allow.auto.create.topics", "false", false);
        kafka->timeout_ms = timeout_ms < INSPECT_MS_MAX ? kafka->timeout_ms : INSPECT_MS_MAX;
    }
    driver->can_inspect = true;
    driver_settings_done(driver);
    return conf;
}
