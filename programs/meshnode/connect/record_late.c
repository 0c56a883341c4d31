/* SPDX-License-Identifier: Apache-2.0 */
/* Without `nodes`, each key of a device has its own record, so late commits leave no siblings.
 * The source therefore remembers the timestamps of the other records. */
#include "connect/record_late.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "connect/record_hidden.h"
#include "connect/record_repeats.h"

enum { LATE_CHECK_MS = 5000 }; /* Least time between two searches of the members. */

struct late_search {
    struct failover *own;
    json_t *before; /* NULL if this is the first search since a restore, repair or join. */
    json_t *now;
    bool running;
    bool resync;
};

static bool late_correct(struct failover *own, const char *key)
{
    struct record_view late = {.hlc = 0};
    meshsync_status status = record_read(own->connector, key, true, &late, &own->error);
    status = status == MESHSYNC_OK ? record_cancel_late(own, &late) : status;
    if (status == MESHSYNC_OK) {
        status = record_read(own->connector, own->key, true, &own->view, &own->error);
    }
    record_view_fini(&late);
    return status == MESHSYNC_E_END || (failover_check(own, status) && !own->view.overlap);
}

static bool late_examine(struct late_search *search, const char *id)
{
    struct failover *own = search->own;
    struct connector *connector = own->connector;
    struct record_view other = {.hlc = 0};
    char key[RECORD_KEY_BYTES];
    (void)snprintf(key, sizeof key, "%s/%.16s", connector->settings->label, id);
    bool good = failover_check(own, record_read(connector, key, false, &other, &own->error));
    /* A late sibling need not be the newest one. */
    const json_int_t mark = (json_int_t)(other.hlc >> 16) + (other.overlap ? 1 : 0);
    const json_int_t known = json_integer_value(json_object_get(search->before, id));
    if (good && search->before != NULL && mark > known &&
        (search->running || other.overlap || other.hlc < own->view.hlc)) {
        if (strcmp(connector->settings->driver, "postgres") == 0) {
            search->resync = true;
        } else if (own->view.value.serial == 0 && other.overlap) {
            record_report_lost(own, &other.value, &other.other, false);
        } else if (own->view.value.count.id == 0 ||
                   other.value.written_ms >= own->view.value.count.resumed.gap_ms) {
            record_report_lost(own, &own->view.value, &other.value, false);
        } else { /* A correction must not race with commits, so the next attempt makes it. */
            good = !search->running && late_correct(own, key);
        }
    }
    record_view_fini(&other);
    return good &&
           (json_object_set_new(search->now, id, json_integer(mark > known ? mark : known)) == 0 ||
            connector_retry(connector, "out of memory"));
}

static bool late_examine_all(struct late_search *search)
{
    struct failover *own = search->own;
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = MESHSYNC_OK;
    char id[RECORD_ID_BYTES];
    while ((status = meshsync_access_next(own->connector->space, &access, &own->error)) ==
           MESHSYNC_OK) {
        meshsync_hex_format(access.device, sizeof access.device, id);
        if (strcmp(id, own->self) != 0 && record_same_origin(own->connector, own->self, id) &&
            !late_examine(search, id)) {
            return false;
        }
    }
    return status == MESHSYNC_E_END || failover_check(own, status);
}

/* Spares most devices the search. */
static bool late_has_rotated(const struct failover *own)
{
    uint8_t self[MESHSYNC_NODE_ID_BYTES] = {0};
    uint8_t other[sizeof self];
    (void)meshsync_node_id(own->connector->node, self);
    return meshsync_access_previous_at(own->connector->space, self, 0, other, NULL) ==
               MESHSYNC_OK ||
           meshsync_access_current(own->connector->space, self, other, NULL) != MESHSYNC_OK ||
           memcmp(self, other, sizeof self) != 0;
}

bool record_check_late(struct failover *own, bool running)
{
    static const char name[] = "other-keys";
    struct connector *connector = own->connector;
    char *text = NULL;
    if (connector->settings->nodes.count > 1) {
        return true;
    }
    if (running && own->looked_ms < own->late_check_ms) {
        failover_due(own, own->late_check_ms);
        return true;
    }
    own->late_check_ms = own->looked_ms + LATE_CHECK_MS;
    if (running && !record_watch_hidden(own)) {
        return false;
    }
    if (connector->settings->nodes.count > 0) {
        return true;
    }
    bool good = connector_load(connector, name, &text);
    json_t *stored = text != NULL ? json_loads(text, 0, NULL) : NULL;
    free(text);
    struct late_search search = {
        .own = own,
        .running = running,
        .now = json_pack("{s:I}", "gap", (json_int_t)connector->catch_up.since_ms)};
    if (!connector->resync &&
        json_equal(json_object_get(stored, "gap"), json_object_get(search.now, "gap"))) {
        search.before = stored;
    }
    good = good && (!late_has_rotated(own) || late_examine_all(&search));
    if (good && search.resync) {
        good = connector_resync(connector, "lost commits of the source have arrived");
    } else if (good && !json_equal(stored, search.now)) {
        text = json_dumps(search.now, JSON_COMPACT);
        good = text != NULL ? connector_save(connector, name, text)
                            : connector_retry(connector, "out of memory");
        free(text);
    }
    json_decref(stored);
    json_decref(search.now);
    return good;
}
