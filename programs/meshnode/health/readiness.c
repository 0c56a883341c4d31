/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a running node can serve its data. */
#include "health/readiness.h"

#include <stdio.h>
#include <time.h>

#include "health/certificate.h"
#include "health/liveness.h"
#include "remedies.h"

enum ready_state { READY_SERVES, READY_JOINING, READY_LEFT, READY_FAILS };

static bool ready_refuse(char *reason, const char *text)
{
    (void)snprintf(reason, READINESS_REASON_BYTES, "%s\n", text);
    return false;
}

static enum ready_state ready_space(meshsync_space *space, char *reason)
{
    meshsync_error error = {0};
    meshsync_refusal refusal = {.size = sizeof refusal};
    meshsync_catch_up state = {.size = sizeof state};
    const char *name = meshsync_space_name(space);
    const char *cause = NULL;
    if (meshsync_space_refusal(space, &refusal, &error) != MESHSYNC_OK ||
        meshsync_space_catch_up_get(space, &state, &error) != MESHSYNC_OK) {
        cause = error.message;
    } else if (refusal.reason > MESHSYNC_REFUSAL_NOT_SYNCED) {
        cause = refusal.message;
    } else if (meshsync_space_wait_synced(space, 0, NULL) == MESHSYNC_OK) {
        return READY_SERVES;
    } else if (state.has_data != 0 && state.caught_up == 0) {
        cause = state.message;
    }
    (void)snprintf(reason, READINESS_REASON_BYTES, "space '%s'%s%s\n", name != NULL ? name : "",
                   cause != NULL ? ": " : " has not had its first sync; ",
                   cause != NULL ? RESTATED(cause) : "run 'meshnode doctor'");
    return refusal.reason == MESHSYNC_REFUSAL_LEFT              ? READY_LEFT
           : state.has_data == 0 && error.status == MESHSYNC_OK ? READY_JOINING
                                                                : READY_FAILS;
}

/* Joining a further space must not take a node out of service. */
static bool ready_all_spaces(meshsync_node *node, char *reason)
{
    bool serves = false, joins = false;
    char found[READINESS_REASON_BYTES];
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; (status = meshsync_space_at(node, i, &space)) == MESHSYNC_OK; i++) {
        const enum ready_state state = ready_space(space, found);
        if (state == READY_JOINING || state == READY_FAILS) {
            (void)snprintf(reason, READINESS_REASON_BYTES, "%s", found);
        }
        if (state == READY_FAILS) {
            return false;
        }
        serves = serves || state == READY_SERVES;
        joins = joins || state == READY_JOINING;
    }
    return status == MESHSYNC_E_END ? serves || !joins
                                    : ready_refuse(reason, meshsync_strerror(status));
}

static bool ready_with(meshsync_node *node, const struct settings *settings, char *reason)
{
    const char *pem = settings->http.listen != NULL ? settings->http.cert.text : NULL;
    int64_t expires_s = 0;
    if (pem != NULL && certificate_next(&pem, &expires_s) && expires_s < time(NULL)) {
        return ready_refuse(
            reason, "the certificate in [http] has expired: renew it, and run 'meshnode reload'");
    }
    for (size_t i = 0; i < settings->spaces_count; i++) {
        const char *name = settings->spaces[i].name;
        meshsync_space *space = NULL;
        if (meshsync_space_find(node, name, &space, NULL) != MESHSYNC_OK) {
            (void)snprintf(reason, READINESS_REASON_BYTES,
                           "space '%s' is not on this node; use 'meshnode space join'\n", name);
            return false;
        }
        if (ready_space(space, reason) != READY_SERVES) {
            return false;
        }
    }
    return settings->spaces_count > 0 || ready_all_spaces(node, reason);
}

bool readiness_check(struct daemon *daemon, char reason[READINESS_REASON_BYTES])
{
    meshsync_error error = {0};
    if (liveness_check(daemon->node, &error) != MESHSYNC_OK) {
        return ready_refuse(reason, error.message);
    }
    if (!daemon->is_serving) {
        return ready_refuse(reason, "the node is starting or stopping");
    }
    const struct settings *settings = daemon_settings_hold(daemon);
    const bool is_ready = ready_with(daemon->node, settings, reason);
    daemon_settings_release(settings);
    return is_ready;
}
