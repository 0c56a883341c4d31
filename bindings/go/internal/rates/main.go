// SPDX-License-Identifier: Apache-2.0

// The Go program of bench/bindings/rates.py, which describes the requests.
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"

	meshsync "meshsync.invalid/meshsync.git/bindings/go"
)

func main() {
	ctx, keys, value := context.Background(), make([]string, 50_000), bytes.Repeat([]byte("v"), 100)
	for i := range keys {
		keys[i] = fmt.Sprintf("key %012d", i*7919%len(keys))
	}
	node := must(meshsync.Open(os.Args[1], &meshsync.Options{Offline: true}))
	space := must(node.EnsureSpace("bench"))
	check(space.EnsureCollection("rows", meshsync.Registers))
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		total := 0
		switch request := requests.Text(); request {
		case "put":
			for batch := range slices.Chunk(keys, 1000) {
				tx := must(space.Begin(ctx, true))
				rows := tx.Collection("rows")
				for _, key := range batch {
					check(rows.Put(key, value))
					total += len(value)
				}
				must(tx.Commit())
			}
		case "get", "append":
			tx := must(space.Begin(ctx, false))
			rows := tx.Collection("rows")
			for _, key := range keys {
				if request == "get" {
					total += len(must(rows.Get(key)).([]byte))
				} else {
					total += len(must(rows.AppendBytes(value[:0], key)))
				}
			}
			check(tx.Rollback())
		}
		fmt.Println(total)
	}
	check(node.Close())
}

func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
