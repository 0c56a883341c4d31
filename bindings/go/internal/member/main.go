// SPDX-License-Identifier: Apache-2.0

// The Go member of the mesh in tests/bindings/test_languages.py, which describes the requests.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	meshsync "meshsync.invalid/meshsync.git/bindings/go"
)

type key struct {
	Site string `meshsync:"site"`
	N    int    `meshsync:"n"`
}

type reading struct {
	Author string     `meshsync:"author"`
	Score  *float64   `meshsync:"score"`
	Vector [2]float32 `meshsync:"vector"`
	At     time.Time  `meshsync:"at"`
}

func rowOf(n int) reading {
	row := reading{"Go é", nil, [2]float32{float32(n), -0.5}, time.UnixMicro(17e14 + int64(n))}
	if score := float64(n) / 4; n%2 == 1 {
		row.Score = &score
	}
	return row
}

func write(tx *meshsync.Tx) error {
	table := must(meshsync.OpenTable[key, reading](tx, "readings"))
	for n := range 20 {
		check(table.Put(key{"Go", n}, rowOf(n)))
	}
	return table.Put(key{"shared", 0}, rowOf(0))
}

func read(tx *meshsync.Tx) error {
	var rows [][]any
	for item, err := range must(meshsync.OpenTable[key, reading](tx, "readings")).All() {
		check(err)
		k, r := item.Key, item.Value
		rows = append(rows, []any{k.Site, k.N, r.Author, r.Score, r.Vector, r.At.UnixMicro()})
	}
	answer, err := json.Marshal(map[string]any{"digest": must(tx.State()).Digest, "rows": rows})
	fmt.Print(string(answer))
	return err
}

func main() {
	node := must(meshsync.Open(os.Args[1], nil))
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); fmt.Println() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		switch request, argument, _ := strings.Cut(requests.Text(), " "); request {
		case "join":
			check(must(node.Join(argument, "")).WaitSynced(ctx))
		case "dial":
			check(node.AddPeer(argument))
		case "wait":
			check(must(node.Space("lab")).Wait(ctx, meshsync.Version(argument), 0))
		case "write":
			fmt.Print(must(must(node.Space("lab")).Update(ctx, write)))
		case "read":
			check(must(node.Space("lab")).View(ctx, read))
		}
		cancel()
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
