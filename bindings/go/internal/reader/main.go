// SPDX-License-Identifier: Apache-2.0

// The Go reader of tests/bindings/test_one_answer.py, which describes its output.
// Usage: reader FOLDER TABLE
package main

import (
	"context"
	"fmt"
	"os"

	meshsync "meshsync.invalid/meshsync.git/bindings/go"
)

type row struct {
	Label string `meshsync:"label"`
	Score int64  `meshsync:"score"`
	Stock int64  `meshsync:"stock"`
}

func read(tx *meshsync.Tx) error {
	for item, err := range must(meshsync.OpenTable[string, row](tx, os.Args[2])).All() {
		if err != nil {
			return err
		}
		fmt.Printf("[%q,%q,%d,%d]\n", item.Key, item.Value.Label, item.Value.Score, item.Value.Stock)
	}
	return nil
}

func main() {
	node := must(meshsync.Open(os.Args[1], nil))
	must(0, must(node.Space("lab")).View(context.Background(), read))
	must(0, node.Close())
}

func must[T any](result T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return result
}
