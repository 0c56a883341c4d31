/* SPDX-License-Identifier: Apache-2.0 */
/* Finds orphans: collections that the source has filled, and that no published table feeds now.
 * The list of filled collections goes by name, so it outlasts a resync and a restored dump. */
#include <string.h>

#include "drivers/postgres/source.h"

void pg_orphans_load(struct pg_source *source)
{
    const struct driver *driver = source->driver;
    const struct span listed = scan_member(driver->kept, "filled");
    /* A node's first start gets the state of another node, which may read another database. */
    const bool has_run = driver->position.data != NULL ||
                         (driver->kept.data != NULL &&
                          (listed.data == NULL || span_is(scan_member(driver->kept, "instance"),
                                                          pg_orphans_instance(source))));
    json_t *before = pg_json_parse(listed);
    json_t *owned = pg_json_parse(driver->owned);
    source->filled = pg_json(json_object());
    for (void *at = json_object_iter(owned); has_run && at != NULL;
         at = json_object_iter_next(owned, at)) {
        const char *name = json_object_iter_key(at);
        /* Releases up to 0.4 kept no list, but the node knows what the source has claimed. */
        if (listed.data != NULL ? json_object_get(before, name) != NULL
                                : json_is_true(json_object_iter_value(at)) &&
                                      strncmp(name, source->prefix, strlen(source->prefix)) == 0) {
            (void)pg_json_set(source->filled, name, json_true());
        }
    }
    json_decref(before);
    json_decref(owned);
}

const char *pg_orphans_instance(const struct pg_source *source)
{
    return source->driver->instance.data != NULL ? source->driver->instance.data : "null";
}

void pg_orphans_list(const struct pg_source *source, const json_t *fed, struct text *names)
{
    names->len = 0;
    for (void *at = json_object_iter(source->filled); at != NULL;
         at = json_object_iter_next(source->filled, at)) {
        const char *name = json_object_iter_key(at);
        if (json_object_get(fed, name) == NULL && !pg_list_matches(source->retired, name)) {
            text_add_str(names, names->len > 0 ? ", " : "");
            text_add_quoted(names, span_of(name));
        }
    }
}

void pg_orphans_find(struct pg_source *source)
{
    json_t *fed = pg_json(json_object());
    /* A table that is excluded or set aside has a warning of its own. */
    for (struct pg_capture *at = source->tables; at < source->tables + source->count; at++) {
        (void)pg_json_set(fed, text_str(&at->collection), json_true());
    }
    pg_orphans_list(source, fed, &source->orphans);
    json_decref(fed);
}
