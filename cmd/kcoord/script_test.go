package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/launch"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

var update = flag.Bool("update", false, "update the expected output in the scripts and in the pages that they run")

func TestMain(m *testing.M) {
	slow.Overlap(5)
	testscript.Main(m, map[string]func(){"kcoord": mainOfScripts})
}

// TestScripts runs the command line as users do. In addition to the commands of testscript, scripts can use the
// commands in the other files script_*_test.go, and these:
//
//	start ARGS…           start kcoord ARGS… until the script ends, and set $KAFKA, $ADMIN and $HTTP to its addresses
//	shutdown              send SIGTERM to kcoord and wait until it exits
//	hangup                send SIGHUP to kcoord
//	await-log REGEXP      wait until kcoord's log, the file "log", matches
//	await-ready           wait until /readyz reports that it is ready
//	get URL               print the response to a GET request
//	systemd               receive messages like systemd
//	await-systemd TEXT    wait for a message to systemd that contains the text
//	lock FOLDER           open the log in a data folder, so that kcoord cannot open it
//	damage FOLDER ID      write an unreadable record for a group
//	damage-txn FOLDER ID  write an unreadable record for a transactional id
func TestScripts(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	docs, err := filepath.Abs(filepath.Join("..", "..", "docs"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { busy.Close() }) // the scripts run after this function has returned
	ca := ssltest.NewCA(t, "ca")
	alice, untrusted := ca.Issue(t, "alice"), ssltest.NewCA(t, "ca").Issue(t, "alice")
	sets := t.TempDir()
	copySegments(t, sets)
	params := testscript.Params{
		Dir:           "testdata/script",
		UpdateScripts: *update,
		Setup: func(env *testscript.Env) error {
			expectPastable(t, env)
			env.Setenv("NO_COLOR", "1")
			env.Setenv("GOGC", "400") // most commands then end before their first garbage collection
			env.Setenv("CA", ca.Truststore)
			env.Setenv("CERT", alice.Keystore)
			env.Setenv("UNTRUSTED_CERT", untrusted.Keystore)
			env.Setenv("DOCS", docs)
			env.Setenv("BUSY", busy.Addr().String())
			env.Setenv("ODD", "odd\x1b[31m\n\u009bname")
			free := freeport.Number()
			env.Setenv("FREE", fmt.Sprint("127.0.0.1:", free))
			env.Setenv("FREE_BY_NAME", fmt.Sprint("localhost:", free))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"start": start, "shutdown": shutdown, "hangup": hangup, "await-log": awaitLog, "await-ready": awaitReady, "get": get,
			"systemd": listenSystemd, "await-systemd": awaitSystemd, "lock": lockFolder, "damage": damageGroup, "damage-txn": damageTxn,
			"topic": createTopic, "produce": produce, "offsets": commitOffsets, "member": joinGroup, "leave": leaveGroup, "broker": startBroker,
			"begin": beginTxn, "pending": pendingOffset, "takeover": takeOver, "embedded-broker": startEmbeddedBroker, "eventually-get": eventuallyGet, "many-groups": createGroups, "terminal": runOnTerminal, "docs": runDocumented,
			"docs-settings": saveDocumentedSettings, "docs-grpcurl": listDocumentedGroups,
			"docs-shell": openShell, "docs-example": buildExample, "free-address": setFreeAddresses,
			"request": sendRequest, "eventually": eventually, "consumer": joinConsumerGroup, "heartbeat": sendHeartbeats,
			"hide-days": hideDays, "tool-deletes": deleteAsTool, "tool-deletes-offset": deleteOffsetAsTool, "commits": commitAs, "member-commits": commitAsMember, "delete-records": deleteRecords,
		},
	}
	maps.Copy(params.Cmds, segmentCommands(sets))
	testscript.Run(t, params)
}

const (
	patience     = 2 * time.Minute       // limits the wait for something that must happen, even on a busy machine
	pollInterval = 50 * time.Millisecond // leaves CPU time to the process that a script waits for
)

// running contains what the commands of a script share, such as its kcoord process and its consumers.
var running sync.Map

// process is a kcoord process.
type process struct {
	*launch.Process
	logged chan struct{} // receives a value after new lines in the log
}

func start(ts *testscript.TestScript, _ bool, args []string) {
	exe, err := exec.LookPath("kcoord")
	for _, dir := range filepath.SplitList(ts.Getenv("PATH")) {
		if p := filepath.Join(dir, "kcoord"); err != nil {
			if _, statErr := os.Stat(p); statErr == nil {
				exe, err = p, nil
			}
		}
	}
	ts.Check(err)
	cmd := exec.Command(exe, args...)
	cmd.Dir = ts.MkAbs(".")
	cmd.Env = append(os.Environ(), "TMPDIR="+ts.Getenv("TMPDIR"),
		"NOTIFY_SOCKET="+ts.Getenv("NOTIFY_SOCKET"), "WATCHDOG_USEC="+ts.Getenv("WATCHDOG_USEC"))
	log, err := os.Create(ts.MkAbs("log"))
	ts.Check(err)
	logged := make(chan struct{}, 1)
	p, err := launch.Start(context.Background(), cmd, func(line []byte) {
		fmt.Fprintf(log, "%s\n", line)
		notify(logged)
	})
	if err != nil {
		ts.Fatalf("%v: %s", err, ts.ReadFile("log"))
	}
	ts.Defer(func() {
		p.Kill()
		log.Close()
	})
	running.Store(ts, &process{p, logged})
	ts.Setenv("KAFKA", p.Kafka)
	ts.Setenv("ADMIN", p.Admin)
	ts.Setenv("HTTP", p.HTTP)
}

func notify(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

func hangup(ts *testscript.TestScript, _ bool, _ []string) {
	c, _ := running.Load(ts)
	ts.Check(c.(*process).Signal(syscall.SIGHUP))
}

func awaitLog(ts *testscript.TestScript, _ bool, args []string) {
	v, _ := running.Load(ts)
	timeout := time.After(patience)
	for {
		if regexp.MustCompile(args[0]).MatchString(ts.ReadFile("log")) {
			return
		}
		select {
		case <-v.(*process).logged:
		case <-timeout:
			ts.Fatalf("the log does not match %s:\n%s", args[0], ts.ReadFile("log"))
		}
	}
}

func shutdown(ts *testscript.TestScript, _ bool, _ []string) {
	v, _ := running.LoadAndDelete(ts)
	ts.Check(v.(*process).Stop(20 * time.Second))
}

func get(ts *testscript.TestScript, neg bool, args []string) {
	resp, err := http.Get(args[0])
	ts.Check(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	ts.Check(err)
	_, err = ts.Stdout().Write(body)
	ts.Check(err)
	if neg != (resp.StatusCode != http.StatusOK) {
		ts.Fatalf("the response of %s is %s", args[0], resp.Status)
	}
}

// listenSystemd opens a socket like systemd's and sets $NOTIFY_SOCKET.
func listenSystemd(ts *testscript.TestScript, _ bool, _ []string) {
	// The socket is abstract, because the script's folder is too long for the path of a socket.
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: "@kcoord-" + ts.Name() + "-" + time.Now().Format("150405.000000000"), Net: "unixgram"})
	ts.Check(err)
	ts.Defer(func() { socket.Close() })
	ts.Setenv("NOTIFY_SOCKET", socket.LocalAddr().String())
	// The socket keeps only a few messages, and kcoord discards those that do not fit. So read each message at once.
	messages := make(chan string, 10_000)
	go func() {
		buf := make([]byte, 4096)
		for {
			n, err := socket.Read(buf)
			if err != nil {
				return
			}
			messages <- string(buf[:n])
		}
	}()
	running.Store("systemd of "+ts.Name(), messages)
}

func awaitSystemd(ts *testscript.TestScript, _ bool, args []string) {
	v, _ := running.Load("systemd of " + ts.Name())
	timeout := time.After(patience)
	for {
		select {
		case message := <-v.(chan string):
			if strings.Contains(message, args[0]) {
				return
			}
		case <-timeout:
			ts.Fatalf("systemd got no message with %s", args[0])
		}
	}
}

func awaitReady(ts *testscript.TestScript, _ bool, _ []string) {
	for end := time.Now().Add(patience); ; <-time.After(pollInterval) {
		resp, err := http.Get("http://" + ts.Getenv("HTTP") + "/readyz")
		ts.Check(err)
		body, err := io.ReadAll(resp.Body)
		ts.Check(errors.Join(err, resp.Body.Close()))
		if resp.StatusCode == http.StatusOK {
			return
		}
		if time.Now().After(end) {
			ts.Fatalf("kcoord is not ready: %s", body)
		}
	}
}

func openLog(ts *testscript.TestScript, folder string) *pebblelog.Backend {
	ts.Check(datafolder.ClaimShards(ts.MkAbs(folder), datafolder.ShardsFile, 50))
	b, err := pebblelog.Open(filepath.Join(ts.MkAbs(folder), "coordinator"), coordinator.Index, pebblelog.Options{})
	ts.Check(err)
	return b
}

func lockFolder(ts *testscript.TestScript, _ bool, args []string) {
	b := openLog(ts, args[0])
	ts.Defer(func() { ts.Check(b.Close()) })
}

func damageGroup(ts *testscript.TestScript, _ bool, args []string) {
	key := append([]byte{0, 2, 0, byte(len(args[1]))}, args[1]...) // GroupMetadataKey
	appendRecord(ts, args[0], coordinator.ShardOf(args[1], 50), key, []byte{0, 3, 0})
}

func damageTxn(ts *testscript.TestScript, _ bool, args []string) {
	key := append([]byte{0, 0, 0, byte(len(args[1]))}, args[1]...) // TransactionLogKey
	appendRecord(ts, args[0], coordinator.TxnShards+coordinator.ShardOf(args[1], 50), key, []byte{0, 1, 0})
}

func appendRecord(ts *testscript.TestScript, folder string, shard storage.ShardID, key, value []byte) {
	b := openLog(ts, folder)
	log, err := b.Open(shard, func(storage.Offset, error) {})
	ts.Check(err)
	ts.Check(log.Append([]storage.Record{{Key: key, Value: value, Time: time.Now()}}))
	ts.Check(b.Close())
}
