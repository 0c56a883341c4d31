// SPDX-License-Identifier: Apache-2.0

// A client outlives the process that owns its folder.

package meshsync

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
)

// TestMain makes this program an owner if startOwner runs it.
func TestMain(m *testing.M) {
	folder := os.Getenv("MESHSYNC_TEST_FOLDER")
	if folder == "" {
		os.Exit(m.Run())
	}
	node := must(Open(folder, &Options{Offline: true}))
	must(put(lab(node), os.Args[1], 1))
	check(node.Share())
	fmt.Println("ready")
	must(io.Copy(io.Discard, os.Stdin))
}

// startOwner starts a process that writes a key, and then shares the folder until it is killed.
func startOwner(t *testing.T, folder, key string) (kill func()) {
	owner := exec.Command(must(os.Executable()), key)
	owner.Env, owner.Stderr = append(os.Environ(), "MESHSYNC_TEST_FOLDER="+folder), os.Stderr
	must(owner.StdinPipe())
	output := bufio.NewReader(must(owner.StdoutPipe()))
	check(owner.Start())
	kill = func() { owner.Process.Kill(); owner.Wait() }
	t.Cleanup(kill)
	must(output.ReadString('\n'))
	return kill
}

func TestWatchResumesWithTheNextOwner(t *testing.T) {
	folder := t.TempDir()
	kill := startOwner(t, folder, "a")
	client := must(Open(folder, &Options{Client: true}))
	defer client.Close()
	space := must(client.Space("lab"))
	watch := must(space.Watch(WatchOptions{}))
	next := func() string { return must(watch.Next(ctx)).Path[0] }
	must(put(space, "b", 1))
	kill()
	equal(t, next(), "b")
	fails(t, errOf(watch.Next(brief(t))), context.DeadlineExceeded)
	fails(t, errOf(put(space, "lost", 1)), ErrUnreachable)
	startOwner(t, folder, "c")()
	startOwner(t, folder, "d")
	must(put(space, "e", 1))
	equal(t, next()+next()+next(), "cde")
}
