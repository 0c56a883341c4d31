// SPDX-License-Identifier: Apache-2.0

// Values, tables, tags, files and watches work on one node and between two.

package meshsync

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"meshsync.invalid/meshsync.git/bindings/go/internal/raw"
)

func TestConversionsAreExact(t *testing.T) {
	type loop struct{ Next *loop }
	space, cyclic := lab(newNode(t)), &loop{}
	cyclic.Next = cyclic
	fails(t, errOf(put(space, "a", cyclic)), ErrLimit, "cyclic")
	for _, value := range []any{map[int]int{}, struct{ hidden int }{1}, 1i, Nested{}, []File{{}}} {
		fails(t, errOf(put(space, "a", value)), ErrType)
	}
	for _, err := range []error{
		errOf(As[int8](int64(128), nil)), errOf(As[uint](int64(-1), nil)), errOf(As[int](1.5, nil)),
		errOf(As[float64](int64(1<<53+1), nil)), errOf(As[float32](1e300, nil)),
		errOf(As[int](nil, nil)), errOf(As[int](math.NaN(), nil)),
		errOf(As[string](int64(65), nil)),
		errOf(As[time.Duration](int64(1), nil)), errOf(As[[2]byte]([]byte{1}, nil)),
		errOf(As[int](json.RawMessage("null"), nil)),
	} {
		fails(t, err, ErrType)
	}
	type record struct {
		time.Time
		Large  uint64
		Huge   *big.Int
		Counts map[string][]int16
	}
	want := record{time.Unix(1, 2).UTC(), math.MaxUint64, big.NewInt(7),
		map[string][]int16{"a": {-300, 300}, "b": nil}}
	must(put(space, "a", &want))
	equal(t, must(As[record](get(space, "a"))), want)
	must(put(space, "a", json.RawMessage("[9007199254740993]")))
	must(put(space, "a", must(As[any](get(space, "a")))))
	equal(t, must(As[[]int](get(space, "a"))), []int{9007199254740993})
}

func TestFloat32IsReadExactly(t *testing.T) {
	type row[T any] struct {
		Wide   T            `meshsync:",f8"`
		Vector [1]T         `meshsync:",f8[1]"`
		List   []T          `meshsync:",list[f8]"`
		Doc    map[string]T `meshsync:",json"`
	}
	space := lab(newNode(t))
	check(EnsureTable[string, row[float32]](space, "t", nil))
	tx := must(space.Begin(ctx, true))
	defer tx.Rollback()
	table, notes := must(OpenTable[string, row[float32]](tx, "t")), tx.Collection("notes")
	// Parsing 7.038531e-26 as a float64 first would give its neighbour.
	for _, x := range []float32{0.1, 7.038531e-26, 1e-45, math.MaxFloat32, 1 << 30} {
		want := row[float32]{x, [1]float32{x}, []float32{x}, map[string]float32{"a": x}}
		check(errors.Join(table.Put("k", want), notes.Put("row", want), notes.Put("x", x)))
		equal(t, must(table.Get("k")), want)
		equal(t, must(As[row[float32]](notes.Get("row"))), want)
		equal(t, must(As[float32](notes.Get("x"))), x)
	}
	for _, x := range []float64{1.0 / 3, 1e-60, 1<<24 + 1, 1e300} {
		for column, value := range (object{
			"Wide": x, "Vector": []float64{x}, "List": []float64{x}, "Doc": object{"a": x},
		}) {
			check(table.Put("k", row[float32]{}))
			check(errors.Join(table.Update("k", object{column: value}), notes.Put("x", value)))
			fails(t, errOf(table.Get("k")), ErrType, column)
			fails(t, errOf(As[float32](notes.Get("x"))), ErrType)
			fails(t, errOf(As[[]float32](notes.Get("x"))), ErrType)
			fails(t, errOf(As[map[string]*float32](notes.Get("x"))), ErrType)
		}
	}
	fails(t, errOf(As[float32](0.1, nil)), ErrType, "rounded", "float64")
	equal(t, math.IsNaN(float64(must(As[float32](math.NaN(), nil)))), true)
	equal(t, must(As[float32](math.Inf(-1), nil)), float32(math.Inf(-1)))
	equal(t, must(asJSON[[]float32]("[0.1, 1e-1, 0.10000000149011612]")), []float32{0.1, 0.1, 0.1})
	type quoted struct {
		X float32 `json:"x,string"`
	}
	fails(t, errOf(asJSON[quoted](`{"x": "0.123456789"}`)), ErrType, "rounded")
}

func TestTransactions(t *testing.T) {
	space := lab(newNode(t))
	tx := must(space.Begin(ctx, true))
	notes, tags := tx.Collection("notes"), tx.Collection("tags")
	fails(t, errOf(notes.Get("a")), ErrNotFound)
	check(space.EnsureCollection("late", Registers))
	fails(t, errOf(tx.Collection("late").Get("a")), ErrNoCollection)
	fails(t, tx.Collection("typo").Put("a", 1), ErrNoCollection)
	fails(t, errOf(tx.Collection("typo").HasElement("a", "b")), ErrNoCollection)
	fails(t, errOf(OpenTable[string, object](tx, "typo")), ErrNoCollection)
	fails(t, tx.Collection("notes\x00").Put("a", 1), ErrInvalid)
	fails(t, tx.SetTTL(0), ErrInvalid)
	check(errors.Join(tags.AddElement("a", "x"), tags.Touch("b"), tx.Explain("test"),
		tx.AllowMassDelete(), notes.PutIf("a", 1, must(notes.Entry("a")).Unchanged())))
	equal(t, []any{must(tags.HasElement("a", "x")), must(tags.HasElement("a", "y")),
		must(tags.Count()), must(notes.Get("a"))}, []any{true, false, 2, int64(1)})
	fails(t, errOf(notes.AppendBytes(nil, "a")), ErrType)
	check(notes.Put("c", []byte("y")))
	equal(t, string(must(notes.AppendBytes([]byte("x"), "c"))), "xy")
	fails(t, errOf(space.Begin(brief(t), true)), context.DeadlineExceeded)
	must(space.UpdateUnlocked(ctx, func(tx *Tx) error {
		return tx.Collection("notes").Put("a", 2)
	}))
	fails(t, errOf(tx.Commit()), ErrConflict)

	cancelled, cancel := context.WithCancel(ctx)
	remove := func(tx *Tx) error { cancel(); return tx.Collection("notes").Delete("a") }
	fails(t, errOf(space.Update(cancelled, remove)), context.Canceled)
	fails(t, space.View(ctx, remove), ErrReadOnly)
	func() {
		defer func() { equal(t, recover(), "stop") }()
		space.Update(ctx, func(tx *Tx) error { remove(tx); panic("stop") })
	}()
	equal(t, must(get(space, "a")), int64(2))
	equal(t, must(space.Update(ctx, func(*Tx) error { return nil })), must(space.Version()))
	equal(t, len(must(space.Collections())), 5)

	must(space.Update(ctx, func(tx *Tx) error {
		notes := tx.Collection("notes")
		return errors.Join(tx.SetTTL(Forever), notes.Put("b", 1), tx.SetTTL(1), notes.Put("a", 1))
	}))
	for errOf(get(space, "a")) == nil {
		time.Sleep(time.Millisecond)
	}
	must(get(space, "b"))
}

func TestTables(t *testing.T) {
	type key struct {
		Site string
		N    int16
	}
	type times struct {
		At    time.Time
		Day   time.Time `meshsync:",date"`
		Took  time.Duration
		Short time.Duration `meshsync:",duration"`
		Clock string        `meshsync:",time_of_day"`
	}
	type row struct {
		times
		Large  uint64
		Price  string    `meshsync:",decimal(9,2)"`
		Halves []float64 `meshsync:",f2[3]"`
		Pixels [][]byte  `meshsync:",u1[2,1]"`
		Small  [2]int8
		Points [][2]float32
		Labels []string
		Meta   map[string]int
		Note   *string
	}
	want := row{times{time.Unix(-5, 7).UTC(), time.Unix(86400, 0).UTC(), 1, time.Hour, "12:30:05"},
		math.MaxUint64, "-1.50", []float64{-1.5, 0x1p-24, math.Inf(1)}, [][]byte{{1}, {255}},
		[2]int8{-128, 1}, [][2]float32{{0.1, 2}}, []string{}, map[string]int{"a": 1}, nil}
	for _, byColumn := range []bool{false, true} {
		space := lab(newNode(t))
		check(EnsureTable[key, row](space, "t", &TableOptions{ByColumn: byColumn}))
		tx := must(space.Begin(ctx, true))
		table := must(OpenTable[key, row](tx, "t"))
		for _, k := range []key{{"a", 10}, {"a", -1}, {"ab", 0}, {"c", 0}} {
			check(table.Put(k, want))
		}
		check(table.Delete(key{"c", 0}))
		check(table.Update(key{"ab", 0}, object{"Note": "new"}))
		check(table.Update(key{"a", 10}, object{"Note": "cleared"}))
		check(table.Put(key{"a", 10}, want))
		fails(t, table.Update(key{}, object{"Large": -1}), ErrType, "Large")
		fails(t, table.Update(key{}, object{"Day": time.Unix(1, 0)}), ErrType, "Day")
		fails(t, table.Update(key{}, object{"Meta": []File{{}}}), ErrType, "Meta")
		fails(t, table.Update(key{}, object{"Typo": 1}), ErrInvalid, "Typo")
		fails(t, must(OpenTable[string, row](tx, "t")).Put("a", want), ErrType, "Site")
		fails(t, errOf(OpenTable[key, struct{ NOTE *string }](tx, "t")), ErrType, "tag the field")
		must(tx.Commit())

		tx = must(space.Begin(ctx, false))
		table = must(OpenTable[key, row](tx, "t"))
		equal(t, collect(table.Scan(Range{Prefix: must(table.Key("a"))})),
			[]Item[key, row]{{key{"a", -1}, want}, {key{"a", 10}, want}})
		equal(t, must(table.Get(key{"ab", 0})).Price, want.Price)
		equal(t, must(table.Count()), 3)
		fails(t, errOf(table.Get(key{"c", 0})), ErrNotFound)
		var errs []error
		for _, err := range must(OpenTable[key, struct{ Note string }](tx, "t")).All() {
			errs = append(errs, err)
		}
		fails(t, errs[0], ErrType, "{a -1}", "Note", "missing")
		fails(t, errs[2], nil)
	}
}

func TestTagsAndWatches(t *testing.T) {
	space := lab(newNode(t))
	first := must(put(space, "a0", 0))
	state := must(must(space.Begin(ctx, false)).State())
	for _, key := range []string{"a1", "b", "a2"} {
		must(put(space, key, 0))
	}
	_, warning, err := space.Tag(ctx, "v1", TagOptions{At: string(first), Note: "first"})
	equal(t, must(warning, err), "")
	must(space.Alias("best", "v1"))
	tags := must(space.Tags())
	equal(t, []string{tags[0].Target, tags[1].Note}, []string{"v1", "first"})
	equal(t, must(must(space.BeginAt(ctx, "best")).Collection("notes").Count()), 1)
	must(space.DeleteTag("best"))
	fails(t, errOf(space.BeginAt(ctx, "best")), ErrNotFound)

	from := func(at Cursor) *Watch { return must(space.Watch(WatchOptions{From: at, Prefix: "a"})) }
	equal(t, must(from(Beginning).Next(ctx)).Version, first)
	event := must(from(state.Cursor).Next(ctx))
	equal(t, append(event.Path, must(from(event.Cursor).Next(ctx)).Path...), []string{"a1", "a2"})
	idle := from("")
	fails(t, errOf(idle.Next(brief(t))), context.DeadlineExceeded)
	time.AfterFunc(10*time.Millisecond, func() { idle.Close() })
	for _, err = range idle.All(ctx) {
	}
	fails(t, err, ErrClosed)
}

func TestWatchIgnoresDroppedNodeEvents(t *testing.T) {
	node := newNode(t)
	space := lab(node)
	watch := must(space.Watch(WatchOptions{}))
	check(node.do(func(c *raw.Call) {
		for range raw.QUEUE_EVENTS_MAX + 1 {
			c.NodeAlarm(node.handle, c.CString("test"))
		}
	}))
	must(put(space, "a", 1))
	equal(t, must(watch.Next(ctx)).Kind, EventPut)
}

func TestFiles(t *testing.T) {
	space, path := lab(newNode(t)), filepath.Join(t.TempDir(), "saved")
	for _, count := range []int{0, 100, 200_000} {
		data := bytes.Repeat([]byte("weights"), count)
		must(put(space, "a", must(space.AddFile(ctx, bytes.NewReader(data)))))
		file := must(As[File](get(space, "a")))
		reader := must(space.OpenFile(ctx, file))
		if count <= 100 {
			check(iotest.TestReader(reader, data))
		} else {
			equal(t, bytes.Equal(must(io.ReadAll(reader)), data), true)
		}
		check(reader.Close())
		fails(t, errOf(reader.ReadAt(data, 0)), ErrClosed)
		check(space.SaveFile(ctx, file, path))
		equal(t, bytes.Equal(must(os.ReadFile(path)), data), true)
		fails(t, space.SaveFile(ctx, file, path+"-folder/a"), os.ErrNotExist)
	}
	fails(t, errOf(space.AddFile(ctx, iotest.ErrReader(io.ErrNoProgress))), io.ErrNoProgress)
}

func TestMesh(t *testing.T) {
	type row struct{ N int }
	table := func(tx *Tx) *Table[int, row] { return must(OpenTable[int, row](tx, "t")) }
	write := func(s *Space, n int, when Condition) Version {
		return must(s.Update(ctx, func(tx *Tx) error { return table(tx).PutIf(7, row{n}, when) }))
	}
	server, folder, reader := newNode(t), t.TempDir(), newNode(t)
	a, device, events := lab(server), must(Open(folder, nil)), must(server.Events())
	check(errors.Join(EnsureTable[int, row](a, "t", nil), server.Start(), reader.Start()))
	address := must(server.Listen("127.0.0.1:0"))
	check(must(device.Join(must(a.Invite(InviteOptions{})), "copy")).WaitSynced(ctx))
	for event := (Event{}); event.Kind != EventPeerUp || event.Device != device.ID(); {
		event = must(events.Next(ctx))
	}
	check(device.Close())

	device = must(Open(folder, &Options{Offline: true}))
	defer device.Close()
	b := must(device.Spaces())[0]
	equal(t, b.Name(), "copy")
	ours, theirs := write(a, 1, Absent()), write(b, 2, Absent())
	fails(t, a.Wait(brief(t), ours, 1), context.DeadlineExceeded)
	watch := must(a.Watch(WatchOptions{Collection: "t"}))
	check(errors.Join(device.Start(), a.Wait(ctx, theirs, 0), a.WaitPeer(ctx, ours, device.ID())))
	tx, event := must(a.Begin(ctx, false)), must(watch.Next(ctx))
	equal(t, must(table(tx).Decode(event.Path, event.Value)), row{2})
	equal(t, collect(tx.Conflicts()), []Conflict{{"t", []string{must(table(tx).Key(7))}}})
	entry, writers := must(table(tx).Entry(7)), map[NodeID]row{}
	for _, sibling := range entry.Siblings {
		writers[sibling.Device] = sibling.Value
	}
	equal(t, writers, map[NodeID]row{server.ID(): {1}, device.ID(): {2}})
	check(b.WaitAgreed(ctx, write(a, 3, entry.Superseding()), 1))
	equal(t, len(collect(must(b.Begin(ctx, false)).Conflicts())), 0)
	equal(t, must(device.Peers())[0].ID, server.ID())
	check(device.RemovePeer(address))

	copied := must(reader.Join(must(a.Invite(InviteOptions{Role: RoleReader})), ""))
	file := must(a.AddFile(ctx, bytes.NewReader(make([]byte, 100_000))))
	check(errors.Join(copied.WaitFiles(ctx, must(put(a, "a", file)), 0), server.Close()))
	equal(t, must(io.Copy(io.Discard, must(copied.OpenFile(ctx, file)))), file.Size())
	fails(t, errOf(put(copied, "a", 1)), ErrRefused)
}

func TestEncryptedAndReadOnly(t *testing.T) {
	folder, secret := t.TempDir(), []byte("correct horse battery staple")
	fails(t, errOf(Open(folder, &Options{Settings: map[string]string{"typo": "1"}})), ErrNotFound)
	settings := map[string]string{"pinned_bytes_max": "1MiB"}
	node := must(Open(folder, &Options{Secret: secret, Settings: settings}))
	defer node.Close()
	space := lab(node)
	for i := range 24 {
		must(put(space, fmt.Sprint(i), bytes.Repeat([]byte{byte(i)}, 1<<16)))
	}
	items := collect(must(space.Begin(ctx, false)).Collection("notes").All())
	check(node.Close())
	equal(t, bytes.Count(items[1].Value.([]byte), []byte{1}), 1<<16)
	fails(t, errOf(Open(folder, nil)), ErrSecret, "Options.Secret")
	other := t.TempDir()
	holder := must(Open(other, &Options{Offline: true}))
	fails(t, errOf(Open(other, nil)), ErrStoreLocked, "Options.Client")
	check(holder.Close())
	fails(t, errOf(Open(other, &Options{Secret: []byte("s")})), ErrState, "meshnode encrypt")

	folder = t.TempDir()
	owner := must(Open(folder, nil))
	defer owner.Close()
	must(put(lab(owner), "a", "shared"))
	check(errors.Join(owner.Share(), owner.Close()))
	reader := must(Open(folder, &Options{ReadOnly: true}))
	defer reader.Close()
	equal(t, must(get(must(reader.Space("lab")), "a")), "shared")
	fails(t, errOf(put(must(reader.Space("lab")), "a", 1)), ErrReadOnly)
	check(reader.Close())
}

// oneLook expires after its first check, however slow the machine is.
type oneLook struct {
	context.Context
	err error
}

func (o *oneLook) Err() (err error) {
	err, o.err = o.err, context.DeadlineExceeded
	return err
}

func TestDeadlinesGiveReasons(t *testing.T) {
	node, expired := newNode(t), context.DeadlineExceeded
	check(node.Start())
	space := lab(node)
	version := must(put(space, "k", 1))
	fails(t, space.Wait(&oneLook{ctx, nil}, version, 1), expired, "peer")
	fails(t, space.WaitAgreed(&oneLook{ctx, nil}, version, 1), expired, "peer")
	fails(t, space.WaitFiles(brief(t), version, 1), expired, "meshsync: ")
	defer must(space.Begin(ctx, true)).Rollback()
	fails(t, errOf(space.Begin(brief(t), true)), expired, "another write transaction")
}

func TestSaveFileGivesReason(t *testing.T) {
	absent := must(lab(newNode(t)).AddFile(ctx, bytes.NewReader(make([]byte, 100_000))))
	node, path := newNode(t), filepath.Join(t.TempDir(), "saved")
	check(node.Start())
	space := lab(node)
	// On a busy machine, the library may miss the moment in which it can give its reason.
	var err error
	for try := 0; try < 20 && !strings.Contains(fmt.Sprint(err), "no peer"); try++ {
		err = space.SaveFile(brief(t), absent, path)
		fails(t, err, context.DeadlineExceeded)
	}
	fails(t, err, context.DeadlineExceeded, "no peer")
	equal(t, os.IsTimeout(err), true)
	distant, cancel := context.WithTimeout(ctx, time.Hour)
	time.AfterFunc(10*time.Millisecond, cancel)
	equal(t, space.SaveFile(distant, absent, path), context.Canceled)
	fails(t, errOf(os.Stat(path)), os.ErrNotExist)
}

func TestUnstorableValuesAreNamed(t *testing.T) {
	space := lab(newNode(t))
	job := object{"name": "a", "retry": struct{ Delay time.Duration }{}, "tries": 1}
	fails(t, errOf(put(space, "k", job)), ErrType, `meshsync: field "retry": field "Delay": `)
	fails(t, errOf(put(space, "k", File{})), ErrInvalid, "AddFile")
}
