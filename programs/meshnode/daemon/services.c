/* SPDX-License-Identifier: Apache-2.0 */
/* The table of a running node's services. */
#include "daemon/services.h"

#include <string.h>

#include "audit/audit.h"
#include "audit/tokens.h"
#include "config/folders.h"
#include "config/mailboxes.h"
#include "connect/service.h"
#include "daemon/device_name.h"
#include "daemon/event_log.h"
#include "doctor/responder.h"
#include "health/liveness.h"
#include "http/server.h"
#include "http/syntax.h"
#include "metrics/metrics.h"
#include "share/source.h"

/* Services start in this order and stop in reverse, so each may use those before it. */
static const struct daemon_service *const services[] = {
    &liveness_service,   &event_log_service,   &survey_service,  &tokens_service,
    &audit_service,      &mailboxes_service,   &metrics_service, &http_service,
    &connectors_service, &device_name_service, &folders_service, &sources_service,
};
enum { SERVICES_COUNT = sizeof services / sizeof services[0] };

/* Returns true only if no system can bind both addresses. Either may be NULL. */
static bool services_collide(const char *one, const char *other)
{
    union http_address a;
    union http_address b;
    if (one == NULL || other == NULL || !http_address_parse(one, &a) ||
        !http_address_parse(other, &b) || a.any.sa_family != b.any.sa_family ||
        a.v4.sin_port != b.v4.sin_port || a.v4.sin_port == 0) {
        return false;
    }
    const bool v4 = a.any.sa_family == AF_INET;
    const void *host_a = v4 ? (const void *)&a.v4.sin_addr : (const void *)&a.v6.sin6_addr;
    const void *host_b = v4 ? (const void *)&b.v4.sin_addr : (const void *)&b.v6.sin6_addr;
    const size_t len = v4 ? sizeof a.v4.sin_addr : sizeof a.v6.sin6_addr;
    return memcmp(host_a, host_b, len) == 0 || memcmp(host_a, &in6addr_any, len) == 0 ||
           memcmp(host_b, &in6addr_any, len) == 0;
}

static meshsync_status services_check_ports(const struct settings *settings, meshsync_error *error)
{
    const char *const names[] = {"metrics", "HTTP"};
    const char *const addresses[] = {settings->metrics, settings->http.listen};
    for (size_t i = 0; i < 2; i++) {
        const char *rival = services_collide(addresses[0], addresses[1]) ? names[1] : NULL;
        const char *mesh = NULL;
        for (int k = 0; (mesh = cli_text_at(&settings->args, CLI_OPT_LISTEN, k)) != NULL; k++) {
            rival = services_collide(addresses[i], mesh) ? "replication" : rival;
        }
        if (rival != NULL) {
            return daemon_fail(error, MESHSYNC_E_INVALID,
                               "%s and %s both listen on %s; give each its own port", names[i],
                               rival, addresses[i]);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status services_check(const struct settings *settings, meshsync_error *error)
{
    meshsync_status status = services_check_ports(settings, error);
    for (size_t i = 0; status == MESHSYNC_OK && i < SERVICES_COUNT; i++) {
        status = services[i]->check != NULL ? services[i]->check(settings, error) : MESHSYNC_OK;
    }
    return status;
}

meshsync_status services_start(struct daemon *daemon, meshsync_error *error)
{
    for (; daemon->services_started < SERVICES_COUNT; daemon->services_started++) {
        const struct daemon_service *service = services[daemon->services_started];
        const meshsync_status status =
            service->start != NULL ? service->start(daemon, daemon->settings, error) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

static void services_roll_back(struct daemon *daemon, const struct settings *previous, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        meshsync_error error = {.status = MESHSYNC_OK};
        if (services[i]->reload != NULL &&
            services[i]->reload(daemon, previous, &error) != MESHSYNC_OK) {
            daemon_log(MESHSYNC_LOG_ERROR, "config",
                       "cannot return to the previous settings: %s; restart the node",
                       error.message);
        }
    }
}

meshsync_status services_reload(struct daemon *daemon, const struct settings *previous,
                                const struct settings *next, meshsync_error *error)
{
    for (size_t i = 0; i < SERVICES_COUNT; i++) {
        const meshsync_status status =
            services[i]->reload != NULL ? services[i]->reload(daemon, next, error) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            services_roll_back(daemon, previous, i);
            return status;
        }
    }
    return MESHSYNC_OK;
}

void services_event(struct daemon *daemon, const meshsync_event *event)
{
    (void)pthread_mutex_lock(&daemon->services_lock);
    for (size_t i = 0; i < SERVICES_COUNT; i++) {
        if (services[i]->event != NULL) {
            services[i]->event(daemon, event);
        }
    }
    (void)pthread_mutex_unlock(&daemon->services_lock);
}

void services_stop(struct daemon *daemon)
{
    while (daemon->services_started > 0) {
        const struct daemon_service *service = services[--daemon->services_started];
        if (service->stop != NULL) {
            service->stop(daemon);
        }
    }
}
