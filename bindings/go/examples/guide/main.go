// SPDX-License-Identifier: Apache-2.0
// Replicates a row, a counter and a file between two nodes in the current folder.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	meshsync "meshsync.invalid/meshsync.git/bindings/go"
)

type Image struct {
	Label     string     `meshsync:"label"`
	Embedding [2]float32 `meshsync:"embedding"`
}

func main() {
	ctx := context.Background()
	server, device := must(meshsync.Open("server", nil)), must(meshsync.Open("device", nil))
	defer server.Close()
	defer device.Close()
	check(device.AddPeer(must(server.Listen("127.0.0.1:0"))))

	lab := must(server.EnsureSpace("lab"))
	check(meshsync.EnsureTable[int, Image](lab, "images", nil))
	check(lab.EnsureCollection("runs", meshsync.Counters))
	check(lab.EnsureCollection("models", meshsync.Registers))
	replica, err := device.Space("lab")
	if errors.Is(err, meshsync.ErrNotFound) {
		replica, err = device.Join(must(lab.Invite(meshsync.InviteOptions{})), "")
	}
	check(err)
	watch := must(replica.Watch(meshsync.WatchOptions{Collection: "runs"}))
	defer watch.Close()

	model := must(lab.AddFile(ctx, strings.NewReader("weights\n")))
	version := must(lab.Update(ctx, func(tx *meshsync.Tx) error {
		images := must(meshsync.OpenTable[int, Image](tx, "images"))
		return errors.Join(
			images.Put(7, Image{"cat", [2]float32{0.5, 1}}),
			tx.Collection("runs").Add("total", 1),
			tx.Collection("models").Put("latest", model))
	}))

	check(replica.Wait(ctx, version, 0))
	check(replica.View(ctx, func(tx *meshsync.Tx) error {
		for row, err := range must(meshsync.OpenTable[int, Image](tx, "images")).All() {
			check(err)
			fmt.Println(row.Key, row.Value)
		}
		model, err = meshsync.As[meshsync.File](tx.Collection("models").Get("latest"))
		return err
	}))
	file := must(replica.OpenFile(ctx, model))
	defer file.Close()
	must(io.Copy(os.Stdout, file))
	fmt.Println("runs grew by", must(watch.Next(ctx)).Value)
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
