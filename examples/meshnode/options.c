/* SPDX-License-Identifier: Apache-2.0 */
/* The table of all options, the command-line parser built on getopt_long(), and the --help
 * output. */
#include <getopt.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "secret/unlock.h"

/* getopt_long() code of the first long option. It exceeds the code of every short option. */
enum { PARSE_CODE_FIRST = 256 };
/* getopt_long() code of a positional argument. */
enum { PARSE_CODE_ARGUMENT = 1 };
/* Prefix added to a negative number, so that getopt does not treat it as an option. */
enum { PARSE_NUMBER_MARK = '\001' };

/* Repeatable options. PARSE_EVERY_USE keeps every occurrence, and PARSE_EVERY_VALUE keeps every
 * distinct value. All other options take at most one value. */
#define PARSE_EVERY_USE CLI_OPT_LISTEN, CLI_OPT_INPUT, CLI_OPT_IGNORE
#define PARSE_EVERY_VALUE                                                                          \
    CLI_OPT_PEER, CLI_OPT_FIELDS, CLI_OPT_FIELD, CLI_OPT_COMMENT, CLI_OPT_MISSING

static const struct cli_option_info parse_options[CLI_OPT_COUNT] = {
    [CLI_OPT_DIR] = {"dir", "DIR", "data directory (default: $MESHNODE_DIR, or ./meshnode-data)",
                     'd'},
    [CLI_OPT_JSON] = {"json", NULL, "print results and errors as JSON", 0},
    [CLI_OPT_HELP] = {"help", NULL, "print this help", 'h'},
    [CLI_OPT_VERBOSE] = {"verbose", NULL, "report progress and events; 'run -vv' logs more detail",
                         'v'},
    [CLI_OPT_CONFIG] = {"config", "FILE", "read settings from this file; options override it", 0},
    [CLI_OPT_LOG_LEVEL] = {"log-level", "LEVEL", "error, warn (default), info or debug", 0},
    [CLI_OPT_HTTP] = {"http", "ADDR:PORT",
                      "serve the HTTP API and the dashboard; a bare port means loopback", 0},
    [CLI_OPT_METRICS] = {"metrics", "ADDR:PORT",
                         "serve metrics and health probes; a bare port means loopback", 0},
    [CLI_OPT_LISTEN] = {"listen", "ADDR:PORT", "accept connections on this address", 0},
    [CLI_OPT_PEER] = {"peer", "ADDR:PORT", "connect to this peer", 0},
    [CLI_OPT_LAN] = {"lan", "IF", "discover nodes on this network interface, or on 'all'", 0},
    [CLI_OPT_LAN_GROUP] = {"lan-group", "GROUP:PORT",
                           "multicast group for --lan (default: one IPv4 and one IPv6 group)", 0},
    [CLI_OPT_MAP_PORTS] = {"map-ports", NULL,
                           "ask the router to forward the listening ports (NAT-PMP, UPnP)", 0},
    [CLI_OPT_ROUTER] = {"router", "ROUTER",
                        "router for --map-ports: an IPv4 address or a UPnP description URL", 0},
    [CLI_OPT_EXCHANGE] = {"exchange", "WHOSE",
                          "which addresses to exchange with peers: all (default), own or none", 0},
    [CLI_OPT_NO_REMEMBER] = {"no-remember", NULL, "do not load or save peer addresses between runs",
                             0},
    [CLI_OPT_NO_CREATE] = {"no-create", NULL,
                           "fail if the node does not exist, instead of creating it", 0},
    [CLI_OPT_ANYWAY] = {"anyway", NULL,
                        "create the node even if an earlier one was lost, its disk is missing, or "
                        "the file system is remote",
                        0},
    [CLI_OPT_UPGRADE_VERSION] = {"version", "N", "the new space version: 2 (default) or 3", 0},
    [CLI_OPT_UPGRADE_ANYWAY] = {"anyway", NULL,
                                "upgrade even if some members run a release that is too old", 0},
    [CLI_OPT_RATE] = {"rate", "BYTES", "send at most BYTES of changes per second in total", 0},
    [CLI_OPT_PEER_RATE] = {"peer-rate", "BYTES",
                           "send at most BYTES of changes per second to each peer", 0},
    [CLI_OPT_BURST] = {"burst", "BYTES",
                       "largest burst after an idle period (default: one second at the rate)", 0},
    [CLI_OPT_DAY_BYTES] = {"day-bytes", "BYTES", "send at most BYTES of changes per day (UTC)", 0},
    [CLI_OPT_METERED] = {"metered", "WHAT",
                         "limit automatic sync to 'critical' changes, or to 'notes' (announcements "
                         "of changes, without data)",
                         0},
    [CLI_OPT_BUDGET] = {"budget", "BYTES",
                        "transfer at most BYTES in each direction, by priority (e.g. 40kB)", 0},
    [CLI_OPT_HOURS] = {"hours", "FROM-TO", "send changes only during these hours (UTC), e.g. 22-6",
                       0},
    [CLI_OPT_AS] = {"as", "NAME", "local name for the space (default: the name in the ticket)", 0},
    [CLI_OPT_ERASE] = {"erase", NULL, "also delete the space's data from this node", 0},
    [CLI_OPT_EXPIRES] = {"expires", "S",
                         "expiry: seconds, a duration such as 1h30min, or a time (default: never)",
                         0},
    [CLI_OPT_TYPE] = {"type", "TYPE", "register, counter, set or map", 0},
    [CLI_OPT_VIEW] = {"view", "VIEW", "how reads resolve concurrent values: lww, mv, max or min",
                      0},
    [CLI_OPT_PRIORITY] = {"priority", "P", "sync priority: critical, normal or bulk", 0},
    [CLI_OPT_FIELDS] = {"fields", "NAME:TYPE,...",
                        "columns of the collection's rows; list the existing ones first", 0},
    [CLI_OPT_COLUMNS] = {"columns", "NAME:TYPE,...",
                         "add typed columns, e.g. label:str,embedding:f4[384]", 0},
    [CLI_OPT_TYPED_KEY] = {"key", "NAME:TYPE,...", "the table's typed key, e.g. id:i8", 0},
    [CLI_OPT_BY_COLUMN] = {"by-column", NULL,
                           "let concurrent writes to different columns of a row merge", 0},
    [CLI_OPT_WIDEN] = {"widen", NULL, "let --columns widen existing columns, e.g. from i8 to f8",
                       0},
    [CLI_OPT_DROP] = {"drop", NULL, "delete the table with all its rows and columns", 0},
    [CLI_OPT_FILE] = {"file", "FILE", "read the value from FILE ('-' for standard input)", 0},
    [CLI_OPT_JSON_VALUE] = {"json-value", NULL, "parse the value as JSON", 0},
    [CLI_OPT_MSGPACK] = {"msgpack", NULL, "store the --file input as one MessagePack object", 0},
    [CLI_OPT_VALUE_TYPE] = {"type", "TYPE",
                            "type of the JSON value, as shown by 'get --json' (e.g. array, row)",
                            0},
    [CLI_OPT_CONTEXT] = {"context", "C",
                         "replace only the values seen by the read that returned context C", 0},
    [CLI_OPT_IF_ABSENT] = {"if-absent", NULL, "write only if the key or field does not exist", 0},
    [CLI_OPT_IF_CONTEXT] = {"if-context", "C",
                            "write only if nothing changed since the read that returned context C",
                            0},
    [CLI_OPT_ACK] = {"ack", "A",
                     "when to return: queued, durable (default), or the number of peers that must "
                     "store the write",
                     0},
    [CLI_OPT_TIMEOUT] = {"timeout", "S", "seconds, or a duration such as 1h30min (default: 30)", 0},
    [CLI_OPT_PREFIX] = {"prefix", "P", "only keys that start with P", 0},
    [CLI_OPT_FROM_KEY] = {"from", "K", "start at key K", 0},
    [CLI_OPT_FROM_CURSOR] = {"from", "CURSOR",
                             "resume after this cursor, or from the beginning with 'start'", 0},
    [CLI_OPT_LIMIT] = {"limit", "N", "print at most N entries", 0},
    [CLI_OPT_REVERSE] = {"reverse", NULL, "list keys in descending order", 0},
    [CLI_OPT_FORMAT_IN] = {"format", "FORMAT",
                           "jsonl, json or csv (default: from the file extension)", 0},
    [CLI_OPT_FORMAT_OUT] = {"format", "FORMAT", "jsonl (default) or csv", 0},
    [CLI_OPT_KEY] = {"key", "FIELD", "use this JSON member or CSV column as the key", 0},
    [CLI_OPT_ENCODING] =
        {"encoding", "NAME",
         "encoding of input without a byte order mark, e.g. windows-1252 (default: UTF-8)", 0},
    [CLI_OPT_SEPARATOR] = {"separator", "C", "CSV field separator: one character, or 'tab'", 0},
    [CLI_OPT_DECIMAL] = {"decimal", "C", "decimal separator of CSV numbers: '.' or ','", 0},
    [CLI_OPT_SKIP_LINES] = {"skip-lines", "N", "skip the first N lines of a CSV file", 0},
    [CLI_OPT_COMMENT] = {"comment", "TEXT", "skip CSV lines that start with TEXT", 0},
    [CLI_OPT_QUOTE] = {"quote", "HOW",
                       "'double' if double quotes enclose CSV fields, 'none' if they are text", 0},
    [CLI_OPT_SHORT_ROWS] = {"short-rows", NULL, "accept CSV rows that omit their last fields", 0},
    [CLI_OPT_LIST] = {"list", "NAME", "import this array of a JSON object that contains several",
                      0},
    [CLI_OPT_SPREADSHEET] = {"spreadsheet", NULL,
                             "use CSV that keeps spreadsheets from reinterpreting text", 0},
    [CLI_OPT_REPLACE] = {"replace", NULL, "if a key occurs in several rows, keep the last row", 0},
    [CLI_OPT_INFER_TYPES] = {"infer-types", NULL,
                             "store typed rows, and infer the column types from the file", 0},
    [CLI_OPT_UPDATE] = {"update", NULL, "change only the given columns", 0},
    [CLI_OPT_DUPLICATES] = {"duplicates", "HOW",
                            "for a repeated key: error (default), first or last", 0},
    [CLI_OPT_SKIP_MISSING_KEYS] = {"skip-missing-keys", NULL, "skip the rows that have no key", 0},
    [CLI_OPT_ADD_COLUMNS] = {"add-columns", NULL, "add the file's new columns to the table", 0},
    [CLI_OPT_MISSING] = {"missing", "TEXT", "read TEXT as a missing value", 0},
    [CLI_OPT_DATE_ORDER] = {"date-order", "ORDER", "dmy or mdy, for dates such as 01/02/2024", 0},
    [CLI_OPT_COLLECTION] = {"collection", "C", "only this collection", 0},
    [CLI_OPT_VERSION] = {"version", "TOKEN", "version to wait for (default: the current version)",
                         0},
    [CLI_OPT_PEERS] = {"peers", "K", "wait until K peers have stored the version durably", 0},
    [CLI_OPT_RELAY] = {"relay", NULL, "also wait until the space's relay has stored everything", 0},
    [CLI_OPT_AGREED] = {"agreed", NULL, "also wait until the peers' digests match this node's", 0},
    [CLI_OPT_MESH] = {"mesh", NULL, "also ask the other nodes for their findings", 0},
    [CLI_OPT_CACHED] = {"cached", NULL, "show the stored answers, without asking or waiting", 0},
    [CLI_OPT_SINCE] = {"since", "BUNDLE",
                       "omit the changes that the creator of BUNDLE had ('-' for standard input)",
                       0},
    [CLI_OPT_AT] = {"at", "VERSION",
                    "use this version: a tag, a token, or a time such as 2026-07-01T12:00Z", 0},
    [CLI_OPT_BY] = {"by", "DEVICE", "only commits by this device (ID or ID prefix)", 0},
    [CLI_OPT_SINCE_TIME] = {"since", "T", "only commits made at or after time T", 0},
    [CLI_OPT_LOAD] = {"load", "ID", "only the commits of the import or load with this ID", 0},
    [CLI_OPT_UNTIL] = {"until", "T", "only commits made before time T", 0},
    [CLI_OPT_TO] = {"to", "VERSION", "revert to this version: a tag, a token, or a time", 0},
    [CLI_OPT_DRY_RUN] = {"dry-run", NULL, "report what would be done, but change nothing", 0},
    [CLI_OPT_SPACE] = {"space", "SPACE", "only this space", 0},
    [CLI_OPT_KIND] = {"kind", "KIND", "only records of this kind: read, write, admin or denied", 0},
    [CLI_OPT_WHO] = {"who", "WHO", "only this token name, Unix user or IP address", 0},
    [CLI_OPT_COMMAND] = {"command", "NAME", "only this command, or its subcommands", 0},
    [CLI_OPT_DIGEST] = {"digest", "HEX", "the digest that the last export printed (required)", 0},
    [CLI_OPT_INTO] = {"into", "DIR", "keep the verified data as a node in this new directory", 0},
    [CLI_OPT_CHANGES] = {"changes", NULL, "also list who changed what, oldest first", 0},
    [CLI_OPT_ALLOW_GAPS] = {"allow-gaps", NULL, "accept compacted history and erased values", 0},
    [CLI_OPT_QUOTA] = {"quota", "BYTES", "how much the mailbox may store (default: 10GiB)", 0},
    [CLI_OPT_ADDRESS] = {"address", "ADDRESS",
                         "where devices reach this node (default: its listening address)", 0},
    [CLI_OPT_AUDIT_MAX] = {"audit-max", "BYTES", "size limit of the access log (default: 512MiB)",
                           0},
    [CLI_OPT_LABEL] = {"label", "LABEL", "grant the label that the space requires", 0},
    [CLI_OPT_PLAINTEXT] = {"plaintext", NULL,
                           "do not encrypt the bundle, although the node is encrypted", 0},
    [CLI_OPT_ROTATE_KEY] = {"rotate-key", "IDS",
                            "first rotate the device key if its id is one of IDS", 0},
    [CLI_OPT_REQUIRE_LABEL] = {"require-label", "LABEL",
                               "send data only to devices that were granted LABEL", 0},
    [CLI_OPT_ENCRYPT] = {"encrypt", NULL, "encrypt a new node, and refuse an unencrypted one", 0},
    [CLI_OPT_COST] = {"cost", "COST",
                      "work to try a new secret: default, low, or minimal (for random secrets)", 0},
    [CLI_OPT_NEW_SECRET_FILE] = {"new-secret-file", "FILE", "read the new secret from FILE", 0},
    [CLI_OPT_NEW_SECRET_COMMAND] = {"new-secret-command", "COMMAND",
                                    "run this shell command, which prints the new secret", 0},
    [CLI_OPT_OLD_SECRET_FILE] = {"old-secret-file", "FILE",
                                 "if the node still has the secret in FILE, change it first", 0},
    [CLI_OPT_CONVERT] = {"convert", NULL, "with --encrypt, first encrypt an unencrypted node", 0},
    [CLI_OPT_DECRYPTED_MAX] = {"decrypted-max", "BYTES",
                               "memory for the decrypted pages of one read (default: 256MiB)", 0},
    [CLI_OPT_SECRET_FILE] = {"secret-file", "FILE", "read the node's secret from FILE", 0},
    [CLI_OPT_SECRET_COMMAND] = {"secret-command", "COMMAND",
                                "run this shell command, which prints the node's secret", 0},
    [CLI_OPT_TRUST] = {"trust", NULL, "accept the bundle's claim that values in it were erased", 0},
    [CLI_OPT_FIELD] = {"field", "FIELD", "erase only this field of each key in a map", 0},
    [CLI_OPT_WHY] = {"why", "TEXT", "record a reason, which 'history' shows", 0},
    [CLI_OPT_JOB] = {"job", "NAME", "record the name of the program or pipeline that writes", 0},
    [CLI_OPT_RUN] = {"run", "ID", "record the ID of this run of the job", 0},
    [CLI_OPT_INPUT] = {"input", "REF", "record a source from which the data was derived", 0},
    [CLI_OPT_GUARD] = {"guard", "KEYS [PERCENT]",
                       "refuse deletes that exceed both KEYS keys and PERCENT of the collection "
                       "(default: 50), or 'off'",
                       0},
    [CLI_OPT_MASS] = {"mass", NULL, "allow a mass delete that the collection's guard would refuse",
                      0},
    [CLI_OPT_TTL] = {"ttl", "SPAN", "time to live of values (e.g. 90s, 15min, 12h, 30d), or 'off'",
                     0},
    [CLI_OPT_ALIAS_OF] = {"as", "OTHER",
                          "create or move the alias NAME so that it refers to the tag OTHER", 0},
    [CLI_OPT_NOTE] = {"note", "TEXT", "description of the tag", 0},
    [CLI_OPT_DELETE] = {"delete", NULL, "delete the tag or alias, but no data", 0},
    [CLI_OPT_CHECK] = {"check", NULL,
                       "verify that this node's data at the tag matches that of the tag's creator",
                       0},
    [CLI_OPT_SPACE_VERSION] = {"version", "N",
                               "space version: 1 (compatible with release 0.1) or 2 (strict)", 0},
    [CLI_OPT_COMPACTABLE] = {"compactable", NULL, "allow compaction in a strict space", 0},
    [CLI_OPT_LEVEL] = {"level", "N",
                       "administrator level, from 2 (default) to 15; level 2 outranks level 3", 0},
    [CLI_OPT_STOLEN] = {"stolen", NULL, "also void its snapshots that this node has not accepted",
                        0},
    [CLI_OPT_WITH_INVITED] = {"with-invited", NULL,
                              "also revoke the devices that it invited or admitted, recursively",
                              0},
    [CLI_OPT_WITHDRAW_TICKETS] = {"withdraw-tickets", NULL,
                                  "also withdraw the open tickets that this node issued", 0},
    [CLI_OPT_ROLE] = {"role", "ROLE",
                      "role of the invited devices: reader, writer or member (default)", 0},
    [CLI_OPT_USES] = {"uses", "N", "admit at most N devices (default: unlimited)", 0},
    [CLI_OPT_MINE] = {"mine", NULL,
                      "invite another device of your own: one use, valid for ten minutes", 0},
    [CLI_OPT_INVITES] = {"list", NULL, "list the issued tickets and how often each was used", 0},
    [CLI_OPT_WITHDRAW] = {"withdraw", "ID", "withdraw the ticket with this ID, as shown by --list",
                          0},
    [CLI_OPT_FORCE_SIGN] =
        {"force", NULL, "sign although this node is unreconciled; values may vanish or reappear",
         0},
    [CLI_OPT_DROP_PREVIOUS] = {"drop-previous", NULL,
                               "only delete the copy that --at previous-copy reads", 0},
    [CLI_OPT_KEEP_SPAN] = {"keep", "SPAN",
                           "keep all versions from this period, e.g. 30d, 12h or 90min", 0},
    [CLI_OPT_HISTORY] = {"history", "SPAN",
                         "periodically run 'space compact --keep SPAN' (default: never)", 0},
    [CLI_OPT_RETENTION] =
        {"history", "SPAN",
         "retention period: a duration such as 30d, 'all', 'live' (no history), or "
         "'off' (each node decides)",
         0},
    [CLI_OPT_KEEP] = {"keep", NULL, "keep the data directories afterwards", 0},
    [CLI_OPT_UI] = {"ui", NULL, "keep the nodes running, and print a link to the dashboard", 0},
    [CLI_OPT_IGNORE] = {"ignore", "PATTERN",
                        "on this node, skip the paths that match this .gitignore line", 0},
    [CLI_OPT_LINKS] = {"links", "WHICH",
                       "symbolic links to create: those that stay 'inside' (default), or 'all'", 0},
    [CLI_OPT_MODES] = {"modes", NULL, "sync all permission bits, not only the execute bit", 0},
    [CLI_OPT_RECEIVE_ONLY] = {"receive-only", NULL, "do not send local changes", 0},
    [CLI_OPT_NO_GUARD] = {"no-guard", NULL, "do not give the collection a delete guard", 0},
    [CLI_OPT_CONTENT] = {"content", NULL, "include the bytes of files", 0},
    [CLI_OPT_BASE] = {"base", "KEY",
                      "let peers fetch only the differences from the file under this key", 0},
    [CLI_OPT_MATCH] = {"match", "PATTERN", "only keys that match, e.g. 'labels/**'", 0},
    [CLI_OPT_MIN_SIZE] = {"min-size", "BYTES", "only files of at least this size, e.g. 100MB", 0},
    [CLI_OPT_MAX_SIZE] = {"max-size", "BYTES", "only files of at most this size", 0},
    [CLI_OPT_CACHE] = {"cache", NULL, "also remove all cached files", 0},
    [CLI_OPT_REPLACED] = {"replaced", NULL,
                          "also remove replaced versions that no tag, pin or policy retains", 0},
    [CLI_OPT_CONTENT_PATH] = {"content-path", "DIR", "store files in this directory from now on",
                              0},
    [CLI_OPT_CONTENT_MAX] =
        {"content-bytes-max", "BYTES",
         "disk space for each space's files; remembered (at first: half of the free space)", 0},
};

/* Help for options whose meaning depends on the command. */
static const struct {
    enum cli_option option;
    const char *commands; /* Command names, each enclosed in commas. */
    const char *argument;
    const char *help;
} parse_variants[] = {
    {CLI_OPT_ENCRYPT, ",bundle create,", NULL, "encrypt the bundle for the current members"},
    {CLI_OPT_LABEL, ",audit export,", "LABEL",
     "state that the recipient qualifies for the space's label"},
    {CLI_OPT_LABEL, ",relay add,", "LABEL", "state that the relay meets the space's label"},
    {CLI_OPT_ANYWAY, ",key rotate,key discard,", NULL,
     "proceed although a space would lose something"},
    {CLI_OPT_TIMEOUT, ",watch,", "S", "seconds, or a duration such as 1h30min (default: no limit)"},
    {CLI_OPT_TIMEOUT, ",get,mget,content pin,folder sync,folder get,folder restore,", "S",
     "seconds, or a duration such as 1h30min (default: 30 s without progress)"},
    {CLI_OPT_VERBOSE,
     ",put,mset,get,mget,wait,content pin,content verify,folder sync,folder get,folder restore,",
     NULL, "report progress even if standard error is not a terminal"},
    {CLI_OPT_COLLECTION, ",folder add,", "C", "the collection (default: the name of DIRECTORY)"},
    {CLI_OPT_COLLECTION,
     ",folder remove,folder status,folder sync,folder get,folder release,folder restore,folder "
     "approve,",
     "C", "select the folder of this collection"},
    {CLI_OPT_LIST, ",folder status,", "KIND",
     "list all paths of one kind: conflict, problem, held, pending, absent, renamed or old"},
    {CLI_OPT_PEERS, ",folder sync,", "K", "also wait until K peers have the folder's files"},
    {CLI_OPT_FILE, ",get,mget,", "FILE", "write the exact bytes to FILE ('-' for standard output)"},
    {CLI_OPT_CONTENT, ",put,mset,", NULL,
     "store the --file input as a content even if it is small"},
    {CLI_OPT_CONTENT, ",wait,", NULL,
     "also wait for files; without --timeout, for as long as they make progress"},
    {CLI_OPT_UNTIL, ",content want,", "K", "free this node's copy once K peers retain one"},
    {CLI_OPT_ROLE, ",token create,", "ROLE", "read, write or admin (required)"},
    {CLI_OPT_SPACE, ",audit verify,", "ID", "the space ID that the export printed (required)"},
    {CLI_OPT_SINCE, ",audit export,", "BUNDLE", "only the changes after this earlier export"},
    {CLI_OPT_SINCE_TIME, ",audit log,", "T", "only records from this time on, or this long ago"},
    {CLI_OPT_UNTIL, ",audit log,", "T", "only records before this time, or this long ago"},
    {CLI_OPT_DELETE, ",content want,", NULL, "delete the rule"},
};

/* Option abbreviations that were valid in a past release. They are listed explicitly because newer
 * options would make them ambiguous. */
static const struct {
    const char *name;
    enum cli_option option;
    const char *commands; /* Command names, each enclosed in commas. */
} parse_aliases[] = {
    {"w", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"wi", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"wit", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"with", CLI_OPT_WITH_INVITED, ",access revoke,"},
    {"n", CLI_OPT_NO_REMEMBER, ",run,"},
    {"no", CLI_OPT_NO_REMEMBER, ",run,"},
    {"no-", CLI_OPT_NO_REMEMBER, ",run,"},
    {"me", CLI_OPT_METERED, ",run,"},
    {"met", CLI_OPT_METERED, ",run,"},
    {"h", CLI_OPT_HELP, ",collection,"},
    {"t", CLI_OPT_TYPE, ",collection,"},
    {"t", CLI_OPT_TIMEOUT, ",put,mset,txn,import,"},
    {"j", CLI_OPT_JSON, ",del,incr,add,remove,mdel,txn,import,"},
    {"i", CLI_OPT_IF_CONTEXT, ",del,"},
    {"d", CLI_OPT_DIR, ",import,export,"},
    {"c", CLI_OPT_CONTEXT, ",put,mset,"},
    {"co", CLI_OPT_CONTEXT, ",put,mset,"},
    {"con", CLI_OPT_CONTEXT, ",put,mset,"},
    {"cont", CLI_OPT_CONTEXT, ",put,mset,"},
    {"conte", CLI_OPT_CONTEXT, ",put,mset,"},
    {"e", CLI_OPT_EXCHANGE, ",run,"},
    {"c", CLI_OPT_COMPACTABLE, ",space create,"},
    {"co", CLI_OPT_COMPACTABLE, ",space create,"},
    {"s", CLI_OPT_SINCE, ",bundle create,"},
    {"s", CLI_OPT_SINCE_TIME, ",history,undo,"},
    {"se", CLI_OPT_SEPARATOR, ",import,export,"},
    {"v", CLI_OPT_VERSION, ",wait,"},
    {"ve", CLI_OPT_VERSION, ",wait,"},
    {"ver", CLI_OPT_VERSION, ",wait,"},
};
enum { PARSE_LONGS_MAX = CLI_OPT_COUNT + sizeof parse_aliases / sizeof parse_aliases[0] + 1 };

/* getopt keeps its state in global variables, and a running node parses for several clients
 * concurrently. */
static pthread_mutex_t parse_lock = PTHREAD_MUTEX_INITIALIZER;

bool cli_options_have(cli_options options, enum cli_option option)
{
    for (; options != NULL && *options != CLI_OPT_COUNT; options++) {
        if (*options == option) {
            return true;
        }
    }
    return false;
}

bool cli_accepts(const struct cli_command *command, enum cli_option option)
{
    const cli_handler handler = command->handler;
    if (unlock_is_source(option) && !cli_options_have(command->options, option)) {
        return handler != cmd_demo && handler != cmd_version && handler != cmd_completion &&
               handler != cmd_config_check && handler != cmd_audit_verify;
    }
    return option == CLI_OPT_DIR || option == CLI_OPT_JSON || option == CLI_OPT_HELP ||
           cli_options_have(command->options, option);
}

static bool parse_is_repeatable(enum cli_option option)
{
    return cli_options_have(CLI_OPTIONS(PARSE_EVERY_USE, PARSE_EVERY_VALUE), option);
}

/* Copies all arguments into one allocation. Adds PARSE_NUMBER_MARK before negative numbers, and
 * before arguments that already start with the mark. */
static bool parse_copy(struct cli_args *args, const char *name, int argc, char **argv)
{
    size_t bytes = strlen(name) + 1;
    for (int i = 0; i < argc; i++) {
        bytes += strlen(argv[i]) + 2;
    }
    args->words = malloc(bytes);
    args->argv = calloc((size_t)argc + 2, sizeof *args->argv);
    if (args->words == NULL || args->argv == NULL) {
        return false;
    }
    char *at = args->words;
    args->argv[0] = at;
    at = stpcpy(at, name) + 1;
    for (int i = 0; i < argc; i++) {
        const char *word = argv[i];
        args->argv[i + 1] = at;
        if (word[0] == PARSE_NUMBER_MARK || (word[0] == '-' && word[1] >= '0' && word[1] <= '9')) {
            *at++ = PARSE_NUMBER_MARK;
        }
        at = stpcpy(at, word) + 1;
    }
    args->argc = argc + 1;
    return true;
}

static char *parse_unmark(char *word)
{
    return word != NULL && word[0] == PARSE_NUMBER_MARK ? word + 1 : word;
}

static struct option parse_long(const char *name, int option)
{
    return (struct option){.name = name,
                           .has_arg =
                               parse_options[option].argument ? required_argument : no_argument,
                           .val = PARSE_CODE_FIRST + option};
}

/* Builds the getopt_long() tables for the options that the command accepts. */
static void parse_tables(const struct cli_command *command, struct option longs[PARSE_LONGS_MAX],
                         char letters[2 * CLI_OPT_COUNT + 3])
{
    char name[32];
    int count = 0;
    char *letter = letters;
    *letter++ = '-'; /* Without this '-', POSIXLY_CORRECT would make getopt stop at the first
                        positional argument. */
    *letter++ = ':';
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        const struct cli_option_info *option = &parse_options[i];
        if (!cli_accepts(command, (enum cli_option)i)) {
            continue;
        }
        longs[count++] = parse_long(option->name, i);
        if (option->letter != 0) {
            *letter++ = option->letter;
            if (option->argument != NULL) {
                *letter++ = ':';
            }
        }
    }
    (void)snprintf(name, sizeof name, ",%s,", command->name);
    for (size_t i = 0; i < sizeof parse_aliases / sizeof parse_aliases[0]; i++) {
        if (strstr(parse_aliases[i].commands, name) != NULL) {
            longs[count++] = parse_long(parse_aliases[i].name, (int)parse_aliases[i].option);
        }
    }
    longs[count] = (struct option){.name = NULL};
    *letter = '\0';
}

static int parse_by_code(int code)
{
    if (code >= PARSE_CODE_FIRST) {
        return code - PARSE_CODE_FIRST;
    }
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        if (parse_options[i].letter != 0 && parse_options[i].letter == code) {
            return i;
        }
    }
    return CLI_OPT_COUNT;
}

bool cli_option_is_single(enum cli_option option)
{
    return parse_options[option].argument != NULL && !parse_is_repeatable(option);
}

const char *cli_option_name(enum cli_option option)
{
    return parse_options[option].name;
}

/* Records one use of an option. Repeating a single-valued option replaces its value; cli_check()
 * later decides whether a different value is an error. */
static bool parse_add(const struct cli_command *command, struct cli_args *args,
                      enum cli_option option, const char *text, char message[CLI_MESSAGE_BYTES_MAX])
{
    const bool every_use = cli_options_have(CLI_OPTIONS(PARSE_EVERY_USE), option);
    /* A second -v for 'run' raises the log level, so it is not a repeat. */
    int skip = option == CLI_OPT_VERBOSE && command->handler == cmd_run ? 1 : 0;
    for (int i = 0; i < args->given_count && !every_use; i++) {
        struct cli_use *use = &args->given[i];
        if (use->option != option || skip-- > 0) {
            continue;
        }
        const bool same =
            parse_options[option].argument == NULL || cli_same_value(option, use->text, text);
        if (same || !parse_is_repeatable(option)) {
            args->repeated[option] = true;
            use->other = same ? use->other : use->text;
            use->text = text;
            return true;
        }
    }
    if (args->given_count == CLI_GIVEN_MAX) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "too many options: at most %d are allowed",
                       CLI_GIVEN_MAX);
        return false;
    }
    args->given[args->given_count].option = option;
    args->given[args->given_count].text = text;
    args->given_count++;
    return true;
}

static bool parse_words(const struct cli_command *command, struct cli_args *args,
                        char message[CLI_MESSAGE_BYTES_MAX])
{
    struct option longs[PARSE_LONGS_MAX];
    char letters[2 * CLI_OPT_COUNT + 3];
    parse_tables(command, longs, letters);
    optind = 0;
    opterr = 0;
    int code = 0;
    int words = 0; /* Number of positional arguments. They are stored at the front of argv, in
                      entries that getopt has already processed. */
    while ((code = getopt_long(args->argc, args->argv, letters, longs, NULL)) != -1) {
        char *word = args->argv[optind > 1 ? optind - 1 : 1];
        if (code == PARSE_CODE_ARGUMENT) {
            args->argv[words++] = parse_unmark(word);
            continue;
        }
        int option = code == '?' || code == ':' ? CLI_OPT_COUNT : parse_by_code(code);
        if (code == ':') {
            (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "option '%.64s' needs an argument",
                           word);
            return false;
        }
        if (option == CLI_OPT_COUNT && strncmp(word, "--secret", 8) == 0 && word[8] != '-') {
            (void)snprintf(
                message, CLI_MESSAGE_BYTES_MAX,
                "no option takes the secret itself; use --secret-file or --secret-command");
            return false;
        }
        if (option == CLI_OPT_COUNT) {
            (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "unknown option '%.64s'", word);
            return false;
        }
        const char *text = optarg == word ? parse_unmark(word) : optarg;
        if (!parse_add(command, args, (enum cli_option)option, text, message)) {
            return false;
        }
    }
    for (int i = optind; i < args->argc; i++) { /* Arguments after "--". */
        args->argv[words++] = parse_unmark(args->argv[i]);
    }
    args->argv[words] = NULL;
    args->argc = words;
    return true;
}

bool cli_parse(const struct cli_command *command, int argc, char **argv, struct cli_args *args,
               char message[CLI_MESSAGE_BYTES_MAX])
{
    *args = (struct cli_args){.argc = 0};
    message[0] = '\0';
    if (!parse_copy(args, command->name, argc, argv)) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "out of memory");
        args->argc = 0;
        return false;
    }
    (void)pthread_mutex_lock(&parse_lock);
    bool good = parse_words(command, args, message);
    (void)pthread_mutex_unlock(&parse_lock);
    if (!good || cli_given(args, CLI_OPT_HELP)) {
        return good;
    }
    if (args->argc < command->args_min) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "too few arguments: %s %s", command->name,
                       command->arguments);
        return false;
    }
    if (args->argc > command->args_max && (command->flags & CLI_ANY_ARGS) == 0) {
        (void)snprintf(message, CLI_MESSAGE_BYTES_MAX, "too many arguments, starting at '%.64s'",
                       args->argv[command->args_max]);
        return false;
    }
    return true;
}

void cli_args_fini(struct cli_args *args)
{
    free(args->argv);
    free(args->words);
    args->argv = NULL;
    args->words = NULL;
}

const char *cli_text(const struct cli_args *args, enum cli_option option)
{
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option == option) {
            return args->given[i].text;
        }
    }
    return NULL;
}

bool cli_given(const struct cli_args *args, enum cli_option option)
{
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option == option) {
            return true;
        }
    }
    return false;
}

const char *cli_text_at(const struct cli_args *args, enum cli_option option, int index)
{
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option == option && index-- == 0) {
            return args->given[i].text != NULL ? args->given[i].text : "";
        }
    }
    return NULL;
}

meshsync_bytes cli_bytes(const struct cli_args *args, const char *text)
{
    for (int i = 0; i < args->binary_count; i++) {
        if (args->binary[i].data == (const uint8_t *)text) {
            return args->binary[i];
        }
    }
    return text != NULL ? meshsync_bytes_of(text) : (meshsync_bytes){NULL, 0};
}

bool cli_words(const struct cli_command *command, const struct cli_args *args, char **words,
               size_t *len)
{
    FILE *out = open_memstream(words, len);
    if (out == NULL) {
        return false;
    }
    for (const char *at = command->name; *at != '\0'; at++) {
        (void)fputc(*at == ' ' ? '\0' : *at, out); /* Errors are checked at the end. */
    }
    (void)fputc('\0', out);
    for (int i = 0; i < args->given_count; i++) {
        const struct cli_option_info *option = &parse_options[args->given[i].option];
        if (args->given[i].option == CLI_OPT_DIR || unlock_is_source(args->given[i].option)) {
            continue;
        }
        /* If the user repeated an option, send it twice, so that the running node warns about the
         * repetition. */
        const int uses = args->repeated[args->given[i].option] ? 2 : 1;
        for (int k = 0; k < uses; k++) {
            (void)fprintf(out, "--%s", option->name);
            if (option->argument != NULL) {
                (void)fprintf(out, "=%s", args->given[i].text);
            }
            (void)fputc('\0', out);
        }
    }
    (void)fputs("--", out);
    (void)fputc('\0', out);
    for (int i = 0; i < args->argc; i++) {
        (void)fputs(args->argv[i], out);
        (void)fputc('\0', out);
    }
    bool failed = ferror(out) != 0;
    if (fclose(out) != 0 || failed) {
        free(*words);
        *words = NULL;
        return false;
    }
    return true;
}

struct cli_option_info cli_option_describe(const struct cli_command *command,
                                           enum cli_option option)
{
    struct cli_option_info described = parse_options[option];
    char name[32];
    (void)snprintf(name, sizeof name, ",%s,", command->name);
    for (size_t i = 0; i < sizeof parse_variants / sizeof parse_variants[0]; i++) {
        if (parse_variants[i].option == option &&
            strstr(parse_variants[i].commands, name) != NULL) {
            described.argument = parse_variants[i].argument;
            described.help = parse_variants[i].help;
        }
    }
    return described;
}

const char *cli_option_help(const struct cli_command *command, enum cli_option option)
{
    return cli_option_describe(command, option).help;
}

void cli_help(const struct cli_command *command, struct io *io)
{
    io_printf(io, "usage: meshnode %s%s%s [options]\n\n%s.\n", command->name,
              command->arguments[0] != '\0' ? " " : "", command->arguments, command->summary);
    if (command->details != NULL) {
        io_text(io, command->details);
    }
    char more[CLI_MESSAGE_BYTES_MAX];
    cli_subcommands(command->name, more);
    if (more[0] != '\0') {
        io_printf(io, "Add a subcommand to run another command: %s.\n", more);
    }
    io_text(io, "\noptions:\n");
    for (int i = 0; i < CLI_OPT_COUNT; i++) {
        if (!cli_accepts(command, (enum cli_option)i)) {
            continue;
        }
        const struct cli_option_info described = cli_option_describe(command, (enum cli_option)i);
        const struct cli_option_info *option = &described;
        char name[64];
        (void)snprintf(name, sizeof name, "--%s%s%s", option->name,
                       option->argument != NULL ? " " : "",
                       option->argument != NULL ? option->argument : "");
        io_printf(io, "  %c%c%s %-20s %s%s\n", option->letter != 0 ? '-' : ' ',
                  option->letter != 0 ? option->letter : ' ', option->letter != 0 ? "," : " ", name,
                  option->help, parse_is_repeatable((enum cli_option)i) ? "; may be repeated" : "");
    }
}

void cli_help_all(struct io *io)
{
    io_text(io, "usage: meshnode [-d DIR] [--json] COMMAND [arguments] [options]\n\n");
    const struct cli_command *command = NULL;
    for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
        char name[80];
        (void)snprintf(name, sizeof name, "%s %s", command->name, command->arguments);
        if (strlen(name) > 40) {
            io_printf(io, "  %s\n  %-40s  %s\n", name, "", command->summary);
        } else {
            io_printf(io, "  %-40s  %s\n", name, command->summary);
        }
    }
    io_text(io, "\n"
                "Run 'meshnode COMMAND --help' for the options of a command.\n"
                "Exit codes: 0 success; 1 negative result (not found, different, not in sync);\n"
                "2 usage error; 3 node or peer unreachable; 4 storage error; 5 refused.\n"
                "See docs/reference/cli.md for the JSON output formats.\n");
}
