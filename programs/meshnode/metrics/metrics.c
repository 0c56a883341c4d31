/* SPDX-License-Identifier: Apache-2.0 */
/* Serves metrics and health probes, and keeps the histograms of HTTP requests. */
#include "metrics/metrics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "health/liveness.h"
#include "health/readiness.h"
#include "http/listener.h"
#include "metrics/collect.h"

/* More than the API's routes times its status codes. */
enum { REQUEST_SERIES_MAX = 1024 };

struct metrics {
    struct daemon *daemon;
    struct http_listener *listener;
    struct latency *latency;
};

static struct request_series {
    const char *route;
    unsigned code;
    struct histogram histogram;
} requests[REQUEST_SERIES_MAX];
static pthread_mutex_t requests_lock = PTHREAD_MUTEX_INITIALIZER;
/* Scrapes need no token, so they take turns, and together use at most one core. */
static pthread_mutex_t scrape_lock = PTHREAD_MUTEX_INITIALIZER;

void metrics_observe_http(const char *route, unsigned code, uint64_t duration_us)
{
    (void)pthread_mutex_lock(&requests_lock);
    for (struct request_series *at = requests; at < requests + REQUEST_SERIES_MAX; at++) {
        if (at->route == NULL || (at->code == code && strcmp(at->route, route) == 0)) {
            at->route = route;
            at->code = code;
            histogram_observe(&at->histogram, (double)duration_us / 1e6);
            break;
        }
    }
    (void)pthread_mutex_unlock(&requests_lock);
}

static void metrics_add_requests(struct exposition *page)
{
    for (size_t i = 0; i < REQUEST_SERIES_MAX; i++) {
        char code[16];
        (void)pthread_mutex_lock(&requests_lock);
        const struct request_series series = requests[i];
        (void)pthread_mutex_unlock(&requests_lock);
        if (series.route == NULL) {
            return;
        }
        (void)snprintf(code, sizeof code, "%u", series.code);
        exposition_label(page, (struct labels){"route", series.route, "code", code});
        exposition_histogram(page, "http_request_duration_seconds", &series.histogram,
                             "time to answer a request to the HTTP API");
    }
}

static void serve_metrics(const struct metrics *metrics, const char *accept, struct http_page *page)
{
    const bool openmetrics = exposition_prefers_openmetrics(accept);
    *page = (struct http_page){
        .status = 200,
        .type = openmetrics ? "application/openmetrics-text; version=1.0.0; charset=utf-8"
                            : "text/plain; version=0.0.4; charset=utf-8"};
    (void)pthread_mutex_lock(&scrape_lock);
    struct exposition *exposition = exposition_new(openmetrics);
    if (exposition != NULL) {
        metrics_collect(metrics->daemon, metrics->latency, exposition);
        metrics_add_requests(exposition);
        page->body = exposition_finish(exposition, &page->len);
    }
    (void)pthread_mutex_unlock(&scrape_lock);
}

static void serve_text(struct http_page *page, unsigned status, const char *text)
{
    *page = (struct http_page){status, "text/plain; charset=utf-8", strdup(text), strlen(text)};
}

/* A passing disk error makes the node unready, but is no reason to restart it. */
static void serve_liveness(struct daemon *daemon, struct http_page *page)
{
    meshsync_error error = {0};
    char reason[sizeof error.message + 1];
    const meshsync_status status = liveness_check(daemon->node, &error);
    const bool passes = status == MESHSYNC_OK || status == MESHSYNC_E_IO;
    (void)snprintf(reason, sizeof reason, "%s\n", passes ? "ok" : error.message);
    serve_text(page, passes ? 200 : 503, reason);
}

static void serve_readiness(struct daemon *daemon, struct http_page *page)
{
    char reason[READINESS_REASON_BYTES];
    const bool is_ready = readiness_check(daemon, reason);
    serve_text(page, is_ready ? 200 : 503, is_ready ? "ok\n" : reason);
}

static void metrics_serve(void *user, const char *path, const char *accept, struct http_page *page)
{
    const struct metrics *metrics = user;
    if (strcmp(path, "/metrics") == 0) {
        serve_metrics(metrics, accept, page);
    } else if (strcmp(path, "/livez") == 0) {
        serve_liveness(metrics->daemon, page);
    } else if (strcmp(path, "/readyz") == 0) {
        serve_readiness(metrics->daemon, page);
    } else {
        serve_text(page, 404, "this address serves only /metrics, /livez and /readyz\n");
    }
}

/* ---- The service ---- */

static meshsync_status metrics_check(const struct settings *settings, meshsync_error *error)
{
    char message[CLI_MESSAGE_BYTES_MAX];
    bool loopback = false;
    return settings->metrics == NULL || http_address_check(settings->metrics, &loopback, message)
               ? MESHSYNC_OK
               : daemon_fail(error, MESHSYNC_E_INVALID, "--metrics: %s", message);
}

static void metrics_stop(struct daemon *daemon)
{
    if (daemon->metrics != NULL) {
        http_listener_close(daemon->metrics->listener);
        latency_close(daemon->metrics->latency);
        free(daemon->metrics);
        daemon->metrics = NULL;
    }
}

static meshsync_status metrics_start(struct daemon *daemon, const struct settings *settings,
                                     meshsync_error *error)
{
    char text[CLI_MESSAGE_BYTES_MAX] = "out of memory, threads or file descriptors";
    if (settings->metrics == NULL) {
        return MESHSYNC_OK;
    }
    struct metrics *metrics = malloc(sizeof *metrics);
    daemon->metrics = metrics;
    if (metrics != NULL) {
        *metrics = (struct metrics){.daemon = daemon, .latency = latency_open(daemon->node)};
        if (metrics->latency != NULL) {
            metrics->listener = http_listen_pages(settings->metrics, metrics_serve, metrics, text);
        }
    }
    if (metrics == NULL || metrics->listener == NULL) {
        metrics_stop(daemon);
        return daemon_fail(error, MESHSYNC_E_RESOURCE, "--metrics: %s", text);
    }
    (void)snprintf(text, sizeof text, "http://%s", http_listener_address(metrics->listener));
    daemon_print_address(daemon, "metrics on", "metrics", text);
    return MESHSYNC_OK;
}

static void metrics_event(struct daemon *daemon, const meshsync_event *event)
{
    if (daemon->metrics != NULL && event->type == MESHSYNC_EVENT_MEMBER) {
        latency_note_member(daemon->metrics->latency, event);
    }
}

const struct daemon_service metrics_service = {
    .check = metrics_check, .start = metrics_start, .event = metrics_event, .stop = metrics_stop};
