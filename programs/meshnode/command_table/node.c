/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that run a node and show its state. */
#include "command_table/topics.h"
#include "daemon/node_options.h"
#include "versions/versions.h"

static const char run_details[] =
    "Without --listen, the node connects to its peers but accepts no connections.\n"
    "Port 0 lets the system choose a port. --lan uses multicast to discover nodes on\n"
    "the local network that share a space with this one; outsiders cannot read which\n"
    "spaces are announced. --map-ports sets up port forwarding on the router and\n"
    "advertises the external address to peers. On SIGTERM or SIGINT, the node\n"
    "finishes the writes in progress and exits. -v logs one line per event to\n"
    "standard error.\n";

static const struct cli_command node_rows[] = {
    {"demo", "", "Run a three-node demo with a partition, a crash and large files", NULL,
     CLI_OPTIONS(CLI_OPT_KEEP, CLI_OPT_UI), CLI_LOCAL, 0, 0, cmd_demo},
    {"init", "", "Create a node in the data directory", NULL,
     CLI_OPTIONS(CLI_OPT_ANYWAY, CLI_OPT_CONTENT_PATH, CLI_OPT_COLD_TIER, CREATE_OPTIONS),
     CLI_WRITES | CLI_CREATES, 0, 0, cmd_init},
    {"id", "", "Print the node's ID", NULL, 0, CLI_PRINTS, 0, 0, cmd_id},
    {"status", "", "Show the node's spaces, statistics and peers", VERSIONS_STATUS_DETAILS, 0,
     CLI_PRINTS, 0, 0, cmd_status},
    {"ui", "", "Print a link to the web dashboard, valid for 12 hours", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_ui},
    {"version", "", "Print the versions of meshnode and its libraries", NULL, 0,
     CLI_LOCAL | CLI_PRINTS, 0, 0, cmd_version},
    {"run", "", "Run the node and sync with peers until it is stopped", run_details,
     CLI_OPTIONS(NETWORK_OPTIONS, CLI_OPT_CONFIG, CLI_OPT_LOG_LEVEL, CLI_OPT_HTTP, CLI_OPT_METRICS,
                 CLI_OPT_SHARES, CLI_OPT_NO_CREATE, CLI_OPT_HISTORY, CLI_OPT_METERED,
                 CLI_OPT_SYNCS_PER_DAY, CLI_OPT_SYNC_BUDGET, CLI_OPT_CONTENT_PATH,
                 CLI_OPT_CONTENT_MAX, CLI_OPT_COLD_TIER, CLI_OPT_AUDIT, CLI_OPT_AUDIT_MAX,
                 CREATE_OPTIONS, CLI_OPT_CONVERT, CLI_OPT_OLD_SECRET_FILE, CLI_OPT_ROTATE_KEY,
                 CLI_OPT_DECRYPTED_MAX, CLI_OPT_MEMTABLE_MAX, CLI_OPT_NAME, NODE_OPTIONS_BY_NAME,
                 CLI_OPT_VERBOSE),
     CLI_LOCAL, 0, 0, cmd_run},
};
const struct cli_topic cli_node_commands = CLI_TOPIC(node_rows);
