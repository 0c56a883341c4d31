# SPDX-License-Identifier: Apache-2.0
# Prints the JSON samples of docs/reference/cli.md as the C table from which meshnode generates its
# OpenAPI document. Tests compare the same samples with the output of the commands.
BEGIN {
    print "#include \"http/routes.h\""
    print "const struct http_shape http_shapes[] = {"
}
/^<!-- shape: / {
    names["optional:"] = names["nullable:"] = ""
    for (i = 4; i < NF; i++) {
        if ($i ~ /:$/) kind = $i
        else names[kind] = names[kind] " " $i
    }
    printf "{\"%s\", \"%s\", \"%s\",\n", $3, names["optional:"], names["nullable:"]
    marked = 1
}
inside && /^```/ { print "},"; inside = marked = 0 }
inside { gsub(/["\\]/, "\\\\&"); print "\"" $0 "\"" }
marked && /^```json/ { inside = 1 }
END { print "{NULL, NULL, NULL, NULL}};" }
