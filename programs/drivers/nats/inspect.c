/* SPDX-License-Identifier: Apache-2.0 */
/* The findings of 'meshnode connector check'. It neither publishes nor creates a consumer. */
#include "drivers/nats/jetstream.h"

enum { INSPECT_TIMEOUT_MS = 15000 };

static void inspect_reading(struct broker *broker, const jsStreamInfo *info)
{
    struct driver *driver = broker->driver;
    const jsStreamConfig *config = info->Config;
    const bool evicts = config->Discard == js_DiscardOld;
    const struct {
        const char *name;
        int64_t value;
    } limits[] = {{"max_msgs", evicts ? config->MaxMsgs : 0},
                  {"max_bytes", evicts ? config->MaxBytes : 0},
                  {"max_age", config->MaxAge},
                  {"max_msgs_per_subject", config->MaxMsgsPerSubject}};
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        if (limits[i].value > 0) {
            driver_finding(driver, DRIVER_WARNING, limits[i].name,
                           "make sure that it covers the longest outage of this node",
                           "stream %s discards unread messages beyond this limit", config->Name);
        }
    }
}

static void inspect_writing(struct driver *driver, const jsStreamInfo *info)
{
    const jsStreamConfig *config = info->Config;
    if (config->NoAck || config->Sealed) {
        driver_finding(driver, DRIVER_PROBLEM, config->NoAck ? "no_ack" : "sealed",
                       "use a stream without this setting", "stream %s confirms no messages",
                       config->Name);
    }
    if (config->MaxMsgSize > 0) {
        driver_finding(driver, DRIVER_WARNING, "max_msg_size", "raise it if events can be larger",
                       "events of more than %d bytes become dead letters", (int)config->MaxMsgSize);
    }
    if (config->MaxMsgs > 0 || config->MaxBytes > 0) {
        driver_finding(driver, DRIVER_WARNING, config->MaxMsgs > 0 ? "max_msgs" : "max_bytes",
                       "make sure that a snapshot of the collections fits",
                       "when stream %s is full, %s", config->Name,
                       config->Discard == js_DiscardOld
                           ? "events displace its oldest messages, also those of other producers"
                           : "the sink waits");
    }
    if (config->MaxMsgsPerSubject > 0 && info->State.Msgs > 0) {
        driver_finding(
            driver, DRIVER_OVERWRITE, config->Name, NULL,
            "because of max_msgs_per_subject, events displace messages with the same subject");
    }
}

void jetstream_inspect_stream(struct broker *broker, const jsStreamInfo *info)
{
    struct driver *driver = broker->driver;
    broker_inspect(broker, info->Config->Name);
    driver_finding(driver, DRIVER_NOTE, info->Config->Name, NULL,
                   "the stream has %" PRIu64 " messages", info->State.Msgs);
    if (info->Config->Storage == js_MemoryStorage) {
        driver_finding(driver, DRIVER_WARNING, "storage", "use file storage",
                       "a restart of the servers empties the stream");
    }
    if (driver->is_source) {
        inspect_reading(broker, info);
    } else {
        inspect_writing(driver, info);
    }
}

void jetstream_inspect_sink(struct broker *broker, natsConnection *connection, const char *prefix)
{
    static jsCtx *js;
    static struct text subjects;
    jsStreamInfoList *streams = NULL;
    text_printf(&subjects, "%s.>", prefix);
    jsOptions options = {.Wait = INSPECT_TIMEOUT_MS,
                         .Stream.Info.SubjectsFilter = text_str(&subjects)};
    driver_finding(broker->driver, DRIVER_NOTE, "max_payload", NULL,
                   "events of more than %" PRId64 " bytes become dead letters",
                   natsConnection_GetMaxPayload(connection));
    jetstream_check(natsConnection_JetStream(&js, connection, NULL), "use JetStream");
    const natsStatus status = js_Streams(&streams, js, &options, NULL);
    if (status == NATS_NOT_FOUND) {
        driver_finding(broker->driver, DRIVER_PROBLEM, text_str(&subjects), "create one",
                       "no stream in the server's JetStream domain stores these subjects");
        return;
    }
    jetstream_check(status, "list the streams");
    for (int i = 0; i < streams->Count; i++) {
        jetstream_inspect_stream(broker, streams->List[i]);
    }
    jsStreamInfoList_Destroy(streams);
}
