/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP API as a service of the running node. See docs/reference/http.md. */
#ifndef MESHNODE_HTTP_SERVER_H
#define MESHNODE_HTTP_SERVER_H

#include "daemon/daemon.h"

enum { HTTP_URL_BYTES = 80 };

extern const struct daemon_service http_service;

/* Gets the API's URL, such as "http://127.0.0.1:8080". Returns false if the API is off. */
bool http_server_url(char url[HTTP_URL_BYTES]);

#endif
