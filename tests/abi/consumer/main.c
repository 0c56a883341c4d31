/* SPDX-License-Identifier: Apache-2.0 */
/* A third-party program that uses only the installed headers and library. */
#include <stdio.h>
#include <string.h>

#include <meshsync/meshsync.h>

#if MESHSYNC_VERSION_NUMBER < 100 /* 10203 is 1.2.3. */
#error "this program needs meshsync 0.1"
#endif

static int show(meshsync_status status, const meshsync_error *error)
{
    fprintf(stderr, "%s: %s\n", meshsync_status_name(status), error->message);
    return 1;
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        return 2;
    }
    meshsync_error error;
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = argv[1];
    meshsync_node *node = NULL;
    meshsync_status status = meshsync_node_open(&options, &node, &error);
    if (status != MESHSYNC_OK) {
        return show(status, &error);
    }
    char numbers[32];
    const int32_t number = meshsync_version_number();
    snprintf(numbers, sizeof numbers, "%d.%d.%d", (int)(number / 10000), (int)(number / 100 % 100),
             (int)(number % 100));
    if (strcmp(meshsync_version(), MESHSYNC_VERSION_STRING) != 0 ||
        strcmp(meshsync_version(), numbers) != 0) {
        fprintf(stderr, "library %s (%s), header %s\n", meshsync_version(), numbers,
                MESHSYNC_VERSION_STRING);
        return 1;
    }
    printf("%s\n", meshsync_build_info());
    return meshsync_node_close(node) == MESHSYNC_OK ? 0 : 1;
}
