/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that configure and inspect the mesh, its spaces and their routes. */
#include "command_table/topics.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"

static const char sync_details[] =
    "Syncs with each peer in turn, until both sides have the same changes or the\n"
    "budget is used up. The next sync resumes where this one stopped. If no node is\n"
    "running, the command starts one temporarily and connects to the known peers.\n"
    "A running node must be metered; otherwise it syncs continuously, so use 'wait'.\n";

static const char create_details[] =
    "This device becomes the administrator of the space: it controls who may read,\n"
    "write and invite, and can revoke devices. The recovery key is printed only once,\n"
    "so write it down.\n"
    "--version 2 creates a strict space: only administrators can change policies and\n"
    "erase data, and all history is kept forever unless you also pass --compactable.\n"
    "See docs/guides/access.md for a comparison.\n";

static const char upgrade_details[] =
    "Only the founder can upgrade a space, and becomes its administrator. Data,\n"
    "members and permissions are preserved. The upgrade cannot be reversed and does\n"
    "not create a recovery key. See docs/guides/access.md.\n";

static const char compact_details[] =
    "The freed space is reused for new data. Current values and tagged versions are\n"
    "kept, as are changes still needed by peers seen in the last 14 days. Other\n"
    "earlier versions can no longer be read on this node, except those within the\n"
    "--keep period. See docs/guides/compaction.md.\n";

static const char invite_details[] =
    "By default, a ticket admits any number of devices for 24 hours. --role,\n"
    "--uses, --mine and --withdraw require space version 2 or later.\n";

static const char grant_details[] =
    "Requires an administrator of the space. Specify a device by its full ID or a\n"
    "unique prefix of it ('access SPACE' lists the devices). The role signer needs\n"
    "version 3. It keeps the device's other rights, and any other role ends it.\n";

static const char revoke_details[] =
    "Requires an administrator of the space. Specify each device by its full ID, a\n"
    "unique prefix of it, or a unique name ('access SPACE' lists the devices).\n"
    "Writes that this node lacks are excluded, so the command first syncs with the\n"
    "storage, the relay and known peers, and fails if they do not answer. It also\n"
    "withdraws the ticket with which the device joined.\n";

static const char recover_details[] =
    "Reads the recovery key from standard input, which keeps it out of the shell\n"
    "history and the process list. OLD is a device to revoke, such as a lost founder.\n";

static const char access_details[] =
    "WHO is a device ID or a unique prefix of one ('access SPACE' lists the devices).\n"
    "Exits with 1 if the action is not permitted.\n";

static const struct cli_command mesh_rows[] = {
    {"config check", "[FILE]", "Check a configuration file for 'run --config'",
     "The default FILE is /etc/meshnode/meshnode.conf. Each problem is reported with\n"
     "its line. See docs/reference/configuration.md.\n",
     0, CLI_LOCAL | CLI_PRINTS, 0, 1, cmd_config_check},
    {"reload", "", "Make the running node read its configuration file again",
     "Applies peers, the log level, [http] and connectors, and names the settings that\n"
     "need a restart. An invalid file changes nothing. SIGHUP has the same effect.\n",
     0, CLI_RUNNING, 0, 0, cmd_reload},
    {"completion", "bash|zsh|fish", "Print the completion script for a shell",
     "In bash or zsh: source <(meshnode completion bash), with the name of the shell.\n"
     "In fish: meshnode completion fish | source\n",
     0, CLI_LOCAL | CLI_PRINTS | CLI_ANY_ARGS, 1, 1, cmd_completion},
    {"peers", "", "List peers with their address, state, round-trip time and lag", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_peers},
    {"nodes", "", "List the nodes of the mesh as alive, suspect, dead or left", NULL, 0,
     CLI_RUNNING | CLI_PRINTS, 0, 0, cmd_nodes},
    {"doctor", "[SPACE]", "Explain why this node or the mesh is not in sync", NULL,
     CLI_OPTIONS(CLI_OPT_MESH, CLI_OPT_TIMEOUT), CLI_PRINTS | CLI_LONG_RUNNING, 0, 1, cmd_doctor},
    {"survey", "SPACE", "Ask all nodes for their peers, lag, digests and findings", NULL,
     CLI_OPTIONS(CLI_OPT_CACHED, CLI_OPT_TIMEOUT), CLI_PRINTS | CLI_LONG_RUNNING, 1, 1, cmd_survey},
    {"space create", "NAME", "Create a space", create_details,
     CLI_OPTIONS(CLI_OPT_SPACE_VERSION, CLI_OPT_COMPACTABLE, CREATE_OPTIONS, CLI_OPT_REQUIRE_LABEL),
     CLI_WRITES | CLI_CREATES, 1, 1, cmd_space_create},
    {"space list", "", "List the spaces on this node", NULL, 0, CLI_PRINTS, 0, 0, cmd_space_list},
    {"space info", "NAME", "Show details of a space", NULL, 0, CLI_PRINTS, 1, 1, cmd_space_info},
    {"space join", "TICKET", "Join a space with a ticket ('-' reads it from standard input)", NULL,
     CLI_OPTIONS(CLI_OPT_AS, CREATE_OPTIONS), CLI_WRITES | CLI_CREATES | CLI_STDIN, 1, 1,
     cmd_space_join},
    {"space leave", "NAME", "Stop syncing a space, but keep its local data", NULL,
     CLI_OPTIONS(CLI_OPT_ERASE, CLI_OPT_FORCE_DISCARD),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1, cmd_space_leave},
    {"space caught-up", "NAME", "Check that this node has caught up since a restore or join", NULL,
     CLI_OPTIONS(CLI_OPT_ASSUME, CLI_OPT_TIMEOUT), CLI_WRITES | CLI_LONG_RUNNING, 1, 1,
     cmd_space_caught_up},
    {"space resync", "NAME [WHO]", "Correct a state that keeps differing from a member's",
     "Keeps all writes, prints the values that change, and waits until WHO agrees.\n",
     CLI_OPTIONS(CLI_OPT_TIMEOUT, CLI_OPT_RESYNC_ANYWAY), CLI_WRITES | CLI_LONG_RUNNING, 1, 2,
     cmd_space_resync},
    {"space compact", "NAME", "Discard obsolete history to free disk space", compact_details,
     CLI_OPTIONS(CLI_OPT_KEEP_SPAN, CLI_OPT_FORCE_SIGN, CLI_OPT_DROP_PREVIOUS, CLI_OPT_DRY_RUN),
     CLI_WRITES | CLI_LONG_RUNNING, 1, 1, cmd_space_compact},
    {"space upgrade", "NAME", "Upgrade a space to a later space version", upgrade_details,
     CLI_OPTIONS(CLI_OPT_UPGRADE_VERSION, CLI_OPT_UPGRADE_ANYWAY, CLI_OPT_DRY_RUN), CLI_WRITES, 1,
     1, cmd_space_upgrade},
    {"space invite", "NAME", "Print a ticket: a secret that lets its holder join", invite_details,
     CLI_OPTIONS(CLI_OPT_EXPIRES, CLI_OPT_ROLE, CLI_OPT_USES, CLI_OPT_MINE, CLI_OPT_INVITES,
                 CLI_OPT_WITHDRAW, CLI_OPT_OFFLINE),
     CLI_WRITES, 1, 1, cmd_space_invite},
    {"access explain", "SPACE WHO ACTION [COLLECTION [KEY]]",
     "Explain whether a device may read, write, delete, tag or invite", access_details, 0, 0, 3, 5,
     cmd_access_explain},
    {"access grant", "SPACE WHO ROLE",
     "Set a device's role: reader, writer, pusher, member, admin or signer", grant_details,
     CLI_OPTIONS(CLI_OPT_LEVEL, CLI_OPT_LABEL, CLI_OPT_OFFLINE), CLI_WRITES, 3, 3,
     cmd_access_grant},
    {"access revoke", "SPACE WHO...",
     "Revoke devices, so that all nodes ignore their further writes", revoke_details,
     CLI_OPTIONS(CLI_OPT_WITH_INVITED, CLI_OPT_STOLEN, CLI_OPT_OFFLINE, CLI_OPT_KEEP_TICKETS,
                 CLI_OPT_WITHDRAW_TICKETS, CLI_OPT_DRY_RUN),
     CLI_WRITES | CLI_ANY_ARGS, 2, 2, cmd_access_revoke},
    {"access replace", "SPACE OLD NEW",
     "Give a new device the role of an old one, and revoke the old one", grant_details,
     CLI_OPTIONS(CLI_OPT_LABEL, CLI_OPT_OFFLINE, CLI_OPT_KEEP_TICKETS, CLI_OPT_WITHDRAW_TICKETS),
     CLI_WRITES, 3, 3, cmd_access_replace},
    {"access recover", "SPACE [OLD]", "Regain the founder's rank with the recovery key",
     recover_details,
     CLI_OPTIONS(CLI_OPT_LABEL, CLI_OPT_OFFLINE, CLI_OPT_KEEP_TICKETS, CLI_OPT_WITHDRAW_TICKETS),
     CLI_WRITES | CLI_STDIN, 1, 2, cmd_access_recover},
    {"access name", "SPACE NAME", "Give this device a name that all members can see", NULL, 0,
     CLI_WRITES, 2, 2, cmd_access_name},
    {"access log", "SPACE", "List all grants and revocations", NULL, 0, CLI_PRINTS, 1, 1,
     cmd_access_log},
    {"access", "SPACE", "List a space's devices, their permissions and who admitted them", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_access},
    {"collection list", "SPACE", "List the collections of a space", NULL, 0, CLI_PRINTS, 1, 1,
     cmd_collection},
    {"collection", "SPACE NAME", "Create a collection or table, change its settings, or drop it",
     NULL,
     CLI_OPTIONS(CLI_OPT_TYPE, CLI_OPT_VIEW, CLI_OPT_PRIORITY, CLI_OPT_FIELDS, CLI_OPT_GUARD,
                 CLI_OPT_TTL, CLI_OPT_RETENTION, CLI_OPT_COLUMNS, CLI_OPT_TYPED_KEY,
                 CLI_OPT_BY_COLUMN, CLI_OPT_WIDEN, CLI_OPT_DROP, CLI_OPT_MASS, CLI_OPT_DROP_COLUMN,
                 CLI_OPT_RENAME_COLUMN, CLI_OPT_NEW_COLUMN, CLI_OPT_NULLABLE),
     CLI_WRITES, 2, 3, cmd_collection},
    {"meter", "off|critical|notes", "Set which data syncs automatically over metered links", NULL,
     0, CLI_RUNNING, 1, 1, cmd_meter},
    {"sync", "", "Sync a metered or stopped node once", sync_details,
     CLI_OPTIONS(CLI_OPT_BUDGET, CLI_OPT_TIMEOUT, CLI_OPT_PEER),
     CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 0, 0, cmd_sync},
    {"storage add", "SPACE URL", "Sync a space through a bucket or a directory",
     "URL is s3://BUCKET/PREFIX, or a directory. It gets only encrypted objects.\n",
     CLI_OPTIONS(CLI_OPT_LABEL, CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 2,
     2, cmd_storage_add},
    {"storage sync", "SPACE", "Read a space's storage, and upload all that it lacks", NULL,
     CLI_OPTIONS(CLI_OPT_TIMEOUT, CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1,
     1, cmd_storage_sync},
    {"storage status", "SPACE", "Show the result of the last visit to a space's storage", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_storage_status},
    {"storage locate", "SPACE URL", "Set where this node alone finds a space's storage", NULL, 0,
     CLI_WRITES | CLI_LONG_RUNNING, 2, 2, cmd_storage_locate},
    {"storage recover", "SPACE URL", "Get a space back from its storage with the recovery key",
     "Reads the key from standard input. On a new machine, run 'meshnode init' first.\n"
     "Revoke the lost device with 'meshnode access recover SPACE OLD'.\n",
     CLI_OPTIONS(CLI_OPT_LABEL), CLI_WRITES | CLI_STDIN | CLI_LONG_RUNNING, 2, 2,
     cmd_storage_recover},
    {"storage confirm", "SPACE WHO", "Accept a guest that appeared after its ticket had closed",
     NULL, 0, CLI_WRITES | CLI_LONG_RUNNING, 2, 2, cmd_storage_confirm},
    {"storage compact", "SPACE", "Replace the log in a space's storage with one envelope", NULL,
     CLI_OPTIONS(CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_storage_compact},
    {"storage repair", "SPACE", "Replace a damaged log, and upload lost files again",
     "Run 'content verify' first, which finds the damaged files. Use an up-to-date member,\n"
     "because the repair refuses to delete changes that its node lacks.\n",
     CLI_OPTIONS(CLI_OPT_VERBOSE), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_storage_repair},
    {"storage remove", "SPACE", "Stop using a space's storage, on all nodes", NULL,
     CLI_OPTIONS(CLI_OPT_FORCE_DISCARD), CLI_WRITES | CLI_CONTENTS | CLI_LONG_RUNNING, 1, 1,
     cmd_storage_remove},
    {"relay add", "SPACE TICKET", "Sync a space through a mailbox on an untrusted relay",
     "TICKET is the output of 'relay create'; '-' reads it from standard input.\n",
     CLI_OPTIONS(CLI_OPT_LABEL), CLI_WRITES | CLI_STDIN, 2, 2, cmd_relay_add},
    {"relay remove", "SPACE", "Stop using a space's relay, on all nodes", NULL, 0, CLI_WRITES, 1, 1,
     cmd_relay_remove},
    {"relay status", "SPACE", "Show what a space's relay has stored and still lacks", NULL, 0,
     CLI_PRINTS, 1, 1, cmd_relay_status},
    {"peer add", "ADDR:PORT", "Add a peer for the running node to connect to", NULL, 0, CLI_RUNNING,
     1, 1, cmd_peer_add},
    {"peer remove", "ADDR:PORT", "Disconnect from a peer and stop dialing it", NULL, 0, CLI_RUNNING,
     1, 1, cmd_peer_remove},
};
const struct cli_topic cli_mesh_commands = CLI_TOPIC(mesh_rows);
