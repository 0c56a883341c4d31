# SPDX-License-Identifier: Apache-2.0
# Prints programs/meshnode/output_samples.txt as the table http_shapes of http/routes.h.
BEGIN {
    print "#include \"http/routes.h\""
    print "const struct http_shape http_shapes[] = {"
    RS = ""
    FS = "\n"
}
/^name: / {
    split("", given)
    sample = ""
    gsub(/["\\]/, "\\\\&")
    for (i = 1; i <= NF; i++) {
        if (match($i, /^[a-z]+: /)) given[substr($i, 1, RLENGTH - 2)] = substr($i, RLENGTH + 1)
        else sample = sample "\n\"" $i "\\n\""
    }
    gsub(/, /, ",", given["commands"])
    printf "{\"%s\", \"%s\", \"%s\",%s,\n", given["name"], given["optional"], given["nullable"], sample
    printf "\",%s,\", %s},\n", given["commands"], "when" in given ? "\"" given["when"] "\"" : "NULL"
}
END { print "{.name = NULL}};" }
