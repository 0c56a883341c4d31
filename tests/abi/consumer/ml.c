/* SPDX-License-Identifier: Apache-2.0 */
/* A third-party program that links the installed libmeshsync-ml, with Jansson and PCRE2. It gets
 * the rules although it calls nothing in that library. */
#include <stdio.h>

#include <meshsync/meshsync.h>
#include <meshsync/rules.h>

int main(int argc, char **argv)
{
    if (argc != 2) {
        return 2;
    }
    const meshsync_bytes key = meshsync_bytes_of("home");
    const meshsync_value rules = meshsync_value_json("{\"pattern\": \"^[A-Z]{3}$\"}");
    const meshsync_value good = meshsync_value_string("OSL");
    const meshsync_value bad = meshsync_value_string("Oslo");
    meshsync_error error = {.message = "the rules were not applied"};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = argv[1];
    const int failed =
        meshsync_node_open(&options, &node, &error) ||
        meshsync_space_create(node, "lab", &space, &error) ||
        meshsync_collection_create(space, "airports", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                   &error) ||
        meshsync_collection_create(space, MESHSYNC_RULES_COLLECTION, MESHSYNC_REGISTER,
                                   MESHSYNC_VIEW_LWW, NULL, 0, &error) ||
        meshsync_put(space, MESHSYNC_RULES_COLLECTION, meshsync_bytes_of("airports"), &rules, NULL,
                     &error) ||
        meshsync_put(space, "airports", key, &good, NULL, &error) ||
        meshsync_put(space, "airports", key, &bad, NULL, &error) != MESHSYNC_E_REFUSED;
    puts(error.message);
    return meshsync_node_close(node) != MESHSYNC_OK || failed;
}
