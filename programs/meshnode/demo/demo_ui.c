/* SPDX-License-Identifier: Apache-2.0 */
/* The last step of 'demo --ui', which keeps the nodes running for the dashboard. */
#include <poll.h>

#include "demo/demo.h"
#include "values/values.h"

/* A signal ends the wait at once, unless it arrives just before. */
enum { DEMO_IDLE_MS = 1000 };

static void demo_suggest(struct demo *demo, const char *url)
{
    const int cedar = (int)demo->nodes[2].pid;
    demo_title(demo, "The nodes keep running. Open amber's dashboard:");
    demo_say(demo, "%s", url);
    demo_title(demo, "Try these commands in another terminal, and press Ctrl-C here to finish:");
    demo_say(demo, "meshnode -d '%s' incr world visits FR 1", demo->nodes[1].dir);
    demo_say(demo, "kill -STOP %d    # cedar becomes unreachable", cedar);
    demo_say(demo, "kill -CONT %d    # cedar returns and catches up", cedar);
}

bool demo_serve_ui(struct demo *demo)
{
    uint64_t ms = 0;
    bool good = true;
    for (size_t i = 0; good && i < DEMO_NODES; i++) {
        good = DEMO_DO(demo, &demo->nodes[i], "access", "name", "world", demo->nodes[i].name);
    }
    good = good && demo_converge(demo, &ms) && DEMO_DO(demo, &demo->nodes[0], "survey", "world");
    json_t *lines = good ? DEMO_RUN(demo, &demo->nodes[0], "ui") : NULL;
    json_t *link = json_array_get(lines, 0);
    const char *url = json_string_value(json_object_get(link, "url"));
    good = url != NULL && (!demo->ctx->json || json_line(demo->ctx, json_incref(link)));
    if (good) {
        demo_suggest(demo, url);
    }
    json_decref(lines);
    io_flush(&demo->ctx->io);
    while (good && !demo_interrupted()) {
        (void)poll(NULL, 0, DEMO_IDLE_MS);
    }
    return good;
}
