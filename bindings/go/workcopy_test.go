// SPDX-License-Identifier: Apache-2.0

// Push and Pull move exact versions, report the files at fault, and can be cancelled.

package meshsync

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestPushAndPull(t *testing.T) {
	defer os.Chdir(must(os.Getwd()))
	check(os.Chdir(t.TempDir()))
	check(os.Mkdir("d", 0o777))
	write := func(path, text string) { check(os.WriteFile(path, []byte(text), 0o666)) }
	node := newNode(t)
	check(node.Start())
	must(node.Listen("127.0.0.1:0"))
	here := &PathOptions{Node: node}
	write("d/a", "1")
	write("d/b", "1")

	cancelled, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := &PathOptions{Node: node, Progress: func(PathProgress) { cancel() }}
	fails(t, errOf(Push(cancelled, "d", stop)), context.Canceled)
	func() {
		defer func() { equal(t, recover(), "d") }()
		must(Push(ctx, "d", &PathOptions{Node: node, Progress: func(p PathProgress) { panic(p.Path) }}))
	}()
	first := must(Push(ctx, "d", &PathOptions{Node: node, Tag: "v1", Message: "first"}))
	equal(t, []any{first.Created, first.Added, first.Copies}, []any{true, uint64(2), 0})

	write("d/a", "22")
	changes := []PathChange{{"a", ChangeModified, 1, 2}}
	equal(t, must(Status(ctx, "d", here)).Files, changes)
	refused, err := Pull(ctx, "d", here)
	fails(t, err, ErrConflict, " Force")
	equal(t, refused.Files[0].Path, "a")
	fails(t, errOf(Push(ctx, "d", &PathOptions{Node: node, Merge: true})), ErrInvalid)
	second := must(Push(ctx, "d", here))
	equal(t, must(Diff(ctx, "d", "v1", "main", here)).Files, changes)
	log := must(Log(ctx, "d", here)).Versions
	equal(t, []any{log[0].Main, log[0].Parents, log[1].Tags, log[1].Message},
		[]any{true, []string{first.Version}, []string{"v1"}, "first"})
	write("d/a", "333")
	must(Push(ctx, "d", here))
	equal(t, must(Prune(ctx, "d", 1, here)).Versions[0].ID, second.Version)
	check(os.RemoveAll("d"))
	equal(t, len(must(PullAll(ctx, here))), 1)
	equal(t, len(must(StatusAll(ctx, here))), 1)
	equal(t, len(must(PushAll(ctx, here))), 1)
	equal(t, string(must(os.ReadFile("d/a"))), "333")

	lasting := InviteOptions{Role: RolePusher, Expires: Never}
	ticket := must(must(node.Space(first.Space)).Invite(lasting))
	must(Clone(ctx, ticket, "e", &PathOptions{Directory: "other", At: "v1", Only: []string{"a"}}))
	equal(t, string(must(os.ReadFile("e/a"))), "1")
	fails(t, errOf(os.Stat("e/b")), os.ErrNotExist)
}

func TestProject(t *testing.T) {
	home := t.TempDir()
	work, options := home+"/work", &PathOptions{Directory: home + "/node"}
	check(exec.Command("git", "init", "-q", work).Run())
	project := must(CreateProject(ctx, work, options))
	equal(t, project.Created, true)
	for _, name := range []string{"a", "b"} {
		path := work + "/" + name
		check(os.WriteFile(path, []byte(name), 0o666))
		pushed := must(Push(ctx, path, options))
		equal(t, pushed.Space+" "+pushed.Collection, project.Space+" "+name)
		check(os.Remove(path))
		must(Pull(ctx, path, options))
		equal(t, string(must(os.ReadFile(path))), name)
	}
}

func TestPushToDirectory(t *testing.T) {
	home := t.TempDir()
	path, node, disk, moved := home+"/f", home+"/node", home+"/disk", home+"/moved"
	for _, size := range []int{5000, 6000} {
		check(os.WriteFile(path, make([]byte, size), 0o666))
		equal(t, must(Push(ctx, path, &PathOptions{Directory: node, To: disk})).Copies, 1)
	}
	check(os.Rename(disk, moved))
	pruned := must(Prune(ctx, path, 1, &PathOptions{Directory: node, Storage: moved, Grace: 1}))
	equal(t, pruned.Bytes > 0, true)

	check(os.Rename(moved, home+"/away"))
	opened := must(Open(node, nil))
	must(must(opened.Space("f")).Invite(InviteOptions{}))
	fails(t, opened.Close(), ErrUnreachable)
	check(opened.Close())
}

func TestATagThatMayLackFilesIsMadeOnlyOnRequest(t *testing.T) {
	folder, live := t.TempDir(), t.TempDir()
	for _, words := range [][]string{{"space", "create", "lab"}, {"folder", "add", "lab", live}} {
		program := cmp.Or(os.Getenv("MESHNODE"), "meshnode")
		check(exec.Command(program, append([]string{"-d", folder}, words...)...).Run())
	}
	check(os.RemoveAll(live))
	node := must(Open(folder, &Options{Offline: true}))
	defer node.Close()
	space := must(node.Space("lab"))
	_, _, err := space.Tag(ctx, "v1", TagOptions{})
	fails(t, err, ErrState, "TagOptions.Anyway")
	_, warning, err := space.Tag(ctx, "v1", TagOptions{Anyway: true})
	equal(t, []any{must(warning, err) != "", len(must(space.Tags()))}, []any{true, 1})
}

func TestGitRevisions(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	path, long := home+"/p/d", strings.Repeat("0123456789", 500)
	git := func(words ...string) {
		check(exec.Command("git", append([]string{"-C", home + "/p", "-c", "user.name=test",
			"-c", "user.email=test@example.com"}, words...)...).Run())
	}
	node := newNode(t)
	for _, name := range []string{"old", "new"} {
		check(os.RemoveAll(path))
		check(os.MkdirAll(path+"/sub", 0o777))
		check(os.WriteFile(path+"/sub/"+name, []byte(long), 0o666))
		check(os.WriteFile(path+"/t", []byte(name+"\n"), 0o777))
		git("init")
		must(Push(ctx, path, &PathOptions{Node: node}))
		git("add", "-A")
		git("commit", "-m", name)
	}
	found := must(Diff(ctx, path, "HEAD~", "HEAD", &PathOptions{Node: node, Lines: true}))
	equal(t, found.Renames, map[string]string{"sub/old": "sub/new"})
	equal(t, strings.Contains(found.Patch, "-old\n+new\n"), true)

	check(os.RemoveAll(path))
	fails(t, errOf(OpenPath(ctx, path, &PathOptions{Node: node, At: "typo"})), ErrNotFound)
	reader := must(OpenPath(ctx, path, &PathOptions{Node: node, At: "HEAD~"}))
	equal(t, must(reader.List(ctx, "", false)),
		[]PathEntry{{"sub", 0, fs.ModeDir | 0o755}, {"t", 4, 0o755}})
	equal(t, must(reader.List(ctx, "", true))[0], PathEntry{"sub/old", 5000, 0o644})
	equal(t, string(must(reader.ReadFile(ctx, "sub/old"))), long)
	end := make([]byte, 8)
	got, err := reader.ReadAt(ctx, "sub/old", end, 4997)
	equal(t, []any{string(end[:got]), err}, []any{"789", io.EOF})
	fails(t, errOf(reader.ReadFile(ctx, "sub/new")), ErrNotFound)
	fails(t, errOf(reader.ReadFile(ctx, "sub")), ErrType)
	check(node.Close())
	fails(t, errOf(reader.ReadFile(ctx, "t")), ErrClosed)
	check(reader.Close())
}
