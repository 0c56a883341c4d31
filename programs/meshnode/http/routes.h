/* SPDX-License-Identifier: Apache-2.0 */
/* The table that maps requests to commands. It also generates the OpenAPI document. */
#ifndef MESHNODE_HTTP_ROUTES_H
#define MESHNODE_HTTP_ROUTES_H

#include "audit/tokens.h"
#include "http/syntax.h"

enum { HTTP_SCAN_ROWS_MAX = 10000 /* Bounds the time for which a scan holds its snapshot. */ };
enum { HTTP_PAGE_ITEMS = 1000 /* The default size of a page. */ };

/* Stands for the space in the path of a query with ?spaces. */
#define HTTP_ANY_SPACE "-"

enum route_flag {
    ROUTE_LIST = 1,        /* The response has one object per line. */
    ROUTE_EVENTS = 2,      /* The response is a stream of server-sent events. */
    ROUTE_FILE = 4,        /* The body of the request or the response is a file. */
    ROUTE_BODY = 8,        /* The request has a body. */
    ROUTE_AFTER = 16,      /* Takes ?after and ?timeout. */
    ROUTE_FIELD = 32,      /* Takes ?field. */
    ROUTE_VERSIONS = 64,   /* Takes ?from and ?to as arguments. */
    ROUTE_CONDITION = 128, /* Takes If-Match and If-None-Match. */
    ROUTE_WAITS = 256,     /* May block for long, so it counts as a stream. */
    ROUTE_CACHED = 512,    /* The command gets --cached. */
    ROUTE_SCOPED = 1024,   /* The command gets {space} as ctx->space, not as an argument. */
    ROUTE_SOURCE = 2048,   /* Takes ?source: rows or published profiles within the space. */
    ROUTE_SOURCES = 4096,  /* Takes two such sources, as ?from and ?to. */
    ROUTE_MAY_LIST = 8192, /* The response is a list if the key holds a set. */
    ROUTE_TEXT = 32768,    /* The body is a text in UTF-8. */
    ROUTE_PUSHED = 65536,  /* May take two versions of a pushed path, as ?from and ?to. */
    ROUTE_BY_ID = 131072,  /* Takes ?id, which selects one of a key's files. */
    ROUTE_QUERY = 16384    /* The body is an SQL query. */
};

struct http_route {
    const char *method;
    const char *path;  /* Each {placeholder} becomes an argument of the command. */
    const char *label; /* Both together, for the metrics. */
    const char *name;  /* The operation's ID in OpenAPI. */
    const char *summary;
    const char *command;
    const char *shapes; /* Names of JSON shapes in output_samples.txt, separated by spaces. */
    enum token_role role;
    uint32_t flags;
    cli_options options; /* The options that are query parameters. None may name a file. */
};

/* The last entry's method is NULL. */
extern const struct http_route http_routes[];

bool http_route_matches(const struct http_route *route, const struct http_target *target);
bool http_route_has_key(const struct http_route *route);
/* Returns the command with exactly this name. */
const struct cli_command *http_command(const char *name);

/* A record of output_samples.txt, which mk/samples.awk converts. The last entry's name is NULL. */
struct http_shape {
    const char *name;
    const char *optional; /* Member names, separated by spaces. */
    const char *nullable;
    const char *sample;
    const char *commands; /* Command names, each enclosed in commas. */
    const char *when;     /* May be NULL. */
};
extern const struct http_shape http_shapes[];

/* Returns the OpenAPI document, which the caller frees, or NULL if out of memory. */
char *http_openapi(void);

#endif
